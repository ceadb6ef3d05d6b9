//! Decides when the log is compacted, and how many obsolete segments are retained for recycling.
//!
//! Snapshots of a large state are far apart, so each makes many segments obsolete at once. They are released one at a
//! time, as the journal needs new ones. This costs no extra space, because the log would grow to the same size before
//! the next snapshot. All of them are deleted when the journal has not needed a segment for a while.

use std::collections::VecDeque;

use tidemill_core::ids::Index;
use tidemill_journal::{Journal, LogPosition};

use super::Snapshots;
use super::schedule::CLEANUP_NS;

/// The number of deleted checkpoints whose positions are remembered.
const FORMER_COUNT_MAX: usize = 1_024;

/// The state as of the last log compaction.
#[derive(Default)]
pub(super) struct Compaction {
    /// The number of segments that the journal has used, and when that number last changed, monotonic ns.
    used: Option<(u64, u64)>,
    is_idle: bool,
    is_done: bool,
    /// The positions of deleted checkpoints, oldest first.
    former: VecDeque<LogPosition>,
}

impl Compaction {
    pub(super) fn note_deleted_checkpoint(&mut self, position: LogPosition) {
        if self.former.len() == FORMER_COUNT_MAX {
            self.former.pop_front();
        }
        self.former.push_back(position);
    }

    /// Requests another compaction, because more of the log may have become obsolete.
    pub(super) fn request(&mut self) {
        self.is_done = false;
    }

    /// Whether to compact the log now. `segment_count` is the number of segments that the journal has used.
    fn is_due(&mut self, segment_count: u64, now_ns: u64) -> bool {
        let known = self.used.filter(|(count, _)| *count == segment_count);
        let (_, since_ns) = *self.used.insert(known.unwrap_or((segment_count, now_ns)));
        let is_idle = now_ns.saturating_sub(since_ns) >= CLEANUP_NS;
        let is_due = !self.is_done || known.is_none() || is_idle != self.is_idle;
        (self.is_idle, self.is_done) = (is_idle, true);
        is_due
    }
}

impl Snapshots {
    /// The entry after which Raft serves other replicas from the log. Checkpoints are frequent but expensive to send,
    /// so this includes the log that is only retained for readers.
    pub(super) fn replication_base(&self, journal: &Journal) -> Option<LogPosition> {
        let (first, compactable) = (journal.first_index().get(), self.compactable()?);
        let mut former = self.compaction.former.iter().copied();
        former
            .find(|position| position.index + 1 >= first && position.index < compactable.index)
            .or(Some(compactable))
    }

    /// Returns whether any segments were removed.
    pub(super) fn compact(&mut self, journal: &mut Journal, now_ns: u64) -> bool {
        if !self.compaction.is_due(journal.status().segment_count, now_ns) {
            return false;
        }
        let Some(covered) = self.compactable() else { return false };
        let (index, keep_bytes) = (Index::new(covered.index), self.settings.retention_bytes);
        let spare_bytes =
            self.store.newest().map_or(0, |newest| 2 * newest.state_bytes).min(self.interval_bytes());
        let removed_count = match (self.disk_full, self.compaction.is_idle) {
            (true, _) => journal.compact(index),
            (false, true) => journal.compact_keeping(index, keep_bytes),
            (false, false) => journal.compact_gradually(index, keep_bytes, spare_bytes),
        };
        if self.compaction.is_idle && !self.disk_full {
            journal.delete_recyclable();
        }
        self.status.compacted_segment_count += removed_count as u64;
        removed_count > 0
    }
}
