//! Activates, completes, fails and updates jobs.

use std::future::poll_fn;

use axum::Json;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tidemill_core::level::Level;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{
    self, ActivateJobs, CompleteJob, FailJob, JobChanges, ThrowError, UpdateJob, UpdateJobRetries,
    UpdateJobTimeout, UserTaskChanges,
};
use tidemill_dispatch::listener_job::ListenerTask;
use tidemill_dispatch::variables::{document_text, job_headers_text};
use tidemill_dispatch::{JobPoll, call, topics};
use tidemill_record::value::JobValue;
use utoipa::ToSchema;

use super::{Done, non_empty, raw};
use crate::Routes;
use crate::extract::Context;
use crate::fields::{Variables, words};
use crate::json_body::{Body, Optional};
use crate::key::{Key, KeyOf};
use crate::problem::ApiResult;
use crate::validation::validate;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Job";
    routes.add("POST /v2/jobs/activation", ById(JobWork), activate, "Activate jobs, with long polling").long_lived();
    routes.add("POST /v2/jobs/{jobKey}/completion", ById(JobWork), complete, "Complete a job");
    routes.add("POST /v2/jobs/{jobKey}/failure", ById(JobWork), fail,
        "Fail a job, which raises an incident if no retries are left");
    routes.add("POST /v2/jobs/{jobKey}/error", ById(JobWork), throw_error, "Throw a BPMN error");
    routes.add("PATCH /v2/jobs/{jobKey}", ById(JobWork), update, "Update the retries, timeout or priority of a job");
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
        user_task: ListenerTask::of(&job).map(UserTask::from),
        tags: job.tags.iter().map(str::to_owned).collect(),
        root_process_instance_key: root_of(&job).map(Key),
        physical_tenant_id: "default",
        business_id: non_empty(job.business_id),
        priority: job.priority,
        job_lease_token: non_empty(job.lease_token),
        lease_token: non_empty(job.lease_token),
    })
}

/// The engine names the root only for jobs of called instances. Before release 0.4 it never does, so the root is unknown
/// until the upgrade is finished.
fn root_of(job: &JobValue<'_>) -> Option<i64> {
    match job.root_process_instance_key {
        -1 => (topics::agreed_level() >= Level::RELEASE_0_4).then_some(job.process_instance_key),
        root => Some(root),
    }
}

/// Responds when there are jobs or the poll times out. The poll is dropped with the connection, which yields its jobs.
async fn activate(
    Context(context): Context,
    Body(request): Body<ActivationRequest>,
) -> ApiResult<Json<ActivationResponse>> {
    // The built-in connector keeps several polls open, so it gains nothing by waiting for further partitions.
    let wants_first_batch = request.worker.as_deref() == Some(tidemill_secrets::CONNECTOR_WORKER);
    let mut poll = JobPoll::open(request.message()?, &context)?;
    let (mut jobs, mut bytes) = (Vec::new(), 0);
    while bytes < RESPONSE_BYTES_ENOUGH && (jobs.is_empty() || !wants_first_batch) {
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
    result: Option<JobResult>,
    #[serde(alias = "leaseToken")]
    job_lease_token: Option<String>,
    /// Assigns this id to the process instance of the job.
    business_id: Option<String>,
}

words! {
    /// The type of a job result.
    JobResultType { UserTask = "userTask", AdHocSubProcess = "adHocSubProcess" }
}

/// The result of a task listener or an ad-hoc sub-process. For other jobs it must have no effect.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct JobResult {
    r#type: Option<JobResultType>,
    denied: Option<bool>,
    denied_reason: Option<String>,
    corrections: Option<JobResultCorrections>,
    activate_elements: Option<Vec<JobResultActivateElement>>,
    is_completion_condition_fulfilled: Option<bool>,
    is_cancel_remaining_instances: Option<bool>,
}

/// Corrections of a user task. `null` leaves a value unchanged; an empty string or list clears it.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct JobResultCorrections {
    assignee: Option<String>,
    due_date: Option<String>,
    follow_up_date: Option<String>,
    candidate_users: Option<Vec<String>>,
    candidate_groups: Option<Vec<String>>,
    #[schema(minimum = 0, maximum = 100)]
    priority: Option<i32>,
}

/// An element to activate in an ad-hoc sub-process, with its local variables.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct JobResultActivateElement {
    #[schema(required = true)]
    element_id: Option<String>,
    #[serde(default)]
    variables: Variables,
}

impl From<JobResult> for commands::JobResult {
    fn from(result: JobResult) -> Self {
        let JobResultCorrections {
            assignee,
            due_date,
            follow_up_date,
            candidate_users,
            candidate_groups,
            priority,
        } = result.corrections.unwrap_or_default();
        let elements = result.activate_elements.into_iter().flatten();
        Self {
            result_type: result.r#type.map(|result_type| match result_type {
                JobResultType::UserTask => tidemill_record::JobResultType::UserTask,
                JobResultType::AdHocSubProcess => tidemill_record::JobResultType::AdHocSubProcess,
            }),
            denied: result.denied.unwrap_or_default(),
            denied_reason: result.denied_reason.unwrap_or_default(),
            corrected_assignee: assignee,
            corrections: UserTaskChanges {
                candidate_groups,
                candidate_users,
                due_date,
                follow_up_date,
                priority,
            },
            activate_elements: elements
                .map(|it| (it.element_id.unwrap_or_default(), it.variables.0))
                .collect(),
            is_completion_condition_fulfilled: result.is_completion_condition_fulfilled.unwrap_or_default(),
            is_cancel_remaining_instances: result.is_cancel_remaining_instances.unwrap_or_default(),
        }
    }
}

async fn complete(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Optional(request): Optional<CompletionRequest>,
) -> ApiResult<Done> {
    let message = CompleteJob {
        job_key,
        variables: request.variables.0,
        result: request.result.map(|result| Box::new(result.into())),
        lease_token: request.job_lease_token.unwrap_or_default(),
        business_id: request.business_id.unwrap_or_default(),
    };
    call(message, &context).await?;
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
    #[serde(alias = "leaseToken")]
    job_lease_token: Option<String>,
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
        lease_token: request.job_lease_token.unwrap_or_default(),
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
    #[serde(alias = "leaseToken")]
    job_lease_token: Option<String>,
}

async fn throw_error(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<ErrorRequest>,
) -> ApiResult<Done> {
    let message = validate(|checks| ThrowError {
        job_key,
        error_code: checks.text("errorCode", request.error_code),
        error_message: request.error_message.unwrap_or_default(),
        variables: request.variables.0,
        lease_token: request.job_lease_token.unwrap_or_default(),
    })?;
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
    #[serde(alias = "leaseToken")]
    job_lease_token: Option<String>,
}

/// The new attributes of a job. At least one is required.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct JobChangeset {
    #[schema(minimum = 1)]
    retries: Option<i32>,
    timeout: Option<i64>,
    priority: Option<i32>,
}

pub(super) fn changes(changeset: Option<JobChangeset>) -> ApiResult<JobChanges> {
    let JobChangeset { retries, timeout, priority } =
        validate(|checks| checks.required("changeset", changeset))?;
    validate(|checks| {
        if retries.is_none() && timeout.is_none() && priority.is_none() {
            checks.fail("At least one of [retries, timeout, priority] is required".to_owned());
        }
        if retries.is_some() {
            checks.above_zero("retries", retries);
        }
        JobChanges { retries, timeout, priority }
    })
}

async fn update(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<UpdateRequest>,
) -> ApiResult<Done> {
    let (operation_reference, lease_token) =
        (request.operation_reference, request.job_lease_token.unwrap_or_default());
    let changes = changes(request.changeset)?;
    if changes.priority.is_some() {
        call(UpdateJob { job_key, changes, operation_reference, lease_token }, &context).await?;
        return Ok(Done);
    }
    // Earlier releases need two commands. The one more likely to be rejected goes first, so that both apply or neither.
    let JobChanges { retries, timeout, .. } = changes;
    if let Some(timeout) = timeout {
        let message =
            UpdateJobTimeout { job_key, timeout, operation_reference, lease_token: lease_token.clone() };
        call(message, &context).await?;
    }
    if let Some(retries) = retries {
        let message = UpdateJobRetries { job_key, retries, operation_reference, lease_token };
        call(message, &context).await?;
    }
    Ok(Done)
}
