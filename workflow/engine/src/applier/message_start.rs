//! MESSAGE_START_EVENT_SUBSCRIPTION: subscriptions of message start events.
//!
//! A message with a correlation key only starts an instance if there is no running one that a message with the same key
//! started.

use tidemill_record::ValueType;
use tidemill_record::value::MessageStartEventSubscriptionValue;

use super::ApplierContext;
use crate::state::{StartSubscriptionRow, StartingMessageRow, State, texts_hash};
use crate::table::text_hash_wide;

fn row_key(value: &MessageStartEventSubscriptionValue<'_>) -> (i64, u128) {
    (value.process_definition_key, text_hash_wide(value.message_name))
}

/// CREATED
pub fn apply_created(context: &mut ApplierContext<'_, '_>) {
    let value: MessageStartEventSubscriptionValue<'_> = context.value();
    let row = StartSubscriptionRow { key: context.key(), value: context.record.body };
    let (process, name) = row_key(&value);
    let state = &mut *context.state;
    state.message_starts.put(&mut state.undo, (process, name), &row);
    state.message_starts_by_name.insert(&mut state.undo, (name, process));
}

/// DELETED
pub fn apply_deleted(context: &mut ApplierContext<'_, '_>) {
    let value: MessageStartEventSubscriptionValue<'_> = context.value();
    let (process, name) = row_key(&value);
    let state = &mut *context.state;
    state.message_starts.remove(&mut state.undo, &(process, name));
    state.message_starts_by_name.remove(&mut state.undo, (name, process));
}

/// CORRELATED: a message started a process instance.
pub fn apply_correlated(context: &mut ApplierContext<'_, '_>) {
    let value: MessageStartEventSubscriptionValue<'_> = context.value();
    let state = &mut *context.state;
    state.correlated.insert(&mut state.undo, (value.message_key, text_hash_wide(value.bpmn_process_id)));
    if !value.correlation_key.is_empty() {
        let row = StartingMessageRow {
            bpmn_process_id: value.bpmn_process_id,
            correlation_key: value.correlation_key,
        };
        lock(state, value.process_instance_key, &row);
    }
}

/// Prevents further instances of a process for a correlation key while this instance runs.
pub fn lock(state: &mut State, process_instance_key: i64, row: &StartingMessageRow<'_>) {
    state.started_by.put(&mut state.undo, process_instance_key, row);
    state.started_with.insert(&mut state.undo, texts_hash(&[row.bpmn_process_id, row.correlation_key]));
    let item = (ValueType::MessageStartEventSubscription, process_instance_key, 0);
    state.index_leaving(state.leaving_position(row.correlation_key), item);
}

/// Removes the lock of an instance from its slot. Returns whether a message with a correlation key started the instance.
pub fn unlock(state: &mut State, process_instance_key: i64) -> bool {
    let started: Option<StartingMessageRow<'_>> = state.started_by.row(&process_instance_key);
    let Some(StartingMessageRow { bpmn_process_id, correlation_key }) = started else { return false };
    let (hash, position) =
        (texts_hash(&[bpmn_process_id, correlation_key]), state.leaving_position(correlation_key));
    state.started_with.remove(&mut state.undo, hash);
    state.unindex_leaving(position, (ValueType::MessageStartEventSubscription, process_instance_key, 0));
    true
}

/// A process instance ended. The next message with its correlation key can start another one.
pub fn instance_ended(state: &mut State, process_instance_key: i64) {
    if unlock(state, process_instance_key) {
        state.started_by.remove(&mut state.undo, &process_instance_key);
    }
}
