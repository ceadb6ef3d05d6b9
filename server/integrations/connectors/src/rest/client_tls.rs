//! Parses and caches the input `clientTls`.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tidemill_core::background::locked;
use tidemill_outbound::{ClientTls, Trust};
use tokio::sync::OnceCell;

use super::private_key;
use crate::limits::CLIENT_TLS_COUNT_MAX;

/// The PEM texts of the input `clientTls`.
#[derive(Default)]
pub(super) struct TlsInput {
    /// The client's certificate and key.
    pub(super) identity: Option<(String, String)>,
    pub(super) password: Option<String>,
    /// The certificates to trust instead of the system's.
    pub(super) trusted: Option<String>,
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
pub(super) struct TlsCache {
    entries: Mutex<HashMap<[u8; 32], Arc<OnceCell<Parsed>>>>,
    /// Inputs are parsed one at a time, which bounds the CPU time and memory for decryption.
    parsing: tokio::sync::Mutex<()>,
}

impl TlsCache {
    pub(super) async fn get(&self, input: TlsInput) -> Parsed {
        let key = input.fingerprint();
        let cell = {
            let mut entries = locked(&self.entries);
            if entries.len() >= CLIENT_TLS_COUNT_MAX && !entries.contains_key(&key) {
                entries.clear();
            }
            entries.entry(key).or_default().clone()
        };
        let parse = || async {
            let _exclusive = self.parsing.lock().await;
            let parsed = tokio::task::spawn_blocking(move || input.parse()).await;
            parsed.unwrap_or_else(|_| Err("'clientTls' cannot be read".to_owned()))
        };
        cell.get_or_init(parse).await.clone()
    }
}

fn certificates(field: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let parsed = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let parsed = parsed.ok().filter(|all| !all.is_empty());
    parsed.ok_or_else(|| format!("'clientTls.{field}' must contain certificates in PEM format"))
}

impl TlsInput {
    fn parse(&self) -> Parsed {
        let trusted =
            self.trusted.as_deref().map(|pem| certificates("trustedCertificate", pem)).transpose()?;
        for certificate in trusted.iter().flatten() {
            let added = RootCertStore::empty().add(certificate.clone());
            added.map_err(|error| format!("'clientTls.trustedCertificate' is invalid: {error}"))?;
        }
        let tls = ClientTls::trusting(trusted.map(Trust::only).unwrap_or_default());
        let Some((chain, key)) = &self.identity else { return Ok(tls) };
        let key = private_key::parse(key, self.password.as_deref())?;
        tls.with_identity(Some((certificates("clientCertificate", chain)?, key)))
            .map_err(|error| format!("'clientTls.clientCertificate' cannot be used with its key: {error}"))
    }
}
