//! Decides when rows in memory are copied to spill files, which makes checkpoints smaller.
//!
//! Each scan for rows without a copy ends with a partly filled segment, so a scan starts only when many rows are new.
//! One also follows each checkpoint, or else rows that the last scan skipped as too recent would be in all later ones.

/// A scan starts when the new rows exceed both this size and `1 / NEW_FRACTION` of all rows.
const NEW_BYTES_MIN: usize = 4 << 20;
const NEW_FRACTION: usize = 1_024;

#[derive(Clone, Copy, Default, Debug)]
pub(super) struct RowStats {
    /// The size of the rows in memory that can be copied.
    pub(super) bytes: usize,
    /// The cumulative size of the copies that modifications have invalidated.
    pub(super) outdated_bytes: u64,
    /// The number of snapshots and checkpoints that have been started.
    pub(super) snapshot_count: u32,
}

/// Schedules the scans for rows without a copy.
#[derive(Default, Debug)]
pub(super) struct CopyScheduler {
    is_scanning: bool,
    /// The statistics at the end of the last scan.
    known: RowStats,
}

impl CopyScheduler {
    /// Whether rows should be copied now. They never are while their size is at most `above`.
    pub(super) fn should_copy(&mut self, now: RowStats, above: usize) -> bool {
        if now.bytes <= above {
            self.is_scanning = false;
            return false;
        }
        self.known.bytes = self.known.bytes.min(now.bytes);
        let changed = usize::try_from(now.outdated_bytes.saturating_sub(self.known.outdated_bytes));
        let new = (now.bytes - self.known.bytes).saturating_add(changed.unwrap_or(usize::MAX));
        self.is_scanning |= new > NEW_BYTES_MIN.min(above).max(now.bytes / NEW_FRACTION);
        self.is_scanning |= now.snapshot_count != self.known.snapshot_count;
        self.is_scanning
    }

    /// Records an eviction, so that the rows that fill the freed memory count as new.
    pub(super) fn note_evicted(&mut self, bytes: usize) {
        self.known.bytes = self.known.bytes.saturating_sub(bytes);
    }

    pub(super) fn is_scanning(&self) -> bool {
        self.is_scanning
    }

    /// Records that a scan has visited all rows.
    pub(super) fn end(&mut self, known: RowStats) {
        *self = Self { is_scanning: false, known };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABOVE: usize = 64 << 20;

    fn of_mib(mib: usize) -> RowStats {
        RowStats { bytes: mib << 20, ..RowStats::default() }
    }

    #[test]
    fn a_scan_starts_when_many_rows_are_new_and_runs_to_completion() {
        let mut copies = CopyScheduler::default();
        let just_above = RowStats { bytes: ABOVE + 1, ..RowStats::default() };
        assert!(!copies.should_copy(of_mib(64), ABOVE) && copies.should_copy(just_above, ABOVE));
        assert!(copies.should_copy(just_above, ABOVE), "the scan continues");
        copies.end(of_mib(100));
        assert!(!copies.should_copy(of_mib(103), ABOVE) && copies.should_copy(of_mib(105), ABOVE));
        copies.end(RowStats { outdated_bytes: 10 << 20, ..of_mib(20_000) });
        let grown = RowStats { outdated_bytes: 10 << 20, ..of_mib(20_015) };
        assert!(!copies.should_copy(grown, ABOVE), "a small part is new");
        let changed = RowStats { outdated_bytes: 20 << 20, ..grown };
        assert!(copies.should_copy(changed, ABOVE), "changed rows are new as well");
        copies.end(of_mib(2_000));
        assert!(!copies.should_copy(of_mib(1_000), ABOVE) && copies.should_copy(of_mib(1_005), ABOVE));
    }

    #[test]
    fn rows_that_replace_evicted_ones_count_as_new() {
        let mut copies = CopyScheduler::default();
        copies.end(of_mib(1_000));
        copies.note_evicted(3 << 20);
        assert!(!copies.should_copy(of_mib(1_000), ABOVE));
        copies.note_evicted(2 << 20);
        assert!(copies.should_copy(of_mib(1_000), ABOVE));
    }

    #[test]
    fn one_scan_follows_each_checkpoint() {
        let (mut copies, after) = (CopyScheduler::default(), RowStats { snapshot_count: 1, ..of_mib(1_000) });
        copies.end(of_mib(1_000));
        assert!(copies.should_copy(after, ABOVE));
        copies.end(after);
        assert!(!copies.should_copy(after, ABOVE));
    }
}
