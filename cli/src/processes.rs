//! `tidemill processes`: lists deployed processes with the number of their active instances.

use std::collections::HashMap;

use clap::Args;
use serde_json::{Value, json};
use tidemill_api::Page;
use tidemill_search::responses::ProcessCount;

use super::connection::Connection;
use super::json::field;
use super::{CliError, json, output};

/// Maximum length of the list.
const LISTED_MAX: usize = 10_000;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// List all versions, not only the latest one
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
    let request = json!({"filter": filter, "sort": sort, "page": {"limit": LISTED_MAX}});
    let mut definitions =
        connection.post_body::<Page<Value>>("/v2/process-definitions/search", &request)?.items;
    let request = json!({"page": {"limit": LISTED_MAX}});
    let running: Page<ProcessCount> =
        connection.post_body("/v2/process-definitions/statistics/process-instances", &request)?;
    let running: HashMap<_, _> =
        running.items.iter().map(|it| (it.process_definition_id.as_str(), it)).collect();
    for definition in &mut definitions {
        let count = definition[field!(PROCESS_DEFINITIONS, "processDefinitionId")]
            .as_str()
            .and_then(|id| running.get(id));
        let stopped = count.map_or(0, |it| it.active_instances_with_incident_count);
        let all = stopped + count.map_or(0, |it| it.active_instances_without_incident_count);
        (definition["runningInstances"], definition["runningInstancesWithIncident"]) =
            (all.into(), stopped.into());
    }
    if json::is_legacy() {
        definitions.into_iter().for_each(json::print);
        return Ok(());
    }
    if json::is_envelope() {
        json::print(definitions.into());
        return Ok(());
    }
    output::table_of!(&definitions, |it| "KEY": it[field!(PROCESS_DEFINITIONS, "processDefinitionKey")],
        "PROCESS": it[field!(PROCESS_DEFINITIONS, "processDefinitionId")], "VERSION": it[field!(PROCESS_DEFINITIONS, "version")],
        "NAME": it[field!(PROCESS_DEFINITIONS, "name")], "ACTIVE": it["runningInstances"],
        "WITH INCIDENT": it["runningInstancesWithIncident"]);
    Ok(())
}
