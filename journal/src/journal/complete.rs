//! Handles completions and advances the durable index.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::ids::Index;
use tidemill_core::io::{Completion, File, Io, IoError, Operation, Outcome};

use super::{Journal, tokens};
use crate::backlog::NEAR_ENTRY_COUNT;
use crate::error::JournalFatal;
use crate::options::FlushPolicy;
use crate::recovery::SegmentMark;
use crate::shared::{SegmentView, TailBlock};

/// State of the delayed flush policy, and segments that are not yet sealed.
#[derive(Default)]
pub(super) struct DelayedFlush {
    /// Former segments whose blocks are not yet durable, oldest first.
    sealed: VecDeque<(File, Arc<SegmentView>)>,
    unsynced_bytes: u64,
    last_sync_ns: u64,
    /// The last index that the sync in flight covers, and whether it syncs a former segment.
    in_flight: Option<(u64, bool)>,
}

impl DelayedFlush {
    /// Adds a former segment. Readers may map it once its last block is durable.
    pub(super) fn seal(&mut self, file: File, view: Arc<SegmentView>) {
        self.sealed.push_back((file, view));
    }

    /// Entries after `index` were truncated. The sync in flight no longer covers them.
    pub(super) fn truncate(&mut self, index: u64) {
        if let Some((covered, _)) = &mut self.in_flight {
            *covered = index.min(*covered);
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.in_flight.is_some()
    }

    /// The whole log was replaced.
    pub(super) fn forget(&mut self) {
        self.sealed.clear();
        self.unsynced_bytes = 0;
        if let Some(in_flight) = &mut self.in_flight {
            *in_flight = (0, false);
        }
    }
}

impl Journal {
    /// Handles a completion that [`Journal::owns`]. Returns the durable index if it has advanced.
    ///
    /// # Errors
    /// [`JournalFatal`]: the process must end.
    pub fn on_completion(
        &mut self,
        io: &mut dyn Io,
        completion: Completion,
    ) -> Result<Option<Index>, JournalFatal> {
        assert!(self.owns(completion.token), "a completion of another tenant");
        let local = completion.token.0 - self.options.token_base.0;
        if local == tokens::PREPARE {
            return self.on_prepared(io, completion.result).map(|()| None);
        }
        completion.result.map_err(JournalFatal::Io)?;
        match local {
            tokens::REMOVE => {
                self.on_removed();
                Ok(None)
            }
            tokens::RESET => {
                self.on_reset();
                Ok(None)
            }
            tokens::SYNC => {
                let (index, is_sealed) = self.delayed.in_flight.take().expect("a sync was under way");
                self.synced_index = self.synced_index.max(index);
                if is_sealed {
                    self.seal_oldest();
                }
                Ok(None)
            }
            sequence => Ok(self.on_written(sequence)),
        }
    }

    fn on_prepared(&mut self, io: &mut dyn Io, result: Result<Outcome, IoError>) -> Result<(), JournalFatal> {
        match result {
            Ok(outcome) => {
                self.preparer.on_outcome(outcome);
                self.status.lacks_space &= !self.preparer.has_ready();
            }
            Err(error) if error.is_disk_full() && self.preparer.on_disk_full() => {
                self.status.lacks_space = true;
                self.status.space_refusal_count += 1;
            }
            Err(error) if error.lacks_descriptors() => self.preparer.on_no_descriptor(),
            Err(error) => return Err(JournalFatal::Io(error)),
        }
        self.options.lacks_space.set(i64::from(self.status.lacks_space));
        self.drive_preparer(io);
        Ok(())
    }

    fn on_written(&mut self, sequence: u64) -> Option<Index> {
        assert!(sequence < tokens::WRITE_MAX, "unknown completion {sequence:#x}");
        let done = self.in_flight.iter_mut().find(|block| block.sequence == sequence);
        let done = done.expect("completion of a write that is not under way");
        assert!(!done.is_done, "a write completed twice");
        done.is_done = true;
        let before = self.durable_index;
        while self.in_flight.front().is_some_and(|block| block.is_done) {
            self.on_oldest_written();
        }
        (self.durable_index > before).then(|| Index::new(self.durable_index))
    }

    fn on_oldest_written(&mut self) {
        let block = self.in_flight.pop_front().expect("just seen");
        let offset = block.end_offset - block.range.len() as u64;
        let view = &block.view;
        view.durable_end.store(block.end_offset, Ordering::Release);
        if !block.is_truncated {
            let mut sparse = view.sparse.lock().expect("no holder panics");
            sparse.add(offset, block.first_index, block.first_position);
            view.last_index.store(block.last_index, Ordering::Release);
        }
        if self.options.flush == FlushPolicy::EveryBatch {
            if !block.is_truncated {
                self.synced_index = block.last_index;
            }
            let removals = &mut self.removals;
            self.truncated_segments.retain(|(path, generation)| {
                let waits = view.generation <= *generation;
                if !waits {
                    removals.add(path.clone(), None);
                }
                waits
            });
            let in_flight = &self.in_flight;
            let is_left =
                |view: &SegmentView| in_flight.iter().all(|other| other.view.generation != view.generation);
            let sealed = &self.delayed.sealed;
            let sealed_count = sealed.iter().take_while(|(_, view)| is_left(view)).count();
            (0..sealed_count).for_each(|_| self.seal_oldest());
        } else {
            self.delayed.unsynced_bytes += block.range.len() as u64;
        }
        if block.is_truncated {
            return self.recycle(block.buffer);
        }
        self.shared.written_position.store(block.next_position, Ordering::Relaxed);
        self.durable_segment = SegmentMark { generation: view.generation, base_index: view.base_index };
        self.publish_durable(block.last_index);
        let tail = TailBlock {
            view: block.view,
            first_index: block.first_index,
            last_index: block.last_index,
            buffer: block.buffer,
            range: block.range,
        };
        match self.shared.holds.first_unread(tail.first_index.saturating_sub(NEAR_ENTRY_COUNT)) {
            Some(unread) => self.shared.backlog.add(&tail, unread),
            None => self.shared.backlog.clear(),
        }
        self.buffers.retain_for_readers(tail, &self.shared);
    }

    fn seal_oldest(&mut self) {
        if let Some((_, view)) = self.delayed.sealed.pop_front() {
            view.sealed.store(true, Ordering::Release);
        }
    }

    /// When `submit` should be called next, in monotonic nanoseconds: for a delayed flush, or to retry on a full disk.
    /// `None` when neither is pending.
    pub fn next_flush_ns(&self) -> Option<u64> {
        let flush_ns = match self.options.flush {
            FlushPolicy::DelayedLosesUpTo { time_ns, .. } if self.synced_index < self.durable_index => {
                Some(self.delayed.last_sync_ns.saturating_add(time_ns))
            }
            _ => None,
        };
        flush_ns.into_iter().chain(self.preparer.retry_ns()).min()
    }

    /// Starts a sync that the delayed policy requires: of former segments first, then of the current one.
    pub(super) fn sync_delayed(&mut self, io: &mut dyn Io, now_ns: u64) {
        let FlushPolicy::DelayedLosesUpTo { bytes, time_ns } = self.options.flush else { return };
        if self.delayed.in_flight.is_some() || io.in_flight() >= io.depth_max() {
            return;
        }
        let sealed = self.delayed.sealed.front();
        let (file, index, is_sealed) = match (sealed, &self.current) {
            (Some((file, view)), _) => {
                if self.in_flight.iter().any(|block| block.view.generation == view.generation) {
                    return;
                }
                (file.clone(), view.last_index.load(Ordering::Acquire), true)
            }
            (None, Some(current)) => {
                let is_due = self.delayed.unsynced_bytes >= bytes
                    || now_ns.saturating_sub(self.delayed.last_sync_ns) >= time_ns;
                if self.synced_index >= self.durable_index || !is_due {
                    return;
                }
                (current.file.clone(), self.durable_index, false)
            }
            (None, None) => return,
        };
        let token = self.token(tokens::SYNC);
        assert!(io.submit(token, Operation::SyncData { file }).is_ok(), "room was checked above");
        self.delayed.in_flight = Some((index, is_sealed));
        if !is_sealed {
            self.delayed.unsynced_bytes = 0;
            self.delayed.last_sync_ns = now_ns;
        }
    }
}
