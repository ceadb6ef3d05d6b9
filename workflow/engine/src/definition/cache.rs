//! A cache that is bounded by memory and evicts the least recently used values. Time is measured in insertions, so that
//! a lookup only writes a number.

use hashbrown::HashMap;

/// A cache of values by key.
#[derive(Debug)]
pub struct Cache<T> {
    entries: HashMap<i64, Entry<T>>,
    /// The size of all values, bytes.
    bytes: usize,
    bytes_max: usize,
    /// The number of insertions so far.
    count: u64,
    /// The key of a value that is not evicted.
    pub pinned: Option<i64>,
}

#[derive(Debug)]
struct Entry<T> {
    value: T,
    bytes: usize,
    /// The number of its insertion.
    number: u64,
    /// The number of insertions at the last use.
    used_at: u64,
}

impl<T: Clone> Cache<T> {
    /// Creates a cache of `bytes_max` bytes. The latest value stays even if it is larger.
    pub fn new(bytes_max: usize) -> Self {
        Self { entries: HashMap::new(), bytes: 0, bytes_max, count: 0, pinned: None }
    }

    /// The size of all values, bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The value of a key. Counts as a use.
    #[inline]
    pub fn get(&mut self, key: i64) -> Option<T> {
        let entry = self.entries.get_mut(&key)?;
        entry.used_at = self.count;
        Some(entry.value.clone())
    }

    /// The value of a key. Does not count as a use.
    pub fn peek(&self, key: i64) -> Option<&T> {
        self.entries.get(&key).map(|entry| &entry.value)
    }

    /// Inserts a value for a new key, and evicts others if necessary.
    pub fn insert(&mut self, key: i64, value: T, bytes: usize) {
        self.count += 1;
        self.bytes += bytes;
        let entry = Entry { value, bytes, number: self.count, used_at: self.count };
        assert!(self.entries.insert(key, entry).is_none(), "the key is not in the cache");
        while self.bytes > self.bytes_max {
            let others =
                self.entries.iter().filter(|(other, _)| **other != key && Some(**other) != self.pinned);
            let Some((&oldest, _)) = others.min_by_key(|(_, entry)| (entry.used_at, entry.number)) else {
                break;
            };
            self.remove(oldest);
        }
    }

    /// Removes a value.
    pub fn remove(&mut self, key: i64) {
        if let Some(entry) = self.entries.remove(&key) {
            self.bytes -= entry.bytes;
        }
    }

    /// The number of insertions so far, for [`Self::remove_since`].
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Removes all values that were inserted after the given number of insertions.
    pub fn remove_since(&mut self, count: u64) {
        self.entries.retain(|_, entry| entry.number <= count);
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(cache: &Cache<i64>) -> Vec<i64> {
        let mut keys: Vec<i64> = cache.entries.keys().copied().collect();
        keys.sort_unstable();
        assert_eq!(cache.bytes, cache.entries.values().map(|entry| entry.bytes).sum::<usize>());
        keys
    }

    #[test]
    fn least_recently_used_values_are_evicted() {
        let mut cache = Cache::new(100);
        for key in 1..=4 {
            cache.insert(key, 10 * key, 25);
        }
        assert_eq!(keys(&cache), [1, 2, 3, 4]);
        assert_eq!((cache.get(1), cache.get(9)), (Some(10), None));
        assert_eq!(cache.peek(2), Some(&20));
        cache.insert(5, 50, 50);
        assert_eq!(keys(&cache), [1, 4, 5]);
        cache.insert(6, 60, 1_000);
        assert_eq!(keys(&cache), [6], "what is needed stays");
        cache.pinned = Some(6);
        cache.insert(8, 80, 100);
        assert_eq!(keys(&cache), [6, 8]);
        cache.pinned = None;
        cache.insert(7, 70, 1);
        assert_eq!(keys(&cache), [7]);
        cache.remove(7);
        assert_eq!((cache.bytes, cache.get(7)), (0, None));
    }

    #[test]
    fn latest_insertions_can_be_removed() {
        let mut cache = Cache::new(100);
        cache.insert(1, 1, 10);
        let count = cache.count();
        cache.insert(2, 2, 10);
        cache.insert(3, 3, 10);
        cache.remove_since(count);
        assert_eq!(keys(&cache), [1]);
        cache.remove_since(0);
        assert!(keys(&cache).is_empty());
    }
}
