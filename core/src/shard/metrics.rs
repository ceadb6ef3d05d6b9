//! Metrics of a shard's loop.

use crate::histogram::Histogram;
use crate::ids::ShardId;
use crate::metrics::{Counter, Registry};
use std::sync::Arc;

/// Metrics of one shard's loop.
#[derive(Debug, Clone, Default)]
pub struct ShardMetrics {
    /// Turns, idle ones included.
    pub turns: Counter,
    /// Frames taken from rings.
    pub frames: Counter,
    /// Their payload, bytes.
    pub frame_bytes: Counter,
    /// Completions of `Io`.
    pub completions: Counter,
    /// Timers that fired.
    pub timers: Counter,
    /// Number of sleeps.
    pub sleeps: Counter,
    /// Time awake, nanoseconds.
    pub busy_ns: Counter,
    /// Duration of a turn until its submissions, without sleep and completions.
    pub turn: Arc<Histogram>,
}

impl ShardMetrics {
    /// Registers the metrics, labelled with the shard.
    pub fn register(registry: &Registry, shard: ShardId) -> Self {
        let shard = shard.to_string();
        let labels = [("shard", shard.as_str())];
        let counter = |name: &str, help: &str| registry.counter(name, help, &labels);
        Self {
            turns: counter("tidemill_shard_turns_total", "Iterations of the shard's event loop."),
            frames: counter("tidemill_shard_frames_total", "Frames read from inbound rings."),
            frame_bytes: counter(
                "tidemill_shard_frame_bytes_total",
                "Payload bytes read from inbound rings.",
            ),
            completions: counter(
                "tidemill_shard_completions_total",
                "Completed disk and network operations.",
            ),
            timers: counter("tidemill_shard_timers_total", "Shard timers that fired."),
            sleeps: counter("tidemill_shard_sleeps_total", "Times the shard went to sleep."),
            busy_ns: counter(
                "tidemill_shard_busy_nanoseconds_total",
                "Time the shard spent working rather than sleeping.",
            ),
            turn: registry.histogram(
                "tidemill_shard_turn_seconds",
                "Duration of one event loop iteration, up to the submission of its I/O.",
                &labels,
            ),
        }
    }
}
