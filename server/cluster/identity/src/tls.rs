//! TLS for the client endpoints. The certificate, the key and the CA certificates are reloaded when their files change.
//! Open connections are not affected.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection};
use tidemill_net::tls::{ClockTime, TlsError, read_certificates, read_private_key};
use tokio_rustls::TlsAcceptor;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

use crate::CertificateWatch;

/// Whether clients must present a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCertificates {
    /// A client may authenticate with a certificate or with other credentials.
    Optional,
    /// A client without a certificate is refused.
    Required,
}

/// The PEM files of the client endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointTlsFiles {
    /// The broker's certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The CA certificates for verifying clients, and whether a client certificate is required.
    pub clients: Option<(PathBuf, ClientCertificates)>,
}

/// The current TLS configuration of the client endpoints.
pub struct EndpointTls {
    files: EndpointTlsFiles,
    watch: Arc<CertificateWatch>,
    current: Arc<RwLock<Configs>>,
}

#[derive(Clone)]
struct Configs {
    grpc: Arc<ServerConfig>,
    http: Arc<ServerConfig>,
}

impl std::fmt::Debug for EndpointTls {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("EndpointTls").field("files", &self.files).finish_non_exhaustive()
    }
}

impl EndpointTlsFiles {
    /// Validates the current contents of the files.
    ///
    /// # Errors
    /// A file is unreadable or invalid.
    pub fn check(&self) -> Result<(), TlsError> {
        self.load().map(drop)
    }

    fn load(&self) -> Result<Configs, TlsError> {
        let invalid = |path: &Path, message: String| TlsError::File { path: path.into(), message };
        let provider = Arc::new(default_provider());
        let chain = read_certificates(&self.certificate)?;
        let key = read_private_key(&self.key)?;
        let builder = ServerConfig::builder_with_details(provider.clone(), Arc::new(ClockTime))
            .with_safe_default_protocol_versions()
            .map_err(|error| invalid(&self.certificate, error.to_string()))?;
        let builder = match &self.clients {
            None => builder.with_no_client_auth(),
            Some((path, mode)) => {
                let mut roots = RootCertStore::empty();
                for root in read_certificates(path)? {
                    roots.add(root).map_err(|error| invalid(path, error.to_string()))?;
                }
                let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
                let verifier = match mode {
                    ClientCertificates::Optional => verifier.allow_unauthenticated(),
                    ClientCertificates::Required => verifier,
                };
                let built = verifier.build().map_err(|error| invalid(path, error.to_string()))?;
                builder.with_client_cert_verifier(built)
            }
        };
        let config = builder.with_single_cert(chain, key);
        let config = config.map_err(|error| invalid(&self.certificate, error.to_string()))?;
        let with_alpn = |protocol: &[u8]| {
            let mut config = config.clone();
            config.alpn_protocols = vec![protocol.to_vec()];
            Arc::new(config)
        };
        Ok(Configs { grpc: with_alpn(b"h2"), http: with_alpn(b"http/1.1") })
    }
}

impl EndpointTls {
    /// Loads the files, and reloads them whenever they change.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the key does not match the certificate.
    pub fn start(files: EndpointTlsFiles) -> Result<Arc<Self>, TlsError> {
        let current = Arc::new(RwLock::new(files.load()?));
        let (source, target) = (files.clone(), Arc::clone(&current));
        let reload =
            move || source.load().map(|it| *target.write().unwrap_or_else(PoisonError::into_inner) = it);
        let authority = files.clients.as_ref().map(|(authority, _)| authority.as_path());
        let others = Vec::from_iter(authority.into_iter().chain([files.key.as_path()]));
        let watch =
            CertificateWatch::start(&files.certificate, &others, reload).map_err(|error| TlsError::File {
                path: files.certificate.clone(),
                message: format!("cannot start a thread to watch the file: {error}"),
            })?;
        Ok(Arc::new(Self { files, watch, current }))
    }

    /// The source of the certificate's status.
    pub fn watch(&self) -> &Arc<CertificateWatch> {
        &self.watch
    }

    fn configs(&self) -> Configs {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// An acceptor with the current configuration, for a gRPC connection.
    pub fn grpc(&self) -> TlsAcceptor {
        self.configs().grpc.into()
    }

    /// An acceptor with the current configuration, for an HTTP/1.1 connection.
    pub fn http(&self) -> TlsAcceptor {
        self.configs().http.into()
    }
}

/// The name in the client's certificate: its common name, or else its first DNS or email subject alternative name. It
/// is empty if the certificate has neither, and `None` if the client presented no certificate.
pub fn client_name(connection: &ServerConnection) -> Option<Arc<str>> {
    let certificate = connection.peer_certificates()?.first()?;
    Some(name_in(certificate).unwrap_or_default().into())
}

fn name_in(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    if let Some(name) = parsed.subject().iter_common_name().next() {
        return name.as_str().ok().map(str::to_owned);
    }
    let names = parsed.subject_alternative_name().ok()??;
    names.value.general_names.iter().find_map(|name| match name {
        GeneralName::DNSName(name) | GeneralName::RFC822Name(name) => Some((*name).to_owned()),
        _ => None,
    })
}
