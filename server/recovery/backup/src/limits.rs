//! Size and count limits of backups.

/// The minimum size of a chunk, except for the last one.
pub const CHUNK_BYTES_MIN: usize = 1 << 20;
/// The average number of bytes by which a chunk exceeds the minimum.
pub const CHUNK_EXTRA_BYTES_MEAN: usize = 2 << 20;
/// A chunk always ends at this size. Its last row or entry may exceed it.
pub const CHUNK_BYTES_MAX: usize = 8 << 20;
/// The largest object that can be read. It exceeds the maximum chunk size plus the largest entry.
pub const OBJECT_BYTES_MAX: usize = tidemill_objects::DOWNLOAD_BYTES_MAX;
/// The number of concurrent chunk uploads.
pub const SENDER_COUNT: usize = 4;
/// The number of concurrent reads of small objects.
pub const READER_COUNT: usize = 2 * SENDER_COUNT;
/// Unused chunks are collected when the store has at most this many backups for each one deleted since the last time.
pub const KEPT_PER_UNCOLLECTED_MAX: usize = 4;
/// A listing checks the objects of the newest backups, up to this many manifests.
pub const CHECKED_MANIFEST_COUNT_MAX: usize = 1024;
/// A time that is ahead of the clock by more than this comes from a wrong clock, ms.
pub const CLOCK_ERROR_MS_MIN: i64 = 5000;
/// The tolerance for a timestamp that is ahead of a progress mark, which a slow store delays, ms.
pub const MARK_DELAY_MS_MAX: i64 = 300_000;
/// The maximum size of the log that is retained for a backup in progress. Beyond it, the backup fails.
pub const BACKUP_LOG_BYTES_MAX: u64 = 8 << 30;
/// The number of recent backups that are searched for a point at which archiving can resume.
pub const BASE_COUNT_MAX: usize = 16;
/// A piece of the archived log ends at this size. Its last entry may exceed it.
pub const LOG_PIECE_BYTES_MAX: usize = 4 << 20;
/// The most log that a partition retains while the store is unavailable, in bytes. Beyond it, the archive gets a gap.
pub const ARCHIVE_LOG_BYTES_MAX: u64 = 8 << 30;
/// The maximum number of clusters with the same name that can be restored to the same state.
pub const COPY_COUNT_MAX: u32 = 1000;

const _: () = {
    assert!(CHUNK_BYTES_MIN < CHUNK_BYTES_MAX);
    let entry = tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
    assert!(CHUNK_BYTES_MAX + entry < OBJECT_BYTES_MAX, "every chunk can be read again");
    assert!(LOG_PIECE_BYTES_MAX <= CHUNK_BYTES_MAX, "every piece of the log can be read again");
};
