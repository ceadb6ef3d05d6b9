//! `tidemill cluster isolate`: turns a copied or restored data directory into one that is safe to start for a test.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tidemill_cluster::joined;
use tidemill_directory::StoppedBroker;

use crate::{CliError, json, output};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    // It has no default and no variable, which would name the original.
    /// The copy of a data directory, or the target of a restore. Its broker must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Confirm that this directory is never to rejoin its cluster
    #[arg(long)]
    yes: bool,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let (copy, path) =
        (StoppedBroker::open(&arguments.data_dir).map_err(CliError::other)?, arguments.data_dir.display());
    if copy.directory().identity().is_candidate() {
        return Err(CliError::Other(format!("{path} belongs to no cluster, so it has nothing to isolate")));
    }
    if !arguments.yes {
        return Err(CliError::Other(format!(
            "this cannot be undone: {path} will never rejoin its cluster, export records or create backups; if it is a copy, \
             repeat the command with --yes"
        )));
    }
    let missing = copy.isolate().map_err(CliError::other)?;
    if json::is_requested() {
        json::print(
            json!({"isolated": true, "missingPartitions": Vec::from_iter(missing.iter().map(|it| it.get()))}),
        );
        return Ok(());
    }
    output::line(&format!("{path} is an isolated copy. Start it with `tidemill start --data-dir {path}`."));
    if !missing.is_empty() {
        output::line(&format!(
            "It has no data of these partitions: {}. For a complete copy, restore a backup with --isolated.",
            joined(&missing)
        ));
    }
    Ok(())
}
