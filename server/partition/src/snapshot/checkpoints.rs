//! When a partition takes checkpoints, and which one is kept.

use std::path::PathBuf;

use tidemill_core::io::Files;
use tidemill_engine::Engine;
use tidemill_journal::Journal;

use super::checkpoint::Checkpoint;
use super::taking::{CheckpointParts, Ended, Taking};
use super::{RETRY_NS, SnapshotPoint, Snapshots};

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
        let Checkpoints { kept, log_bytes_mark, is_wanted, not_before_ns } = &self.checkpoints;
        let content_bytes = i128::from(journal.status().content_bytes);
        let last_bytes = kept.as_ref().map_or(0, |kept| kept.bytes);
        let usual_bytes = self.settings.checkpoints.log_bytes;
        let is_due = content_bytes - log_bytes_mark >= i128::from(usual_bytes.max(last_bytes));
        let is_clear = !self.disk_full && self.receiving.is_none() && now_ns >= *not_before_ns;
        let rows = point.rows.filter(|_| (is_due || *is_wanted) && is_clear)?;
        let newest = self.store.newest()?;
        let is_new = point.log_position.is_some_and(|position| position.index > newest.index);
        let log_bytes = u64::try_from(content_bytes - self.log_bytes_mark).unwrap_or(0);
        (is_new && self.is_small(engine)).then(|| CheckpointParts { rows: rows.clone(), log_bytes })
    }

    /// Whether a checkpoint would leave out a good part of the state.
    fn is_small(&self, engine: &Engine) -> bool {
        let in_file = engine.bytes_in_file();
        let least = self.status.newest_bytes / 100 * self.settings.checkpoints.percent_in_file;
        in_file > 0 && in_file >= least
    }

    /// Whether the next start needs no new snapshot, because checkpoints are taken.
    pub(super) fn has_checkpoints(&self, engine: &Engine) -> bool {
        self.checkpoints.kept.is_some() && self.is_small(engine)
    }

    /// At the start so much log lies behind the checkpoint that was loaded, if there is one. Returns how much lies behind the
    /// newest snapshot.
    pub(super) fn note_start(&mut self, bytes: u64) -> u64 {
        self.checkpoints.log_bytes_mark = -i128::from(bytes);
        bytes + self.checkpoints.kept.as_ref().map_or(0, |kept| kept.log_bytes)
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
            Ended::Proven(_, path) if is_stale => self.removals.push_back(path),
            Ended::Proven(_, path) => {
                engine.end_checkpoint(true);
                let checkpoint = taking.into_checkpoint(path).expect("it is one");
                tracing::debug!(partition, index, bytes = checkpoint.bytes, "checkpoint taken");
                self.status.checkpoint_count += 1;
                self.replace_checkpoint(Some(checkpoint));
            }
            // Its entry was taken back.
            Ended::Failed(None) => self.checkpoints.is_wanted = true,
            Ended::Failed(Some(reason)) | Ended::Wrong(reason) => {
                self.checkpoints.not_before_ns = now_ns + RETRY_NS;
                tracing::warn!(partition, index, "checkpoint given up: {reason}");
            }
        }
    }

    /// Another checkpoint is kept from now on, or none: the files of the one before go.
    pub(super) fn replace_checkpoint(&mut self, next: Option<Checkpoint>) {
        let rows = next.as_ref().map(|next| next.rows.clone());
        if let Some(former) = std::mem::replace(&mut self.checkpoints.kept, next) {
            self.removals.push_back(former.path);
            self.removals.extend(Some(former.rows).filter(|former| rows.as_ref() != Some(former)));
        }
    }

    /// The state was replaced, and its file of rows is not used any more.
    pub(crate) fn forget_rows(&mut self, rows: Option<PathBuf>) {
        let kept = self.checkpoints.kept.as_ref().map(|kept| &kept.rows);
        let other = rows.filter(|rows| Some(rows) != kept);
        self.replace_checkpoint(None);
        self.removals.extend(other);
    }

    /// The next start must not use a checkpoint. Blocking: for the end of the process.
    pub(crate) fn drop_checkpoint(&mut self, files: &dyn Files) {
        let Some(checkpoint) = self.checkpoints.kept.take() else { return };
        let removed = files.unlink(&checkpoint.path);
        if let Err(error) = removed.and_then(|()| files.sync_directory(&self.settings.directory)) {
            tracing::error!("{} should not be used again: {error}", checkpoint.path.display());
        }
    }
}
