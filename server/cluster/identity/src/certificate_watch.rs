//! Reloads a certificate with its key and CA certificates when their files change, and tracks its expiry.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_net::tls::read_certificates;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::files::{Stamp, watch};

/// An expiry is near within this time, unless that is more than a quarter of the certificate's lifetime.
const EXPIRY_NEAR_MS: i64 = 14 * 86_400_000;

/// The state of a certificate that is in use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateStatus {
    /// The start and the end of its validity, in epoch milliseconds. An intermediate certificate counts if it ends earlier.
    pub validity_ms: Option<(i64, i64)>,
    /// Why the current content of the files is not in use.
    pub reload_error: Option<String>,
}

impl CertificateStatus {
    /// Whether the certificate has expired, or should have been renewed by now.
    pub fn is_expiring(&self, now_ms: i64) -> bool {
        self.validity_ms.is_some_and(|(start, end)| end - now_ms <= EXPIRY_NEAR_MS.min((end - start) / 4))
    }
}

type Reload = Box<dyn Fn() -> Result<(), Box<dyn std::error::Error>> + Send + Sync>;

/// Watches the files of one certificate until it is dropped.
pub struct CertificateWatch {
    /// The certificate comes first.
    paths: Vec<PathBuf>,
    reload: Reload,
    stamp: Mutex<Stamp>,
    status: Mutex<CertificateStatus>,
}

impl CertificateWatch {
    /// Calls `reload` now, and whenever `certificate` or one of the `others` changes. If it fails, it must keep the previous
    /// certificate in use.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start<E: std::error::Error + 'static>(
        certificate: &Path,
        others: &[&Path],
        reload: impl Fn() -> Result<(), E> + Send + Sync + 'static,
    ) -> std::io::Result<Arc<Self>> {
        let watched = Arc::new(Self {
            paths: [certificate].iter().chain(others).map(PathBuf::from).collect(),
            reload: Box::new(move || Ok(reload()?)),
            stamp: Mutex::default(),
            status: Mutex::default(),
        });
        watched.poll();
        watch("certificate", &watched, Self::poll).map(|()| watched)
    }

    /// The current state.
    pub fn status(&self) -> CertificateStatus {
        locked(&self.status).clone()
    }

    fn poll(&self) {
        let stamp = Stamp::of(self.paths.iter().map(PathBuf::as_path));
        let has_changed = std::mem::replace(&mut *locked(&self.stamp), stamp.clone()) != stamp;
        // A failure can end without a change of the stamp: a file becomes readable, or a certificate becomes valid.
        if !has_changed && locked(&self.status).reload_error.is_none() {
            return;
        }
        let (certificate, validity) = (self.paths[0].display(), validity_of(&self.paths[0]));
        let now_ms = Clock::system().wall().ms();
        let is_valid = |(start_ms, end_ms): (i64, i64)| (start_ms..=end_ms).contains(&now_ms);
        let is_worse = validity.as_ref().is_some_and(|(range, _)| !is_valid(*range))
            && locked(&self.status).validity_ms.is_some_and(is_valid);
        let invalid = || format!("the certificate in {certificate} has expired, or is not valid yet").into();
        match if is_worse { Err(invalid()) } else { (self.reload)() } {
            Ok(()) => {
                let until = validity.as_ref().map(|(_, until)| tracing::field::display(until));
                tracing::info!(%certificate, until, "loaded a TLS certificate");
                *locked(&self.status) =
                    CertificateStatus { validity_ms: validity.map(|(range, _)| range), reload_error: None };
            }
            // The certificate and the key are rarely replaced at the same instant, so a mismatch may be temporary.
            Err(error) if has_changed => {
                tracing::warn!(
                    "cannot load the changed TLS files yet, so the previous ones remain in use: {error}"
                );
                locked(&self.status).reload_error = Some(error.to_string());
            }
            Err(_) => {}
        }
    }
}

/// The validity of the certificate in a file that ends first, and that end as text. Peers ignore the validity of a root.
fn validity_of(path: &Path) -> Option<((i64, i64), String)> {
    let chain = read_certificates(path).ok()?;
    let parsed = chain.iter().filter_map(|der| X509Certificate::from_der(der).ok()).map(|(_, it)| it);
    let checked = parsed.enumerate().filter(|(at, it)| *at == 0 || it.subject() != it.issuer());
    let validity = checked.map(|(_, it)| it.validity().clone()).min_by_key(|it| it.not_after.timestamp())?;
    let range = (validity.not_before.timestamp() * 1000, validity.not_after.timestamp() * 1000);
    Some((range, validity.not_after.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_lived_certificate_expires_soon_only_in_its_last_quarter() {
        let is_expiring = |lifetime_hours: i64, left_hours: i64| {
            let status =
                CertificateStatus { validity_ms: Some((0, lifetime_hours * 3_600_000)), reload_error: None };
            status.is_expiring((lifetime_hours - left_hours) * 3_600_000)
        };
        assert_eq!([15, 13, -1].map(|days| is_expiring(365 * 24, days * 24)), [false, true, true]);
        assert_eq!([24, 7, 5, -1].map(|hours| is_expiring(24, hours)), [false, false, true, true]);
    }
}
