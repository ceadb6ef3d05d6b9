//! PURGE PURGED: deletes all process data of the partition.

use super::ApplierContext;
use crate::state::Counter;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    context.state.purge();
    context.state.set_counter(Counter::Purge, key);
    context.definitions.clear();
}
