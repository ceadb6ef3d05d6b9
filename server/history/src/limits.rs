//! Limits of the history.

/// Rows that wait in memory before they are written; a second is the usual bound.
pub const HISTORY_ROWS_PENDING_MAX: usize = 100_000;
/// Disk that the history takes unless its settings say otherwise, bytes.
pub const HISTORY_BYTES_DEFAULT: u64 = 10 << 30;
/// Days that the history reaches back unless its settings say otherwise.
pub const HISTORY_DAYS_DEFAULT: u32 = 30;
/// Records of instances that are no rows yet, bytes; a second at 5,000 instances/s with 3 KB each takes so much.
pub const HISTORY_FRESH_BYTES_MAX: usize = 16 << 20;
/// Values of variables and messages of errors are cut behind so many bytes.
pub const HISTORY_TEXT_BYTES_MAX: usize = 8191;
/// Decisions of one evaluation that are kept: their keys have room for so many.
pub const HISTORY_DECISIONS_MAX: usize = 64;
/// Files of a day that are open for writing beside the running instances.
pub const HISTORY_SLICES_WRITTEN_MAX: usize = 4;

/// Entries of the audit log; the oldest ones make room for others. Each takes some 400 bytes on the disk.
pub const AUDIT_ENTRIES_MAX: u64 = 1_000_000;
/// Entries that wait to be written. Behind that they are missing there, and stand in the broker's own log alone.
pub const AUDIT_WAITING_MAX: usize = 10_000;

/// Connections of a partition that stay open between searches. A search needs one per day.
pub const SEARCH_CONNECTIONS_KEPT_MAX: usize = 128;
