//! Timers: ISO 8601 dates, durations and repeating intervals, and cron expressions. Static timers are parsed at
//! deployment, others after the evaluation of their expression. This module reads no clock. The caller provides the
//! current time in epoch milliseconds, and the time zone for days, months and cron expressions.

mod cron;
mod cycle;
mod cycle_error;
mod date_time;
mod interval;
pub mod units;

pub use cron::Cron;
pub use cycle::{Cycle, Schedule};
pub use date_time::{java_date_time, parse_date_time};
pub use interval::{Interval, parse_fixed_duration};

use crate::PropertyError;
use crate::graph::TimerKind;
use crate::limits::TIMER_TEXT_BYTES_MAX;
use tidemill_feel::Zone;

/// A parsed timer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Timer {
    /// A date, epoch milliseconds.
    Date(i64),
    /// A duration after the creation of the timer.
    Duration(Interval),
    /// A repeating timer.
    Cycle(Cycle),
}

impl Timer {
    /// The first due time of a timer that is created at `now_ms`. A cycle whose start has passed is due at once.
    pub fn first_due(&self, now_ms: i64, zone: Zone) -> Option<i64> {
        match self {
            Self::Cycle(Cycle { schedule: Schedule::Interval { start: Some(start), .. }, .. }) => {
                Some(start.epoch_ms().max(now_ms))
            }
            _ => self.next_due(now_ms, zone),
        }
    }

    /// The next due time after `from_epoch_ms`, in epoch milliseconds. A date in the past is due at once. `None` if
    /// there is no further due time or if it is out of range. Local times are in `zone` unless the timer specifies a zone.
    pub fn next_due(&self, from_epoch_ms: i64, zone: Zone) -> Option<i64> {
        match self {
            Self::Date(at) => Some(*at),
            Self::Duration(interval) => interval.add_to(from_epoch_ms, zone),
            Self::Cycle(cycle) => cycle.next_due(from_epoch_ms, zone),
        }
    }

    /// The number of repetitions: `Some(1)` for dates and durations, `None` if unlimited.
    pub fn repetitions(&self) -> Option<u32> {
        match self {
            Self::Date(_) | Self::Duration(_) => Some(1),
            Self::Cycle(cycle) => cycle.repetitions,
        }
    }
}

/// Parses a timer of this kind.
///
/// # Errors
/// A message with the expected and the actual text.
pub fn parse(kind: TimerKind, text: &str) -> Result<Timer, PropertyError> {
    let shown: String = text.chars().take(100).collect();
    if text.len() > TIMER_TEXT_BYTES_MAX {
        let message = format!("Timer text is longer than {TIMER_TEXT_BYTES_MAX} bytes: '{shown}'...");
        return Err(PropertyError::Invalid(message));
    }
    match kind {
        TimerKind::Date => parse_date_time(text).map(Timer::Date).ok_or_else(|| {
            PropertyError::Invalid(format!("Invalid date-time format '{shown}' for expression '{shown}'."))
        }),
        TimerKind::Duration => match Interval::parse_with_start(text) {
            Some((None, interval)) => Ok(Timer::Duration(interval)),
            // Zeebe treats it as a cycle with one repetition, which is due at its start.
            Some((Some(start), _)) => Ok(Timer::Date(start.epoch_ms())),
            None => Err(PropertyError::Invalid(format!(
                "Invalid duration format '{shown}' for expression '{shown}'."
            ))),
        },
        TimerKind::Cycle => Cycle::parse(text)
            .map(Timer::Cycle)
            .ok_or_else(|| PropertyError::Invalid(cycle_error::describe(text))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The next due time is later than any start time, also beyond the range of the calendar.
    #[test]
    fn due_times_are_in_the_future() {
        let berlin = Zone::parse("Europe/Berlin").expect("it exists");
        let texts = [
            "0 30 2 * * *",
            "* * * * * *",
            "R/2022-01-01T10:00:00@Europe/Berlin/P1D",
            "R/P1M1DT1H",
            "R/PT1S",
        ];
        for text in texts {
            let timer = parse(TimerKind::Cycle, text).expect(text);
            for exponent in 0..63 {
                for from in [
                    1_i64 << exponent,
                    -(1 << exponent),
                    i64::MAX - (1 << exponent),
                    i64::MIN + (1 << exponent),
                ] {
                    for zone in [Zone::UTC, berlin] {
                        let due = timer.next_due(from, zone);
                        assert!(due.is_none_or(|due| due > from), "{text} from {from} in {zone}: {due:?}");
                    }
                }
            }
        }
    }
}
