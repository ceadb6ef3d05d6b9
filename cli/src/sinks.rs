//! `tidemill sinks`: adds, shows and controls the sinks that read the log.

mod add;
mod dead_letters;

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemill_api::sinks::{SinkList, SinkReport, SinkState, SinkTest};
use tidemill_model::timer::units::Seconds;

use super::confirmation::confirm_deletion;
use super::connection::{Connection, in_query};
use super::{CliError, json, output};

/// The lag up to which a running sink can be removed without a confirmation.
const LAG_SECONDS_MAX: f64 = 5.0;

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
    /// List the sinks with their state and lag (the default)
    List,
    /// Add a sink that exports records to another system
    ///
    /// The definition is stored in the replicated log, which needs a majority of the replicas of partition 1. The sink
    /// starts immediately, and the command then tests the connection to the target.
    Add(Box<add::Arguments>),
    /// Change some settings of a sink, which keeps its position
    ///
    /// Settings that you do not specify keep their values. The sink restarts, and the command then tests it.
    Change(Box<add::ChangeArguments>),
    /// List the records that a sink's target has rejected, on all brokers
    DeadLetters {
        /// Name of the sink
        name: String,
    },
    /// Send a sink's dead letters to its target again
    ///
    /// Records that are rejected again remain dead letters, and the command then fails.
    Replay {
        /// Name of the sink
        name: String,
    },
    /// Check that the broker can connect to a sink's target
    Test {
        /// Name of the sink
        name: String,
    },
    /// Pause a sink. The log retains its unread records up to a limit
    Pause {
        /// Name of the sink
        name: String,
        /// Resume automatically after this many seconds (at most one day)
        #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = Seconds::parse::<u64>)]
        seconds: u64,
    },
    /// Stop a lagging sink from applying backpressure
    ///
    /// The sink loses the records that exceed its lag limit, until you resume it. For the history, a restart also
    /// ends this.
    Skip {
        /// Name of the sink
        name: String,
    },
    /// Resume a paused sink, or undo `skip`
    Resume {
        /// Name of the sink
        name: String,
    },
    /// Remove a sink
    ///
    /// Records that were already exported stay in the target. Removing a sink that lags needs a confirmation or --yes, and
    /// so does removing `history`, which deletes the history of this broker and disables it until the broker restarts.
    Remove {
        /// Name of the sink
        name: String,
        /// Do not ask for confirmation
        #[arg(long, short = 'y')]
        yes: bool,
    },
}

fn test(connection: &Connection, name: &str) -> Result<SinkTest, CliError> {
    connection.post_json(&format!("/sinks/{}/test", in_query(name)))
}

/// Adds or changes a sink and tests it. Returns the list of sinks.
fn define(
    connection: &Connection,
    name: &str,
    (route, action): (&str, &str),
    settings: &Value,
) -> Result<SinkList, CliError> {
    connection.post_body::<SinkList>(&format!("/sinks/{}{route}", in_query(name)), settings)?;
    // The definition stays, because its target may be down only for a moment.
    match test(connection, name) {
        Ok(response) => output::note(&response.result),
        Err(error) => {
            output::note(&output::escaped(&format!("the sink was {action}, but its test failed: {error}")))
        }
    }
    connection.get_json("/sinks")
}

/// Refuses a sink for all topics if the environment or the profile limits other commands to one.
fn with_clear_topics(settings: Value) -> Result<Value, CliError> {
    let variable = std::env::var("TIDEMILL_TOPIC").ok().filter(|it| !it.is_empty());
    match variable.or(crate::profile::read()?.remove("topic")) {
        Some(topic) if settings.get("topics").or(settings.get("tenants")).is_none() => {
            Err(CliError::invalid(format!(
                "TIDEMILL_TOPIC or the profile names the topic {topic}, but the sink would export all topics; \
                 add --topics {topic}, \
             or --set topics=[] for all"
            )))
        }
        _ => Ok(settings),
    }
}

/// Describes the data that is lost with a sink, if there is any.
fn loss_of(connection: &Connection, name: &str) -> Result<Option<String>, CliError> {
    if name == "history" {
        return Ok(Some("this broker's history, including all finished instances".to_owned()));
    }
    let list: SinkList = connection.get_json("/sinks")?;
    let own = list.sinks.iter().filter(|it| it.kind.is_some() && it.status.sink == name);
    // A working sink is always a moment behind.
    let lagging =
        own.filter(|it| it.status.state != SinkState::Running || it.status.lag_seconds > LAG_SECONDS_MAX);
    let count: u64 = lagging.map(|it| it.status.lag_records).sum();
    Ok((count > 0).then(|| format!("sink {name}, which has not exported {count} record(s)")))
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let connection = &arguments.connection;
    let list = match &arguments.verb {
        None | Some(Verb::List) => connection.get_json("/sinks"),
        Some(Verb::Add(sink)) => {
            define(connection, &sink.name, ("", "added"), &with_clear_topics(sink.settings()?)?)
        }
        Some(Verb::Change(sink)) => define(connection, &sink.name, ("/change", "changed"), &sink.patch()?),
        Some(Verb::DeadLetters { name }) => return dead_letters::list(connection, name),
        Some(Verb::Replay { name }) => return dead_letters::replay(connection, name),
        Some(Verb::Test { name }) => {
            let response = test(connection, name)?;
            output::text_or_json(&response.result, json!(response));
            return Ok(());
        }
        Some(Verb::Pause { name, seconds }) => {
            connection.post_json(&format!("/sinks/{}/pause?seconds={seconds}", in_query(name)))
        }
        Some(Verb::Resume { name }) => connection.post_json(&format!("/sinks/{}/resume", in_query(name))),
        Some(Verb::Skip { name }) => connection.post_json(&format!("/sinks/{}/skip", in_query(name))),
        Some(Verb::Remove { name, yes }) => {
            if !yes && let Some(loss) = loss_of(connection, name)? {
                confirm_deletion(&loss)?;
            }
            connection.post_json(&format!("/sinks/{}/remove", in_query(name)))
        }
    }?;
    if json::is_requested() {
        json::print(json::renamed(json!(list), &[("sinks", "items")]));
        return Ok(());
    }
    output::table_of!(list.all(), |SinkReport { status: it, broker, kind, .. }| "SINK": it.sink, "TYPE": kind,
        "PARTITION": it.partition, "BROKER": broker, "STATE": it.state, "LAG RECORDS": it.lag_records,
        "LAG SECONDS": it.lag_seconds, "HELD LOG BYTES": it.held_log_bytes, "SKIPPED": it.skipped_records, "ERRORS": it.errors,
        "DEAD LETTERS": it.dead_letters, "BACKPRESSURE": it.applies_backpressure, "REASON": it.reason);
    Ok(())
}
