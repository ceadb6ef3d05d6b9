//! Limits of the history.

use std::time::Duration;

/// The maximum number of buffered rows. A search may have to wait until they are written.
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

/// A block of the archive is closed when it has this many rows.
pub const BLOCK_ROWS: usize = 2048;
/// A block is also closed when it has this many bytes of text.
pub const BLOCK_TEXT_BYTES: usize = 256 << 10;
/// A larger instance is not archived, because a block must fit into memory. It stays with the running ones until it expires.
pub const ARCHIVED_INSTANCE_BYTES_MAX: i64 = 16 << 20;
/// A partition's share of the disk is divided into about this many segments.
pub const SEGMENTS_PER_SHARE: u64 = 32;
/// The bounds of a segment's size.
pub const ARCHIVE_SEGMENT_BYTES: (u64, u64) = (1 << 20, 256 << 20);

/// Entries of the audit log. The oldest ones are removed first. Each takes about 400 bytes on disk.
pub const AUDIT_ENTRIES_MAX: u64 = 1_000_000;
/// The capacity of the audit queue. Further entries appear only in the broker's own log.
pub const AUDIT_WAITING_MAX: usize = 10_000;

/// Connections of a partition that stay open between searches. A search needs one for each segment that it reads.
pub const SEARCH_CONNECTIONS_KEPT_MAX: usize = 128;

/// The recent instances of all partitions take at most the memory budget divided by this.
pub const RECENT_MEMORY_DIVISOR: u64 = 16;
/// The maximum size of a partition's recent instances in memory, and of their redo log.
pub const RECENT_BYTES_MAX: u64 = 256 << 20;
/// The redo log takes at most a partition's share of the disk divided by this.
pub const RECENT_DISK_DIVISOR: u64 = 4;
/// A recent instance is evicted when this many bytes of rows have been written for it.
pub const RECENT_INSTANCE_BYTES_MAX: usize = 256 << 10;
/// A recent instance is evicted after this time.
pub const RECENT_TIME_MAX: Duration = Duration::from_secs(120);

/// A value whose JSON is longer gets no group of its own in analytics.
pub const GROUP_VALUE_BYTES_MAX: usize = 200;
/// Analytics group at most this many running instances of a process on a broker.
pub const GROUPED_RUNNING_MAX: i64 = 100_000;
/// The variables of a definition that a rollup groups by. Grouping by another one reads the blocks.
pub const ROLLUP_VARIABLES_MAX: usize = 200;
