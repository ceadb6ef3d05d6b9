//! PROCESS_MESSAGE_SUBSCRIPTION: subscriptions on the partition of the process instance.

use tidemill_record::value::ProcessMessageSubscriptionValue;
use tidemill_record::{ProcessMessageSubscriptionIntent as Intent, partition_of_key};

use super::ApplierContext;
use super::pending_subscription::{Pending, answered, sent};
use crate::state::{ProcessMessageSubscriptionRow, SubscriptionState};
use crate::table::text_hash_wide;

/// The applier for an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        Intent::Creating => Some(creating),
        Intent::Created => Some(created),
        Intent::Correlated => Some(correlated),
        Intent::Deleting => Some(deleting),
        Intent::Deleted => Some(deleted),
        Intent::Migrated => Some(migrated),
        _ => None,
    }
}

fn row_key(value: &ProcessMessageSubscriptionValue<'_>) -> (i64, u128) {
    (value.element_instance_key, text_hash_wide(value.message_name))
}

fn put(
    context: &mut ApplierContext<'_, '_>,
    value: &ProcessMessageSubscriptionValue<'_>,
    to: SubscriptionState,
) {
    let row =
        ProcessMessageSubscriptionRow { key: context.key(), state: to as i32, value: context.record.body };
    let state = &mut *context.state;
    state.process_subscriptions.put(&mut state.undo, row_key(value), &row);
}

/// Whether commands for the message subscription can be lost, so that they must be acknowledged.
fn is_remote(context: &ApplierContext<'_, '_>, value: &ProcessMessageSubscriptionValue<'_>) -> bool {
    i64::from(value.subscription_partition_id) != partition_of_key(context.key()) || context.state.has_grown()
}

fn creating(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    put(context, &value, SubscriptionState::Creating);
    if is_remote(context, &value) {
        let at_ms = context.record.header.timestamp;
        sent(context.state, Pending::Opening, row_key(&value), at_ms);
    }
}

fn created(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    put(context, &value, SubscriptionState::Created);
    answered(context.state, Pending::Opening, row_key(&value));
}

fn correlated(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    answered(context.state, Pending::Opening, row_key(&value));
    if value.interrupting {
        remove(context, &value);
    } else {
        put(context, &value, SubscriptionState::Created);
    }
}

/// CORRELATED, version 2: the element instance no longer waits. The subscription remains until the message's partition
/// has closed its side, because that partition repeats its command if the answer is lost.
pub fn correlated_v2(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    assert!(
        value.interrupting && is_remote(context, &value),
        "only interrupting remote subscriptions have version 2"
    );
    deleting(context);
}

fn migrated(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    let row = context.state.process_subscription(value.element_instance_key, value.message_name);
    let state = SubscriptionState::of(row.expect("the subscription of an event exists").state);
    put(context, &value, state);
}

fn deleting(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    put(context, &value, SubscriptionState::Deleting);
    answered(context.state, Pending::Opening, row_key(&value));
    if is_remote(context, &value) {
        let at_ms = context.record.header.timestamp;
        sent(context.state, Pending::Closing, row_key(&value), at_ms);
    }
}

fn deleted(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessMessageSubscriptionValue<'_> = context.value();
    remove(context, &value);
}

fn remove(context: &mut ApplierContext<'_, '_>, value: &ProcessMessageSubscriptionValue<'_>) {
    answered(context.state, Pending::Opening, row_key(value));
    answered(context.state, Pending::Closing, row_key(value));
    let state = &mut *context.state;
    state.process_subscriptions.remove(&mut state.undo, &row_key(value));
}
