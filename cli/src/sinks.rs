//! `tidemill sinks`: shows and controls the sinks of the log and their progress.

use clap::{Args, Subcommand};
use serde_json::Value;

use super::connection::{Connection, in_query};
use super::{CliError, json, output};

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
    /// Pause a sink. The log retains its unread records up to a limit
    Pause {
        /// Name of the sink
        name: String,
        /// Resume automatically after this many seconds (at most one day)
        #[arg(long, value_name = "N", default_value_t = 3600)]
        seconds: u64,
    },
    /// Stop a lagging sink from applying backpressure
    ///
    /// The sink loses the records that exceed its lag limit, until you resume it or the broker restarts.
    Skip {
        /// Name of the sink
        name: String,
    },
    /// Resume a paused sink, or undo `skip`
    Resume {
        /// Name of the sink
        name: String,
    },
    /// Stop a sink and delete its data
    ///
    /// The sink returns if it is still configured when the broker restarts.
    Remove {
        /// Name of the sink
        name: String,
    },
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let answer = match &arguments.verb {
        None => connection.get_json("/sinks"),
        Some(Verb::Pause { name, seconds }) => {
            connection.post_json(&format!("/sinks/{}/pause?seconds={seconds}", in_query(name)))
        }
        Some(Verb::Resume { name }) => connection.post_json(&format!("/sinks/{}/resume", in_query(name))),
        Some(Verb::Skip { name }) => connection.post_json(&format!("/sinks/{}/skip", in_query(name))),
        Some(Verb::Remove { name }) => connection.post_json(&format!("/sinks/{}/remove", in_query(name))),
    }?;
    if json::is_requested() {
        json::print_either(json::renamed(answer.clone(), &[("sinks", "items")]), answer);
        return Ok(());
    }
    let fields = [
        "sink",
        "partition",
        "state",
        "lagRecords",
        "lagSeconds",
        "heldLogBytes",
        "skippedRecords",
        "appliesBackpressure",
        "reason",
    ];
    let row = |sink: &Value| fields.iter().map(|field| output::cell(&sink[*field])).collect();
    let sinks = answer["sinks"].as_array().map_or(&[][..], Vec::as_slice);
    let heads = [
        "SINK",
        "PARTITION",
        "STATE",
        "LAG RECORDS",
        "LAG SECONDS",
        "HELD LOG BYTES",
        "SKIPPED RECORDS",
        "BACKPRESSURE",
        "REASON",
    ];
    output::table(&heads, &sinks.iter().map(row).collect::<Vec<_>>());
    Ok(())
}
