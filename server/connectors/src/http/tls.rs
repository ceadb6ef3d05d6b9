//! TLS configurations of the client.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use ring::digest::{SHA256, digest};
use rustls::client::WantsClientCert;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use tokio::sync::OnceCell;

use super::private_key;
use crate::limits::CLIENT_TLS_COUNT_MAX;

/// The system's CA certificates. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

fn builder(roots: Arc<RootCertStore>) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    builder.with_safe_default_protocol_versions().expect("ring supports them").with_root_certificates(roots)
}

/// Trusts the system's CA certificates, and has no client certificate.
pub(super) fn default_config() -> Arc<ClientConfig> {
    Arc::new(builder(SYSTEM_ROOTS.clone()).with_no_client_auth())
}

/// The PEM texts of the input `clientTls`.
#[derive(Default)]
pub(crate) struct TlsInput {
    /// The client's certificate and key.
    pub(crate) identity: Option<(String, String)>,
    pub(crate) password: Option<String>,
    /// The certificates to trust instead of the system's.
    pub(crate) trusted: Option<String>,
}

impl TlsInput {
    fn fingerprint(&self) -> [u8; 32] {
        let text = format!("{:?}", (&self.identity, &self.password, &self.trusted));
        digest(&SHA256, text.as_bytes()).as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

/// The error names the invalid field and does not quote it.
type Parsed = Result<ClientTls, String>;

/// Parses each input once, because decrypting a key is slow by design.
#[derive(Default)]
pub(crate) struct TlsCache {
    entries: Mutex<HashMap<[u8; 32], Arc<OnceCell<Parsed>>>>,
    /// Inputs are parsed one at a time, which bounds the CPU time and memory for decryption.
    parsing: tokio::sync::Mutex<()>,
}

impl TlsCache {
    pub(crate) async fn get(&self, input: TlsInput) -> Parsed {
        let key = input.fingerprint();
        let cell = {
            let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
            if entries.len() >= CLIENT_TLS_COUNT_MAX && !entries.contains_key(&key) {
                entries.clear();
            }
            entries.entry(key).or_default().clone()
        };
        let parse = || async {
            let _exclusive = self.parsing.lock().await;
            let parsed = tokio::task::spawn_blocking(move || ClientTls::new(&input)).await;
            parsed.unwrap_or_else(|_| Err("'clientTls' cannot be read".to_owned()))
        };
        cell.get_or_init(parse).await.clone()
    }
}

/// The certificates of the input `clientTls`.
#[derive(Clone, Debug)]
pub struct ClientTls {
    pub(super) config: Arc<ClientConfig>,
    /// Requests share connections only if their fingerprints are equal.
    pub(crate) fingerprint: [u8; 32],
    trusted: Option<Arc<str>>,
}

fn certificates(field: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let parsed = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let parsed = parsed.ok().filter(|all| !all.is_empty());
    parsed.ok_or_else(|| format!("'clientTls.{field}' must contain certificates in PEM format"))
}

impl ClientTls {
    fn new(input: &TlsInput) -> Parsed {
        let trusted = input.trusted.as_deref();
        let roots = match trusted {
            None => SYSTEM_ROOTS.clone(),
            Some(pem) => {
                let mut roots = RootCertStore::empty();
                for certificate in certificates("trustedCertificate", pem)? {
                    roots
                        .add(certificate)
                        .map_err(|error| format!("'clientTls.trustedCertificate' is invalid: {error}"))?;
                }
                Arc::new(roots)
            }
        };
        let config = match &input.identity {
            None => builder(roots).with_no_client_auth(),
            Some((chain, key)) => {
                let key = private_key::parse(key, input.password.as_deref())?;
                builder(roots).with_client_auth_cert(certificates("clientCertificate", chain)?, key).map_err(
                    |error| format!("'clientTls.clientCertificate' cannot be used with its key: {error}"),
                )?
            }
        };
        Ok(Self {
            config: Arc::new(config),
            fingerprint: input.fingerprint(),
            trusted: trusted.map(Arc::from),
        })
    }

    /// Trusts the same servers, but presents no client certificate.
    pub(super) fn without_identity(&self) -> Self {
        Self::new(&TlsInput { trusted: self.trusted.as_deref().map(str::to_owned), ..TlsInput::default() })
            .expect("the certificates were parsed before")
    }
}
