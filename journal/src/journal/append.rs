//! Appending complete entries: new ones, and those that another replica sent.

use tidemill_core::ids::{Index, Position, Term};
use tidemill_core::limits::POSITION_JUMP_UNIT;

use super::Journal;
use super::batch::Batch;
use crate::error::AppendError;
use crate::layout::{ENTRY_HEADER_BYTES, EntryHeader, Identity, Packed};
use crate::reader::Entry;
use crate::recovery::LogPosition;

impl Journal {
    /// Appends an entry with these records, copying and hashing them in one pass. Equivalent to
    /// [`Journal::begin_entry`] and [`super::EntryWriter::finish_with`].
    ///
    /// # Errors
    /// As for those two.
    ///
    /// # Panics
    /// When `first_position` is not the next position, or the term decreases.
    #[inline]
    pub fn append(
        &mut self,
        term: Term,
        first_position: Position,
        records: &[u8],
        record_count: u32,
    ) -> Result<Index, AppendError> {
        let batch_bytes = self.options.batch_bytes;
        let mut header = self.next_header(term.get(), record_count);
        let has_room =
            |batch: &&mut Batch| batch.content_bytes() < batch_bytes && batch.has_room(records.len());
        let Some(batch) = self.open_batch.as_mut().filter(has_room) else {
            return self.begin_entry(term, first_position)?.finish_with(records, record_count);
        };
        assert_eq!(first_position.get(), self.last.next_position, "positions are consecutive");
        assert!(term.get() >= self.last.term, "terms do not decrease");
        let start = batch.end;
        let bytes = batch.push(&mut header, records);
        let last = batch.last;
        self.note_appended(start, bytes, last);
        Ok(Index::new(header.index))
    }

    /// Updates the state after an entry was added to the open batch.
    #[inline]
    pub(super) fn note_appended(&mut self, start: usize, bytes: usize, last: LogPosition) {
        if last.next_position - self.last.next_position > POSITION_JUMP_UNIT {
            self.shared.holds.note_jump(self.last.next_position..last.next_position);
        }
        (self.before_last, self.last, self.last_start) = (self.last, last, start);
        self.status.entry_count += 1;
        self.status.content_bytes += bytes as u64;
    }

    /// The header of the next entry, without length and checksum.
    #[inline]
    pub(super) fn next_header(&self, term: u64, record_count: u32) -> EntryHeader {
        EntryHeader {
            length: 0,
            checksum: 0,
            chain_before: self.last.chain.expect("the writer knows its chain"),
            identity: self.options.identity,
            record_count,
            term,
            index: self.last.index + 1,
            first_position: self.last.next_position,
        }
    }

    /// The cluster and partition of this log.
    pub fn identity(&self) -> Identity {
        self.options.identity
    }

    /// Adds the bytes that the caller has saved by compressing an entry to the status's `content_bytes`, which thus
    /// remains a measure of the work of replaying the log.
    pub fn count_saved_bytes(&mut self, bytes: usize) {
        self.status.content_bytes += bytes as u64;
    }

    /// The last appended entry. Call this directly after appending it.
    ///
    /// # Panics
    /// When no entry was appended since the last write.
    pub fn last_entry(&self) -> Entry<'_> {
        let batch = self.open_batch.as_ref().expect("an entry was just appended");
        assert!(self.last_start < batch.end, "the entry lies in the batch");
        let bytes = batch.bytes(self.last_start..batch.end);
        let packed = Packed::read(bytes).expect("an entry begins here");
        let records = packed.records();
        let (before, last) = (self.before_last, self.last);
        let header = EntryHeader {
            length: u32::try_from(ENTRY_HEADER_BYTES + records.len()).expect("entries are bounded"),
            checksum: last.chain.expect("the writer knows its chain"),
            chain_before: before.chain.expect("the writer knows its chain"),
            identity: self.options.identity,
            record_count: packed.record_count,
            term: last.term,
            index: last.index,
            first_position: before.next_position,
        };
        Entry::new(header, &bytes[records])
    }

    /// Whether there are buffers for entries from another replica with a total of `bytes` bytes.
    pub fn can_append_raw(&self, bytes: usize) -> bool {
        // A full buffer, one for further entries, and one for each entry large enough for its own batch.
        let large = bytes / (self.options.batch_bytes / 4);
        self.buffers.has(2 + large.min(self.options.buffer_count - 2 - self.options.depth), &self.shared)
    }

    /// Whether an entry follows the last one of this log.
    pub fn follows(&self, header: &EntryHeader) -> bool {
        let last = self.last;
        header.identity == self.options.identity
            && header.index == last.index + 1
            && Some(header.chain_before) == last.chain
            && header.term >= last.term
            && header.first_position == last.next_position
    }

    /// Appends an entry from another replica. [`EntryHeader::decode`] must have checked it. `payload` is everything
    /// after the header.
    ///
    /// # Errors
    /// As [`Journal::begin_entry`], and [`AppendError::DoesNotFollow`].
    pub fn append_raw(&mut self, header: &EntryHeader, payload: &[u8]) -> Result<Index, AppendError> {
        assert!(payload.len() == header.payload_bytes(), "an entry is as long as its header says");
        let first = Position::new(header.first_position).filter(|_| self.follows(header));
        let Some(first) = first else {
            return Err(AppendError::DoesNotFollow { found: header.index, last: self.last.index });
        };
        self.begin_entry(Term::new(header.term), first)?.finish_replicated(header, payload)
    }
}
