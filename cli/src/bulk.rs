//! Starts a batch operation for everything that matches a filter, after showing the matches and asking for confirmation.

use std::io::IsTerminal;

use clap::Args;
use serde_json::{Map, Value, json};
use tidemill_api::batches::{BatchCreationResponse, Pace, Plan, ResumptionRequest};
use tidemill_model::timer::units::Seconds;
use tonic::Code;

use super::confirmation::is_agreed;
use super::connection::Connection;
use super::{CliError, json, output, search};

/// How an action is executed.
#[derive(Args, Clone, Debug)]
pub struct Options {
    /// Show what matches the filter without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    /// Maximum number of items to process per second
    #[arg(long, value_name = "N")]
    rate: Option<i32>,
    /// Process this many items first, and continue only if they succeed
    #[arg(long, value_name = "N")]
    canary: Option<i32>,
    /// Suspend the operation if more than this percentage of the items fail
    #[arg(long, value_name = "PERCENT")]
    stop_above: Option<i32>,
    /// How long to watch each resolved incident. If the incident recurs in this time, the item counts as failed
    /// [default: 10 with --canary or --stop-above]
    #[arg(long, value_name = "SECONDS", value_parser = Seconds::parse::<i32>)]
    watch: Option<i32>,
}

/// An action on many items.
#[derive(Debug)]
pub struct Action<'a> {
    /// The route that creates the batch operation.
    pub path: &'a str,
    /// Its request, a JSON object.
    pub request: Value,
    /// For example `Cancel` and `process instances`.
    pub words: (&'a str, &'a str),
}

/// Combines conditions such as `state=ACTIVE`, and filters of the API as JSON. `all` selects everything that is active.
///
/// # Errors
/// One of them is neither.
pub fn filter(parts: &[String], all: bool) -> Result<Map<String, Value>, CliError> {
    search::filter(all.then_some(r#"{"state": "ACTIVE"}"#), parts).map_err(CliError::invalid)
}

/// Finds the items, shows them, asks, and begins.
///
/// # Errors
/// The broker refuses the request, nobody can be asked, or the selection may be incomplete. In the last case, the items that
/// were found are still processed.
pub fn run(connection: &Connection, options: &Options, action: Action<'_>) -> Result<(), CliError> {
    let (_, things) = action.words;
    if !options.dry_run && !options.yes && !std::io::stdin().is_terminal() {
        let text = format!(
            "cannot ask for confirmation without a terminal; use --yes to proceed, or --dry-run to show the {things}"
        );
        return Err(CliError::Other(text));
    }
    let pace = Pace {
        items_per_second: options.rate,
        canary_items: options.canary,
        stop_above_failed_percent: options.stop_above,
        watch_seconds: options.watch,
    };
    let mut request = action.request;
    // The broker validates the pace before it creates the plan.
    request["pace"] = json!(pace);
    request["planOnly"] = true.into();
    let created: BatchCreationResponse =
        connection.post_body(action.path, &request).inspect_err(|error| {
            if error.has_reason(tidemill_dispatch::Reason::EmptyFilter) {
                output::note(&format!("the filter is empty; use --all to select all {things}"));
            }
        })?;
    let completeness = match &created.incomplete_partitions[..] {
        [] => Ok(()),
        partitions => Err(CliError::Coded(
            Code::Unavailable,
            format!(
                "the most recent {things} may be missing, because the history of partition {} is lagging; repeat the command \
                 when `tidemill sinks` shows that it has caught up",
                Vec::from_iter(partitions.iter().map(u32::to_string)).join(", ")
            ),
        )),
    };
    let key = output::cell(&created.batch_operation_key);
    execute(connection, options, (&key, pace), &created.plan.unwrap_or_default(), action.words)
        .and(completeness)
}

/// Starts or cancels the operation that was planned.
fn execute(
    connection: &Connection,
    options: &Options,
    (key, pace): (&str, Pace),
    plan: &Plan,
    (verb, things): (&str, &str),
) -> Result<(), CliError> {
    let (path, count) = (format!("/v2/batch-operations/{key}"), plan.items_count);
    if options.dry_run || count == 0 {
        connection.post_command(&format!("{path}/cancellation"), &json!({}))?;
        match json::is_requested() {
            true => json::print(without_operation(plan)),
            false => show(plan, things),
        }
        return Ok(());
    }
    if !options.yes {
        show(plan, things);
        if !is_agreed(&format!("{verb} {count} {things}?")) {
            connection.post_command(&format!("{path}/cancellation"), &json!({}))?;
            output::note("nothing was changed");
            if json::is_requested() {
                json::print(without_operation(plan));
            }
            return Ok(());
        }
    }
    connection.post_command(&format!("{path}/resumption"), &ResumptionRequest { pace: Some(pace) })?;
    if json::is_requested() {
        json::print(json!({"batchOperationKey": key, "itemsCount": count}));
    } else {
        output::line(&format!("started batch operation {key} for {count} {things}"));
        output::note(&format!("run `tidemill batch show {key}` to see its progress"));
    }
    Ok(())
}

/// The result if no batch operation was started.
fn without_operation(plan: &Plan) -> Value {
    let mut result = json!(plan);
    result["batchOperationKey"] = Value::Null;
    result
}

fn show(plan: &Plan, things: &str) {
    output::table_of!(&plan.groups, |it| "COUNT": it.items_count, "PROCESS": it.process_definition_id, "ELEMENT": it.element_id,
        "ERROR": it.error_type, "MESSAGE": it.error_message_pattern);
    let keys = Vec::from_iter(plan.examples.iter().take(5).map(|example| output::cell(&example.item_key)));
    if !keys.is_empty() {
        output::note(&format!("matching {things}: {} (for example {})", plan.items_count, keys.join(", ")));
    }
}
