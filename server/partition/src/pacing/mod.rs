//! Paces the creation of process instances under overload, so that running instances go first.
//!
//! While the [`Controller`] sets a limit, creations wait in a queue and are processed at that rate. A client with a bounded
//! number of requests in flight only sees a higher latency. A creation that would wait too long is refused. Only the leader
//! paces, and the limit is not replicated.

mod controller;

use std::collections::VecDeque;

use tidemill_core::limits::LARGE_REQUESTS_BYTES_MAX;
use tidemill_core::time::Now;
use tidemill_engine::Command;
use tidemill_record::value::{JobBatchValue, Value};
use tidemill_record::{JobBatchIntent, RawRecord, ValueType};

use crate::spill::WaitingCommand;
use crate::{Partition, Refusal};
use controller::{Controller, Sample};

const SECOND_NS: f64 = 1e9;
/// The interval between two updates of the limit, ns.
const INTERVAL_NS: u64 = 250_000_000;
/// The number of intervals for which the age of a key is known.
const KEY_SAMPLES_MAX: usize = 48;
/// The age of an activated job is measured in one of this many entries.
const ENTRIES_PER_JOB_SAMPLE: u64 = 8;
/// A creation is refused if the queue would take longer than this to reach it, seconds.
const WAIT_S_MAX: f64 = 2.0;
/// A creation that has waited this long is refused, because the limit has fallen since it arrived, ns.
const WAITED_NS_MAX: u64 = 5_000_000_000;
/// The maximum number of creations in the queue.
const QUEUE_LENGTH_MAX: usize = 4_096;
/// Creations are released in groups at this interval, ns.
const RELEASE_INTERVAL_NS: u64 = 2_000_000;
/// Unused permits accumulate for this long, ns.
const BURST_NS: u64 = 100_000_000;

const OVERLOADED: Refusal = Refusal {
    message: "the partition is overloaded and continues its running instances first; slow down and try again",
    transient: false,
};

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
    job_delay_s: Mean,
    timer_delay_s: Mean,
}

/// The limit on new instances, and the creations that wait for it.
#[derive(Default)]
pub(crate) struct Pacing {
    controller: Controller,
    interval: Interval,
    /// The start of recent intervals, each with a key above all earlier ones.
    keys: VecDeque<(u64, i64)>,
    /// Creations with the time of their arrival.
    queue: VecDeque<(WaitingCommand, u64)>,
    queue_bytes: usize,
    /// When the next creation may be processed, monotonic ns.
    next_permit_ns: u64,
    /// When nothing was due for the last time, epoch ms.
    caught_up_ms: i64,
}

/// The key of a job that an entry activates.
fn activated_job(mut entry: &[u8]) -> Option<i64> {
    loop {
        let (record, rest) = RawRecord::split_first(entry)?;
        if record.value_type() == Some(ValueType::JobBatch)
            && record.intent() == JobBatchIntent::Activated.into()
        {
            return JobBatchValue::take(record.body()).ok()?.job_keys.iter().next();
        }
        entry = rest;
    }
}

impl Pacing {
    /// Accounts for an entry that the leader has written.
    pub(crate) fn note_entry(&mut self, index: u64, records: &[u8], now_ns: u64) {
        self.interval.entry_count += 1;
        if index.is_multiple_of(ENTRIES_PER_JOB_SAMPLE)
            && let Some(job) = activated_job(records)
        {
            // The job was created before the first interval that started with a higher key.
            let later = self.keys.get(self.keys.partition_point(|(_, key)| *key <= job));
            self.interval
                .job_delay_s
                .add(later.map_or(0, |(since_ns, _)| now_ns.saturating_sub(*since_ns)) as f64 / SECOND_NS);
        }
    }

    /// Notes that everything that was due has been processed.
    pub(crate) fn note_caught_up(&mut self, now_ms: i64) {
        self.caught_up_ms = now_ms;
    }

    /// Accounts for a sweep. Work without a deadline is due at 0, and a timer with a date in the past is late only since it
    /// exists.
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

    fn has_room(&self, bytes: usize) -> bool {
        let length_max = self.controller.limit().map_or(usize::MAX, |limit| (limit * WAIT_S_MAX) as usize);
        self.queue.len() < length_max.min(QUEUE_LENGTH_MAX)
            && self.queue_bytes + bytes <= LARGE_REQUESTS_BYTES_MAX
    }

    fn pop(&mut self) -> Option<WaitingCommand> {
        let (command, _) = self.queue.pop_front()?;
        self.queue_bytes -= command.command().value.len();
        Some(command)
    }

    /// When queued creations have to be released, monotonic ns.
    pub(crate) fn next_deadline_ns(&self, now_ns: u64) -> Option<u64> {
        (!self.queue.is_empty()).then(|| self.next_permit_ns.max(now_ns + RELEASE_INTERVAL_NS))
    }
}

impl Partition {
    /// The number of instances that this leader starts per second at most; `None` unless it is overloaded.
    pub fn start_rate_limit(&self) -> Option<f64> {
        self.pacing.controller.limit()
    }

    /// Queues or refuses a creation that exceeds the limit. Returns `false` if the command can be processed now.
    pub(crate) fn pace(&mut self, command: &Command<'_>, now: Now) -> bool {
        let pacing = &mut self.pacing;
        let is_creation = command.value_type == ValueType::ProcessInstanceCreation && command.request_id >= 0;
        if !is_creation || (pacing.queue.is_empty() && pacing.take_permit(now.monotonic_ns)) {
            return false;
        }
        if pacing.has_room(command.value.len()) {
            pacing.queue_bytes += command.value.len();
            pacing.queue.push_back((WaitingCommand::new(command, now, -1), now.monotonic_ns));
        } else {
            self.state.refuse_overloaded(command.request_id, OVERLOADED, self.log.committed());
        }
        true
    }

    /// Updates the limit if that is due.
    pub(crate) fn update_pacing(&mut self, now_ns: u64) {
        let elapsed_ns = now_ns.saturating_sub(self.pacing.interval.since_ns);
        if elapsed_ns < INTERVAL_NS {
            return;
        }
        let (pacing, seconds) = (&mut self.pacing, elapsed_ns as f64 / SECOND_NS);
        let interval =
            std::mem::replace(&mut pacing.interval, Interval { since_ns: now_ns, ..Interval::default() });
        pacing.controller.update(Sample {
            seconds,
            start_rate: f64::from(interval.start_count) / seconds,
            entry_rate: f64::from(interval.entry_count) / seconds,
            queue_length: self.state.take_queued_ns() as f64 / elapsed_ns as f64,
            delay_s: interval.job_delay_s.get().max(interval.timer_delay_s.get()),
            sink_lag: self.log.journal().consumer_lag(),
        });
        if pacing.keys.len() == KEY_SAMPLES_MAX {
            pacing.keys.pop_front();
        }
        pacing.keys.push_back((now_ns, self.state.engine.key_bound()));
    }

    /// Processes the queued creations that the limit permits.
    pub(crate) fn run_paced(&mut self, now: Now, scratch: &mut [u8]) {
        while let Some((_, arrived_ns)) = self.pacing.queue.front()
            && self.has_room()
            && self.unavailable().is_none()
        {
            let expired =
                (now.monotonic_ns.saturating_sub(*arrived_ns) >= WAITED_NS_MAX).then_some(OVERLOADED);
            if expired.is_none() && !self.pacing.take_permit(now.monotonic_ns) {
                return;
            }
            let waiting = self.pacing.pop().expect("the queue is not empty");
            // Admission control has seen the command before it waited.
            match expired.or_else(|| self.refusal(&waiting.command(), now)) {
                Some(refusal) => {
                    self.state.refuse_overloaded(waiting.request_id, refusal, self.log.committed())
                }
                // The stage histograms exclude the time in this queue.
                None => self.process_admitted(&waiting.command(), now, now.monotonic_ns as i64, scratch),
            }
        }
    }

    /// Refuses the queued creations and removes the limit, because this replica stops processing.
    pub(crate) fn refuse_paced(&mut self) {
        for (waiting, _) in std::mem::take(&mut *self.pacing).queue {
            self.state.refuse_request(waiting.request_id, self.log.committed());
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
