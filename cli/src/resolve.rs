//! `tidemill resolve`: resolves an incident, optionally after changing the job's retries or the variables.

use clap::Args;
use tidemill_grpc::proto::gateway::{ResolveIncidentRequest, SetVariablesRequest, UpdateJobRetriesRequest};

use super::connection::{Connection, block_on};
use super::{CliError, output, variables};

/// Command-line options.
#[derive(Args, Debug)]
// Here `--scope` is the scope of variables.
#[command(mut_arg("token_scope", |argument| argument.long("token-scope")))]
pub struct Arguments {
    /// Key of the incident
    #[arg(value_name = "KEY")]
    key: i64,
    /// First set the retries of the incident's job to this number; needs --job
    #[arg(long, requires = "job", value_name = "N")]
    retries: Option<i32>,
    /// Key of the incident's job
    #[arg(long, value_name = "KEY")]
    job: Option<i64>,
    /// First set these variables: a JSON object, @FILE, or - for stdin; needs --scope
    #[arg(long, requires = "scope", value_name = "JSON")]
    variables: Option<String>,
    /// Key of the element instance or process instance whose variables are set
    #[arg(long, value_name = "KEY")]
    scope: Option<i64>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand. If a later step fails, the error names the completed ones.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let variables = arguments.variables.as_deref().map(variables::read).transpose()?;
    let mut done = Vec::new();
    let resolved = block_on(resolve(arguments, variables, &mut done));
    if resolved.is_err() && !done.is_empty() {
        output::note(&format!("done before that, and not taken back: {}", done.join(", ")));
    }
    resolved?;
    let text =
        if arguments.connection.json { "{}".to_owned() } else { format!("resolved {}", arguments.key) };
    output::line(&text);
    Ok(())
}

async fn resolve(
    arguments: &Arguments,
    variables: Option<String>,
    done: &mut Vec<String>,
) -> Result<(), CliError> {
    let mut client = arguments.connection.client().await?;
    if let (Some(retries), Some(job_key)) = (arguments.retries, arguments.job) {
        let request = UpdateJobRetriesRequest { job_key, retries, ..Default::default() };
        let refused = CliError::not_done(format!("cannot give job {job_key} more retries"));
        client.update_job_retries(request).await.map_err(refused)?;
        done.push(format!("job {job_key} has {retries} retries"));
    }
    if let (Some(variables), Some(scope)) = (variables, arguments.scope) {
        let request = SetVariablesRequest { element_instance_key: scope, variables, ..Default::default() };
        let refused = CliError::not_done(format!("cannot set variables of {scope}"));
        client.set_variables(request).await.map_err(refused)?;
        done.push(format!("variables of {scope} are set"));
    }
    let request = ResolveIncidentRequest { incident_key: arguments.key, ..Default::default() };
    let refused = CliError::not_done(format!("cannot resolve incident {}", arguments.key));
    client.resolve_incident(request).await.map_err(refused)?;
    Ok(())
}
