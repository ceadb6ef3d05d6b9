//! `tidemill incidents`: lists open incidents.

use std::collections::BTreeMap;
use std::iter::once;

use clap::Args;
use serde_json::{Value, json};
use tidemill_record::partition_of_key;

use super::connection::{Connection, STATE_ENTRIES_MAX};
use super::json::{self, items};
use super::{CliError, output};

/// The fields of an incident in `--output json`, named as in the REST API.
pub const FIELDS: [&str; 10] = [
    "incidentKey",
    "state",
    "errorType",
    "errorMessage",
    "processDefinitionId",
    "processDefinitionKey",
    "processInstanceKey",
    "elementId",
    "elementInstanceKey",
    "jobKey",
];

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
}

/// Queries the open incidents of all partitions. This does not need the history.
pub fn list(connection: &Connection) -> Result<Value, CliError> {
    connection.get_json(&format!("/query/incidents?{}", connection.topic_query()))
}

/// Converts an item of [`list`] to the format of `--output json`.
pub fn normalized(item: &Value) -> Value {
    let mut incident = json::renamed(item["incident"].clone(), &[("bpmnProcessId", "processDefinitionId")]);
    (incident["incidentKey"], incident["state"]) = (item["key"].clone(), "ACTIVE".into());
    json::selected(&incident, &FIELDS)
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let answer = list(&arguments.connection)?;
    if json::is_requested() {
        let incidents: Value = items(&answer).iter().map(normalized).collect();
        let data = json!({"items": incidents, "incompletePartitions": full_partitions(&answer)});
        json::print_either(data, answer.clone());
    } else {
        let names =
            ["errorType", "bpmnProcessId", "processInstanceKey", "elementId", "jobKey", "errorMessage"];
        let heads = ["KEY", "TYPE", "PROCESS", "INSTANCE", "ELEMENT", "JOB", "MESSAGE"];
        output::table(&heads, &rows(&answer, &names));
    }
    for partition in full_partitions(&answer) {
        output::note(&format!(
            "only the first {STATE_ENTRIES_MAX} incidents of partition {partition} are listed; \
             use `tidemill search incidents` to see the rest"
        ));
    }
    Ok(())
}

/// Table rows of incidents: the key, then the fields in `names`.
pub fn rows(incidents: &Value, names: &[&str]) -> Vec<Vec<String>> {
    let cell = |value: &Value| match value.as_i64() {
        // There is no job, for example.
        Some(-1) => String::new(),
        _ => output::cell(value),
    };
    let row = |item: &Value| {
        let wanted = names.iter().map(|name| cell(&item["incident"][*name]));
        once(output::cell(&item["key"])).chain(wanted).collect()
    };
    items(incidents).iter().map(row).collect()
}

/// Partitions whose list of incidents has the maximum length, so that it may be incomplete.
fn full_partitions(incidents: &Value) -> Vec<i64> {
    let mut counts = BTreeMap::new();
    for key in items(incidents).iter().filter_map(|item| item["key"].as_i64()) {
        *counts.entry(partition_of_key(key)).or_insert(0) += 1;
    }
    counts
        .into_iter()
        .filter(|(_, count)| *count >= STATE_ENTRIES_MAX)
        .map(|(partition, _)| partition)
        .collect()
}

#[cfg(test)]
mod tests {
    use tidemill_record::compose_key;
    use tidemill_record::value::{IncidentValue, Value as _};

    use super::*;

    fn listed(key: i64, value: &IncidentValue<'_>) -> Value {
        let mut text = String::new();
        value.print(&mut text);
        json!({"key": key, "incident": serde_json::from_str::<Value>(&text).unwrap()})
    }

    #[test]
    fn rows_have_what_brokers_tell() {
        let value =
            IncidentValue { element_id: "check", job_key: 9, error_message: "no", ..Default::default() };
        let without_job = IncidentValue { job_key: -1, ..value };
        let names = ["elementId", "jobKey", "errorMessage"];
        assert_eq!(
            rows(&json!([listed(7, &value), listed(8, &without_job)]), &names),
            [["7", "check", "9", "no"], ["8", "check", "", "no"]]
        );
        assert!(rows(&json!([]), &names).is_empty());
    }

    #[test]
    fn partitions_that_may_have_more_are_known() {
        let list = |counts: &[(u32, usize)]| {
            let keys = counts.iter().flat_map(|(partition, count)| {
                (1..=*count).map(|counter| json!({"key": compose_key(*partition, counter as u64)}))
            });
            Value::Array(keys.collect())
        };
        assert!(full_partitions(&list(&[(1, STATE_ENTRIES_MAX - 1), (2, 3)])).is_empty());
        assert_eq!(full_partitions(&list(&[(1, 5), (2, STATE_ENTRIES_MAX), (3, STATE_ENTRIES_MAX)])), [2, 3]);
    }
}
