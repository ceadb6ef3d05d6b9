//! Settings of TLS between brokers.

use std::path::PathBuf;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;
use tidemill_feel::temporal::LocalDateTime;
use tidemill_net::{Accepted, PeerTls, TlsError};

use super::{ConfigError, Settings, out_of_range};

const DAY_SECONDS: i64 = 86_400;
/// Who runs a cluster hears so long before that a certificate ends; a broker reads it at its start only.
const WARNING_DAYS: i64 = 30;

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
            (None, None, None) => Ok(None),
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

    /// Reads the files of `broker`, and says until when they are good.
    ///
    /// # Errors
    /// One cannot be used, or the other brokers would refuse the certificate.
    pub fn load(&self, broker: BrokerId) -> Result<PeerTls, Fatal> {
        let tls = self.read()?;
        let accepted = tls.check(broker).map_err(unusable)?;
        self.tell(accepted);
        Ok(tls)
    }

    /// Reads the files of a broker that may not have its node ID yet.
    pub(crate) fn read(&self) -> Result<PeerTls, Fatal> {
        PeerTls::load(&self.certificate, &self.key, &self.authority).map_err(unusable)
    }

    /// Fails if the other brokers would refuse the certificate from `broker`.
    pub(crate) fn check(&self, broker: BrokerId) -> Result<(), Fatal> {
        self.read()?.check(broker).map(drop).map_err(unusable)
    }

    fn tell(&self, accepted: Accepted) {
        let certificate = self.certificate.display();
        if !accepted.is_believed_here {
            tracing::warn!(
                %certificate,
                "the certificate for other brokers is of no authority in --peer-tls-ca: those with the same file \
                 refuse it"
            );
        }
        let Some(until_s) = accepted.until_s else { return };
        let until = LocalDateTime::from_epoch_nanos(i128::from(until_s) * 1_000_000_000);
        let until = until.map_or_else(|| until_s.to_string(), |time| format!("{time} UTC"));
        let now_s = Clock::system().wall().ms() / 1000;
        let days_left = (i64::try_from(until_s).unwrap_or(i64::MAX) - now_s) / DAY_SECONDS;
        if days_left < WARNING_DAYS {
            tracing::warn!(%certificate, %until, days_left, "the certificate for other brokers expires soon");
        } else {
            tracing::info!(%certificate, %until, "certificate for other brokers");
        }
    }
}
