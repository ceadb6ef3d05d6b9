//! When the log is cut, and how much of what is superfluous stays to be written again.
//!
//! Snapshots of a large state are far apart, so each makes many segments superfluous at once. They leave the log one by one, as
//! the journal needs new ones. The disk has had room for them, and would need it again before the next snapshot.

use tidemill_core::ids::Index;
use tidemill_journal::Journal;

use super::Snapshots;

/// When the journal has needed no segment for so long, all superfluous ones go, ns.
const IDLE_NS: u64 = 600_000_000_000;

/// What the last cut of the log has known.
#[derive(Default)]
pub(super) struct Compaction {
    /// Segments that the journal had taken into use, and since when, monotonic ns.
    used: Option<(u64, u64)>,
    is_idle: bool,
    is_done: bool,
}

impl Compaction {
    /// More may have become superfluous.
    pub(super) fn repeat(&mut self) {
        self.is_done = false;
    }

    /// Whether the log is to be cut now, when the journal has taken so many segments into use.
    fn is_due(&mut self, segment_count: u64, now_ns: u64) -> bool {
        let known = self.used.filter(|(count, _)| *count == segment_count);
        let (_, since_ns) = *self.used.insert(known.unwrap_or((segment_count, now_ns)));
        let is_idle = now_ns.saturating_sub(since_ns) >= IDLE_NS;
        let is_due = !self.is_done || known.is_none() || is_idle != self.is_idle;
        (self.is_idle, self.is_done) = (is_idle, true);
        is_due
    }
}

impl Snapshots {
    /// Returns whether the log was cut.
    pub(super) fn compact(&mut self, journal: &mut Journal, now_ns: u64) -> bool {
        if !self.compaction.is_due(journal.status().segment_count, now_ns) {
            return false;
        }
        let Some(covered) = self.superfluous() else { return false };
        let (index, keep_bytes) = (Index::new(covered.index), self.settings.retention_bytes);
        let gone = match (self.disk_full, self.compaction.is_idle) {
            (true, _) => journal.compact(index),
            (false, true) => journal.compact_keeping(index, keep_bytes),
            (false, false) => journal.compact_gradually(index, keep_bytes, self.log_bytes_between()),
        };
        self.status.compacted_segment_count += gone as u64;
        gone > 0
    }
}
