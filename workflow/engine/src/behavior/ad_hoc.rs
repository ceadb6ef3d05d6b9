//! Ad-hoc sub-processes. Each activation of an element starts an *inner flow* in a scope of its own, the inner instance.
//! The end of an inner flow or of an event sub-process adds to the output collection. It then creates a new job for the
//! worker or evaluates the completion condition.

use tidemill_model::graph::AdHoc;
use tidemill_model::{Element, ElementType};
use tidemill_record::value::{AdHocSubProcessInstructionValue, JobValue};
use tidemill_record::{
    AdHocSubProcessInstructionIntent, Document, ErrorType, JobKind, List, RejectionType, ValueType,
};

use super::jobs::{self, JobProperties};
use super::lists::{self, EMPTY_LIST};
use super::{incidents, scopes, transitions, variables};
use crate::context::Context;
use crate::definition::{AdHocProgram, Definition};
use crate::expression;
use crate::failure::Failure;
use crate::instance::{Instance, with_instance};
use crate::limits::{AD_HOC_ACTIVATIONS_MAX, AD_HOC_FLOWS_MAX, AD_HOC_OUTPUT_BYTES_MAX};
use crate::state::ElementState;

/// The local variable that describes the activatable elements.
const ELEMENTS_VARIABLE: &str = "adHocSubProcessElements";

/// The type of a rejection and its cause, as a clause that follows "but".
pub type Invalid = (RejectionType, String);

fn model<'d>(sub_process: &Instance<'d>) -> &'d AdHoc {
    sub_process.element.ad_hoc.as_deref().expect("the element is an ad-hoc sub-process")
}

/// The expressions of an ad-hoc sub-process.
pub fn program<'d>(sub_process: &Instance<'d>) -> &'d AdHocProgram {
    sub_process
        .definition
        .program(sub_process.element.index)
        .ad_hoc
        .as_deref()
        .expect("compiled with the element")
}

/// Creates the local variables of an ad-hoc sub-process. Does nothing for other elements.
pub fn initialize(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    describe_elements(context, instance);
    if let Some(name) = instance.element.ad_hoc.as_ref().and_then(|model| model.output_collection.as_ref()) {
        variables::set(context, &instance.into(), instance.key, name, EMPTY_LIST);
    }
}

/// Sets `adHocSubProcessElements` of an ad-hoc sub-process. Does nothing for other elements.
pub fn describe_elements(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if let Some(model) = &instance.element.ad_hoc {
        variables::set(context, &instance.into(), instance.key, ELEMENTS_VARIABLE, &model.elements_variable);
    }
}

/// Propagates the output collection of a completing sub-process to the enclosing scope.
pub fn propagate_output(context: &mut Context<'_, '_, '_>, sub_process: &Instance<'_>) {
    if let Some(name) = &model(sub_process).output_collection {
        variables::merge_local_up(context, sub_process, name);
    }
}

/// Evaluates the properties of the next job; `None` if the sub-process has no worker.
pub fn evaluate_job(
    context: &mut Context<'_, '_, '_>,
    sub_process: &Instance<'_>,
) -> Result<Option<JobProperties>, Failure> {
    let job = sub_process.definition.program(sub_process.element.index).job.as_ref();
    job.map(|job| jobs::evaluate(context, job, sub_process.key)).transpose()
}

/// Creates the job of a sub-process and cancels the previous one.
pub fn replace_job(
    context: &mut Context<'_, '_, '_>,
    sub_process: &Instance<'_>,
    properties: &JobProperties,
) {
    jobs::cancel_of(context, sub_process);
    let program = sub_process.definition.program(sub_process.element.index).job.as_ref();
    let job = JobValue {
        job_kind: JobKind::AdHocSubProcess,
        custom_headers: Document(&sub_process.element.task_headers.message_pack),
        ..JobValue::default()
    };
    jobs::create(
        context,
        sub_process,
        program.expect("the properties are those of its job"),
        properties,
        job,
    );
}

/// Whether the activation of an element starts a new inner flow of an ad-hoc sub-process.
pub fn starts_flow(definition: &Definition, element: &Element) -> bool {
    definition.element(element.scope).element_type == ElementType::AdHocSubProcessInnerInstance
        && element.can_start_ad_hoc_flow()
}

/// Checks that these elements can be activated in addition to `active_count` inner flows.
pub fn check_activations<'i>(
    sub_process: &Instance<'_>,
    ids: impl Iterator<Item = &'i str>,
    active_count: usize,
) -> Result<(), Invalid> {
    let (inner_instance, mut count) = (model(sub_process).inner_instance, 0);
    for id in ids {
        count += 1;
        if count > AD_HOC_ACTIVATIONS_MAX {
            let cause = format!("at most {AD_HOC_ACTIVATIONS_MAX} elements can be activated at once.");
            return Err((RejectionType::InvalidArgument, cause));
        }
        let element = sub_process.definition.process.find(id);
        if !element.is_some_and(|element| element.scope == inner_instance && element.can_start_ad_hoc_flow())
        {
            let cause = format!(
                "ad-hoc sub-process '{}' has no element '{}' that can be activated. Such an element is directly inside \
                 the sub-process and has no incoming sequence flow.",
                sub_process.element.id,
                incidents::truncated(id)
            );
            return Err((RejectionType::NotFound, cause));
        }
    }
    if count > 0 && active_count + count > AD_HOC_FLOWS_MAX {
        let cause = format!("an ad-hoc sub-process can have at most {AD_HOC_FLOWS_MAX} active inner flows.");
        return Err((RejectionType::InvalidState, cause));
    }
    Ok(())
}

/// Creates an inner instance with these local variables and requests the activation of a validated element in it.
pub fn start_flow(context: &mut Context<'_, '_, '_>, sub_process: &Instance<'_>, id: &str, document: &[u8]) {
    let inner = sub_process.sibling(model(sub_process).inner_instance, context.next_key());
    let inner = Instance { flow_scope_key: sub_process.key, ..inner };
    transitions::activating(context, &inner);
    variables::merge_local(context, &(&inner).into(), inner.key, document);
    transitions::activated(context, &inner);
    let element = sub_process.definition.process.find(id).expect("the caller checked the id");
    let first = Instance { flow_scope_key: inner.key, ..inner.sibling(element.index, context.next_key()) };
    transitions::request_activation(context, &first);
}

/// Checks an instruction from a client or from the result of a job.
pub fn check(
    context: &Context<'_, '_, '_>,
    sub_process: &Instance<'_>,
    instruction: &AdHocSubProcessInstructionValue<'_>,
) -> Result<(), Invalid> {
    let row = context.state.element(sub_process.key).expect("the caller has the instance");
    let is_interrupted = row.interrupted_by >= 0 || context.state.is_interrupted(row.process_instance_key);
    if row.element_state() != ElementState::Activated || is_interrupted {
        let cause = format!("ad-hoc sub-process '{}' is not active.", sub_process.element.id);
        return Err((RejectionType::InvalidState, cause));
    }
    let elements = &instruction.activate_elements;
    if !elements.is_empty() && context.state.fulfilled_scopes.contains(&sub_process.key) {
        let id = &sub_process.element.id;
        let cause = format!("the completion condition of ad-hoc sub-process '{id}' is already fulfilled.");
        return Err((RejectionType::InvalidState, cause));
    }
    if instruction.completion_condition_fulfilled && !elements.is_empty() {
        let cause = "it cannot both activate elements and fulfill the completion condition.";
        return Err((RejectionType::InvalidArgument, cause.to_owned()));
    }
    if !elements.iter().all(|element| element.variables.is_well_formed()) {
        return Err((
            RejectionType::InvalidArgument,
            "the variables of an element are not a document.".to_owned(),
        ));
    }
    let active_count = if instruction.cancel_remaining_instances { 0 } else { row.child_count as usize };
    check_activations(sub_process, elements.iter().map(|element| element.element_id), active_count)
}

/// Executes an instruction that [`check`] has accepted.
pub fn execute(
    context: &mut Context<'_, '_, '_>,
    sub_process: &Instance<'_>,
    instruction: &AdHocSubProcessInstructionValue<'_>,
) {
    if instruction.completion_condition_fulfilled {
        return fulfill(context, sub_process, instruction.cancel_remaining_instances);
    }
    // A batch termination would run later and include the new inner flows.
    let mut from = i64::MIN;
    while instruction.cancel_remaining_instances
        && let Some(child) = context.state.child_from(sub_process.key, from)
    {
        with_instance(context, child, transitions::request_termination);
        from = child + 1;
    }
    for element in instruction.activate_elements.iter() {
        if context.log.overflowed() {
            // The whole command will be rolled back.
            return;
        }
        start_flow(context, sub_process, element.element_id, element.variables.0);
    }
}

/// Records that the completion condition is fulfilled. The sub-process completes when its last child has ended.
fn fulfill(context: &mut Context<'_, '_, '_>, sub_process: &Instance<'_>, cancel_remaining_instances: bool) {
    let value = AdHocSubProcessInstructionValue {
        ad_hoc_sub_process_instance_key: sub_process.key,
        cancel_remaining_instances,
        completion_condition_fulfilled: true,
        process_instance_key: sub_process.process_instance_key,
        ..AdHocSubProcessInstructionValue::default()
    };
    let intent = AdHocSubProcessInstructionIntent::Completed;
    context.event(sub_process.key, ValueType::AdHocSubProcessInstruction, intent, &value);
    if !(cancel_remaining_instances && scopes::terminate_children(context, sub_process)) {
        transitions::path_completed(context, sub_process.key);
    }
}

/// Whether the end of a sub-process is certain, so that neither its worker nor its condition has anything to decide.
fn is_ending(context: &Context<'_, '_, '_>, key: i64) -> bool {
    context.state.fulfilled_scopes.contains(&key)
        || context.state.element(key).is_some_and(|row| row.interrupted_by >= 0)
}

/// Whether a sub-process whose last child has ended remains active for further activations.
pub fn remains_active(context: &Context<'_, '_, '_>, sub_process: &Instance<'_>) -> bool {
    let has_worker = sub_process.element.task_definition.is_some();
    (has_worker || model(sub_process).completion_condition.is_some()) && !is_ending(context, sub_process.key)
}

/// Merges the local variables of the inner flow `flow_key` into the flow of `source`, after a token has moved there to be
/// joined. A flow without further tokens completes and adds no result to the output collection.
pub fn token_left_flow(context: &mut Context<'_, '_, '_>, source: &Instance<'_>, flow_key: i64) {
    let mut document = context.buffers.take();
    context.state.collect_variables(
        flow_key,
        List::EMPTY,
        true,
        &mut context.buffers.collection,
        &mut document,
    );
    variables::merge_local(context, &source.into(), source.flow_scope_key, &document);
    context.buffers.give(document);
    context.changed_scopes.push(flow_key);
    let takes_one_flow =
        source.element.outgoing.len() == 1 || source.element.element_type == ElementType::ExclusiveGateway;
    if !takes_one_flow || !context.state.is_scope_done(flow_key) {
        return transitions::path_completed(context, flow_key);
    }
    with_instance(context, flow_key, |context, flow| {
        transitions::completing(context, flow);
        super::compensations::subscribe(context, flow);
        transitions::completed(context, flow);
    });
}

/// Keeps a sub-process active whose last flow a client has terminated, if it would also outlast that flow's completion.
/// Returns false otherwise, and for other elements.
pub fn skip_flow(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) -> bool {
    let remains = scope.element.ad_hoc.is_some() && remains_active(context, scope);
    if remains && context.state.element(scope.key).is_some_and(|row| row.job_key < 0) {
        create_worker_job(context, scope);
    }
    remains
}

/// Creates a job for an idle sub-process that has a worker. Does nothing for other elements.
pub fn create_worker_job(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if instance.element.ad_hoc.is_some() && !is_ending(context, instance.key) {
        let step = evaluate_job(context, instance);
        let step =
            step.map(|job| job.iter().for_each(|properties| replace_job(context, instance, properties)));
        incidents::raise(context, instance, step);
    }
}

/// Completes an inner instance or an event sub-process of an ad-hoc sub-process.
///
/// # Errors
/// An expression fails, or the output collection cannot take the result. Nothing has been written then, so resolving the
/// incident does not add the result twice.
pub fn complete_flow(context: &mut Context<'_, '_, '_>, flow: &Instance<'_>) -> Result<(), Failure> {
    let row = context.state.element(flow.flow_scope_key).expect("the scope of a completing instance exists");
    let sub_process = Instance::from_row(flow.definition, flow.flow_scope_key, &row);
    let in_sub_process = |failure: Failure| failure.in_scope(sub_process.key);
    let output = next_output(context, &sub_process, flow)?;
    let output = output.as_ref().map(|(name, item)| (*name, item.as_slice()));
    let (mut job, mut is_fulfilled) = (None, false);
    if !is_ending(context, sub_process.key) {
        job = evaluate_job(context, &sub_process).map_err(in_sub_process)?;
        if let Some(condition) = &program(&sub_process).completion_condition {
            is_fulfilled =
                expression::ad_hoc::condition(context, (program(&sub_process), condition), flow, output)
                    .map_err(in_sub_process)?;
        }
    }
    if let Some((name, item)) = output {
        lists::append_item(context, &flow.into(), sub_process.key, name, item);
    }
    super::compensations::subscribe(context, flow);
    transitions::completed(context, flow);
    match job {
        Some(properties) => replace_job(context, &sub_process, &properties),
        None if is_fulfilled => {
            fulfill(context, &sub_process, model(&sub_process).cancel_remaining_instances)
        }
        None => transitions::path_completed(context, sub_process.key),
    }
    Ok(())
}

/// The name of the output collection and the result of a flow, which fits into it; `None` if there is no output collection.
/// The variable is missing if a migration has introduced it.
fn next_output<'d>(
    context: &mut Context<'_, '_, '_>,
    sub_process: &Instance<'d>,
    flow: &Instance<'_>,
) -> Result<Option<(&'d str, Vec<u8>)>, Failure> {
    let (Some(name), Some(element)) =
        (model(sub_process).output_collection.as_deref(), &program(sub_process).output_element)
    else {
        return Ok(None);
    };
    let mut item = Vec::new();
    expression::any(context, element, flow.key, &mut item)?;
    let failure = |cause: &str| {
        let message = format!("Unable to append an item to output collection '{name}' because {cause}.");
        Failure::new(ErrorType::ExtractValueError, message).in_scope(sub_process.key)
    };
    let bytes = match context.state.local_variable(sub_process.key, name) {
        Some(row) => {
            context
                .state
                .list_size(sub_process.key, &row)
                .ok_or_else(|| failure("its value is not a list"))?
                .bytes
        }
        None => EMPTY_LIST.len(),
    };
    if bytes + item.len() > AD_HOC_OUTPUT_BYTES_MAX {
        return Err(failure(&format!("it would exceed {AD_HOC_OUTPUT_BYTES_MAX} bytes")));
    }
    Ok(Some((name, item)))
}
