//! Job policies: the limits and the retry settings of the job types in a topic. The engine validates the settings.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::to_raw_value;
use tidemill_api::workflow::{JobCounts, JobPolicy, JobPolicyList, JobPolicySettings};
use tidemill_cluster::Topic;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{ChangeJobPolicy, PolicyChange};
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::tenant::{Tenants, public_id};
use tidemill_dispatch::{RequestContext, call, query, thread_local, topics};
use tidemill_model::input_branches::REST_JOB_TYPE;
use tidemill_record::query::{GetJobHolds, ListJobPolicies, ListNamedLimits, response};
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
/// A partition that takes longer to respond counts as unavailable.
const PARTITION_WAIT_MAX: Duration = Duration::from_secs(3);
/// The pause between two queries for the progress of a change.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(25);
/// How many such queries wait for a partition to get a change, and how many of them also for it to evaluate its keys.
const PROGRESS_QUERY_COUNT_MAX: usize = 200;
const SETTLING_QUERY_COUNT_MAX: usize = 40;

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
    routes.add("PUT /v2/connector-limits", Full(JobWork), announce, "Set the REST connector's limit per host in a topic")
        .audit(audit(Update));
}

/// Numbers and `paused` get their JSON types.
pub(super) fn typed_settings<'t>(settings: impl Iterator<Item = (&'t str, &'t str)>) -> JobPolicySettings {
    let typed = |name, text: &str| text.parse().ok().filter(|_| !["limit", "hosts"].contains(&name));
    JobPolicySettings(
        settings
            .map(|(name, text)| (name.to_owned(), typed(name, text).unwrap_or_else(|| text.into())))
            .collect(),
    )
}

pub(super) fn setting_texts(settings: JobPolicySettings) -> ApiResult<Vec<(String, String)>> {
    let text = |(name, value): (String, Value)| match value {
        Value::Null => Ok((name, String::new())),
        Value::String(text) => Ok((name, text)),
        Value::Bool(_) | Value::Number(_) => Ok((name, value.to_string())),
        _ => Err(Problem::invalid(format!(
            "The setting '{}' must be a string, a number or null.",
            excerpt(&name)
        ))),
    };
    settings.0.into_iter().map(text).collect()
}

/// The policies of some partitions; `None` for one that is unavailable.
pub(super) struct Survey(BTreeMap<PartitionId, Option<Vec<response::JobPolicy>>>);

impl Survey {
    pub(super) async fn of(context: &RequestContext, partitions: impl Iterator<Item = PartitionId>) -> Self {
        let read = async |partition| {
            let request = ListJobPolicies {};
            let response =
                tokio::time::timeout(PARTITION_WAIT_MAX, query(&context.principal, partition, &request))
                    .await;
            (partition, response.ok().and_then(|it| it.ok()?.parse().ok()).map(Option::unwrap_or_default))
        };
        Self(join_all(partitions.map(read)).await.into_iter().collect())
    }

    fn unavailable(&self) -> Vec<PartitionId> {
        self.0.iter().filter(|(_, list)| list.is_none()).map(|(partition, _)| *partition).collect()
    }

    /// The jobs of a type in a topic; `None` unless all its partitions have responded with that policy.
    pub(super) fn jobs(&self, topic: &Topic, job_type: &str) -> Option<JobCounts> {
        let find = |partition| self.0.get(&partition)?.as_ref()?.iter().find(|it| it.r#type == job_type);
        let all: Vec<_> = topic.partitions().map(find).collect::<Option<_>>()?;
        let sum = |field: fn(&response::JobPolicy) -> i64| all.iter().map(|it| field(it)).sum::<i64>();
        Some(JobCounts {
            active: all.iter().map(|it| it.active).sum(),
            held: sum(|it| it.held),
            ready: sum(|it| it.ready),
            invalid_keys: Some(sum(|it| it.invalid_keys)).filter(|count| *count > 0),
            key_error: all.iter().find_map(|it| it.key_error.clone()),
            null_keys: Some(sum(|it| it.null_keys)).filter(|count| *count > 0),
        })
    }
}

fn topic_of(context: &RequestContext) -> ApiResult<Topic> {
    Ok(topics::choose_own(context, Tenants::None, 0)?)
}

async fn list(Context(context): Context) -> ApiResult<Json<JobPolicyList>> {
    let topic = topic_of(&context)?;
    let mut policies =
        query(&context.principal, topic.first(), &ListJobPolicies {}).await?.parse()?.unwrap_or_default();
    let survey = Survey::of(&context, topic.partitions().filter(|_| !policies.is_empty())).await;
    policies.sort_by(|one, other| one.r#type.cmp(&other.r#type));
    let item = |response::JobPolicy { r#type, settings, .. }| JobPolicy {
        settings: typed_settings(settings.iter().map(|(name, text)| (name.as_str(), text.as_str()))),
        jobs: survey.jobs(&topic, &r#type),
        r#type,
        pending_partitions: Vec::new(),
    };
    Ok(Json(JobPolicyList { items: policies.into_iter().map(item).collect() }))
}

/// A change that all available partitions enforce.
pub(super) struct Applied {
    pub(super) settings: JobPolicySettings,
    /// The partitions that do not have it yet.
    pub(super) pending: Vec<u32>,
    survey: Survey,
}

/// Changes the policy of a topic, or a named limit. The engine refuses a change that an unavailable partition would break.
pub(super) async fn apply(
    context: &RequestContext,
    topic: Option<&Topic>,
    name: &str,
    change: PolicyChange,
) -> ApiResult<Applied> {
    let all = topic.map_or_else(topics::all, |topic| vec![topic.clone()]);
    let is_safe = match &change {
        PolicyChange::Update(settings) => settings.iter().all(|(name, _)| name == "paused"),
        other => matches!(other, PolicyChange::Remove),
    };
    let retries_end_ms = thread_local::now_ms() + PARTITION_WAIT_MAX.as_millis() as u64;
    let mut unavailable = Survey::of(context, all.iter().flat_map(Topic::partitions)).await.unavailable();
    // A query fails at once during an election or a reconnection, which is no reason to refuse the change.
    while !unavailable.is_empty() && !is_safe && thread_local::now_ms() < retries_end_ms {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        unavailable = Survey::of(context, unavailable.into_iter()).await.unavailable();
    }
    let (first_partition, job_type) = (topic.map(Topic::first), name.to_owned());
    let event = call(
        ChangeJobPolicy { first_partition, job_type, change, unavailable: unavailable.clone() },
        context,
    )
    .await?;
    let JobPolicyValue { settings, topics, is_unconfirmed, .. } = event.value()?;
    let is_affected =
        |it: &&Topic| !is_unconfirmed || topics.iter().any(|first| first == i32::from(it.first()));
    let (mut pending, mut open): (Vec<_>, Vec<_>) =
        all.iter().filter(is_affected).flat_map(Topic::partitions).partition(|it| unavailable.contains(it));
    // Each list has a later key than the change. A partition without policies shows none.
    let has_change = |list: &[response::JobPolicy]| {
        !is_unconfirmed
            || list.first().map_or(topic.is_some() && settings.is_empty(), |it| it.change_key > event.key)
    };
    let mut survey = Survey(BTreeMap::new());
    for count in 0..PROGRESS_QUERY_COUNT_MAX {
        survey.0.extend(Survey::of(context, open.iter().copied()).await.0);
        let is_busy = |it: &response::JobPolicy| {
            it.is_changing && count < SETTLING_QUERY_COUNT_MAX && unavailable.is_empty()
        };
        open.retain(|it| {
            survey.0[it].as_ref().is_some_and(|list| !has_change(list) || list.iter().any(is_busy))
        });
        if open.is_empty() {
            break;
        }
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
    pending.extend(open.into_iter().chain(survey.unavailable()).filter(|_| is_unconfirmed));
    let settings = typed_settings(settings.iter().map(|setting| (setting.name, setting.value)));
    Ok(Applied { settings, pending: pending.into_iter().map(PartitionId::get).collect(), survey })
}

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
    // The jobs would use permits that other tenants need.
    if let PolicyChange::Update(settings) | PolicyChange::Replace(settings) = &change
        && settings.iter().any(|(name, text)| name == "limit" && !text.is_empty())
        && context.principal.caller().is_some_and(|it| !it.permissions.contains(SystemChange))
    {
        return Err(Problem::new(
            403,
            "FORBIDDEN",
            "Sharing a job limit requires the permission system:change",
        ));
    }
    let Applied { settings, pending, survey } = apply(context, Some(&topic), &job_type, change).await?;
    Ok(Json(JobPolicy {
        jobs: survey.jobs(&topic, &job_type),
        r#type: job_type,
        settings,
        pending_partitions: pending,
    }))
}

/// The limits of the REST connector.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ConnectorLimits {
    /// The number of concurrent calls to one host and port.
    host_concurrency: u32,
}

async fn announce(Context(context): Context, Body(limits): Body<ConnectorLimits>) -> ApiResult<Done> {
    let settings = vec![("hostConcurrency".to_owned(), limits.host_concurrency.to_string())];
    match change(&context, REST_JOB_TYPE.to_owned(), PolicyChange::Announce(settings)).await {
        // After a refusal, the connector would call the hosts of named limits without them.
        Err(problem) if problem.status == 409 => {
            let named =
                query(&context.principal, PartitionId::CATALOG, &ListNamedLimits {}).await?.parse()?;
            let has_hosts = named.into_iter().flatten().any(|limit| limit.settings.contains_key("hosts"));
            Err(if has_hosts {
                Problem::new(503, "UNAVAILABLE", "The limit per host cannot be stored now")
            } else {
                problem
            })
        }
        Err(problem) if matches!(problem.status, 503 | 504) && !topics::may_have_host_limits() => {
            Err(Problem::new(409, "INVALID_STATE", "Partition 1 is unavailable"))
        }
        result => result.map(|_| Done),
    }
}

async fn replace(
    Path(job_type): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, PolicyChange::Replace(setting_texts(settings)?)).await
}

async fn update(
    Path(job_type): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobPolicy>> {
    change(&context, job_type, PolicyChange::Update(setting_texts(settings)?)).await
}

async fn remove(Path(job_type): Path<String>, Context(context): Context) -> ApiResult<Done> {
    change(&context, job_type, PolicyChange::Remove).await.map(|_| Done)
}

pub(super) fn paused(is_paused: bool) -> PolicyChange {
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
