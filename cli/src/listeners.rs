//! `tidemill listeners`: manages global task listeners.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemill_api::workflow::GlobalListenerResponse;

use super::connection::{Connection, in_query};
use super::{CliError, json, output};

const PATH: &str = "/v2/global-task-listeners";

/// Command-line options.
#[derive(Args, Debug)]
// The connection options are accepted before and after a subcommand.
#[command(mut_args(|argument| argument.global(true)))]
pub struct Arguments {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List the global task listeners in the order in which they run (the default)
    List,
    /// Add a listener that applies to all user tasks
    Add(Definition),
    /// Replace the definition of a listener
    Update(Definition),
    /// Remove a listener. Transitions that have already started still call it
    Remove {
        /// ID of the listener
        id: String,
    },
}

#[derive(Args, Debug)]
struct Definition {
    /// ID of the listener
    id: String,
    /// Type of the listener's jobs
    #[arg(long = "type", value_name = "TYPE")]
    job_type: String,
    /// Comma-separated events to listen to
    #[arg(long, required = true, value_delimiter = ',', value_name = "EVENT")]
    #[arg(value_parser = ["all", "creating", "assigning", "updating", "completing", "canceling"])]
    events: Vec<String>,
    /// Retries of each job [default: 3]
    #[arg(long, value_name = "N")]
    retries: Option<i32>,
    /// Priority from 0 to 100. Listeners with a higher priority run first [default: 50]
    #[arg(long, value_name = "N")]
    priority: Option<i32>,
    /// Run after the listeners in the model instead of before them
    #[arg(long)]
    after_non_global: bool,
}

impl Definition {
    fn body(&self) -> Value {
        json!({
            "id": self.id, "type": self.job_type, "eventTypes": self.events, "retries": self.retries,
            "priority": self.priority, "afterNonGlobal": self.after_non_global,
        })
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let path_of = |id: &str| format!("{PATH}/{}", in_query(id));
    let (result, done, id) = match &arguments.verb {
        None | Some(Verb::List) => return list(connection),
        Some(Verb::Add(listener)) => (connection.post_body(PATH, &listener.body())?, "added", &listener.id),
        Some(Verb::Update(listener)) => {
            (connection.put_body(&path_of(&listener.id), &listener.body())?, "updated", &listener.id)
        }
        Some(Verb::Remove { id }) => {
            connection.delete(&path_of(id))?;
            (json!({ "id": id }), "removed", id)
        }
    };
    output::result(result, &format!("{done} global task listener '{id}'"));
    Ok(())
}

fn list(connection: &Connection) -> Result<(), CliError> {
    let items: Vec<GlobalListenerResponse> =
        crate::search::all(connection, &format!("{PATH}/search"), &json!({}))?;
    if json::is_requested() {
        json::print(json!({"items": items}));
        return Ok(());
    }
    output::table_of!(&items, |it| "ID": it.id, "TYPE": it.r#type, "EVENTS": it.event_types.join(","), "RETRIES": it.retries,
        "PRIORITY": it.priority, "AFTER MODEL": it.after_non_global, "SOURCE": it.source);
    Ok(())
}
