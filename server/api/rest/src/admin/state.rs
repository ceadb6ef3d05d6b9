//! Queries of the partitions' current state. They need no history. Most accept `?topic=NAME`.

use axum::extract::{Path, State};
use serde::Deserialize;
use serde_json::value::RawValue;
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::{unknown_partition, unreadable};
use tidemill_dispatch::{query, query_key, topics};
use tidemill_record::frame::QueryFrame;
use tidemill_record::partition_of_key;

use super::topics::check_partition;
use super::{called_instances, masking};
use crate::extract::{Caller, parse_number};
use crate::state::AppState;
use crate::{HttpResponse, HttpResult, QueryParams, Routes};

/// No further page of a partition is fetched after this many items.
const PARTITION_ITEMS_MAX: usize = 1_000;
/// Limit for the items of all partitions together.
const LIST_BYTES_MAX: usize = 256 << 20;

pub(super) fn routes(routes: &mut Routes) {
    routes.add_undocumented(
        "GET /query/instance/{key}",
        ById(ProcessRead),
        instance,
        "Get a running process instance",
    );
    routes.add_undocumented(
        "GET /query/inputs/{key}",
        Full(ProcessRead),
        inputs,
        "Get the input mappings of a job's element",
    );
    routes.add_undocumented("GET /query/incidents", ById(ProcessRead), incidents, "List open incidents");
    routes.add_undocumented(
        "GET /query/timers",
        Full(ProcessRead),
        timers,
        "List the timers that are due next",
    );
    routes.add_undocumented(
        "GET /query/digest",
        Full(SystemRead),
        digest,
        "Get the digest of a partition's state",
    );
}

pub(super) fn frame(question: &str, from: i64) -> QueryFrame<'_> {
    QueryFrame { question, key: -1, from, ..QueryFrame::default() }
}

async fn instance(
    State(state): AppState,
    Caller(principal): Caller,
    Path(key): Path<String>,
    params: QueryParams,
) -> HttpResult {
    let key: i64 = parse_number("key", &key)?;
    if let Some(topic) = params.text("topic") {
        check_partition(&principal, topic, u32::try_from(partition_of_key(key)).unwrap_or(0))?;
    }
    let response = query_key(&principal, "instance", key).await?;
    let json = match principal.allowed_ids() {
        _ if !response.found => None,
        None => Some(response.json),
        Some(ids) => called_instances::filter(&response.json, |id| ids.contains(id)).map_err(unreadable)?,
    };
    let json =
        json.map(|json| masking::instance(&state.config.masks, json)).transpose().map_err(unreadable)?;
    json.map(HttpResponse::raw_json)
        .ok_or_else(|| HttpResponse::error(404, format_args!("no process instance has the key {key}")))
}

async fn inputs(Caller(principal): Caller, Path(key): Path<String>) -> HttpResult {
    let key: i64 = parse_number("key", &key)?;
    match query_key(&principal, "inputs", key).await? {
        response if response.found => Ok(HttpResponse::raw_json(response.json)),
        _ => Err(HttpResponse::error(404, format_args!("no job has the key {key}"))),
    }
}

async fn digest(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    let number: u32 = params.number("partition")?.unwrap_or(1);
    let partition = PartitionId::new(number).ok_or_else(|| unknown_partition(number.into()))?;
    Ok(HttpResponse::raw_json(query(&principal, partition, frame("digest", -1)).await?.json))
}

async fn incidents(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    list(&principal, "incidents", &params, PARTITION_ITEMS_MAX).await
}

async fn timers(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    list(&principal, "timers", &params, 0).await
}

/// Concatenates the lists of all partitions. Each returns at least one page, and more until `item_count_min` is reached.
async fn list(principal: &Principal, name: &str, params: &QueryParams, item_count_min: usize) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Process {
        bpmn_process_id: String,
    }
    #[derive(Deserialize)]
    struct Incident {
        incident: Process,
    }
    let ids = principal.allowed_ids();
    let is_visible = |item: &RawValue| {
        ids.as_ref().is_none_or(|ids| {
            serde_json::from_str::<Incident>(item.get())
                .is_ok_and(|it| ids.contains(&it.incident.bpmn_process_id))
        })
    };
    let (mut all, mut bytes) = (Vec::new(), 0);
    for partition in topics::partitions(principal, params.text("topic"))? {
        let (mut from, mut count) = (Some(-1), 0);
        while let Some(start) = from {
            let response = query(principal, partition, frame(name, start)).await?;
            // A broker of release 0.1 does not know the query for timers.
            let items: Vec<Box<RawValue>> = match name {
                "timers" => response.parse()?.unwrap_or_default(),
                _ => serde_json::from_str(&response.json).map_err(unreadable)?,
            };
            count += items.len();
            from = Some(response.next).filter(|next| *next >= 0 && count < item_count_min);
            all.extend(
                items.into_iter().filter(|item| is_visible(item)).inspect(|item| bytes += item.get().len()),
            );
        }
        if bytes > LIST_BYTES_MAX {
            let text = format!(
                "the list of {name} is too large for one response; select a single topic with ?topic=NAME"
            );
            return Err(HttpResponse::error(500, text));
        }
    }
    Ok(HttpResponse::json(&all))
}
