//! Flow control: a sliding window of in-flight appends to one follower, bounded by count and by bytes.

use std::collections::VecDeque;

use tidemill_core::ids::Index;

/// The window of appends that a follower has not acknowledged.
#[derive(Debug, Clone)]
pub struct Inflights {
    pub(crate) appends: VecDeque<(Index, u64)>,
    count_max: usize,
    bytes_max: u64,
    bytes: u64,
}

impl Inflights {
    /// Creates a window of at most `count_max` appends. The last append may exceed `bytes_max`.
    pub fn new(count_max: usize, bytes_max: u64) -> Self {
        assert!(count_max >= 1 && bytes_max >= 1, "the window limits must be positive");
        Self { appends: VecDeque::with_capacity(count_max), count_max, bytes_max, bytes: 0 }
    }

    /// Records an append whose last entry is `last`.
    pub fn add(&mut self, last: Index, bytes: u64) {
        assert!(!self.is_full(), "the window is full");
        assert!(self.appends.back().is_none_or(|(before, _)| *before <= last), "appends out of order");
        self.appends.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Frees all appends that end at or before `index`.
    pub fn free_to(&mut self, index: Index) {
        while let Some((last, bytes)) = self.appends.front().copied()
            && last <= index
        {
            self.appends.pop_front();
            self.bytes -= bytes;
        }
    }

    /// Frees all appends.
    pub fn clear(&mut self) {
        self.appends.clear();
        self.bytes = 0;
    }

    /// Whether the count or byte limit has been reached.
    pub fn is_full(&self) -> bool {
        self.appends.len() == self.count_max || self.bytes >= self.bytes_max
    }

    /// The number of in-flight appends.
    pub fn len(&self) -> usize {
        self.appends.len()
    }

    /// Whether no append is in flight.
    pub fn is_empty(&self) -> bool {
        self.appends.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_full_by_count_or_by_bytes() {
        let mut window = Inflights::new(2, 100);
        window.add(Index::new(3), 60);
        assert!(!window.is_full());
        window.add(Index::new(5), 1);
        assert!(window.is_full());
        window.free_to(Index::new(4));
        window.add(Index::new(6), 200);
        window.free_to(Index::new(5));
        assert!(window.is_full() && window.len() == 1);
        window.clear();
        assert!(window.is_empty() && !window.is_full());
    }
}
