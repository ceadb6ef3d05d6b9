//! `tidemill bench feel`: expressions and decision tables.

use std::path::PathBuf;

use clap::Args;
use tidemill_bench::feel::{self, Settings};

use super::form::Form;
use crate::CliError;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Number of expression evaluations per round. The decision table is evaluated 1% as often
    #[arg(long, default_value_t = 200_000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    evaluations: u32,
    /// Number of rounds. The best one is reported
    #[arg(long, default_value_t = 9, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    /// Write the decision table to this file, so that other engines can be measured with it
    #[arg(long, value_name = "FILE")]
    table: Option<PathBuf>,
    #[command(flatten)]
    form: Form,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    arguments.form.check()?;
    if let Some(path) = &arguments.table {
        let written = std::fs::write(path, feel::table());
        written.map_err(|error| CliError::Other(format!("--table {}: {error}", path.display())))?;
    }
    let settings =
        Settings { evaluation_count: arguments.evaluations, round_count: usize::from(arguments.rounds) };
    arguments.form.show(&feel::run(&settings))
}
