//! `tidemill incidents`: lists open incidents.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};
use tidemill_record::partition_of_key;
use tidemill_record::query::response::Incident;

use super::connection::{Connection, STATE_ENTRIES_MAX};
use super::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
}

/// Queries the open incidents of all partitions. This does not need the history.
pub fn list(connection: &Connection) -> Result<Vec<Incident>, CliError> {
    connection.get_json(&format!("/query/incidents?{}", connection.topic_query()))
}

/// Converts an item of [`list`] to the format of `--output json`, which has the names of the REST API.
pub fn normalized(incident: &Incident) -> Value {
    let mut data = json::renamed(json!(incident.fields()), &[("bpmnProcessId", "processDefinitionId")]);
    (data["incidentKey"], data["state"]) = (incident.key.into(), "ACTIVE".into());
    data
}

/// A key, unless it is absent.
pub fn present(key: i64) -> Option<i64> {
    (key != -1).then_some(key)
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let incidents = list(&arguments.connection)?;
    if json::is_requested() {
        let items = Value::from_iter(incidents.iter().map(normalized));
        json::print(json!({"items": items, "incompletePartitions": full_partitions(&incidents)}));
    } else {
        output::table_of!(incidents.iter().map(|it| (it.key, it.fields())), |(key, it)| "KEY": key, "TYPE": it.error_type,
            "PROCESS": it.bpmn_process_id, "INSTANCE": present(it.process_instance_key), "ELEMENT": it.element_id,
            "JOB": present(it.job_key), "MESSAGE": it.error_message);
    }
    for partition in full_partitions(&incidents) {
        output::note(&format!(
            "only the first {STATE_ENTRIES_MAX} incidents of partition {partition} are listed; \
             use `tidemill search incidents` to see the rest"
        ));
    }
    Ok(())
}

/// Partitions whose list of incidents has the maximum length, so that it may be incomplete.
fn full_partitions(incidents: &[Incident]) -> Vec<i64> {
    let mut counts = BTreeMap::new();
    for incident in incidents {
        *counts.entry(partition_of_key(incident.key)).or_insert(0) += 1;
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

    #[test]
    fn the_fields_are_those_of_the_record() {
        let value = IncidentValue {
            element_id: "check",
            job_key: 9,
            error_message: "no",
            bpmn_process_id: "p",
            ..Default::default()
        };
        let incident =
            Incident { key: 7, incident: tidemill_record::query::response::printed(|out| value.print(out)) };
        let data = normalized(&incident);
        let fields = ["incidentKey", "elementId", "jobKey", "errorMessage", "processDefinitionId"]
            .map(|name| &data[name]);
        assert_eq!(json!(fields), json!([7, "check", 9, "no", "p"]));
    }

    #[test]
    fn partitions_that_may_have_more_are_known() {
        let list = |counts: &[(u32, usize)]| {
            let keys = counts.iter().flat_map(|(partition, count)| {
                (1..=*count).map(|counter| Incident {
                    key: compose_key(*partition, counter as u64),
                    ..Incident::default()
                })
            });
            Vec::from_iter(keys)
        };
        assert!(full_partitions(&list(&[(1, STATE_ENTRIES_MAX - 1), (2, 3)])).is_empty());
        assert_eq!(full_partitions(&list(&[(1, 5), (2, STATE_ENTRIES_MAX), (3, STATE_ENTRIES_MAX)])), [2, 3]);
    }
}
