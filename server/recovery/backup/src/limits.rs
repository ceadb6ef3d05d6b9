//! Bounds of backups.

/// No chunk ends before it has so many bytes, except the last one.
pub const CHUNK_BYTES_MIN: usize = 1 << 20;
/// Bytes of a chunk behind that, on average.
pub const CHUNK_BYTES_USUAL: usize = 2 << 20;
/// A chunk ends when it has so many bytes. Its last row or entry may reach beyond.
pub const CHUNK_BYTES_MAX: usize = 8 << 20;
/// The largest object that is read: more than any chunk, with the largest entry behind it.
pub const OBJECT_BYTES_MAX: usize = tidemill_objects::DOWNLOAD_BYTES_MAX;
/// Chunks that are sent at the same time.
pub const SENDER_COUNT: usize = 4;
/// Log that is kept for a backup which is being made, bytes. Beyond this the backup fails.
pub const BACKUP_LOG_BYTES_MAX: u64 = 8 << 30;
/// Backups that are looked at for where the archived log of a partition begins.
pub const BASE_COUNT_MAX: usize = 16;
/// A piece of archived log ends when it has so many bytes. Its last entry may reach beyond.
pub const LOG_PIECE_BYTES_MAX: usize = 4 << 20;
/// Log of a partition that waits for a store which does not take it, bytes. Beyond this there is a gap in the archive.
pub const ARCHIVE_LOG_BYTES_MAX: u64 = 8 << 30;
/// The name of a restored cluster is tried for so many copies of one moment.
pub const COPY_COUNT_MAX: u32 = 1000;

const _: () = {
    assert!(CHUNK_BYTES_MIN < CHUNK_BYTES_MAX);
    let entry = tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
    assert!(CHUNK_BYTES_MAX + entry < OBJECT_BYTES_MAX, "every chunk can be read again");
    assert!(LOG_PIECE_BYTES_MAX <= CHUNK_BYTES_MAX, "and every piece of log");
};
