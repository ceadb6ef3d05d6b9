//! Limits of the history.

use std::time::Duration;

/// The maximum number of buffered rows. A search may have to wait until they are published.
pub const HISTORY_ROWS_PENDING_MAX: usize = 6_000;
/// The maximum size of the records whose rows are buffered.
pub const HISTORY_BYTES_PENDING_MAX: usize = 16 << 20;
/// The lower bound to which a small memory budget reduces that size.
pub const HISTORY_BYTES_PENDING_MIN: usize = 1 << 20;
/// The write buffers of all partitions hold at most the memory budget divided by this.
pub const HISTORY_MEMORY_DIVISOR: u64 = 64;
/// By default the history may take the size of the disk divided by this.
pub const HISTORY_DISK_DIVISOR: u64 = 5;
/// Lists show at most this many bytes of a variable's value.
pub const PREVIEW_BYTES_MAX: usize = 8191;

/// A larger instance is not archived, because a block must fit into memory. It stays with the running ones until it expires.
pub const ARCHIVED_INSTANCE_BYTES_MAX: i64 = 16 << 20;
/// A partition's share of the disk is divided into about this many segments.
pub const SEGMENTS_PER_SHARE: u64 = 32;
/// The bounds of the size that a segment's instances have in memory.
pub const ARCHIVE_SEGMENT_BYTES: (u64, u64) = (1 << 20, 256 << 20);

/// Entries of the audit log. The oldest ones are removed first. Each takes about 400 bytes on disk.
pub const AUDIT_ENTRIES_MAX: u64 = 1_000_000;
/// The capacity of the audit queue. Further entries appear only in the broker's own log.
pub const AUDIT_WAITING_MAX: usize = 10_000;

/// Connections of a partition that stay open between searches.
pub const SEARCH_CONNECTIONS_KEPT_MAX: usize = 16;
/// The recent instances of all partitions take at most the memory budget divided by this.
pub const RECENT_MEMORY_DIVISOR: u64 = 16;
/// The maximum size of a partition's recent instances in memory.
pub const RECENT_BYTES_MAX: u64 = 256 << 20;
/// They also take at most a partition's share of the disk divided by this.
pub const RECENT_DISK_DIVISOR: u64 = 4;
/// A recent instance is evicted when this many bytes of rows have been written for it.
pub const RECENT_INSTANCE_BYTES_MAX: usize = 256 << 10;
/// A recent instance is evicted after this time.
pub const RECENT_TIME_MAX: Duration = Duration::from_secs(120);

/// A value whose JSON is longer gets no group of its own in analytics.
pub const GROUP_VALUE_BYTES_MAX: usize = 200;
/// Analytics group at most this many running instances of a process in each thread of a search.
pub const GROUPED_RUNNING_MAX: i64 = 100_000;
/// The variables of a definition that a rollup groups by. Grouping by another one reads the blocks.
pub const ROLLUP_VARIABLES_MAX: usize = 200;
/// Deletions that wait for their erasure. Beyond this number, the history stops reading the log.
pub const DELETIONS_WAITING_MAX: usize = 250_000;

/// The sizes of a partition's buffers and files. No result of a search depends on them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// A block is closed when it has this many rows, or this size in memory.
    pub block_rows: usize,
    pub block_bytes: usize,
    /// The uncompressed size of a page of large values.
    pub value_page_bytes: usize,
    /// The blocks that share a rollup.
    pub run_blocks: u32,
    /// A segment is sealed when its instances had this size in memory.
    pub segment_weight: u64,
    /// The segments of a group, and the groups of a larger one.
    pub group_size: i64,
    /// The memory for finished instances that wait to be written.
    pub tail_bytes: usize,
    /// The memory for changed pages of `open.db`. A checkpoint starts at half of it.
    pub page_bytes: usize,
    /// The memory for recent instances.
    pub recent_bytes: usize,
    pub recent_time: Duration,
    /// The running rows that share a [slot](crate::age_slots).
    pub slot_rows: i64,
    /// The instances that one step evicts or saves, and their size.
    pub slice: (usize, usize),
    /// A checkpoint starts after this time or this many bytes of events. They bound the replay after a crash.
    pub checkpoint_after: (Duration, usize),
}

impl Sizes {
    /// With these, a few instances cross every limit.
    pub const TINY: Self = Self {
        block_rows: 24,
        block_bytes: 4 << 10,
        value_page_bytes: 1 << 10,
        run_blocks: 2,
        segment_weight: 16 << 10,
        group_size: 2,
        tail_bytes: 24 << 10,
        page_bytes: 256 << 10,
        recent_bytes: 24 << 10,
        recent_time: Duration::from_secs(2),
        slot_rows: 2,
        slice: (2, 4 << 10),
        checkpoint_after: (Duration::from_millis(700), 256 << 10),
    };
}
