//! The time of a partition never goes back by itself, so it stands still after a leader's clock was ahead. CLOCK RESET sets
//! it back to the machine's time.
//!
//! Timers, job timeouts and back-offs that have started after the new time would end late. The leader finds them in slices, and
//! sends each its usual command, which restarts it. An event ends the repair, so that no later leader repeats it.

use tidemill_record::value::{ClockValue, JobValue, Value};
use tidemill_record::{ClockIntent, Document, Intent, JobIntent, TimerIntent, ValueType};

use super::Engine;
use super::due::Due;
use super::transit::Transit;
use crate::command::Command;
use crate::effects::Effects;
use crate::log::Log;
use crate::state::{Counter, ShownTime, State, starts_later};

/// A smaller lead is the normal difference between two clocks, ms.
const LEAD_MS_MIN: i64 = 1_000;

/// The progress of a repair: the kind of item, and its due time and key. It is not stored.
#[derive(Clone, Copy, Debug)]
pub(super) struct RepairCursor(usize, (i64, i64));

impl RepairCursor {
    pub const START: Self = Self(0, (0, 0));

    /// The remaining items, each with the cursor behind it.
    pub fn items(self, state: &State) -> impl Iterator<Item = (Due, i64, Self)> {
        let kinds = [
            (Due::Timers, &state.due_timers),
            (Due::Deadlines, &state.deadlines),
            (Due::Backoffs, &state.backoffs),
        ];
        kinds.into_iter().enumerate().skip(self.0).flat_map(move |(kind, (due, index))| {
            let from = if kind == self.0 { self.1 } else { Self::START.1 };
            index.range_from(from).map(move |(at_ms, key)| (due, key, Self(kind, (at_ms, key + 1))))
        })
    }
}

/// The command that restarts an item, if it needs one. Its value is written to `value`.
fn restart_command(
    state: &State,
    due: Due,
    key: i64,
    now_ms: i64,
    value: &mut Vec<u8>,
) -> Option<(ValueType, Intent)> {
    if matches!(due, Due::Timers) {
        let timer = state.timer(key).filter(|it| starts_later(it.due_date, it.wait, now_ms))?;
        timer.put(value);
        return Some((ValueType::Timer, TimerIntent::Trigger.into()));
    }
    let job = state.job(key)?.job;
    let (intent, end_ms, length_ms) = match due {
        Due::Deadlines => (JobIntent::TimeOut, job.deadline, job.granted_timeout),
        _ => (JobIntent::RecurAfterBackoff, job.recurring_time, job.retry_backoff),
    };
    JobValue { variables: Document::EMPTY, ..job }.put(value);
    starts_later(end_ms, length_ms, now_ms).then_some((ValueType::Job, intent.into()))
}

/// Whether this is the command whose timestamp may be earlier than that of the previous entry.
pub(super) fn is_reset(value_type: ValueType, intent: Intent) -> bool {
    value_type == ValueType::Clock && intent == ClockIntent::Reset.into()
}

impl Engine {
    /// The latest time in the log, epoch ms; `None` while a test controls the clock.
    pub fn log_time_ms(&self) -> Option<i64> {
        (self.state.shown_time() == ShownTime::Machine).then(|| self.state.counter(Counter::Timestamp))
    }

    /// Gives the current entry the machine's time, if the log is ahead of it.
    #[cold]
    pub(super) fn rewind(&mut self, now_ms: i64, log: &mut Log<'_, '_>) {
        let is_ahead = now_ms > 0 && log.timestamp.saturating_sub(now_ms) >= LEAD_MS_MIN;
        if self.was_changed || !is_ahead {
            return;
        }
        (log.timestamp, self.wall_clock_ms) = (now_ms, now_ms);
        (self.sweeps.growth_at_ms, self.sweeps.upkeep_at_ms, self.resending.permits_ms) = (0, 0, 0);
        self.transit.checked_until_ms = Transit::UNKNOWN.checked_until_ms;
        self.repair_cursor = RepairCursor::START;
    }

    /// Where the repair continues, if one is unfinished.
    pub(super) fn due_repair(&self) -> Option<RepairCursor> {
        let rewind = self.state.counter(Counter::Rewind);
        (rewind > 0 && rewind > self.state.counter(Counter::RewindRepair)).then_some(self.repair_cursor)
    }

    /// Visits a limited number of items. Returns the progress, which the caller stores once the entry cannot be abandoned.
    pub(super) fn continue_repair(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) -> RepairCursor {
        let Some(mut cursor) = self.due_repair() else { return self.repair_cursor };
        let mut value = Vec::new();
        for _ in 0..self.config.work.due_per_sweep {
            if log.record_count as usize > self.config.work.batch_records
                || log.record_count > 0 && log.end() >= self.config.work.batch_bytes
            {
                break;
            }
            value.clear();
            let Some((due, key, next)) = cursor.items(&self.state).next() else {
                ClockValue { time: log.timestamp.max(1), is_repaired: true, ..ClockValue::default() }
                    .put(&mut value);
                self.run_client_command(
                    &Command::internal(ValueType::Clock, ClockIntent::Reset, &value),
                    log,
                    effects,
                );
                break;
            };
            if let Some((value_type, intent)) =
                restart_command(&self.state, due, key, log.timestamp, &mut value)
            {
                self.run_client_command(
                    &Command { key, ..Command::internal(value_type, intent, &value) },
                    log,
                    effects,
                );
            }
            cursor = next;
        }
        cursor
    }
}
