//! Job policies: the limits and the retry settings of the job types in a topic. The engine validates the settings.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::to_raw_value;
use tidemill_cluster::Topic;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{ChangeJobPolicy, PolicyChange};
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::tenant::{Tenants, public_id};
use tidemill_dispatch::{RequestContext, call, query, topics};
use tidemill_record::query::{GetJobHolds, ListJobPolicies, response};
use tidemill_record::value::JobPolicyValue;
use tidemill_search::Page;
use utoipa::ToSchema;

use super::Done;
use crate::Routes;
use crate::extract::Context;
use crate::json_body::Body;
use crate::problem::{ApiResult, Problem};

/// A search needs only the history, so it does not wait long for a leader.
const HOLDS_WAIT_MAX: Duration = Duration::from_secs(1);

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    let audit = |operation| AuditKind::new(EntityType::Resource, operation);
    routes.tag = "Job policy";
    routes.add("GET /v2/job-policies", Full(ProcessRead), list, "List the job policies of a topic");
    routes.add("PUT /v2/job-policies/{type}", Full(ProcessDeploy), replace, "Replace the policy of a job type")
        .audit(audit(Update));
    routes.add("PATCH /v2/job-policies/{type}", Full(ProcessDeploy), update, "Change some settings of a job policy")
        .audit(audit(Update));
    routes.add("DELETE /v2/job-policies/{type}", Full(ProcessDeploy), remove, "Remove the policy of a job type")
        .audit(audit(Delete));
    routes.add("POST /v2/job-policies/{type}/pause", Full(ProcessDeploy), pause, "Stop activating the jobs of a type")
        .audit(audit(Update));
    routes.add("POST /v2/job-policies/{type}/resume", Full(ProcessDeploy), resume, "Activate the jobs of a paused type again")
        .audit(audit(Update));
}

/// Settings by name: `concurrency`, `rate`, `burst`, `key`, `keyConcurrency`, `keyRate`, `keyBurst`, `retryBackoff`,
/// `retryBackoffFactor`, `retryBackoffMax`, `retryJitter`, `maxTimeouts` and `paused`. In a request, null removes one.
#[derive(Default, Deserialize, Serialize, ToSchema)]
#[schema(value_type = Object)]
struct JobPolicySettings(BTreeMap<String, Value>);

impl JobPolicySettings {
    /// Numbers and `paused` get their JSON types.
    fn of_texts<'t>(settings: impl Iterator<Item = (&'t str, &'t str)>) -> Self {
        Self(
            settings
                .map(|(name, text)| (name.to_owned(), text.parse().unwrap_or_else(|_| text.into())))
                .collect(),
        )
    }

    fn into_texts(self) -> ApiResult<Vec<(String, String)>> {
        let text = |(name, value): (String, Value)| match value {
            Value::Null => Ok((name, String::new())),
            Value::String(text) => Ok((name, text)),
            Value::Bool(_) | Value::Number(_) => Ok((name, value.to_string())),
            _ => Err(Problem::invalid(format!(
                "The setting '{}' must be a string, a number or null.",
                excerpt(&name)
            ))),
        };
        self.0.into_iter().map(text).collect()
    }
}

/// The policy of a job type.
#[derive(Serialize, ToSchema)]
struct JobPolicy {
    r#type: String,
    settings: JobPolicySettings,
    /// Only in the list, and only if all partitions have responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    jobs: Option<JobCounts>,
}

/// The jobs under a policy.
#[derive(Clone, Copy, Serialize, ToSchema)]
struct JobCounts {
    /// The activated jobs; null unless the policy has a `concurrency`.
    active: Option<i64>,
    /// The jobs that wait for a limit or for the end of a pause.
    held: i64,
    /// The jobs that wait for a worker.
    ready: i64,
}

#[derive(Serialize, ToSchema)]
struct JobPolicyList {
    items: Vec<JobPolicy>,
}

async fn read(context: &RequestContext, partition: PartitionId) -> ApiResult<Vec<response::JobPolicy>> {
    Ok(query(&context.principal, partition, &ListJobPolicies {}).await?.parse()?.unwrap_or_default())
}

fn topic_of(context: &RequestContext) -> ApiResult<Topic> {
    Ok(topics::choose_own(context, Tenants::None, 0)?)
}

async fn list(Context(context): Context) -> ApiResult<Json<JobPolicyList>> {
    let topic = topic_of(&context)?;
    let mut policies = read(&context, topic.first()).await?;
    let mut is_complete = true;
    for partition in topic.partitions().skip(1).filter(|_| !policies.is_empty()).collect::<Vec<_>>() {
        let Ok(others) = read(&context, partition).await else {
            is_complete = false;
            break;
        };
        for other in others {
            if let Some(total) = policies.iter_mut().find(|policy| policy.r#type == other.r#type) {
                total.active = total.active.zip(other.active).map(|(own, other)| own + other);
                total.held += other.held;
                total.ready += other.ready;
            }
        }
    }
    policies.sort_by(|one, other| one.r#type.cmp(&other.r#type));
    let item = |response::JobPolicy { r#type, settings, active, held, ready }| JobPolicy {
        r#type,
        settings: JobPolicySettings::of_texts(
            settings.iter().map(|(name, text)| (name.as_str(), text.as_str())),
        ),
        jobs: is_complete.then_some(JobCounts { active, held, ready }),
    };
    Ok(Json(JobPolicyList { items: policies.into_iter().map(item).collect() }))
}

/// Responds when all partitions of the topic enforce the new policy.
async fn change(
    context: &RequestContext,
    job_type: String,
    change: PolicyChange,
) -> ApiResult<Json<JobPolicy>> {
    let topic = topic_of(context)?;
    context.principal.audit(|target| {
        target.name = Some(format!("job policy {}", excerpt(&job_type)));
        public_id(&topic.tenant).clone_into(&mut target.tenant);
    });
    let event = call(ChangeJobPolicy { first_partition: topic.first(), job_type, change }, context).await?;
    let JobPolicyValue { job_type, settings, .. } = event.value()?;
    let settings = JobPolicySettings::of_texts(settings.iter().map(|setting| (setting.name, setting.value)));
    Ok(Json(JobPolicy { r#type: job_type.to_owned(), settings, jobs: None }))
}

async fn replace(
    Path(job_type): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, PolicyChange::Replace(settings.into_texts()?)).await
}

async fn update(
    Path(job_type): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, PolicyChange::Update(settings.into_texts()?)).await
}

async fn remove(Path(job_type): Path<String>, Context(context): Context) -> ApiResult<Done> {
    change(&context, job_type, PolicyChange::Remove).await.map(|_| Done)
}

fn paused(is_paused: bool) -> PolicyChange {
    PolicyChange::Update(vec![("paused".to_owned(), is_paused.to_string())])
}

async fn pause(Path(job_type): Path<String>, Context(context): Context) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, paused(true)).await
}

async fn resume(Path(job_type): Path<String>, Context(context): Context) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, paused(false)).await
}

/// Adds `waitsFor` to the jobs of a search result that a policy holds. The history does not have it, because it changes with
/// every permit. If a partition does not respond, jobs are left as they are.
pub(super) async fn add_holds(context: &RequestContext, page: &mut Page) {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Job<'a> {
        job_key: &'a str,
        end_time: Option<&'a str>,
    }
    if !topics::has_job_policies() {
        return;
    }
    let (mut keys, mut places) = (BTreeMap::<PartitionId, Vec<i64>>::new(), HashMap::new());
    for (place, item) in page.items.iter().enumerate() {
        let Ok(Job { job_key, end_time: None }) = serde_json::from_str(item.get()) else { continue };
        let Ok(key) = job_key.parse() else { continue };
        if let Some(partition) = Key::from_raw(key).partition() {
            keys.entry(partition).or_default().push(key);
            places.insert(key, place);
        }
    }
    for (partition, job_keys) in keys {
        let request = GetJobHolds { job_keys };
        let Ok(response) =
            tokio::time::timeout(HOLDS_WAIT_MAX, query(&context.principal, partition, &request)).await
        else {
            return;
        };
        let holds = response.ok().and_then(|it| it.parse().ok().flatten());
        for (place, hold) in
            holds.into_iter().flatten().filter_map(|(key, hold)| Some((*places.get(&key)?, hold)))
        {
            let mut job: Value = serde_json::from_str(page.items[place].get()).expect("it was parsed before");
            job["waitsFor"] = hold.into();
            page.items[place] = to_raw_value(&job).expect("a value is JSON");
        }
    }
}
