//! Keeps a broker from serving clients with less protection than its cluster requires.

use http::HeaderMap;
use http::header::{FORWARDED, HeaderName};
use tidemill_cluster::{Access, ClusterSettings};
use tidemill_identity::{Permission, Refusal, Requirement};

use crate::thread_local;

/// The wait for the settings ends before clients time out, so that they see the reason.
const POLL_COUNT_MAX: usize = ClusterSettings::POLL_COUNT_MAX / 2;
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Whether a proxy says that it has forwarded a request.
pub fn is_proxied(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| *name == FORWARDED_FOR || *name == FORWARDED || *name == REAL_IP)
}

/// The decision about a request; `None` while the broker waits for its cluster's settings.
pub fn try_access(
    requirement: Requirement,
    is_proxied: impl FnOnce() -> bool,
) -> Option<Result<(), Refusal>> {
    // A thread without pending requests cannot reach any data.
    let mut access = Access::Allowed;
    thread_local::try_with(|requests| access = requests.settings().access());
    match access {
        Access::Allowed => Some(Ok(())),
        _ if requirement == Requirement::Public => Some(Ok(())),
        Access::Local => Some(if is_proxied() { Err(Refusal::Proxied) } else { Ok(()) }),
        Access::Starting if requirement.permission().is_none_or(|it| it == Permission::SystemRead) => {
            Some(Ok(()))
        }
        Access::Starting | Access::Unknown => None,
        Access::Outdated => Some(Err(Refusal::Unprotected(Access::OUTDATED))),
    }
}

/// Like [`try_access`], but waits for the settings.
///
/// # Errors
/// The request must not be served.
pub async fn access(requirement: Requirement, is_proxied: bool) -> Result<(), Refusal> {
    for _ in 0..POLL_COUNT_MAX {
        if let Some(decision) = try_access(requirement, || is_proxied) {
            return decision;
        }
        tokio::time::sleep(ClusterSettings::POLL_INTERVAL).await;
    }
    Err(Refusal::Unprotected(ClusterSettings::PENDING))
}
