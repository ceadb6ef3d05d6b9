//! The writer of a log. Each partition has one on its shard's thread, driven by completions.
//!
//! ```text
//! begin_entry ─▶ open batch ─▶ closed batches ─▶ in flight ─▶ tail in memory ─▶ reused
//!                                             1..=depth     for readers
//! ```
//!
//! The open batch collects all entries since the last write was started. The number of buffers is bounded: when none is
//! free, appending fails with [`AppendError::Full`].

mod append;
mod batch;
mod buffers;
mod compact;
mod complete;
mod entry_writer;
mod inspect;
mod open;
mod prepare;
mod repair;
mod reset;
mod submit;
mod truncate;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::ids::{Index, Position, Term};
use tidemill_core::io::{File, Files, Token};

use crate::error::AppendError;
use crate::layout::{BLOCK_HEADER_BYTES, SEGMENT_HEADER_BYTES};
use crate::options::Options;
use crate::recovery::{LogPosition, SegmentMark};
use crate::shared::{JournalHandle, SegmentView, Shared};

use batch::{Batch, InFlightBlock};
use buffers::Buffers;
pub use entry_writer::EntryWriter;
pub use inspect::BlockInfo;
use prepare::Preparer;

/// Offset of the block in a write buffer. The space before it is for the segment's header, which precedes the first
/// block.
const BLOCK_START: usize = SEGMENT_HEADER_BYTES;
/// Offset of the first entry in a write buffer.
const CONTENT_START: usize = BLOCK_START + BLOCK_HEADER_BYTES;

/// Token values of the journal's operations.
mod tokens {
    /// Writes have the lower bits of their sequence number, below this.
    pub(super) const WRITE_MAX: u64 = 0x8000;
    pub(super) const PREPARE: u64 = 0x8000;
    pub(super) const REMOVE: u64 = 0x9000;
    pub(super) const RESET: u64 = 0x9001;
    pub(super) const SYNC: u64 = 0xA000;
}

/// The segment that is being written.
struct Current {
    view: Arc<SegmentView>,
    file: File,
    used: u64,
    bytes: u64,
}

/// The log of one partition. The crate's documentation lists its invariants.
pub struct Journal {
    options: Options,
    directory: PathBuf,
    files: Arc<dyn Files>,
    shared: Arc<Shared>,
    buffers: Buffers,
    open_batch: Option<Batch>,
    closed_batches: VecDeque<Batch>,
    in_flight: VecDeque<InFlightBlock>,
    write_sequence: u64,
    /// Position of the last appended entry.
    last: LogPosition,
    /// Position of the entry before it.
    before_last: LogPosition,
    /// Offset of the last entry in the open batch's buffer.
    last_start: usize,
    /// Last index that is acknowledged as durable, according to the flush policy.
    durable_index: u64,
    /// Last index that is known to survive a power loss.
    synced_index: u64,
    /// The segment of the last written block.
    durable_segment: SegmentMark,
    current: Option<Current>,
    preparer: Preparer,
    recyclable: Vec<(PathBuf, u64)>,
    removals: compact::Removals,
    /// Truncated segments. They are deleted once a block of a later generation than the given one is durable.
    truncated_segments: Vec<(PathBuf, u64)>,
    /// Files from before [`Journal::reset_to`] are still being deleted. No block is written meanwhile.
    is_resetting: bool,
    delayed: complete::DelayedFlush,
    repairs: repair::Repairs,
    status: JournalStatus,
}

/// Counters and state for metrics and health.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalStatus {
    /// The filesystem does not support O_DIRECT, so writes use the page cache. Health reports this.
    pub buffered: bool,
    /// Blocks written.
    pub block_count: u64,
    /// Appended entries.
    pub entry_count: u64,
    /// Bytes of appended entries including headers, as if they were not compressed.
    pub content_bytes: u64,
    /// Bytes of written entries, without padding.
    pub stored_bytes: u64,
    /// Bytes written including padding.
    pub written_bytes: u64,
    /// There is no disk space for the next segment. The current one is still used, and the allocation is retried.
    /// Accept no optional work.
    pub lacks_space: bool,
    /// How often the allocation has failed for lack of space.
    pub space_refusal_count: u64,
    /// Segments used.
    pub segment_count: u64,
    /// Recycled segments among them.
    pub recycled_count: u64,
}

impl Journal {
    /// Index of the last appended entry, durable or not.
    pub fn last_index(&self) -> Index {
        Index::new(self.last.index)
    }

    /// Term of the last appended entry; 0 before the first.
    pub fn last_term(&self) -> Term {
        Term::new(self.last.term)
    }

    /// Chain value of the last appended entry.
    pub fn last_chain(&self) -> u64 {
        self.last.chain.expect("the writer knows its chain")
    }

    /// Position of the next record.
    pub fn next_position(&self) -> Position {
        Position::new(self.last.next_position).expect("positions count from 1")
    }

    /// Last index that is durable according to the flush policy.
    pub fn durable_index(&self) -> Index {
        Index::new(self.durable_index)
    }

    /// The newest segment that has had durable entries.
    pub fn durable_segment(&self) -> SegmentMark {
        self.durable_segment
    }

    /// Last durable index in this segment and the earlier ones.
    pub fn durable_index_within(&self, segment: SegmentMark) -> Index {
        if segment == self.durable_segment {
            return self.durable_index();
        }
        let segments = self.shared.lock_segments();
        let later = segments.iter().filter(|it| it.generation > segment.generation);
        Index::new(later.map(|it| it.base_index).fold(self.durable_index, u64::min))
    }

    /// Sets the last index that readers may see. Uncommitted entries may still be truncated.
    pub fn set_committed(&mut self, index: Index) {
        self.shared.committed_index.store(index.get(), Ordering::Release);
    }

    /// First index in the log; one more than the last index when the log is empty.
    pub fn first_index(&self) -> Index {
        Index::new(self.handle().first_index())
    }

    /// A handle for readers on other threads.
    pub fn handle(&self) -> JournalHandle {
        JournalHandle { shared: Arc::clone(&self.shared), files: Arc::clone(&self.files) }
    }

    /// Whether [`JournalHandle::confirm_leadership`] was called since the last call.
    pub fn take_confirmation_request(&self) -> bool {
        self.shared.is_confirmation_requested.swap(false, Ordering::Relaxed)
    }

    /// Sets the result of [`JournalHandle::confirm_leadership`].
    pub fn set_confirmed_ms(&self, time_ms: i64) {
        self.shared.confirmed_ms.store(time_ms, Ordering::Release);
    }

    /// The highest index given to [`JournalHandle::request_snapshot`]; 0 without a request.
    pub fn requested_snapshot(&self) -> u64 {
        self.shared.requested_snapshot.load(Ordering::Relaxed)
    }

    /// Counters and state.
    pub fn status(&self) -> &JournalStatus {
        &self.status
    }

    /// Whether all entries have been written.
    pub fn is_idle(&self) -> bool {
        self.open_batch.as_ref().is_none_or(Batch::is_empty)
            && self.closed_batches.is_empty()
            && self.in_flight.is_empty()
    }

    /// Whether a write is in flight.
    pub fn is_writing(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Position of the last appended entry.
    pub fn log_end(&self) -> LogPosition {
        self.last
    }

    /// Whether a completion belongs to this journal.
    pub fn owns(&self, token: Token) -> bool {
        token.0 >> Options::TOKEN_BITS == self.options.token_base.0 >> Options::TOKEN_BITS
    }

    /// Whether [`Journal::begin_entry`] would succeed now.
    pub fn can_begin_entry(&self) -> bool {
        let is_open = |batch: &Batch| batch.content_bytes() < self.options.batch_bytes;
        let needed = 1 + usize::from(!self.open_batch.as_ref().is_some_and(is_open));
        self.buffers.has(needed, &self.shared)
    }

    /// Starts an entry in the write buffer. Dropping the writer removes the entry.
    ///
    /// # Errors
    /// [`AppendError::Full`] when all buffers are waiting for the disk.
    ///
    /// # Panics
    /// When `first_position` is not the next position, or the term decreases.
    pub fn begin_entry(
        &mut self,
        term: Term,
        first_position: Position,
    ) -> Result<EntryWriter<'_>, AppendError> {
        assert_eq!(first_position.get(), self.last.next_position, "positions are consecutive");
        assert!(term.get() >= self.last.term, "terms do not decrease");
        let is_full = |batch: &Batch| batch.content_bytes() >= self.options.batch_bytes;
        if self.open_batch.as_ref().is_some_and(is_full) {
            let full = self.open_batch.take().expect("just seen");
            self.closed_batches.push_back(full);
        }
        // A partial entry may have to move to a batch of its own, which needs another buffer.
        let needed = 1 + usize::from(self.open_batch.is_none());
        if !self.buffers.has(needed, &self.shared) {
            return Err(AppendError::Full);
        }
        if self.open_batch.is_none() {
            let buffer = self.buffers.take(&self.shared).expect("obtainable");
            self.open_batch = Some(Batch::new(buffer, self.last));
        }
        Ok(EntryWriter::new(self, term.get()))
    }

    fn token(&self, local: u64) -> Token {
        assert!(local < 1 << Options::TOKEN_BITS, "token beyond our bits");
        Token(self.options.token_base.0 | local)
    }

    fn publish_durable(&mut self, index: u64) {
        assert!(index >= self.durable_index && index <= self.last.index, "durable index {index}");
        self.durable_index = index;
        self.shared.durable_index.store(index, Ordering::Release);
    }
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "Journal({} last {} durable {} under way {})",
            self.directory.display(),
            self.last.index,
            self.durable_index,
            self.in_flight.len()
        )
    }
}
