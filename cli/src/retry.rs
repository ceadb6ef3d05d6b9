//! `tidemill retry`: resolves all incidents that match a filter. Jobs without retries get new ones first.

use clap::Args;
use serde_json::json;

use super::connection::Connection;
use super::{CliError, bulk};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Condition for the incidents, written as for `tidemill search incidents` or as a REST API filter in JSON. Can be
    /// repeated, and all conditions must match
    #[arg(long, value_name = "CONDITION", required_unless_present_any = ["instances", "all"])]
    filter: Vec<String>,
    /// Condition for their process instances or for any calling instance, written as for `tidemill search instances`. Can
    /// be repeated
    #[arg(long, value_name = "CONDITION")]
    instances: Vec<String>,
    /// Resolve all open incidents in the topic
    #[arg(long, conflicts_with_all = ["filter", "instances"])]
    all: bool,
    /// Number of retries to give each job that has none left
    #[arg(long, value_name = "N", default_value_t = 1)]
    retries: i32,
    #[command(flatten)]
    options: bulk::Options,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let incidents = bulk::filter(&arguments.filter, arguments.all)?;
    let instances = bulk::filter(&arguments.instances, false)?;
    let request = json!({"incidentFilter": incidents, "filter": instances, "retries": arguments.retries});
    let path = "/v2/process-instances/incident-resolution";
    let action = bulk::Action { path, request, words: ("Retry", "incidents") };
    bulk::run(&arguments.connection, &arguments.options, action)
}
