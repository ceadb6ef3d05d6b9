//! Settings of TLS between brokers.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::BrokerId;
use tidemill_identity::CertificateWatch;
use tidemill_net::{PeerTls, TlsError};

use super::{ConfigError, Settings, out_of_range};

/// The files of TLS between brokers, PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTlsFiles {
    /// What this broker shows.
    pub certificate: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Whom it believes.
    pub authority: PathBuf,
}

fn unusable(error: TlsError) -> Fatal {
    let reason = format!("TLS between brokers: {error}; see --peer-tls-cert, --peer-tls-key, --peer-tls-ca");
    Fatal::new(ExitCode::Configuration, reason)
}

impl PeerTlsFiles {
    pub(super) fn resolve(settings: &Settings) -> Result<Option<Self>, ConfigError> {
        let certificate = settings.peer_tls_cert.clone();
        let key = settings.peer_tls_key.clone();
        let authority = settings.peer_tls_ca.clone();
        match (certificate, key, authority) {
            (None, None, None) if settings.peer_tls != Some(true) => Ok(None),
            (Some(_), ..) if settings.peer_tls == Some(false) => {
                Err(out_of_range("peer-tls", false, "left out with --peer-tls-cert"))
            }
            (Some(certificate), Some(key), Some(authority)) => Ok(Some(Self { certificate, key, authority })),
            (certificate, key, _) => {
                let setting = match (certificate, key) {
                    (None, _) => "peer-tls-cert",
                    (_, None) => "peer-tls-key",
                    _ => "peer-tls-ca",
                };
                let range =
                    "given too: TLS between brokers needs peer-tls-cert, peer-tls-key and peer-tls-ca";
                Err(out_of_range(setting, "missing", range))
            }
        }
    }

    /// Reads the files of `broker`, and reloads them until the watch is dropped.
    ///
    /// # Errors
    /// One cannot be used, or the other brokers would refuse the certificate.
    pub fn load(&self, broker: BrokerId) -> Result<(PeerTls, Arc<CertificateWatch>), Fatal> {
        let tls = self.read()?;
        let was_trusted = tls.check(broker).map_err(unusable)?.is_believed_here;
        let certificate = self.certificate.display();
        if was_trusted {
            tracing::info!(%certificate, "certificate for other brokers");
        } else {
            tracing::warn!(
                %certificate,
                "the certificate for other brokers is of no authority in --peer-tls-ca: those with the same file \
                 refuse it"
            );
        }
        let (files, shared) = (self.clone(), tls.clone());
        let reload = move || {
            let next = PeerTls::load(&files.certificate, &files.key, &files.authority)?;
            if !next.check(broker)?.is_believed_here && was_trusted {
                let message = "the certificate was not issued by an authority in --peer-tls-ca".to_owned();
                return Err(TlsError::Refused { path: files.certificate.clone(), message });
            }
            shared.replace(&next);
            Ok(())
        };
        let watch = CertificateWatch::start(&self.certificate, &[&self.key, &self.authority], reload);
        Ok((tls, watch.map_err(|error| Fatal::new(ExitCode::Machine, error))?))
    }

    /// Reads the files of a broker that may not have its node ID yet.
    ///
    /// # Errors
    /// One cannot be used.
    pub fn read(&self) -> Result<PeerTls, Fatal> {
        PeerTls::load(&self.certificate, &self.key, &self.authority).map_err(unusable)
    }

    /// Fails if the other brokers would refuse the certificate from `broker`.
    pub(crate) fn check(&self, broker: BrokerId) -> Result<(), Fatal> {
        self.read()?.check(broker).map(drop).map_err(unusable)
    }
}
