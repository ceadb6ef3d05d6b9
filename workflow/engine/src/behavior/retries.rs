//! The retry policy of a job, and the failure of a job.

use tidemill_model::ElementIndex;
use tidemill_model::retry_policy::RetryPolicy;
use tidemill_record::value::JobValue;
use tidemill_record::{ErrorType, JobIntent, JobKind, ValueType};

use super::{incidents, push, variables};
use crate::context::Context;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::log::WrittenRecord;
use crate::table::text_hash_wide;

/// The retry policy of a job. The properties of its element take precedence over those of its process, and those over the policy
/// of its type.
pub fn policy_of(context: &mut Context<'_, '_, '_>, job_key: i64) -> RetryPolicy {
    let mut policy = RetryPolicy::default();
    let (_, job) = context.state.job_place(job_key).expect("the caller has found the job");
    for setting in context.state.job_policy(text_hash_wide(job.job_type)).unwrap_or_default().settings.iter()
    {
        policy.set(setting.name, setting.value).expect("only valid policies are stored");
    }
    if let Some(row) = context.state.element(job.element_instance_key) {
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        policy.override_with(definition.process.root());
        policy.override_with(definition.element(ElementIndex(row.element_index as u32)));
    }
    policy
}

/// A number in `0..1` that differs between the failures of jobs.
fn jitter(job_key: i64, failure_count: i32) -> f64 {
    let hash = crate::table::text_hash(&format!("{job_key} {failure_count}"));
    (hash >> 11) as f64 / (1u64 << 53) as f64
}

/// Writes JOB FAILED with the retries, the backoff, the message and the variables of `report`. A job without retries gets an
/// incident, and the others are retried after their backoff. `respond` is called with the event.
pub fn fail(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    report: &JobValue<'_>,
    respond: impl FnOnce(&mut Context<'_, '_, '_>, WrittenRecord),
) {
    let (retries, policy) = (report.retries, policy_of(context, key));
    let job = context.state.job(key).expect("the caller has found the job").job;
    let of_policy =
        policy.backoff_ms(job.failure_count, jitter(key, job.failure_count)).filter(|_| retries > 0);
    // gRPC cannot distinguish a backoff of zero from none.
    let retry_backoff = of_policy.filter(|_| report.retry_backoff <= 0).unwrap_or(report.retry_backoff);
    let has_backoff = retry_backoff > 0 && retries > 0;
    let error_message = &*incidents::truncated(report.error_message);
    let failed = JobValue {
        retries,
        retry_backoff,
        recurring_time: if has_backoff {
            context.log.timestamp.saturating_add(retry_backoff)
        } else {
            job.recurring_time
        },
        error_message,
        variables: report.variables,
        failure_count: of_policy.map_or(0, |_| job.failure_count.saturating_add(1)),
        timeout_count: if retries > 0 { job.timeout_count } else { 0 },
        ..job
    };
    let (element_instance_key, kind) = (job.element_instance_key, job.job_kind);
    let written = context.log.event(key, ValueType::Job, JobIntent::Failed, &failed);
    context.apply(written);
    respond(context, written);
    let Some(row) = context.state.element(element_instance_key) else { return };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, element_instance_key, &row);
    variables::merge_local(context, &(&instance).into(), element_instance_key, report.variables.0);
    if retries > 0 {
        if !has_backoff {
            push::publish_again(context, key);
        }
        return;
    }
    let message = if error_message.is_empty() { "No more retries left." } else { error_message };
    let error_type = match kind {
        JobKind::ExecutionListener => ErrorType::ExecutionListenerNoRetries,
        JobKind::TaskListener => ErrorType::TaskListenerNoRetries,
        JobKind::AdHocSubProcess => ErrorType::AdHocSubProcessNoRetries,
        _ => ErrorType::JobNoRetries,
    };
    incidents::create(context, &instance, &Failure::new(error_type, message), key, &instance.element.id);
}
