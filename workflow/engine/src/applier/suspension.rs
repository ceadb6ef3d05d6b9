//! PROCESS_INSTANCE SUSPENDED and RESUMED, and DEFERRAL. A deferred job or timer keeps its row, but leaves its index.

use tidemill_record::value::{DeferralValue, Value};
use tidemill_record::{DeferralIntent, ValueType};

use super::ApplierContext;
use super::job::{put_job, unindex};
use crate::definition::Definitions;
use crate::instance::Instance;
use crate::state::{JobRow, JobState, NumberRow, State};

/// SUSPENDED
pub fn apply_suspended(state: &mut State, _: &mut Definitions, instance: &Instance<'_>) {
    with_head(state, instance.key, |state| _ = state.suspended.insert(&mut state.undo, instance.key));
}

/// RESUMED
pub fn apply_resumed(state: &mut State, _: &mut Definitions, instance: &Instance<'_>) {
    with_head(state, instance.key, |state| _ = state.suspended.remove(&mut state.undo, instance.key));
}

/// Applies a change to a process instance, and updates its entry in the order of its call hierarchy.
fn with_head(state: &mut State, instance: i64, change: impl FnOnce(&mut State)) {
    let head = |state: &State| {
        let (key, value) = state.next_deferral(instance)?;
        (value.root_key >= 0 && !state.is_suspended(instance)).then(|| head_key(key, &value))
    };
    let before = head(state);
    change(state);
    let after = head(state);
    if let Some(key) = before.filter(|_| before != after) {
        state.deferral_heads.remove(&mut state.undo, &key);
    }
    if let Some(key) = after.filter(|_| before != after) {
        state.deferral_heads.put(&mut state.undo, key, &NumberRow { number: instance });
    }
}

fn head_key(key: i64, value: &DeferralValue<'_>) -> (i64, i64, i64, i64) {
    (value.root_key, value.occurred_at, value.rank, key)
}

fn is_shared_mark(value: &DeferralValue<'_>) -> bool {
    value.value_type == ValueType::Deferral && value.root_key >= 0
}

/// Replaces or removes the mark of a call hierarchy. It keeps its place in the order while the root is suspended.
fn set_shared_mark(state: &mut State, root: i64, mark: Option<&DeferralValue<'_>>) {
    if let Some(head) = state.deferral(root, State::SHARED_MARK).map(|old| head_key(State::SHARED_MARK, &old))
    {
        state.deferral_heads.remove(&mut state.undo, &head);
        state.deferrals.remove(&mut state.undo, &(root, State::SHARED_MARK));
    }
    if let Some(mark) = mark {
        state.deferral_heads.put(
            &mut state.undo,
            head_key(State::SHARED_MARK, mark),
            &NumberRow { number: root },
        );
        state.deferrals.put(&mut state.undo, (root, State::SHARED_MARK), mark);
    }
}

/// The applier for an intent of DEFERRAL.
pub fn applier(intent: DeferralIntent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        DeferralIntent::Deferred => Some(deferred),
        DeferralIntent::Released => Some(released),
        DeferralIntent::CollectionFrozen => Some(collection_frozen),
        DeferralIntent::Release => None,
    }
}

fn deferred(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, DeferralValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    match value.value_type {
        ValueType::Clock => return state.lags.put(&mut state.undo, key, &value),
        ValueType::SignalSubscription => {
            return state.kept_signals.put(
                &mut state.undo,
                (value.process_instance_key, value.target_key, value.rank),
                &value,
            );
        }
        _ if is_shared_mark(&value) => return set_shared_mark(state, value.root_key, Some(&value)),
        _ => {}
    }
    with_head(state, value.process_instance_key, |state| {
        remove(state, value.process_instance_key, key);
        state.deferrals.put(&mut state.undo, (value.process_instance_key, key), &value);
        if value.occurred_at >= 0 {
            let entry = (value.process_instance_key, value.occurred_at, value.rank, key);
            state.deferral_order.insert(&mut state.undo, entry);
        }
    });
    if value.value_type == ValueType::Job {
        unindex(state, key);
    } else if let Some(due_date) = due_date(state, &value) {
        state.due_timers.remove(&mut state.undo, (due_date, key));
    }
}

fn released(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, DeferralValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    match value.value_type {
        ValueType::Message => return super::retained_messages::stop_keeping(state, key),
        ValueType::SignalSubscription => {
            let at = |rank| (value.process_instance_key, value.target_key, rank);
            return remove_kept_signals(state, at(0), at(value.rank));
        }
        _ if is_shared_mark(&value) => return set_shared_mark(state, value.root_key, None),
        _ => {}
    }
    with_head(state, value.process_instance_key, |state| remove(state, value.process_instance_key, key));
    if value.value_type == ValueType::Job {
        let Some(bytes) = state.jobs.get(&key).map(<[u8]>::to_vec) else { return };
        let row = JobRow::take(&bytes).expect("rows contain valid values");
        if row.job_state() == JobState::Activatable {
            put_job(state, key, JobState::Activatable, &row.job);
        }
    } else if let Some(due_date) = due_date(state, &value) {
        state.due_timers.insert(&mut state.undo, (due_date, key));
    }
}

fn remove(state: &mut State, process_instance_key: i64, key: i64) {
    let Some(DeferralValue { occurred_at, rank, .. }) = state.deferral(process_instance_key, key) else {
        return;
    };
    state.deferral_order.remove(&mut state.undo, (process_instance_key, occurred_at, rank, key));
    state.deferrals.remove(&mut state.undo, &(process_instance_key, key));
}

fn remove_kept_signals(state: &mut State, first: (i64, i64, i64), last: (i64, i64, i64)) {
    while let Some(key) = state.kept_signals.keys().first_from(&first).filter(|key| *key <= last) {
        state.kept_signals.remove(&mut state.undo, &key);
    }
}

/// The due date of a deferred timer that still exists.
fn due_date(state: &State, value: &DeferralValue<'_>) -> Option<i64> {
    (value.value_type == ValueType::Timer).then(|| state.timer(value.target_key))?.map(|timer| timer.due_date)
}

/// Only release 0.3 writes this event.
fn collection_frozen(context: &mut ApplierContext<'_, '_>) {
    let value: DeferralValue<'_> = context.value();
    let state = &mut *context.state;
    state.frozen_collections.put(&mut state.undo, value.target_key, &value);
}

/// Removes the rows of a process instance that has ended.
pub fn instance_ended(state: &mut State, process_instance_key: i64) {
    if state.is_suspended(process_instance_key) {
        state.suspended.remove(&mut state.undo, process_instance_key);
    }
    if !(state.lags.is_empty() && state.kept_signals.is_empty()) {
        state.lags.remove(&mut state.undo, &process_instance_key);
        remove_kept_signals(
            state,
            (process_instance_key, i64::MIN, 0),
            (process_instance_key, i64::MAX, i64::MAX),
        );
    }
    if state.first_deferral(process_instance_key).is_some() {
        set_shared_mark(state, process_instance_key, None);
        with_head(state, process_instance_key, |state| {
            while let Some(key) = state.first_deferral(process_instance_key) {
                remove(state, process_instance_key, key);
            }
        });
    }
}
