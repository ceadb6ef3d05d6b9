//! MULTI_INSTANCE INPUT_COLLECTION_EVALUATED: stores the items of a body until it ends.

use tidemill_record::value::MultiInstanceValue;

use super::ApplierContext;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, MultiInstanceValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    assert!(state.has_element(key), "the body {key} of an input collection exists");
    state.input_collections.put(&mut state.undo, key, &value);
}
