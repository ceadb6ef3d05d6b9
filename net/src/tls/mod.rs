//! Mutual TLS 1.3 between brokers. The sockets belong to `Io`, and a [`Session`] encrypts buffers.
//!
//! Both ends present a certificate that the cluster's authority has signed. The certificate contains the broker's name:
//! `broker-0.peers.tidemill` for broker 0, or `*.peers.tidemill` for all. The connecting end checks the name after the
//! welcome, and the other end after the hello, because the peer's node id is unknown before.
//!
//! Not supported: revocation (use a new authority instead), and connections without a client certificate. A session
//! allocates memory per TLS record, inside the library. Connections without TLS allocate nothing.

mod own_certificate;
mod session;
mod verifier;

pub use own_certificate::Accepted;
pub use session::Session;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;

use own_certificate::OwnCertificate;
pub use verifier::ClockTime;
use verifier::ClusterAuthorityVerifier;

/// Why the certificate files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is missing, unreadable, or does not contain the expected PEM.
    #[error("{path}: {message}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The error.
        message: String,
    },
    /// The files do not match.
    #[error("{path}: {source}")]
    Unfit {
        /// Path of the file with the error.
        path: PathBuf,
        /// The error.
        source: rustls::Error,
    },
    /// Other brokers would reject the certificate.
    #[error("{path}: {message}")]
    Refused {
        /// Path of the certificate.
        path: PathBuf,
        /// The reason, and what to change.
        message: String,
    },
}

/// Why a session has failed.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// A protocol violation, a certificate of another authority, or a rejection by the peer.
    #[error("TLS: {0}")]
    Protocol(#[from] rustls::Error),
    /// The certificate belongs to another broker.
    #[error("TLS: the certificate is not valid for {0}")]
    Name(String),
}

/// The name that the certificate of a broker must contain.
pub fn certificate_name(broker: BrokerId) -> String {
    format!("broker-{broker}.peers.tidemill")
}

/// The TLS configuration of a broker. Clones share it.
#[derive(Clone)]
pub struct PeerTls(Arc<Mutex<Configs>>);

#[derive(Clone)]
struct Configs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    own: Arc<OwnCertificate>,
}

impl PeerTls {
    /// Reads PEM files: the broker's certificate with intermediate ones, its private key, and the authority's
    /// certificates.
    ///
    /// # Errors
    /// A file cannot be used, or key and certificate do not match.
    pub fn load(certificate: &Path, key: &Path, authority: &Path) -> Result<Self, TlsError> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let chain = read_certificates(certificate)?;
        let secret = read_private_key(key)?;
        let mut roots = RootCertStore::empty();
        for root in read_certificates(authority)? {
            roots.add(root).map_err(|source| TlsError::Unfit { path: authority.into(), source })?;
        }
        let roots = Arc::new(roots);
        let unfit = |source| TlsError::Unfit { path: certificate.into(), source };
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .map_err(|error| unfit(rustls::Error::General(error.to_string())))?;
        let client = client(&provider, &roots, chain.clone(), secret.clone_key()).map_err(unfit)?;
        let server = server(&provider, clients.clone(), chain.clone(), secret).map_err(unfit)?;
        let algorithms = provider.signature_verification_algorithms;
        let own = OwnCertificate { path: certificate.into(), chain, roots, algorithms, clients };
        let configs = Configs { client: Arc::new(client), server: Arc::new(server), own: Arc::new(own) };
        Ok(Self(Arc::new(Mutex::new(configs))))
    }

    /// Makes all clones use the certificates of `other` for new connections.
    pub fn replace(&self, other: &Self) {
        let configs = other.configs();
        *locked(&self.0) = configs;
    }

    fn configs(&self) -> Configs {
        locked(&self.0).clone()
    }

    /// Checks that other brokers will accept this certificate from `broker`: it has the broker's name, is
    /// valid for both ends of a connection, and has not expired.
    ///
    /// # Errors
    /// Other brokers would reject the certificate.
    pub fn check(&self, broker: BrokerId) -> Result<Accepted, TlsError> {
        // Before 1970 no certificate is valid.
        let now = ClockTime.current_time().unwrap_or(UnixTime::since_unix_epoch(Duration::ZERO));
        self.configs().own.check(broker, now)
    }

    /// A session for an outbound connection.
    pub fn connect(&self) -> Session {
        Session::new(self.client_connection().into())
    }

    pub(crate) fn client_connection(&self) -> ClientConnection {
        // The name is checked after the welcome. This one is only a placeholder that the library requires.
        let name = ServerName::try_from("tidemill").expect("a name");
        ClientConnection::new(self.configs().client, name).expect("a configuration that was checked")
    }

    /// A session for an inbound connection.
    pub fn accept(&self) -> Session {
        let made = ServerConnection::new(self.configs().server);
        Session::new(made.expect("a configuration that was checked").into())
    }
}

impl std::fmt::Debug for PeerTls {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("PeerTls")
    }
}

/// Reads a PEM file without byte-order marks. Each would hide a section, and a concatenation of files has several.
///
/// # Errors
/// The file is unreadable.
pub fn read_pem(path: &Path) -> Result<String, TlsError> {
    let bytes = std::fs::read(path)
        .map_err(|error| TlsError::File { path: path.into(), message: error.to_string() })?;
    Ok(String::from_utf8_lossy(&bytes).replace('\u{FEFF}', ""))
}

/// Reads a private key from a PEM file, for any use of TLS.
///
/// # Errors
/// The file contains no key, or one of an unsupported type.
pub fn read_private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let invalid = |message| TlsError::File { path: path.into(), message };
    let key = PrivateKeyDer::from_pem_slice(read_pem(path)?.as_bytes())
        .map_err(|error| invalid(format!("cannot read a private key from the file: {error}")))?;
    match aws_lc_rs::default_provider().key_provider.load_private_key(key.clone_key()) {
        Ok(_) => Ok(key),
        Err(_) => Err(invalid(
            "unsupported private key: use ECDSA with P-256, P-384 or P-521, Ed25519, or RSA with 2048 to 8192 bits"
                .into(),
        )),
    }
}

/// Reads the certificates in a PEM file.
///
/// # Errors
/// The file is unreadable or contains no certificate.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let failed = |message: String| TlsError::File { path: path.into(), message };
    let read = CertificateDer::pem_slice_iter(read_pem(path)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    let found = read.map_err(|error| failed(error.to_string()))?;
    if found.is_empty() { Err(failed("the file contains no certificate".into())) } else { Ok(found) }
}

fn client(
    provider: &Arc<CryptoProvider>,
    roots: &Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, rustls::Error> {
    let trust = ClusterAuthorityVerifier::new(roots.clone(), provider.signature_verification_algorithms);
    let mut config = ClientConfig::builder_with_details(provider.clone(), Arc::new(ClockTime))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(trust))
        .with_client_auth_cert(chain, key)?;
    config.resumption = rustls::client::Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

fn server(
    provider: &Arc<CryptoProvider>,
    clients: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_details(provider.clone(), Arc::new(ClockTime))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key)?;
    config.send_tls13_tickets = 0;
    Ok(config)
}
