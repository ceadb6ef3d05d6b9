//! JOB THROW_ERROR: throws a BPMN error. The nearest matching boundary event or event sub-process catches it. An
//! uncaught error creates an incident.

use std::sync::Arc;

use tidemill_model::EventType;
use tidemill_record::value::JobValue;
use tidemill_record::{ErrorType, JobIntent, JobKind, RejectionType, ValueType};

use super::{decode, job};
use crate::applier::NO_CATCH_EVENT_FOUND;
use crate::behavior::{catchers, errors, events, incidents};
use crate::context::{Context, Outcome};
use crate::definition::Definition;
use crate::failure::Failure;
use crate::instance::Instance;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobValue<'_> = decode(context, body)?;
    let key = context.header.key;
    job::check_can_fail(context, "throw an error for", value.lease_token, body)?;
    let row = context.state.job(key).expect("the guard checked that the job exists");
    if matches!(row.job.job_kind, JobKind::ExecutionListener | JobKind::TaskListener) {
        let kind = row.job.job_kind.name();
        let (job_type, instance_key) = (row.job.job_type, row.job.process_instance_key);
        let reason = format!(
            "Cannot throw BPMN error from {kind} job with key '{key}', type '{job_type}' and \
             processInstanceKey '{instance_key}'"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let element_instance_key = row.job.element_instance_key;
    let definition_key = row.job.process_definition_key;
    let definition = context.definition(definition_key).expect("the definition of a job exists");
    let mut available = Vec::new();
    let code = value.error_code;
    let caught = catchers::find(context, EventType::Error, element_instance_key, code, &mut available);
    let row = context.state.job(key).expect("the guard checked that the job exists");
    let thrown = JobValue {
        error_code: value.error_code,
        error_message: &incidents::truncated(value.error_message),
        variables: value.variables,
        element_id: if caught.is_some() { row.job.element_id } else { NO_CATCH_EVENT_FOUND },
        ..row.job
    };
    let written = context.log.event(key, ValueType::Job, JobIntent::ErrorThrown, &thrown);
    context.apply(written);
    context.respond(written);
    match caught {
        Some(catcher) => {
            let row =
                context.state.element(catcher.scope_key).expect("the scope of a catching event is active");
            let scope = Instance::from_row(&catcher.definition, catcher.scope_key, &row);
            events::trigger(context, &scope, catcher.event, value.variables.0);
        }
        None => create_incident(context, &definition, element_instance_key, &value, &available),
    }
    Ok(())
}

fn create_incident(
    context: &mut Context<'_, '_, '_>,
    definition: &Definition,
    element_instance_key: i64,
    value: &JobValue<'_>,
    available: &[Arc<str>],
) {
    let Some(row) = context.state.element(element_instance_key) else { return };
    let instance = Instance::from_row(definition, element_instance_key, &row);
    let error_message = incidents::truncated(value.error_message);
    let message = errors::uncaught_message(value.error_code, &error_message, available);
    let failure = Failure::new(ErrorType::UnhandledErrorEvent, message);
    incidents::create(context, &instance, &failure, context.header.key, NO_CATCH_EVENT_FOUND);
}
