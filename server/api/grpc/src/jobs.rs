//! The RPCs that activate jobs.

use futures_util::Stream;
use futures_util::stream::poll_fn;
use prost::Message;
use tidemill_dispatch::listener_job::ListenerTask;
use tidemill_dispatch::variables::{document_text, job_headers_text};
use tidemill_dispatch::{ApiError, JobPoll, JobStream, hints};
use tidemill_record::value::JobValue;
use tidemill_record::{JobKind, JobListenerEventType};
use tonic::{Response, Status};

use crate::handler::{Call, FastResponse, Reply};
use crate::metadata::UNKNOWN_NAME_METADATA;
use crate::proto::gateway::{
    ActivateJobsRequest, ActivateJobsResponse, ActivatedJob, StreamActivatedJobsRequest, UserTaskProperties,
    activated_job,
};
use crate::requests;
use crate::responses::non_empty;
use crate::status::status;

pub(crate) async fn activate(
    request: ActivateJobsRequest,
    Call { context, .. }: Call,
) -> Reply<impl Stream<Item = Result<ActivateJobsResponse, Status>>> {
    let request = requests::activate_jobs(request)?;
    let is_unknown = context.options.hints && hints::is_job_type_unknown(&request, &context).await;
    let mut poll = JobPoll::open(request, &context)?;
    let mut response = Response::new(poll_fn(move |task| {
        let batch = poll.poll_batch(task).map_err(status);
        batch.map_ok(|batch| ActivateJobsResponse {
            jobs: batch.jobs().map(|(key, job)| activated_job(key, &job)).collect(),
        })
    }));
    if is_unknown {
        response.metadata_mut().insert(UNKNOWN_NAME_METADATA, "job-type".try_into().expect("it is ASCII"));
    }
    Ok(response)
}

fn open_stream(
    request: StreamActivatedJobsRequest,
    Call { context, shared }: Call,
) -> Result<JobStream, ApiError> {
    JobStream::open(requests::stream_jobs(request), &context, put_job, shared.open_streams.clone())
}

pub(crate) async fn stream(
    request: StreamActivatedJobsRequest,
    call: Call,
) -> Reply<impl Stream<Item = Result<ActivatedJob, Status>>> {
    let mut jobs = open_stream(request, call)?;
    Ok(Response::new(poll_fn(move |task| {
        jobs.poll_job(task)
            .map_err(status)
            .map_ok(|job| ActivatedJob::decode(&*job.message).expect("put_job encoded it"))
    })))
}

pub(crate) async fn stream_fast(
    request: StreamActivatedJobsRequest,
    call: Call,
) -> Result<FastResponse, ApiError> {
    Ok(FastResponse::Jobs(Box::new(open_stream(request, call)?), None))
}

fn kind_of(kind: JobKind) -> activated_job::JobKind {
    match kind {
        JobKind::BpmnElement => activated_job::JobKind::BpmnElement,
        JobKind::ExecutionListener => activated_job::JobKind::ExecutionListener,
        JobKind::TaskListener => activated_job::JobKind::TaskListener,
        JobKind::AdHocSubProcess => activated_job::JobKind::AdHocSubProcess,
    }
}

fn listener_event_of(event: JobListenerEventType) -> activated_job::ListenerEventType {
    use activated_job::ListenerEventType as Event;
    match event {
        JobListenerEventType::Unspecified => Event::Unspecified,
        JobListenerEventType::Start => Event::Start,
        JobListenerEventType::End => Event::End,
        JobListenerEventType::BeforeAll => Event::BeforeAll,
        JobListenerEventType::Cancel => Event::Cancel,
        JobListenerEventType::Creating => Event::Creating,
        JobListenerEventType::Assigning => Event::Assigning,
        JobListenerEventType::Updating => Event::Updating,
        JobListenerEventType::Completing => Event::Completing,
        JobListenerEventType::Canceling => Event::Canceling,
    }
}

fn user_task(task: ListenerTask) -> UserTaskProperties {
    UserTaskProperties {
        action: task.action,
        assignee: task.assignee,
        candidate_groups: task.candidate_groups,
        candidate_users: task.candidate_users,
        changed_attributes: task.changed_attributes,
        due_date: task.due_date,
        follow_up_date: task.follow_up_date,
        form_key: task.form_key,
        priority: task.priority,
        user_task_key: task.user_task_key,
    }
}

fn activated_job(key: i64, job: &JobValue<'_>) -> ActivatedJob {
    ActivatedJob {
        key,
        r#type: job.job_type.to_owned(),
        process_instance_key: job.process_instance_key,
        bpmn_process_id: job.bpmn_process_id.to_owned(),
        process_definition_version: job.process_definition_version,
        process_definition_key: job.process_definition_key,
        element_id: job.element_id.to_owned(),
        element_instance_key: job.element_instance_key,
        custom_headers: job_headers_text(job),
        worker: job.worker.to_owned(),
        retries: job.retries,
        deadline: job.deadline,
        variables: document_text(job.variables.0),
        tenant_id: job.tenant_id.to_owned(),
        user_task: ListenerTask::of(job).map(user_task),
        kind: kind_of(job.job_kind).into(),
        listener_event_type: listener_event_of(job.job_listener_event_type).into(),
        tags: job.tags.iter().map(str::to_owned).collect(),
        business_id: non_empty(job.business_id),
        job_lease_token: non_empty(job.lease_token),
        priority: job.priority,
        legacy_priority: job.priority,
    }
}

/// Encodes an `ActivatedJob` straight from the record. The generated type would copy each string twice.
fn put_job(key: i64, job: &JobValue<'_>, out: &mut Vec<u8>) {
    put_number(1, key, out);
    put_text(2, job.job_type, out);
    put_number(3, job.process_instance_key, out);
    put_text(4, job.bpmn_process_id, out);
    put_number(5, job.process_definition_version.into(), out);
    put_number(6, job.process_definition_key, out);
    put_text(7, job.element_id, out);
    put_number(8, job.element_instance_key, out);
    put_text(9, &job_headers_text(job), out);
    put_text(10, job.worker, out);
    put_number(11, job.retries.into(), out);
    put_number(12, job.deadline, out);
    put_text(13, &document_text(job.variables.0), out);
    put_text(14, job.tenant_id, out);
    if let Some(task) = ListenerTask::of(job) {
        put_bytes(15, &user_task(task).encode_to_vec(), out);
    }
    put_number(16, i32::from(kind_of(job.job_kind)).into(), out);
    put_number(17, i32::from(listener_event_of(job.job_listener_event_type)).into(), out);
    // Repeated fields encode empty elements too.
    job.tags.iter().for_each(|tag| put_bytes(18, tag.as_bytes(), out));
    put_number(19, job.priority.into(), out);
    put_text(21, job.lease_token, out);
    put_text(1000, job.business_id, out);
    put_number(1001, job.priority.into(), out);
}

const VARINT: u32 = 0;
const BYTES: u32 = 2;

fn put_number(field: u32, value: i64, out: &mut Vec<u8>) {
    if value != 0 {
        put_varint(u64::from(field << 3 | VARINT), out);
        put_varint(value as u64, out);
    }
}

fn put_text(field: u32, text: &str, out: &mut Vec<u8>) {
    if !text.is_empty() {
        put_bytes(field, text.as_bytes(), out);
    }
}

fn put_bytes(field: u32, bytes: &[u8], out: &mut Vec<u8>) {
    put_varint(u64::from(field << 3 | BYTES), out);
    put_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn put_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::{Document, ListBuffer};

    #[test]
    fn a_pushed_job_matches_the_generated_encoding() {
        let mut tags = ListBuffer::default();
        ["a", "b:c"].iter().for_each(|tag| tags.push(tag));
        let full = JobValue {
            job_type: "pay",
            process_instance_key: 1 << 51,
            bpmn_process_id: "örder",
            process_definition_version: -1,
            process_definition_key: 300,
            element_id: "task",
            element_instance_key: i64::MAX,
            custom_headers: Document(&[0x81, 0xa1, b'h', 0xa1, b'v']),
            worker: "w",
            retries: 3,
            deadline: 1_700_000_000_000,
            variables: Document(&[0x81, 0xa1, b'a', 1]),
            tenant_id: "<default>",
            tags: tags.as_list(),
            business_id: "order-7",
            lease_token: "token",
            priority: -3,
            ..JobValue::default()
        };
        for job in [full, JobValue { job_kind: JobKind::TaskListener, ..full }, JobValue::default()] {
            let mut message = Vec::new();
            put_job(42, &job, &mut message);
            assert_eq!(message, activated_job(42, &job).encode_to_vec());
        }
    }
}
