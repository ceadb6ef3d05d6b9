//! `tidemill bench instructions`: counts the instructions of hot paths and compares them with committed counts.

use std::path::PathBuf;

use clap::Args;
use tidemill_bench::instructions::{self, Counted, MARGIN, PATHS, Walk};

use super::gateway_call;
use crate::{CliError, json, output};

#[derive(Args, Debug)]
pub struct Arguments {
    /// Compare with the counts in this file, and fail if a path needs significantly more instructions
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Update the --baseline file instead of comparing with it
    #[arg(long, requires = "baseline")]
    renew: bool,
}

/// Walks a path so many times; valgrind counts meanwhile.
#[derive(Args, Debug)]
pub struct WalkArguments {
    path: String,
    count: u64,
}

/// The paths of single layers, and of the gateway.
fn all_paths() -> impl Iterator<Item = (&'static str, Walk)> {
    PATHS.into_iter().chain([("gateway", gateway_call::walk as Walk)])
}

/// Walks the path.
pub fn walk(arguments: &WalkArguments) -> Result<(), CliError> {
    let path = all_paths().find(|(name, _)| *name == arguments.path);
    let (_, walk) = path.ok_or_else(|| CliError::Other(format!("there is no path '{}'", arguments.path)))?;
    walk(arguments.count);
    Ok(())
}

/// The instructions of walking a path once; `None` without valgrind.
pub fn of_path(path: &str) -> Result<Option<f64>, CliError> {
    if !instructions::can_count() {
        return Ok(None);
    }
    let program = std::env::current_exe().map_err(CliError::other)?;
    let counted = instructions::count(&program, &["bench", "walk", path]);
    counted.map(Some).map_err(CliError::other)
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    let mut counted = Counted::new();
    for (path, _) in all_paths() {
        let Some(count) = of_path(path)? else {
            output::line("skipped: valgrind is not installed");
            return Ok(());
        };
        counted.insert(path.to_owned(), count.round());
    }
    let as_json = serde_json::to_string_pretty(&counted).expect("names and numbers");
    if json::is_requested() {
        json::print(serde_json::json!(counted));
    }
    let Some(file) = &arguments.baseline else {
        output::line(&as_json);
        return Ok(());
    };
    if arguments.renew {
        return std::fs::write(file, as_json + "\n").map_err(CliError::failed(file.display()));
    }
    let committed = std::fs::read_to_string(file).map_err(CliError::failed(file.display()))?;
    let committed: Counted = serde_json::from_str(&committed).map_err(CliError::failed(file.display()))?;
    let (text, is_good) = instructions::compared(&counted, &committed);
    output::line(text.trim_end());
    if is_good {
        return Ok(());
    }
    let share = MARGIN * 100.0;
    Err(CliError::Other(format!(
        "a path needs over {share:.0}% more instructions than the baseline; if that is intended, run with --renew"
    )))
}
