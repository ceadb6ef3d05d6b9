//! `tidemill bench ring`: frames between threads, and wake-ups.

use clap::Args;
use tidemill_bench::ring;

use super::form::Form;
use crate::CliError;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Number of frames per measurement
    #[arg(long, default_value_t = 5_000_000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    frames: u32,
    /// Number of wake-ups per measurement
    #[arg(long, default_value_t = 50_000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    wakes: u32,
    #[command(flatten)]
    form: Form,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    arguments.form.check()?;
    arguments.form.show(&ring::run(arguments.frames as usize, arguments.wakes as usize))
}
