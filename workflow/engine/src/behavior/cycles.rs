//! The schedules of timers. A cycle counts its intervals from a stored anchor, so that neither a short month, a change of the
//! clocks nor a late occurrence shifts the following ones. It gets a new anchor only if its expression gives another interval.

use tidemill_model::Element;
use tidemill_model::timer::{Cycle, Interval, Schedule, Timer};
use tidemill_record::ErrorType;
use tidemill_record::value::TimerValue;

use crate::context::Context;
use crate::definition::Definition;
use crate::failure::Failure;
use crate::state::texts_hash;
use crate::table::text_hash_wide;

/// The anchor of a timer without an interval, or of an earlier release.
pub const NO_ANCHOR: i64 = i64::MIN;

/// The definition of a timer event as it stands in the model.
pub fn timer_text(event: &Element) -> &str {
    event.timer.as_ref().expect("a timer event has a timer").text.source()
}

/// Whether the expression of a timer event uses the current time.
pub fn reads_clock(event: &Element) -> bool {
    let expression = event.timer.as_ref().and_then(|timer| timer.text.property().ok()?.as_expression());
    expression.is_some_and(|expression| expression.reads_clock())
}

/// The keys of a timer start event in the table of schedules. The second one omits its ID, and finds a renamed event.
pub fn schedule_keys(definition: &Definition, event: &Element) -> [(u128, i64); 2] {
    let text = timer_text(event);
    [texts_hash(&[text, &event.id]), text_hash_wide(text)]
        .map(|hash| (text_hash_wide(&definition.process.id), hash as i64))
}

/// The next occurrence of a timer.
#[derive(Clone, Copy, Debug)]
pub struct Occurrence {
    /// Its time, epoch ms.
    pub due_date: i64,
    /// The number of occurrences from this one on; -1 if unlimited.
    pub repetitions: i32,
    /// See [`TimerValue::anchor`].
    pub anchor: i64,
    /// See [`TimerValue::interval_hash`].
    pub interval_hash: i64,
    /// See [`TimerValue::previous_due_date`].
    pub previous_due_date: i64,
}

/// The hash is stored, so it must not change.
fn hash(interval: &Interval) -> i64 {
    const MULTIPLIER: i64 = 0x5851_f42d_4c95_7f2d;
    interval
        .months
        .wrapping_mul(MULTIPLIER)
        .wrapping_add(interval.days)
        .wrapping_mul(MULTIPLIER)
        .wrapping_add(interval.milliseconds)
}

fn never_due() -> Failure {
    Failure::new(
        ErrorType::ExtractValueError,
        "Expected the timer to have a next due date, but it lies beyond all dates",
    )
}

impl Occurrence {
    /// The occurrence that a stored timer waits for.
    pub fn of(timer: &TimerValue<'_>) -> Self {
        let TimerValue { due_date, repetitions, anchor, interval_hash, previous_due_date, .. } = *timer;
        Self { due_date, repetitions, anchor, interval_hash, previous_due_date }
    }

    /// The first occurrence of a timer that is created now.
    ///
    /// # Errors
    /// The due date is out of range.
    pub fn first(context: &Context<'_, '_, '_>, timer: &Timer) -> Result<Self, Failure> {
        let now_ms = context.now_ms();
        let (anchor, interval_hash) = match timer {
            Timer::Cycle(Cycle { schedule: Schedule::Interval { start, interval }, .. }) => {
                (start.map_or(now_ms, |start| start.epoch_ms()), hash(interval))
            }
            _ => (NO_ANCHOR, 0),
        };
        Ok(Self {
            due_date: timer.first_due(now_ms, context.config.zone).ok_or_else(never_due)?,
            repetitions: timer.repetitions().map_or(-1, |count| i32::try_from(count).unwrap_or(i32::MAX)),
            anchor,
            interval_hash,
            previous_due_date: 0,
        })
    }

    /// The following occurrence that is not in the past. `cycle` is the current result of the event's expression, and
    /// provides the repetitions.
    ///
    /// # Errors
    /// The due date is out of range.
    pub fn next(
        self,
        context: &Context<'_, '_, '_>,
        event: &Element,
        cycle: &Timer,
    ) -> Result<Self, Failure> {
        let first = Self { previous_due_date: self.due_date, ..Self::first(context, cycle)? };
        let zone = context.config.zone;
        let after_ms = context.now_ms().max(self.due_date);
        let Timer::Cycle(cycle @ Cycle { schedule: Schedule::Interval { start, .. }, .. }) = cycle else {
            return Ok(Self { due_date: cycle.next_due(after_ms, zone).ok_or_else(never_due)?, ..first });
        };
        let anchor = match (start.is_some(), reads_clock(event)) {
            // A fixed start is its own anchor. An interval that is computed from the current time counts from that time.
            (true, false) | (false, true) => first.anchor,
            _ if self.anchor != NO_ANCHOR && self.interval_hash == first.interval_hash => self.anchor,
            _ => self.due_date,
        };
        let due_date = cycle.anchored_at(anchor, zone).and_then(|cycle| cycle.next_due(after_ms, zone));
        Ok(Self { due_date: due_date.ok_or_else(never_due)?, anchor, ..first })
    }

    /// The next occurrence after the time was set back. The previous one is not repeated, even if it has fired early.
    pub fn rewound(
        self,
        context: &Context<'_, '_, '_>,
        event: &Element,
        cycle: &Timer,
    ) -> Result<Self, Failure> {
        let now_ms = context.now_ms();
        let next =
            Self { due_date: now_ms, anchor: self.anchor.min(now_ms), ..self }.next(context, event, cycle)?;
        if next.due_date == self.previous_due_date { next.next(context, event, cycle) } else { Ok(next) }
    }

    /// This occurrence, or the first of the remaining ones whose time has not passed. `None` if there is none.
    pub fn resumed(
        self,
        context: &Context<'_, '_, '_>,
        event: &Element,
        timer: &Timer,
    ) -> Result<Option<Self>, Failure> {
        let mut next = self;
        if let Timer::Cycle(cycle) = timer
            && self.due_date <= context.now_ms()
        {
            next = self.next(context, event, timer)?;
            let cycle = cycle.anchored_at(next.anchor, context.config.zone).ok_or_else(never_due)?;
            let passed =
                (cycle.count_until(context.now_ms()) - cycle.count_until(self.due_date)).saturating_add(1);
            let passed = i32::try_from(passed).unwrap_or(i32::MAX);
            next.repetitions = if self.repetitions < 0 { -1 } else { (self.repetitions - passed).max(0) };
        }
        Ok((next.repetitions != 0).then_some(next))
    }

    /// Like [`Self::first`], but skips the occurrences whose time has passed. `None` if all have.
    pub fn first_in_future(context: &Context<'_, '_, '_>, timer: &Timer) -> Result<Option<Self>, Failure> {
        let (first, now_ms) = (Self::first(context, timer)?, context.now_ms());
        Ok(match timer {
            _ if first.due_date > now_ms => Some(first),
            Timer::Cycle(cycle) => {
                let passed = i32::try_from(cycle.count_until(now_ms)).unwrap_or(i32::MAX);
                let repetitions =
                    if first.repetitions < 0 { -1 } else { (first.repetitions - passed).max(0) };
                let due_date = cycle.next_due(now_ms, context.config.zone).ok_or_else(never_due)?;
                (repetitions != 0).then_some(Self { due_date, repetitions, ..first })
            }
            Timer::Date(_) | Timer::Duration(_) => None,
        })
    }
}
