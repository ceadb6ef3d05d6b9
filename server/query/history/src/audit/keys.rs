//! Keys of entries: time, broker, and a number within the millisecond.
//!
//! ```text
//!   62            21 20        11 10       0
//!  ┌────────────────┬────────────┬──────────┐
//!  │ epoch ms       │ broker     │ number   │
//!  └────────────────┴────────────┴──────────┘
//! ```

use tidemill_core::ids::BrokerId;

const NUMBER_BITS: u32 = 11;
const BROKER_BITS: u32 = 10;

const _: () =
    assert!(tidemill_record::limits::BROKER_COUNT_MAX <= 1 << BROKER_BITS, "each broker has its number");

/// Gives keys, each one higher than those before it, whatever the clock does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keys {
    broker: BrokerId,
    last_ms: i64,
    last_number: i64,
}

impl Keys {
    /// Behind the highest key that was given before; 0 for none.
    pub fn behind(key: i64, broker: BrokerId) -> Self {
        assert!(key >= 0 && broker.get() < 1 << BROKER_BITS, "keys and brokers count from 0");
        let last_ms = key >> (NUMBER_BITS + BROKER_BITS);
        let number_max = (1 << NUMBER_BITS) - 1;
        // Within a millisecond, keys of another broker may be lower.
        let last_number = if broker_of(key) == broker { key & number_max } else { number_max };
        Self { broker, last_ms, last_number }
    }

    /// The key of what happened at a time.
    pub fn next(&mut self, time_ms: i64) -> i64 {
        let is_later = time_ms > self.last_ms;
        let is_full = self.last_number + 1 == 1 << NUMBER_BITS;
        (self.last_ms, self.last_number) = match (is_later, is_full) {
            (true, _) => (time_ms, 0),
            (false, true) => (self.last_ms + 1, 0),
            (false, false) => (self.last_ms, self.last_number + 1),
        };
        (self.last_ms << BROKER_BITS | i64::from(self.broker.get())) << NUMBER_BITS | self.last_number
    }
}

/// The broker that has the entry with this key.
pub fn broker_of(key: i64) -> BrokerId {
    BrokerId((key >> NUMBER_BITS & ((1 << BROKER_BITS) - 1)) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_grow_also_when_the_clock_is_set_back_and_after_a_start() {
        let mut keys = Keys::behind(0, BrokerId(1023));
        let mut last = 0;
        for time_ms in [5, 5, 4, 9].into_iter().chain([9; 5_000]) {
            let key = keys.next(time_ms);
            assert!(key > last && broker_of(key) == BrokerId(1023), "{key} behind {last}");
            last = key;
        }
        assert_eq!(Keys::behind(last, BrokerId(1023)), keys);
        assert!(Keys::behind(last, BrokerId(7)).next(1) > last, "another broker has got its file");
    }
}
