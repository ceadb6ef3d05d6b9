//! `tidemill signal`: broadcasts a signal.

use clap::Args;
use serde_json::json;
use tidemill_grpc::proto::gateway::BroadcastSignalRequest;

use super::connection::{Connection, block_on};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Name of the signal
    #[arg(value_name = "NAME")]
    name: String,
    /// Variables to send with the signal: a JSON object, @FILE, or - for standard input
    #[arg(long, default_value = "{}", value_name = "JSON")]
    variables: String,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (name, variables) = (&arguments.name, variables::read(&arguments.variables)?);
    let request = BroadcastSignalRequest { signal_name: name.clone(), variables, ..Default::default() };
    let response = block_on(async {
        let failed = CliError::not_done(format!("cannot broadcast signal '{name}'"));
        arguments.connection.client().await?.broadcast_signal(request).await.map_err(failed)
    })?;
    let key = response.into_inner().key;
    output::result(json!({"signalKey": key}), &format!("broadcast signal '{name}' (key {key})"));
    Ok(())
}
