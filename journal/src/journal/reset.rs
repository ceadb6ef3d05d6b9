//! Replacing the whole log: by an empty one after a snapshot was received, or by another journal.
//!
//! A reset deletes all files, the newest first. After a crash in between, the log has no gap, and the next start finds
//! that it ends before the snapshot or does not belong to it. No block is written before the deletion is durable, so
//! that no start finds old and new segments together.

use std::sync::atomic::Ordering;

use tidemill_core::io::{Io, Operation};

use super::{Journal, tokens};
use crate::recovery::LogPosition;

impl Journal {
    /// Removes all entries. The next entry follows `log_position`, which a durable snapshot must cover. Entries can be
    /// appended at once, and are written when the old files are gone ([`Journal::is_resetting`]).
    ///
    /// # Panics
    /// When a write ([`Journal::is_writing`]) or a rebuild ([`Journal::is_rebuilding`]) is in progress, or the chain
    /// value is unknown.
    pub fn reset_to(&mut self, log_position: LogPosition) {
        self.shared.holds.note_gap();
        assert!(!self.is_writing(), "a reset during a write");
        assert!(!self.is_rebuilding(), "a reset during a rebuild");
        self.repairs.forget();
        assert!(
            log_position.chain.is_some() && log_position.next_position >= 1,
            "a reset to {log_position:?}"
        );
        for batch in self.closed_batches.drain(..).chain(self.open_batch.take()) {
            self.buffers.put(batch.into_buffer());
        }
        self.shared.backlog.clear();
        {
            let mut tail = self.shared.lock_tail();
            while let Some(block) = tail.pop_back() {
                self.buffers.discard(block.buffer);
            }
        }
        let gone = {
            let mut segments = self.shared.lock_segments();
            self.shared.base_index.store(log_position.index, Ordering::Release);
            self.shared.base_position.store(log_position.next_position, Ordering::Release);
            std::mem::take(&mut *segments)
        };
        for (path, _) in self.truncated_segments.drain(..).rev() {
            self.removals.add(path, None);
        }
        for segment in gone.iter().rev() {
            // Readers continue on their mapping of the deleted file. The file is therefore never recycled.
            segment.retire();
            self.removals.add(segment.path.clone(), None);
        }
        self.current = None;
        self.delayed.forget();
        (self.durable_index, self.synced_index) = (log_position.index, log_position.index);
        self.shared.durable_index.store(log_position.index, Ordering::Release);
        self.last = log_position;
        self.is_resetting = true;
    }

    /// Whether files from before [`Journal::reset_to`] still exist.
    pub fn is_resetting(&self) -> bool {
        self.is_resetting
    }

    /// Makes the deletions durable once all of them are done.
    pub(super) fn drive_reset(&mut self, io: &mut dyn Io) {
        if !self.is_resetting {
            return;
        }
        let operation = Operation::SyncDirectory { path: self.directory.clone() };
        assert!(io.submit(self.token(tokens::RESET), operation).is_ok(), "room was checked above");
        self.removals.is_in_progress = true;
    }

    pub(super) fn on_reset(&mut self) {
        assert!(self.is_resetting && self.removals.is_in_progress, "a reset was in progress");
        (self.removals.is_in_progress, self.is_resetting) = (false, false);
    }

    /// Whether no operation is in flight, in the ring or on a helper thread. Batches may still be waiting.
    pub fn is_at_rest(&self) -> bool {
        let is_busy = self.preparer.is_busy()
            || self.removals.is_in_progress
            || self.delayed.is_busy()
            || self.is_rebuilding();
        !is_busy && !self.is_writing()
    }

    /// Drops the journal without writing anything, and unregisters its buffers from the ring.
    pub fn close(self, io: &mut dyn Io) {
        let Self { shared, buffers, closed_batches, open_batch, .. } = self;
        let mut memory: Vec<_> = shared.lock_tail().drain(..).map(|block| block.buffer).collect();
        memory.extend(closed_batches.into_iter().chain(open_batch).map(super::Batch::into_buffer));
        buffers.release(io, memory);
    }

    /// Replaces `former`, whose files were moved away. Readers that hold handles of `former` see this journal from now
    /// on.
    ///
    /// # Panics
    /// When `former` has operations in flight.
    pub fn replace(&mut self, former: Self, io: &mut dyn Io) {
        assert!(former.is_at_rest(), "the former journal has operations in flight");
        assert!(former.options.identity == self.options.identity, "both journals have the same identity");
        let shared = former.shared.clone();
        former.close(io);
        shared.backlog.clear();
        // Readers see no entries during the change.
        shared.committed_index.store(0, Ordering::Release);
        let own = &self.shared;
        *shared.lock_segments() = std::mem::take(&mut *own.lock_segments());
        shared.base_position.store(own.base_position.load(Ordering::Acquire), Ordering::Release);
        for (old, new) in [
            (&shared.base_index, &own.base_index),
            (&shared.durable_index, &own.durable_index),
            (&shared.committed_index, &own.committed_index),
        ] {
            old.store(new.load(Ordering::Acquire), Ordering::Release);
        }
        assert!(own.lock_tail().is_empty(), "the new journal has not written yet");
        self.shared = shared;
    }
}
