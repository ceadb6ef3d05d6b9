//! `tidemill processes`: lists deployed processes with the number of their active instances.

use std::collections::HashMap;

use clap::Args;
use serde_json::{Value, json};

use super::connection::Connection;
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
    let mut answer = connection.post_body("/v2/process-definitions/search", &request)?;
    let Value::Array(mut definitions) = answer["items"].take() else { return Ok(()) };
    let request = json!({"page": {"limit": LISTED_MAX}});
    let running = connection.post_body("/v2/process-definitions/statistics/process-instances", &request)?;
    let running = json::items(&running["items"]);
    let running: HashMap<Option<&str>, &Value> =
        running.iter().map(|process| (process["processDefinitionId"].as_str(), process)).collect();
    let count = |definition: &Value, name: &str| {
        running.get(&definition["processDefinitionId"].as_str()).and_then(|it| it[name].as_u64()).unwrap_or(0)
    };
    for definition in &mut definitions {
        let stopped = count(definition, "activeInstancesWithIncidentCount");
        let all = stopped + count(definition, "activeInstancesWithoutIncidentCount");
        definition["runningInstances"] = all.into();
        definition["runningInstancesWithIncident"] = stopped.into();
    }
    if json::is_legacy() {
        definitions.into_iter().for_each(json::print);
        return Ok(());
    }
    if json::is_envelope() {
        json::print(definitions.into());
        return Ok(());
    }
    let columns = [
        ("KEY", "processDefinitionKey"),
        ("PROCESS", "processDefinitionId"),
        ("VERSION", "version"),
        ("NAME", "name"),
        ("ACTIVE", "runningInstances"),
        ("WITH INCIDENT", "runningInstancesWithIncident"),
    ];
    output::field_table(&columns, &definitions);
    Ok(())
}
