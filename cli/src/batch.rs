//! `tidemill batch`: shows and controls batch operations.

use clap::{Args, Subcommand};
use serde_json::json;
use tidemill_api::Page;
use tidemill_api::batches::{BatchItem, BatchOperationResponse, Pace, ResumptionRequest};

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

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::List(connection) => {
            let request =
                json!({"sort": [{"field": "batchOperationKey", "order": "DESC"}], "page": {"limit": 1_000}});
            let found = crate::search::all(connection, "/v2/batch-operations/search", &request)?;
            if json::is_requested() {
                json::print(json!(found))
            } else {
                print(&found)
            }
            Ok(())
        }
        Verb::Show(operation) => show(operation),
        Verb::Suspend(operation) => change(operation, ("suspension", "suspended"), &json!({})),
        Verb::Resume { operation, rate } => {
            // A new pace replaces the whole old one, including the canary and the failure limit.
            let current = rate.map(|_| get(operation)).transpose()?.map(|it| it.pace);
            let pace = current.map(|it| Pace {
                items_per_second: *rate,
                watch_seconds: it.watch_seconds.or(Some(0)),
                ..it
            });
            change(operation, ("resumption", "resumed"), &ResumptionRequest { pace })
        }
        Verb::Cancel(operation) => change(operation, ("cancellation", "canceled"), &json!({})),
    }
}

fn print(operations: &[BatchOperationResponse]) {
    output::table_of!(operations, |it| "KEY": it.batch_operation_key, "TYPE": it.batch_operation_type, "STATE": it.state,
        "ITEMS": it.operations_total_count, "DONE": it.operations_completed_count, "FAILED": it.operations_failed_count,
        "SKIPPED": it.operations_skipped_count, "STARTED": it.start_date, "REASON": it.suspension_reason);
}

fn get(OneOperation { key, connection }: &OneOperation) -> Result<BatchOperationResponse, CliError> {
    connection.request_json(http::Method::GET, &format!("/v2/batch-operations/{key}"), String::new())
}

fn show(one @ OneOperation { key, connection }: &OneOperation) -> Result<(), CliError> {
    let operation = get(one)?;
    let filter = json!({"batchOperationKey": key.to_string(), "state": {"$in": ["FAILED", "SKIPPED"]}});
    let request = json!({"filter": filter, "page": {"limit": FAILURES_SHOWN}});
    let failures =
        connection.post_body::<Page<BatchItem>>("/v2/batch-operation-items/search", &request)?.items;
    if json::is_requested() {
        let mut document = json!(operation);
        document["failures"] = json!(failures);
        json::print(document);
        return Ok(());
    }
    print(&[operation]);
    if !failures.is_empty() {
        output::line("\nfailures");
        output::table_of!(&failures, |it| "ITEM": it.item_key, "INSTANCE": it.process_instance_key, "STATE": it.state,
            "MESSAGE": it.error_message);
    }
    Ok(())
}

fn change(
    OneOperation { key, connection }: &OneOperation,
    (what, done): (&str, &str),
    request: &impl serde::Serialize,
) -> Result<(), CliError> {
    connection.post_body::<()>(&format!("/v2/batch-operations/{key}/{what}"), request)?;
    let text = format!("{done} batch operation {key}");
    output::text_or_json(&text, json!({"batchOperationKey": key}));
    Ok(())
}
