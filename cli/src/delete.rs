//! `tidemill delete`: deletes a deployed resource, or the history of a finished process instance.

use clap::Subcommand;
use serde_json::{Value, json};
use tidemill_grpc::metadata::{DELETION_DRAINING, DELETION_METADATA};
use tidemill_grpc::proto::gateway::DeleteResourceRequest;

use super::confirmation::confirm_deletion;
use super::connection::{Connection, block_on};
use super::{CliError, output};

/// Subcommands.
#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Delete one version of a process, DMN file or form
    ///
    /// Running instances of a process definition continue, but no new ones can be created. If you delete the latest version,
    /// the previous version becomes the latest.
    Resource {
        /// Key of the process definition, decision requirements or form, as shown by `tidemill deploy`
        #[arg(value_name = "KEY")]
        key: i64,
        /// Also delete the resource and all of its instances from the history, after the last instance has finished. This
        /// works even if the resource has already been deleted
        #[arg(long)]
        history: bool,
        /// Do not ask for confirmation
        #[arg(long, short = 'y')]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete a finished process instance from the history
    ///
    /// An active instance cannot be deleted. Cancel it first.
    Instance {
        /// Key of the process instance
        #[arg(value_name = "KEY")]
        key: i64,
        /// Do not ask for confirmation
        #[arg(long, short = 'y')]
        yes: bool,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Resource { key, history, yes, connection } => {
            if *history && !yes {
                confirm_deletion(&format!(
                    "resource {key} and the history of {}",
                    describe_instances(connection, *key)
                ))?;
            }
            delete_resource(connection, *key, *history)
        }
        Verb::Instance { key, yes, connection } => {
            if !yes {
                let found =
                    connection.get_json::<Value>(&format!("/v2/process-instances/{key}")).unwrap_or_default();
                let process = found["processDefinitionId"]
                    .as_str()
                    .map(|id| format!(" of process {id}"))
                    .unwrap_or_default();
                confirm_deletion(&format!(
                    "the history of instance {key}{process}, including its variables"
                ))?;
            }
            delete_instance(connection, *key)
        }
    }
}

/// The caller may not be allowed to search, and the resource may be no process.
fn describe_instances(connection: &Connection, key: i64) -> String {
    let search = json!({"filter": {"processDefinitionKey": key.to_string()}, "page": {"limit": 1}});
    let found = connection.post_body::<Value>("/v2/process-instances/search", &search).unwrap_or_default();
    match found["items"][0]["processDefinitionId"].as_str() {
        Some(id) => format!("at least {} instance(s) of process {id}", found["page"]["totalItems"]),
        None => "all its instances or evaluations".to_owned(),
    }
}

fn delete_resource(connection: &Connection, key: i64, with_history: bool) -> Result<(), CliError> {
    let request =
        DeleteResourceRequest { resource_key: key, delete_history: Some(with_history), ..Default::default() };
    let response = block_on(async { Ok(connection.client().await?.delete_resource(request).await) })?
        .map_err(|status| {
            const KIND: &str = "process definition, decision requirements graph or form";
            let error = CliError::not_done(format!("cannot delete resource {key}"))(status);
            if error.is_missing_key() { CliError::unknown_key(KIND, key) } else { error.for_key(KIND, key) }
        })?;
    let state = response.metadata().get(DELETION_METADATA).and_then(|value| value.to_str().ok());
    let text = match state {
        None => format!("deleted resource {key}{}", if with_history { " and its history" } else { "" }),
        Some(DELETION_DRAINING) => {
            format!("resource {key} is draining; its history is deleted when its last instance has ended")
        }
        Some(_) => {
            format!("recorded the deletion of {key}, but the broker cannot confirm that its history is gone")
        }
    };
    let is_deleted = with_history && state.is_none();
    output::result(json!({"resourceKey": key, "historyDeleted": is_deleted, "pendingReason": state}), &text);
    Ok(())
}

fn delete_instance(connection: &Connection, key: i64) -> Result<(), CliError> {
    let failed = CliError::not_done_over_http(format!("cannot delete process instance {key}"));
    let response = connection
        .post_body::<serde::de::IgnoredAny>(&format!("/v2/process-instances/{key}/deletion"), &json!({}));
    response.map_err(|error| failed(error).for_key("process instance", key))?;
    output::result(
        json!({"processInstanceKey": key}),
        &format!("deleted process instance {key} from the history"),
    );
    Ok(())
}
