//! Reports the expiry of the broker's TLS certificates, and replacements that cannot be loaded.

use std::sync::Arc;
use std::time::Duration;

use tidemill_api::health::CertificateExpiry;
use tidemill_backup::time_text;
use tidemill_cluster::{ClusterView, Problem};
use tidemill_core::metrics::Registry;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_identity::{CertificateStatus, CertificateWatch};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The certificates of a broker, each with the name of its use.
pub struct Certificates(Vec<(&'static str, Arc<CertificateWatch>)>);

fn complaints(name: &str, status: &CertificateStatus, now_ms: i64) -> impl Iterator<Item = String> + use<> {
    let expiry = status.validity_ms.filter(|_| status.is_expiring(now_ms)).map(|(_, end_ms)| {
        let verb = if end_ms < now_ms { "expired" } else { "expires" };
        format!("the {name} TLS certificate {verb} at {}; replace its files", time_text(end_ms))
    });
    let invalid = status.reload_error.as_ref().map(|error| {
        format!("the changed files of the {name} TLS certificate are invalid, so the previous ones remain in use: {error}")
    });
    expiry.into_iter().chain(invalid)
}

impl Certificates {
    /// Updates the metric and the problem until the result is dropped.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        watches: Vec<(&'static str, Arc<CertificateWatch>)>,
        view: Arc<ClusterView>,
        (clock, registry): (&Clock, &Registry),
    ) -> std::io::Result<Arc<Self>> {
        let help = "When the TLS certificate that the broker presents to clients or peers expires.";
        let gauge = |name| {
            registry.gauge("tidemill_certificate_expiry_timestamp_seconds", help, &[("certificate", name)])
        };
        let gauges = Vec::from_iter(watches.iter().map(|(name, _)| gauge(*name)));
        let (certificates, clock) = (Arc::new(Self(watches)), clock.clone());
        let check = move |certificates: &Arc<Self>| {
            let mut messages = Vec::new();
            for ((name, watch), gauge) in certificates.0.iter().zip(&gauges) {
                let status = watch.status();
                gauge.set(status.validity_ms.map_or(0, |(_, end_ms)| end_ms / 1000));
                messages.extend(complaints(name, &status, clock.wall().ms()));
            }
            view.problems().set(Problem::Certificates, (!messages.is_empty()).then(|| messages.join("; ")));
            Next::After(CHECK_INTERVAL)
        };
        if !certificates.0.is_empty() {
            check(&certificates);
            Task::start_for("expiry", &certificates, check)?;
        }
        Ok(certificates)
    }

    /// The field `certificates` of `/health`.
    pub(crate) fn describe(&self) -> Vec<CertificateExpiry> {
        let describe = |(name, watch): &(&str, Arc<CertificateWatch>)| {
            let expires_ms = watch.status().validity_ms.map(|(_, end_ms)| end_ms);
            CertificateExpiry { certificate: (*name).to_owned(), expires_ms }
        };
        self.0.iter().map(describe).collect()
    }
}
