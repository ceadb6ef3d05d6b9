//! Checks the broker's own certificate when it is loaded. Otherwise each peer would reject it at each connection attempt.
//!
//! A broker is client and server, so the certificate must be valid for both. One without an extended key usage is.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, Error, RootCertStore};
use tidemill_core::ids::BrokerId;

use super::{TlsError, certificate_name};

/// The broker's own certificate, and the authorities that it trusts.
pub(super) struct OwnCertificate {
    pub(super) path: PathBuf,
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) roots: Arc<RootCertStore>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    pub(super) clients: Arc<dyn ClientCertVerifier>,
}

/// A certificate that other brokers will accept now, if they trust its authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    /// Whether this broker trusts its authority.
    pub is_believed_here: bool,
}

#[derive(Clone, Copy)]
enum Use {
    Server,
    Client,
}

impl OwnCertificate {
    fn verify(&self, usage: Use, now: UnixTime) -> Result<(), Error> {
        let (own, between) = self.chain.split_first().expect("an empty file is refused when it is read");
        match usage {
            Use::Server => verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(own)?,
                &self.roots,
                between,
                now,
                self.algorithms.all,
            ),
            Use::Client => self.clients.verify_client_cert(own, between, now).map(drop),
        }
    }

    /// Checks the certificate of `broker` against the requirements of its peers.
    pub(super) fn check(&self, broker: BrokerId, now: UnixTime) -> Result<Accepted, TlsError> {
        let refused = |message: String| TlsError::Refused { path: self.path.clone(), message };
        let mut is_believed_here = true;
        for (usage, name) in [(Use::Server, "serverAuth"), (Use::Client, "clientAuth")] {
            match self.verify(usage, now) {
                Ok(()) => {}
                Err(Error::InvalidCertificate(error)) => match error {
                    CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                        return Err(refused(format!(
                            "the certificate is not valid for {name}; brokers act as both clients and servers, so issue \
                             it with extendedKeyUsage=serverAuth,clientAuth, or without that extension"
                        )));
                    }
                    CertificateError::Expired
                    | CertificateError::ExpiredContext { .. }
                    | CertificateError::NotValidYet
                    | CertificateError::NotValidYetContext { .. } => return Err(refused(error.to_string())),
                    // Other brokers may trust another authority.
                    _ => is_believed_here = false,
                },
                Err(error) => return Err(refused(error.to_string())),
            }
        }
        let wanted = certificate_name(broker);
        let name = ServerName::try_from(wanted.clone()).expect("a name");
        let parsed =
            ParsedCertificate::try_from(&self.chain[0]).map_err(|error| refused(error.to_string()))?;
        if verify_server_name(&parsed, &name).is_err() {
            return Err(refused(format!(
                "the certificate is not valid for {wanted}; issue it with subjectAltName=DNS:{wanted}, or \
                 DNS:*.peers.tidemill for all brokers"
            )));
        }
        Ok(Accepted { is_believed_here })
    }
}
