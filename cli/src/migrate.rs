//! `tidemill migrate`: moves a running process instance to another process definition.
//!
//! The broker maps elements by ID when it migrates the instance. A dry run before that provides the warnings.

use std::collections::BTreeMap;

use clap::Args;
use serde_json::{Value, json};
use tidemill_api::Page;
use tidemill_api::batches::InstancePlan;
use tonic::Code;

use super::connection::Connection;
use super::json::{field, key_of};
use super::{CliError, instance, modify, output, plan};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of the process instance
    #[arg(value_name = "KEY")]
    key: i64,
    /// Key of the target process definition, or a process ID. Looking up a process ID requires the history
    #[arg(long, value_name = "PROCESS")]
    to: String,
    /// Version of the target process, if --to is a process ID [default: the latest version]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    version: Option<i32>,
    /// Map the element SOURCE to the element TARGET of the target process. Can be repeated [default: each element is mapped
    /// to the element with the same ID]
    #[arg(long = "map", value_name = "SOURCE=TARGET", value_parser = modify::parse_pair)]
    mappings: Vec<(String, String)>,
    /// Do not map boundary events and event subprocesses automatically, so that their timers restart and their
    /// subscriptions are created from the target process
    #[arg(long)]
    reset_events: bool,
    /// Show the mappings and the warnings, but do not migrate the instance. Fails if the migration would fail
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Arguments {
    fn request(&self, target: i64) -> Result<Value, CliError> {
        let mut mappings = BTreeMap::new();
        for (source, target) in &self.mappings {
            if mappings.insert(source, target).is_some_and(|other| other != target) {
                return Err(CliError::invalid(format!("--map maps '{source}' more than once")));
            }
        }
        let mappings =
            mappings.into_iter().map(|(from, to)| json!({"sourceElementId": from, "targetElementId": to}));
        Ok(json!({
            "targetProcessDefinitionKey": target.to_string(),
            "mappingInstructions": mappings.collect::<Value>(),
            "autoMapping": if self.reset_events { "ELEMENTS" } else { "ELEMENTS_AND_EVENTS" },
        }))
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (key, connection) = (arguments.key, &arguments.connection);
    instance::running(connection, key)?
        .ok_or_else(|| CliError::unknown_key("active process instance", key))?;
    let target = target_key(arguments)?;
    let (path, request) = (format!("/v2/process-instances/{key}/migration"), arguments.request(target)?);
    let failure = format!("cannot migrate process instance {key}");
    let mut plan: InstancePlan =
        connection.post_body(&format!("{path}/plan"), &request).map_err(|error| error.context(&failure))?;
    // An invalid --map is reported first.
    if let Some(id) = plan
        .unmapped_element_ids
        .first()
        .filter(|_| plan.rejection.as_ref().is_some_and(|it| it.status == 409))
    {
        let message = format!(
            "{failure}: the element '{id}' is active, but the target process has no element with that ID and type; map it \
             with --map {id}=TARGET"
        );
        return Err(CliError::invalid(message));
    }
    plan::check(&plan).map_err(|error| error.context(&failure))?;
    if !arguments.dry_run {
        connection.post_body::<()>(&path, &request).map_err(CliError::not_done_over_http(failure))?;
    }
    plan.mapping_instructions.sort_by_key(|it| it.source_element_id.clone());
    let mappings = &plan.mapping_instructions;
    let text = match arguments.dry_run {
        true => {
            if plan::is_shown(mappings) {
                output::table_of!(mappings, |it| "SOURCE": it.source_element_id, "TARGET": it.target_element_id);
            }
            format!(
                "process instance {key} can be migrated to process definition {target}; nothing was changed"
            )
        }
        false => format!("migrated process instance {key} to process definition {target}"),
    };
    let data = json!({"processInstanceKey": key, "processDefinitionKey": target, "mappings": mappings});
    plan::report(&plan, data, &text);
    Ok(())
}

fn target_key(arguments: &Arguments) -> Result<i64, CliError> {
    let process = &arguments.to;
    let (mut filter, mut name) = (json!({"processDefinitionId": process}), format!("process '{process}'"));
    match (process.parse(), arguments.version) {
        (Ok(key), None) => return Ok(key),
        (Ok(_), Some(_)) => {
            return Err(CliError::invalid("--version cannot be used if --to is a process definition key"));
        }
        (Err(_), None) => filter["isLatestVersion"] = true.into(),
        (Err(_), Some(version)) => {
            (filter["version"], name) = (version.into(), format!("version {version} of {name}"))
        }
    }
    let request = json!({"filter": filter, "page": {"limit": 1}});
    let found = arguments.connection.post_body("/v2/process-definitions/search", &request);
    let found: Page<Value> =
        found.map_err(|error| error.context(&format!("cannot look up the key of {name}")))?;
    let key =
        found.items.first().and_then(|it| key_of(&it[field!(PROCESS_DEFINITIONS, "processDefinitionKey")]));
    key.ok_or_else(|| CliError::Coded(Code::NotFound, format!("{name} is not deployed")))
}
