//! `tidemill suspend|resume|cancel`: for one process instance, or for all instances that match a filter.

use clap::Args;
use serde_json::{Value, json};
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
    /// Select all instances that match this condition, written as for `tidemill search instances` or as a REST API filter in
    /// JSON. Can be repeated, and all conditions must match
    #[arg(long, value_name = "CONDITION")]
    filter: Vec<String>,
    /// Select all process instances in the topic whose state allows the change
    #[arg(long, conflicts_with = "filter")]
    all: bool,
    #[command(flatten)]
    options: bulk::Options,
    #[command(flatten)]
    connection: Connection,
}

/// Runs `tidemill suspend`.
pub fn suspend(arguments: &Arguments) -> Result<(), CliError> {
    run(arguments, "suspension", "ACTIVE", ("Suspend", "suspended"))
}

/// Runs `tidemill resume`.
pub fn resume(arguments: &Arguments) -> Result<(), CliError> {
    run(arguments, "resumption", "SUSPENDED", ("Resume", "resumed"))
}

fn run(arguments: &Arguments, route: &str, state: &str, (verb, done): (&str, &str)) -> Result<(), CliError> {
    let Some(key) = arguments.key else { return run_batch(arguments, route, state.into(), verb) };
    let failed =
        CliError::not_done_over_http(format!("cannot {} process instance {key}", verb.to_lowercase()));
    let response = arguments
        .connection
        .post_body::<serde::de::IgnoredAny>(&format!("/v2/process-instances/{key}/{route}"), &json!({}));
    response.map_err(|error| failed(error).for_key("process instance", key))?;
    output::result(json!({"processInstanceKey": key}), &format!("{done} process instance {key}"));
    Ok(())
}

/// Runs `tidemill cancel`.
pub fn cancel(arguments: &Arguments) -> Result<(), CliError> {
    let Some(key) = arguments.key else {
        return run_batch(arguments, "cancellation", json!({"$in": ["ACTIVE", "SUSPENDED"]}), "Cancel");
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
    output::text_or_json(&text, json!({"processInstanceKey": key}));
    Ok(())
}

/// `state` is the filter of `--all`.
fn run_batch(arguments: &Arguments, route: &str, state: Value, verb: &str) -> Result<(), CliError> {
    let mut filter = bulk::filter(&arguments.filter, false)?;
    filter.extend(arguments.all.then(|| ("state".to_owned(), state)));
    let (path, request) = (format!("/v2/process-instances/{route}"), json!({ "filter": filter }));
    let action = bulk::Action { path: &path, request, words: (verb, "process instances") };
    bulk::run(&arguments.connection, &arguments.options, action)
}
