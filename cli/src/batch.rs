//! `tidemill batch`: shows and controls batch operations.

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::connection::Connection;
use super::{CliError, json, output};

/// Maximum number of failed items that `show` lists.
const FAILURES_SHOWN: usize = 20;

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List batch operations and their progress, newest first
    List(Connection),
    /// Show a batch operation and its failed and skipped items
    Show(OneOperation),
    /// Suspend a batch operation
    Suspend(OneOperation),
    /// Resume a suspended batch operation, or start a planned one
    Resume {
        #[command(flatten)]
        operation: OneOperation,
        /// New maximum number of items to process per second [default: unchanged]
        #[arg(long, value_name = "N")]
        rate: Option<i32>,
    },
    /// Cancel a batch operation. Items that were already processed are not rolled back
    Cancel(OneOperation),
}

#[derive(Args, Debug)]
pub struct OneOperation {
    /// Key of the batch operation
    key: i64,
    #[command(flatten)]
    connection: Connection,
}

const COLUMNS: [(&str, &str); 9] = [
    ("KEY", "batchOperationKey"),
    ("TYPE", "batchOperationType"),
    ("STATE", "state"),
    ("ITEMS", "operationsTotalCount"),
    ("DONE", "operationsCompletedCount"),
    ("FAILED", "operationsFailedCount"),
    ("SKIPPED", "operationsSkippedCount"),
    ("STARTED", "startDate"),
    ("REASON", "suspensionReason"),
];

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::List(connection) => {
            let request =
                json!({"sort": [{"field": "batchOperationKey", "order": "DESC"}], "page": {"limit": 1_000}});
            let answer = connection.post_body("/v2/batch-operations/search", &request)?;
            print(&answer["items"]);
            Ok(())
        }
        Verb::Show(operation) => show(operation),
        Verb::Suspend(operation) => change(operation, ("suspension", "suspended"), &json!({})),
        Verb::Resume { operation, rate } => {
            let Some(rate) = rate else { return change(operation, ("resumption", "resumed"), &json!({})) };
            // A new pace replaces the whole old one, including the canary and the failure limit.
            let mut current =
                operation.connection.get_json(&format!("/v2/batch-operations/{}", operation.key))?;
            let mut pace = current["pace"].take();
            pace["itemsPerSecond"] = json!(rate);
            pace["watchSeconds"] = json!(pace["watchSeconds"].as_i64().unwrap_or(0));
            change(operation, ("resumption", "resumed"), &json!({ "pace": pace }))
        }
        Verb::Cancel(operation) => change(operation, ("cancellation", "canceled"), &json!({})),
    }
}

fn print(operations: &Value) {
    if json::is_requested() {
        return json::print(operations.clone());
    }
    output::field_table(&COLUMNS, json::items(operations));
}

fn show(OneOperation { key, connection }: &OneOperation) -> Result<(), CliError> {
    let operation = connection.get_json(&format!("/v2/batch-operations/{key}"))?;
    let filter = json!({"batchOperationKey": key.to_string(), "state": {"$in": ["FAILED", "SKIPPED"]}});
    let request = json!({"filter": filter, "page": {"limit": FAILURES_SHOWN}});
    let mut found = connection.post_body("/v2/batch-operation-items/search", &request)?;
    if json::is_requested() {
        let mut document = operation;
        document["failures"] = found["items"].take();
        json::print(document);
        return Ok(());
    }
    print(&json!([operation]));
    let failures = json::items(&found["items"]);
    if !failures.is_empty() {
        output::line("\nfailures");
        let fields = ["itemKey", "processInstanceKey", "state", "errorMessage"];
        output::table(&["ITEM", "INSTANCE", "STATE", "MESSAGE"], &output::rows(failures, &fields));
    }
    Ok(())
}

fn change(
    OneOperation { key, connection }: &OneOperation,
    (what, done): (&str, &str),
    request: &Value,
) -> Result<(), CliError> {
    connection.post_command(&format!("/v2/batch-operations/{key}/{what}"), request)?;
    match json::is_requested() {
        true => json::print_either(json!({"batchOperationKey": key}), json!({})),
        false => output::line(&format!("{done} batch operation {key}")),
    }
    Ok(())
}
