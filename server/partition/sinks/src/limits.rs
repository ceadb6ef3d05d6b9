//! Size limits and timeouts of sinks.

use std::time::Duration;

/// The target size of a batch of records. A single entry may exceed it.
pub const SINK_BATCH_BYTES: usize = 1 << 20;
/// The log that is retained for a sink defaults to a tenth of the disk, capped at this many bytes.
pub const SINK_LOG_BYTES_MAX: u64 = 8 << 30;
/// A working sink that must see every record applies backpressure when it lags by this many.
pub const SINK_LAG_RECORDS_MAX: i64 = 400_000;
/// It also applies backpressure when it lags by this many bytes of the log.
pub const SINK_LAG_BYTES_MAX: u64 = 256 << 20;
/// The maximum backoff between two attempts of a failing sink.
pub const SINK_RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest time for which a sink can be paused, because a forgotten pause loses records.
pub const SINK_PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);
/// How long a sink waits for corrupt entries to be repaired from other replicas before it skips them.
pub const SINK_REPAIR_WAIT: Duration = Duration::from_secs(60);
/// How long shutdown waits for a sink that hangs.
pub const SINK_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// Failure messages are truncated to this many characters.
pub const SINK_REASON_LENGTH_MAX: usize = 500;
