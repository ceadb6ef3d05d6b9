//! Queries of the partitions' current state. They need no history. Most accept `?topic=NAME`.

use std::collections::{HashMap, HashSet};

use axum::extract::{Path, State};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_dispatch::auth::Principal;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::unknown_partition;
use tidemill_dispatch::{query, query_key, query_page, topics};
use tidemill_record::masks::{MASKED_VALUE, Shown};
use tidemill_record::query::response::{
    Digest, Incident, InputMapping, Instance, Owner, Timer, Wait, printed,
};
use tidemill_record::query::{
    GetDigest, GetInputs, GetInstance, GetLocation, GetOwner, ListIncidents, ListTimers, Request,
};
use tidemill_record::{json_size, json_with_key_texts, partition_of_key};

use super::topics::check_partition;
use crate::extract::{Caller, parse_number};
use crate::state::AppState;
use crate::visibility::HIDDEN_NAME;
use crate::{HttpResponse, HttpResult, QueryParams, Routes};

/// No further page of a partition is fetched after this many items.
const PARTITION_ITEMS_MAX: usize = 1_000;
/// Limit for the items of all partitions together.
const LIST_BYTES_MAX: usize = 256 << 20;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.add("GET /query/instance/{key}", ById(ProcessRead), instance, "Get a running process instance")
        .query(&["topic"]).returns::<Instance>();
    routes.add("GET /query/inputs/{key}", Full(ProcessRead), inputs, "Get the input mappings of a job's element")
        .returns::<Vec<InputMapping>>();
    routes.add("GET /query/job/{key}", Full(ProcessRead), job, "Check that a job still exists").returns::<bool>();
    routes.add("GET /query/incidents", ById(ProcessRead), incidents, "List open incidents")
        .query(&["topic"]).returns::<Vec<Incident>>();
    routes.add("GET /query/timers", ById(ProcessRead), timers, "List the timers that are due next")
        .query(&["topic"]).returns::<Vec<Timer>>();
    routes.add("GET /query/digest", Full(SystemRead), digest, "Get the digest of a partition's state")
        .query(&["partition"]).returns::<Digest>();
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
    let not_found = || {
        HttpResponse::error(404, format_args!("no process instance has the key {key}"))
            .because(tidemill_dispatch::Reason::InstanceNotRunning)
    };
    let response = query_key(&principal, &GetInstance { key }).await?;
    let (ids, masks) = (principal.allowed_ids(), state.masks().await?);
    if ids.is_none() && masks.is_empty() {
        return response.json.map(HttpResponse::raw_json).ok_or_else(not_found);
    }
    let is_visible = |id: &str| ids.as_ref().is_none_or(|ids| ids.contains(id));
    let mut instance =
        response.parse()?.filter(|it| is_visible(&it.bpmn_process_id)).ok_or_else(not_found)?;
    if ids.is_some() {
        hide_called_instances(&mut instance, is_visible);
    }
    // All names remain, because a form must know which variables exist.
    for variable in instance.variables.iter_mut().filter(|it| masks.of(&it.name) != Shown::Whole) {
        variable.value = printed(|out| out.push_str(MASKED_VALUE));
    }
    Ok(HttpResponse::raw_json(json_with_key_texts(&instance)))
}

/// Removes the called instances of processes that the caller may not read.
fn hide_called_instances(instance: &mut Instance, is_visible: impl Fn(&str) -> bool) {
    instance.elements.retain(|element| is_visible(&element.bpmn_process_id));
    for wait in instance.elements.iter_mut().flat_map(|element| &mut element.waits_for) {
        if let Wait::CalledProcessInstance { bpmn_process_id, .. } = wait
            && !is_visible(bpmn_process_id)
        {
            *bpmn_process_id = HIDDEN_NAME.into();
        }
    }
    let scopes: HashSet<i64> = instance.elements.iter().map(|it| it.element_instance_key).collect();
    instance.variables.retain(|variable| scopes.contains(&variable.scope_key));
    instance.incidents.retain(|incident| is_visible(&incident.fields().bpmn_process_id));
}

async fn inputs(Caller(principal): Caller, Path(key): Path<String>) -> HttpResult {
    let job_key: i64 = parse_number("key", &key)?;
    let json = query_key(&principal, &GetInputs { job_key }).await?.json;
    json.map(HttpResponse::raw_json)
        .ok_or_else(|| HttpResponse::error(404, format_args!("no job has the key {job_key}")))
}

async fn job(Caller(principal): Caller, Path(key): Path<String>) -> HttpResult {
    let key: i64 = parse_number("key", &key)?;
    let exists =
        query_key(&principal, &GetLocation { key }).await?.parse()?.is_some_and(|it| it.job_key == key);
    Ok(HttpResponse::raw_json(exists.to_string()))
}

async fn digest(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    let number: u32 = params.number("partition")?.unwrap_or(1);
    let partition = PartitionId::new(number).ok_or_else(|| unknown_partition(number.into()))?;
    Ok(HttpResponse::raw_json(query(&principal, partition, &GetDigest {}).await?.json.unwrap_or_default()))
}

async fn incidents(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    let ids = principal.allowed_ids();
    let is_visible =
        |it: &Incident| ids.as_ref().is_none_or(|ids| ids.contains(&it.fields().bpmn_process_id));
    let incidents = list(&principal, &ListIncidents {}, &params, is_visible).await?;
    Ok(HttpResponse::raw_json(json_with_key_texts(&incidents)))
}

async fn timers(Caller(principal): Caller, params: QueryParams) -> HttpResult {
    let mut timers = list(&principal, &ListTimers {}, &params, |_| true).await?;
    if let Some(ids) = principal.allowed_ids() {
        // A timer's own partition has its definition, even if that has been deleted and is draining.
        let located =
            |it: &Timer| Some((it.fields().process_definition_key, Key::from_raw(it.key).partition()?));
        let definitions: HashMap<i64, PartitionId> = timers.iter().filter_map(located).collect();
        let mut visible = HashSet::new();
        for (key, partition) in definitions {
            let owner = query(&principal, partition, &GetOwner { key }).await?.parse()?;
            if matches!(owner, Some(Owner::ProcessId(id)) if ids.contains(&id)) {
                visible.insert(key);
            }
        }
        timers.retain(|timer| visible.contains(&timer.fields().process_definition_key));
    }
    Ok(HttpResponse::raw_json(json_with_key_texts(&timers)))
}

/// Concatenates the lists of all partitions.
async fn list<T: Serialize + DeserializeOwned, Q: Request<Response = Vec<T>>>(
    principal: &Principal,
    request: &Q,
    params: &QueryParams,
    is_visible: impl Fn(&T) -> bool,
) -> Result<Vec<T>, HttpResponse> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for partition in topics::partitions(principal, params.text("topic"))? {
        let (mut from, mut count) = (Some(-1), 0);
        while let Some(start) = from {
            let response = query_page(principal, partition, request, start).await?;
            let items = response.parse()?.unwrap_or_default();
            count += items.len();
            from = response.next.filter(|_| count < PARTITION_ITEMS_MAX);
            all.extend(items.into_iter().filter(&is_visible).inspect(|item| bytes += json_size(item)));
        }
        if bytes > LIST_BYTES_MAX {
            let text = format!(
                "the list of {} is too large for one response; select a single topic with ?topic=NAME",
                Q::NAME
            );
            return Err(HttpResponse::error(500, text));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `order` has called `payroll`, which has called `order-check`.
    const INSTANCE: &str = r#"{"bpmnProcessId": "order", "elements": [
        {"elementInstanceKey": 1, "bpmnProcessId": "order",
         "waitsFor": [{"type": "CALLED_PROCESS_INSTANCE", "bpmnProcessId": "payroll", "processInstanceKey": 2}]},
        {"elementInstanceKey": 2, "bpmnProcessId": "payroll"},
        {"elementInstanceKey": 3, "bpmnProcessId": "order-check", "waitsFor": [{"type": "OF_A_LATER_RELEASE"}]}],
        "variables": [{"scopeKey": 1, "name": "a", "value": 0.12345678901234567890123},
                      {"scopeKey": 2, "name": "b", "value": "payroll"}, {"scopeKey": 3, "name": "c", "value": "checked"}],
        "incidents": [{"key": 4, "incident":{"bpmnProcessId":"payroll"}}, {"key": 5, "incident":{"bpmnProcessId":"order"}}]}"#;

    #[test]
    fn only_visible_processes_remain() {
        let mut instance = serde_json::from_str(INSTANCE).unwrap();
        hide_called_instances(&mut instance, |id| id.starts_with("order"));
        let json = json_with_key_texts(&instance);
        assert!(!json.contains("payroll"), "{json}");
        for kept in [
            "0.12345678901234567890123",
            "checked",
            r#"{"key":5,"keyText":"5","incident":{"bpmnProcessId":"order"}}"#,
        ] {
            assert!(json.contains(kept), "{kept}: {json}");
        }
    }
}
