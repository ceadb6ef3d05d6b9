//! `tidemill cluster certificates`: creates a CA and the certificates for TLS between brokers, and optionally for their clients.

use std::fs::{DirBuilder, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::Args;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use serde_json::json;
use tidemill_cluster::BROKER_COUNT_MAX;
use tidemill_core::address::Address;
use tidemill_core::time::Clock;
use tidemill_model::timer::units::Days;
use tidemill_net::tls::{read_certificates, read_pem};

use crate::files::failed;
use crate::{CliError, output};

const DAY: Duration = Duration::from_secs(86_400);
const CA_NAME: &str = "Tidemill peer CA";
const CA_DAYS: u32 = 7300;
const PUBLIC: u32 = 0o644;
/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;
/// The lifetime of a broker's certificate, unless another is given.
pub const DAYS_DEFAULT: u32 = 730;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Directory of the files. If it contains a CA from an earlier run, that CA is used again
    directory: PathBuf,
    /// Number of brokers. Each node ID below this number gets a certificate, unless it has one
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(BROKER_COUNT_MAX)))]
    brokers: u32,
    /// Lifetime of the brokers' certificates, in days
    #[arg(long, value_name = "DAYS", default_value_t = DAYS_DEFAULT)]
    #[arg(value_parser = |text: &str| Days::within::<u32>(text, 1..=3650))]
    days: u32,
    /// Host of each broker, in the order of their node IDs. Its certificate then also serves clients, as --tls-cert
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = parse_host)]
    hosts: Vec<String>,
    /// Further names at which clients reach any broker, such as that of a load balancer
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = parse_host)]
    names: Vec<String>,
}

/// The names at which clients reach the brokers.
pub struct Hosts {
    /// The host of each broker.
    pub brokers: Vec<String>,
    /// Names of all of them.
    pub names: Vec<String>,
}

/// Parses a host name or an IP address.
pub fn parse_host(text: &str) -> Result<String, String> {
    let text = text.trim();
    let address = Address::parse(text, Some(1)).and_then(Address::reachable).ok();
    let host =
        address.map(|it| it.host).filter(|host| host.eq_ignore_ascii_case(text.trim_matches(['[', ']'])));
    host.ok_or_else(|| "expected a host name or an IP address, without a port".to_owned())
}

/// Runs the subcommand.
pub fn run(Arguments { directory, brokers, days, hosts, names }: &Arguments) -> Result<(), CliError> {
    if !hosts.is_empty() && hosts.len() != *brokers as usize {
        return Err(CliError::Other(format!("--hosts must name one host for each of the {brokers} brokers")));
    }
    let created =
        create(directory, *brokers, &Hosts { brokers: hosts.clone(), names: names.clone() }, *days)?;
    let text = format!(
        "created {} file(s) in {}\ncopy ca.pem, broker-N.pem and broker-N.key to broker N, and start it with\n  \
         --peer-tls-ca ca.pem --peer-tls-cert broker-N.pem --peer-tls-key broker-N.key\nkeep ca.key secret, and do not \
         copy it to the brokers",
        created.len(),
        directory.display()
    );
    output::result_lines(json!({"created": created}), &Vec::from_iter(text.lines()));
    Ok(())
}

/// Creates the missing files in a directory, and returns their paths.
pub fn create(
    directory: &Path,
    broker_count: u32,
    hosts: &Hosts,
    days: u32,
) -> Result<Vec<String>, CliError> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed("create", directory))?;
    let mut created = Vec::new();
    let issuer = authority(directory, &mut created)?;
    for broker in 0..broker_count {
        let name = format!("broker-{broker}");
        let (certificate_path, key_path) =
            (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")));
        let of_clients = hosts.brokers.get(broker as usize).into_iter().chain(&hosts.names).cloned();
        if certificate_path.exists() {
            of_clients.into_iter().try_for_each(|host| check_name(&certificate_path, &host))?;
            continue;
        }
        let mut parameters =
            parameters(&name, of_clients.chain([format!("{name}.peers.tidemill")]).collect(), days)?;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        parameters.use_authority_key_identifier_extension = true;
        let key = key_at(&key_path, &mut created)?;
        let certificate = parameters.signed_by(&key, &issuer).map_err(cannot_sign)?;
        write_new(&certificate_path, &certificate.pem(), PUBLIC, &mut created)?;
    }
    Ok(created)
}

/// Fails unless an existing certificate is valid for a host.
fn check_name(path: &Path, host: &str) -> Result<(), CliError> {
    let chain = read_certificates(path).map_err(CliError::other)?;
    let certificate = chain.first().and_then(|it| ParsedCertificate::try_from(it).ok());
    let is_valid = certificate
        .zip(ServerName::try_from(host).ok())
        .is_some_and(|(it, name)| verify_server_name(&it, &name).is_ok());
    is_valid.then_some(()).ok_or_else(|| {
        CliError::Other(format!(
            "{} exists, but is not valid for {host}; delete it to create it again",
            path.display()
        ))
    })
}

/// Loads the CA of the directory, or creates one.
fn authority(directory: &Path, created: &mut Vec<String>) -> Result<Issuer<'static, KeyPair>, CliError> {
    let (certificate_path, key_path) = (directory.join("ca.pem"), directory.join("ca.key"));
    let mut parameters = parameters(CA_NAME, Vec::new(), CA_DAYS)?;
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    if !certificate_path.exists() {
        let key = key_at(&key_path, created)?;
        let certificate = parameters.self_signed(&key).map_err(cannot_sign)?;
        write_new(&certificate_path, &certificate.pem(), PUBLIC, created)?;
        return Ok(Issuer::new(parameters, key));
    }
    let key = read_key(&key_path)?;
    let stored = read_certificates(&certificate_path).map_err(CliError::other)?.remove(0);
    // Certificates would not verify if the stored CA had another name or key.
    let contains = |part: &[u8]| stored.windows(part.len()).any(|window| window == part);
    if !contains(key.public_key_raw()) || !contains(CA_NAME.as_bytes()) {
        let (certificate, key) = (certificate_path.display(), key_path.display());
        return Err(CliError::Other(format!(
            "{certificate} and {key} are not a CA that this command has created"
        )));
    }
    Ok(Issuer::new(parameters, key))
}

fn parameters(common_name: &str, host_names: Vec<String>, days: u32) -> Result<CertificateParams, CliError> {
    let now = SystemTime::UNIX_EPOCH + Duration::from_millis(Clock::system().wall().ms().unsigned_abs());
    let mut parameters = CertificateParams::new(host_names).map_err(cannot_sign)?;
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    // The clock of a broker may be behind this one.
    parameters.not_before = (now - DAY).into();
    parameters.not_after = (now + DAY * days).into();
    Ok(parameters)
}

/// Reads a key, or creates it if it does not exist.
fn key_at(path: &Path, created: &mut Vec<String>) -> Result<KeyPair, CliError> {
    if path.exists() {
        return read_key(path);
    }
    let key = KeyPair::generate().map_err(cannot_sign)?;
    write_new(path, &key.serialize_pem(), PRIVATE, created)?;
    Ok(key)
}

fn read_key(path: &Path) -> Result<KeyPair, CliError> {
    KeyPair::from_pem(&read_pem(path).map_err(CliError::other)?).map_err(failed("read", path))
}

/// Creates a file durably, and adds its path to `created`.
pub fn write_new(path: &Path, text: &str, mode: u32, created: &mut Vec<String>) -> Result<(), CliError> {
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(path)
        .map_err(failed("create", path))?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed("write", path))?;
    created.push(path.display().to_string());
    Ok(())
}

fn cannot_sign(error: impl std::fmt::Display) -> CliError {
    CliError::Other(format!("cannot create a certificate: {error}"))
}
