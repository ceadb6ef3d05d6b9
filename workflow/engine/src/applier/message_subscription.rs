//! MESSAGE_SUBSCRIPTION: subscriptions on the partition of the message.

use tidemill_record::value::{MessageSubscriptionValue, Value};
use tidemill_record::{MessageSubscriptionIntent as Intent, ValueType, partition_of_key};

use super::ApplierContext;
use super::pending_subscription::{Pending, answered, sent};
use super::retained_messages;
use crate::state::{MessageSubscriptionRow, SlotItem, State, texts_hash};
use crate::table::text_hash_wide;

/// The applier for an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        Intent::Created => Some(created),
        Intent::Correlating => Some(correlating),
        Intent::Correlated => Some(correlated),
        Intent::Rejected => Some(rejected),
        Intent::Deleted => Some(deleted),
        Intent::Migrated => Some(migrated),
        _ => None,
    }
}

fn row_key(value: &MessageSubscriptionValue<'_>) -> (i64, u128) {
    (value.element_instance_key, text_hash_wide(value.message_name))
}

fn created(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    put(context, &value, false);
    index(context.state, &value);
}

fn slot_item(value: &MessageSubscriptionValue<'_>) -> SlotItem {
    let (key, name) = row_key(value);
    (ValueType::MessageSubscription, key, name)
}

/// Indexes a stored subscription.
pub fn index(state: &mut State, value: &MessageSubscriptionValue<'_>) {
    let name = texts_hash(&[value.message_name, value.correlation_key]);
    state.subscriptions_by_name.insert(&mut state.undo, (name, value.element_instance_key));
    state.index_leaving(state.leaving_position(value.correlation_key), slot_item(value));
}

fn put(context: &mut ApplierContext<'_, '_>, value: &MessageSubscriptionValue<'_>, correlating: bool) {
    let row = MessageSubscriptionRow { key: context.key(), correlating, value: context.record.body };
    let state = &mut *context.state;
    state.message_subscriptions.put(&mut state.undo, row_key(value), &row);
}

fn correlating(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    put(context, &value, true);
    let own = partition_of_key(context.key());
    let at_ms = context.record.header.timestamp;
    let state = &mut *context.state;
    state.correlated.insert(&mut state.undo, (value.message_key, text_hash_wide(value.bpmn_process_id)));
    retained_messages::correlated(state, &value);
    if partition_of_key(value.process_instance_key) != own || state.has_grown() {
        sent(state, Pending::Correlating, row_key(&value), at_ms);
    }
}

fn correlated(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    answered(context.state, Pending::Correlating, row_key(&value));
    if value.interrupting {
        remove(context, &value);
    } else {
        put(context, &value, false);
    }
}

/// The migration does not affect a message that is being correlated.
fn migrated(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    let row = context.state.message_subscription(value.element_instance_key, value.message_name);
    let row = row.expect("the subscription of an event exists");
    let (correlating, before) = (row.correlating, row.decoded().bpmn_process_id.to_owned());
    put(context, &value, correlating);
    retained_messages::subscription_migrated(context.state, &value, &before);
}

fn rejected(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    answered(context.state, Pending::Correlating, row_key(&value));
    let state = &mut *context.state;
    state.correlated.remove(&mut state.undo, (value.message_key, text_hash_wide(value.receiving_process())));
    remove(context, &value);
}

/// REJECTED and DELETED, version 2: the message was not correlated and is retained for other subscriptions of the
/// process.
pub fn ended_uncorrelated(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    let row = context.state.message_subscription(value.element_instance_key, value.message_name);
    let bytes = row.expect("a subscription ends once").value.to_vec();
    let uncorrelated = MessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let uncorrelated = MessageSubscriptionValue {
        keeps_messages: value.keeps_messages,
        root_key: value.root_key,
        ..uncorrelated
    };
    answered(context.state, Pending::Correlating, row_key(&uncorrelated));
    let state = &mut *context.state;
    state.correlated.remove(
        &mut state.undo,
        (uncorrelated.message_key, text_hash_wide(uncorrelated.receiving_process())),
    );
    remove(context, &uncorrelated);
    let bpmn_process_id = context.state.next_recipient(&uncorrelated);
    let uncorrelated = MessageSubscriptionValue { bpmn_process_id, ..uncorrelated };
    retained_messages::retain_uncorrelated(context.state, &uncorrelated, context.record.header.timestamp);
}

fn deleted(context: &mut ApplierContext<'_, '_>) {
    let value: MessageSubscriptionValue<'_> = context.value();
    answered(context.state, Pending::Correlating, row_key(&value));
    remove(context, &value);
}

fn remove(context: &mut ApplierContext<'_, '_>, value: &MessageSubscriptionValue<'_>) {
    remove_row(context.state, value);
    retained_messages::subscription_removed(context.state, value, context.record.header.timestamp);
}

/// Removes a subscription, but not the messages that are retained for it.
pub fn remove_row(state: &mut State, value: &MessageSubscriptionValue<'_>) {
    let name = texts_hash(&[value.message_name, value.correlation_key]);
    state.message_subscriptions.remove(&mut state.undo, &row_key(value));
    state.subscriptions_by_name.remove(&mut state.undo, (name, value.element_instance_key));
    state.unindex_leaving(state.leaving_position(value.correlation_key), slot_item(value));
}
