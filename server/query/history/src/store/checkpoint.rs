//! Makes the published state durable.
//!
//! The instances in memory are first [saved](super::saved) to `open.db`, in slices. A job then does this, in order:
//!
//! ```text
//! 1  flushes the last segment   a restart removes the blocks and files that the manifest does not have
//! 2  writes definitions.db      replaying a deployment has no effect
//! 3  writes open.db             it has the manifest and the position in the log
//! 4  removes obsolete files
//! ```

use rusqlite::Result;

use super::{SECOND_NS, Store};
use crate::database::{self, page_error};

/// The state that decides when the next checkpoint starts. Times are monotonic ns.
#[derive(Default)]
pub struct Checkpoints {
    /// Whether it should start as soon as possible.
    pub is_wanted: bool,
    pub is_writing: bool,
    /// While instances are being saved: the rows that the last slice has left.
    left_count: Option<usize>,
    /// The size of the events since the last one.
    pub event_bytes: usize,
    pub delivered_ns: u64,
    /// When the last one ended, and when the next one is due.
    ended_ns: u64,
    pub due_ns: u64,
}

impl Store {
    pub(super) fn dirty_bytes(&self) -> usize {
        self.running.dirty_bytes() + self.definitions.dirty_bytes()
    }

    pub(super) fn has_undurable_changes(&self) -> bool {
        self.checkpoints.is_wanted
            || self.marks.place() != self.durable
            || self.dirty_bytes() > 0
            || !self.archive.changed.is_empty()
            || !self.archive.obsolete.is_empty()
    }

    pub(super) fn is_checkpoint_due(&self) -> bool {
        let (sizes, now_ns, state) = (self.history.settings.sizes(), self.now_ns(), &self.checkpoints);
        let is_idle = now_ns >= state.delivered_ns.max(state.ended_ns) + SECOND_NS;
        let is_large =
            state.event_bytes >= sizes.checkpoint_after.1 || self.dirty_bytes() >= sizes.page_bytes / 2;
        !state.is_writing
            && (is_idle || is_large || state.is_wanted || now_ns >= state.due_ns)
            && self.has_undurable_changes()
    }

    /// Saves a slice of the recent instances, and as many as have changed since the last one. Returns whether few are left.
    pub(super) fn prepare_checkpoint(&mut self) -> Result<bool> {
        let (count_max, bytes_max) = self.history.settings.sizes().slice;
        self.checkpoints.is_wanted = true;
        // Saving the last ones again and again would be wasted while the checkpoint waits for another job.
        if self.checkpoints.left_count == Some(0) && self.job.is_some() {
            return Ok(false);
        }
        self.write()?;
        let left_count = self.checkpoints.left_count.filter(|count| *count > 0).unwrap_or(usize::MAX);
        let (recent, mut count, mut bytes) = (self.gate.recent(), 0, 0);
        while self.saved.pending_count() > 0 && count < count_max && bytes < bytes_max {
            let is_catching_up = self.saved.pending_count() > left_count;
            let size = self.saved.save_next(&self.running, &recent)?;
            if !is_catching_up {
                (count, bytes) = (count + 1, bytes + size);
            }
        }
        self.checkpoints.left_count = Some(self.saved.pending_count());
        Ok(self.saved.pending_count() == 0)
    }

    /// No job may be running.
    pub(super) fn start_checkpoint(&mut self) -> Result<()> {
        self.write()?;
        while self.saved.pending_count() > 0 {
            self.saved.save_next(&self.running, &self.gate.recent())?;
        }
        self.saved.save_tail(&self.running, &self.archive.tail.pages)?;
        let has_changed_segments = !self.archive.changed.is_empty();
        self.archive.write_manifest(&self.running)?;
        if self.definitions.dirty_bytes() > 0 {
            self.marks.definitions_version += 1;
            self.definitions.pragma_update(None, "user_version", self.marks.definitions_version)?;
        }
        self.marks.write(&self.running)?;
        let (definitions, running) = (self.definitions.start_checkpoint()?, self.running.start_checkpoint()?);
        let growing = self.archive.segments.last().and_then(|last| last.layout.clone());
        let (files, obsolete, place) =
            (self.files.clone(), std::mem::take(&mut self.archive.obsolete), self.marks.place());
        self.checkpoints = Checkpoints {
            is_writing: true,
            delivered_ns: self.checkpoints.delivered_ns,
            ..Checkpoints::default()
        };
        let write = move || -> std::io::Result<_> {
            if has_changed_segments {
                growing.map_or(Ok(()), |layout| layout.file.sync_data()).and_then(|()| files.sync())?;
            }
            let durable = (definitions.write()?, running.write()?);
            obsolete.iter().try_for_each(|path| database::remove(path)).map(|()| durable)
        };
        self.start_job(
            || write().map_err(page_error),
            move |store, (definitions, running)| {
                store.definitions.finish_checkpoint(definitions);
                store.running.finish_checkpoint(running);
                let (now_ns, (interval, _)) =
                    (store.now_ns(), store.history.settings.sizes().checkpoint_after);
                let state = &mut store.checkpoints;
                (state.is_writing, state.ended_ns, state.due_ns) =
                    (false, now_ns, now_ns + interval.as_nanos() as u64);
                store.durable = place;
                Ok(())
            },
        )
    }

    /// Takes a checkpoint, and waits for it.
    pub(super) fn persist(&mut self) -> Result<()> {
        self.write()?;
        self.finish_job()?;
        self.start_checkpoint()?;
        self.finish_job()?;
        self.write()
    }
}
