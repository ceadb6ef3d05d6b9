//! The counters of keys, positions and time, which every entry changes.

use crate::state::{Counter, State};

/// The counters after an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Counters {
    /// The last generated key, without the partition id.
    pub key: i64,
    /// The position of the last record.
    pub position: i64,
    /// The engine time, epoch ms.
    pub timestamp: i64,
}

impl Counters {
    /// Reads the counters of a state.
    pub fn load(state: &State) -> Self {
        let [key, position, timestamp] =
            [Counter::Key, Counter::Position, Counter::Timestamp].map(|counter| state.counter(counter));
        Self { key, position, timestamp }
    }

    /// Stores the counters that have changed since `before`, which are those of the state.
    pub fn store(&self, before: &Self, state: &mut State) {
        state.advance_counter(Counter::Key, before.key, self.key);
        state.advance_counter(Counter::Position, before.position, self.position);
        // The time goes back after a reset of the clock. It stays above 0, which would need no row.
        let floor = if self.timestamp < before.timestamp { 0 } else { before.timestamp };
        state.advance_counter(Counter::Timestamp, floor, self.timestamp);
    }
}
