//! The status and metrics of sinks.

use serde::{Deserialize, Serialize};
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Counter, Gauge, Registry};

/// The state of a sink on one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SinkState {
    /// It is consuming records.
    Running,
    /// An operator has paused it.
    Paused,
    /// Its last attempt failed, and it is retrying.
    Failing,
    /// It runs on the partition's leader, which is another broker.
    Standby,
}

/// The status of a sink on one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SinkStatus {
    /// The sink's name.
    pub sink: String,
    /// The partition.
    pub partition: PartitionId,
    /// The sink's current state.
    pub state: SinkState,
    /// Why the sink is failing; empty if it is not.
    pub reason: String,
    /// Position of the next record that it needs.
    pub next_position: i64,
    /// Records that it has not acknowledged.
    pub lag_records: u64,
    /// The age of the oldest record that it has not acknowledged, in seconds.
    pub lag_seconds: f64,
    /// The size of the log that is retained for it.
    pub held_log_bytes: u64,
    /// Whether the partition refuses new instances because of this sink.
    pub applies_backpressure: bool,
    /// Records that it has missed since the broker started.
    pub skipped_records: u64,
    /// Failed attempts since the broker started.
    pub errors: u64,
    /// Records that the target has rejected since the broker started.
    pub dead_letters: u64,
}

/// The Prometheus metrics that correspond to a [`SinkStatus`].
pub struct SinkMetrics {
    gauges: [Gauge; 5],
    counters: [Counter; 3],
}

const GAUGES: [(&str, &str); 5] = [
    ("tidemill_sink_lag_records", "Records that a sink has not acknowledged."),
    ("tidemill_sink_lag_seconds", "Age of the oldest record that a sink has not processed yet."),
    ("tidemill_sink_held_log_bytes", "Size of the log retained for a sink."),
    ("tidemill_sink_backpressure", "1 while the partition refuses new instances because a sink lags."),
    ("tidemill_sink_stopped", "1 while a sink is paused or failing."),
];
const COUNTERS: [(&str, &str); 3] = [
    ("tidemill_sink_skipped_records_total", "Records that a sink has skipped since the broker started."),
    ("tidemill_sink_errors_total", "Failed attempts of a sink to write to its target."),
    (
        "tidemill_sink_dead_letters_total",
        "Records that a sink's target rejected. They are in the dead-letter file.",
    ),
];

impl SinkMetrics {
    pub fn register(registry: &Registry, sink: &str, partition: PartitionId) -> Self {
        let partition = partition.to_string();
        let labels = [("sink", sink), ("partition", partition.as_str())];
        let counters = COUNTERS.map(|(name, help)| registry.counter(name, help, &labels));
        Self { gauges: GAUGES.map(|(name, help)| registry.gauge(name, help, &labels)), counters }
    }

    pub fn remove(registry: &Registry, sink: &str, partition: PartitionId) {
        let partition = partition.to_string();
        for (name, _) in GAUGES.into_iter().chain(COUNTERS) {
            registry.remove(name, &[("sink", sink), ("partition", &partition)]);
        }
    }

    pub fn update(&self, status: &SinkStatus) {
        let saturate = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let values = [
            saturate(status.lag_records),
            status.lag_seconds as i64,
            saturate(status.held_log_bytes),
            status.applies_backpressure.into(),
            matches!(status.state, SinkState::Paused | SinkState::Failing).into(),
        ];
        self.gauges.iter().zip(values).for_each(|(gauge, value)| gauge.set(value));
        let totals = [status.skipped_records, status.errors, status.dead_letters];
        self.counters
            .iter()
            .zip(totals)
            .for_each(|(counter, total)| counter.add(total.saturating_sub(counter.get())));
    }
}
