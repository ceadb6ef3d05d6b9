//! CONDITIONAL_SUBSCRIPTION: stores or removes a subscription to a condition.

use tidemill_record::ConditionalSubscriptionIntent as Intent;
use tidemill_record::value::ConditionalSubscriptionValue;

use super::ApplierContext;
use crate::state::{State, condition_owner, condition_variable_hash};

pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        Intent::Created | Intent::Migrated | Intent::Evaluated => Some(store),
        Intent::Triggered => Some(triggered),
        Intent::Deleted => Some(remove),
        Intent::Trigger => None,
    }
}

fn store(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, ConditionalSubscriptionValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.conditional_subscriptions.put(&mut state.undo, (condition_owner(&value), key), &value);
    if value.scope_key < 0 {
        state.conditional_starts.insert(&mut state.undo, (value.process_definition_key, key));
    }
    for_each_index_key(state, key, &value, |state, entry| {
        state.condition_variables.insert(&mut state.undo, entry)
    });
}

fn triggered(context: &mut ApplierContext<'_, '_>) {
    if context.value::<ConditionalSubscriptionValue<'_>>().interrupting {
        remove(context);
    }
}

fn remove(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, ConditionalSubscriptionValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.conditional_subscriptions.remove(&mut state.undo, &(condition_owner(&value), key));
    if value.scope_key < 0 {
        state.conditional_starts.remove(&mut state.undo, (value.process_definition_key, key));
    }
    for_each_index_key(state, key, &value, |state, entry| {
        state.condition_variables.remove(&mut state.undo, entry)
    });
}

/// Visits the keys of a subscription in `condition_variables`. The scopes around an element instance never change.
fn for_each_index_key(
    state: &mut State,
    key: i64,
    value: &ConditionalSubscriptionValue<'_>,
    visit: fn(&mut State, (i64, i64, i64, i64)) -> bool,
) {
    let mut scope = Some(value.scope_key).filter(|scope_key| *scope_key >= 0);
    while let Some(scope_key) = scope {
        for name in value.variable_names.iter() {
            visit(state, (scope_key, condition_variable_hash(name), value.scope_key, key));
        }
        scope = state.parent_scope(scope_key);
    }
}
