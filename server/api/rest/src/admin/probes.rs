//! Health, metrics, and the management routes that Zeebe's probes and scrapers use.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use serde::Serialize;
use tidemill_api::health::{Health as HealthDocument, Probe};
use tidemill_cluster::topology::{Health, Role};
use tidemill_dispatch::StreamInfo;
use tidemill_dispatch::auth::declare::*;

use crate::blocking::Work;
use crate::extract::Caller;
use crate::state::AppState;
use crate::{HealthStatus, HttpResponse, HttpResult, Routes, visibility};

#[derive(Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
struct PartitionStatus {
    role: &'static str,
    stream_processor_phase: &'static str,
    health: &'static str,
}

#[derive(Serialize, utoipa::ToSchema)]
struct JobStreams {
    remote: Vec<StreamInfo>,
    client: Vec<StreamInfo>,
}

#[rustfmt::skip]
pub(crate) fn routes(routes: &mut Routes) {
    routes.tag = "Monitoring";
    let (live, ready): (Check, Check) = (|status| status.is_live, |status| status.is_ready);
    for (route, check) in [("GET /health", live), ("GET /health/ready", ready)] {
        routes.add(route, Public, move |state, caller| health(state, caller, check), "Get the broker's health")
            .returns::<HealthDocument>();
    }
    let summary = "Get the health status as UP or DOWN";
    for (name, check) in [("", live), ("/status", live), ("/startup", live), ("/liveness", live), ("/readiness", ready)] {
        routes.add(&format!("GET /actuator/health{name}"), Public, move |state| probe(state, check), summary).returns::<Probe>();
    }
    routes.add("GET /metrics", Full(SystemRead), metrics, "Get Prometheus metrics").returns_text("text/plain");
    routes.add("GET /actuator/prometheus", Full(SystemRead), metrics, "Get Prometheus metrics").returns_text("text/plain");
    routes.add("GET /actuator/partitions", Full(SystemRead), partitions, "List this broker's replicas");
    let streams = async |State(state): AppState, Caller(principal)| Json(state.config.open_streams.list(&principal));
    let both = move |state, caller| async move {
        let Json(streams) = streams(state, caller).await;
        Json(JobStreams { remote: streams.clone(), client: streams })
    };
    routes.add("GET /actuator/jobstreams", Full(SystemRead), both, "List open job streams");
    routes.add("GET /actuator/jobstreams/remote", Full(SystemRead), streams, "List open job streams");
    routes.add("GET /actuator/jobstreams/client", Full(SystemRead), streams, "List open job streams");
}

type Check = fn(HealthStatus) -> bool;

fn up_or_down(is_up: bool) -> (&'static str, u16) {
    if is_up { ("UP", 200) } else { ("DOWN", 503) }
}

/// Anonymous callers get no details.
async fn health(State(state): AppState, Caller(principal): Caller, check: Check) -> HttpResponse {
    #[derive(Serialize)]
    struct Summary {
        status: &'static str,
        ready: bool,
    }
    let mut details = String::new();
    let status = (state.backends.health)(&mut details);
    let response = match principal.is_auth_enabled() && principal.caller().is_none() {
        true => HttpResponse::json(&Summary { status: up_or_down(status.is_live).0, ready: status.is_ready }),
        false => HttpResponse::raw_json(visibility::filter_partition_lists(&principal, details)),
    };
    response.with_status(up_or_down(check(status)).1)
}

async fn probe(State(state): AppState, check: Check) -> HttpResponse {
    let (word, status) = up_or_down(check((state.backends.health)(&mut String::new())));
    HttpResponse::json(&Probe { status: word.to_owned() }).with_status(status)
}

async fn metrics(State(state): AppState, Caller(principal): Caller) -> HttpResult {
    let metrics = state.backends.metrics.clone();
    let render = move || {
        let mut text = String::new();
        metrics(&mut text);
        text
    };
    let text = state.helpers.run(Work::Metrics, render).await?;
    Ok(HttpResponse::ok(
        "text/plain; version=0.0.4; charset=utf-8",
        visibility::filter_metrics(&principal, text),
    ))
}

async fn partitions(State(state): AppState) -> Json<BTreeMap<u32, PartitionStatus>> {
    let topology = &state.config.topology;
    let own = topology.broker_id();
    let brokers = topology.topology().brokers;
    let held =
        brokers.into_iter().filter(|broker| broker.node_id == own).flat_map(|broker| broker.partitions);
    let replicas = held.map(|replica| {
        let (role, stream_processor_phase) = match replica.role {
            Role::Leader => ("LEADER", "PROCESSING"),
            Role::Follower => ("FOLLOWER", "REPLAY"),
            Role::Inactive => ("INACTIVE", "PAUSED"),
        };
        let health = match replica.health {
            Health::Healthy => "HEALTHY",
            Health::Unhealthy => "UNHEALTHY",
            Health::Dead => "DEAD",
        };
        (replica.partition_id, PartitionStatus { role, stream_processor_phase, health })
    });
    Json(replicas.collect())
}
