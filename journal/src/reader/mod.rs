//! Reads entries in order, on threads that may block.
//!
//! Sealed segments are mapped and read front to back. The last blocks of the current segment come from the writer's
//! memory, and earlier ones from the file, up to the durable offset. Each block is checked before its entries are
//! returned: header, location, generation, entry checksums and chain. Damage is an error only for a reader that needs a
//! damaged entry. A seek can skip it.

mod seek;
mod segment;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::io::{AlignedBuffer, WriteBuffer};

use crate::error::ReadError;
use crate::layout::{BLOCK_HEADER_BYTES, BlockHeader, EntryHeader, SEGMENT_HEADER_BYTES, Unpacker};
use crate::recovery::{DamageCause, DamagedRange};
use crate::shared::{JournalHandle, SegmentView, TailBlock};
use segment::{OpenSegment, Wanted};

/// An entry, valid until the next call on its reader.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// The header in its replicated form.
    pub header: EntryHeader,
    payload: &'a [u8],
}

impl<'a> Entry<'a> {
    pub(crate) fn new(header: EntryHeader, payload: &'a [u8]) -> Self {
        assert!(payload.len() == header.payload_bytes(), "an entry is as long as its header says");
        Self { header, payload }
    }

    /// The records. An entry that consensus created for itself has none.
    pub fn records(&self) -> &'a [u8] {
        if self.header.record_count == 0 { &[] } else { self.payload }
    }

    /// Everything after the header: records, or data of consensus.
    pub fn payload(&self) -> &'a [u8] {
        self.payload
    }

    /// Appends the replicated form, with padding up to the next entry.
    pub fn write_to(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&self.header.encoded());
        out.extend_from_slice(self.payload);
        out.resize(start + self.header.stride(), 0);
    }
}

/// Location of the current block's entries, without header and padding.
enum Content {
    /// In the mapping of the segment.
    Mapped { start: usize, end: usize },
    /// In `Reader::buffer`.
    Read { end: usize },
    /// In a buffer of the writer.
    Tail { buffer: WriteBuffer, range: Range<usize> },
}

/// The current block.
struct Block {
    /// The block's segment.
    view: Arc<SegmentView>,
    header: BlockHeader,
    content: Content,
    entries: Unpacker,
}

/// Reads entries in ascending order of index.
pub struct Reader {
    journal: JournalHandle,
    open: Option<OpenSegment>,
    block: Option<Block>,
    next_index: u64,
    /// Index and chain value of the previous entry.
    before: Option<(u64, u64)>,
    buffer: AlignedBuffer,
    /// Also return durable entries that are not yet committed.
    uncommitted: bool,
}

impl Reader {
    pub(crate) fn new(journal: JournalHandle, uncommitted: bool) -> Self {
        let buffer = AlignedBuffer::new(SEGMENT_HEADER_BYTES);
        let next_index = journal.first_index();
        Self { journal, open: None, block: None, next_index, before: None, buffer, uncommitted }
    }

    /// Index of the entry that [`Reader::next`] returns.
    pub fn next_index(&self) -> u64 {
        self.next_index
    }

    /// The next entry; `None` when it is not yet durable or committed. Try again later.
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Entry<'_>>, ReadError> {
        if self.next_index > self.readable_index() {
            return Ok(None);
        }
        loop {
            let at_end = self.at_block_end() || self.is_truncated();
            if at_end && !self.next_block()? {
                return Ok(None);
            }
            let mut entries = self.block.as_ref().expect("a block is there").entries;
            let Some((header, records)) = entries.next(self.content()) else {
                if self.block.as_ref().is_some_and(|block| block.header.last_index < self.next_index) {
                    // The damaged entries are before the requested one.
                    self.block = None;
                    continue;
                }
                return Err(self.broken(DamageCause::Checksum));
            };
            // Entries that a snapshot covers may be missing before the requested one.
            let before = self.before.filter(|(index, _)| index + 1 == header.index);
            let follows = before.is_none_or(|(_, chain)| chain == header.chain_before);
            let is_wanted = header.index >= self.next_index;
            if is_wanted && (header.index != self.next_index || !follows) {
                return Err(self.broken(DamageCause::Chain));
            }
            self.block.as_mut().expect("a block is there").entries = entries;
            self.before = Some((header.index, header.checksum));
            if !is_wanted {
                continue;
            }
            self.next_index += 1;
            return Ok(Some(Entry::new(header, &self.content()[records])));
        }
    }

    fn readable_index(&self) -> u64 {
        if self.uncommitted { self.journal.durable_index() } else { self.journal.readable_index() }
    }

    fn reset(&mut self) {
        self.open = None;
        self.block = None;
        self.before = None;
    }

    fn compacted(&self) -> ReadError {
        let (index, position) = self.journal.shared.first();
        ReadError::Compacted { first_index: index, first_position: position }
    }

    fn content(&self) -> &[u8] {
        let Some(block) = &self.block else { return &[] };
        match &block.content {
            Content::Read { end } => &self.buffer[..*end],
            Content::Tail { buffer, range } => &buffer[range.clone()],
            Content::Mapped { start, end } => self.open.as_ref().expect("mapped").mapped(*start..*end),
        }
    }

    fn at_block_end(&self) -> bool {
        self.block.as_ref().is_none_or(|block| block.entries.at() >= self.content().len())
    }

    /// Whether the rest of the current block was truncated. The log then continues in another segment.
    fn is_truncated(&self) -> bool {
        let view = self.block.as_ref().map(|block| &block.view);
        view.is_none_or(|view| self.next_index > view.last_index.load(Ordering::Acquire))
    }

    /// Loads the block that contains the next entry, or an earlier block in front of it.
    fn next_block(&mut self) -> Result<bool, ReadError> {
        self.block = None;
        let wanted = Wanted::Index(self.next_index);
        let mut left = None;
        loop {
            if self.open.is_none() {
                if self.take_from_tail() {
                    return Ok(true);
                }
                let Some(segment) = self.segment_of(self.next_index)? else { return Ok(false) };
                if left.as_ref().is_some_and(|left| Arc::ptr_eq(left, &segment)) {
                    return Ok(false);
                }
                self.enter(&segment, wanted)?;
            }
            if self.load_block(wanted)? {
                return Ok(true);
            }
            // The entry is durable, so it is in a later segment.
            left = self.open.take().map(|open| Arc::clone(open.view()));
        }
    }

    /// Loads the block with the next entry from the writer's memory, if it is there.
    fn take_from_tail(&mut self) -> bool {
        let tail = self.journal.shared.lock_tail();
        let found = tail
            .iter()
            .rev()
            .find(|block| block.first_index <= self.next_index && self.next_index <= block.last_index);
        let found = found.cloned();
        drop(tail);
        let Some(block) = found.or_else(|| self.journal.shared.backlog.find(self.next_index)) else {
            return false;
        };
        self.set_tail_block(block);
        true
    }

    fn set_tail_block(&mut self, block: TailBlock) {
        let header = block.header();
        let start = block.range.start + BLOCK_HEADER_BYTES;
        let range = start..start + header.content_bytes as usize;
        self.set_block(block.view, Content::Tail { buffer: block.buffer, range }, header);
    }

    fn set_block(&mut self, view: Arc<SegmentView>, content: Content, header: BlockHeader) {
        let entries = Unpacker::new(&header, self.journal.shared.identity);
        self.block = Some(Block { view, header, content, entries });
    }

    fn segment_of(&self, index: u64) -> Result<Option<Arc<SegmentView>>, ReadError> {
        let found = {
            let segments = self.journal.shared.lock_segments();
            if segments.first().is_some_and(|first| index <= first.base_index) {
                None
            } else {
                let live = segments.iter().rev().find(|segment| segment.base_index < index);
                Some(live.cloned())
            }
        };
        found.ok_or_else(|| self.compacted())
    }

    fn enter(&mut self, segment: &Arc<SegmentView>, wanted: Wanted) -> Result<(), ReadError> {
        let Some(hold) = segment.enter() else { return Err(self.compacted()) };
        self.open = Some(OpenSegment::new(&self.journal.files, hold, wanted)?);
        self.block = None;
        Ok(())
    }

    /// Loads the block with the wanted entry, or one in front of it; `false` when the segment has none.
    fn load_block(&mut self, wanted: Wanted) -> Result<bool, ReadError> {
        let open = self.open.as_mut().expect("a segment is open");
        let Some(header) = open.find(wanted)? else { return Ok(false) };
        let content = open.load(&header, &mut self.buffer)?;
        open.pass(&header);
        let view = Arc::clone(open.view());
        self.set_block(view, content, header);
        Ok(true)
    }

    /// The damage of the current block, from its next entry on.
    fn broken(&self, cause: DamageCause) -> ReadError {
        let Block { view, header, entries, .. } = self.block.as_ref().expect("a block is broken");
        let start = header.offset as usize;
        let bytes = start..start + header.length as usize;
        let cause = self.open.as_ref().map_or(cause, |open| open.cause(bytes, cause));
        let live = header.last_index.min(view.last_index.load(Ordering::Acquire));
        ReadError::Damaged(DamagedRange {
            segment: view.path.clone(),
            offset: header.offset,
            bytes: u64::from(header.length),
            first_index: entries.index(),
            last_index: live.max(entries.index()),
            cause,
        })
    }
}
