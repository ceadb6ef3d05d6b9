//! `tidemill-lab`: the tools for developing Tidemill, which the shipped binary does not contain.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "it is a command-line program")]

mod bench;
mod corpus;
mod sim;

use std::process::ExitCode;

use clap::Parser;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Tools for developing Tidemill.
#[derive(Parser, Debug)]
#[command(name = "tidemill-lab", version)]
enum Verb {
    /// Run deterministic simulations of a cluster with injected faults
    Sim(sim::Arguments),
    /// Benchmark a component
    Bench(bench::Arguments),
    /// Evaluate conformance test cases from standard input, one per line
    #[command(subcommand)]
    Corpus(corpus::Language),
}

fn main() -> ExitCode {
    tidemill_core::huge_pages::set_advisor(tidemill_core::platform::advise_huge_pages);
    let done = match Verb::parse() {
        Verb::Sim(arguments) => sim::run(&arguments),
        Verb::Bench(arguments) => bench::run(&arguments),
        Verb::Corpus(language) => corpus::run(&language),
    };
    done.inspect_err(|error| eprintln!("tidemill-lab: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
