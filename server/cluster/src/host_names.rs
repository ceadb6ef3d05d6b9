//! Resolves host names of brokers to socket addresses. IP addresses are parsed at once. A helper thread resolves names
//! repeatedly, because a restarted broker may have another address.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_net::limits::{ADDRESS_COUNT_MAX, PEER_COUNT_MAX};

/// Interval for resolving all names again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(5);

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
    /// Starts the helper thread, which ends with the process.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start() -> std::io::Result<Self> {
        let host_names = Self::default();
        let shared = host_names.shared.clone();
        background::spawn("names", move || look_up(&shared))?;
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

fn look_up(shared: &Shared) {
    loop {
        let host_names: Vec<String> = locked(&shared.known).keys().cloned().collect();
        for name in host_names {
            if let Ok(found) = name.to_socket_addrs() {
                let mut found: Vec<SocketAddr> = found.take(ADDRESS_COUNT_MAX).collect();
                found.sort_unstable();
                locked(&shared.known).insert(name, found);
            }
        }
        let known = locked(&shared.known);
        let is_unknown = |known: &BTreeMap<String, Vec<SocketAddr>>| known.values().any(Vec::is_empty);
        let wait = if is_unknown(&known) { RESOLVE_INTERVAL / 10 } else { RESOLVE_INTERVAL };
        drop(shared.asked.wait_timeout(known, wait).unwrap_or_else(PoisonError::into_inner));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_need_no_helper_and_names_are_found() {
        let host_names = HostNames::default();
        assert_eq!(host_names.addresses("127.0.0.1:7"), ["127.0.0.1:7".parse().unwrap()]);
        assert_eq!(host_names.addresses("localhost:7"), []);
        let host_names = HostNames::start().unwrap();
        let found = (0..12_000).any(|_| {
            std::thread::sleep(Duration::from_millis(5));
            !host_names.addresses("localhost:7").is_empty()
        });
        assert!(found, "localhost is known everywhere");
    }
}
