//! Decides when a snapshot is taken and when spill files are deleted.
//!
//! A snapshot is due when the log has grown in proportion to the cost of the snapshot, or when replacing the retained
//! snapshots would release disk space. The second reason also applies to a partition that is idle.

use tidemill_engine::Engine;
use tidemill_journal::Journal;

use super::Snapshots;
use super::meta::SnapshotMeta;
use crate::spill::{FILE_CHECK_NS, Health, SpillFiles};

/// The interval between attempts to release unused disk space, ns.
pub(super) const CLEANUP_NS: u64 = 60_000_000_000;
/// A checkpoint is replaced early once this fraction of its rows' size is in files that the tables no longer use.
const OBSOLETE_FRACTION: u64 = 8;
/// Up to this size, the time and the space that a snapshot takes do not matter.
const SMALL_BYTES: u64 = 4 << 20;

/// The inputs of the decision that are tracked over time.
#[derive(Default)]
pub(super) struct Schedule {
    /// The journal's byte counter at the entry of the last snapshot. It is negative for an entry before the start.
    pub(super) log_mark: i128,
    /// The log between the two retained snapshots, bytes.
    older_log_bytes: u64,
    /// The size of the files that the newest checkpoint needs, but the tables do not.
    obsolete_bytes: u64,
    /// Whether the tables still use a file that no checkpoint may refer to.
    is_blocked: bool,
    is_cleanup_due: bool,
    next_cleanup_ns: u64,
    next_file_check_ns: u64,
    /// The end of the pause after a failure.
    pub(super) not_before_ns: u64,
}

impl Schedule {
    /// The log since the last snapshot, bytes.
    fn log_bytes(&self, journal: &Journal) -> u64 {
        u64::try_from(i128::from(journal.status().content_bytes) - self.log_mark).unwrap_or(0)
    }

    pub(super) fn note_begin(&mut self, journal: &Journal) {
        self.older_log_bytes = self.log_bytes(journal);
        self.log_mark = journal.status().content_bytes.into();
    }

    pub(super) fn note_end(&mut self, now_ns: u64) {
        (self.is_cleanup_due, self.next_cleanup_ns, self.next_file_check_ns) =
            (false, now_ns + CLEANUP_NS, 0);
    }
}

impl Snapshots {
    /// The usual log between two snapshots, bytes. It amortizes the cost of the newest one.
    pub(super) fn interval_bytes(&self) -> u64 {
        let bytes = self.store.newest().map_or(0, |newest| match newest.is_checkpoint() {
            true => newest
                .bytes
                .saturating_mul(self.settings.checkpoints.log_factor)
                .min(newest.bytes.max(newest.state_bytes / 2)),
            false if newest.state_bytes <= SMALL_BYTES => 0,
            false => newest.state_bytes,
        });
        bytes.max(self.settings.log_bytes)
    }

    /// Deletes the spill files that nothing refers to, and updates the schedule.
    pub(super) fn check_files(
        &mut self,
        engine: &mut Engine,
        journal: &Journal,
        spill: &mut SpillFiles,
        now_ns: u64,
    ) {
        if now_ns < self.schedule.next_file_check_ns {
            return;
        }
        let (spilling, schedule) = (engine.spilling(), &mut self.schedule);
        let is_used = |number: &u32| spilling.used_files().contains_key(number);
        let snapshots = self.store.retained.iter().chain(self.task.as_ref().map(|task| &task.target));
        let is_listed = |number: &u32| snapshots.clone().any(|it| it.meta.spill_files.contains_key(number));
        self.removals.extend(spill.close_unless(|number| is_used(&number) || is_listed(&number)));
        let obsolete_bytes = |meta: &SnapshotMeta| -> u64 {
            meta.spill_files
                .iter()
                .filter(|(number, _)| !is_used(number))
                .map(|(_, length)| u64::from(*length))
                .sum()
        };
        schedule.next_file_check_ns = now_ns + FILE_CHECK_NS;
        schedule.obsolete_bytes = self.store.newest().map_or(0, obsolete_bytes);
        schedule.is_blocked =
            spill.by_number.iter().any(|(number, file)| file.health == Health::Unusable && is_used(number));
        if now_ns >= schedule.next_cleanup_ns {
            schedule.next_cleanup_ns = now_ns + CLEANUP_NS;
            let holds_files = self.store.retained.iter().any(|it| obsolete_bytes(&it.meta) > 0);
            let has_long_log = schedule.log_bytes(journal) >= self.settings.log_bytes;
            self.schedule.is_cleanup_due = has_long_log || holds_files || self.wastes_space(engine);
        }
    }

    /// Whether a retained snapshot, or the log between the two, is much larger than necessary.
    fn wastes_space(&self, engine: &Engine) -> bool {
        let bytes_max = 2 * engine.checkpoint_bytes_max() + SMALL_BYTES;
        let log_bytes_max = self.settings.retention_bytes.max(self.settings.log_bytes.saturating_mul(2));
        self.schedule.older_log_bytes > log_bytes_max
            || self.store.retained.iter().any(|it| it.meta.bytes > bytes_max)
    }

    /// Whether a snapshot of entry `index` should start. It is postponed for a while if rows are being copied.
    pub(super) fn is_due(
        &self,
        engine: &Engine,
        journal: &Journal,
        index: u64,
        is_copying: bool,
        now_ns: u64,
    ) -> bool {
        let (schedule, newest) = (&self.schedule, self.status.newest_index);
        // A file of the same name may be waiting for its removal.
        let is_clear = self.removals.is_empty() && !self.is_removing && self.receiving.is_none();
        if !is_clear || schedule.is_blocked || now_ns < schedule.not_before_ns || index < newest.max(1) {
            return false;
        }
        let delay = if is_copying { 2 } else { 1 };
        let is_urgent = self.is_requested || newest < self.needed_index;
        if index > newest
            && (is_urgent
                || schedule.is_cleanup_due
                || schedule.log_bytes(journal) / delay >= self.interval_bytes())
        {
            return true;
        }
        let is_outdated = |newest: &SnapshotMeta| {
            let cost = self.settings.log_bytes.max(newest.bytes);
            match newest.is_checkpoint() {
                true => schedule.obsolete_bytes / delay >= cost.max(newest.state_bytes / OBSOLETE_FRACTION),
                // A checkpoint would load much faster.
                false => {
                    !is_copying
                        && engine.bytes_in_file() >= self.settings.log_bytes.max(newest.state_bytes / 2)
                }
            }
        };
        schedule.is_cleanup_due || self.store.newest().is_some_and(is_outdated)
    }
}
