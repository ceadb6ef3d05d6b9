//! MESSAGE_CORRELATION: a client waits for a process instance to receive its message.

use tidemill_record::ValueType;
use tidemill_record::value::MessageCorrelationValue;

use super::ApplierContext;
use crate::state::State;

/// Applies CORRELATING.
pub fn apply_correlating(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, MessageCorrelationValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.message_correlations.put(&mut state.undo, key, &value);
    state.index_leaving(
        state.leaving_position(value.correlation_key),
        (ValueType::MessageCorrelation, key, 0),
    );
}

/// Applies CORRELATED and NOT_CORRELATED.
pub fn apply_ended(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    remove(context.state, key);
}

/// Removes the correlation of a message.
pub fn remove(state: &mut State, key: i64) {
    let row = state.message_correlations.row::<MessageCorrelationValue<'_>>(&key);
    let position = row.and_then(|row| state.leaving_position(row.correlation_key));
    state.unindex_leaving(position, (ValueType::MessageCorrelation, key, 0));
    state.message_correlations.remove(&mut state.undo, &key);
}
