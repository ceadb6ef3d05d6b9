//! Limits of this crate.

use tidemill_core::limits::UNCOMMITTED_ENTRY_COUNT_MAX;

/// The number of election timeouts by which a congested connection to the leader can postpone an election.
pub const CONGESTED_TIMEOUT_COUNT_MAX: u32 = 20;
/// The maximum number of distinct terms in the log. Compaction removes old ones.
pub const TERM_RUN_COUNT_MAX: usize = 65_536;
/// The maximum number of responses that are held back until a write is durable.
pub const REPLY_COUNT_MAX: usize = 1024;
/// The maximum number of pending reads on a leader.
pub const READ_COUNT_MAX: usize = 1024;
/// The maximum number of corrupt ranges that are repaired entry by entry. Beyond that, a snapshot is cheaper.
pub const CORRUPT_RANGE_COUNT_MAX: usize = 64;
/// The maximum number of messages in an output. An input causes at most a window of appends and a few more per member.
pub const OUTPUT_MESSAGE_COUNT_MAX: usize = 65_536;
/// The maximum number of in-flight appends to one replica.
pub const INFLIGHT_COUNT_MAX: usize = 1024;
/// The maximum number of entries per append.
pub const APPEND_ENTRY_COUNT_MAX: u64 = 4096;

const _: () = {
    assert!(INFLIGHT_COUNT_MAX <= REPLY_COUNT_MAX, "every in-flight append needs room for a response");
    assert!(UNCOMMITTED_ENTRY_COUNT_MAX >= INFLIGHT_COUNT_MAX, "window exceeds the uncommitted limit");
};
