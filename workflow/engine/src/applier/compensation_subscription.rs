//! COMPENSATION_SUBSCRIPTION: stores or removes the subscription of a completed activity.

use tidemill_record::value::CompensationSubscriptionValue;

use super::ApplierContext;
use crate::state::Relation;

/// CREATED, TRIGGERED, MIGRATED
pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, CompensationSubscriptionValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.compensations.put(&mut state.undo, key, &value);
    state.compensations_of.insert(&mut state.undo, (value.process_instance_key, key));
    for entry in relations(key, &value) {
        state.compensation_relations.insert(&mut state.undo, entry);
    }
}

/// COMPLETED, DELETED
pub fn apply_removed(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, CompensationSubscriptionValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.compensations.remove(&mut state.undo, &key);
    state.compensations_of.remove(&mut state.undo, (value.process_instance_key, key));
    for entry in relations(key, &value) {
        state.compensation_relations.remove(&mut state.undo, entry);
    }
}

/// The index entries of a subscription. It gains relations when it is triggered, and never loses one.
fn relations(key: i64, value: &CompensationSubscriptionValue<'_>) -> impl Iterator<Item = (i64, i64, i64)> {
    let entries = Relation::ALL.map(|relation| (relation.key_in(value), relation as i64, key));
    entries.into_iter().filter(|entry| value.is_indexed && entry.0 >= 0)
}
