//! VARIABLE_ITEM UPDATED: sets one item of a variable that is a list, or appends it.

use tidemill_record::value::VariableItemValue;

use super::ApplierContext;
use crate::state::{BytesRow, ListSize, SIZE_INDEX, State};
use crate::table::text_hash_wide;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let value: VariableItemValue<'_> = context.value();
    let key = (value.scope_key, text_hash_wide(value.name), value.index as u32);
    let state = &mut *context.state;
    let size = state
        .local_variable(value.scope_key, value.name)
        .and_then(|list| state.list_size(value.scope_key, &list));
    if let Some(ListSize { length, bytes }) = size.filter(|size| size.length == key.2 as usize) {
        let size = ListSize { length: length + 1, bytes: bytes + value.value.0.len() };
        state.list_items.put(
            &mut state.undo,
            (key.0, key.1, SIZE_INDEX),
            &BytesRow { bytes: &size.encode() },
        );
    }
    state.list_items.put(&mut state.undo, key, &BytesRow { bytes: value.value.0 });
}

/// Removes the changed items of a variable, or of all variables of a scope.
pub fn remove_items(state: &mut State, scope_key: i64, name: Option<&str>) {
    if state.list_items.is_empty() {
        return;
    }
    let name = name.map(text_hash_wide);
    let first = |state: &State| state.list_items.keys().first_from(&(scope_key, name.unwrap_or(0), 0));
    let is_selected = |key: &(i64, u128, u32)| key.0 == scope_key && name.is_none_or(|name| key.1 == name);
    while let Some(key) = first(state).filter(is_selected) {
        state.list_items.remove(&mut state.undo, &key);
    }
}
