//! Timers of element instances.

use tidemill_feel::with_warnings;
use tidemill_model::graph::TimerKind;
use tidemill_model::timer::{self, Timer};
use tidemill_model::{Element, ElementIndex};
use tidemill_record::message_pack::EMPTY_DOCUMENT;
use tidemill_record::value::{TimerValue, Value};
use tidemill_record::{ErrorType, TimerIntent, ValueType};

use super::cycles::{Occurrence, reads_clock};
use super::{events, incidents};
use crate::context::Context;
use crate::expression::{self, TimerSource};
use crate::failure::Failure;
use crate::inbox::lag;
use crate::instance::{Instance, StepResult};
use crate::limits::{FAILED_CYCLE_RETRY_MS, POSTPONED_START_MS};

/// Evaluates the timer of an event.
pub fn evaluate(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    event: ElementIndex,
) -> Result<Timer, Failure> {
    let definition = instance.definition;
    let model = definition.element(event).timer.as_ref().expect("a timer event has a timer");
    if let Some(parsed) = &model.parsed {
        return Ok(parsed.clone());
    }
    let property = definition.program(event).timer.as_ref().expect("compiled with the timer");
    let text = match expression::timer(context, property, model.kind, instance.key)? {
        TimerSource::Timer(timer) => return Ok(timer),
        TimerSource::Text(text) => text,
    };
    timer::parse(model.kind, &text).map_err(|problem| {
        let form = match model.kind {
            TimerKind::Date => "date-time",
            TimerKind::Duration => "duration",
            TimerKind::Cycle => return Failure::new(ErrorType::ExtractValueError, problem.to_string()),
        };
        let message = format!("Invalid {form} format '{text}' for expression '{}'.", property.source());
        Failure::new(ErrorType::ExtractValueError, with_warnings(&message, context.evaluator.warnings()))
    })
}

/// Writes TIMER CREATED. The due date is not before `earliest_timer_ms`, unless the configuration turns that off.
pub fn create(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    event: ElementIndex,
    occurrence: Occurrence,
) {
    let is_cycle =
        instance.definition.element(event).timer.as_ref().is_some_and(|it| it.kind == TimerKind::Cycle);
    let is_delayed =
        occurrence.due_date < context.earliest_timer_ms && (is_cycle || context.config.delays_single_timers);
    let due_date = if is_delayed { context.earliest_timer_ms } else { occurrence.due_date };
    let delay = due_date.saturating_sub(occurrence.due_date);
    created(context, &TimerValue { due_date, delay, ..new_value(instance, event, occurrence) });
}

fn created(context: &mut Context<'_, '_, '_>, timer: &TimerValue<'_>) {
    let wait = timer.due_date.saturating_sub(context.now_ms()).max(0);
    let key = context.next_key();
    context.event(key, ValueType::Timer, TimerIntent::Created, &TimerValue { wait, ..*timer });
    context.backlog.held.note_timer((timer.due_date, key));
}

fn new_value<'d>(instance: &Instance<'d>, event: ElementIndex, occurrence: Occurrence) -> TimerValue<'d> {
    let Occurrence { due_date, repetitions, anchor, interval_hash, previous_due_date } = occurrence;
    TimerValue {
        element_instance_key: instance.key,
        process_instance_key: instance.process_instance_key,
        due_date,
        target_element_id: &instance.definition.element(event).id,
        repetitions,
        process_definition_key: instance.definition.key,
        anchor,
        interval_hash,
        previous_due_date,
        ..TimerValue::default()
    }
}

/// Triggers the event of a timer in an element instance that [`events::can_trigger`].
pub fn fire(context: &mut Context<'_, '_, '_>, key: i64, timer: &TimerValue<'_>) {
    context.event(key, ValueType::Timer, TimerIntent::Triggered, timer);
    let row = context.state.element(timer.element_instance_key).expect("the caller checked the instance");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, timer.element_instance_key, &row);
    let event = event_of(&instance, timer);
    if event.interrupting {
        lag::advance(context, timer.process_instance_key, timer.due_date - timer.delay);
    }
    events::trigger(context, &instance, event.index, EMPTY_DOCUMENT);
    // A migration may have mapped a cycle to an interrupting event.
    if !event.interrupting
        && let Err(failure) = repeat(context, &instance, timer)
    {
        incidents::raise_for_event(context, &instance, failure);
    }
}

/// The event that a timer triggers.
pub fn event_of<'d>(instance: &Instance<'d>, timer: &TimerValue<'_>) -> &'d Element {
    instance
        .definition
        .process
        .find(timer.target_element_id)
        .expect("the process contains the element of the timer")
}

/// Creates the timer that follows `timer` in its cycle, if there is one. Occurrences that have passed are skipped.
/// If `timer` is a failed one, its own repetition is still to come.
///
/// # Errors
/// The cycle cannot be evaluated. A timer with the error keeps its progress.
pub fn repeat(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    timer: &TimerValue<'_>,
) -> StepResult {
    let has_fired = timer.error_message.is_empty();
    let remaining =
        if has_fired && timer.repetitions > 0 { timer.repetitions - 1 } else { timer.repetitions };
    if remaining == 0 {
        return Ok(());
    }
    let event = event_of(instance, timer);
    // A migration may have mapped a cycle to a date, to a duration, or to a shorter cycle.
    if event.timer.as_ref().is_none_or(|model| model.kind != TimerKind::Cycle) {
        return Ok(());
    }
    let is_start = instance.key < 0;
    let last_ms = if is_start && !has_fired { context.now_ms() } else { timer.due_date };
    let last = Occurrence { due_date: last_ms, repetitions: remaining, ..Occurrence::of(timer) };
    let next = evaluate(context, instance, event.index).and_then(|cycle| last.next(context, event, &cycle));
    match &next {
        Ok(next @ Occurrence { repetitions: total, .. }) => {
            let is_shorter = *total > 0 && (remaining < 0 || remaining >= *total);
            let remaining = if is_shorter { total - 1 } else { remaining };
            if remaining != 0 {
                create(context, instance, event.index, Occurrence { repetitions: remaining, ..*next });
            }
        }
        Err(failure) => {
            // A start event has no instance for an incident, so its timer is due when the evaluation is retried.
            let due_date =
                if is_start { context.now_ms().saturating_add(FAILED_CYCLE_RETRY_MS) } else { last_ms };
            let error_message = &*incidents::truncated(&failure.message);
            created(
                context,
                &TimerValue { error_message, due_date, ..new_value(instance, event.index, last) },
            );
        }
    }
    next.map(drop)
}

/// Evaluates the failed cycles of an element instance again. Returns false if there are none.
pub fn retry_failed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> bool {
    let next = |from| context.state.timer_of_from(instance.key, from);
    let has_failed =
        |key: &i64| context.state.timer(*key).is_some_and(|timer| !timer.error_message.is_empty());
    let failed: Vec<i64> =
        std::iter::successors(next(i64::MIN), |key| next(key + 1)).filter(has_failed).collect();
    for &key in &failed {
        let bytes = context.state.timers.get(&key).expect("an indexed timer exists").to_vec();
        cancel(context, key);
        let timer = TimerValue::take(&bytes).expect("rows contain valid values");
        if let Err(failure) = repeat(context, instance, &timer) {
            incidents::raise_for_event(context, instance, failure);
        }
    }
    !failed.is_empty()
}

/// Writes TIMER CANCELED for the selected timers of an owner, in the order of their keys.
pub fn cancel_all(context: &mut Context<'_, '_, '_>, owner: i64, is_selected: impl Fn(&str) -> bool) {
    let mut from = i64::MIN;
    while let Some(key) = context.state.timer_of_from(owner, from).filter(|_| !context.log.overflowed()) {
        if context.state.timer(key).is_some_and(|timer| is_selected(timer.target_element_id)) {
            cancel(context, key);
        }
        from = key + 1;
    }
}

/// Writes TIMER MIGRATED for the mapped events of an element instance.
pub fn migrate_all<'p>(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    target_of: impl Fn(&str) -> Option<&'p str>,
) {
    let mut from = i64::MIN;
    while let Some(key) = context.state.timer_of_from(instance.key, from) {
        from = key + 1;
        let timer = context.state.timer(key).expect("an indexed timer exists");
        let Some(target) = target_of(timer.target_element_id) else { continue };
        let process_definition_key = instance.definition.key;
        let timer = TimerValue { target_element_id: target, process_definition_key, ..timer };
        let written = context.log.event(key, ValueType::Timer, TimerIntent::Migrated, &timer);
        context.apply(written);
    }
}

/// Postpones a timer that cannot be triggered now.
pub fn postpone(context: &mut Context<'_, '_, '_>, key: i64, timer: &TimerValue<'_>) {
    cancel(context, key);
    let due_date = context.now_ms().saturating_add(POSTPONED_START_MS);
    created(context, &TimerValue { due_date, ..*timer });
}

/// Replaces a timer that was created while the clock was ahead by one that is created now.
pub fn restart(context: &mut Context<'_, '_, '_>, key: i64, timer: &TimerValue<'_>) {
    let definition =
        context.definition(timer.process_definition_key).expect("the definition of a timer exists");
    let owner = match context.state.element(timer.element_instance_key) {
        Some(row) => Instance::from_row(&definition, timer.element_instance_key, &row),
        None => super::start_events::start_instance(&definition),
    };
    let event = event_of(&owner, timer);
    let shifted =
        Occurrence { due_date: context.now_ms().saturating_add(timer.wait), ..Occurrence::of(timer) };
    let next = match event.timer.as_ref().map(|model| model.kind) {
        _ if !timer.error_message.is_empty() => shifted,
        Some(TimerKind::Cycle) => evaluate(context, &owner, event.index)
            .and_then(|cycle| Occurrence::of(timer).rewound(context, event, &cycle))
            .unwrap_or(shifted),
        Some(_) if reads_clock(event) => evaluate(context, &owner, event.index)
            .and_then(|timer| Occurrence::first(context, &timer))
            .unwrap_or(shifted),
        Some(TimerKind::Date) => {
            Occurrence { due_date: timer.due_date.saturating_sub(timer.delay), ..shifted }
        }
        _ => shifted,
    };
    cancel(context, key);
    let (due_date, anchor) = (next.due_date.min(timer.due_date), next.anchor);
    created(context, &TimerValue { due_date, anchor, interval_hash: next.interval_hash, delay: 0, ..*timer });
}

/// Writes TIMER CANCELED.
pub fn cancel(context: &mut Context<'_, '_, '_>, key: i64) {
    let timer = context.state.timer(key).expect("the caller checked that the timer exists");
    let written = context.log.event(key, ValueType::Timer, TimerIntent::Canceled, &timer);
    context.apply(written);
}
