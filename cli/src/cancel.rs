//! `tidemill cancel`: cancels a process instance, or all instances that match a filter.

use clap::Args;
use serde_json::json;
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
    /// Cancel all instances that match this condition, written as for `tidemill search instances` or as a REST API filter in
    /// JSON. Can be repeated, and all conditions must match
    #[arg(long, value_name = "CONDITION")]
    filter: Vec<String>,
    /// Cancel all active and suspended process instances in the topic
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
        let mut filter = bulk::filter(&arguments.filter, false)?;
        filter.extend(arguments.all.then(|| ("state".to_owned(), json!({"$in": ["ACTIVE", "SUSPENDED"]}))));
        let request = json!({ "filter": filter });
        let path = "/v2/process-instances/cancellation";
        let action = bulk::Action { path, request, words: ("Cancel", "process instances") };
        return bulk::run(&arguments.connection, &arguments.options, action);
    };
    block_on(async {
        let mut client = arguments.connection.client().await?;
        let request = CancelProcessInstanceRequest { process_instance_key: key, ..Default::default() };
        let refused = CliError::not_done(format!("cannot cancel process instance {key}"));
        client
            .cancel_process_instance(request)
            .await
            .map_err(|status| refused(status).for_key("process instance", key))
    })?;
    let text = format!("canceled process instance {key}");
    output::text_or_either(&text, json!({"processInstanceKey": key}), json!({}));
    Ok(())
}
