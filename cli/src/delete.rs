//! `tidemill delete`: deletes a deployed resource, or the history of a finished process instance.

use clap::Subcommand;
use serde_json::json;
use tidemill_grpc::metadata::{DELETION_DRAINING, DELETION_METADATA};
use tidemill_grpc::proto::gateway::DeleteResourceRequest;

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
        #[command(flatten)]
        connection: Connection,
    },
}

/// Runs the subcommand.
pub fn run(verb: &Verb) -> Result<(), CliError> {
    match verb {
        Verb::Resource { key, history, connection } => delete_resource(connection, *key, *history),
        Verb::Instance { key, connection } => delete_instance(connection, *key),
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
