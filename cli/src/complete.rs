//! `tidemill complete`: completes one job or user task.

use clap::Args;
use serde_json::json;
use tidemill_grpc::proto::gateway::CompleteJobRequest;
use tonic::Code;

use super::connection::{Connection, block_on};
use super::{CliError, output, variables};

const KIND: &str = "open job or user task";

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of the job or user task, as shown by `tidemill instance` or `tidemill search`
    #[arg(value_name = "KEY")]
    key: i64,
    /// Result variables: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand. Keys are unique across jobs and user tasks, so it is safe to try one after the other.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let Arguments { key, connection, .. } = arguments;
    let variables = variables::read(&arguments.variables)?;
    let request = CompleteJobRequest { job_key: *key, variables: variables.clone(), ..Default::default() };
    let job_error =
        |status| CliError::not_done(format!("cannot complete job {key}"))(status).for_key(KIND, *key);
    let denial = match block_on(async { Ok(connection.client().await?.complete_job(request).await) })? {
        Ok(_) => {
            output::result(json!({"jobKey": key, "userTaskKey": null}), &format!("completed job {key}"));
            return Ok(());
        }
        Err(status) if status.code() == Code::NotFound => None,
        // A clerk may complete user tasks, but no jobs.
        Err(status) if status.code() == Code::PermissionDenied => Some(status),
        Err(status) => return Err(job_error(status)),
    };
    // The variables were validated, and are embedded as text so that their numbers and order are preserved.
    let body = format!("{{\"variables\":{variables}}}");
    connection
        .post_text::<serde::de::IgnoredAny>(&format!("/v2/user-tasks/{key}/completion"), body)
        .map_err(|error| match (&error, denial) {
            (CliError::Answered { status: 404, .. }, Some(denial)) => job_error(denial),
            (_, None) if error.is_missing_key() => CliError::unknown_key(KIND, *key),
            _ => CliError::not_done_over_http(format!("cannot complete {key}"))(error),
        })?;
    output::result(json!({"jobKey": null, "userTaskKey": key}), &format!("completed user task {key}"));
    Ok(())
}
