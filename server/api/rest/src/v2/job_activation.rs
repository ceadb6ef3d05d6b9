//! Activates jobs.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use axum::Json;
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_dispatch::commands::ActivateJobs;
use tidemill_dispatch::listener_job::ListenerTask;
use tidemill_dispatch::variables::job_headers_text;
use tidemill_dispatch::{ApiError, CollectedJobs, ErrorCode, JobPoll};
use tidemill_record::value::JobValue;
use tokio::time::{Sleep, sleep};
use utoipa::ToSchema;

use super::raw;
use crate::extract::Context;
use crate::fields::words;
use crate::json_body::Body;
use crate::key::Key;
use crate::openapi::{Describe, Description};
use crate::problem::ApiResult;
use crate::validation::validate;

/// Above this size, no further jobs are requested. Clients fail beyond 5 MB, and the open requests can add 4 MiB.
const RESPONSE_BYTES_ENOUGH: usize = 512 << 10;

words! {
    /// How a worker selects tenants.
    TenantChoice { Provided = "PROVIDED", Assigned = "ASSIGNED" }
}

/// A worker's request for jobs.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct ActivationRequest {
    #[schema(required = true)]
    r#type: Option<String>,
    worker: Option<String>,
    #[schema(required = true, minimum = 1)]
    timeout: Option<i64>,
    #[schema(required = true, minimum = 1)]
    max_jobs_to_activate: Option<i32>,
    fetch_variable: Option<Vec<String>>,
    request_timeout: Option<i64>,
    tenant_ids: Option<Vec<String>>,
    /// `ASSIGNED` activates jobs of all of the caller's tenants and ignores `tenantIds`.
    tenant_filter: Option<TenantChoice>,
    /// Gives each job a token, which is then required to complete or fail it.
    with_lease: Option<bool>,
}

impl ActivationRequest {
    fn message(self) -> ApiResult<ActivateJobs> {
        validate(|checks| ActivateJobs {
            job_type: checks.text("type", self.r#type),
            worker: self.worker.unwrap_or_default(),
            timeout: checks.above_zero("timeout", self.timeout),
            max_jobs_to_activate: checks.above_zero("maxJobsToActivate", self.max_jobs_to_activate),
            fetch_variables: self.fetch_variable.unwrap_or_default(),
            request_timeout: self.request_timeout.unwrap_or_default(),
            tenant_ids: self.tenant_ids.unwrap_or_default(),
            with_lease: self.with_lease.unwrap_or_default(),
            uses_assigned_tenants: self.tenant_filter == Some(TenantChoice::Assigned),
        })
    }
}

/// The activated jobs. Each is locked for the worker until its deadline.
#[derive(Serialize, ToSchema)]
struct ActivationResponse<'a> {
    jobs: Vec<ActivatedJob<'a>>,
}

/// The JSON text of an [`ActivationResponse`].
pub(super) struct EncodedJobs(Vec<u8>);

impl IntoResponse for EncodedJobs {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], self.0).into_response()
    }
}

impl Describe for EncodedJobs {
    fn describe(description: &mut Description) {
        Json::<ActivationResponse<'_>>::describe(description);
    }
}

/// A MessagePack document for [`DocumentFormatter`]. A `RawValue` would parse its JSON text again.
struct Packed<'a>(&'a [u8]);

impl Serialize for Packed<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// Writes byte arrays as the JSON of the documents that they contain, through a reusable buffer.
struct DocumentFormatter<'a>(&'a mut String);

impl serde_json::ser::Formatter for DocumentFormatter<'_> {
    fn write_byte_array<W: ?Sized + io::Write>(&mut self, writer: &mut W, document: &[u8]) -> io::Result<()> {
        self.0.clear();
        tidemill_dispatch::variables::put_document_text(document, self.0);
        writer.write_all(self.0.as_bytes())
    }
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ActivatedJob<'a> {
    r#type: &'a str,
    process_definition_id: &'a str,
    process_definition_version: i32,
    element_id: &'a str,
    #[schema(value_type = Object)]
    custom_headers: Box<RawValue>,
    worker: &'a str,
    retries: i32,
    deadline: i64,
    /// Only for the built-in REST connector: the host under whose limits the job was activated.
    #[serde(skip_serializing_if = "Option::is_none")]
    host_key: Option<String>,
    #[schema(value_type = Object)]
    variables: Packed<'a>,
    tenant_id: &'a str,
    job_key: Key,
    process_instance_key: Key,
    process_definition_key: Key,
    element_instance_key: Key,
    kind: &'static str,
    listener_event_type: &'static str,
    user_task: Option<UserTask>,
    tags: Vec<&'a str>,
    root_process_instance_key: Option<Key>,
    physical_tenant_id: &'static str,
    business_id: Option<&'a str>,
    priority: i32,
    job_lease_token: Option<&'a str>,
    /// The name of `jobLeaseToken` in prereleases of the 8.10 clients.
    lease_token: Option<&'a str>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct UserTask {
    action: String,
    assignee: Option<String>,
    candidate_groups: Vec<String>,
    candidate_users: Vec<String>,
    changed_attributes: Vec<String>,
    due_date: Option<String>,
    follow_up_date: Option<String>,
    form_key: Option<Key>,
    priority: Option<i32>,
    user_task_key: Option<Key>,
}

impl From<ListenerTask> for UserTask {
    fn from(task: ListenerTask) -> Self {
        Self {
            action: task.action.unwrap_or_default(),
            assignee: task.assignee,
            candidate_groups: task.candidate_groups,
            candidate_users: task.candidate_users,
            changed_attributes: task.changed_attributes,
            due_date: task.due_date,
            follow_up_date: task.follow_up_date,
            form_key: task.form_key.map(Key),
            priority: task.priority,
            user_task_key: task.user_task_key.map(Key),
        }
    }
}

fn activated((key, job): (i64, JobValue<'_>)) -> ApiResult<ActivatedJob<'_>> {
    Ok(ActivatedJob {
        r#type: job.job_type,
        process_definition_id: job.bpmn_process_id,
        process_definition_version: job.process_definition_version,
        element_id: job.element_id,
        custom_headers: raw(job_headers_text(&job))?,
        worker: job.worker,
        retries: job.retries,
        deadline: job.deadline,
        host_key: (job.host_key != 0 && job.worker == tidemill_secrets::CONNECTOR_WORKER)
            .then(|| job.host_key.to_string()),
        variables: Packed(job.variables.0),
        tenant_id: job.tenant_id,
        job_key: Key(key),
        process_instance_key: Key(job.process_instance_key),
        process_definition_key: Key(job.process_definition_key),
        element_instance_key: Key(job.element_instance_key),
        kind: job.job_kind.name(),
        listener_event_type: job.job_listener_event_type.name(),
        user_task: ListenerTask::of(&job).map(UserTask::from),
        tags: job.tags.iter().collect(),
        root_process_instance_key: Some(Key(root_of(&job))),
        physical_tenant_id: "default",
        business_id: Some(job.business_id).filter(|text| !text.is_empty()),
        priority: job.priority,
        job_lease_token: Some(job.lease_token).filter(|text| !text.is_empty()),
        lease_token: Some(job.lease_token).filter(|text| !text.is_empty()),
    })
}

/// The engine names the root only for jobs of called instances.
fn root_of(job: &JobValue<'_>) -> i64 {
    match job.root_process_instance_key {
        -1 => job.process_instance_key,
        root => root,
    }
}

/// Responds when there are jobs or the poll times out. The poll is dropped with the connection, which yields its jobs.
pub(super) async fn activate(
    Context(context): Context,
    Body(request): Body<ActivationRequest>,
) -> ApiResult<EncodedJobs> {
    let is_connector = request.worker.as_deref() == Some(tidemill_secrets::CONNECTOR_WORKER);
    if is_connector && tidemill_dispatch::topics::is_copy() {
        return Err(ApiError::new(ErrorCode::Unavailable, tidemill_cluster::COPY_NOTICE).into());
    }
    let request = request.message()?;
    // The first jobs must not time out behind a slow partition. Its jobs are yielded if they come later.
    let (patience, mut deadline) =
        (Duration::from_millis((request.timeout / 4).clamp(500, 60_000) as u64), pin!(None::<Sleep>));
    let mut poll = JobPoll::open(request, &context)?;
    let (mut json, mut scratch) = (br#"{"jobs":["#.to_vec(), String::new());
    let mut collected = CollectedJobs::default();
    loop {
        let next = poll_fn(|task| match (poll.poll_batch(task), deadline.as_mut().as_pin_mut()) {
            (Poll::Pending, Some(deadline)) => deadline.poll(task).map(|()| None),
            (next, _) => next,
        });
        let Some(batch) = next.await.transpose()? else { break };
        if deadline.is_none() {
            deadline.set(Some(sleep(patience)));
        }
        collected.add(&batch);
        json.reserve(2 * batch.byte_count());
        for job in batch.jobs().map(activated) {
            if !json.ends_with(b"[") {
                json.push(b',');
            }
            let mut serializer =
                serde_json::Serializer::with_formatter(&mut json, DocumentFormatter(&mut scratch));
            job?.serialize(&mut serializer).expect("jobs are plain data");
        }
        // The built-in connector keeps several polls open, so it gains nothing by waiting for further partitions.
        if is_connector || json.len() >= RESPONSE_BYTES_ENOUGH {
            poll.stop_requesting();
        }
    }
    collected.deliver();
    json.extend(b"]}");
    Ok(EncodedJobs(json))
}
