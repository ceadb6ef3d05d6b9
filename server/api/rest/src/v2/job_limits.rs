//! Named limits, which job types, topics and the hosts of the REST connector can share. The engine validates the settings.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::Path;
use tidemill_api::workflow::{JobLimit, JobLimitList, JobPolicySettings, LimitedJobType, LimitedJobs};
use tidemill_cluster::Topic;
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::PolicyChange;
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::{RequestContext, query, topics};
use tidemill_record::host_key;
use tidemill_record::query::response::NamedLimit;
use tidemill_record::query::{CountHostJobs, ListNamedLimits};

use super::Done;
use super::job_policies::{Applied, Survey, apply, paused, setting_texts, typed_settings};
use crate::Routes;
use crate::extract::Context;
use crate::json_body::Body;
use crate::problem::{ApiResult, Problem};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    let audit = |operation| AuditKind::new(EntityType::Resource, operation);
    routes.tag = "Job policy";
    routes.add("GET /v2/job-limits", Full(SystemRead), list, "List the named job limits");
    routes.add("PUT /v2/job-limits/{name}", Full(SystemChange), replace, "Replace a named job limit").audit(audit(Update));
    routes.add("PATCH /v2/job-limits/{name}", Full(SystemChange), update, "Change some settings of a named job limit")
        .audit(audit(Update));
    routes.add("DELETE /v2/job-limits/{name}", Full(SystemChange), remove, "Remove a named job limit").audit(audit(Delete));
    routes.add("POST /v2/job-limits/{name}/pause", Full(SystemChange), pause, "Stop activating the jobs of a named limit")
        .audit(audit(Update));
    routes.add("POST /v2/job-limits/{name}/resume", Full(SystemChange), resume, "Activate the jobs of a named limit again")
        .audit(audit(Update));
}

fn host_keys(limit: &NamedLimit) -> Vec<i64> {
    let entries = limit.settings.get("hosts").into_iter().flat_map(|list| list.split(','));
    entries.filter_map(|entry| host_key::of_entry(entry.trim())).collect()
}

async fn count_jobs(
    context: &RequestContext,
    survey: &Survey,
    limit: &NamedLimit,
    all_hosts: &[i64],
) -> Option<LimitedJobs> {
    let (mut total, all, own) =
        (LimitedJobs::default(), topics::all(), BTreeSet::from_iter(host_keys(limit)));
    for (first_partition, job_type, is_whole) in &limit.job_types {
        let topic = all.iter().find(|it| i32::from(it.first()) == *first_partition)?;
        let jobs = survey.jobs(topic, job_type)?;
        if *is_whole {
            total.active += jobs.active.unwrap_or(0);
            total.waiting += jobs.held + jobs.ready;
            continue;
        }
        let request = CountHostJobs { host_keys: all_hosts.to_vec() };
        for partition in Vec::from_iter(topic.partitions()) {
            let counts = query(&context.principal, partition, &request).await.ok()?.parse().ok()??;
            for (_, jobs) in counts.iter().filter(|(host, _)| own.contains(host)) {
                total.active += jobs.active;
                total.waiting += jobs.waiting;
            }
        }
    }
    Some(total)
}

/// All limits, or the one with a name.
async fn read(context: &RequestContext, only: Option<&str>) -> ApiResult<Vec<JobLimit>> {
    let mut limits = query(&context.principal, PartitionId::CATALOG, &ListNamedLimits {})
        .await?
        .parse()?
        .unwrap_or_default();
    let all_hosts = Vec::from_iter(limits.iter().flat_map(host_keys));
    limits.retain(|it| only.is_none_or(|name| it.name == name));
    limits.sort_by(|one, other| one.name.cmp(&other.name));
    let mut used = topics::all();
    used.retain(|topic| {
        limits.iter().flat_map(|it| &it.job_types).any(|it| it.0 == i32::from(topic.first()))
    });
    let (survey, mut items) =
        (Survey::of(context, used.iter().flat_map(Topic::partitions)).await, Vec::new());
    for limit in limits {
        let jobs = count_jobs(context, &survey, &limit, &all_hosts).await;
        let job_types = limit.job_types.into_iter().filter_map(|(first_partition, r#type, _)| {
            let topic = used.iter().find(|it| i32::from(it.first()) == first_partition)?;
            Some(LimitedJobType { topic: topic.name.clone(), r#type })
        });
        let settings =
            typed_settings(limit.settings.iter().map(|(name, text)| (name.as_str(), text.as_str())));
        items.push(JobLimit {
            name: limit.name,
            settings,
            job_types: job_types.collect(),
            jobs,
            pending_partitions: Vec::new(),
        });
    }
    Ok(items)
}

async fn list(Context(context): Context) -> ApiResult<Json<JobLimitList>> {
    require_all_tenants(&context)?;
    Ok(Json(JobLimitList { items: read(&context, None).await? }))
}

fn require_all_tenants(context: &RequestContext) -> ApiResult<()> {
    match topics::all().iter().all(|topic| context.principal.may_act_for(&topic.tenant)) {
        true => Ok(()),
        false => Err(Problem::new(403, "FORBIDDEN", "Named job limits require access to all tenants")),
    }
}

async fn change(context: &RequestContext, name: String, change: PolicyChange) -> ApiResult<Json<JobLimit>> {
    require_all_tenants(context)?;
    context.principal.audit(|target| target.name = Some(format!("job limit {}", excerpt(&name))));
    let Applied { settings, pending, .. } = apply(context, None, &name, change).await?;
    // The change has succeeded, even if its jobs cannot be counted.
    let current = read(context, Some(&name)).await.ok().and_then(|mut items| items.pop());
    let (job_types, jobs) = current.map(|it| (it.job_types, it.jobs)).unwrap_or_default();
    Ok(Json(JobLimit { name, settings, job_types, jobs, pending_partitions: pending }))
}

async fn replace(
    Path(name): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobLimit>> {
    change(&context, name, PolicyChange::Replace(setting_texts(settings)?)).await
}

async fn update(
    Path(name): Path<String>,
    Context(context): Context,
    Body(settings): Body<JobPolicySettings>,
) -> ApiResult<Json<JobLimit>> {
    change(&context, name, PolicyChange::Update(setting_texts(settings)?)).await
}

async fn remove(Path(name): Path<String>, Context(context): Context) -> ApiResult<Done> {
    change(&context, name, PolicyChange::Remove).await.map(|_| Done)
}

async fn pause(Path(name): Path<String>, Context(context): Context) -> ApiResult<Json<JobLimit>> {
    change(&context, name, paused(true)).await
}

async fn resume(Path(name): Path<String>, Context(context): Context) -> ApiResult<Json<JobLimit>> {
    change(&context, name, paused(false)).await
}
