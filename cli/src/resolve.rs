//! `tidemill resolve`: resolves an incident, after setting variables or the retries of its job if necessary.

use clap::Args;
use serde_json::Value;
use serde_json::json;
use tidemill_dispatch::JOB_HEADER;
use tidemill_grpc::Client;
use tidemill_grpc::proto::gateway::{ResolveIncidentRequest, UpdateJobRetriesRequest};
use tonic::{Code, Status};

use super::connection::{Connection, block_on};
use super::json::{field, key_of};
use super::{CliError, incidents, output, set_variables, variables};

/// Command-line options.
#[derive(Args, Debug)]
// Here `--scope` is the scope of variables.
#[command(mut_arg("token_scope", |argument| argument.long("token-scope")))]
pub struct Arguments {
    /// Key of the incident
    #[arg(value_name = "KEY")]
    key: i64,
    /// Number of retries to give the incident's job if it has none left [default: 1]
    #[arg(long, value_name = "N")]
    retries: Option<i32>,
    /// Variables to set first: a JSON object, @FILE, or - for standard input
    #[arg(long, value_name = "JSON")]
    variables: Option<String>,
    /// Key of the element instance or process instance on which --variables are set [default: the incident's element
    /// instance]
    #[arg(long, value_name = "KEY")]
    scope: Option<i64>,
    /// Key of a job that gets --retries even if it has retries left
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    job: Option<i64>,
    #[command(flatten)]
    connection: Connection,
}

/// The changes that were made before the incident was resolved.
#[derive(Debug, Default)]
struct Changes {
    scope_key: Option<i64>,
    job_key: Option<i64>,
    retries: Option<i32>,
}

impl Changes {
    fn descriptions(&self) -> Vec<String> {
        let variables = self.scope_key.map(|key| format!("updated the variables of element instance {key}"));
        let retries = self
            .job_key
            .zip(self.retries)
            .map(|(key, count)| format!("set the retries of job {key} to {count}"));
        variables.into_iter().chain(retries).collect()
    }
}

/// Runs the subcommand. If a step fails, a note lists the steps that succeeded.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let key = arguments.key;
    let variables = match arguments.variables.as_deref().map(variables::read).transpose()? {
        None => None,
        Some(variables) => {
            Some((arguments.scope.map_or_else(|| element_of(&arguments.connection, key), Ok)?, variables))
        }
    };
    let mut changes = Changes::default();
    let resolved = block_on(resolve(arguments, variables, &mut changes));
    let mut steps = changes.descriptions();
    if resolved.is_err() && !steps.is_empty() {
        output::note(&format!("these steps succeeded and were not undone: {}", steps.join(", ")));
    }
    resolved?;
    steps.push(format!("resolved incident {key}"));
    let Changes { scope_key, job_key, retries } = changes;
    let data = json!({"incidentKey": key, "jobKey": job_key, "retries": retries, "scopeKey": scope_key});
    output::text_or_json(&steps.join("\n"), data);
    Ok(())
}

/// Finds the element instance of an open incident: in the history if there is one, and otherwise in the current state.
fn element_of(connection: &Connection, key: i64) -> Result<i64, CliError> {
    let stored: Value = connection.get_json(&format!("/v2/incidents/{key}")).unwrap_or_default();
    let is_active = stored[field!(INCIDENTS, "state")] == "ACTIVE";
    if let Some(element) = key_of(&stored[field!(INCIDENTS, "elementInstanceKey")]).filter(|_| is_active) {
        return Ok(element);
    }
    let incident = incidents::list(connection)?.into_iter().find(|it| it.key == key);
    incident.map(|it| it.fields().element_instance_key).ok_or_else(|| {
        let message = format!(
            "cannot find an open incident with the key {key}; check the key, or specify where to set the variables with \
             --scope"
        );
        CliError::Coded(Code::NotFound, message)
    })
}

async fn resolve(
    arguments: &Arguments,
    variables: Option<(i64, String)>,
    changes: &mut Changes,
) -> Result<(), CliError> {
    let (key, mut client) = (arguments.key, arguments.connection.client().await?);
    if let (Some(retries), Some(job_key)) = (arguments.retries, arguments.job) {
        set_retries(&mut client, job_key, retries, changes).await?;
    }
    if let Some((scope_key, variables)) = variables {
        set_variables::set(&mut client, scope_key, variables, false).await?;
        changes.scope_key = Some(scope_key);
    }
    let request = ResolveIncidentRequest { incident_key: key, ..Default::default() };
    let mut response = client.resolve_incident(request).await;
    if let Some(job_key) = response.as_ref().err().and_then(job_without_retries) {
        set_retries(&mut client, job_key, arguments.retries.unwrap_or(1), changes).await?;
        response = client.resolve_incident(request).await;
    }
    let failed = CliError::not_done(format!("cannot resolve incident {key}"));
    response.map(drop).map_err(|status| failed(status).for_key("incident", key))
}

async fn set_retries(
    client: &mut Client,
    job_key: i64,
    retries: i32,
    changes: &mut Changes,
) -> Result<(), CliError> {
    let request = UpdateJobRetriesRequest { job_key, retries, ..Default::default() };
    let failed = CliError::not_done(format!("cannot set the retries of job {job_key}"));
    client.update_job_retries(request).await.map_err(|status| failed(status).for_key("job", job_key))?;
    (changes.job_key, changes.retries) = (Some(job_key), Some(retries));
    Ok(())
}

/// The job that must get retries before the incident can be resolved.
fn job_without_retries(status: &Status) -> Option<i64> {
    status.metadata().get(JOB_HEADER)?.to_str().ok()?.parse().ok()
}
