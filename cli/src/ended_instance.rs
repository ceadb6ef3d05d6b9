//! Shows a finished process instance from the history: its elements in order, its final variables and its incidents.

use serde_json::{Value, json};

use super::connection::Connection;
use super::instance::LISTS;
use super::json::{self, items};
use super::{incidents, output};

/// Maximum number of steps, variables or incidents that are shown.
const LISTED_MAX: usize = 1_000;

/// Finds an instance in the history. `None` if there is no history, or nothing of the instance in it.
pub fn find(connection: &Connection, key: i64) -> Option<Value> {
    let mut instance = connection.get_json(&format!("/v2/process-instances/{key}")).ok()?;
    let list = |path: &str, sort: Value| {
        let filter = json!({"processInstanceKey": key.to_string()});
        let request = json!({"filter": filter, "sort": sort, "page": {"limit": LISTED_MAX}});
        connection.post_body(path, &request).map(|mut answer| answer["items"].take())
    };
    let by_start = json!([{"field": "startDate"}, {"field": "elementInstanceKey"}]);
    instance["elements"] = list("/v2/element-instances/search", by_start).ok()?;
    // `--json` has always had the API's truncated values.
    let query = if json::is_envelope() { "?truncateValues=false" } else { "" };
    instance["variables"] = list(&format!("/v2/variables/search{query}"), json!([{"field": "name"}])).ok()?;
    instance["incidents"] = list("/v2/incidents/search", json!([{"field": "creationTime"}])).ok()?;
    Some(instance)
}

/// Converts a finished instance to the format of `--output json`, which active instances share.
fn normalized(instance: &Value) -> Value {
    let element = |element: &Value| {
        let names = [
            "elementInstanceKey",
            "processInstanceKey",
            "elementId",
            "type",
            "state",
            "startDate",
            "endDate",
        ];
        let mut element = json::selected(element, &names);
        element["waitsFor"] = json!([]);
        element
    };
    let variable = |variable: &Value| {
        let text = variable["value"].as_str().filter(|_| variable["isTruncated"] != true);
        let value = text.and_then(|text| serde_json::from_str::<Value>(text).ok());
        json!({"name": variable["name"], "scopeKey": variable["scopeKey"], "isTruncated": value.is_none(), "value": value})
    };
    let incident = |incident: &Value| json::selected(incident, &incidents::FIELDS);
    let names = [
        "processInstanceKey",
        "processDefinitionKey",
        "processDefinitionId",
        "processDefinitionVersion",
        "state",
        "startDate",
        "endDate",
    ];
    let mut result = json::selected(instance, &names);
    result["isStuck"] = false.into();
    result["elements"] = items(&instance["elements"]).iter().map(element).collect();
    result["variables"] = items(&instance["variables"]).iter().map(variable).collect();
    result["incidents"] = items(&instance["incidents"]).iter().map(incident).collect();
    // A finished instance without elements was not sampled.
    let is_incomplete = |name: &&str| match items(&instance[*name]).len() {
        0 => *name == "elements",
        count => count == LISTED_MAX,
    };
    result["incomplete"] = LISTS.into_iter().filter(is_incomplete).collect();
    result
}

/// Prints what [`find`] has found.
pub fn show(instance: Value) {
    if json::is_requested() {
        return json::print_either(normalized(&instance), instance);
    }
    let text = |name: &str| output::cell(&instance[name]);
    output::line(&format!(
        "instance {} of {} version {}: {}, from {} to {}",
        text("processInstanceKey"),
        text("processDefinitionId"),
        text("processDefinitionVersion"),
        text("state"),
        text("startDate"),
        text("endDate")
    ));
    let sections: [(&str, &[(&str, &str)]); 3] = [
        (
            "elements",
            &[
                ("STARTED", "startDate"),
                ("ENDED", "endDate"),
                ("ELEMENT", "elementId"),
                ("TYPE", "type"),
                ("STATE", "state"),
                ("KEY", "elementInstanceKey"),
            ],
        ),
        ("variables", &[("NAME", "name"), ("VALUE", "value"), ("SCOPE", "scopeKey")]),
        (
            "incidents",
            &[
                ("CREATED", "creationTime"),
                ("TYPE", "errorType"),
                ("ELEMENT", "elementId"),
                ("STATE", "state"),
                ("MESSAGE", "errorMessage"),
            ],
        ),
    ];
    for (name, columns) in sections {
        let found = items(&instance[name]);
        if found.is_empty() {
            continue;
        }
        output::line(&format!("\n{name}"));
        output::field_table(columns, found);
        if found.len() == LISTED_MAX {
            output::note(&format!(
                "only the first {LISTED_MAX} {name} are shown; use the REST API to get all of them"
            ));
        }
    }
    if items(&instance["elements"]).is_empty() {
        output::note(
            "the history has no elements of this instance, because it keeps them only for a sample of instances",
        );
    }
}
