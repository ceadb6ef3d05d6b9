//! JOB COMPLETE: completes the job and its element instance. After the job of an execution listener the element
//! instance continues its transition.

use tidemill_record::value::{EncodedJobResult, JobCompletion, JobValue, Value};
use tidemill_record::{Document, JobIntent, JobKind, RejectionType, ValueType};

use super::{ad_hoc_job, decoded, job, task_listener_result};
use crate::applier::{self, IndexEntry};
use crate::behavior::{business_ids, events, submissions, transitions};
use crate::bpmn;
use crate::context::{Context, Outcome};
use crate::instance::Instance;
use crate::state::{ElementState, JobState};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let JobCompletion { variables, business_id, lease_token, result, submission } =
        decoded(context, JobCompletion::take(body))?;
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
    if !place.lease_token.is_empty() {
        job::check_lease(context, "complete", lease_token, body)?;
    }
    let merged;
    let variables = if submission.is_empty() {
        variables
    } else {
        merged = match submissions::merge(context.state, element_instance_key, submission) {
            Ok(merged) => merged,
            Err(rejection) => return context.reject_with(&rejection, &[]),
        };
        Document(&merged)
    };
    if !result.is_none() {
        check_result(context, kind, result, body)?;
    }
    if kind == JobKind::TaskListener {
        task_listener_result::check(context, element_instance_key, variables, &result.decode(), body)?;
    }
    if kind == JobKind::AdHocSubProcess {
        ad_hoc_job::check_result(context, element_instance_key, result, body)?;
    }
    if !business_id.is_empty() {
        let process_instance_key =
            context.state.job(key).expect("it was found before").job.process_instance_key;
        business_ids::assign_late(context, process_instance_key, business_id, body)?;
    }
    let stored = context.state.encoded_job(key).expect("it was found before");
    let written = context.log.encoded_event(key, ValueType::Job, JobIntent::Completed, |out| {
        if result.is_none() {
            JobValue::put_with_variables(stored, variables, out).expect("rows contain valid values");
        } else {
            JobValue { variables, result, ..JobValue::take(stored).expect("rows contain valid values") }
                .put(out);
        }
    });
    if context.can_apply() {
        applier::remove_known_job(context.state, key, index_entry, element_instance_key);
    }
    context.respond(written);
    let Some(row) = context.state.element(element_instance_key) else { return Ok(()) };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, element_instance_key, &row);
    if kind == JobKind::TaskListener {
        task_listener_result::apply(context, &instance, &result.decode());
        return Ok(());
    }
    if kind == JobKind::AdHocSubProcess {
        ad_hoc_job::completed(context, &instance, variables, result);
        return Ok(());
    }
    if kind == JobKind::ExecutionListener && row.element_state() == ElementState::Terminating {
        bpmn::cancel_listener_completed(context, &instance, variables.0);
        return Ok(());
    }
    events::triggering(context, &(&instance).into(), instance.key, instance.element.index, variables.0);
    if kind == JobKind::ExecutionListener {
        transitions::request_listener_completion(context, &instance);
    } else {
        transitions::request_completion(context, &instance);
    }
    Ok(())
}

/// Rejects a result whose effects are meant for another kind of job.
#[cold]
fn check_result(
    context: &mut Context<'_, '_, '_>,
    kind: JobKind,
    result: EncodedJobResult<'_>,
    body: &[u8],
) -> Outcome {
    let result = result.decode();
    let meant_for = if result.affects_user_task() && kind != JobKind::TaskListener {
        "a task listener"
    } else if result.affects_ad_hoc_sub_process() && kind != JobKind::AdHocSubProcess {
        "an ad-hoc sub-process"
    } else {
        return Ok(());
    };
    let (key, kind) = (context.header.key, kind.name());
    let reason = format!(
        "Expected to complete job with key '{key}' with the result of {meant_for}, but its kind is '{kind}'"
    );
    context.reject(RejectionType::InvalidArgument, &reason, body)
}
