//! State that the writer shares with readers on other threads. The writer needs one atomic store per block, and a lock
//! that readers hold only to copy a few pointers.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use tidemill_core::io::{Files, WriteBuffer};

use crate::backlog::Backlog;
use crate::holds::{Holds, LogHold};
use crate::layout::{BlockHeader, Identity};
use crate::reader::Reader;
use crate::recovery::LogPosition;

/// Minimum distance between two entries of the sparse index, bytes.
const SPARSE_BYTES: u64 = 256 * 1024;

/// The locations of some blocks of a segment, for seeks.
#[derive(Debug, Clone, Default)]
pub struct SparseIndex {
    /// Offset, first index and first position of each block, ascending.
    places: Vec<(u64, u64, i64)>,
}

impl SparseIndex {
    pub(crate) fn add(&mut self, offset: u64, first_index: u64, first_position: i64) {
        if self.places.last().is_none_or(|place| offset >= place.0 + SPARSE_BYTES) {
            self.places.push((offset, first_index, first_position));
        }
    }

    /// Adds a block after damage, whatever the distance: a reader cannot get past the damage otherwise.
    pub(crate) fn add_after_gap(&mut self, offset: u64, first_index: u64, first_position: i64) {
        if self.places.last().is_none_or(|place| offset > place.0) {
            self.places.push((offset, first_index, first_position));
        }
    }

    /// Offset and first index of the last indexed block up to `index`.
    pub(crate) fn seek_index(&self, index: u64) -> Option<(u64, u64)> {
        self.before(self.places.partition_point(|place| place.1 <= index))
    }

    /// Offset and first index of the last indexed block up to `position`.
    pub(crate) fn seek_position(&self, position: i64) -> Option<(u64, u64)> {
        self.before(self.places.partition_point(|place| place.2 <= position))
    }

    fn before(&self, after: usize) -> Option<(u64, u64)> {
        after.checked_sub(1).map(|at| (self.places[at].0, self.places[at].1))
    }
}

/// A segment as seen by readers.
#[derive(Debug)]
pub(crate) struct SegmentView {
    pub(crate) generation: u64,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    pub(crate) base_index: u64,
    pub(crate) base_position: i64,
    /// Offset up to which the content is durable and will not change.
    pub(crate) durable_end: AtomicU64,
    /// Last durable live index. A truncation lowers it.
    pub(crate) last_index: AtomicU64,
    pub(crate) sealed: AtomicBool,
    pub(crate) sparse: Mutex<SparseIndex>,
    /// The inode that [`JournalHandle::lost_segment`] first saw.
    pub(crate) inode: OnceLock<u64>,
    /// Number of readers, or [`RETIRED`] when the segment was removed from the log.
    users: AtomicU64,
}

const RETIRED: u64 = u64::MAX;

/// A reader's use of a segment. Meanwhile the file is neither recycled nor deleted.
#[derive(Debug)]
pub(crate) struct SegmentUse(pub(crate) Arc<SegmentView>);

impl Drop for SegmentUse {
    fn drop(&mut self) {
        let before = self.0.users.fetch_sub(1, Ordering::AcqRel);
        assert!(before > 0 && before != RETIRED, "a hold on a segment was released twice");
    }
}

impl SegmentView {
    pub(crate) fn new(
        generation: u64,
        path: PathBuf,
        bytes: u64,
        base_index: u64,
        base_position: i64,
    ) -> Self {
        Self {
            generation,
            path,
            bytes,
            base_index,
            base_position,
            durable_end: AtomicU64::new(crate::layout::SEGMENT_HEADER_BYTES as u64),
            last_index: AtomicU64::new(base_index),
            sealed: false.into(),
            sparse: Mutex::default(),
            inode: OnceLock::new(),
            users: AtomicU64::new(0),
        }
    }

    /// Registers a reader; `None` when the segment was removed from the log.
    pub(crate) fn enter(self: &Arc<Self>) -> Option<SegmentUse> {
        let entered = self
            .users
            .try_update(Ordering::AcqRel, Ordering::Acquire, |users| (users != RETIRED).then_some(users + 1));
        entered.ok().map(|_| SegmentUse(Arc::clone(self)))
    }

    /// Closes the segment to new readers; `false` while a reader uses it.
    pub(crate) fn retire(&self) -> bool {
        self.users.compare_exchange(0, RETIRED, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }
}

/// A written block that is kept in memory for readers.
#[derive(Debug, Clone)]
pub(crate) struct TailBlock {
    /// The block's segment.
    pub(crate) view: Arc<SegmentView>,
    pub(crate) first_index: u64,
    pub(crate) last_index: u64,
    pub(crate) buffer: WriteBuffer,
    /// Range of the block in the buffer.
    pub(crate) range: Range<usize>,
}

impl TailBlock {
    pub(crate) fn header(&self) -> BlockHeader {
        BlockHeader::decode(&self.buffer[self.range.clone()]).expect("written by this process")
    }
}

/// The state of a log that its readers share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) durable_index: AtomicU64,
    /// Last index that readers may see. It is unlimited without consensus.
    pub(crate) committed_index: AtomicU64,
    /// The last index before the log and its first position, while the log has no segment.
    pub(crate) base_index: AtomicU64,
    pub(crate) base_position: AtomicI64,
    /// Position behind the block that was written last.
    pub(crate) written_position: AtomicI64,
    /// A reader needs a snapshot that covers this entry, because the log before it is corrupt.
    pub(crate) requested_snapshot: AtomicU64,
    pub(crate) confirmed_ms: AtomicI64,
    pub(crate) is_confirmation_requested: AtomicBool,
    pub(crate) segments: Mutex<Vec<Arc<SegmentView>>>,
    pub(crate) tail: Mutex<VecDeque<TailBlock>>,
    /// Earlier blocks for consumers that follow the end of the log.
    pub(crate) backlog: Backlog,
    /// Protect segments that consumers of the log need.
    pub(crate) holds: Holds,
}

impl Shared {
    /// The state of a log that is durable up to `last`. Space for `tail_count` recent blocks is allocated in advance.
    pub(crate) fn new(
        identity: Identity,
        last: LogPosition,
        segments: Vec<Arc<SegmentView>>,
        tail_count: usize,
    ) -> Self {
        Self {
            identity,
            durable_index: AtomicU64::new(last.index),
            committed_index: AtomicU64::new(u64::MAX),
            base_index: AtomicU64::new(last.index),
            base_position: AtomicI64::new(last.next_position),
            written_position: AtomicI64::new(last.next_position),
            requested_snapshot: AtomicU64::new(0),
            confirmed_ms: AtomicI64::new(i64::MAX),
            is_confirmation_requested: AtomicBool::new(false),
            segments: Mutex::new(segments),
            tail: Mutex::new(VecDeque::with_capacity(tail_count)),
            backlog: Backlog::default(),
            holds: Holds::default(),
        }
    }

    pub(crate) fn lock_segments(&self) -> MutexGuard<'_, Vec<Arc<SegmentView>>> {
        self.segments.lock().expect("no holder panics")
    }

    /// First index and first position of the log.
    pub(crate) fn first(&self) -> (u64, i64) {
        let segments = self.lock_segments();
        let base = || (self.base_index.load(Ordering::Acquire), self.base_position.load(Ordering::Acquire));
        let first = segments.first().map(|segment| (segment.base_index, segment.base_position));
        let (index, position) = first.unwrap_or_else(base);
        (index + 1, position)
    }

    pub(crate) fn lock_tail(&self) -> MutexGuard<'_, VecDeque<TailBlock>> {
        self.tail.lock().expect("no holder panics")
    }
}

/// Creates readers on other threads. Clones share the log.
#[derive(Clone)]
pub struct JournalHandle {
    pub(crate) shared: Arc<Shared>,
    pub(crate) files: Arc<dyn Files>,
}

impl JournalHandle {
    /// A reader of committed entries. Its calls may block, so do not use it on a shard's thread.
    pub fn reader(&self) -> Reader {
        Reader::new(self.clone(), false)
    }

    /// A reader of all durable entries, for recovery and replication. Uncommitted entries may be truncated
    /// ([`crate::Journal::truncate_after`]).
    pub fn log_reader(&self) -> Reader {
        Reader::new(self.clone(), true)
    }

    /// Last index that is durable and committed.
    pub fn readable_index(&self) -> u64 {
        self.durable_index().min(self.shared.committed_index.load(Ordering::Acquire))
    }

    /// Last committed index, or the last durable one without consensus. A quorum of other replicas can commit entries that
    /// are not durable here yet.
    pub fn committed_index(&self) -> u64 {
        let index = self.shared.committed_index.load(Ordering::Acquire);
        if index == u64::MAX { self.durable_index() } else { index }
    }

    /// Asks the owner of the log to confirm its leadership, and returns the last confirmation: no other log has entries that
    /// were committed before this time, epoch ms. It is 0 without one, and `i64::MAX` without other replicas.
    pub fn confirm_leadership(&self) -> i64 {
        self.shared.is_confirmation_requested.store(true, Ordering::Relaxed);
        self.shared.confirmed_ms.load(Ordering::Acquire)
    }

    /// Asks the owner of the log for a snapshot of entry `index` or a later one.
    pub fn request_snapshot(&self, index: u64) {
        self.shared.requested_snapshot.fetch_max(index, Ordering::Relaxed);
    }

    /// The number of written records from this position on. It is too high if it spans a jump from before the log was
    /// opened.
    pub fn record_count_from(&self, position: i64) -> i64 {
        self.shared.holds.record_count(position..self.written_position())
    }

    /// Last durable index.
    pub fn durable_index(&self) -> u64 {
        self.shared.durable_index.load(Ordering::Acquire)
    }

    /// First index in the log; one more than the last index when the log is empty.
    pub fn first_index(&self) -> u64 {
        self.shared.first().0
    }

    /// Position of the first record in the log; that of the next record when the log is empty.
    pub fn first_position(&self) -> i64 {
        self.shared.first().1
    }

    /// Protects the log from entry `next_index` on for a consumer, up to a length of `bytes_max`. A strict hold keeps
    /// all of it, and the partition refuses new commands beyond that length.
    pub fn hold(&self, next_index: u64, bytes_max: u64, is_strict: bool) -> LogHold {
        LogHold::new(self.clone(), next_index, bytes_max, is_strict)
    }

    /// The first entry of the log that a consumer with a strict hold still needs.
    pub fn first_needed_index(&self) -> Option<u64> {
        self.shared.holds.first_needed().map(|index| index.max(self.first_index()))
    }

    /// Total size of the segments with entries from `index` on.
    pub fn bytes_from(&self, index: u64) -> u64 {
        let segments = self.shared.lock_segments();
        let wanted = segments.iter().filter(|segment| segment.last_index.load(Ordering::Acquire) >= index);
        wanted.map(|segment| segment.bytes).sum()
    }

    /// The size of the durable entries from `index` on. It may include a few hundred KiB before them.
    pub fn written_bytes_from(&self, index: u64) -> u64 {
        let segments = self.shared.lock_segments();
        let bytes = |segment: &Arc<SegmentView>| {
            let start = segment
                .sparse
                .lock()
                .expect("no holder panics")
                .seek_index(index)
                .map_or(0, |(offset, _)| offset);
            segment.durable_end.load(Ordering::Acquire).saturating_sub(start)
        };
        segments.iter().filter(|segment| segment.last_index.load(Ordering::Acquire) >= index).map(bytes).sum()
    }

    /// The first entry of each segment, in their order. A reader gets there without passing others.
    pub fn segment_starts(&self) -> Vec<u64> {
        self.shared.lock_segments().iter().map(|segment| segment.base_index + 1).collect()
    }

    /// Position behind the block that was written last. After a truncation it is too high until the next write.
    pub fn written_position(&self) -> i64 {
        self.shared.written_position.load(Ordering::Relaxed)
    }

    /// Total length of the segments.
    pub fn segment_bytes(&self) -> u64 {
        self.shared.lock_segments().iter().map(|segment| segment.bytes).sum()
    }
}

impl std::fmt::Debug for JournalHandle {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "JournalHandle({:?}, durable {})", self.shared.identity, self.durable_index())
    }
}
