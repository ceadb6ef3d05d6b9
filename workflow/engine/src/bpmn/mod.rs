//! The life cycle of element instances, with one file for each element type.
//!
//! A step can fail because of the model or its variables. The failure creates an incident. Resolving the incident
//! repeats that step, but not the output mappings or the listeners of another step.
//!
//! ```text
//! activating ─▶ inputs  ─▶ start listeners ─▶ begin  ─▶ activated ─▶ ...
//! completing ─▶ outputs ─▶ end listeners   ─▶ finish ─▶ completed
//! ```

mod ad_hoc_sub_process;
mod business_rule_task;
mod call_activity;
mod catch_event;
mod end_event;
mod event_based_gateway;
mod exclusive_gateway;
mod inclusive_gateway;
mod manual_task;
mod multi_instance_body;
mod parallel_gateway;
mod process;
mod script_task;
mod service_task;
mod start_event;
mod sub_process;
mod throw_event;
mod user_task;

use tidemill_model::{Element, ElementType, EventType};
use tidemill_record::ErrorType;

use crate::behavior::listeners::{self, ListenerPhase};
use crate::behavior::{
    activities, ad_hoc, compensations, incidents, jobs, multi_instance, transitions, user_tasks, variables,
    waiting,
};
use crate::context::Context;
use crate::failure::Failure;
use crate::instance::{Instance, StepResult};
use crate::state::ElementState;

/// Whether an element is a message throw event. It creates a job, whose worker publishes the message.
fn throws_message(element: &Element) -> bool {
    element.event_type == EventType::Message
        && matches!(element.element_type, ElementType::IntermediateThrowEvent | ElementType::EndEvent)
}

/// Activates an element instance.
pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if !context.state.has_element(instance.key) {
        transitions::activating(context, instance);
    }
    let step = initialize_variables(context, instance)
        .and_then(|()| continue_with_listeners(context, instance, ListenerPhase::Start));
    incidents::raise(context, instance, step);
}

/// Continues the activation of an element instance whose incident was resolved.
///
/// Input mappings that have succeeded are applied again, so that a correction of their sources takes effect. That is not
/// done if it would undo the work of a listener, or apply a mapping to its own result.
pub fn retry_activation(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, error_type: ErrorType) {
    let inputs = &instance.definition.program(instance.element.index).inputs;
    let has_variables =
        error_type != ErrorType::IoMappingError && multi_instance::is_initialized(context, instance);
    let keeps_variables = context.state.listener_indexes.contains(&instance.key)
        || has_variables && inputs.as_ref().is_some_and(|inputs| !inputs.is_idempotent());
    if !keeps_variables {
        return activate(context, instance);
    }
    let step = continue_with_listeners(context, instance, ListenerPhase::Start);
    incidents::raise(context, instance, step);
}

/// Completes an active element instance.
pub fn complete(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if !context.state.element_incidents.is_empty() {
        // A condition or a timer cycle that has failed no longer matters.
        incidents::resolve_of(context, instance);
    }
    transitions::completing(context, instance);
    continue_with_outputs(context, instance);
}

/// Continues the completion of an element instance whose incident was resolved.
pub fn retry_completion(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, error_type: ErrorType) {
    if error_type == ErrorType::IoMappingError {
        return continue_with_outputs(context, instance);
    }
    let step = continue_with_listeners(context, instance, ListenerPhase::End);
    incidents::raise(context, instance, step);
}

fn continue_with_outputs(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let step = apply_outputs(context, instance)
        .and_then(|()| continue_with_listeners(context, instance, ListenerPhase::End));
    incidents::raise(context, instance, step);
}

/// The job of an execution listener completed.
pub fn listener_completed(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let row = context.state.element(instance.key).expect("the guard checked that the instance exists");
    let is_new = row.element_state() == ElementState::Activating;
    let phase = if is_new { ListenerPhase::Start } else { ListenerPhase::End };
    listeners::merge_variables(context, instance, phase);
    let step = continue_with_listeners(context, instance, phase);
    incidents::raise(context, instance, step);
}

/// Calls the next cancel listener of a terminating process instance whose elements have ended, or ends the instance.
pub fn continue_canceling(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let step = continue_with_listeners(context, instance, ListenerPhase::Cancel);
    incidents::raise(context, instance, step);
}

/// Ends a terminating process instance whose elements have ended, without its remaining cancel listeners.
pub fn skip_cancel_listeners(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    jobs::cancel_of(context, instance);
    incidents::resolve_of(context, instance);
    sub_process::process_terminated(context, instance);
}

/// The job of a cancel listener completed with these variables.
pub fn cancel_listener_completed(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    document: &[u8],
) {
    variables::merge_local(context, &instance.into(), instance.key, document);
    continue_canceling(context, instance);
}

/// Creates the job of the next listener. After the last one the element itself starts or completes.
fn continue_with_listeners(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    phase: ListenerPhase,
) -> StepResult {
    if listeners::create_next_job(context, instance, phase)? {
        return Ok(());
    }
    match phase {
        ListenerPhase::Start => begin(context, instance),
        ListenerPhase::End => finish(context, instance),
        ListenerPhase::Cancel => {
            sub_process::process_terminated(context, instance);
            Ok(())
        }
    }
}

/// Sets the local variables of an element instance.
fn initialize_variables(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    if instance.element.is_for_compensation {
        compensations::restore_variables(context, instance);
    }
    multi_instance::initialize_instance(context, instance)?;
    match instance.element.element_type {
        ElementType::ServiceTask
        | ElementType::SendTask
        | ElementType::UserTask
        | ElementType::ScriptTask
        | ElementType::BusinessRuleTask
        | ElementType::ReceiveTask
        | ElementType::CallActivity
        | ElementType::SubProcess
        | ElementType::EventSubProcess
        | ElementType::IntermediateCatchEvent => variables::apply_inputs(context, instance),
        ElementType::AdHocSubProcess => {
            variables::apply_inputs(context, instance).map(|()| ad_hoc::initialize(context, instance))
        }
        _ if throws_message(instance.element) => variables::apply_inputs(context, instance),
        // Input mappings of other elements are ignored.
        _ => Ok(()),
    }
}

fn begin(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    match instance.element.element_type {
        _ if throws_message(instance.element) => service_task::activate(context, instance),
        ElementType::Process => process::activate(context, instance),
        ElementType::SubProcess | ElementType::EventSubProcess => sub_process::activate(context, instance),
        ElementType::MultiInstanceBody => multi_instance_body::activate(context, instance),
        ElementType::AdHocSubProcess => ad_hoc_sub_process::activate(context, instance),
        ElementType::CallActivity => call_activity::activate(context, instance),
        ElementType::StartEvent => start_event::activate(context, instance),
        ElementType::Task | ElementType::ManualTask => manual_task::activate(context, instance),
        ElementType::IntermediateThrowEvent => throw_event::activate(context, instance),
        ElementType::EndEvent => end_event::activate(context, instance),
        ElementType::ServiceTask | ElementType::SendTask => service_task::activate(context, instance),
        ElementType::UserTask => user_task::activate(context, instance),
        ElementType::ScriptTask => script_task::activate(context, instance),
        ElementType::BusinessRuleTask => business_rule_task::activate(context, instance),
        ElementType::ExclusiveGateway => exclusive_gateway::activate(context, instance),
        ElementType::InclusiveGateway => inclusive_gateway::activate(context, instance),
        ElementType::ParallelGateway => parallel_gateway::activate(context, instance),
        ElementType::EventBasedGateway => event_based_gateway::activate(context, instance),
        ElementType::IntermediateCatchEvent | ElementType::ReceiveTask => {
            catch_event::activate(context, instance)
        }
        // As in Zeebe, a deployment refuses such a flow only if the event lists it as `incoming`.
        ElementType::BoundaryEvent => Err(Failure::new(
            ErrorType::ConditionError,
            "A boundary event cannot have an incoming sequence flow".to_owned(),
        )),
        other => panic!("element type {} is refused at deployment, or begins by an event", other.name()),
    }
}

/// Propagates variables to the enclosing scope and deletes subscriptions.
fn apply_outputs(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    match instance.element.element_type {
        // These elements propagate their variables on completion.
        ElementType::MultiInstanceBody | ElementType::EventBasedGateway => return Ok(()),
        // Output mappings of these tasks are ignored, and they have no subscriptions.
        ElementType::Task | ElementType::ManualTask => return Ok(()),
        ElementType::EndEvent if instance.element.event_type == EventType::Terminate => return Ok(()),
        ElementType::Process => {
            waiting::unsubscribe(context, instance);
            compensations::delete_in_scope(context, instance);
            return Ok(());
        }
        ElementType::AdHocSubProcess => {
            ad_hoc::propagate_output(context, instance);
            variables::apply_outputs(context, instance)?;
        }
        _ => variables::apply_outputs(context, instance)?,
    }
    waiting::unsubscribe(context, instance);
    Ok(())
}

fn finish(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    match instance.element.element_type {
        ElementType::Process => process::complete(context, instance),
        ElementType::MultiInstanceBody => multi_instance_body::complete(context, instance),
        ElementType::StartEvent => start_event::complete(context, instance),
        ElementType::EndEvent => end_event::complete(context, instance),
        ElementType::EventBasedGateway => event_based_gateway::complete(context, instance),
        ElementType::IntermediateThrowEvent
        | ElementType::IntermediateCatchEvent
        | ElementType::BoundaryEvent => throw_event::complete(context, instance),
        ElementType::AdHocSubProcessInnerInstance | ElementType::EventSubProcess
            if instance.definition.element(instance.element.scope).ad_hoc.is_some() =>
        {
            ad_hoc::complete_flow(context, instance)
        }
        _ => activities::complete(context, instance),
    }
}

/// Terminates an element instance.
pub fn terminate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    transitions::terminating(context, instance);
    jobs::cancel_of(context, instance);
    if user_tasks::cancel_with_listeners(context, instance) {
        return;
    }
    match instance.element.element_type {
        _ if instance.element.element_type.is_scope() => sub_process::terminate(context, instance),
        ElementType::CallActivity => call_activity::terminate(context, instance),
        _ => transitions::terminate_leaf(context, instance),
    }
}

/// A called process instance was terminated.
pub fn called_terminated(context: &mut Context<'_, '_, '_>, caller: &Instance<'_>) {
    call_activity::called_terminated(context, caller);
}

/// Finishes the termination of an instance without any consequences for its enclosing scope.
pub fn terminate_at_once(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if instance.flow_scope_key >= 0 {
        transitions::terminated(context, instance);
    } else {
        sub_process::end_process(context, instance, transitions::terminated);
    }
}
