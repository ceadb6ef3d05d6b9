//! Counts the waiting elements of an instance from its partition's state, without the history.

use std::collections::BTreeMap;

use axum::Json;
use serde::Serialize;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::{Reason, query_key};
use tidemill_record::query::GetInstance;
use tidemill_record::query::response::{Instance, Wait};
use utoipa::ToSchema;

use crate::Routes;
use crate::extract::Caller;
use crate::key::KeyOf;
use crate::problem::ApiResult;

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Process instance";
    routes.add("GET /v2/process-instances/{processInstanceKey}/statistics/wait-states", ById(ProcessRead), count,
        "Count the waiting elements of a running instance");
}

/// Elements that wait only while a child does. An ad-hoc sub-process can also wait for its job or for an activation.
const SCOPES: [&str; 5] = [
    "PROCESS",
    "SUB_PROCESS",
    "EVENT_SUB_PROCESS",
    "AD_HOC_SUB_PROCESS_INNER_INSTANCE",
    "MULTI_INSTANCE_BODY",
];

/// The number of waiting instances of each element.
#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
struct WaitStatesResponse {
    items: Vec<WaitingElement>,
}

#[derive(Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct WaitingElement {
    element_id: String,
    waiting_count: u64,
}

impl From<Instance> for WaitStatesResponse {
    /// Elements of called instances are excluded.
    fn from(instance: Instance) -> Self {
        let mut waiting = BTreeMap::new();
        for element in instance.elements {
            let is_own = element.process_instance_key == instance.process_instance_key;
            let is_scope = SCOPES.contains(&&*element.bpmn_element_type);
            let is_ad_hoc = element.bpmn_element_type == "AD_HOC_SUB_PROCESS";
            let counts = |wait: &Wait| match wait {
                Wait::Job { .. } | Wait::AdHocActivation => true,
                Wait::Processing => false,
                _ => !is_ad_hoc,
            };
            if is_own && !is_scope && element.waits_for.iter().any(counts) {
                *waiting.entry(element.element_id).or_default() += 1;
            }
        }
        let items = waiting.into_iter();
        Self {
            items: items
                .map(|(element_id, waiting_count)| WaitingElement { element_id, waiting_count })
                .collect(),
        }
    }
}

async fn count(KeyOf(key): KeyOf, Caller(principal): Caller) -> ApiResult<Json<WaitStatesResponse>> {
    let instance = match query_key(&principal, &GetInstance { key }).await {
        // The partitions of other tenants appear not to exist.
        Err(error) if error.reason == Reason::UnknownPartition => None,
        response => response?.parse()?,
    };
    let instance =
        instance.filter(|it| principal.allowed_ids().is_none_or(|ids| ids.contains(&it.bpmn_process_id)));
    // Camunda's clients expect no 404 here.
    let Some(instance) = instance else { return Ok(Json(WaitStatesResponse { items: Vec::new() })) };
    Ok(Json(instance.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_waiting_elements_are_counted() {
        let instance = r#"{"bpmnProcessId": "order", "processInstanceKey": 5, "elements": [
            {"elementId": "order", "bpmnElementType": "PROCESS", "processInstanceKey": 5, "waitsFor": [{"type": "RESUMPTION"}]},
            {"elementId": "ship", "bpmnElementType": "SERVICE_TASK", "processInstanceKey": 5, "waitsFor": [JOB]},
            {"elementId": "ship", "bpmnElementType": "SERVICE_TASK", "processInstanceKey": 5, "waitsFor": [JOB]},
            {"elementId": "pay", "bpmnElementType": "SERVICE_TASK", "processInstanceKey": 5, "waitsFor": []},
            {"elementId": "ask", "bpmnElementType": "USER_TASK", "processInstanceKey": 9, "waitsFor": [JOB]}]}"#;
        let job = r#"{"type": "JOB", "jobType": "t", "jobKind": "", "state": "", "retries": 3, "jobKey": 7}"#;
        let instance: Instance = serde_json::from_str(&instance.replace("JOB", job)).expect("an instance");
        let expected = WaitingElement { element_id: "ship".into(), waiting_count: 2 };
        assert_eq!(WaitStatesResponse::from(instance).items, [expected]);
    }
}
