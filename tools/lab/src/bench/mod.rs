//! `tidemill-lab bench`: benchmarks a component, and compares it with a baseline in the same run.

mod cold_file;
mod engine;
mod feel;
mod gateway_call;
mod instructions;
mod lone_engine;
mod ring;
mod state;

use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::Result;

#[derive(Args, Debug)]
pub struct Arguments {
    #[command(subcommand)]
    subject: Subject,
    /// Print the report as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand, Debug)]
enum Subject {
    /// Measure the engine alone, in memory and on one core
    Engine {
        /// Number of instances per round
        #[arg(long, default_value = "5000")]
        instances: NonZeroU64,
        /// Number of rounds. The median rate is reported
        #[arg(long, default_value = "11")]
        rounds: NonZeroUsize,
    },
    /// Measure the ring buffers and wake-ups between a broker's threads
    Ring {
        /// Number of frames per measurement
        #[arg(long, default_value = "5000000")]
        frames: NonZeroUsize,
        /// Number of wake-ups per measurement
        #[arg(long, default_value = "50000")]
        wakes: NonZeroUsize,
    },
    /// Measure FEEL expressions and decision tables
    Feel {
        /// Number of expression evaluations per round. The decision table is evaluated 1% as often
        #[arg(long, default_value = "200000")]
        evaluations: NonZeroU32,
        /// Number of rounds. The best one is reported
        #[arg(long, default_value = "9")]
        rounds: NonZeroUsize,
        /// Write the decision table to this file, so that other engines can be measured with it
        #[arg(long, value_name = "FILE")]
        table: Option<PathBuf>,
    },
    /// Measure speed, memory use and snapshots with many waiting instances
    State(state::command::Arguments),
    /// Count the CPU instructions on hot paths with Valgrind, and compare the counts with a baseline
    Instructions(instructions::command::Arguments),
    /// Execute a hot path repeatedly, for a profiler
    Walk { path: String, count: u64 },
}

pub fn run(arguments: &Arguments) -> Result {
    let report = match &arguments.subject {
        Subject::Engine { instances, rounds } => engine::run(instances.get(), rounds.get()).report(),
        Subject::Ring { frames, wakes } => ring::run(frames.get(), wakes.get()),
        Subject::Feel { evaluations, rounds, table } => {
            table.iter().try_for_each(|path| std::fs::write(path, feel::table()))?;
            feel::run(&feel::Settings { evaluation_count: evaluations.get(), round_count: rounds.get() })
        }
        Subject::State(arguments) => state::command::run(arguments)?,
        Subject::Instructions(arguments) => return instructions::command::run(arguments),
        Subject::Walk { path, count } => {
            let found = instructions::PATHS.into_iter().find(|(name, _)| name == path);
            found.ok_or_else(|| format!("there is no path '{path}'"))?.1(*count);
            return Ok(());
        }
    };
    println!("{}", if arguments.json { report.to_json().to_string() } else { report.to_text() });
    Ok(())
}
