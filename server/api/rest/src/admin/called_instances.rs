//! The state of a process instance includes the instances that it has called. This module removes those of processes
//! that the caller may not read.

use std::collections::{BTreeMap, HashSet};

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use crate::visibility::HIDDEN_NAME;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Variable {
    scope_key: i64,
}

/// Filters a partition's response to the query `instance`. Returns `None` if the instance itself is not visible.
pub(super) fn filter(json: &str, is_visible: impl Fn(&str) -> bool) -> serde_json::Result<Option<String>> {
    // Variables stay raw JSON, so that numbers keep their digits and deep nesting is no error.
    let mut instance: BTreeMap<String, Box<RawValue>> = serde_json::from_str(json)?;
    let member = |name: &str| instance.get(name).map_or("null", |member| member.get());
    let has_visible_process = |object: &Value| object["bpmnProcessId"].as_str().is_some_and(&is_visible);
    if !is_visible(&serde_json::from_str::<String>(member("bpmnProcessId"))?) {
        return Ok(None);
    }

    let mut elements = list::<Value>(member("elements"))?;
    elements.retain(has_visible_process);
    let waits = elements.iter_mut().filter_map(|element| element.get_mut("waitsFor")?.as_array_mut());
    for wait in waits.flatten() {
        if wait["bpmnProcessId"].is_string() && !has_visible_process(wait) {
            wait["bpmnProcessId"] = HIDDEN_NAME.into();
        }
    }

    let scopes: HashSet<i64> = elements.iter().filter_map(|it| it["elementInstanceKey"].as_i64()).collect();
    let mut variables = list::<&RawValue>(member("variables"))?;
    variables.retain(|variable| {
        serde_json::from_str::<Variable>(variable.get()).is_ok_and(|it| scopes.contains(&it.scope_key))
    });

    let mut incidents = list::<Value>(member("incidents"))?;
    incidents.retain(|item| has_visible_process(&item["incident"]));

    let filtered = [
        ("elements", to_raw_value(&elements)?),
        ("variables", to_raw_value(&variables)?),
        ("incidents", to_raw_value(&incidents)?),
    ];
    instance.extend(filtered.map(|(name, list)| (name.to_owned(), list)));
    serde_json::to_string(&instance).map(Some)
}

fn list<'a, T: Deserialize<'a>>(json: &'a str) -> serde_json::Result<Vec<T>> {
    serde_json::from_str::<Option<Vec<T>>>(json).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `order` has called `payroll`, which has called `order-check`.
    const INSTANCE: &str = r#"{"bpmnProcessId": "order", "elements": [
        {"elementInstanceKey": 1, "bpmnProcessId": "order", "waitsFor": [{"bpmnProcessId": "payroll"}]},
        {"elementInstanceKey": 2, "bpmnProcessId": "payroll", "waitsFor": [{"bpmnProcessId": "order-check"}]},
        {"elementInstanceKey": 3, "bpmnProcessId": "order-check", "waitsFor": []}],
        "variables": [{"scopeKey": 1, "value": 0.12345678901234567890123}, {"scopeKey": 2, "value": "payroll"},
                      {"scopeKey": 3, "value": "checked"}],
        "incidents": [{"incident": {"bpmnProcessId": "payroll"}}, {"incident": {"bpmnProcessId": "order"}}]}"#;

    #[test]
    fn only_visible_processes_remain() {
        let json = filter(INSTANCE, |id| id.starts_with("order")).unwrap().unwrap();
        assert!(!json.contains("payroll"), "{json}");
        for kept in ["0.12345678901234567890123", "checked", r#"{"incident":{"bpmnProcessId":"order"}}"#] {
            assert!(json.contains(kept), "{kept}: {json}");
        }
        assert_eq!(filter(INSTANCE, |id| id == "payroll").unwrap(), None);
    }
}
