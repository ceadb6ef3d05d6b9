//! Starts the writes of batches.

use std::sync::Arc;

use tidemill_core::io::{Durability, Io, IoError, Operation};

use super::batch::{Batch, InFlightBlock};
use super::{Current, Journal, tokens};
use crate::error::JournalFatal;
use crate::layout::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::options::FlushPolicy;
use crate::shared::SegmentView;

/// Minimum number of writes in flight when closed batches are waiting, whatever calibration has chosen. The disk then
/// always has a further request. Measured: `docs/benchmarks.md`.
const CLOSED_DEPTH_MIN: usize = 2;

impl Journal {
    /// Starts writes up to the depth, and background steps. Call this after appending and after completions. `now_ns`
    /// is the monotonic time; only a delayed flush policy uses it.
    ///
    /// # Errors
    /// Currently none: completions report all errors.
    pub fn submit(&mut self, io: &mut dyn Io, now_ns: u64) -> Result<(), JournalFatal> {
        while self.in_flight.len() < self.depth_now() {
            // A single, larger write is durable sooner than two concurrent ones.
            let is_alone = self.in_flight.is_empty() || !self.closed_batches.is_empty();
            if !is_alone && !self.may_overlap() {
                break;
            }
            let Some(batch) = self.next_batch() else { break };
            if let Err(batch) = self.write(io, batch) {
                self.closed_batches.push_front(batch);
                break;
            }
        }
        self.sync_delayed(io, now_ns);
        self.preparer.pass_time(now_ns);
        self.drive_preparer(io);
        self.drive_removals(io);
        Ok(())
    }

    /// Starts a write while the caller continues to append, so that encoding overlaps with the disk. Call this after
    /// each entry. It costs one or two comparisons until the open batch is large enough.
    ///
    /// # Errors
    /// The ring is broken: the process must end.
    #[inline]
    pub fn submit_ahead(&mut self, io: &mut dyn Io, now_ns: u64) -> Result<(), JournalFatal> {
        let is_wanted = !self.closed_batches.is_empty() || self.options.depth > 1 && self.may_overlap();
        if is_wanted && self.in_flight.len() < self.depth_now() {
            self.submit(io, now_ns)?;
            let failed = |errno| JournalFatal::Io(IoError::new("issue", &self.directory, errno));
            io.issue().map_err(|error| failed(error.errno))?;
        }
        Ok(())
    }

    /// The current limit on writes in flight. Closed batches cannot grow, so waiting does not improve them.
    fn depth_now(&self) -> usize {
        let depth = self.options.depth;
        if self.closed_batches.is_empty() { depth } else { depth.max(CLOSED_DEPTH_MIN) }
    }

    /// Whether the open batch is large enough for a write while others are in flight.
    fn may_overlap(&self) -> bool {
        let is_large = |batch: &Batch| batch.content_bytes() >= self.options.overlap_bytes;
        self.open_batch.as_ref().is_some_and(is_large)
    }

    /// The oldest batch with an entry.
    fn next_batch(&mut self) -> Option<Batch> {
        if let Some(batch) = self.closed_batches.pop_front() {
            return Some(batch);
        }
        self.open_batch.take_if(|batch| !batch.is_empty())
    }

    /// Submits one block. Returns the batch when the segment or the ring has no room yet.
    fn write(&mut self, io: &mut dyn Io, mut batch: Batch) -> Result<(), Batch> {
        if self.is_resetting || io.in_flight() >= io.depth_max() {
            return Err(batch);
        }
        let length = batch.block_bytes() as u64;
        let fits = |current: &Current| current.used + length <= current.bytes;
        if !self.current.as_ref().is_some_and(fits) && !self.next_segment(&batch, length) {
            return Err(batch);
        }
        let watermark = self.synced_index.min(batch.before.index);
        let identity = self.options.identity;
        let current = self.current.as_mut().expect("a segment with room");
        let is_first = current.used == 0;
        let offset = current.used.max(SEGMENT_HEADER_BYTES as u64);
        let block = batch.seal(current.view.generation, offset, watermark);
        let mut range = block.clone();
        if is_first {
            let header = SegmentHeader {
                identity,
                generation: current.view.generation,
                segment_bytes: current.bytes,
                base_index: batch.before.index,
                base_chain: batch.before.chain.expect("the writer knows its chain"),
                base_term: batch.before.term,
                base_position: batch.before.next_position,
                watermark,
            };
            header.encode(batch.memory());
            range.start = 0;
        }
        batch.replace(|buffer| self.buffers.register(io, buffer));
        self.status.stored_bytes += batch.content_bytes() as u64;
        let (before, last) = (batch.before, batch.last);
        let buffer = batch.into_buffer();
        let durability = match self.options.flush {
            FlushPolicy::EveryBatch => Durability::Durable(self.options.method),
            FlushPolicy::DelayedLosesUpTo { .. } => Durability::Volatile,
        };
        let write_offset = if is_first { 0 } else { offset };
        assert_eq!(write_offset, current.used, "blocks are contiguous");
        current.used = offset + length;
        let in_flight = InFlightBlock {
            sequence: self.write_sequence % tokens::WRITE_MAX,
            buffer: Arc::clone(&buffer),
            range: block,
            view: Arc::clone(&current.view),
            end_offset: offset + length,
            first_index: before.index + 1,
            last_index: last.index,
            first_position: before.next_position,
            next_position: last.next_position,
            is_done: false,
            is_truncated: false,
        };
        let operation = Operation::Write {
            file: current.file.clone(),
            offset: write_offset,
            buffer,
            range: range.clone(),
            durability,
        };
        let token = self.token(in_flight.sequence);
        assert!(io.submit(token, operation).is_ok(), "room was checked above");
        self.write_sequence += 1;
        self.status.block_count += 1;
        self.status.written_bytes += range.len() as u64;
        self.in_flight.push_back(in_flight);
        Ok(())
    }

    /// Seals the current segment and switches to the prepared one. Returns `false` when none with enough room is ready.
    fn next_segment(&mut self, batch: &Batch, length: u64) -> bool {
        let needed = length + SEGMENT_HEADER_BYTES as u64;
        let Some(ready) = self.preparer.take(needed, &mut self.removals) else { return false };
        let path = self.directory.join(crate::recovery::segment_name(ready.generation));
        let before = batch.before;
        let view = SegmentView::new(ready.generation, path, ready.bytes, before.index, before.next_position);
        let view = Arc::new(view);
        if let Some(old) = self.current.take() {
            assert!(old.view.generation < ready.generation, "generations grow");
            self.delayed.seal(old.file, old.view);
        }
        self.shared.lock_segments().push(Arc::clone(&view));
        self.status.segment_count += 1;
        self.status.recycled_count += u64::from(ready.is_recycled);
        self.current = Some(Current { view, file: ready.file, used: 0, bytes: ready.bytes });
        true
    }
}
