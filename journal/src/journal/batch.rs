//! Batches of entries in write buffers. Each batch becomes one block.

use std::ops::Range;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, WriteBuffer};
use tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;

use super::entry_writer::ENTRY_BYTES_MAX;
use super::{BLOCK_START, CONTENT_START};
use crate::layout::{
    BLOCK_HEADER_BYTES, BlockHeader, ENTRY_ALIGNMENT, EntryHeader, PACKED_HEADER_BYTES_MAX, Packed, pack,
    packed_header_bytes, position_count,
};
use crate::recovery::LogPosition;
use crate::shared::SegmentView;

/// A batch that is open or waits to be written.
pub(super) struct Batch {
    /// No one else holds it before it is written.
    buffer: WriteBuffer,
    /// Offset in the buffer after the last entry.
    pub(super) end: usize,
    /// Position before the first entry.
    pub(super) before: LogPosition,
    /// Position of the last entry.
    pub(super) last: LogPosition,
    /// Term of the first entry.
    first_term: u64,
}

impl Batch {
    pub(super) fn new(mut buffer: WriteBuffer, before: LogPosition) -> Self {
        assert!(Arc::get_mut(&mut buffer).is_some(), "a batch is the only holder of its buffer");
        assert!(before.chain.is_some(), "the writer knows its chain");
        Self { buffer, end: CONTENT_START, before, last: before, first_term: 0 }
    }

    /// Length of the buffer.
    #[inline]
    pub(super) fn capacity(&self) -> usize {
        self.buffer.len()
    }

    /// Bytes written so far.
    pub(super) fn bytes(&self, range: Range<usize>) -> &[u8] {
        &self.buffer[range]
    }

    /// Replaces the buffer, which must have no other holder.
    pub(super) fn replace(&mut self, change: impl FnOnce(&mut WriteBuffer)) {
        change(&mut self.buffer);
        assert!(Arc::get_mut(&mut self.buffer).is_some(), "a batch is the only holder of its buffer");
    }

    /// The buffer, when the batch is no longer needed.
    pub(super) fn into_buffer(mut self) -> WriteBuffer {
        assert!(Arc::get_mut(&mut self.buffer).is_some(), "a batch is the only holder of its buffer");
        self.buffer
    }

    /// Whether the batch contains the entry.
    pub(super) fn holds(&self, index: u64) -> bool {
        self.before.index < index && index <= self.last.index
    }

    /// The log position of one of the batch's entries.
    pub(super) fn position(&self, index: u64) -> LogPosition {
        position_within(&self.buffer[CONTENT_START..self.end], self.before, self.first_term, index)
    }

    /// Removes the entries after `place`, the position of one of the batch's entries.
    pub(super) fn cut(&mut self, place: LogPosition) {
        assert!(
            self.before.index < place.index && place.index <= self.last.index,
            "the position is in the batch"
        );
        let mut end = CONTENT_START;
        for _ in self.before.index..place.index {
            end += Packed::read(&self.buffer[end..self.end]).expect("an entry of its own").stride();
        }
        (self.end, self.last) = (end, place);
    }

    /// Length of the header that an entry with this term would have.
    #[inline]
    pub(super) fn header_bytes(&self, term: u64) -> usize {
        packed_header_bytes(self.needs_term(term))
    }

    /// Whether an entry must store its term. The first term of a block is in the block's header.
    #[inline]
    fn needs_term(&self, term: u64) -> bool {
        self.last.term != term && !self.is_empty()
    }

    /// Whether an entry with this length of records fits the buffer.
    #[inline]
    pub(super) fn has_room(&self, record_bytes: usize) -> bool {
        let length = PACKED_HEADER_BYTES_MAX + record_bytes;
        // The buffer consists of whole blocks, so the padding of a block fits as well.
        length <= ENTRY_BYTES_MAX && length + ENTRY_ALIGNMENT <= self.capacity() - self.end
    }

    /// Appends an entry, for which there must be room, and completes its header. Returns its length.
    #[inline]
    pub(super) fn push(&mut self, header: &mut EntryHeader, records: &[u8]) -> usize {
        let (start, needs_term) = (self.end, self.needs_term(header.term));
        let body = packed_header_bytes(needs_term);
        let length = body + records.len();
        let memory = &mut self.memory()[start..start + length.next_multiple_of(ENTRY_ALIGNMENT)];
        header.seal_copying(&mut memory[body..length], records);
        finish(memory, length, header, needs_term);
        self.note(header, length)
    }

    /// Completes an entry whose records are already in the buffer and end at `end`. Returns its length.
    pub(super) fn complete(&mut self, header: &EntryHeader, end: usize) -> usize {
        let (start, needs_term) = (self.end, self.needs_term(header.term));
        let length = end - start;
        assert!(length == self.header_bytes(header.term) + header.payload_bytes(), "an entry's length");
        finish(&mut self.memory()[start..end.next_multiple_of(ENTRY_ALIGNMENT)], length, header, needs_term);
        self.note(header, length)
    }

    #[inline]
    fn note(&mut self, header: &EntryHeader, length: usize) -> usize {
        if self.is_empty() {
            self.first_term = header.term;
        }
        self.end += length.next_multiple_of(ENTRY_ALIGNMENT);
        self.last = LogPosition {
            index: header.index,
            chain: Some(header.checksum),
            term: header.term,
            next_position: header.first_position + position_count(header.record_count),
        };
        length
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.last.index == self.before.index
    }

    #[inline]
    pub(super) fn content_bytes(&self) -> usize {
        self.end - CONTENT_START
    }

    /// Length of the block including padding.
    pub(super) fn block_bytes(&self) -> usize {
        BlockHeader::length_for(self.content_bytes())
    }

    /// The buffer, for writing. `Arc::get_mut` would execute two locked instructions several times per record. Instead,
    /// the batch asserts that it is the only holder when it gets the buffer and when it gives it away.
    #[allow(unsafe_code)]
    #[inline]
    pub(super) fn memory(&mut self) -> &mut AlignedBuffer {
        // SAFETY: `new` and `replace` saw that nobody else holds the buffer, and nothing in this module
        // clones it;
        // `&mut self` excludes a second reference through the batch.
        unsafe { &mut *Arc::as_ptr(&self.buffer).cast_mut() }
    }

    /// Pads the block and writes its header. Returns the block's range in the buffer.
    pub(super) fn seal(&mut self, generation: u64, offset: u64, watermark: u64) -> Range<usize> {
        assert!(!self.is_empty(), "a block holds an entry");
        let length = self.block_bytes();
        assert!(length <= JOURNAL_WRITE_BYTES_MAX, "block of {length} bytes");
        let header = BlockHeader {
            generation,
            offset,
            length: u32::try_from(length).expect("bounded above"),
            content_bytes: u32::try_from(self.content_bytes()).expect("bounded above"),
            first_index: self.before.index + 1,
            last_index: self.last.index,
            watermark,
            chain_before: self.before.chain.expect("the writer knows its chain"),
            first_term: self.first_term,
            chain_after: self.last.chain.expect("the writer knows its chain"),
            last_term: self.last.term,
            first_position: self.before.next_position,
            next_position: self.last.next_position,
        };
        let end = self.end;
        let memory = self.memory();
        memory[end..BLOCK_START + length].fill(0);
        header.encode(&mut memory[BLOCK_START..]);
        BLOCK_START..BLOCK_START + length
    }
}

/// Writes an entry's header before its records and zeros after them.
#[inline]
fn finish(memory: &mut [u8], length: usize, header: &EntryHeader, needs_term: bool) {
    if length < memory.len() {
        memory[length..].fill(0);
    }
    pack(header, needs_term, memory);
}

/// Reads consecutive entries from `before` on, up to `index`.
fn position_within(content: &[u8], before: LogPosition, first_term: u64, index: u64) -> LogPosition {
    assert!(before.index < index, "entry {index} lies before these");
    let (mut place, mut at) = (LogPosition { term: first_term, ..before }, 0);
    while place.index < index {
        let entry = Packed::read(&content[at..]).expect("an entry of its own");
        at += entry.stride();
        place = LogPosition {
            index: place.index + 1,
            chain: Some(entry.checksum),
            term: entry.term.unwrap_or(place.term),
            next_position: place.next_position + position_count(entry.record_count),
        };
    }
    place
}

/// A block whose write is in flight.
pub(super) struct InFlightBlock {
    pub(super) sequence: u64,
    pub(super) buffer: WriteBuffer,
    /// Range of the block in the buffer.
    pub(super) range: Range<usize>,
    pub(super) view: Arc<SegmentView>,
    /// Offset in the segment after the block.
    pub(super) end_offset: u64,
    pub(super) first_index: u64,
    pub(super) last_index: u64,
    pub(super) first_position: i64,
    pub(super) next_position: i64,
    pub(super) is_done: bool,
    /// All its entries were truncated meanwhile.
    pub(super) is_truncated: bool,
}

impl InFlightBlock {
    /// Whether the block contains the entry and it was not truncated.
    pub(super) fn holds(&self, index: u64) -> bool {
        !self.is_truncated && self.first_index <= index && index <= self.last_index
    }

    /// The log position of one of the block's entries.
    pub(super) fn position(&self, index: u64) -> LogPosition {
        let block = &self.buffer[self.range.clone()];
        let header = BlockHeader::decode(block).expect("it was sealed before it went out");
        let before = LogPosition {
            index: header.first_index - 1,
            chain: Some(header.chain_before),
            term: header.first_term,
            next_position: header.first_position,
        };
        position_within(&block[BLOCK_HEADER_BYTES..], before, header.first_term, index)
    }
}
