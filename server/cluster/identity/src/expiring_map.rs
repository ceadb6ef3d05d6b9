//! A bounded map with expiring entries. Its keys are HMACs, so it does not reveal the secrets that they stand for.

use std::collections::HashMap;

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;

/// The HMAC-SHA256 of a secret or a name.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Mac(pub(crate) [u8; 32]);

/// Computes [`Mac`]s with a random key that never leaves the process.
pub(crate) struct MacSigner(hmac::Key);

impl MacSigner {
    pub(crate) fn new() -> Self {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        Self(key.expect("the system's random number generator works"))
    }

    /// Each part is length-prefixed, so that different lists never produce the same input.
    pub(crate) fn sign(&self, parts: &[&[u8]]) -> Mac {
        let mut context = hmac::Context::with_key(&self.0);
        for part in parts {
            context.update(&(part.len() as u64).to_le_bytes());
            context.update(part);
        }
        Mac(context.sign().as_ref().try_into().expect("a SHA-256 digest has 32 bytes"))
    }
}

/// Each value is stored with its expiry time.
pub(crate) struct ExpiringMap<V> {
    entries: HashMap<Mac, (V, u64)>,
    count_max: usize,
}

impl<V> ExpiringMap<V> {
    pub(crate) fn new(count_max: usize) -> Self {
        assert!(count_max > 0, "the capacity must be positive");
        Self { entries: HashMap::new(), count_max }
    }

    pub(crate) fn get(&self, mac: &Mac, now_ns: u64) -> Option<&V> {
        self.entries.get(mac).filter(|(_, until_ns)| *until_ns > now_ns).map(|(value, _)| value)
    }

    /// Inserts a value that expires at `until_ns`. A full map evicts expired entries, then those that expire first.
    pub(crate) fn insert(&mut self, mac: Mac, value: V, until_ns: u64, now_ns: u64) {
        if self.entries.len() >= self.count_max && !self.entries.contains_key(&mac) {
            self.evict(now_ns);
        }
        self.entries.insert(mac, (value, until_ns));
        assert!(self.entries.len() <= self.count_max, "the table is bounded");
    }

    /// Leaves at least an eighth of the capacity free, to amortize the cost of the scan.
    fn evict(&mut self, now_ns: u64) {
        self.entries.retain(|_, (_, until_ns)| *until_ns > now_ns);
        let retained_max = self.count_max - self.count_max.div_ceil(8);
        if self.entries.len() > retained_max {
            let mut expiries: Vec<u64> = self.entries.values().map(|(_, until_ns)| *until_ns).collect();
            let surplus = expiries.len() - retained_max;
            let (_, cutoff, _) = expiries.select_nth_unstable(surplus - 1);
            let cutoff = *cutoff;
            let mut left = surplus;
            self.entries.retain(|_, (_, until_ns)| {
                let is_evicted = left > 0 && *until_ns <= cutoff;
                left -= usize::from(is_evicted);
                !is_evicted
            });
        }
    }

    pub(crate) fn remove(&mut self, mac: &Mac) {
        self.entries.remove(mac);
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&mut V) -> bool) {
        self.entries.retain(|_, (value, _)| keep(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_map_evicts_the_entries_that_expire_first() {
        let signer = MacSigner::new();
        let mac = |number: u64| signer.sign(&[&number.to_le_bytes()]);
        let mut map = ExpiringMap::new(16);
        for number in 0..40 {
            map.insert(mac(number), number, 100 + number, 0);
            assert!(map.entries.len() <= 16);
        }
        assert_eq!(map.get(&mac(39), 0), Some(&39));
        assert_eq!(map.get(&mac(0), 0), None, "it was evicted");
        assert_eq!(map.get(&mac(39), 139), None, "it has expired");
    }

    #[test]
    fn macs_depend_on_part_boundaries_and_the_key() {
        let signer = MacSigner::new();
        assert!(signer.sign(&[b"ab", b"c"]) != signer.sign(&[b"a", b"bc"]));
        assert!(signer.sign(&[b"a"]) == signer.sign(&[b"a"]));
        assert!(signer.sign(&[b"a"]) != MacSigner::new().sign(&[b"a"]), "each signer has its own key");
    }
}
