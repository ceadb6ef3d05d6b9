//! `tidemill set-variables`: creates or updates variables of a running process instance.

use clap::Args;
use serde_json::json;
use tidemill_grpc::Client;
use tidemill_grpc::proto::gateway::SetVariablesRequest;

use super::connection::{Connection, block_on};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Key of a process instance or of an element instance
    #[arg(value_name = "KEY")]
    key: i64,
    /// Variables to set: a JSON object, @FILE, or - for standard input
    #[arg(long, value_name = "JSON")]
    variables: String,
    /// Set the variables in the scope of KEY itself. By default, a variable is updated in the nearest enclosing scope that
    /// has it, and a new variable is created in the process instance
    #[arg(long)]
    local: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (key, variables) = (arguments.key, variables::read(&arguments.variables)?);
    block_on(async {
        set(&mut arguments.connection.client().await?, key, variables, arguments.local).await
    })?;
    output::result(json!({"scopeKey": key}), &format!("updated the variables of {key}"));
    Ok(())
}

/// Sets variables in a scope.
pub async fn set(client: &mut Client, key: i64, variables: String, local: bool) -> Result<(), CliError> {
    let request = SetVariablesRequest { element_instance_key: key, variables, local, ..Default::default() };
    let failed = CliError::not_done(format!("cannot set the variables of {key}"));
    let response = client.set_variables(request).await;
    response.map(drop).map_err(|status| failed(status).for_key("process instance or element instance", key))
}
