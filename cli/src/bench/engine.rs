//! `tidemill bench engine`: instances in an engine alone.

use clap::Args;
use tidemill_bench::engine;

use super::form::Form;
use super::instructions;
use crate::CliError;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Number of instances per round
    #[arg(long, default_value_t = 5_000, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    instances: u64,
    /// Number of rounds. The median rate is reported
    #[arg(long, default_value_t = 11, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    #[command(flatten)]
    form: Form,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    arguments.form.check()?;
    let measured = engine::run(arguments.instances, arguments.rounds.into());
    // The count of an unoptimised build is meaningless, and takes minutes to measure.
    let instruction_count =
        if env!("TIDEMILL_OPT_LEVEL") == "0" { None } else { instructions::of_path("engine")? };
    arguments.form.show(&measured.report(instruction_count))
}
