//! The time by which a resumed call hierarchy is behind.
//!
//! A loop cannot take all events of a suspension at once if it has a job to do in each round. The remaining messages and signals
//! are therefore kept, and a new subscription gets those that it would have got at the time that the instance has reached. That
//! time starts at the first event of the suspension, advances with the clock, and stops during further suspensions. It is never
//! earlier than an interrupting event of a suspension that the instance has taken.

use tidemill_record::{DeferralIntent, ValueType};

use super::entry::Lag;
use crate::context::Context;
use crate::state::State;

fn lag_of(state: &State, instance: i64) -> Option<Lag> {
    if state.lags.is_empty() {
        None
    } else {
        state.lags.row(&state.outermost_instance(instance)).map(Lag::of)
    }
}

fn time_of(lag: Lag, now_ms: i64) -> i64 {
    lag.reached_at + lag.runs_since.map_or(0, |since_ms| (now_ms - since_ms).max(0))
}

fn write(context: &mut Context<'_, '_, '_>, lag: Lag) {
    context.event(lag.root, ValueType::Deferral, DeferralIntent::Deferred, &lag.row());
}

/// Whether the call hierarchy of a process instance may wait for the same message or signal again.
pub fn may_repeat_events(context: &mut Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    let state = &*context.state;
    let root = state.element(state.outermost_instance(process_instance_key));
    root.and_then(|row| context.definitions.get(state, row.process_definition_key))
        .is_some_and(|it| it.may_repeat_events())
}

/// An instance takes an entry that has occurred at this time of a suspension.
pub fn begin(context: &mut Context<'_, '_, '_>, instance: i64, reached_at: i64) {
    if lag_of(context.state, instance).is_none() && may_repeat_events(context, instance) {
        let (root, now_ms) = (context.state.outermost_instance(instance), context.now_ms());
        write(context, Lag { root, reached_at, runs_since: Some(now_ms), resumed_at: now_ms });
    }
}

/// An instance takes an interrupting event that has occurred at this time.
#[inline]
pub fn advance(context: &mut Context<'_, '_, '_>, instance: i64, occurred_at: i64) {
    let now_ms = context.now_ms();
    if let Some(lag) = lag_of(context.state, instance)
        && (time_of(lag, now_ms) + 1..=lag.resumed_at).contains(&occurred_at)
    {
        write(context, Lag { reached_at: occurred_at, runs_since: lag.runs_since.and(Some(now_ms)), ..lag });
    }
}

/// A process instance is suspended or resumed.
pub fn set_stopped(context: &mut Context<'_, '_, '_>, instance: i64, is_stopped: bool) {
    if let Some(lag) = lag_of(context.state, instance).filter(|lag| lag.runs_since.is_none() != is_stopped) {
        let now_ms = context.now_ms();
        let runs_since = (!is_stopped).then_some(now_ms);
        write(context, Lag { reached_at: time_of(lag, now_ms), runs_since, resumed_at: now_ms, ..lag });
    }
}

/// The root process instance and the time that it has reached, if it is behind.
#[inline]
pub fn position(context: &Context<'_, '_, '_>, instance: i64) -> Option<(i64, i64)> {
    let lag = lag_of(context.state, instance)?;
    let in_catch_up = super::mark(context.state, instance).and_then(|mark| mark.reached_at);
    Some((lag.root, in_catch_up.unwrap_or_else(|| time_of(lag, context.now_ms()))))
}
