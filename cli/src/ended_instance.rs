//! Shows a finished process instance from the history: its elements in order, its final variables and its incidents.

use serde_json::{Value, json};
use tidemill_api::Page;

use super::connection::Connection;
use super::json::{self, field};
use super::output::{self, entity_table};

/// Maximum number of elements, variables or incidents that are shown.
const LISTED_MAX: usize = 1_000;

/// An object with only these fields of an item.
macro_rules! selected {
    ($entity:ident, $item:expr, $($name:literal),+) => {
        json!({$($name: $item[field!($entity, $name)]),+})
    };
}

/// The items of the history about one instance.
pub struct Ended {
    instance: Value,
    elements: Vec<Value>,
    variables: Vec<Value>,
    incidents: Vec<Value>,
}

/// Finds an instance in the history. `None` if there is no history, or nothing of the instance in it.
pub fn find(connection: &Connection, key: i64) -> Option<Ended> {
    let list = |path: &str, sort: Value| {
        let request = json!({"filter": {"processInstanceKey": key.to_string()}, "sort": sort, "page": {"limit": LISTED_MAX}});
        connection.post_body(path, &request).ok().map(|page: Page<Value>| page.items)
    };
    let query = if json::is_requested() { "?truncateValues=false" } else { "" };
    Some(Ended {
        instance: connection.get_json(&format!("/v2/process-instances/{key}")).ok()?,
        elements: list(
            "/v2/element-instances/search",
            json!([{"field": "startDate"}, {"field": "elementInstanceKey"}]),
        )?,
        variables: list(&format!("/v2/variables/search{query}"), json!([{"field": "name"}]))?,
        incidents: list("/v2/incidents/search", json!([{"field": "creationTime"}]))?,
    })
}

impl Ended {
    fn lists(&self) -> [(&'static str, &[Value]); 3] {
        [("elements", &self.elements), ("variables", &self.variables), ("incidents", &self.incidents)]
    }

    /// The format of `--output json`, which active instances share.
    fn normalized(&self) -> Value {
        let element = |it: &Value| {
            let mut element = selected!(
                ELEMENT_INSTANCES,
                it,
                "elementInstanceKey",
                "processInstanceKey",
                "elementId",
                "type",
                "state",
                "startDate",
                "endDate"
            );
            element["waitsFor"] = json!([]);
            element
        };
        let variable = |it: &Value| {
            let text = it[field!(VARIABLES, "value")]
                .as_str()
                .filter(|_| it[field!(VARIABLES, "isTruncated")] != true);
            let value = text.and_then(|text| serde_json::from_str::<Value>(text).ok());
            let mut variable = selected!(VARIABLES, it, "name", "scopeKey");
            (variable["isTruncated"], variable["value"]) = (value.is_none().into(), value.into());
            variable
        };
        let incident = |it: &Value| {
            selected!(
                INCIDENTS,
                it,
                "incidentKey",
                "state",
                "errorType",
                "errorMessage",
                "processDefinitionId",
                "processDefinitionKey",
                "processInstanceKey",
                "elementId",
                "elementInstanceKey",
                "jobKey"
            )
        };
        let mut result = selected!(
            PROCESS_INSTANCES,
            self.instance,
            "processInstanceKey",
            "processDefinitionKey",
            "processDefinitionId",
            "processDefinitionVersion",
            "state",
            "startDate",
            "endDate"
        );
        result["isStuck"] = false.into();
        result["elements"] = self.elements.iter().map(element).collect();
        result["variables"] = self.variables.iter().map(variable).collect();
        result["incidents"] = self.incidents.iter().map(incident).collect();
        // A finished instance without elements was not sampled.
        let is_incomplete = |(name, list): &(&str, &[Value])| {
            list.len() == LISTED_MAX || (list.is_empty() && *name == "elements")
        };
        result["incomplete"] = self.lists().into_iter().filter(is_incomplete).map(|(name, _)| name).collect();
        result
    }
}

/// Prints what [`find`] has found.
pub fn show(ended: Ended) {
    if json::is_requested() {
        return json::print(ended.normalized());
    }
    let text = |name: &str| output::cell(&ended.instance[name]);
    output::line(&format!(
        "instance {} of {} version {}: {}, from {} to {}",
        text(field!(PROCESS_INSTANCES, "processInstanceKey")),
        text(field!(PROCESS_INSTANCES, "processDefinitionId")),
        text(field!(PROCESS_INSTANCES, "processDefinitionVersion")),
        text(field!(PROCESS_INSTANCES, "state")),
        text(field!(PROCESS_INSTANCES, "startDate")),
        text(field!(PROCESS_INSTANCES, "endDate"))
    ));
    for (name, list) in ended.lists().into_iter().filter(|(_, list)| !list.is_empty()) {
        output::line(&format!("\n{name}"));
        match name {
            "elements" => entity_table!(ELEMENT_INSTANCES, list, "STARTED": "startDate", "ENDED": "endDate",
                "ELEMENT": "elementId", "TYPE": "type", "STATE": "state", "KEY": "elementInstanceKey"),
            "variables" => {
                entity_table!(VARIABLES, list, "NAME": "name", "VALUE": "value", "SCOPE": "scopeKey")
            }
            _ => {
                entity_table!(INCIDENTS, list, "CREATED": "creationTime", "TYPE": "errorType", "ELEMENT": "elementId",
                "STATE": "state", "MESSAGE": "errorMessage")
            }
        }
        if list.len() == LISTED_MAX {
            output::note(&format!(
                "only the first {LISTED_MAX} {name} are shown; use the REST API to get all of them"
            ));
        }
    }
    if ended.elements.is_empty() {
        output::note(
            "the history has no elements of this instance, because it keeps them only for a sample of instances",
        );
    }
}
