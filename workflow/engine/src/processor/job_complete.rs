//! JOB COMPLETE: completes the job and its element instance. After the job of an execution listener the element
//! instance continues its transition.

use tidemill_record::value::JobValue;
use tidemill_record::{JobIntent, JobKind, RejectionType, ValueType};

use super::{decoded, job};
use crate::applier::{self, IndexEntry};
use crate::behavior::{events, transitions};
use crate::context::{Context, Outcome};
use crate::instance::Instance;
use crate::state::JobState;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let variables = decoded(context, JobValue::take_variables(body))?;
    let key = context.header.key;
    let Some((job_state, place)) = context.state.job_place(key) else {
        return job::reject_missing(context, "complete", body);
    };
    if matches!(job_state, JobState::Failed | JobState::ErrorThrown) {
        let state = job_state.name();
        let reason = format!("Expected to complete job with key '{key}', but it is in state '{state}'");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let (element_instance_key, kind) = (place.element_instance_key, place.job_kind);
    let index_entry = IndexEntry::new(job_state, &place);
    let stored = context.state.encoded_job(key).expect("it was found before");
    let written = context.log.encoded_event(key, ValueType::Job, JobIntent::Completed, |out| {
        JobValue::put_with_variables(stored, variables, out).expect("rows contain valid values");
    });
    if context.can_apply(ValueType::Job, JobIntent::Completed, 1) {
        applier::remove_known_job(context.state, key, index_entry, element_instance_key);
    }
    context.respond(written);
    let Some(row) = context.state.element(element_instance_key) else { return Ok(()) };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, element_instance_key, &row);
    events::triggering(context, &(&instance).into(), instance.key, instance.element.index, variables.0);
    if kind == JobKind::ExecutionListener {
        transitions::request_listener_completion(context, &instance);
    } else {
        transitions::request_completion(context, &instance);
    }
    Ok(())
}
