//! AD_HOC_SUB_PROCESS_INSTRUCTION COMPLETED and MULTI_INSTANCE CONDITION_FULFILLED: the completion condition of a scope is
//! fulfilled. It stays so until the scope ends.

use super::ApplierContext;

pub fn apply_completed(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    let state = &mut *context.state;
    state.fulfilled_scopes.insert(&mut state.undo, key);
}
