//! PROCESS_INSTANCE_BATCH: terminates the children of a scope, activates the instances of a multi-instance body, or triggers or
//! deletes compensation subscriptions, a limited number at a time. A continuation has the key of the element instance.

use tidemill_model::ElementType;
use tidemill_record::value::ProcessInstanceBatchValue;
use tidemill_record::{ProcessInstanceBatchIntent, RejectionType, ValueType};

use super::decode;
use crate::behavior::compensation_walk::Walk;
use crate::behavior::{events, multi_instance, transitions};
use crate::context::{Context, Outcome};
use crate::instance::{Instance, with_instance, with_row};
use crate::state::ElementState;

/// Processes TERMINATE. For a call activity, it means that the called instance has ended.
pub fn terminate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceBatchValue<'_> = decode(context, body)?;
    let scope_key = value.batch_element_instance_key;
    let mut is_caller = false;
    if let Some(row) =
        context.state.element(scope_key).filter(|row| row.element_state() == ElementState::Terminating)
    {
        with_row(context, scope_key, &row, |context, scope| {
            is_caller = scope.element.element_type == ElementType::CallActivity;
            if is_caller {
                transitions::finish_termination(context, scope);
            }
        });
    }
    if is_caller {
        return Ok(());
    }
    let mut from = value.index.max(0);
    for _ in 0..context.config.work.terminations_per_command {
        let Some(child) = context.state.child_from(scope_key, from) else { return Ok(()) };
        with_instance(context, child, transitions::request_termination);
        from = child + 1;
    }
    if context.state.child_from(scope_key, from).is_some() {
        let rest = ProcessInstanceBatchValue { index: from, ..value };
        context.command(
            scope_key,
            ValueType::ProcessInstanceBatch,
            ProcessInstanceBatchIntent::Terminate,
            &rest,
        );
    }
    Ok(())
}

/// Processes ACTIVATE. The index is the number of instances that are still to be activated.
pub fn activate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceBatchValue<'_> = decode(context, body)?;
    let scope_key = value.batch_element_instance_key;
    let row = context.state.element(scope_key);
    let Some(row) = row.filter(|row| {
        row.element_state() == ElementState::Activated && !context.state.fulfilled_scopes.contains(&scope_key)
    }) else {
        let reason =
            format!("Expected to activate instances of element instance '{scope_key}', but it is not active");
        return context.reject(RejectionType::InvalidState, &reason, body);
    };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let scope = Instance::from_row(&definition, scope_key, &row);
    let count = value.index.clamp(0, context.config.work.activations_per_command as i64);
    (0..count).for_each(|_| multi_instance::activate(context, &scope));
    if value.index > count {
        let rest = ProcessInstanceBatchValue { index: value.index - count, ..value };
        context.command(
            scope_key,
            ValueType::ProcessInstanceBatch,
            ProcessInstanceBatchIntent::Activate,
            &rest,
        );
    }
    Ok(())
}

/// Processes COMPENSATE.
pub fn compensate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceBatchValue<'_> = decode(context, body)?;
    let key = value.batch_element_instance_key;
    if !events::can_trigger(context, key) {
        let reason = format!(
            "Expected to continue the compensation of element instance '{key}', but it is not active"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    with_instance(context, key, |context, thrower| {
        Walk::resume(value.process_instance_key, value.cursor).trigger(context, thrower)
    });
    Ok(())
}

/// Processes DISCARD. The element instance may have ended.
pub fn discard(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceBatchValue<'_> = decode(context, body)?;
    Walk::resume(value.process_instance_key, value.cursor).delete(context, value.batch_element_instance_key);
    Ok(())
}
