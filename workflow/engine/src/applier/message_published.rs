//! MESSAGE PUBLISHED: buffers the message until its deadline.

use tidemill_record::ValueType;
use tidemill_record::value::MessageValue;

use super::ApplierContext;
use crate::state::{NumberRow, State, kept_until, texts_hash};

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, message): (i64, MessageValue<'_>) = (context.key(), context.value());
    store(context.state, key, &message);
    buffer(context.state, key, &message);
}

/// Stores a message.
pub fn store(state: &mut State, key: i64, message: &MessageValue<'_>) {
    state.messages.put(&mut state.undo, key, message);
    if let Some(until_ms) = kept_until(message) {
        state.message_deadlines.insert(&mut state.undo, (until_ms, key));
        state.kept_messages.insert(&mut state.undo, key);
    }
    let name = texts_hash(&[message.name, message.correlation_key]);
    state.messages_by_name.insert(&mut state.undo, (name, key));
    state.index_leaving(state.leaving_position(message.correlation_key), (ValueType::Message, key, 0));
}

/// Indexes the deadline and the id of a stored message.
pub fn buffer(state: &mut State, key: i64, message: &MessageValue<'_>) {
    state.message_deadlines.insert(&mut state.undo, (message.deadline, key));
    if !message.message_id.is_empty() {
        let id = texts_hash(&[message.name, message.correlation_key, message.message_id]);
        state.message_ids.put(&mut state.undo, id, &NumberRow { number: key });
    }
}
