//! Watches the times of a shard's partitions: logs that are ahead of the clock, clocks that a test has left pinned or
//! shifted, and subscriptions in transit.

use std::collections::BTreeSet;

use tidemill_cluster::{ClusterView, Problem, joined};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Now;
use tidemill_engine::Command;
use tidemill_partition::{Partition, is_removed};
use tidemill_record::frame::encoded;
use tidemill_record::value::ClockValue;
use tidemill_record::{ClockIntent, ValueType};

use super::BrokerShard;

const POLL_INTERVAL_NS: u64 = 250_000_000;
/// A log that is less far ahead merely waits for the clock, ms.
const LEAD_MS_MAX: i64 = 5_000;
/// Two offsets of the wall clock from the monotonic one differ by more than this after a step, ms.
const STEP_MS_MIN: i64 = 1_000;
const OFFSET_COUNT_MAX: usize = 4;

/// The state of one shard.
#[derive(Debug, Default)]
pub(super) struct TimeWatch {
    next_poll_ns: u64,
    /// Increasing offsets of the wall clock at which it was confirmed and no log was ahead, each with the highest offset since
    /// then. A clock that returns to one of them from a higher one has been corrected.
    plausible_offsets: Vec<(i64, i64)>,
    /// The partitions that are reported as ahead.
    ahead: BTreeSet<PartitionId>,
    /// The partitions whose subscriptions this shard reports, because it leads them.
    led: Vec<PartitionId>,
    /// The partitions that are reported as pinned or shifted; `None` if the broker allows that.
    controlled: Option<BTreeSet<PartitionId>>,
    /// The version of the roles at the last check of the clocks.
    roles_version: u64,
}

impl BrokerShard {
    /// Sets whether the clocks of partitions may be pinned or shifted. Otherwise that is a problem.
    pub fn with_controlled_clock(mut self, is_allowed: bool) -> Self {
        self.time_watch.controlled = (!is_allowed).then(BTreeSet::new);
        self
    }

    fn check_clocks(&mut self) {
        let Some(reported) = &mut self.time_watch.controlled else { return };
        // Only a partition with the machine's clock has a log time.
        let controlled = self.partitions.iter().filter(|it| it.engine().log_time_ms().is_none());
        let controlled = BTreeSet::from_iter(controlled.map(Partition::id));
        if controlled == *reported {
            return;
        }
        let mut all = self.view.controlled_clocks();
        all.retain(|partition| !reported.contains(partition));
        all.extend(&controlled);
        *reported = controlled;
        let message = (!all.is_empty()).then(|| {
            format!(
                "the clock of these partitions is pinned or shifted, so their timers and job timeouts do not follow the real \
                 time: {}; run `tidemill cluster reset-clock`, or start the broker with --controlled-clock",
                joined(&Vec::from_iter(&*all))
            )
        });
        self.view.problems().set(Problem::ControlledClock, message);
    }

    /// Call this in each turn, before the partitions work.
    pub(super) fn watch_time(&mut self, now: Now) {
        let (view, now_ms) = (&self.view, now.wall.ms());
        let is_due = now.monotonic_ns >= self.time_watch.next_poll_ns;
        for (_, highest_ms) in &mut self.time_watch.plausible_offsets {
            *highest_ms = now.offset_ms().max(*highest_ms);
        }
        for partition in self.partitions.iter_mut().filter(|it| it.is_serving()) {
            if is_due || partition.engine().needs_arrived_until(now_ms) {
                hold_messages(view, partition, now_ms);
            }
            if is_due {
                partition.engine_mut().watch_workers(now_ms, view.topic_directory().may_have_host_limits());
            }
        }
        // A replica that has just got its role must not appear free of problems until the next poll.
        let version = view.roles_version();
        if std::mem::replace(&mut self.time_watch.roles_version, version) != version || is_due {
            self.check_clocks();
        }
        if is_due {
            self.time_watch.next_poll_ns = now.monotonic_ns + POLL_INTERVAL_NS;
            self.check_logs(now);
            for partition in &mut self.partitions {
                if let Some(loss) = partition.loss() {
                    super::rollback::publish_loss(&self.view, partition, loss);
                }
            }
        }
    }

    /// Publishes the oldest subscription in transit of each leader. Call it in each turn, after the partitions work.
    pub(super) fn publish_transit(&mut self, now: Now) {
        let (reports, led) = (self.view.reports(), &mut self.time_watch.led);
        let mut serving_count = 0;
        for partition in self.partitions.iter().filter(|it| it.is_serving()) {
            reports.set_arrived_until(partition.id(), partition.engine().arrived_until_ms());
            if !led.contains(&partition.id()) {
                led.push(partition.id());
            }
            serving_count += 1;
        }
        if led.len() > serving_count {
            // The next leader may create subscriptions that only its own reports show.
            let is_serving =
                |id: PartitionId| self.partitions.iter().any(|it| it.id() == id && it.is_serving());
            for id in led.extract_if(.., |id| !is_serving(*id)) {
                reports.set_arrived_until(id, reports.arrived_until_ms(id).min(now.wall.ms() - 1));
            }
        }
    }

    /// Sets back a log that is ahead of a clock which is known to be right, and reports any other.
    fn check_logs(&mut self, now: Now) {
        let (offset_ms, watch) = (now.offset_ms(), &mut self.time_watch);
        let is_step = |from_ms: i64, to_ms: i64| to_ms.saturating_sub(from_ms) > STEP_MS_MIN;
        let has_returned = watch.plausible_offsets.iter().any(|(plausible_ms, highest_ms)| {
            plausible_ms.abs_diff(offset_ms) <= STEP_MS_MIN as u64 && is_step(offset_ms, *highest_ms)
        });
        let is_confirmed =
            self.view.map().placement().brokers().len() == 1 || self.view.reports().is_clock_confirmed();
        // A majority alone proves nothing, because its clocks may have jumped back together.
        let may_rewind = has_returned && is_confirmed && !is_removed("skip-rewind");
        let (mut ahead, mut is_plausible) =
            (Vec::new(), is_confirmed && !self.partitions.is_empty() && self.awaited.is_empty());
        for partition in &mut self.partitions {
            let is_ahead = |log_ms: &i64| log_ms.saturating_sub(now.wall.ms()) > LEAD_MS_MAX;
            let Some(log_ms) = partition.engine().log_time_ms().filter(is_ahead) else { continue };
            is_plausible = false;
            if !may_rewind {
                ahead.push((partition.id(), log_ms));
            } else if partition.unavailable().is_none() && partition.has_room() {
                let seconds = (log_ms - now.wall.ms()) / 1_000;
                tracing::warn!(
                    partition = partition.id().get(),
                    seconds,
                    "the log is ahead of the clock; setting its time back"
                );
                let own_reset = ClockValue { time: now.wall.ms().max(1), ..ClockValue::default() };
                let (intent, value) = (ClockIntent::Reset.into(), &encoded(&own_reset));
                let command = Command {
                    value_type: ValueType::Clock,
                    intent,
                    key: -1,
                    operation_reference: -1,
                    request_id: -1,
                    value,
                };
                partition.process(&command, now, -1, &mut self.scratch);
            }
        }
        // An empty or idle log is not ahead of a clock that has jumped back.
        let is_new = watch.plausible_offsets.last().is_none_or(|(last_ms, _)| is_step(*last_ms, offset_ms));
        if is_plausible && is_new && watch.plausible_offsets.len() < OFFSET_COUNT_MAX {
            watch.plausible_offsets.push((offset_ms, offset_ms));
        }
        let before = std::mem::replace(&mut watch.ahead, ahead.iter().map(|(id, _)| *id).collect());
        let resolved = before.difference(&watch.ahead).map(|id| (*id, None));
        let added =
            ahead.iter().filter(|(id, _)| !before.contains(id)).map(|(id, log_ms)| (*id, Some(*log_ms)));
        for (partition, log_ms) in resolved.chain(added) {
            report_logs_ahead(&self.view, partition, log_ms);
        }
    }
}

fn hold_messages(view: &ClusterView, partition: &mut Partition, now_ms: i64) {
    let (id, topics) = (partition.id(), view.topic_directory().topics());
    let all = || topics.iter().filter(|it| it.contains(id)).flat_map(|it| it.partitions());
    let others = all().filter(|it| *it != id && !is_removed("expire-early"));
    let engine = partition.engine_mut();
    let until_ms = others.map(|it| view.reports().arrived_until_ms(it)).min();
    engine.set_arrived_until(until_ms.map(|ms| ms.min(engine.arrived_until_ms())), now_ms);
    engine.note_terms(all().filter_map(|it| view.leaders().leader(it)).map(|(_, term)| term).sum(), now_ms);
}

fn report_logs_ahead(view: &ClusterView, partition: PartitionId, log_ms: Option<i64>) {
    let logs = view.set_log_ahead(partition, log_ms);
    let message = logs.values().max().map(|log_ms| {
        let time = jiff::Timestamp::from_millisecond(*log_ms).map_or_else(|_| log_ms.to_string(), |it| format!("{it:.0}"));
        format!(
            "the logs of these partitions are ahead of this broker's clock, so their timers and job timeouts wait until {time}: \
             {}; correct the clock, or if it is right, run `tidemill cluster reset-clock`",
            joined(&Vec::from_iter(logs.keys()))
        )
    });
    view.problems().set(Problem::LogAhead, message);
}
