//! `tidemill start`: runs a broker.

use std::process::ExitCode;

use clap::Args;
use rustix::process::{Signal, getpid, kill_process};
use tidemill_core::exit::ExitCode as Code;

use tidemill_broker::config::Settings;

use super::environment;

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
        std::thread::spawn(|| {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            // The broker handles it like one from outside.
            let _ = kill_process(getpid(), Signal::TERM);
        });
    }
    tidemill_broker::start::run(arguments.settings, &unread, drop)
}
