//! Lists, creates and deletes topics.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use tidemill_api::operations::{TopicDeletion, TopicList, TopicSummary};
use tidemill_cluster::{DEFAULT_TOPIC, Policy, Topic};
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::Reason;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{CopyClusterVariables, CreateTopic, DeleteTopic};
use tidemill_dispatch::error::{excerpt, foreign_tenant, unreadable};
use tidemill_dispatch::{
    ApiError, CallOptions, ErrorCode, RequestContext, call, global_listeners, query, thread_local, topics,
};

use crate::blocking::Work;
use crate::extract::Caller;
use crate::state::{AppState, RestState};
use crate::{HttpResponse, HttpResult, QueryParams, Routes};
use tidemill_record::query::response::Contents;
use tidemill_record::query::{CloseForDeletion, CountContents, GetDigest, Request};

/// How long a creation waits for the new partitions to serve requests.
const READY_TIMEOUT_MS: u64 = 15_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn routes(routes: &mut Routes) {
    routes.add("GET /topics", Full(TopicRead), list, "List topics");
    routes
        .add("POST /topics", Full(TopicCreate), create, "Create a topic")
        .query(&["name", "partitions", "replication_factor", "tenant", "placement"])
        .audit(AuditKind::admin(Create));
    routes
        .add("DELETE /topics", Full(SystemChange), delete, "Delete a topic and all its data")
        .query(&["name", "dry_run", "force"])
        .audit(AuditKind::admin(Delete));
}

/// Checks that a partition belongs to one of the caller's topics.
pub(super) fn check_partition(
    principal: &Principal,
    topic: &str,
    partition: u32,
) -> Result<PartitionId, HttpResponse> {
    if let Some(found) = topics::named(principal, topic)?.partitions().find(|it| it.get() == partition) {
        return Ok(found);
    }
    let text = format!("topic '{topic}' has no partition {partition}; see `tidemill topic list`");
    Err(HttpResponse::error(404, text).because(Reason::WrongTopic))
}

fn describe(topic: &Topic) -> TopicSummary {
    TopicSummary {
        name: topic.name.clone(),
        partitions: topic.partitions().collect(),
        replication_factor: topic.replication_factor,
        tenant: topic.tenant.clone(),
        placement: topic.placement.map(|it| it.name().to_owned()),
    }
}

async fn list(Caller(principal): Caller) -> Json<TopicList> {
    Json(TopicList { topics: topics::visible(&principal).iter().map(describe).collect() })
}

/// It is idempotent, and responds when the partitions serve requests.
async fn create(Caller(principal): Caller, params: QueryParams) -> HttpResult<Json<TopicSummary>> {
    let name = params.text("name").ok_or_else(|| HttpResponse::error(400, "'name' is missing"))?;
    let policy = |name| {
        let known = Policy::ALL.map(Policy::name).join(", ");
        let text = format!("'placement' must be one of {known}, but was '{}'", excerpt(name));
        Policy::named(name).ok_or_else(|| HttpResponse::error(400, text))
    };
    let topic = Topic {
        name: name.to_owned(),
        placement: params.text("placement").map(policy).transpose()?,
        partition_count: params.number("partitions")?.unwrap_or(1),
        replication_factor: params
            .number("replication_factor")?
            .unwrap_or_else(|| topics::default_replication_factor(name)),
        tenant: params.text("tenant").unwrap_or_default().to_owned(),
        ..Topic::default()
    };
    if !principal.may_act_for(&topic.tenant) {
        return Err(foreign_tenant(&topic.tenant).into());
    }
    topics::check_new(&topic)?;
    let context = RequestContext { principal, options: CallOptions::default() };
    let event = call(CreateTopic(topic), &context).await.map_err(|error| match error.code {
        ErrorCode::AlreadyExists => HttpResponse::error(409, error).because(Reason::AlreadyExists),
        ErrorCode::FailedPrecondition => HttpResponse::error(400, error),
        _ => error.into(),
    })?;
    let topic = Topic::of_record(&event.value()?).ok_or_else(|| unreadable("it is not a topic"))?;
    let deadline_ms = thread_local::now_ms() + READY_TIMEOUT_MS;
    for partition in topic.partitions() {
        while query(&context.principal, partition, &GetDigest {}).await.is_err() {
            if thread_local::now_ms() >= deadline_ms {
                let text = format!(
                    "topic '{name}' was created, but its partition {partition} is not ready yet; see the broker's log"
                );
                return Err(HttpResponse::error(504, text));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    // The catalog has sent them already, but before the partitions existed, and it repeats that only after some seconds.
    call(CopyClusterVariables(topic.first()), &context).await?;
    if let Err(error) = global_listeners::await_copy(&topic).await {
        let text = format!(
            "topic '{name}' was created, but does not have the global task listeners yet; create it again: {error}"
        );
        return Err(HttpResponse::error(503, text));
    }
    Ok(Json(describe(&topics::named(&context.principal, name).unwrap_or(topic))))
}

/// Without `force`, the topic must have no running instances and no buffered messages. Sinks must have its records.
async fn delete(
    State(state): AppState,
    Caller(principal): Caller,
    params: QueryParams,
) -> HttpResult<Json<TopicDeletion>> {
    // A misspelled dry run must not delete anything.
    if let Some(unknown) = params.names().find(|name| !["name", "dry_run", "force"].contains(name)) {
        return Err(HttpResponse::error(
            400,
            format_args!("'{}' is not a parameter of this request", excerpt(unknown)),
        ));
    }
    let name = params.text("name").ok_or_else(|| HttpResponse::error(400, "'name' is missing"))?;
    let (is_dry_run, is_forced, topic) =
        (params.flag("dry_run")?, params.flag("force")?, topics::committed(&principal, name)?);
    if name == DEFAULT_TOPIC {
        return Err(refusal(name, "it stores the list of topics and brokers"));
    }
    let mut contents = count_contents(&principal, &topic, &CountContents {}).await;
    if !is_dry_run {
        // The first check disturbs no client. Only the second one is conclusive, because no record can follow it.
        let has_sinks = check_deletion(&state, &topic, &contents, is_forced).await?;
        if has_sinks || !is_forced {
            let closing_ns = state.config.clock.monotonic_ns();
            contents = count_contents(&principal, &topic, &CloseForDeletion {}).await;
            if let Err(error) = &contents {
                return Err(refusal(name, format_args!("a partition cannot be closed ({error}); try again")));
            }
            check_deletion(&state, &topic, &contents, is_forced).await?;
            if (state.config.clock.monotonic_ns() - closing_ns) / 1_000_000_000
                > CloseForDeletion::SECONDS / 2
            {
                return Err(refusal(name, "its partitions have responded too slowly; try again"));
            }
        }
        call(DeleteTopic(topic.clone()), &RequestContext { principal, options: CallOptions::default() })
            .await?;
        let deadline_ms = thread_local::now_ms() + READY_TIMEOUT_MS;
        while topics::all().iter().any(|it| it.first() == topic.first())
            && thread_local::now_ms() < deadline_ms
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    let (running_instances, buffered_messages) = contents.ok().unzip();
    Ok(Json(TopicDeletion {
        topic: describe(&topic),
        running_instances,
        buffered_messages,
        dry_run: is_dry_run,
    }))
}

fn refusal(name: &str, reason: impl std::fmt::Display) -> HttpResponse {
    HttpResponse::error(409, format_args!("cannot delete the topic '{name}': {reason}"))
}

/// Fails if the deletion would lose anything that the caller has not given up. Returns whether a sink needs the topic's records.
async fn check_deletion(
    state: &RestState,
    topic: &Topic,
    contents: &Result<(u64, u64), ApiError>,
    is_forced: bool,
) -> HttpResult<bool> {
    let reason = match contents {
        Ok((instances, messages)) if instances + messages > 0 && !is_forced => format!(
            "it has {instances} running instance(s) and {messages} buffered message(s); use --force to delete them too"
        ),
        Err(error) if !is_forced => {
            format!("its contents are unknown ({error}); use --force to delete it anyway")
        }
        _ => {
            let (check, topic) = (state.backends.check_exported.clone(), topic.clone());
            match state.helpers.run(Work::Admin, move || check(&topic, is_forced)).await? {
                Ok(has_sinks) => return Ok(has_sinks),
                Err(reason) => reason,
            }
        }
    };
    Err(refusal(&topic.name, reason))
}

/// The numbers of running instances and of buffered messages.
async fn count_contents(
    principal: &Principal,
    topic: &Topic,
    request: &impl Request<Response = Contents>,
) -> Result<(u64, u64), ApiError> {
    let mut total = (0, 0);
    for partition in topic.partitions() {
        let contents = query(principal, partition, request).await?.parse()?;
        let Contents { instances, messages } = contents.ok_or_else(|| unreadable("it is empty"))?;
        total = (total.0 + instances, total.1 + messages);
    }
    Ok(total)
}
