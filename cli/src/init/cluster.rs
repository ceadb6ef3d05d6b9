//! `tidemill init --brokers`: writes the files of a cluster with TLS, passwords, replicas and backups.

use std::collections::BTreeSet;
use std::fs::DirBuilder;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde_json::json;
use tidemill_backup::{Key, Location};
use tidemill_broker::config::{AuthChoice, ClusterFlags, Settings};
use tidemill_cluster::BROKER_COUNT_MAX;
use tidemill_core::address::Address;
use tidemill_identity::access::UserChange;
use tidemill_identity::{AccessFile, generate_password};
use tidemill_net::gossip::CONTACT_COUNT_MAX;
use tidemill_record::DEFAULT_TENANT;

use crate::cluster::certificates::{self, Hosts};
use crate::files::failed;
use crate::{CliError, output};

const CA: &str = "ca.pem";
const USERS: &str = "users.toml";
const BACKUP_KEY: &str = "backup.key";
const BACKUP_INTERVAL_SECONDS: u32 = 3600;
const BACKUP_RETENTION_SECONDS: u32 = 7 * 86_400;

/// The address at which the others reach a listener of a host.
fn reachable(host: &str, listener: &Address) -> String {
    Address { host: host.to_owned(), port: listener.port }.to_string()
}

/// The settings of one broker. Those that are `given` take precedence.
fn settings_of(broker: usize, hosts: &[String], given: &Settings) -> Settings {
    let (host, file) = (&hosts[broker], |name: &str| Some(PathBuf::from(name)));
    // Brokers on one machine differ in their loopback addresses.
    let interface = match host.parse::<IpAddr>() {
        Ok(address) if address.is_loopback() => host,
        Ok(IpAddr::V6(_)) => "::",
        _ => "0.0.0.0",
    };
    let listener = |default: Address| Some(Address { host: interface.to_owned(), ..default });
    let (certificate, key) = (format!("broker-{broker}.pem"), format!("broker-{broker}.key"));
    let defaults = Settings {
        base_dir: file("."),
        data_dir: file("data"),
        grpc_addr: listener(given.grpc_addr()),
        http_addr: listener(given.http_addr()),
        rest_addr: listener(given.rest_addr()),
        peer_addr: listener(given.peer_addr()),
        advertised_grpc_addr: Some(reachable(host, &given.grpc_addr())),
        advertised_peer_addr: Some(reachable(host, &given.peer_addr())),
        contact_points: Some(
            hosts.iter().take(CONTACT_COUNT_MAX).map(|it| reachable(it, &given.peer_addr())).collect(),
        ),
        node_id: Some(broker as u32),
        cluster_size: Some(hosts.len() as u32),
        accept_peers: (hosts.len() == 1).then_some(true),
        partitions: (hosts.len() > 1).then_some(hosts.len() as u32),
        users_file: file(USERS),
        tls_cert: file(&certificate),
        tls_key: file(&key),
        peer_tls_cert: file(&certificate),
        peer_tls_key: file(&key),
        peer_tls_ca: file(CA),
        backup_key_file: file(BACKUP_KEY),
        shared: ClusterFlags {
            auth: Some(AuthChoice::Basic),
            backup_log: Some(true),
            backup_interval_seconds: Some(BACKUP_INTERVAL_SECONDS),
            backup_retention_seconds: BACKUP_RETENTION_SECONDS.try_into().ok(),
            ..ClusterFlags::default()
        },
        ..Settings::default()
    };
    given.clone().or(defaults)
}

/// Refuses what would give a cluster that cannot start, or another one than the files describe.
fn check(hosts: &Hosts, given: &Settings) -> Result<(), CliError> {
    let (count, distinct) = (hosts.brokers.len(), BTreeSet::from_iter(&hosts.brokers).len());
    if count != distinct || count > BROKER_COUNT_MAX as usize {
        return Err(CliError::Other(format!("--brokers must name 1 to {BROKER_COUNT_MAX} different hosts")));
    }
    if given.backup_store.is_none() {
        return Err(CliError::other(
            "add --backup-store with a bucket, or with a directory that all brokers share",
        ));
    }
    let generated = [
        "node-id",
        "cluster-size",
        "contact-points",
        "advertised-peer-addr",
        "advertised-grpc-addr",
        "join",
        "auth",
        "users-file",
        "peer-tls-cert",
        "peer-tls-key",
        "peer-tls-ca",
        "tls-cert",
        "tls-key",
        "tls-client-ca",
        "standby-of",
        "backup-key-file",
    ];
    let table = super::table_of(given)?;
    match generated.iter().find(|name| table.contains_key(**name)) {
        Some(name) => Err(CliError::Other(format!(
            "--brokers cannot be combined with --{name}; edit the files afterward"
        ))),
        None => Ok(()),
    }
}

fn create_directory(path: &Path) -> Result<(), CliError> {
    DirBuilder::new().mode(0o700).create(path).map_err(failed("create", path))
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    certificates::write_new(path, text, certificates::PRIVATE, &mut Vec::new())
}

fn copy(name: &str, from: &Path, to: &Path) -> Result<(), CliError> {
    let source = from.join(name);
    write(&to.join(name), &std::fs::read_to_string(&source).map_err(failed("read", &source))?)
}

/// Writes the users file, and returns the passwords of the administrator and the worker.
fn write_users(path: &Path) -> Result<[String; 2], CliError> {
    let mut users = AccessFile::open(path).map_err(CliError::other)?;
    let passwords = [generate_password(), generate_password()];
    for (name, password) in ["admin", "worker"].into_iter().zip(&passwords) {
        // Without an assignment, the worker would lose the default tenant when a second one is added.
        let tenants = (name == "worker").then(|| vec![DEFAULT_TENANT.to_owned()]);
        let user =
            UserChange { password: Some(password.clone()), roles: Some(vec![name.to_owned()]), tenants };
        users.add(name, &user).map_err(CliError::other)?;
    }
    users.save().map(|()| passwords).map_err(CliError::other)
}

/// Quotes a value for a POSIX shell, and for the environment files of systemd and Compose.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Writes the profile of the administrator and the environment of a worker.
fn write_clients(
    root: &Path,
    host: &str,
    settings: &Settings,
    [admin, worker]: [String; 2],
) -> Result<(), CliError> {
    let url = |listener: Address| format!("https://{}", reachable(host, &listener));
    let ca = |directory: &str| root.join(directory).join(CA).display().to_string();
    let profile = [
        ("address", url(settings.http_addr())),
        ("ca", ca("admin")),
        ("user", "admin".into()),
        ("password", admin),
    ];
    let profile = toml::Table::from_iter(profile.map(|(name, value)| (name.to_owned(), value.into())));
    write(&root.join("admin/profile.toml"), &profile.to_string())?;
    let environment = [
        ("CAMUNDA_REST_ADDRESS", url(settings.rest_addr())),
        ("CAMUNDA_GRPC_ADDRESS", url(settings.grpc_addr())),
        ("CAMUNDA_AUTH_STRATEGY", "BASIC".to_owned()),
        ("CAMUNDA_BASIC_AUTH_USERNAME", "worker".to_owned()),
        ("CAMUNDA_BASIC_AUTH_PASSWORD", worker),
        ("CAMUNDA_CA_CERTIFICATE_PATH", ca("worker")),
        ("CAMUNDA_MTLS_CA_PATH", ca("worker")),
    ];
    let lines = environment.map(|(name, value)| format!("{name}={}\n", quoted(&value)));
    write(&root.join("worker/worker.env"), &lines.concat())
}

/// Creates `root`, which must not exist.
pub(super) fn run(root: &Path, hosts: &Hosts, given: &Settings) -> Result<(), CliError> {
    check(hosts, given)?;
    let all =
        Vec::from_iter((0..hosts.brokers.len()).map(|broker| settings_of(broker, &hosts.brokers, given)));
    let files = all.iter().map(super::checked_text).collect::<Result<Vec<_>, _>>()?;
    if root.exists() {
        return Err(CliError::Other(format!(
            "{} already exists, and may have the keys of a cluster",
            root.display()
        )));
    }
    if let Some(Location::Folder(path)) =
        given.backup_store.as_ref().filter(|it| !matches!(it, Location::Folder(path) if path.exists()))
    {
        DirBuilder::new().mode(0o750).create(path).map_err(failed("create the backup store", path))?;
    }
    let (shown, root) = (root.display(), std::path::absolute(root).map_err(failed("create", root))?);
    let (authority, admin) = (root.join("certificates"), root.join("admin"));
    create_directory(&root)?;
    certificates::create(&authority, hosts.brokers.len() as u32, hosts, certificates::DAYS_DEFAULT)?;
    for directory in [&admin, &root.join("worker")] {
        create_directory(directory).and_then(|()| copy(CA, &authority, directory))?;
    }
    write(&admin.join(BACKUP_KEY), &Key::generate().map_err(CliError::other)?)?;
    let (first, mut passwords) = (root.join("broker-0"), None);
    for (broker, text) in files.iter().enumerate() {
        let directory = root.join(format!("broker-{broker}"));
        create_directory(&directory)?;
        write(&directory.join("tidemill.toml"), text)?;
        for name in [CA, &format!("broker-{broker}.pem"), &format!("broker-{broker}.key")] {
            copy(name, &authority, &directory)?;
        }
        copy(BACKUP_KEY, &admin, &directory)?;
        match passwords {
            None => passwords = Some(write_users(&first.join(USERS))?),
            Some(_) => copy(USERS, &first, &directory)?,
        }
    }
    let host = hosts.names.first().unwrap_or(&hosts.brokers[0]);
    write_clients(&root, host, &all[0], passwords.expect("there is a broker"))?;
    let start =
        |(broker, host)| format!("on {host}: tidemill start --config {shown}/broker-{broker}/tidemill.toml");
    let mut lines = vec![format!("wrote {shown}; copy each broker's directory to its host, and then run")];
    lines.extend(hosts.brokers.iter().enumerate().map(start));
    lines.push(format!("here: TIDEMILL_PROFILE={shown}/admin/profile.toml tidemill status --wait 120"));
    lines.push(format!(
        "keep {shown}/admin and {shown}/certificates safe; no backup can be read without admin/{BACKUP_KEY}"
    ));
    output::result_lines(
        json!({"directory": root.to_string_lossy()}),
        &Vec::from_iter(lines.iter().map(String::as_str)),
    );
    Ok(())
}
