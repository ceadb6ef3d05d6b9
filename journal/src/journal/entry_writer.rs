//! Writes an entry directly into the write buffer.

use tidemill_core::ids::Index;
use tidemill_core::limits::{BLOCK_BYTES, JOURNAL_WRITE_BYTES_MAX};

use super::batch::Batch;
use super::{BLOCK_START, CONTENT_START, Journal};
use crate::error::AppendError;
use crate::layout::{ENTRY_ALIGNMENT, EntryHeader};

/// Maximum length of an entry with its header. The largest write is a block with one entry, and the segment's header.
pub const ENTRY_BYTES_MAX: usize = JOURNAL_WRITE_BYTES_MAX - 2 * BLOCK_BYTES;

/// An entry that is being written. Dropping the writer removes the entry.
pub struct EntryWriter<'a> {
    journal: &'a mut Journal,
    term: u64,
    /// Offset of the header in the open batch's buffer.
    start: usize,
    /// Offset of the records.
    body: usize,
    end: usize,
    /// Offset up to which the entry can grow without further checks.
    limit: usize,
    is_too_large: bool,
}

impl<'a> EntryWriter<'a> {
    pub(super) fn new(journal: &'a mut Journal, term: u64) -> Self {
        let batch = journal.open_batch.as_ref().expect("begin_entry took a batch");
        let (start, header_bytes) = (batch.end, batch.header_bytes(term));
        assert_eq!((start - CONTENT_START) % ENTRY_ALIGNMENT, 0, "entries are aligned");
        let mut writer =
            Self { journal, term, start, body: start, end: start, limit: 0, is_too_large: false };
        writer.set_limit();
        let fits = writer.make_room(header_bytes);
        assert!(fits, "a header fits");
        // `make_room` may have moved the entry to its own batch.
        let header_bytes = writer.batch().header_bytes(term);
        writer.body = writer.start + header_bytes;
        writer.end = writer.body;
        writer
    }

    /// The index of this entry.
    pub fn index(&self) -> Index {
        Index::new(self.journal.last.index + 1)
    }

    /// Length of the records written so far.
    pub fn record_bytes(&self) -> usize {
        self.end - self.body
    }

    /// Appends bytes. If the entry becomes too large, [`EntryWriter::finish`] returns the error.
    pub fn put(&mut self, bytes: &[u8]) {
        if self.make_room(bytes.len()) {
            let end = self.end;
            self.batch().memory()[end..end + bytes.len()].copy_from_slice(bytes);
            self.end += bytes.len();
        }
    }

    /// Completes the entry. The next write includes it.
    ///
    /// # Errors
    /// [`AppendError::TooLarge`]; the entry is removed.
    pub fn finish(mut self, record_count: u32) -> Result<Index, AppendError> {
        if self.is_too_large {
            return Err(AppendError::TooLarge { bytes_max: ENTRY_BYTES_MAX });
        }
        let (mut header, range) = (self.journal.next_header(self.term, record_count), self.body..self.end);
        header.seal(&self.batch().memory()[range]);
        Ok(self.complete(&header))
    }

    /// Appends `records` and completes the entry. If nothing was written before, the records are copied and hashed in
    /// one pass.
    ///
    /// # Errors
    /// [`AppendError::TooLarge`]; the entry is removed.
    pub fn finish_with(mut self, records: &[u8], record_count: u32) -> Result<Index, AppendError> {
        if self.record_bytes() > 0 || !self.make_room(records.len()) {
            self.put(records);
            return self.finish(record_count);
        }
        self.end += records.len();
        let (mut header, range) = (self.journal.next_header(self.term, record_count), self.body..self.end);
        header.seal_copying(&mut self.batch().memory()[range], records);
        Ok(self.complete(&header))
    }

    /// Completes an entry from another replica with its original header.
    ///
    /// # Errors
    /// [`AppendError::TooLarge`]; the entry is removed.
    pub(super) fn finish_replicated(
        mut self,
        header: &EntryHeader,
        payload: &[u8],
    ) -> Result<Index, AppendError> {
        self.put(payload);
        if self.is_too_large {
            return Err(AppendError::TooLarge { bytes_max: ENTRY_BYTES_MAX });
        }
        Ok(self.complete(header))
    }

    fn complete(mut self, header: &EntryHeader) -> Index {
        let (start, end) = (self.start, self.end);
        let batch = self.batch();
        let bytes = batch.complete(header, end);
        let last = batch.last;
        self.journal.note_appended(start, bytes, last);
        Index::new(header.index)
    }

    fn batch(&mut self) -> &mut Batch {
        self.journal.open_batch.as_mut().expect("an entry has a batch")
    }

    /// Makes room for `count` bytes at `end`. Returns `false`, and marks the entry as too large, when that is not
    /// possible.
    #[inline]
    fn make_room(&mut self, count: usize) -> bool {
        if !self.is_too_large && count <= self.limit - self.end {
            return true;
        }
        self.make_room_slowly(count)
    }

    /// The buffer consists of whole blocks, so the padding of a block fits when its content does. One alignment step is
    /// reserved for the padding after the entry.
    fn set_limit(&mut self) {
        let capacity = self.batch().capacity();
        assert!(capacity.is_multiple_of(BLOCK_BYTES), "buffers are whole blocks");
        self.limit = (capacity - ENTRY_ALIGNMENT).min(self.start + ENTRY_BYTES_MAX).max(self.end);
    }

    #[cold]
    fn make_room_slowly(&mut self, count: usize) -> bool {
        let wanted = (self.end - self.start).saturating_add(count);
        if wanted > ENTRY_BYTES_MAX {
            self.is_too_large = true;
        }
        if self.is_too_large {
            return false;
        }
        let (length, is_first) = {
            let batch = self.batch();
            (batch.capacity(), batch.is_empty())
        };
        let batch_bytes = self.journal.options.batch_bytes;
        if !is_first && (wanted + BLOCK_BYTES > batch_bytes / 4 || length >= batch_bytes) {
            self.move_to_own_batch();
        }
        let needed =
            (self.start + wanted + ENTRY_ALIGNMENT - BLOCK_START).next_multiple_of(BLOCK_BYTES) + BLOCK_START;
        let (start, end) = (self.start, self.end);
        assert!(start <= end, "entry bounds");
        let Journal { open_batch, buffers, .. } = &mut *self.journal;
        let batch = open_batch.as_mut().expect("an entry has a batch");
        if needed > batch.capacity() {
            batch.replace(|buffer| buffers.grow(buffer, end, needed));
        }
        self.set_limit();
        assert!(count <= self.limit - self.end, "room was made");
        true
    }

    /// Closes the open batch before this entry and moves the partial entry to a new batch.
    fn move_to_own_batch(&mut self) {
        let journal = &mut *self.journal;
        let full = journal.open_batch.take().expect("an entry has a batch");
        let buffer = journal.buffers.take(&journal.shared).expect("begin_entry left one");
        let mut batch = Batch::new(buffer, full.last);
        // The first entry of a block does not store its term.
        let body = CONTENT_START + batch.header_bytes(self.term);
        let partial = full.bytes(self.body..self.end);
        let end = body + partial.len();
        if end > batch.capacity() {
            batch.replace(|buffer| journal.buffers.grow(buffer, CONTENT_START, end));
        }
        batch.memory()[body..end].copy_from_slice(partial);
        journal.closed_batches.push_back(full);
        journal.open_batch = Some(batch);
        (self.start, self.body, self.end) = (CONTENT_START, body, end);
    }
}
