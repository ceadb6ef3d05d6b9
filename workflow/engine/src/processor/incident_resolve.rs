//! INCIDENT RESOLVE: makes the job activatable again, or repeats the step of the element instance that has failed.

use tidemill_record::value::IncidentValue;
use tidemill_record::{ErrorType, RejectionType};

use crate::behavior::{ad_hoc, condition_triggers, incidents, listeners, push, task_listeners, timers};
use crate::bpmn;
use crate::context::{Context, Outcome, Rejection};
use crate::instance::Instance;
use crate::state::{ElementRow, ElementState};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(incident): Option<IncidentValue<'_>> = context.state.incidents.row(&key) else {
        let reason = format!("Expected to resolve incident with key '{key}', but no such incident was found");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    let (job_key, element_instance_key) = (incident.job_key, incident.element_instance_key);
    let (error_type, failed_in) = (incident.error_type, incident.variable_scope_key);
    let needs_retries = matches!(
        error_type,
        ErrorType::JobNoRetries
            | ErrorType::ExecutionListenerNoRetries
            | ErrorType::TaskListenerNoRetries
            | ErrorType::AdHocSubProcessNoRetries
    );
    if job_key >= 0 && needs_retries && context.state.job(job_key).is_some_and(|row| row.job.retries < 1) {
        let reason = format!(
            "Expected to resolve incident with key '{key}', \
             but job with key '{job_key}' has no retries left. \
             Please update the job retries and retry resolving the incident"
        );
        let recorded = (RejectionType::InvalidState, &*reason);
        let response = Rejection { job_key, ..Rejection::new(RejectionType::NotFound, &reason) };
        return context.reject_as(recorded, response.frame(), body);
    }
    let keeps_listeners = job_key < 0 && !listeners::has_failed_expression(context, element_instance_key);
    let written = incidents::resolved(context, key, keeps_listeners);
    context.respond(written);
    if job_key >= 0 {
        if context.state.job(job_key).is_some() {
            push::publish_again(context, job_key);
        }
        return Ok(());
    }
    let Some(row) = context.state.element(element_instance_key) else { return Ok(()) };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, element_instance_key, &row);
    let has_failed_events = row.element_state() == ElementState::Activated
        && (timers::retry_failed(context, &instance)
            | condition_triggers::retry_failed(context, &instance, failed_in));
    if row.job_key < 0 && context.state.task_transition(element_instance_key).is_some() {
        // The listeners for a cancellation also run in a scope that is ending.
        task_listeners::proceed(context, &instance);
        return Ok(());
    }
    let scope = context.state.element(row.flow_scope_key);
    let is_ending = |scope: ElementRow| {
        let is_interrupted = scope.interrupted_by >= 0 && scope.interrupted_by != row.element_index;
        scope.element_state() != ElementState::Activated || is_interrupted
    };
    if scope.is_some_and(is_ending) {
        // The element instance will be terminated. If it continued, its scope would wait for it forever.
        return Ok(());
    }
    match row.element_state() {
        // The instance was paused, and continues with its leftover commands.
        ElementState::Activating | ElementState::Completing if error_type == ErrorType::Unknown => {}
        ElementState::Activating => bpmn::retry_activation(context, &instance, error_type),
        ElementState::Activated if !has_failed_events && row.job_key < 0 && row.child_count == 0 => {
            ad_hoc::create_worker_job(context, &instance);
        }
        ElementState::Completing => bpmn::retry_completion(context, &instance, error_type),
        // A cancel listener has failed.
        ElementState::Terminating if row.flow_scope_key < 0 && row.child_count == 0 && row.job_key < 0 => {
            bpmn::continue_canceling(context, &instance);
        }
        ElementState::Activated | ElementState::Terminating => {}
    }
    Ok(())
}
