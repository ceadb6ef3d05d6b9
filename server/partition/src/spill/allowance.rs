//! How many rows stay in memory: few while instances only wait, more while they are needed again.
//!
//! Large tables slow all work down, because their indexes do not fit the processor's caches. So a partition does not take its
//! whole share of the memory budget for rows that nobody reads. Each row that had to come back from the disk makes room for
//! itself, and so does each row that changed after it was copied to the disk. While the partition is behind
//! with its timers and jobs, all rows in memory count as needed. That room shrinks again with time.

/// So many bytes of rows stay in any case, if the share allows. It is more than those that get copies for checkpoints.
const BASE_BYTES: usize = 96 << 20;
/// The least distance between the share and the hard limit.
const OVERSHOOT_BYTES_MIN: usize = 4 << 20;
/// In each period the room for rows that came back shrinks by this part: to half in 44 s.
const SHRINK_PART: usize = 64;
const PERIOD_NS: u64 = 1_000_000_000;
/// After so many periods nothing is left of any room.
const PERIOD_COUNT_MAX: u64 = 2_048;

/// The memory that the rows of one partition may take.
#[derive(Debug)]
pub(super) struct Allowance {
    /// The partition's share of the memory budget.
    share_bytes: usize,
    /// Room for rows that came back or have changed.
    needed_bytes: usize,
    /// The size of all copies that have been outdated so far.
    outdated_bytes: u64,
    /// The period of the monotonic clock that the room is of.
    period: u64,
}

fn with_overshoot(bytes: usize) -> usize {
    bytes.saturating_add((bytes / 4).max(OVERSHOOT_BYTES_MIN))
}

impl Allowance {
    pub(super) fn new(share_bytes: usize) -> Self {
        Self { share_bytes, needed_bytes: 0, outdated_bytes: 0, period: 0 }
    }

    /// Rows beyond so many bytes leave memory.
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

    /// Work had to wait for so many bytes of rows.
    pub(super) fn note_needed(&mut self, bytes: usize) {
        self.needed_bytes = self.needed_bytes.saturating_add(bytes).min(self.share_bytes);
    }

    /// Makes room for at least this many bytes of rows, because they will be needed soon.
    pub(super) fn reserve(&mut self, bytes: usize) {
        self.needed_bytes = self.needed_bytes.max(bytes).min(self.share_bytes);
    }

    /// Takes the size of all copies that have been outdated so far. Writing them was a waste.
    pub(super) fn note_outdated(&mut self, total_bytes: u64) {
        let bytes = total_bytes.saturating_sub(std::mem::replace(&mut self.outdated_bytes, total_bytes));
        self.note_needed(usize::try_from(bytes).unwrap_or(usize::MAX));
    }

    /// The size of rows above which they are copied for checkpoints, if that is `base_bytes` for rows that only wait.
    pub(super) fn copied_above(&self, base_bytes: usize) -> usize {
        base_bytes.saturating_add(self.bytes().saturating_sub(BASE_BYTES))
    }

    /// Lets the time until now pass.
    pub(super) fn advance(&mut self, now_ns: u64) {
        let period = now_ns / PERIOD_NS;
        for _ in 0..period.saturating_sub(self.period).min(PERIOD_COUNT_MAX) {
            self.needed_bytes -= self.needed_bytes.div_ceil(SHRINK_PART);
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
    fn rows_that_only_wait_get_the_base_or_a_smaller_share() {
        assert_eq!([10, 96, 4_000].map(|mib| Allowance::new(mib * MIB).bytes() / MIB), [10, 96, 96]);
        const { assert!(BASE_BYTES > CheckpointSettings::USUAL.copied_above, "else checkpoints have all rows") };
    }

    #[test]
    fn rows_that_come_back_make_room_within_the_share() {
        let mut allowance = Allowance::new(1_000 * MIB);
        allowance.note_needed(100 * MIB);
        assert_eq!(allowance.bytes(), 196 * MIB);
        allowance.note_needed(usize::MAX);
        assert_eq!(allowance.bytes(), 1_000 * MIB);
        allowance.set_share(50 * MIB);
        assert_eq!(allowance.bytes(), 50 * MIB);
    }

    #[test]
    fn rows_that_change_after_their_copy_are_neither_copied_nor_evicted_again() {
        let mut allowance = Allowance::new(1_000 * MIB);
        assert_eq!(allowance.copied_above(64 * MIB), 64 * MIB);
        [30, 30, 100].into_iter().for_each(|mib| allowance.note_outdated(mib << 20));
        assert_eq!([allowance.copied_above(64 * MIB), allowance.bytes()], [164 * MIB, 196 * MIB]);
        allowance.set_share(80 * MIB);
        assert_eq!(allowance.copied_above(64 * MIB), 64 * MIB);
    }

    #[test]
    fn the_room_shrinks_with_time_however_often_it_is_looked_at() {
        let [mut often, mut seldom] = [1 << 40; 2].map(Allowance::new);
        for allowance in [&mut often, &mut seldom] {
            allowance.advance(5_000 * PERIOD_NS);
            allowance.note_needed(1_000 * MIB);
        }
        (50_000..=50_440).for_each(|tenth| often.advance(tenth * PERIOD_NS / 10));
        seldom.advance(5_044 * PERIOD_NS);
        assert_eq!([often.bytes() / MIB, seldom.bytes() / MIB], [596, 596]);
        seldom.note_needed(usize::MAX);
        seldom.advance(u64::MAX);
        assert_eq!(seldom.bytes(), BASE_BYTES);
    }
}
