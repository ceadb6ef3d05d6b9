//! Termination of the elements in a scope.

use tidemill_record::value::ProcessInstanceBatchValue;
use tidemill_record::{ProcessInstanceBatchIntent, ValueType};

use super::transitions;
use crate::context::Context;
use crate::instance::{Instance, with_instance};

/// Requests the termination of all children of a scope. Returns false if there are none.
pub fn terminate_children(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) -> bool {
    if context.state.child_from(scope.key, i64::MIN).is_none() {
        return false;
    }
    let key = context.next_key();
    request_terminations(context, scope, key);
    true
}

/// Writes a command that terminates the children. It is a continuation if it has the key of the scope.
pub fn request_terminations(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>, key: i64) {
    let value = ProcessInstanceBatchValue {
        process_instance_key: scope.process_instance_key,
        batch_element_instance_key: scope.key,
        ..ProcessInstanceBatchValue::default()
    };
    context.command(key, ValueType::ProcessInstanceBatch, ProcessInstanceBatchIntent::Terminate, &value);
}

/// Like [`terminate_children`], but the current command or its continuation writes a command for each child.
pub fn terminate_each_child(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) -> bool {
    let count =
        context.state.element(scope.key).expect("the caller checked that the scope exists").child_count;
    if count as usize > context.config.work.terminations_per_command {
        request_terminations(context, scope, scope.key);
        return true;
    }
    let mut from = i64::MIN;
    while let Some(child) = context.state.child_from(scope.key, from) {
        with_instance(context, child, transitions::request_termination);
        from = child + 1;
    }
    from > i64::MIN
}
