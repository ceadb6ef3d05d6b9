//! `tidemill cancel`: cancels a process instance, or all that a filter finds.

use clap::Args;
use serde_json::{Map, Value};
use tidemill_grpc::proto::gateway::CancelProcessInstanceRequest;

use super::connection::{Connection, block_on};
use super::{CliError, bulk, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of the process instance
    #[arg(
        value_name = "KEY",
        required_unless_present_any = ["filter", "all"],
        conflicts_with_all = ["filter", "all", "dry_run"]
    )]
    key: Option<i64>,
    /// Cancel all process instances for which these conditions hold, as in `tidemill search instances`:
    /// `processDefinitionId=order`, `var.orderId=A-17`, or a filter of the API as JSON; may be repeated
    #[arg(long, value_name = "CONDITION")]
    filter: Vec<String>,
    /// Cancel every active process instance of the topic
    #[arg(long, conflicts_with = "filter")]
    all: bool,
    #[command(flatten)]
    options: bulk::Options,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Some(key) = arguments.key else {
        let mut request = Map::new();
        request.insert("filter".to_owned(), Value::Object(bulk::filter(&arguments.filter, arguments.all)?));
        let path = "/v2/process-instances/cancellation";
        let action = bulk::Action { path, request, words: ("Cancel", "process instances") };
        return bulk::run(&arguments.connection, &arguments.options, action);
    };
    block_on(async {
        let mut client = arguments.connection.client().await?;
        let request = CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() };
        let refused = CliError::not_done(format!("cannot cancel {key}"));
        client.cancel_process_instance(request).await.map_err(refused)
    })?;
    let text = if arguments.connection.json { "{}".to_owned() } else { format!("cancelled {key}") };
    output::line(&text);
    Ok(())
}
