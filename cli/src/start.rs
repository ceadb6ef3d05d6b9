//! `tidemill start`: runs a broker.

use std::process::ExitCode;

use clap::Args;
use tidemill_core::exit::{ExitCode as Code, Fatal};

use tidemill_broker::config::Settings;

use super::{environment, output, parent};

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    settings: Settings,
    /// For benchmarks, which may end in any way: stop when standard input ends
    #[arg(long, hide = true)]
    while_input: bool,
}

/// The exit codes for `--help`, which supervisors and scripts use.
pub fn exit_codes() -> String {
    let codes = Code::ALL.map(|code| format!("{:>5}  {}", code.code(), code.name()));
    format!("Exit codes:\n{}", codes.join("\n"))
}

/// Runs the subcommand.
pub fn run(arguments: Arguments) -> ExitCode {
    let unread: Vec<String> = environment::unread("start").iter().map(ToString::to_string).collect();
    if arguments.while_input {
        parent::stop_at_end_of_input();
    }
    exit_code(tidemill_broker::start::run(arguments.settings, &unread, drop))
}

/// Reports why a broker has failed, and returns the exit code of that kind of failure.
pub fn exit_code(result: Result<(), Fatal>) -> ExitCode {
    let Err(fatal) = result else { return ExitCode::SUCCESS };
    output::note(&format!("tidemill: {}", fatal.reason));
    ExitCode::from(fatal.code.code())
}
