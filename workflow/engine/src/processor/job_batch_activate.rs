//! JOB_BATCH ACTIVATE: activates jobs of a type for a worker. The number and the message size are limited.

use tidemill_record::pattern::matches;
use tidemill_record::value::{JobBatchValue, JobValue, Value};
use tidemill_record::{Document, JobBatchIntent, List, ListBuffer, RejectionType, ValueType};

use super::decode;
use crate::behavior::job_size::{BatchSize, create_size_incident};
use crate::behavior::{leases, task_listener_jobs};
use crate::context::{Context, Outcome};
use crate::limits::{JOBS_IN_ACTIVATION_MAX, JOBS_PASSED_OVER_MAX};
use crate::log::WrittenRecord;
use crate::state::{JobPosition, LabelsRow};
use crate::table::text_hash_wide;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobBatchValue<'_> = decode(context, body)?;
    check(context, &value, body)?;
    let (mut keys, mut jobs) = (context.buffers.take_list(), context.buffers.take_list());
    let Collected { too_large, continues_at, has_called_instance } =
        collect(context, &value, &mut keys, &mut jobs);
    let activated = JobBatchValue {
        job_keys: keys.as_list(),
        jobs: jobs.as_list(),
        truncated: too_large.is_some() || continues_at.is_some(),
        variables: List::EMPTY,
        process_ids: List::EMPTY,
        from_key: continues_at.map_or(i64::MIN, |position| position.key),
        from_priority: continues_at.map_or(0, |position| position.priority),
        ..value
    };
    let key = context.next_key();
    let written = context.event(key, ValueType::JobBatch, JobBatchIntent::Activated, &activated);
    if has_called_instance {
        respond_with_roots(context, written, &activated);
    } else {
        context.respond(written);
    }
    let is_empty = keys.is_empty();
    context.buffers.give_list(keys);
    context.buffers.give_list(jobs);
    // Without an incident, a job that exceeds the message size alone would block the activation again and again.
    if let Some(job_key) = too_large.filter(|_| is_empty) {
        create_size_incident(context, job_key);
    }
    Ok(())
}

/// Adds the root instance to the jobs of called instances. The log does not need it, so only the response has it.
fn respond_with_roots(context: &mut Context<'_, '_, '_>, written: WrittenRecord, batch: &JobBatchValue<'_>) {
    let (mut jobs, mut value) = (context.buffers.take_list(), context.buffers.take());
    for job in batch.jobs.iter() {
        let root_process_instance_key = context.state.callers(job.process_instance_key).last().unwrap_or(-1);
        jobs.push(&JobValue { root_process_instance_key, ..job });
    }
    JobBatchValue { jobs: jobs.as_list(), ..*batch }.put(&mut value);
    context.respond_with(written, &value);
    context.buffers.give_list(jobs);
    context.buffers.give(value);
}

fn check(context: &mut Context<'_, '_, '_>, value: &JobBatchValue<'_>, body: &[u8]) -> Outcome {
    let error = if value.job_type.is_empty() {
        "type to be present, but it was blank".to_owned()
    } else if value.timeout < 1 {
        format!("timeout to be greater than zero, but it was '{}'", value.timeout)
    } else {
        return Ok(());
    };
    let reason = format!("Expected to activate job batch with {error}");
    context.reject(RejectionType::InvalidArgument, &reason, body)
}

/// The outcome of collecting jobs for a batch.
#[derive(Default)]
struct Collected {
    /// The first job that did not fit.
    too_large: Option<i64>,
    /// Where the search continues, after too many jobs that the worker may not have.
    continues_at: Option<JobPosition>,
    /// Whether a job in the batch belongs to a called instance.
    has_called_instance: bool,
}

/// Fills the batch by descending priority, and in the order of keys within a priority.
fn collect(
    context: &mut Context<'_, '_, '_>,
    value: &JobBatchValue<'_>,
    keys: &mut ListBuffer,
    jobs: &mut ListBuffer,
) -> Collected {
    let bytes_max = context.config.max_message_bytes;
    let count_max = (value.max_jobs_to_activate.max(0) as usize).min(JOBS_IN_ACTIVATION_MAX);
    let deadline = context.now_ms().saturating_add(value.timeout);
    let job_type = text_hash_wide(value.job_type);
    let mut variables = context.buffers.take();
    let mut from = JobPosition::start_of(value);
    let (mut size, mut collected, mut passed_over) = (BatchSize::default(), Collected::default(), 0);
    while keys.len() < count_max {
        let Some(position) = context.state.next_to_poll(job_type, from) else { break };
        let key = position.key;
        from = position.next();
        let job = context.state.job(key).expect("an activatable job exists").job;
        if job.job_type != value.job_type {
            continue;
        }
        let is_requested = |pattern| matches(pattern, job.bpmn_process_id);
        let (instance_key, is_suspended) =
            (job.process_instance_key, context.state.is_suspended(job.process_instance_key));
        let needs_lease = !job.lease_token.is_empty() && !value.with_lease;
        if is_suspended
            || needs_lease
            || (!value.process_ids.is_empty() && !value.process_ids.iter().any(is_requested))
        {
            if is_suspended {
                crate::behavior::suspension::defer_entity(context, instance_key, ValueType::Job, key);
            }
            passed_over += 1;
            if passed_over == JOBS_PASSED_OVER_MAX {
                collected.continues_at = Some(from);
                break;
            }
            continue;
        }
        variables.clear();
        let scratch = &mut context.buffers.collection;
        context.state.collect_variables(
            job.element_instance_key,
            value.variables,
            false,
            scratch,
            &mut variables,
        );
        task_listener_jobs::add_request_variables(context.state, &job, value.variables, &mut variables);
        let (count, byte_count) = (jobs.len(), jobs.byte_count());
        let LabelsRow { tags, business_id, traceparent, .. } =
            context.state.labels_of_job(job.process_instance_key, key);
        let token = value.with_lease.then(|| leases::next_token(key, &job, context.log.timestamp));
        let activated = JobValue {
            lease_token: token.as_deref().unwrap_or_default(),
            deadline,
            worker: value.worker,
            variables: Document(&variables),
            tags,
            business_id,
            traceparent,
            ..job
        };
        jobs.push(&activated);
        if size.is_over(jobs, &activated, bytes_max) {
            jobs.truncate(count, byte_count);
            collected.too_large = Some(key);
            break;
        }
        keys.push(&key);
        collected.has_called_instance |= context.state.callers(instance_key).next().is_some();
    }
    context.buffers.give(variables);
    collected
}
