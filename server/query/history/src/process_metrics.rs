//! Metrics by process ID. The history provides them, because the engine does not store when an instance has started.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Counter, Gauge, LongDurations, Registry, SeriesLimit};
use tidemill_core::task::Next;
use tidemill_search::SearchError;

use crate::History;
use crate::draft::KeyMap;
use crate::gate::Gate;

/// The shortest pause between two updates.
const INTERVAL: Duration = Duration::from_secs(2);
/// The pause is at least this many times as long as the update.
const PAUSE_FACTOR: u32 = 50;

/// The instances of a definition that have started and finished since the last update.
#[derive(Debug, Default)]
pub struct Activity {
    pub started: u64,
    pub completed: u64,
    pub canceled: u64,
    /// Those of the completed ones.
    pub durations: LongDurations,
}

impl Gate {
    /// Adds the activity of a write, by definition.
    pub(crate) fn add_activity(&self, new: &KeyMap<Activity>) {
        let mut all = locked(&self.activity);
        for (definition, new) in new {
            let sum = all.entry(*definition).or_default();
            sum.started += new.started;
            sum.completed += new.completed;
            sum.canceled += new.canceled;
            sum.durations.add(&new.durations);
        }
    }

    fn take_activity(&self) -> KeyMap<Activity> {
        std::mem::take(&mut locked(&self.activity))
    }
}

/// The series of a process on one partition.
struct Series {
    /// Started, completed and canceled instances.
    events: [Counter; 3],
    durations: Arc<LongDurations>,
    /// Running and overdue instances, and the age of the oldest task.
    gauges: [Gauge; 3],
}

impl Series {
    fn register(registry: &Registry, partition: PartitionId, process: &str) -> Self {
        let partition = partition.to_string();
        let labels = [("partition", &*partition), ("process", process)];
        let events = ["started", "completed", "canceled"].map(|action| {
            let help = "Process instances, by process and action.";
            registry.counter(
                "tidemill_process_instance_events_total",
                help,
                &[labels[0], labels[1], ("action", action)],
            )
        });
        let gauges = [
            ("tidemill_process_running_instances", "Running instances of a process."),
            ("tidemill_process_overdue_instances", "Running instances that exceed a duration target."),
            ("tidemill_process_oldest_user_task_seconds", "Age of the oldest open user task of a process."),
        ];
        let help = "Duration of completed process instances.";
        Self {
            events,
            durations: registry.long_durations("tidemill_process_duration_seconds", help, &labels),
            gauges: gauges.map(|(name, help)| registry.gauge(name, help, &labels)),
        }
    }
}

/// Publishes the metrics of the partitions that this broker leads, so that sums over brokers are correct.
pub struct ProcessMetrics {
    history: History,
    registry: Registry,
    limit: SeriesLimit,
    /// By partition and label.
    series: BTreeMap<PartitionId, HashMap<String, Series>>,
}

impl ProcessMetrics {
    /// Registers nothing before the first update.
    pub fn new(history: History, registry: Registry) -> Self {
        Self { history, registry, limit: SeriesLimit::default(), series: BTreeMap::new() }
    }

    /// Updates the metrics. It is the step of a background task.
    pub fn update(&mut self, is_leader: impl Fn(PartitionId) -> bool) -> Next {
        let start_ns = self.history.clock.monotonic_ns();
        let (led, followed): (Vec<_>, Vec<_>) =
            self.history.gates().into_iter().partition(|(id, _)| is_leader(*id));
        followed.iter().for_each(|(_, gate)| drop(gate.take_activity()));
        for (_, series) in
            self.series.iter().filter(|(partition, _)| led.iter().all(|(id, _)| id != *partition))
        {
            series.values().flat_map(|it| &it.gauges).for_each(|gauge| gauge.set(0));
        }
        for (partition, gate) in led {
            let activity = gate.take_activity();
            if let Err(error) = self.update_partition(partition, &gate, &activity) {
                gate.add_activity(&activity);
                tracing::warn!(
                    partition = partition.get(),
                    "cannot update the metrics of processes: {error}"
                );
            }
        }
        let elapsed = Duration::from_nanos(self.history.clock.monotonic_ns() - start_ns);
        Next::After((elapsed * PAUSE_FACTOR).clamp(INTERVAL, 30 * INTERVAL))
    }

    fn update_partition(
        &mut self,
        partition: PartitionId,
        gate: &Gate,
        activity: &KeyMap<Activity>,
    ) -> Result<(), SearchError> {
        let is_idle = activity.is_empty() && !gate.read().has_running;
        let backlogs = match is_idle {
            true => BTreeMap::new(),
            false => self.history.only(&[partition]).backlogs(activity.keys().copied())?,
        };
        let (all, mut gauges) = (self.series.entry(partition).or_default(), HashMap::<&str, [i64; 3]>::new());
        for (definition, backlog) in &backlogs {
            let label = self.limit.label(partition, &backlog.process_id);
            let series = all
                .entry(label.to_owned())
                .or_insert_with(|| Series::register(&self.registry, partition, label));
            if let Some(new) = activity.get(definition) {
                series
                    .events
                    .iter()
                    .zip([new.started, new.completed, new.canceled])
                    .for_each(|(it, count)| it.add(count));
                series.durations.add(&new.durations);
            }
            let [running, overdue, task_seconds] = gauges.entry(label).or_default();
            *running += backlog.running;
            *overdue += backlog.overdue;
            *task_seconds = (backlog.oldest_task_ms / 1_000).max(*task_seconds);
        }
        for (label, series) in all {
            let values = gauges.get(label.as_str()).copied().unwrap_or_default();
            series.gauges.iter().zip(values).for_each(|(gauge, value)| gauge.set(value));
        }
        Ok(())
    }
}
