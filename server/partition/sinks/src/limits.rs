//! Bounds of what follows the log.

use std::time::Duration;

/// Records are handed to a sink in batches of about so many bytes; a single entry may be longer.
pub const SINK_BATCH_BYTES: usize = 1 << 20;
/// Log that may wait for a sink unless its settings say otherwise: a tenth of the disk, and at most so much.
pub const SINK_LOG_BYTES_MAX: u64 = 8 << 30;
/// A working sink that must see every record applies backpressure when it lags by this many.
pub const SINK_LAG_RECORDS_MAX: i64 = 400_000;
/// It also applies backpressure when it lags by this many bytes of the log.
pub const SINK_LAG_BYTES_MAX: u64 = 256 << 20;
/// The longest pause between two attempts of a sink that fails.
pub const SINK_RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest time that a sink may be paused: a forgotten one costs records.
pub const SINK_PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);
/// Damaged log may be repaired from other replicas for so long; then a sink goes on behind it.
pub const SINK_REPAIR_WAIT: Duration = Duration::from_secs(60);
/// A sink that hangs is left alone after so long when the broker stops.
pub const SINK_END_WAIT: Duration = Duration::from_secs(10);
/// The longest reason of a failure that is kept, characters.
pub const SINK_REASON_LENGTH_MAX: usize = 500;
