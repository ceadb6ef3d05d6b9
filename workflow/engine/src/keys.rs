//! Generation of keys. The counter is read from the state at the start of an entry and stored at its end.
//!
//! After a restore or a forced recovery, clients may know keys that the log no longer contains. The log cannot show how
//! many: the same backup may have been restored before, and that cluster has skipped keys too. So the counter moves to
//! a value that follows from the wall clock, and that grows faster than any partition generates keys. Nothing shows that
//! a data directory was replaced with an old copy, so the counter also moves after each restart.

use tidemill_base::ids::PartitionId;
use tidemill_record::compose_key;

/// The time at which the clock-based counter is 0: 2023-01-01T00:00:00Z, epoch ms.
const CLOCK_EPOCH_MS: i64 = 1_672_531_200_000;
/// Growth of the clock-based counter: about one million keys per second.
const KEYS_PER_MS: i64 = 1024;
/// The highest clock-based counter, reached in 2083. It leaves 2^48 keys.
const CLOCK_COUNTER_MAX: i64 = (1 << 51) - (1 << 48);
/// Keys that are skipped when the clock is unusable: more than a partition generates in an hour.
const FALLBACK_GAP: i64 = 1 << 32;

/// The clock-based counter; `None` if the clock is far ahead.
fn counter_at(time_ms: i64) -> Option<i64> {
    Some(time_ms.saturating_sub(CLOCK_EPOCH_MS).saturating_mul(KEYS_PER_MS))
        .filter(|it| *it <= CLOCK_COUNTER_MAX)
}

/// Generates the keys of a partition.
#[derive(Clone, Copy, Debug)]
pub struct KeyGenerator {
    partition_id: PartitionId,
    last: i64,
    /// The next counter is above this one, too. It only becomes part of the state when a key is generated.
    floor: i64,
    /// The wall clock of the machine, epoch ms.
    now_ms: i64,
}

impl KeyGenerator {
    /// Creates a generator that continues after the counter `last`. `now_ms` is the wall clock of the machine.
    pub fn new(partition_id: PartitionId, last: i64, now_ms: i64) -> Self {
        assert!(last >= 0, "the counter of keys starts at 0");
        Self { partition_id, last, floor: 0, now_ms }
    }

    /// Generates a key. A record of this entry must have it or a later one, because a replay restores the counter from records.
    pub fn next_key(&mut self) -> i64 {
        self.last = self.last.max(self.floor) + 1;
        compose_key(self.partition_id.get(), self.last as u64)
    }

    /// A key that is above all generated ones, and not above any later one. It does not advance the counter.
    pub fn upper_bound(&self) -> i64 {
        compose_key(self.partition_id.get(), self.last as u64 + 1)
    }

    /// Skips all keys that lost entries of this partition may have contained.
    #[cold]
    pub fn skip_lost(&mut self) {
        self.floor = counter_at(self.now_ms).filter(|it| self.last < *it).unwrap_or(self.last + FALLBACK_GAP);
    }

    /// Skips all keys that any copy of this partition may have generated before a time, epoch ms.
    pub fn skip_until(&mut self, time_ms: i64) {
        self.floor = counter_at(time_ms).unwrap_or(0);
    }

    /// The wall clock of the machine, epoch ms.
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// The counter of the last generated key.
    pub fn last(&self) -> i64 {
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_count_up_within_their_partition() {
        let mut keys = KeyGenerator::new(PartitionId::FIRST, 0, 0);
        assert_eq!((keys.next_key(), keys.next_key()), (2_251_799_813_685_249, 2_251_799_813_685_250));
        assert_eq!(keys.last(), 2);
    }

    const NOW_MS: i64 = 1_800_000_000_000;

    fn counter_after_recovery(last: i64, now_ms: i64) -> i64 {
        let mut keys = KeyGenerator::new(PartitionId::FIRST, last, now_ms);
        keys.skip_lost();
        assert_eq!(keys.last(), last, "replay only sees generated keys");
        keys.next_key();
        keys.last()
    }

    #[test]
    fn a_second_recovery_of_the_same_state_skips_the_keys_of_the_first() {
        let first = counter_after_recovery(500, NOW_MS);
        let one_minute_later = first + 60 * 1_000_000;
        for last in [500, first + 500] {
            assert!(counter_after_recovery(last, NOW_MS + 60_000) > one_minute_later, "from {last}");
        }
    }

    #[test]
    fn two_starts_from_one_state_generate_different_keys_and_never_go_back() {
        let first_counter = |last, start_ms| {
            let mut keys = KeyGenerator::new(PartitionId::FIRST, last, 0);
            keys.skip_until(start_ms);
            keys.next_key();
            keys.last()
        };
        let first = first_counter(500, NOW_MS);
        assert!(first_counter(500, NOW_MS + 1_000) > first + 1_000_000);
        assert_eq!([0, NOW_MS, i64::MAX].map(|start_ms| first_counter(first, start_ms)), [first + 1; 3]);
    }

    #[test]
    fn an_unusable_clock_leaves_a_fixed_gap() {
        for now_ms in [i64::MIN, 0, CLOCK_EPOCH_MS, 9_000_000_000_000, i64::MAX] {
            assert_eq!(counter_after_recovery(500, now_ms), 500 + FALLBACK_GAP + 1, "at {now_ms}");
        }
    }
}
