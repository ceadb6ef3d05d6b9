//! MESSAGE EXPIRED: removes the message and its correlations.

use tidemill_record::ValueType;

use super::ApplierContext;
use crate::state::{NumberRow, State, kept_until, texts_hash};

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    remove_message(context.state, key);
}

/// Removes a message.
pub fn remove_message(state: &mut State, key: i64) {
    let message = state.message(key).expect("a message expires once");
    let name = texts_hash(&[message.name, message.correlation_key]);
    let id = texts_hash(&[message.name, message.correlation_key, message.message_id]);
    let (deadline, has_id) = (message.deadline, !message.message_id.is_empty());
    let until_ms = kept_until(&message);
    state.unindex_leaving(state.leaving_position(message.correlation_key), (ValueType::Message, key, 0));
    state.messages.remove(&mut state.undo, &key);
    state.messages_by_name.remove(&mut state.undo, (name, key));
    state.message_deadlines.remove(&mut state.undo, (deadline, key));
    if let Some(until_ms) = until_ms {
        state.message_deadlines.remove(&mut state.undo, (until_ms, key));
        state.kept_messages.remove(&mut state.undo, key);
        super::retained_messages::forget(state, key);
    }
    // An expired message may have passed its ID on to a new one.
    if has_id
        && state.message_ids.row(&id).is_some_and(|NumberRow { number }| number == key || until_ms.is_none())
    {
        state.message_ids.remove(&mut state.undo, &id);
    }
    while let Some(correlated) = state.correlated.first_from((key, 0)).filter(|(message, _)| *message == key)
    {
        state.correlated.remove(&mut state.undo, correlated);
    }
}
