//! Completes tasks with the fields of their forms.
//!
//! The partition merges each submission into the stored variables.

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::value::RawValue;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::call;
use tidemill_dispatch::commands::{SubmitJob, UserTaskStep};
use tidemill_dispatch::variables::read_document;
use utoipa::ToSchema;

use super::Done;
use super::user_tasks::act;
use crate::Routes;
use crate::extract::Context;
use crate::json_body::Body;
use crate::key::KeyOf;
use crate::problem::ApiResult;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "User task";
    routes.add("POST /v2/user-tasks/{userTaskKey}/submission", ById(TaskComplete), submit_task,
        "Complete a user task with the fields of its form").audit(AuditKind::new(EntityType::UserTask, Complete));
    routes.add("POST /v2/jobs/{jobKey}/submission", ById(JobWork), submit_job,
        "Complete a job-based user task with the fields of its form");
}

/// The result of a form.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TaskSubmission {
    /// The changes, each with a `path` and either a `value` or `rows`.
    #[schema(value_type = Vec<Object>)]
    #[serde(deserialize_with = "objects")]
    fields: Vec<Box<RawValue>>,
    /// The stored values that the person has seen, each with a `path` and a `value`.
    #[schema(value_type = Vec<Object>)]
    #[serde(deserialize_with = "objects")]
    shown: Vec<Box<RawValue>>,
}

fn objects<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Box<RawValue>>, D::Error> {
    let items = Vec::<Box<RawValue>>::deserialize(deserializer)?;
    match items.iter().position(|item| !item.get().starts_with('{')) {
        Some(index) => Err(de::Error::custom(format!("expected an object at index {index}"))),
        None => Ok(items),
    }
}

impl TaskSubmission {
    fn encode(self) -> ApiResult<Vec<u8>> {
        let mut encoded = Vec::new();
        read_document(&serde_json::to_string(&self).expect("it was parsed from JSON"), &mut encoded)?;
        Ok(encoded)
    }
}

async fn submit_task(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<TaskSubmission>,
) -> ApiResult<Done> {
    act(key, None, UserTaskStep::Submit(request.encode()?), &context).await
}

async fn submit_job(
    KeyOf(key): KeyOf,
    Context(context): Context,
    Body(request): Body<TaskSubmission>,
) -> ApiResult<Done> {
    call(SubmitJob { job_key: key, submission: request.encode()? }, &context).await?;
    Ok(Done)
}
