//! Truncation of entries that conflict with the leader's log.
//!
//! Entries that were not yet submitted for writing are removed from memory. If others must go, the next entry starts a
//! new segment. Its header contains the position that it follows, which invalidates later entries in older segments.
//! Writes in flight finish, but their truncated entries are ignored. Until the new segment is durable, a restart finds
//! the old entries again.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Journal;
use crate::recovery::LogPosition;

impl Journal {
    /// Removes the entries after `log_position`, which conflict with the leader's log. Readers of uncommitted entries
    /// must seek again.
    ///
    /// # Panics
    /// When `log_position` is not in the log.
    pub fn truncate_after(&mut self, log_position: LogPosition) {
        assert!(
            log_position.index <= self.last.index && log_position.chain.is_some(),
            "truncation to {log_position:?}"
        );
        assert!(log_position.index >= self.first_index().get() - 1, "truncation into what was compacted");
        let issued = self.in_flight.back().map_or(self.durable_index, |block| block.last_index);
        self.drop_from_memory(log_position);
        self.repairs.truncate(log_position.index);
        if log_position.index < issued {
            self.drop_from_disk(log_position);
        }
        self.last = log_position;
    }

    /// The log position of an entry that is not yet durable, for a truncation there; `None` for other entries.
    pub fn position_in_memory(&self, index: u64) -> Option<LogPosition> {
        let batches = self.open_batch.iter().chain(&self.closed_batches);
        if let Some(batch) = batches.into_iter().find(|batch| batch.holds(index)) {
            return Some(batch.position(index));
        }
        self.in_flight.iter().find(|block| block.holds(index)).map(|block| block.position(index))
    }

    fn drop_from_memory(&mut self, log_position: LogPosition) {
        let is_gathered = |index: u64, last: u64| index < last;
        while let Some(batch) = self.open_batch.take().or_else(|| self.closed_batches.pop_back()) {
            if batch.before.index >= log_position.index {
                self.buffers.put(batch.into_buffer());
                continue;
            }
            let mut batch = batch;
            if is_gathered(log_position.index, batch.last.index) {
                batch.cut(log_position);
            }
            // This batch is now the last one, so it becomes the open batch.
            self.open_batch = Some(batch);
            return;
        }
    }

    fn drop_from_disk(&mut self, log_position: LogPosition) {
        for block in &mut self.in_flight {
            block.is_truncated |= block.first_index > log_position.index;
            block.last_index = block.last_index.min(log_position.index);
        }
        self.shared.backlog.clear();
        {
            let mut tail = self.shared.lock_tail();
            while tail.back().is_some_and(|block| block.last_index > log_position.index) {
                let block = tail.pop_back().expect("just seen");
                self.buffers.discard(block.buffer);
            }
        }
        self.durable_index = self.durable_index.min(log_position.index);
        self.synced_index = self.synced_index.min(log_position.index);
        self.shared.durable_index.store(self.durable_index, Ordering::Release);
        self.delayed.truncate(log_position.index);
        let mut segments = self.shared.lock_segments();
        let newest = segments.last().map_or(0, |segment| segment.generation);
        // A truncated segment may be deleted only when the header that invalidates it is durable.
        while segments.len() > 1 && segments.last().is_some_and(|last| last.base_index > log_position.index) {
            let dead = segments.pop().expect("just seen");
            self.truncated_segments.push((dead.path.clone(), newest));
        }
        for segment in segments.iter() {
            segment.last_index.fetch_min(log_position.index.max(segment.base_index), Ordering::AcqRel);
        }
        drop(segments);
        if let Some(old) = self.current.take() {
            self.delayed.seal(old.file, old.view);
        }
    }

    /// Reuses the buffer of a block that is no longer needed.
    pub(super) fn recycle(&mut self, mut buffer: tidemill_core::io::WriteBuffer) {
        if Arc::get_mut(&mut buffer).is_some() {
            self.buffers.put(buffer);
        } else {
            self.buffers.discard(buffer);
        }
    }
}
