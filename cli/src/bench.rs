//! `tidemill bench`: benchmarks brokers or the disk, and compares them with a baseline on the same machine.

mod bare_server;
mod beside_bare;
mod broker;
mod calls;
mod child;
mod e2e;
mod form;
mod journal;
mod loads;
mod production;
mod replicated;
mod scratch;

use clap::{Args, Subcommand};

use super::CliError;

/// What all results have in common, for `--help`.
const GUIDE: &str = "\
Result columns:
  per second      Operations per second
  p50 ... p99.99  Latency percentiles. With few samples, the highest ones equal the maximum
  CPU             CPU time per operation, measured on the broker if there is one
  bytes           Bytes that one operation writes, transfers or keeps in memory
  to raw          Rate or median latency relative to the baseline row `raw`, which does the
                  minimum equivalent work on the same machine

Other result formats:
  --output json   The report in the standard JSON envelope
  --page FILE     An HTML page with charts

Benchmarks that need brokers start them on the loopback interface. Temporary data is written
below the current directory, so run the command on the disk that you want to measure. Other
activity on the machine affects all results.";

/// Command-line options.
#[derive(Args, Debug)]
#[command(after_help = GUIDE)]
pub struct Arguments {
    #[command(subcommand)]
    verb: BenchVerb,
}

#[derive(Subcommand, Debug)]
enum BenchVerb {
    /// Measure complete process instances under closed-loop and open-loop load
    E2e(beside_bare::Arguments),
    /// Measure a realistic order process with 11 KB of variables, and verify its results and its history
    Order(beside_bare::Arguments),
    /// Find the highest sustained rate of long-running orders, with a backlog, slow workers and searches
    Production(production::Arguments),
    /// Measure a partition's journal: durable appends, encoding and recovery
    Journal(journal::Arguments),
    /// Measure durable appends to a partition with one or more replicas
    Replicated(replicated::Arguments),
    /// Print the orders and their expected receipts as lines of JSON, for the load generators of other engines
    #[command(hide = true)]
    OrderData,
    /// Run the minimal gRPC server that serves as the baseline
    #[command(hide = true)]
    BareServer(bare_server::Arguments),
    /// Create a temporary directory, and remove it when the benchmark ends
    #[command(hide = true)]
    Scratch(scratch::Arguments),
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<(), CliError> {
    match &arguments.verb {
        BenchVerb::E2e(arguments) => arguments.run(&e2e::ONE_TASK),
        BenchVerb::Order(arguments) => arguments.run(&e2e::ORDER),
        BenchVerb::Production(arguments) => arguments.run(),
        BenchVerb::OrderData => {
            e2e::print_orders();
            Ok(())
        }
        BenchVerb::Journal(arguments) => journal::run(arguments),
        BenchVerb::Replicated(arguments) => replicated::run(arguments),
        BenchVerb::BareServer(arguments) => bare_server::run(arguments),
        BenchVerb::Scratch(arguments) => scratch::run(arguments),
    }
}
