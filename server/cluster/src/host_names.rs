//! Resolves host names of brokers to socket addresses. IP addresses are parsed at once. A helper thread resolves names
//! repeatedly, because a restarted broker may have another address.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_net::limits::{ADDRESS_COUNT_MAX, PEER_COUNT_MAX};

use crate::{ClusterView, Problem};

/// Interval for resolving all names again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two warnings about the same name.
const WARNING_INTERVAL_NS: u64 = 60_000_000_000;
/// The number of consecutive failures after which the broker's own name is a problem.
const FAILURE_COUNT_MAX: u32 = 3;

/// The known names. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct HostNames {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    known: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
    /// Notified when there is a new name.
    asked: Condvar,
}

impl HostNames {
    /// Starts the helper thread, which ends with the process. It reports a problem while `advertised` does not resolve.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(advertised: &str, view: Arc<ClusterView>) -> std::io::Result<Self> {
        let host_names = Self::default();
        let (shared, advertised) = (host_names.shared.clone(), advertised.to_owned());
        host_names.addresses(&advertised);
        background::spawn("names", move || look_up(&shared, &advertised, &view))?;
        Ok(host_names)
    }

    /// The addresses of `host:port`; empty while the name is unresolved.
    pub fn addresses(&self, text: &str) -> Vec<SocketAddr> {
        if let Ok(address) = text.parse() {
            return vec![address];
        }
        let mut known = locked(&self.shared.known);
        if let Some(addresses) = known.get(text) {
            return addresses.clone();
        }
        if known.len() < 2 * PEER_COUNT_MAX {
            known.insert(text.to_owned(), Vec::new());
            self.shared.asked.notify_one();
        }
        Vec::new()
    }
}

/// The failed lookups of one name.
#[derive(Default)]
struct Failures {
    /// The number since the last success.
    count: u32,
    /// How many of the latest ones in a row were told that the name does not exist.
    absent_count: u32,
    next_warning_ns: u64,
}

impl Failures {
    /// Counts a failure, and returns whether to log it.
    fn add(&mut self, now_ns: u64) -> bool {
        self.count = self.count.saturating_add(1);
        let is_due = now_ns >= self.next_warning_ns;
        if is_due {
            self.next_warning_ns = now_ns + WARNING_INTERVAL_NS;
        }
        is_due
    }
}

/// Whether a lookup found that the name does not exist. The standard library gives only the platform's text for
/// `EAI_NONAME`, which is also the result for an empty name.
fn is_absent(error: &std::io::Error) -> bool {
    ("", 0).to_socket_addrs().is_err_and(|absent| absent.to_string() == error.to_string())
}

fn look_up(shared: &Shared, advertised: &str, view: &ClusterView) {
    let (clock, mut failures) = (Clock::system(), BTreeMap::<String, Failures>::new());
    loop {
        let host_names: Vec<String> = locked(&shared.known).keys().cloned().collect();
        for name in host_names {
            let failures = failures.entry(name.clone()).or_default();
            match name.to_socket_addrs() {
                Ok(found) => {
                    let mut found: Vec<SocketAddr> = found.take(ADDRESS_COUNT_MAX).collect();
                    found.sort_unstable();
                    (failures.count, failures.absent_count) = (0, 0);
                    locked(&shared.known).insert(name, found);
                }
                Err(error) => {
                    failures.absent_count =
                        if is_absent(&error) { failures.absent_count.saturating_add(1) } else { 0 };
                    if failures.add(clock.monotonic_ns()) {
                        tracing::warn!(address = %name, "cannot resolve the peer address of a broker: {error}");
                    }
                }
            }
        }
        let is_failing = failures.get(advertised).is_some_and(|it| it.count >= FAILURE_COUNT_MAX);
        let message = is_failing.then(|| {
            format!(
                "this broker's peer address {advertised} does not resolve, so other brokers may be unable to connect; \
                 check --advertised-peer-addr and the DNS"
            )
        });
        view.problems().set(Problem::AdvertisedName, message);
        let known = locked(&shared.known);
        let is_gone = failures.get(advertised).is_some_and(|it| it.absent_count >= FAILURE_COUNT_MAX);
        view.is_name_deleted.store(is_gone && !known[advertised].is_empty(), Ordering::Release);
        let is_unknown = |known: &BTreeMap<String, Vec<SocketAddr>>| known.values().any(Vec::is_empty);
        let wait = if is_unknown(&known) { RESOLVE_INTERVAL / 10 } else { RESOLVE_INTERVAL };
        drop(shared.asked.wait_timeout(known, wait).unwrap_or_else(PoisonError::into_inner));
    }
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::BrokerId;

    use super::*;
    use crate::{Distribution, PartitionMap};

    fn view() -> Arc<ClusterView> {
        let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
        Arc::new(ClusterView::new(String::new(), map))
    }

    #[test]
    fn an_own_name_that_does_not_resolve_is_a_problem() {
        let view = view();
        // Without a port, the lookup fails before it reaches a name server.
        HostNames::start("mistyped", view.clone()).unwrap();
        let problem = (0..12_000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(5));
            view.problems().list().remove(&Problem::AdvertisedName)
        });
        assert!(problem.unwrap().contains("mistyped"));
    }

    #[test]
    fn warnings_are_limited() {
        let mut failures = Failures::default();
        let times = [0, 1, WARNING_INTERVAL_NS - 1, WARNING_INTERVAL_NS, WARNING_INTERVAL_NS + 1];
        assert_eq!(times.map(|now_ns| failures.add(now_ns)), [true, false, false, true, false]);
    }

    #[test]
    fn numbers_need_no_helper_and_names_are_found() {
        let host_names = HostNames::default();
        assert_eq!(host_names.addresses("127.0.0.1:7"), ["127.0.0.1:7".parse().unwrap()]);
        assert_eq!(host_names.addresses("localhost:7"), []);
        let host_names = HostNames::start("127.0.0.1:7", view()).unwrap();
        let found = (0..12_000).any(|_| {
            std::thread::sleep(Duration::from_millis(5));
            !host_names.addresses("localhost:7").is_empty()
        });
        assert!(found, "localhost is known everywhere");
    }
}
