//! METADATA STORED: stores or deletes an entry of the metadata store.

use tidemill_record::value::MetadataValue;

use super::ApplierContext;
use crate::state::Counter;
use crate::table::text_hash_wide;

pub fn stored(context: &mut ApplierContext<'_, '_>) {
    let value: MetadataValue<'_> = context.value();
    let (state, hash) = (&mut *context.state, text_hash_wide(value.name));
    assert!(value.revision > state.metadata_revision(), "revisions increase");
    state.set_counter(Counter::Metadata, value.revision);
    if !value.content.is_empty() {
        state.metadata.put(&mut state.undo, hash, &value);
    } else if state.metadata_entry(value.name).is_some() {
        state.metadata.remove(&mut state.undo, &hash);
    }
}
