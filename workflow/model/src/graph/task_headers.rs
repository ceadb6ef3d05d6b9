//! Task headers. They have the order of Java's `HashMap`, as in Zeebe.

use std::collections::HashSet;
use std::sync::Arc;

use crate::message_pack;

/// The number of buckets of a new `HashMap`.
const BUCKETS_MIN: usize = 16;

/// `zeebe:taskHeaders`, in the order of job records.
#[derive(Debug, Clone, Default)]
pub struct TaskHeaders {
    pairs: Box<[(Arc<str>, Arc<str>)]>,
    /// The headers as a MessagePack map.
    pub message_pack: Arc<[u8]>,
}

impl TaskHeaders {
    /// Creates task headers from pairs of different keys.
    pub(crate) fn new(mut pairs: Vec<(Arc<str>, Arc<str>)>) -> Self {
        sort_by_bucket(&mut pairs);
        let message_pack = message_pack::string_map(pairs.iter().map(|(key, value)| (&**key, &**value)));
        Self { pairs: pairs.into(), message_pack: message_pack.into() }
    }

    /// Whether there are no headers.
    pub fn is_empty(&self) -> bool {
        self.pairs.is_empty()
    }

    /// The keys and values.
    pub fn pairs(&self) -> &[(Arc<str>, Arc<str>)] {
        &self.pairs
    }

    /// The MessagePack map of these and additional headers, which replace those with the same key.
    pub fn with(&self, more: &[(impl AsRef<str>, impl AsRef<str>)]) -> Vec<u8> {
        let more = more.iter().map(|(key, value)| (key.as_ref(), value.as_ref()));
        let replaced: HashSet<&str> = more.clone().map(|(key, _)| key).collect();
        let own = self.pairs.iter().map(|(key, value)| (&**key, &**value));
        let mut all: Vec<(&str, &str)> = own.filter(|(key, _)| !replaced.contains(key)).chain(more).collect();
        sort_by_bucket(&mut all);
        message_pack::string_map(all.into_iter())
    }
}

/// Sorts headers with different keys by bucket. Headers of one bucket keep their order.
fn sort_by_bucket<K: AsRef<str>, V>(headers: &mut [(K, V)]) {
    let mut buckets = BUCKETS_MIN;
    // A `HashMap` grows when more than three quarters of its buckets are used.
    while headers.len() * 4 > buckets * 3 {
        buckets *= 2;
    }
    headers.sort_by_cached_key(|(key, _)| java_hash(key.as_ref()) as usize & (buckets - 1));
}

/// The hash of a string in Java's hash tables.
pub fn java_hash(text: &str) -> u32 {
    let hash = text.encode_utf16().fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash ^ (hash >> 16)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(keys: &[&str], expected: &[&str]) {
        let mut headers: Vec<_> = keys.iter().map(|key| (*key, ())).collect();
        sort_by_bucket(&mut headers);
        let sorted: Vec<&str> = headers.iter().map(|(key, ())| *key).collect();
        assert_eq!(sorted, expected);
    }

    #[test]
    fn keys_are_sorted_by_bucket() {
        check(&["b", "a"], &["a", "b"]);
        // "p" is 112, in bucket 0 of 16.
        check(&["a", "p"], &["p", "a"]);
        check(&["BBBB", "AaAa"], &["BBBB", "AaAa"]);
    }

    #[test]
    fn the_number_of_buckets_grows() {
        let letters: Vec<String> = ('a'..='m').map(String::from).collect();
        let keys: Vec<&str> = letters.iter().map(String::as_str).collect();
        check(&keys, &keys);
        let with_p: Vec<&str> = keys.iter().copied().chain(["p"]).collect();
        check(&with_p, &with_p);
    }
}
