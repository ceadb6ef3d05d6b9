//! Completes, fails and updates jobs.

use serde::Deserialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{
    self, CompleteJob, FailJob, JobChanges, ReturnJob, ThrowError, UpdateJob, UserTaskChanges,
};
use utoipa::ToSchema;

use super::Done;
use super::job_activation::activate;
use crate::Routes;
use crate::extract::Context;
use crate::fields::{Variables, words};
use crate::json_body::{Body, Optional};
use crate::key::KeyOf;
use crate::problem::{ApiResult, Problem};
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
    routes.add("POST /v2/jobs/{jobKey}/return", ById(JobWork), give_back, "Return a job that was not started, at no cost");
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

/// Identifies the activation that is returned.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct JobReturnRequest {
    /// The job's deadline, as the activation has returned it.
    deadline: i64,
    /// Only for the built-in REST connector: the job's real host.
    host_key: Option<String>,
}

async fn give_back(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<JobReturnRequest>,
) -> ApiResult<Done> {
    let host_key = request.host_key.map_or(Ok(0), |text| text.parse()).ok().filter(|_| request.deadline >= 0);
    let host_key =
        host_key.ok_or_else(|| Problem::invalid("deadline and hostKey must be those of an activation"))?;
    call(ReturnJob { job_key, deadline: request.deadline, host_key }, &context).await?;
    Ok(Done)
}

async fn update(
    KeyOf(job_key): KeyOf,
    Context(context): Context,
    Body(request): Body<UpdateRequest>,
) -> ApiResult<Done> {
    let (operation_reference, lease_token) =
        (request.operation_reference, request.job_lease_token.unwrap_or_default());
    let changes = changes(request.changeset)?;
    call(UpdateJob { job_key, changes, operation_reference, lease_token }, &context).await?;
    Ok(Done)
}
