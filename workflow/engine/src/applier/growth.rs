//! TOPIC_GROWTH: stores the progress of a growth, and removes or adds the contents of message slots.

use tidemill_record::value::{GrowthItem, GrowthValue, MessageValue, Value};
use tidemill_record::{GrowthIntent, Intent, ValueType, partition_of_key};

use super::pending_subscription::{Pending, answered, sent};
use super::{
    ApplierContext, message_correlation, message_expired, message_published, message_start,
    message_subscription, retained_messages,
};
use crate::state::{GrowthSourceRow, MessageSubscriptionRow, State};

const VALID: &str = "a chunk contains valid rows";

/// The applier for an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match GrowthIntent::from_intent(intent)? {
        GrowthIntent::Progressed => Some(progressed),
        GrowthIntent::Indexed => Some(indexed),
        GrowthIntent::Sent => Some(remove_items),
        GrowthIntent::Received => Some(add_items),
        GrowthIntent::Unlocked => Some(unlocked),
        _ => None,
    }
}

fn progressed(context: &mut ApplierContext<'_, '_>) {
    let state = &mut *context.state;
    state.growth.put_bytes(&mut state.undo, 0, context.record.body);
}

fn indexed(context: &mut ApplierContext<'_, '_>) {
    for item in context.value::<GrowthValue<'_>>().items.iter() {
        context.state.index_leaving(Some(item.slot_position), (item.value_type, item.key, item.hash));
    }
}

fn unlocked(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    message_start::instance_ended(context.state, key);
}

/// Claims are withdrawn by events of their own.
fn remove_items(context: &mut ApplierContext<'_, '_>) {
    let (own_partition, chunk) = (partition_of_key(context.key()), context.value::<GrowthValue<'_>>());
    let state = &mut *context.state;
    for GrowthItem { value_type, key, hash, .. } in chunk.items.iter() {
        match value_type {
            ValueType::Message => {
                retained_messages::forget(state, key);
                message_expired::remove_message(state, key);
            }
            ValueType::MessageSubscription => {
                let bytes =
                    state.message_subscriptions.get(&(key, hash)).expect("an indexed row exists").to_vec();
                answered(state, Pending::Correlating, (key, hash));
                message_subscription::remove_row(
                    state,
                    &MessageSubscriptionRow::take(&bytes).expect(VALID).decoded(),
                );
            }
            // The partition of the instance has to remember the lock, in order to release it.
            ValueType::MessageStartEventSubscription if partition_of_key(key) == own_partition => {
                message_start::unlock(state, key);
            }
            ValueType::MessageStartEventSubscription => message_start::instance_ended(state, key),
            ValueType::MessageCorrelation => message_correlation::remove(state, key),
            _ => {}
        }
    }
}

/// Claims and resources are created by events of their own.
fn add_items(context: &mut ApplierContext<'_, '_>) {
    let (chunk_key, chunk): (i64, GrowthValue<'_>) = (context.key(), context.value());
    let (state, now_ms) = (&mut *context.state, context.record.header.timestamp);
    let source = GrowthSourceRow { chunk_key, slot_position: chunk.slot_position };
    state.growth_sources.put(&mut state.undo, partition_of_key(chunk_key), &source);
    for item in chunk.items.iter() {
        match item.value_type {
            ValueType::Message => add_message(state, &item),
            ValueType::MessageSubscription => {
                let row = MessageSubscriptionRow::take(item.row).expect(VALID);
                state.message_subscriptions.put_bytes(&mut state.undo, (item.key, item.hash), item.row);
                message_subscription::index(state, &row.decoded());
                if row.correlating {
                    sent(state, Pending::Correlating, (item.key, item.hash), now_ms);
                }
            }
            ValueType::MessageStartEventSubscription => {
                message_start::lock(state, item.key, &Value::take(item.row).expect(VALID));
            }
            ValueType::MessageCorrelation => {
                state.message_correlations.put_bytes(&mut state.undo, item.key, item.row)
            }
            _ => {}
        }
    }
}

fn add_message(state: &mut State, item: &GrowthItem<'_>) {
    let message = MessageValue::take(item.row).expect(VALID);
    message_published::store(state, item.key, &message);
    if item.is_buffered {
        message_published::buffer(state, item.key, &message);
    }
    for process in item.correlated.iter() {
        state.correlated.insert(&mut state.undo, (item.key, process));
    }
    item.retentions.iter().for_each(|hash| retained_messages::retain(state, hash, item.key));
}
