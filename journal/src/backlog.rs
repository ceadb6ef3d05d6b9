//! Copies of written blocks that a consumer near the end of the log has not read yet.
//!
//! The tail has only the last few blocks, which is a few milliseconds under load. The log is written past the page cache, so a
//! consumer that rests for longer would read all of it from the disk again, and delay the writes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use tidemill_core::io::{AlignedBuffer, WriteBuffer};

use crate::shared::TailBlock;

/// A consumer that is so many entries behind gets no copies.
pub(crate) const NEAR_ENTRY_COUNT: u64 = 32_768;
/// Maximum total size of the copies. The oldest ones go first.
const COPIED_BYTES_MAX: usize = 16 << 20;
/// Maximum total size of the buffers that are kept for later copies.
const SPARE_BYTES_MAX: usize = 4 << 20;

/// The copies of one log. Only its writer changes them.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Mutex<Copies>);

#[derive(Debug, Default)]
struct Copies {
    /// In the order of their entries.
    blocks: VecDeque<TailBlock>,
    bytes: usize,
    /// By the binary logarithm of their size.
    spare: [Vec<WriteBuffer>; COPIED_BYTES_MAX.ilog2() as usize],
    spare_bytes: usize,
}

impl Copies {
    fn remove_oldest(&mut self) {
        let mut buffer = self.blocks.pop_front().expect("the caller has seen it").buffer;
        self.bytes -= buffer.len();
        if self.spare_bytes + buffer.len() <= SPARE_BYTES_MAX && Arc::get_mut(&mut buffer).is_some() {
            self.spare_bytes += buffer.len();
            self.spare[buffer.len().ilog2() as usize].push(buffer);
        }
    }

    /// Makes room for a buffer of `bytes` beside entries from `unread` on. Returns a spare one.
    fn make_room(&mut self, bytes: usize, unread: u64) -> Option<WriteBuffer> {
        assert!(bytes.is_power_of_two() && bytes < COPIED_BYTES_MAX, "a buffer of {bytes} bytes");
        while self
            .blocks
            .front()
            .is_some_and(|old| old.last_index < unread || self.bytes + bytes > COPIED_BYTES_MAX)
        {
            self.remove_oldest();
        }
        self.spare[bytes.ilog2() as usize].pop().inspect(|buffer| self.spare_bytes -= buffer.len())
    }
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, Copies> {
        self.0.lock().expect("no holder panics")
    }

    /// Copies a block that was written. Consumers have read all entries before `unread`.
    pub(crate) fn add(&self, block: &TailBlock, unread: u64) {
        let (length, bytes) = (block.range.len(), block.range.len().next_power_of_two());
        if bytes >= COPIED_BYTES_MAX {
            return;
        }
        let spare = self.lock().make_room(bytes, unread);
        let mut buffer = spare.unwrap_or_else(|| Arc::new(AlignedBuffer::new(bytes)));
        let copy = Arc::get_mut(&mut buffer).expect("nobody else has a spare one");
        copy[..length].copy_from_slice(&block.buffer[block.range.clone()]);
        let mut copies = self.lock();
        let last_index = copies.blocks.back().map_or(0, |last| last.last_index);
        assert!(last_index < block.first_index, "a truncation leaves no copies");
        copies.bytes += buffer.len();
        copies.blocks.push_back(TailBlock { buffer, range: 0..length, ..block.clone() });
    }

    /// The block with this entry.
    pub(crate) fn find(&self, index: u64) -> Option<TailBlock> {
        let copies = self.lock();
        let at = copies.blocks.partition_point(|block| block.last_index < index);
        copies.blocks.get(at).filter(|block| block.first_index <= index).cloned()
    }

    /// Removes all copies and frees their memory.
    pub(crate) fn clear(&self) {
        let mut copies = self.lock();
        if copies.bytes + copies.spare_bytes > 0 {
            *copies = Copies::default();
        }
    }
}
