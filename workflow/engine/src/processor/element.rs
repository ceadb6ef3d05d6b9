//! PROCESS_INSTANCE ACTIVATE_ELEMENT, COMPLETE_ELEMENT, COMPLETE_EXECUTION_LISTENER, TERMINATE_ELEMENT: checks whether
//! the transition of an element instance is allowed, then calls the behavior of the element.

use std::sync::Arc;

use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::RejectionType;
use tidemill_record::value::ProcessInstanceValue;

use super::decode;
use crate::behavior::{events, joins, transitions};
use crate::bpmn;
use crate::context::{Context, Outcome, Rejected};
use crate::definition::Definition;
use crate::instance::{Instance, Target, with_row};
use crate::state::{ElementRow, ElementState};

/// ACTIVATE_ELEMENT
pub fn activate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let (definition, target) = find_target(context, body)?;
    let has_key = context.header.key >= 0;
    let instance = target.instance(&definition, context.header.key);
    if let Err(reason) = check_activation(context, &instance) {
        // This join may have blocked another one.
        context.changed_scopes.push(instance.flow_scope_key);
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    // A process instance is always activated, because its variables exist already.
    if let Some(reason) = outer_termination_error(context, instance.flow_scope_key) {
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let instance = if has_key { instance } else { Instance { key: context.next_key(), ..instance } };
    let caller = instance.caller.element_instance_key;
    if caller >= 0 && !context.state.has_element(caller) {
        // The call activity has ended in the meantime. The instance still has to be terminated, because its variables
        // exist already.
        transitions::activating(context, &instance);
        transitions::terminating(context, &instance);
        bpmn::terminate_at_once(context, &instance);
        return Ok(());
    }
    if instance.element.is_inclusive_join() && !has_key {
        transitions::activating_join(context, &instance);
    }
    bpmn::activate(context, &instance);
    Ok(())
}

/// What the current command activates. It is read from the command if the batch did not write it.
fn find_target(
    context: &mut Context<'_, '_, '_>,
    body: &[u8],
) -> Result<(Arc<Definition>, Target), Rejected> {
    if let Some(target) = context.target
        && let Some(definition) = context.definition(target.process_definition_key)
    {
        return Ok((definition, target));
    }
    let value: ProcessInstanceValue<'_> = decode(context, body)?;
    if let Some(definition) = context.definition(value.process_definition_key)
        && let Some(index) = definition.find(&value)
    {
        let target = (&Instance::from_value(&definition, index, context.header.key, &value)).into();
        return Ok((definition, target));
    }
    let reason =
        format!("Expected to activate element '{}', but no such element was found", value.element_id);
    let rejected = context.reject(RejectionType::NotFound, &reason, body);
    Err(rejected.expect_err("a rejection was written"))
}

/// An element can only be activated in an active scope. A parallel gateway also needs a token on each incoming flow.
fn check_activation(context: &Context<'_, '_, '_>, instance: &Instance<'_>) -> Result<(), String> {
    let (definition, element) = (instance.definition, instance.element);
    let index = element.index;
    if element.element_type == ElementType::Process {
        return Ok(());
    }
    let scope_key = instance.flow_scope_key;
    let Some(scope) = context.state.element(scope_key) else {
        return Err(format!(
            "Expected flow scope instance with key '{scope_key}' to be present in state but not found."
        ));
    };
    if scope.element_state() != ElementState::Activated {
        let state = scope.element_state().name();
        return Err(format!(
            "Expected flow scope instance to be in state 'ELEMENT_ACTIVATED' but was '{state}'."
        ));
    }
    if let Some(reason) = interruption_error(definition, &scope, index) {
        return Err(reason);
    }
    if !context.state.fulfilled_scopes.is_empty()
        && definition.element(element.scope).multi_instance.is_some()
        && context.state.fulfilled_scopes.contains(&scope_key)
    {
        return Err(format!(
            "Expected to activate an item of '{}', but its completion condition is fulfilled.",
            element.id
        ));
    }
    // Commands with a key come from a modification by a client or from a broker of an older version. They are not
    // checked.
    if element.is_inclusive_join()
        && context.header.key < 0
        && !joins::ready_joins(context, definition, scope_key).contains(&index)
    {
        return Err(format!(
            "Expected to be able to activate inclusive gateway '{}', \
             but it has no token, or others can still come to it.",
            element.id
        ));
    }
    if element.element_type == ElementType::ParallelGateway {
        let taken = |flow: &ElementIndex| context.state.taken_flows.contains(&(scope_key, index.0, flow.0));
        // An instance can start at the gateway without tokens. A gateway that waits for an execution listener has used
        // its tokens already.
        let started_here = element.incoming.iter().all(|flow| !taken(flow))
            && scope.active_flows == 0
            && !context.state.has_instance_of(scope_key, index);
        if !started_here && !element.incoming.iter().all(taken) {
            return Err(format!(
                "Expected to be able to activate parallel gateway '{}', \
                 but not all sequence flows have been taken.",
                element.id
            ));
        }
    }
    Ok(())
}

/// The error for an element whose flow scope is inside a terminating scope or call activity. The termination of a large
/// instance takes many batches to reach its innermost elements, which must not start new work meanwhile.
#[inline]
fn outer_termination_error(context: &Context<'_, '_, '_>, flow_scope_key: i64) -> Option<String> {
    // A termination that outlasts its batch has leftover commands.
    if !context.buffers.has_terminations
        && (context.state.pending.is_empty() || !context.backlog.may_terminate(context.state))
        && context.state.interrupted_instances.is_empty()
    {
        return None;
    }
    let mut key = flow_scope_key;
    while key >= 0 {
        let row = context.state.element(key)?;
        if row.element_state() == ElementState::Terminating || context.state.is_interrupted(key) {
            return Some(format!(
                "Expected all enclosing element instances to be active, but '{key}' is terminating."
            ));
        }
        key = row.parent_key();
    }
    None
}

/// The error for an element in an interrupted scope, unless it is the element that has interrupted the scope.
fn interruption_error(definition: &Definition, scope: &ElementRow, index: ElementIndex) -> Option<String> {
    let by = Some(scope.interrupted_by).filter(|by| *by >= 0 && *by != index.0 as i32)?;
    let by = &definition.element(ElementIndex(by as u32)).id;
    Some(format!(
        "Expected flow scope instance to be not interrupted but was interrupted by an event with id '{by}'."
    ))
}

/// COMPLETE_ELEMENT
pub fn complete(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(row) = context.state.element(key) else { return reject_missing(context, body) };
    if row.element_state() != ElementState::Activated {
        return reject_state(context, body, "'ELEMENT_ACTIVATED'", row.element_state());
    }
    if row.child_count > 0 || row.active_flows > 0 {
        // The element instance had no children when this command was written. When the new children have completed,
        // another command will complete it.
        let reason =
            format!("Expected element instance with key '{key}' to have nothing at work inside, but it has.");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    if let Some(reason) = scope_error(context, &row) {
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let mut is_interrupted = false;
    with_row(context, key, &row, |context, instance| {
        is_interrupted = events::is_interrupted(context.state, instance);
        if !is_interrupted {
            bpmn::complete(context, instance);
        }
    });
    if is_interrupted {
        let reason = format!(
            "Expected to complete element instance with key '{key}', but an event has interrupted it."
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    Ok(())
}

/// COMPLETE_EXECUTION_LISTENER
pub fn complete_listener(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(row) = context.state.element(key) else { return reject_missing(context, body) };
    if !matches!(row.element_state(), ElementState::Activating | ElementState::Completing) {
        let expected = "one of '[ELEMENT_ACTIVATING, ELEMENT_COMPLETING]'";
        return reject_state(context, body, expected, row.element_state());
    }
    if let Some(reason) = scope_error(context, &row) {
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    with_row(context, key, &row, bpmn::listener_completed);
    Ok(())
}

/// The error for an element instance whose flow scope is not active or interrupted.
fn scope_error(context: &mut Context<'_, '_, '_>, row: &ElementRow) -> Option<String> {
    let scope = context.state.element(row.flow_scope_key)?;
    let state = scope.element_state();
    if state != ElementState::Activated {
        let state = state.name();
        return Some(format!(
            "Expected flow scope instance to be in state 'ELEMENT_ACTIVATED' but was '{state}'."
        ));
    }
    if scope.interrupted_by < 0 {
        return outer_termination_error(context, row.flow_scope_key);
    }
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    interruption_error(&definition, &scope, ElementIndex(row.element_index as u32))
}

/// TERMINATE_ELEMENT
pub fn terminate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(row) = context.state.element(key) else { return reject_missing(context, body) };
    if row.element_state() == ElementState::Terminating {
        let expected = "one of '[ELEMENT_ACTIVATING, ELEMENT_ACTIVATED, ELEMENT_COMPLETING]'";
        return reject_state(context, body, expected, row.element_state());
    }
    with_row(context, key, &row, bpmn::terminate);
    Ok(())
}

fn reject_missing(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let reason = format!("Expected element instance with key '{key}' to be present in state but not found.");
    context.reject(RejectionType::InvalidState, &reason, body)
}

fn reject_state(
    context: &mut Context<'_, '_, '_>,
    body: &[u8],
    expected: &str,
    found: ElementState,
) -> Outcome {
    let reason = format!("Expected element instance to be in state {expected} but was '{}'.", found.name());
    context.reject(RejectionType::InvalidState, &reason, body)
}
