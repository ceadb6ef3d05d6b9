//! `tidemill bench`: benchmarks a broker or one of its components, and compares it with a baseline on the same machine.

mod bare_server;
mod beside_bare;
mod broker;
mod calls;
mod child;
mod e2e;
mod engine;
mod feel;
mod form;
mod gateway;
mod gateway_call;
mod instructions;
mod journal;
mod loads;
mod production;
mod replicated;
mod ring;
mod scratch;
mod state;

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
activity on the machine affects all results except those of `instructions`.";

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
    /// Measure gRPC calls that involve neither the engine nor the disk
    Gateway(beside_bare::Arguments),
    /// Measure the engine alone, in memory and on one core
    Engine(engine::Arguments),
    /// Measure a partition's journal: durable appends, encoding and recovery
    Journal(journal::Arguments),
    /// Measure durable appends to a partition with one or more replicas
    Replicated(replicated::Arguments),
    /// Measure the ring buffers and wake-ups between a broker's threads
    Ring(ring::Arguments),
    /// Measure FEEL expressions and decision tables
    Feel(feel::Arguments),
    /// Measure speed, memory use and snapshots with many waiting instances
    State(state::Arguments),
    /// Count the CPU instructions executed on hot paths with Valgrind, and compare the counts with a baseline
    Instructions(instructions::Arguments),
    /// Execute a hot path repeatedly while its instructions are counted
    #[command(hide = true)]
    Walk(instructions::WalkArguments),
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
        BenchVerb::Gateway(arguments) => arguments.run(&gateway::COMPARISON),
        BenchVerb::Engine(arguments) => engine::run(arguments),
        BenchVerb::Journal(arguments) => journal::run(arguments),
        BenchVerb::Replicated(arguments) => replicated::run(arguments),
        BenchVerb::Ring(arguments) => ring::run(arguments),
        BenchVerb::Feel(arguments) => feel::run(arguments),
        BenchVerb::State(arguments) => state::run(arguments),
        BenchVerb::Instructions(arguments) => instructions::run(arguments),
        BenchVerb::Walk(arguments) => instructions::walk(arguments),
        BenchVerb::BareServer(arguments) => bare_server::run(arguments),
        BenchVerb::Scratch(arguments) => scratch::run(arguments),
    }
}
