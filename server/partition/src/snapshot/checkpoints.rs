//! When a partition takes checkpoints, and which one is kept.

use std::path::PathBuf;

use tidemill_core::io::Files;
use tidemill_engine::Engine;
use tidemill_journal::Journal;

use super::assembling::Assembling;
use super::checkpoint::{Checkpoint, CheckpointSettings, LogBehind};
use super::taking::{CheckpointParts, Ended, Taking};
use super::{RETRY_NS, SnapshotPoint, Snapshots};

/// Where there are checkpoints, the log between two snapshots is at least so many times as long as what has changed in them.
const LOG_FACTOR: u64 = 2;
/// It is longer only while the disk has room for so many snapshots: the next one and the log meanwhile take up to four.
const ROOM_FACTOR: u64 = 6;
/// One in so many bytes of the state count as changed in any case: each snapshot reads all indexes and lists.
const CHANGED_PART_MIN: u64 = 2;

/// The checkpoints of one partition.
#[derive(Default)]
pub(super) struct Checkpoints {
    /// The newest one, if the next start will use it.
    pub(super) kept: Option<Checkpoint>,
    /// The journal's counter when the last one began, or the last snapshot.
    log_bytes_mark: i128,
    /// Whether the next one is due before there is much log: without it the next start would load a snapshot.
    pub(super) is_wanted: bool,
    not_before_ns: u64,
    /// A snapshot was not what the tables had: only a start from an earlier one and the log puts that right.
    is_distrusted: bool,
}

impl Checkpoints {
    /// With the one that was loaded, if the start has one.
    pub(super) fn new(kept: Option<Checkpoint>) -> Self {
        Self { is_wanted: kept.is_none(), kept, ..Self::default() }
    }

    /// A checkpoint or a snapshot begins.
    pub(super) fn begin(&mut self, log_bytes: i128) {
        (self.log_bytes_mark, self.is_wanted) = (log_bytes, false);
    }
}

impl Snapshots {
    /// What a checkpoint is taken with, if one is due. It has to leave out a good part of the state.
    pub(super) fn due_checkpoint(
        &self,
        engine: &Engine,
        journal: &Journal,
        point: &SnapshotPoint<'_>,
        now_ns: u64,
    ) -> Option<CheckpointParts> {
        let Checkpoints { kept, log_bytes_mark, is_wanted, not_before_ns, is_distrusted } = &self.checkpoints;
        let log_mark = i128::from(journal.status().content_bytes);
        let (last_index, last_bytes) = kept.as_ref().map_or((0, 0), |kept| (kept.index, kept.bytes));
        let CheckpointSettings { log_bytes: usual_bytes, log_factor, .. } = self.settings.checkpoints;
        let is_due = *is_wanted
            || log_mark - log_bytes_mark
                >= i128::from(usual_bytes.max(last_bytes.saturating_mul(log_factor)));
        let rows = point.rows.filter(|_| is_due && !is_distrusted && now_ns >= *not_before_ns)?;
        let is_clear =
            !self.disk_full && self.is_clear() && self.assembling.as_ref().is_none_or(Assembling::has_opened);
        let snapshot = self.store.newest()?.index;
        let is_new = point.log_position.is_some_and(|position| position.index > snapshot.max(last_index));
        let behind =
            LogBehind { snapshot, bytes: u64::try_from(log_mark - self.log_bytes_mark).unwrap_or(0) };
        (is_clear && is_new && self.is_small(engine)).then(|| CheckpointParts {
            rows: rows.clone(),
            behind,
            log_mark,
        })
    }

    /// The checkpoint that a snapshot can be made of, when one is due after entry `index`.
    pub(super) fn source_of_snapshot(&self, engine: &Engine, index: u64) -> Option<Checkpoint> {
        let kept = self.checkpoints.kept.as_ref().filter(|_| self.is_small(engine))?;
        let first = if self.is_requested { index } else { self.needed_index };
        (kept.index >= first && kept.index > self.status.newest_index).then(|| kept.clone())
    }

    /// Whether a checkpoint would leave out a good part of the state.
    fn is_small(&self, engine: &Engine) -> bool {
        let in_file = engine.bytes_in_file();
        let least = self.store.state_bytes() / 100 * self.settings.checkpoints.percent_in_file;
        in_file > 0 && in_file >= least
    }

    /// Whether the next start needs no new snapshot, because checkpoints are taken.
    pub(super) fn has_checkpoints(&self, engine: &Engine) -> bool {
        self.checkpoints.kept.is_some() && self.is_small(engine)
    }

    /// The bytes of log between two snapshots where there are checkpoints. A snapshot writes the rows that have changed and reads
    /// them twice, on the disk that answers wait for. So a disk that has room gets fewer of them.
    pub(super) fn log_bytes_between(&self) -> u64 {
        let Some(newest) = self.store.newest() else { return 0 };
        let is_roomy = self.room_bytes >= newest.state_bytes.saturating_mul(ROOM_FACTOR);
        let bytes = newest.changed_bytes.max(newest.state_bytes / CHANGED_PART_MIN);
        bytes.saturating_mul(if is_roomy { self.settings.checkpoints.roomy_log_factor } else { LOG_FACTOR })
    }

    /// At the start so much log lies behind the checkpoint that was loaded, if there is one. Returns how much lies behind the
    /// newest snapshot.
    pub(super) fn note_start(&mut self, bytes: u64) -> u64 {
        self.checkpoints.log_bytes_mark = -i128::from(bytes);
        let Some(kept) = &mut self.checkpoints.kept else { return bytes };
        kept.log_mark = -i128::from(bytes);
        // Another one was made of a checkpoint not long before this one.
        let is_of_newest = kept.behind.snapshot == self.status.newest_index;
        bytes + if is_of_newest { kept.behind.bytes } else { 0 }
    }

    pub(super) fn on_checkpoint_ended(
        &mut self,
        engine: &mut Engine,
        taking: Taking,
        ended: Ended,
        now_ns: u64,
    ) {
        let partition = self.settings.identity.partition;
        let index = taking.index();
        let is_stale = self.store.newest().is_some_and(|newest| newest.index >= index);
        match ended {
            // The state was replaced meanwhile.
            Ended::Proven(_, path) if is_stale || self.checkpoints.is_distrusted => {
                self.removals.push_back(path)
            }
            Ended::Proven(_, path) => {
                engine.end_checkpoint(true);
                let checkpoint = taking.into_checkpoint(path).expect("it is one");
                tracing::debug!(partition, index, bytes = checkpoint.bytes, "checkpoint taken");
                self.status.checkpoint_count += 1;
                self.replace_checkpoint(Some(checkpoint));
            }
            // Its entry was taken back.
            Ended::Failed(None) => self.checkpoints.is_wanted = true,
            Ended::Failed(Some(reason)) | Ended::Wrong(reason) | Ended::Unreadable(reason) => {
                self.checkpoints.not_before_ns = now_ns + RETRY_NS;
                tracing::warn!(partition, index, "checkpoint failed: {reason}");
            }
        }
    }

    /// Another checkpoint is kept from now on, or none: the one before goes.
    pub(super) fn replace_checkpoint(&mut self, next: Option<Checkpoint>) {
        let former = std::mem::replace(&mut self.checkpoints.kept, next);
        self.removals.extend(former.map(|former| former.path));
    }

    /// A snapshot of the tables is newer than the checkpoint, whose rows are not needed any more.
    pub(super) fn outdate_checkpoint(&mut self, engine: &mut Engine) {
        assert!(self.taking.is_none(), "no other one is under way");
        self.replace_checkpoint(None);
        engine.end_checkpoint(true);
        self.checkpoints.is_wanted = true;
    }

    /// The tables are not what they should be: this process leaves no checkpoint of them.
    pub(super) fn distrust_checkpoints(&mut self) {
        self.replace_checkpoint(None);
        self.checkpoints.is_distrusted = true;
    }

    /// The state was replaced, and its file of rows is not used any more.
    pub(crate) fn forget_rows(&mut self, rows: Option<PathBuf>) {
        self.replace_checkpoint(None);
        self.removals.extend(rows);
        self.assembling.iter_mut().for_each(Assembling::cancel);
        (self.checkpoints.is_wanted, self.checkpoints.is_distrusted) = (true, false);
    }

    /// The next start must not use a checkpoint. Blocking: for the end of the process.
    pub(crate) fn drop_checkpoint(&mut self, files: &dyn Files) {
        let Some(checkpoint) = self.checkpoints.kept.take() else { return };
        let removed = files.unlink(&checkpoint.path);
        if let Err(error) = removed.and_then(|()| files.sync_directory(&self.settings.directory)) {
            tracing::error!(
                "cannot remove the checkpoint {}, which must not be used again: {error}",
                checkpoint.path.display()
            );
        }
    }
}
