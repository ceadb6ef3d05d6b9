//! Paces the creation of process instances under overload, so that running instances go first.
//!
//! While the [`Controller`] sets a limit, creations wait in a queue and are processed at that rate. A client with a
//! bounded number of requests in flight only sees a higher latency. A creation that would wait too long is refused.
//! Only the leader paces, and the limit is not replicated.
//!
//! While a sink lags, the [`SinkThrottle`] also limits the rate of timers and job activations.

mod controller;
mod sink_throttle;

use std::collections::VecDeque;

use tidemill_core::time::Now;
use tidemill_engine::{Arrival, Command, Engine, Gate};
use tidemill_record::value::{JobBatchValue, Value};
use tidemill_record::{JobBatchIntent, RawRecord, ValueType};

use crate::Partition;
use controller::{Controller, Sample};
use sink_throttle::SinkThrottle;

const SECOND_NS: f64 = 1e9;
/// The interval between two updates of the limit, ns.
const INTERVAL_NS: u64 = 250_000_000;
/// The number of intervals for which the age of a key is known.
const KEY_SAMPLES_MAX: usize = 48;
/// A creation is refused if the queue would take longer than this to reach it, seconds.
const WAIT_S_MAX: f64 = 2.0;
/// Creations are released in groups at this interval, ns.
const RELEASE_INTERVAL_NS: u64 = 2_000_000;
/// Unused permits accumulate for this long, ns.
const BURST_NS: u64 = 100_000_000;
/// Long instances are throttled earlier and wait longer while a sink has used this fraction of its permitted lag.
const CONGESTED_SINK_LAG: f64 = 0.15;

/// An average.
#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    sum: f64,
    count: u32,
}

impl Mean {
    fn add(&mut self, value: f64) {
        (self.sum, self.count) = (self.sum + value, self.count + 1);
    }

    fn get(self) -> f64 {
        self.sum / f64::from(self.count.max(1))
    }
}

/// The measurements of the current interval.
#[derive(Debug, Default)]
struct Interval {
    since_ns: u64,
    start_count: u32,
    entry_count: u32,
    throttled_ns: u64,
    has_expensive_work: bool,
    job_delay_s: Mean,
    timer_delay_s: Mean,
}

/// The limit on new instances.
#[derive(Default)]
pub(crate) struct Pacing {
    controller: Controller,
    interval: Interval,
    /// The start of recent intervals, each with a key above all earlier ones.
    keys: VecDeque<(u64, i64)>,
    pub(crate) sink_throttle: SinkThrottle,
    /// When the next creation may be processed, monotonic ns.
    next_permit_ns: u64,
    /// When nothing was due for the last time, epoch ms.
    caught_up_ms: i64,
}

/// The key of the first job that an activation or a push of waiting jobs has activated.
fn activated_job(entry: &[u8]) -> Option<i64> {
    // An activation starts with its command.
    let records =
        std::iter::successors(RawRecord::split_first(entry), |(_, rest)| RawRecord::split_first(rest));
    let mut batches = records
        .map(|(record, _)| record)
        .take_while(|record| record.value_type() == Some(ValueType::JobBatch));
    let event = batches.find(|record| record.intent() == JobBatchIntent::Activated.into())?;
    JobBatchValue::take(event.body()).ok()?.job_keys.iter().next()
}

impl Pacing {
    /// Accounts for an entry that the leader has written.
    pub(crate) fn note_entry(&mut self, records: &[u8], record_count: u32, now_ns: u64) {
        self.interval.entry_count += 1;
        let value_type = RawRecord::split_first(records).and_then(|(record, _)| record.value_type());
        // Other commands do not count for the throttle, so that they cannot starve running instances.
        if matches!(value_type, Some(ValueType::Timer | ValueType::Job | ValueType::JobBatch)) {
            self.interval.throttled_ns += self.sink_throttle.charge(record_count, now_ns);
        }
        if value_type == Some(ValueType::JobBatch)
            && let Some(job) = activated_job(records)
        {
            // The job was created before the first interval that started with a higher key.
            let later = self.keys.get(self.keys.partition_point(|(_, key)| *key <= job));
            let age_ns = later.map_or(0, |(since_ns, _)| now_ns.saturating_sub(*since_ns));
            self.interval.job_delay_s.add(age_ns as f64 / SECOND_NS);
        }
    }

    /// Notes that everything that was due has been processed.
    pub(crate) fn note_caught_up(&mut self, now_ms: i64) {
        self.caught_up_ms = now_ms;
    }

    /// Accounts for a sweep. Work without a deadline is due at 0, and a timer with a date in the past is late only
    /// since its creation.
    pub(crate) fn note_sweep(&mut self, due_ms: i64, now_ms: i64) {
        if due_ms > 0 {
            let delay_ms = now_ms.saturating_sub(due_ms.max(self.caught_up_ms));
            self.interval.timer_delay_s.add(delay_ms.max(0) as f64 / 1e3);
        }
    }

    fn take_permit(&mut self, now_ns: u64) -> bool {
        if let Some(limit) = self.controller.limit() {
            if now_ns < self.next_permit_ns {
                return false;
            }
            self.next_permit_ns =
                self.next_permit_ns.max(now_ns.saturating_sub(BURST_NS)) + (SECOND_NS / limit) as u64;
        }
        self.interval.start_count += 1;
        true
    }

    /// When queued commands or throttled work have to be released, monotonic ns.
    pub(crate) fn next_deadline_ns(&self, engine: &Engine, now_ns: u64) -> Option<u64> {
        let earliest_ns = now_ns + RELEASE_INTERVAL_NS;
        let creations = engine.holds_at(Gate::Creations).then(|| self.next_permit_ns.max(earliest_ns));
        let throttled = Some(self.sink_throttle.jobs_open_ns()).filter(|open_ns| *open_ns > now_ns);
        let activations = engine.holds_at(Gate::Activations).then_some(earliest_ns);
        creations.into_iter().chain(throttled.or(activations)).min()
    }
}

impl Partition {
    /// The number of instances that this leader starts per second at most; `None` unless it is overloaded.
    pub fn start_rate_limit(&self) -> Option<f64> {
        self.pacing.controller.limit()
    }

    /// Whether the lag of a sink exceeds [`CONGESTED_SINK_LAG`].
    pub(crate) fn is_congested(&self) -> bool {
        self.log.journal().consumer_lag() > CONGESTED_SINK_LAG
    }

    /// Queues or refuses a command that exceeds its rate. Returns `false` if it can be processed now.
    pub(crate) fn pace(&mut self, command: &Command<'_>, now: Now) -> bool {
        let (pacing, engine, now_ns) = (&mut self.pacing, &self.state.engine, now.monotonic_ns);
        let gate = match command.value_type {
            _ if command.request_id < 0 => return false,
            ValueType::ProcessInstanceCreation
                if engine.holds_at(Gate::Creations) || !pacing.take_permit(now_ns) =>
            {
                Gate::Creations
            }
            ValueType::JobBatch
                if engine.holds_at(Gate::Activations) || now_ns < pacing.sink_throttle.jobs_open_ns() =>
            {
                Gate::Activations
            }
            _ => return false,
        };
        let limit = pacing.controller.limit().filter(|_| gate == Gate::Creations);
        if limit.is_some_and(|limit| engine.held_at(gate).len() >= (limit * WAIT_S_MAX) as usize) {
            self.refuse(&gate.refusal(command.request_id));
        } else {
            self.hold(gate, command, &Arrival::at(now.wall.ms(), -1));
        }
        true
    }

    /// Updates the limit if that is due.
    pub(crate) fn update_pacing(&mut self, now_ns: u64) {
        self.pacing.interval.has_expensive_work |= self.fairness.is_paused();
        let elapsed_ns = now_ns.saturating_sub(self.pacing.interval.since_ns);
        if elapsed_ns < INTERVAL_NS {
            return;
        }
        let (pacing, seconds) = (&mut self.pacing, elapsed_ns as f64 / SECOND_NS);
        let interval =
            std::mem::replace(&mut pacing.interval, Interval { since_ns: now_ns, ..Interval::default() });
        let sink_lag = self.log.journal().consumer_lag();
        pacing.sink_throttle.update(sink_lag, seconds);
        // Expensive work has its own queue (`fairness.rs`). It must not lower the limit for all other instances.
        let queued_ns = self.state.take_queued_ns();
        let queued_ns = if interval.has_expensive_work { 0 } else { queued_ns };
        pacing.controller.update(Sample {
            seconds,
            start_rate: f64::from(interval.start_count) / seconds,
            entry_rate: f64::from(interval.entry_count) / seconds,
            queue_length: queued_ns as f64 / elapsed_ns as f64,
            delay_s: interval.job_delay_s.get() + interval.timer_delay_s.get(),
            sink_lag,
            throttled_fraction: interval.throttled_ns as f64 / elapsed_ns as f64,
        });
        if pacing.controller.is_behind() {
            // Evicting instances whose timers or jobs are overdue would only slow the partition down further.
            self.spill.keep_hot_rows();
        }
        if pacing.keys.len() == KEY_SAMPLES_MAX {
            pacing.keys.pop_front();
        }
        pacing.keys.push_back((now_ns, self.state.engine.key_bound()));
    }

    /// Processes the queued creations that the limit permits.
    pub(crate) fn run_creations(&mut self, now: Now, scratch: &mut [u8]) {
        while self.can_dequeue(Gate::Creations) && self.pacing.take_permit(now.monotonic_ns) {
            self.run_paced(Gate::Creations, now, scratch);
        }
    }

    /// Processes the queued job activations.
    pub(crate) fn run_activations(&mut self, now: Now, scratch: &mut [u8]) {
        while self.can_dequeue(Gate::Activations) {
            self.run_paced(Gate::Activations, now, scratch);
        }
    }

    fn run_paced(&mut self, gate: Gate, now: Now, scratch: &mut [u8]) {
        if let Some(held) = self.readmit(gate, now) {
            // The stage histograms exclude the time in the queue.
            let arrival = Arrival::at(held.arrival.at_ms, now.monotonic_ns as i64);
            self.process_admitted(&held.command(), &arrival, now, scratch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_that_the_partition_was_behind_counts_as_delay() {
        let delay_s = |due_ms| {
            let mut pacing = Pacing::default();
            pacing.note_caught_up(90_000_000);
            pacing.note_sweep(due_ms, 90_003_000);
            pacing.interval.timer_delay_s.get()
        };
        assert_eq!([90_001_000, 5, 0].map(delay_s), [2.0, 3.0, 0.0]);
    }
}
