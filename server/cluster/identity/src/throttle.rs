//! Throttles failed logins with exponential backoff. A user name is throttled only for the address that failed, so an
//! attacker cannot lock other clients out. Cached credentials bypass the throttle.

use std::net::{IpAddr, Ipv6Addr};

use super::expiring_map::{ExpiringMap, Mac, MacSigner};
use crate::limits::{
    BACKOFF_NS_MAX, BACKOFF_NS_MIN, FAILURE_THRESHOLD_PER_ADDRESS, FAILURE_THRESHOLD_PER_NAME,
    FAILURE_TTL_NS, THROTTLE_ENTRY_COUNT_MAX,
};

/// The failed logins under one key.
#[derive(Clone, Copy, Default)]
struct Failures {
    count: u32,
    not_before_ns: u64,
}

/// The keys under which a failure is counted: the address with the user name, and the address by itself.
#[derive(Clone, Copy)]
pub(crate) struct ThrottleKeys {
    by_name: Mac,
    by_address: Mac,
}

impl ThrottleKeys {
    pub(crate) fn new(signer: &MacSigner, address: IpAddr, name: &str) -> Self {
        let network = network(address);
        let bytes = network.octets();
        Self {
            by_name: signer.sign(&[b"name", &bytes, name.as_bytes()]),
            by_address: signer.sign(&[b"address", &bytes]),
        }
    }

    /// Identifies the check of some credentials from this address against a stored hash.
    pub(crate) fn attempt(&self, signer: &MacSigner, authorization: &[u8], hash: &str) -> Mac {
        signer.sign(&[b"attempt", &self.by_name.0, hash.as_bytes(), authorization])
    }
}

/// Truncates an IPv6 address to its /64 prefix, because a client usually controls that entire network.
fn network(address: IpAddr) -> Ipv6Addr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64),
    }
}

pub(crate) struct LoginThrottle(ExpiringMap<Failures>);

impl LoginThrottle {
    pub(crate) fn new() -> Self {
        Self(ExpiringMap::new(THROTTLE_ENTRY_COUNT_MAX))
    }

    /// The remaining backoff; 0 if a login may be attempted now.
    pub(crate) fn wait_ns(&self, keys: ThrottleKeys, now_ns: u64) -> u64 {
        let waits = [keys.by_name, keys.by_address].map(|mac| {
            self.0.get(&mac, now_ns).map_or(0, |failures| failures.not_before_ns.saturating_sub(now_ns))
        });
        waits[0].max(waits[1])
    }

    /// Returns the number of failures for this name and address, including this one.
    pub(crate) fn record_failure(&mut self, keys: ThrottleKeys, now_ns: u64) -> u32 {
        self.increment(keys.by_address, FAILURE_THRESHOLD_PER_ADDRESS, now_ns);
        self.increment(keys.by_name, FAILURE_THRESHOLD_PER_NAME, now_ns)
    }

    fn increment(&mut self, mac: Mac, threshold: u32, now_ns: u64) -> u32 {
        let before = self.0.get(&mac, now_ns).copied().unwrap_or_default();
        let count = before.count.saturating_add(1);
        let wait_ns = match count.checked_sub(threshold) {
            None => 0,
            Some(excess) => (BACKOFF_NS_MIN << excess.min(32)).min(BACKOFF_NS_MAX),
        };
        let failures = Failures { count, not_before_ns: now_ns + wait_ns };
        self.0.insert(mac, failures, now_ns + FAILURE_TTL_NS, now_ns);
        count
    }

    /// Whether this [attempt](ThrottleKeys::attempt) has failed before.
    pub(crate) fn is_rejected(&self, attempt: Mac, now_ns: u64) -> bool {
        self.0.get(&attempt, now_ns).is_some()
    }

    pub(crate) fn record_rejection(&mut self, attempt: Mac, now_ns: u64) {
        self.0.insert(attempt, Failures::default(), now_ns + FAILURE_TTL_NS, now_ns);
    }

    /// Resets the count for the name, but not the count for the address.
    pub(crate) fn record_success(&mut self, keys: ThrottleKeys) {
        self.0.remove(&keys.by_name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    #[test]
    fn the_backoff_doubles_up_to_its_limit() {
        let (signer, mut throttle) = (MacSigner::new(), LoginThrottle::new());
        let keys = ThrottleKeys::new(&signer, "10.0.0.1".parse().unwrap(), "ann");
        let elsewhere = ThrottleKeys::new(&signer, "10.0.0.2".parse().unwrap(), "ann");
        for _ in 1..FAILURE_THRESHOLD_PER_NAME {
            throttle.record_failure(keys, 0);
            assert_eq!(throttle.wait_ns(keys, 0), 0, "the first failures are not throttled");
        }
        let waits = [1, 2, 4, 8, 16, 32, 60, 60];
        for wait in waits {
            throttle.record_failure(keys, 0);
            assert_eq!(throttle.wait_ns(keys, 0), wait * SECOND_NS);
        }
        assert_eq!(throttle.wait_ns(keys, 59 * SECOND_NS), SECOND_NS);
        assert_eq!(throttle.wait_ns(elsewhere, 0), 0, "other addresses are not throttled");
        throttle.record_success(keys);
        assert_eq!(throttle.wait_ns(keys, 0), 0);
    }

    #[test]
    fn an_address_is_throttled_across_names() {
        let (signer, mut throttle) = (MacSigner::new(), LoginThrottle::new());
        let keys = |name: u32| {
            let address = format!("2001:db8::{name:x}").parse().unwrap();
            ThrottleKeys::new(&signer, address, &name.to_string())
        };
        for name in 0..FAILURE_THRESHOLD_PER_ADDRESS {
            throttle.record_failure(keys(name), 0);
        }
        assert_eq!(throttle.wait_ns(keys(1_000), 0), SECOND_NS, "the address is in the same /64");
        assert_eq!(throttle.wait_ns(keys(1_000), FAILURE_TTL_NS), 0);
    }
}
