//! `tidemill processes`: lists deployed processes with the number of their active instances.

use std::collections::{HashMap, HashSet};

use clap::Args;
use serde_json::{Value, json};
use tidemill_search::responses::{ProcessCount, VersionCount};

use super::connection::Connection;
use super::json::field;
use super::{CliError, json, output, search};

/// Maximum number of items per request.
const PAGE_ITEMS: usize = 10_000;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// List all versions with their own instances, instead of the latest version with the instances of all
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let filter = if arguments.all { json!({}) } else { json!({"isLatestVersion": true}) };
    let sort = json!([{"field": "processDefinitionId"}, {"field": "version", "order": "DESC"}]);
    let request = json!({"filter": filter, "sort": sort, "page": {"limit": PAGE_ITEMS}});
    let mut definitions: Vec<Value> = search::all(connection, "/v2/process-definitions/search", &request)?;
    let request = json!({"page": {"limit": PAGE_ITEMS}});
    let running: Vec<ProcessCount> =
        search::all(connection, "/v2/process-definitions/statistics/process-instances", &request)?;
    let mut versions = Vec::new();
    for process in running.iter().filter(|_| arguments.all) {
        let filter =
            json!({"processDefinitionId": process.process_definition_id, "tenantId": process.tenant_id});
        let request = json!({"filter": filter, "page": {"limit": PAGE_ITEMS}});
        let path = "/v2/process-definitions/statistics/process-instances-by-version";
        versions.extend(search::all::<VersionCount>(connection, path, &request)?);
    }
    let of_versions = versions.iter().map(|it| {
        let counts = (it.active_instances_with_incident_count, it.active_instances_without_incident_count);
        ((&*it.process_definition_key, &*it.tenant_id), counts)
    });
    let of_processes = running.iter().map(|it| {
        let counts = (it.active_instances_with_incident_count, it.active_instances_without_incident_count);
        ((&*it.process_definition_id, &*it.tenant_id), counts)
    });
    let (counts, name): (HashMap<_, _>, _) = match arguments.all {
        true => (of_versions.collect(), field!(PROCESS_DEFINITIONS, "processDefinitionKey")),
        false => (of_processes.collect(), field!(PROCESS_DEFINITIONS, "processDefinitionId")),
    };
    for definition in &mut definitions {
        let key = definition[name].as_str().zip(definition[field!(PROCESS_DEFINITIONS, "tenantId")].as_str());
        let (stopped, others) = key.and_then(|key| counts.get(&key).copied()).unwrap_or_default();
        (definition["runningInstances"], definition["runningInstancesWithIncident"]) =
            ((stopped + others).into(), stopped.into());
    }
    let listed = HashSet::<_>::from_iter(
        definitions.iter().filter_map(|it| it[field!(PROCESS_DEFINITIONS, "processDefinitionId")].as_str()),
    );
    for id in running.iter().map(|it| &*it.process_definition_id).filter(|id| !listed.contains(id)) {
        output::note(&output::escaped(&format!(
            "warning: the deleted process '{id}' still has active instances; see --all"
        )));
    }
    if json::is_requested() {
        json::print(definitions.into());
        return Ok(());
    }
    output::table_of!(&definitions, |it| "KEY": it[field!(PROCESS_DEFINITIONS, "processDefinitionKey")],
        "PROCESS": it[field!(PROCESS_DEFINITIONS, "processDefinitionId")], "VERSION": it[field!(PROCESS_DEFINITIONS, "version")],
        "NAME": it[field!(PROCESS_DEFINITIONS, "name")], "ACTIVE": it["runningInstances"],
        "WITH INCIDENT": it["runningInstancesWithIncident"], "STATE": it[field!(PROCESS_DEFINITIONS, "state")]);
    Ok(())
}
