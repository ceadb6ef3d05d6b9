//! Limits of searches.

use std::time::Duration;

/// The time that a search may take.
pub const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);
/// How long a search waits for the history to catch up with the log.
pub const SEARCH_WAIT_MAX: Duration = Duration::from_secs(1);
/// Items of one page.
pub const SEARCH_PAGE_MAX: usize = 10_000;
/// Items of a page without a limit.
pub const SEARCH_PAGE_DEFAULT: usize = 100;
/// Matches are counted up to this number. Beyond it, a response reports that there are more.
pub const SEARCH_COUNT_MAX: u64 = 10_000;
/// The largest offset of a page.
pub const SEARCH_OFFSET_MAX: usize = 10_000;
/// Bytes after which a page ends early. The next one continues from its cursor.
pub const SEARCH_PAGE_BYTES_MAX: usize = 16 << 20;
/// Bytes after which the part of a peer ends. The rest of a page takes further requests.
pub const SEARCH_PART_BYTES_MAX: usize = 8 << 20;
/// Conditions of one filter.
pub const SEARCH_CONDITIONS_MAX: usize = 1_000;
/// Keys in the lists of one filter. They do not count as conditions.
pub const SEARCH_KEYS_MAX: usize = 10_000;
/// Characters of a pattern.
pub const SEARCH_PATTERN_LENGTH_MAX: usize = 1_000;
/// Nesting depth of a filter.
pub const SEARCH_DEPTH_MAX: usize = 8;
/// Sort fields of one search.
pub const SEARCH_SORTS_MAX: usize = 8;
/// Values of the variable by which analytics are grouped. Stored rollups depend on it.
pub const ANALYTICS_GROUPS_MAX: usize = 500;
