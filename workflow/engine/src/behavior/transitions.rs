//! State transitions of element instances, and their consequences.

use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::ProcessInstanceIntent as Intent;

use super::runtime_instructions;
use super::{ad_hoc, ad_hoc_flows, compensations, event_sub_processes, events, incidents, joins, waiting};
use crate::bpmn;
use crate::context::Context;
use crate::inbox::release;
use crate::instance::{Instance, with_row};
use crate::state::ElementState;

fn write_event(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, intent: Intent) {
    write_event_version(context, instance, intent, 1);
}

fn write_event_version(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    intent: Intent,
    version: u16,
) {
    context.element_event(instance, intent, version);
    joins::record_change(context, instance);
}

/// Writes ELEMENT_ACTIVATING.
pub fn activating(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let scope = instance.definition.element(instance.element.scope);
    // Version 1 does not count compensation handlers in a multi-instance body.
    let is_v2 = instance.element.is_for_compensation && scope.element_type == ElementType::MultiInstanceBody;
    let version = if is_v2 { 2 } else { 1 };
    write_event_version(context, instance, Intent::ElementActivating, version);
}

/// Writes ELEMENT_ACTIVATING for an inclusive gateway that consumes all of its tokens.
pub fn activating_join(context: &mut Context<'_, '_, '_>, gateway: &Instance<'_>) {
    write_event_version(context, gateway, Intent::ElementActivating, 2);
}

/// Writes ELEMENT_ACTIVATED.
pub fn activated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    write_event(context, instance, Intent::ElementActivated);
}

/// Writes ELEMENT_COMPLETING.
pub fn completing(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    write_event(context, instance, Intent::ElementCompleting);
}

/// Writes ELEMENT_COMPLETED.
pub fn completed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    leave_order(context, instance);
    context.element_end_event(instance, Intent::ElementCompleted);
    runtime_instructions::element_ended(context, instance);
}

/// The deferrals of a process instance end with it, and its callers and their called instances may have waited for them.
#[inline]
fn leave_order(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if instance.flow_scope_key < 0 && context.state.first_deferral(instance.key).is_some() {
        release::leave_order(context, instance.key);
    }
}

/// Writes ELEMENT_TERMINATING.
pub fn terminating(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    write_event(context, instance, Intent::ElementTerminating);
    context.buffers.has_terminations = true;
    if instance.flow_scope_key < 0 {
        // Paused commands of the instance can be rejected now.
        context.backlog.resume(instance.key);
        if context.state.is_suspended(instance.key) {
            // The termination may have to wait for listeners.
            release::resume(context, instance);
        }
    }
}

/// Writes ELEMENT_TERMINATED.
pub fn terminated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    leave_order(context, instance);
    context.element_end_event(instance, Intent::ElementTerminated);
    runtime_instructions::element_ended(context, instance);
}

/// Writes ELEMENT_MIGRATED for an element instance that now belongs to another definition.
pub fn migrated(context: &mut Context<'_, '_, '_>, source: &Instance<'_>, instance: &Instance<'_>) {
    // Messages are correlated once for each process id, so the instance has to remember its old one.
    let has_new_id = instance.flow_scope_key < 0 && source.element.id != instance.element.id;
    let has_messages = || source.definition.process.elements.iter().any(|element| element.message.is_some());
    let version = if has_new_id && has_messages() { 2 } else { 1 };
    context.element_event(instance, Intent::ElementMigrated, version);
}

/// Writes a command to activate an element. If the instance has no key (-1), it is generated at activation.
pub fn request_activation(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_command(instance, Intent::ActivateElement);
}

/// Writes a command to complete an element instance.
pub fn request_completion(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_command(instance, Intent::CompleteElement);
}

/// Writes a command to continue after an execution listener.
pub fn request_listener_completion(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_command(instance, Intent::CompleteExecutionListener);
}

/// Writes a command to terminate an element instance.
pub fn request_termination(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    context.element_command(instance, Intent::TerminateElement);
}

/// Requests the activation of a scope's none start event.
pub fn activate_start_event(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) {
    let start =
        scope.element.start_event.expect("a scope that is activated by a token has a none start event");
    request_activation(context, &Instance { flow_scope_key: scope.key, ..scope.sibling(start, -1) });
}

/// Takes all outgoing flows in reverse document order, or ends the path if there are none.
pub fn take_outgoing_flows(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    for flow in instance.element.outgoing.iter().rev() {
        take_flow(context, instance, *flow);
    }
    if instance.element.outgoing.is_empty() {
        path_completed(context, instance.flow_scope_key);
    }
}

/// Takes a flow and requests the activation of its target. At a joining inclusive gateway the token waits instead.
pub fn take_flow(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, flow: ElementIndex) {
    if context.state.is_interrupted(instance.process_instance_key) {
        return;
    }
    let own_scope_key = instance.flow_scope_key;
    let instance = match instance.definition.has_ad_hoc {
        true => &Instance {
            flow_scope_key: ad_hoc_flows::joining_scope(context.state, instance, flow),
            ..*instance
        },
        false => instance,
    };
    let taken = instance.sibling(flow, context.next_key());
    flow_taken(context, &taken);
    let target = instance.definition.process.flow(flow).target;
    if !instance.definition.element(target).is_inclusive_join() {
        let target = instance.sibling(target, context.next_key());
        request_activation(context, &target);
    }
    if instance.flow_scope_key != own_scope_key {
        ad_hoc::token_left_flow(context, instance, own_scope_key);
    }
}

/// Writes SEQUENCE_FLOW_TAKEN without activating the target.
pub fn flow_taken(context: &mut Context<'_, '_, '_>, flow: &Instance<'_>) {
    assert_eq!(flow.element.element_type, ElementType::SequenceFlow);
    let target = flow.definition.process.flow(flow.element.index).target;
    let is_v2 = flow.definition.element(target).is_inclusive_join();
    write_event_version(context, flow, Intent::SequenceFlowTaken, if is_v2 { 2 } else { 1 });
}

/// Writes SEQUENCE_FLOW_DELETED, which removes a token that waits at the flow's target.
pub fn flow_deleted(context: &mut Context<'_, '_, '_>, flow: &Instance<'_>) {
    assert_eq!(flow.element.element_type, ElementType::SequenceFlow);
    write_event(context, flow, Intent::SequenceFlowDeleted);
}

/// A path in a scope ended. Completes the scope if it was the last one.
pub fn path_completed(context: &mut Context<'_, '_, '_>, scope_key: i64) {
    let Some(scope) = context.state.element(scope_key) else { return };
    if scope.element_state() != ElementState::Activated || scope.child_count > 0 {
        return;
    }
    if scope.active_flows == 0 {
        with_row(context, scope_key, &scope, |context, scope| {
            if scope.element.ad_hoc.is_none() || !ad_hoc::remains_active(context, scope) {
                request_completion(context, scope);
            }
        });
    } else if scope.interrupted_by >= 0 {
        event_sub_processes::children_ended(context, scope_key);
    }
}

/// Terminates an element instance without children, with its subscriptions and incidents.
pub fn terminate_leaf(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    waiting::unsubscribe(context, instance);
    // Start events and throw events are terminated before their incidents are resolved, as in Zeebe.
    if !matches!(instance.element.element_type, ElementType::StartEvent | ElementType::IntermediateThrowEvent)
    {
        incidents::resolve_of(context, instance);
    }
    finish_termination(context, instance);
}

/// Writes ELEMENT_TERMINATED and continues with the interrupting boundary event, or with the end of the path.
pub fn finish_termination(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if end_terminated(context, instance) {
        path_terminated(context, instance.flow_scope_key);
    }
}

/// Writes ELEMENT_TERMINATED. Returns whether the path has ended, because no boundary event continues it.
fn end_terminated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> bool {
    compensations::throw_event_terminated(context, instance);
    let goes_on = context
        .state
        .element(instance.flow_scope_key)
        .is_some_and(|scope| scope.element_state() == ElementState::Activated && scope.interrupted_by < 0);
    let trigger = if goes_on { events::take_boundary_trigger(context, instance) } else { None };
    terminated(context, instance);
    incidents::resolve_of(context, instance);
    let Some(trigger) = trigger.filter(|_| !context.state.is_interrupted(instance.process_instance_key))
    else {
        return true;
    };
    events::activate_triggered_event(context, instance, trigger);
    false
}

/// A child of a scope was terminated. Ends the terminating scopes around it that are now empty, up to the process
/// instance. Completes an active scope that has nothing left to do.
pub fn path_terminated(context: &mut Context<'_, '_, '_>, mut scope_key: i64) {
    while let Some(scope) = context.state.element(scope_key) {
        let mut has_ended = false;
        match scope.element_state() {
            ElementState::Terminating if scope.child_count == 0 && scope.flow_scope_key < 0 => {
                with_row(context, scope_key, &scope, bpmn::continue_canceling);
            }
            ElementState::Terminating if scope.child_count == 0 => {
                with_row(context, scope_key, &scope, |context, scope| {
                    has_ended = end_terminated(context, scope)
                });
            }
            ElementState::Activated => path_completed(context, scope_key),
            _ => {}
        }
        if !has_ended {
            return;
        }
        scope_key = scope.flow_scope_key;
    }
}
