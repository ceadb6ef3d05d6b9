//! Activates, completes, fails and updates jobs.

use std::future::poll_fn;

use axum::Json;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_auth::declare::*;
use tidemill_dispatch::JobPoll;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{
    ActivateJobs, CompleteJob, FailJob, ThrowError, UpdateJobRetries, UpdateJobTimeout,
};
use tidemill_dispatch::variables::{document_text, job_headers_text};
use tidemill_record::value::JobValue;
use utoipa::ToSchema;

use super::{Done, non_empty, raw};
use crate::Routes;
use crate::extract::Context;
use crate::fields::{NotOffered, Variables, words};
use crate::json_body::{Body, Optional};
use crate::key::{Key, KeyOf};
use crate::problem::ApiResult;
use crate::validation::Checks;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Job";
    routes.add("POST /v2/jobs/activation", ById(ProcessWork), activate, "Activate jobs, with long polling").long_lived();
    routes.add("POST /v2/jobs/{jobKey}/completion", ById(ProcessWork), complete, "Complete a job");
    routes.add("POST /v2/jobs/{jobKey}/failure", ById(ProcessWork), fail,
        "Fail a job, which raises an incident if no retries are left");
    routes.add("POST /v2/jobs/{jobKey}/error", ById(ProcessWork), throw_error, "Throw a BPMN error");
    routes.add("PATCH /v2/jobs/{jobKey}", ById(ProcessWork), update, "Update the retries or timeout of a job");
}

/// Above this size, no further partition's jobs are added. Clients fail beyond 5 MB.
const RESPONSE_BYTES_ENOUGH: usize = 512 * 1024;

words! {
    /// How a worker selects tenants.
    TenantChoice { Provided = "PROVIDED", Assigned = "ASSIGNED" }
}

/// A worker's request for jobs.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ActivationRequest {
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
    #[serde(default, rename = "withLease")]
    _with_lease: NotOffered,
}

impl ActivationRequest {
    fn message(self) -> ApiResult<ActivateJobs> {
        let mut checks = Checks::default();
        let message = ActivateJobs {
            job_type: checks.text("type", self.r#type),
            worker: self.worker.unwrap_or_default(),
            timeout: checks.above_zero("timeout", self.timeout),
            max_jobs_to_activate: checks.above_zero("maxJobsToActivate", self.max_jobs_to_activate),
            fetch_variables: self.fetch_variable.unwrap_or_default(),
            request_timeout: self.request_timeout.unwrap_or_default(),
            tenant_ids: self.tenant_ids.unwrap_or_default(),
            uses_assigned_tenants: self.tenant_filter == Some(TenantChoice::Assigned),
        };
        checks.finish()?;
        Ok(message)
    }
}

/// The activated jobs. Each is locked for the worker until its deadline.
#[derive(Default, Serialize, ToSchema)]
struct ActivationResponse {
    jobs: Vec<ActivatedJob>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ActivatedJob {
    r#type: String,
    process_definition_id: String,
    process_definition_version: i32,
    element_id: String,
    #[schema(value_type = Object)]
    custom_headers: Box<RawValue>,
    worker: String,
    retries: i32,
    deadline: i64,
    #[schema(value_type = Object)]
    variables: Box<RawValue>,
    tenant_id: String,
    job_key: Key,
    process_instance_key: Key,
    process_definition_key: Key,
    element_instance_key: Key,
    kind: &'static str,
    listener_event_type: &'static str,
    user_task: Option<UserTask>,
    tags: Vec<String>,
    root_process_instance_key: Option<Key>,
    physical_tenant_id: &'static str,
    business_id: Option<String>,
    priority: i32,
    job_lease_token: Option<String>,
    /// The name of `jobLeaseToken` in prereleases of the 8.10 clients.
    lease_token: Option<String>,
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

fn activated((key, job): (i64, JobValue<'_>)) -> ApiResult<ActivatedJob> {
    Ok(ActivatedJob {
        r#type: job.job_type.to_owned(),
        process_definition_id: job.bpmn_process_id.to_owned(),
        process_definition_version: job.process_definition_version,
        element_id: job.element_id.to_owned(),
        custom_headers: raw(job_headers_text(&job))?,
        worker: job.worker.to_owned(),
        retries: job.retries,
        deadline: job.deadline,
        variables: raw(document_text(job.variables.0))?,
        tenant_id: job.tenant_id.to_owned(),
        job_key: Key(key),
        process_instance_key: Key(job.process_instance_key),
        process_definition_key: Key(job.process_definition_key),
        element_instance_key: Key(job.element_instance_key),
        kind: job.job_kind.name(),
        listener_event_type: job.job_listener_event_type.name(),
        user_task: None,
        tags: job.tags.iter().map(str::to_owned).collect(),
        root_process_instance_key: None,
        physical_tenant_id: "default",
        business_id: non_empty(job.business_id),
        priority: 0,
        job_lease_token: None,
        lease_token: None,
    })
}

/// Responds when there are jobs or the poll times out. The poll is dropped with the connection, which yields its jobs.
async fn activate(
    Context(context): Context,
    Body(request): Body<ActivationRequest>,
) -> ApiResult<Json<ActivationResponse>> {
    let mut poll = JobPoll::open(request.message()?, &context)?;
    let (mut jobs, mut bytes) = (Vec::new(), 0);
    while bytes < RESPONSE_BYTES_ENOUGH {
        match poll_fn(|task| poll.poll_batch(task)).await {
            None => break,
            Some(Ok(batch)) => {
                for job in batch.jobs().map(activated) {
                    jobs.push(job.inspect(|job| bytes += job.variables.get().len())?);
                }
            }
            // The earlier jobs already belong to the client.
            Some(Err(_)) if !jobs.is_empty() => break,
            Some(Err(error)) => return Err(error.into()),
        }
    }
    Ok(Json(ActivationResponse { jobs }))
}

/// The result of a job.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CompletionRequest {
    #[serde(default)]
    variables: Variables,
    #[serde(rename = "result")]
    _result: Option<JobResult>,
    #[serde(default, rename = "jobLeaseToken", alias = "leaseToken")]
    _job_lease_token: NotOffered,
    #[serde(default, rename = "businessId")]
    _business_id: NotOffered,
}

words! {
    /// The type of a job result.
    JobResultType { UserTask = "userTask", AdHocSubProcess = "adHocSubProcess" }
}

/// The result of a task listener or an ad-hoc sub-process. Neither is supported, so it must be empty.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct JobResult {
    #[serde(rename = "type")]
    _type: Option<JobResultType>,
    #[serde(default, rename = "denied")]
    _denied: NotOffered,
    #[serde(default, rename = "deniedReason")]
    _denied_reason: NotOffered,
    #[serde(default, rename = "corrections")]
    _corrections: NotOffered,
    #[serde(default, rename = "activateElements")]
    _activate_elements: NotOffered,
    #[serde(default, rename = "isCompletionConditionFulfilled")]
    _is_completion_condition_fulfilled: NotOffered,
    #[serde(default, rename = "isCancelRemainingInstances")]
    _is_cancel_remaining_instances: NotOffered,
}

async fn complete(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<CompletionRequest>,
) -> ApiResult<Done> {
    let variables = request.variables.0;
    call(CompleteJob { job_key, variables }, &context).await?;
    Ok(Done)
}

/// Why a job failed, and when to retry it.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct FailureRequest {
    retries: Option<i32>,
    error_message: Option<String>,
    retry_back_off: Option<i64>,
    #[serde(default)]
    variables: Variables,
    #[serde(default, rename = "jobLeaseToken", alias = "leaseToken")]
    _job_lease_token: NotOffered,
}

async fn fail(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<FailureRequest>,
) -> ApiResult<Done> {
    let message = FailJob {
        job_key,
        retries: request.retries.unwrap_or_default(),
        error_message: request.error_message.unwrap_or_default(),
        retry_back_off: request.retry_back_off.unwrap_or_default(),
        variables: request.variables.0,
    };
    call(message, &context).await?;
    Ok(Done)
}

/// A BPMN error.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ErrorRequest {
    #[schema(required = true)]
    error_code: Option<String>,
    error_message: Option<String>,
    #[serde(default)]
    variables: Variables,
    #[serde(default, rename = "jobLeaseToken", alias = "leaseToken")]
    _job_lease_token: NotOffered,
}

async fn throw_error(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<ErrorRequest>,
) -> ApiResult<Done> {
    let mut checks = Checks::default();
    let message = ThrowError {
        job_key,
        error_code: checks.text("errorCode", request.error_code),
        error_message: request.error_message.unwrap_or_default(),
        variables: request.variables.0,
    };
    checks.finish()?;
    call(message, &context).await?;
    Ok(Done)
}

/// The changes to a job.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct UpdateRequest {
    #[schema(required = true)]
    changeset: Option<JobChangeset>,
    operation_reference: Option<u64>,
    #[serde(default, rename = "jobLeaseToken", alias = "leaseToken")]
    _job_lease_token: NotOffered,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct JobChangeset {
    #[schema(minimum = 1)]
    retries: Option<i32>,
    timeout: Option<i64>,
    #[serde(default, rename = "priority")]
    _priority: NotOffered,
}

async fn update(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<UpdateRequest>,
) -> ApiResult<Done> {
    let operation_reference = request.operation_reference;
    let mut checks = Checks::default();
    let JobChangeset { retries, timeout, .. } = checks.required("changeset", request.changeset);
    checks.finish()?;
    let mut checks = Checks::default();
    if retries.is_none() && timeout.is_none() {
        checks.fail("At least one of [retries, timeout] is required".to_owned());
    }
    // This takes two commands. The one more likely to be rejected goes first, so that both apply or neither.
    if retries.is_some() {
        checks.above_zero("retries", retries);
    }
    checks.finish()?;
    if let Some(timeout) = timeout {
        let message = UpdateJobTimeout { job_key, timeout, operation_reference };
        call(message, &context).await?;
    }
    if let Some(retries) = retries {
        let message = UpdateJobRetries { job_key, retries, operation_reference };
        call(message, &context).await?;
    }
    Ok(Done)
}
