//! The time by which a resumed call hierarchy is behind.
//!
//! A loop cannot take all events of a suspension at once if it has a job to do in each round. The remaining messages and signals
//! are therefore kept, and a new subscription gets those that it would have got at the time that the instance has reached. That
//! time starts at the first event of the suspension, advances with the clock, and stops during further suspensions. It is never
//! earlier than an interrupting event of a suspension that the instance has taken.

use tidemill_record::value::DeferralValue;
use tidemill_record::{DeferralIntent, ValueType};

use crate::context::Context;
use crate::state::State;

/// The row of a call hierarchy that is behind. It had reached `reached_at` at `occurred_at`, which is -1 in a suspension.
/// Its `rank` is the time of the last resumption.
fn row(state: &State, process_instance_key: i64) -> Option<DeferralValue<'_>> {
    if state.lags.is_empty() { None } else { state.lags.row(&state.outermost_instance(process_instance_key)) }
}

fn time_of(row: &DeferralValue<'_>, now_ms: i64) -> i64 {
    row.reached_at + if row.occurred_at < 0 { 0 } else { (now_ms - row.occurred_at).max(0) }
}

fn write(
    context: &mut Context<'_, '_, '_>,
    root_key: i64,
    (reached_at, resumed_at): (i64, i64),
    is_stopped: bool,
) {
    let value = DeferralValue {
        rank: resumed_at,
        process_instance_key: root_key,
        value_type: ValueType::Clock,
        occurred_at: if is_stopped { -1 } else { context.now_ms() },
        root_key,
        reached_at,
        ..DeferralValue::default()
    };
    context.event(root_key, ValueType::Deferral, DeferralIntent::Deferred, &value);
}

/// Whether the call hierarchy of a process instance may wait for the same message or signal again.
pub fn may_repeat_events(context: &mut Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    let state = &*context.state;
    let root = state.element(state.outermost_instance(process_instance_key));
    root.and_then(|row| context.definitions.get(state, row.process_definition_key))
        .is_some_and(|it| it.may_repeat_events())
}

/// Work that was deferred during a suspension is released.
pub fn begin(context: &mut Context<'_, '_, '_>, released: &DeferralValue<'_>) {
    let key = released.process_instance_key;
    if row(context.state, key).is_none() && may_repeat_events(context, key) {
        write(
            context,
            context.state.outermost_instance(key),
            (released.occurred_at, context.now_ms()),
            false,
        );
    }
}

/// An instance takes an interrupting event that has occurred at this time.
#[inline]
pub fn advance(context: &mut Context<'_, '_, '_>, process_instance_key: i64, occurred_at: i64) {
    if let Some(row) = row(context.state, process_instance_key)
        && (time_of(&row, context.now_ms()) + 1..=row.rank).contains(&occurred_at)
    {
        write(context, row.root_key, (occurred_at, row.rank), row.occurred_at < 0);
    }
}

/// A process instance is suspended or resumed.
pub fn set_stopped(context: &mut Context<'_, '_, '_>, process_instance_key: i64, is_stopped: bool) {
    if let Some(row) =
        row(context.state, process_instance_key).filter(|row| (row.occurred_at < 0) != is_stopped)
    {
        write(context, row.root_key, (time_of(&row, context.now_ms()), context.now_ms()), is_stopped);
    }
}

/// The root process instance and the time that it has reached, if it is behind.
#[inline]
pub fn position(context: &Context<'_, '_, '_>, process_instance_key: i64) -> Option<(i64, i64)> {
    let row = row(context.state, process_instance_key)?;
    let in_catch_up =
        context.state.shared_mark(process_instance_key).map(|mark| mark.reached_at).filter(|at| *at >= 0);
    Some((row.root_key, in_catch_up.unwrap_or_else(|| time_of(&row, context.now_ms()))))
}
