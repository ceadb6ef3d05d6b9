//! Pushes activatable jobs to streams, or notifies polling clients.

use tidemill_record::frame::{FrameKind, JobsAvailableFrame, PushFrame};
use tidemill_record::value::{JobBatchValue, JobValue, Value};
use tidemill_record::{Document, JobBatchIntent, ValueType};

use super::job_size::{create_size_incident, is_too_large};
use super::{leases, task_listener_jobs};
use crate::applier;
use crate::context::Context;
use crate::job_limits::{keys, wake_workers};
use crate::state::{JobRow, JobState, LabelsRow, State};
use crate::table::text_hash_wide;

/// Pushes an activatable job to a stream. Without a stream, notifies clients that a job of its type is available.
pub fn publish(context: &mut Context<'_, '_, '_>, job_key: i64, job: &JobValue<'_>) {
    if context.log.overflowed() {
        // The command will be undone, and the job does not exist.
        return;
    }
    let mut is_next = true;
    if let Some(policy) = context.state.job_gate(job.job_type) {
        // The grant of a permit and the end of a pause notify the workers.
        if !keys::ensure(context, &policy, job_key, job) {
            return;
        }
        if context.state.job_hold(&policy, job.policy_key()).is_some() {
            if context.state.scheduled_limit(&policy).is_some_and(|limit| limit.is_dormant) {
                wake_workers(context, job.job_type);
            }
            return;
        }
        let first = context.state.first_job(&policy, text_hash_wide(job.job_type));
        is_next = first.is_none_or(|(_, first)| first == job_key);
    }
    if context.streams.is_empty()
        || context.streams.defer(job.job_type, is_next)
        || !push(context, job_key, job)
    {
        let partition_id = i32::from(context.config.partition_id);
        let notice = JobsAvailableFrame { job_type: job.job_type, partition_id };
        context.effects.frame(FrameKind::JobsAvailable, &notice);
    }
}

/// Like [`publish`], for a job that has become activatable again.
pub fn publish_again(context: &mut Context<'_, '_, '_>, job_key: i64) {
    if !context.log.overflowed() {
        with_job(context, job_key, |context, job| publish(context, job_key, job));
    }
}

/// Calls `act` with a copy of a job, so that the state can change meanwhile.
pub fn with_job<'e, 'b, 'm, T>(
    context: &mut Context<'e, 'b, 'm>,
    job_key: i64,
    act: impl FnOnce(&mut Context<'e, 'b, 'm>, &JobValue<'_>) -> T,
) -> T {
    let row = context.buffers.copy(context.state.jobs.get(&job_key).expect("an activatable job exists"));
    let job = JobRow::take(&row).expect("rows contain valid values").job;
    let result = act(context, &job);
    context.buffers.give(row);
    result
}

/// Whether the limits of a job let the other waiting jobs run beside it.
fn has_spare_permit(state: &State, job: &JobValue<'_>) -> bool {
    state.job_gate(job.job_type).is_none_or(|policy| {
        let key = job.policy_key();
        state.free_permits(&policy) > 1 && state.free_key_permits(&policy, key) > 1
    })
}

/// Writes JOB_BATCH ACTIVATED and pushes the job to the next stream. Returns false if no stream for it has credit. A job that is
/// too large for a message gets an incident instead. The caller has checked that no policy holds the job.
pub fn push(context: &mut Context<'_, '_, '_>, job_key: i64, job: &JobValue<'_>) -> bool {
    if context.state.is_suspended(job.process_instance_key) {
        crate::inbox::add_job(context, job.process_instance_key, job_key);
        return true;
    }
    let can_wait = || has_spare_permit(context.state, job);
    let Some(stream) = context.streams.select(job_key, job, context.keys.now_ms(), can_wait) else {
        return false;
    };
    let mut variables = context.buffers.take();
    let names = stream.fetch_variables.as_list();
    let scratch = &mut context.buffers.collection;
    context.state.collect_variables(job.element_instance_key, names, false, scratch, &mut variables);
    task_listener_jobs::add_request_variables(context.state, job, names, &mut variables);
    let LabelsRow { tags, business_id, traceparent, .. } =
        context.state.labels_of_job(job.process_instance_key, job_key);
    let (deadline, granted_timeout) = leases::deadline(context.log.timestamp, stream.timeout);
    // Only the client gets the variables; the record does not contain them, as in Zeebe.
    let (worker, without_variables) = (&*stream.worker, Document::EMPTY);
    let token = stream.with_lease.then(|| leases::next_token(job_key, job, context.log.timestamp));
    let lease_token = token.as_deref().unwrap_or_default();
    let activated = JobValue {
        tags,
        business_id,
        traceparent,
        lease_token,
        worker,
        deadline,
        granted_timeout,
        variables: without_variables,
        ..*job
    };
    let for_client = JobValue { variables: Document(&variables), ..activated };
    if is_too_large(&for_client, context.config.max_message_bytes) {
        context.buffers.give(variables);
        context.streams.refund_last();
        create_size_incident(context, job_key);
        return true;
    }
    let key = context.keys.next_key();
    let (mut keys, mut jobs) = (context.buffers.take_list(), context.buffers.take_list());
    let (mut encoded, mut pushed) = (context.buffers.take(), context.buffers.take());
    activated.put(&mut encoded);
    JobValue::put_with_variables(&encoded, Document(&variables), &mut pushed).expect("encoded just before");
    keys.push(&job_key);
    jobs.push_encoded(&encoded);
    let value = JobBatchValue {
        job_type: job.job_type,
        worker,
        timeout: stream.timeout,
        with_lease: stream.with_lease,
        job_keys: keys.as_list(),
        jobs: jobs.as_list(),
        ..JobBatchValue::default()
    };
    let stream_id = stream.stream_id;
    let frame = PushFrame { stream_id, job_key, job_kind: job.job_kind, job: &pushed };
    context.effects.frame(FrameKind::Push, &frame);
    let _ = context.log.event(key, ValueType::JobBatch, JobBatchIntent::Activated, &value);
    if context.can_apply() {
        let indexed = JobValue { deadline, variables: Document::EMPTY, ..*job };
        applier::put_encoded_job(context.state, job_key, JobState::Activated, &indexed, &encoded);
    }
    let deadlines = &context.state.deadlines;
    context
        .streams
        .note_push(job_key, (stream_id, deadline), |key, deadline| deadlines.contains(&(deadline, key)));
    context.buffers.give_list(keys);
    context.buffers.give_list(jobs);
    [encoded, pushed, variables].into_iter().for_each(|buffer| context.buffers.give(buffer));
    true
}
