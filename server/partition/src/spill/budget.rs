//! The adaptive budget for rows in memory. It is small while instances are idle, and grows when rows are reloaded.
//!
//! Large tables slow down all work, because their indexes do not fit in the CPU caches. A partition therefore does not
//! fill its share of the memory budget with idle rows. Each reloaded row raises the budget by its size, and so does
//! each row that is modified after it was copied to disk. While the partition is behind with its timers and jobs, the
//! budget covers all rows in memory. The increase decays exponentially.

/// The minimum budget, unless the share is smaller. It exceeds the threshold for copying rows to spill files.
const BASE_BYTES: usize = 96 << 20;
/// The least distance between the share and the hard limit.
const OVERSHOOT_BYTES_MIN: usize = 4 << 20;
/// The increase decays by this fraction per period, which is a half-life of 44 s.
const DECAY_FRACTION: usize = 64;
const PERIOD_NS: u64 = 1_000_000_000;
/// After this many periods, any increase has decayed to zero.
const PERIOD_COUNT_MAX: u64 = 2_048;

/// The memory budget for the rows of one partition.
#[derive(Debug)]
pub(super) struct RowBudget {
    /// The partition's share of the memory budget.
    share_bytes: usize,
    /// The increase for rows that were reloaded or modified.
    needed_bytes: usize,
    /// The cumulative size of the copies that modifications have invalidated.
    outdated_bytes: u64,
    /// The period of the monotonic clock up to which the decay has been applied.
    period: u64,
}

fn with_overshoot(bytes: usize) -> usize {
    bytes.saturating_add((bytes / 4).max(OVERSHOOT_BYTES_MIN))
}

impl RowBudget {
    pub(super) fn new(share_bytes: usize) -> Self {
        Self { share_bytes, needed_bytes: 0, outdated_bytes: 0, period: 0 }
    }

    /// The size above which rows are evicted.
    pub(super) fn bytes(&self) -> usize {
        BASE_BYTES.saturating_add(self.needed_bytes).min(self.share_bytes)
    }

    /// The size of rows above which large reads get backpressure.
    pub(super) fn hard_limit(&self) -> usize {
        with_overshoot(self.share_bytes)
    }

    /// The size of rows above which compaction waits for eviction.
    pub(super) fn compaction_limit(&self) -> usize {
        with_overshoot(self.bytes())
    }

    pub(super) fn set_share(&mut self, bytes: usize) {
        self.share_bytes = bytes;
    }

    /// Raises the budget after work had to wait for rows of this size.
    pub(super) fn note_needed(&mut self, bytes: usize) {
        self.needed_bytes = self.needed_bytes.saturating_add(bytes).min(self.share_bytes);
    }

    /// Raises the increase to at least `bytes`, because these rows will be needed soon.
    pub(super) fn reserve(&mut self, bytes: usize) {
        self.needed_bytes = self.needed_bytes.max(bytes).min(self.share_bytes);
    }

    /// Raises the budget for newly invalidated copies, which were written in vain. `total_bytes` is cumulative.
    pub(super) fn note_outdated(&mut self, total_bytes: u64) {
        let bytes = total_bytes.saturating_sub(std::mem::replace(&mut self.outdated_bytes, total_bytes));
        self.note_needed(usize::try_from(bytes).unwrap_or(usize::MAX));
    }

    /// The size above which rows are copied for checkpoints: `base_bytes` plus the current increase.
    pub(super) fn copied_above(&self, base_bytes: usize) -> usize {
        base_bytes.saturating_add(self.bytes().saturating_sub(BASE_BYTES))
    }

    /// Applies the decay up to `now_ns`.
    pub(super) fn advance(&mut self, now_ns: u64) {
        let period = now_ns / PERIOD_NS;
        for _ in 0..period.saturating_sub(self.period).min(PERIOD_COUNT_MAX) {
            self.needed_bytes -= self.needed_bytes.div_ceil(DECAY_FRACTION);
        }
        self.period = period;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::CheckpointSettings;

    const MIB: usize = 1 << 20;

    #[test]
    fn idle_rows_get_the_base_budget_or_a_smaller_share() {
        assert_eq!([10, 96, 4_000].map(|mib| RowBudget::new(mib * MIB).bytes() / MIB), [10, 96, 96]);
        const { assert!(BASE_BYTES > CheckpointSettings::DEFAULT.copied_above, "or checkpoints contain all rows") };
    }

    #[test]
    fn reloaded_rows_raise_the_budget_up_to_the_share() {
        let mut budget = RowBudget::new(1_000 * MIB);
        budget.note_needed(100 * MIB);
        assert_eq!(budget.bytes(), 196 * MIB);
        budget.note_needed(usize::MAX);
        assert_eq!(budget.bytes(), 1_000 * MIB);
        budget.set_share(50 * MIB);
        assert_eq!(budget.bytes(), 50 * MIB);
    }

    #[test]
    fn rows_that_change_after_their_copy_are_neither_copied_nor_evicted_again() {
        let mut budget = RowBudget::new(1_000 * MIB);
        assert_eq!(budget.copied_above(64 * MIB), 64 * MIB);
        [30, 30, 100].into_iter().for_each(|mib| budget.note_outdated(mib << 20));
        assert_eq!([budget.copied_above(64 * MIB), budget.bytes()], [164 * MIB, 196 * MIB]);
        budget.set_share(80 * MIB);
        assert_eq!(budget.copied_above(64 * MIB), 64 * MIB);
    }

    #[test]
    fn the_decay_does_not_depend_on_the_polling_interval() {
        let [mut often, mut seldom] = [1 << 40; 2].map(RowBudget::new);
        for budget in [&mut often, &mut seldom] {
            budget.advance(5_000 * PERIOD_NS);
            budget.note_needed(1_000 * MIB);
        }
        (50_000..=50_440).for_each(|tenth| often.advance(tenth * PERIOD_NS / 10));
        seldom.advance(5_044 * PERIOD_NS);
        assert_eq!([often.bytes() / MIB, seldom.bytes() / MIB], [596, 596]);
        seldom.note_needed(usize::MAX);
        seldom.advance(u64::MAX);
        assert_eq!(seldom.bytes(), BASE_BYTES);
    }
}
