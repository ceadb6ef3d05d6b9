//! The options and the report of `tidemill-lab bench state`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde_json::Map;
use tidemill_bench::report::{Figure, Group, Latency, Report, Row};

use super::{Measured, Settings, Speed, WaitsFor};
use crate::Result;
use crate::bench::state;

/// What waiting instances wait for.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Wait {
    /// A job
    Job,
    /// A job with a timer boundary event
    Timer,
    /// A message
    Message,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Numbers of waiting instances to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "10000,100000,1000000",
        value_name = "COUNT,...",
        value_parser = clap::value_parser!(u64).range(2..)
    )]
    instances: Vec<u64>,
    /// What the instances wait for
    #[arg(long, value_enum, default_value = "job")]
    wait: Wait,
    /// Size of the variables of each instance in bytes
    #[arg(long, default_value_t = 580, value_parser = clap::value_parser!(u16).range(1..=60_000))]
    variable_bytes: u16,
    /// Memory budget for instances. Beyond it, waiting instances are spilled to a file in the current directory
    /// [default: no limit]
    #[arg(long, value_name = "MIB")]
    variables_in_memory: Option<usize>,
    /// Number of instances to create and complete while the others wait
    #[arg(long, default_value_t = 20_000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    worked: u32,
}

fn row(name: &str, speed: &Speed) -> Row {
    Row {
        latency: Latency::of(&speed.commands),
        cpu_us: Some(speed.instance_us),
        ..Row::new(name, 1e6 / speed.instance_us)
    }
}

/// The speed beside waiting instances as rows, all else as notes and fields.
fn report(waiting: &[Measured]) -> Report {
    let group = |measured: &Measured| {
        let rows = vec![
            Row {
                bytes: Some(measured.bytes_each),
                ..row("create and complete another one", &measured.speed)
            },
            Row { is_limit: true, ..row("raw: with nothing else in the engine", &measured.speed_alone) },
        ];
        Group::new(format!("{} waiting", measured.waiting_count), None, Figure::Rate, rows)
    };
    Report {
        subject: "state",
        about: "An engine with many waiting instances: throughput, memory use, snapshots and loading. Latencies are \
                per command."
            .to_owned(),
        groups: waiting.iter().map(group).collect(),
        notes: state::to_text(waiting).lines().map(str::to_owned).collect(),
        details: Map::from_iter([("waiting".to_owned(), state::to_json(waiting))]),
        ..Report::default()
    }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result<Report> {
    let mut counts = arguments.instances.clone();
    counts.sort_unstable();
    counts.dedup();
    let waits_for = match arguments.wait {
        Wait::Job => WaitsFor::Job,
        Wait::Timer => WaitsFor::JobOrTimer,
        Wait::Message => WaitsFor::Message,
    };
    let variable_bytes = arguments.variable_bytes.into();
    let cold = arguments.variables_in_memory.map(|mib| (PathBuf::from("."), mib << 20));
    let settings =
        Settings { counts, waits_for, variable_bytes, worked_count: u64::from(arguments.worked), cold };
    Ok(report(&state::run(&settings)?))
}
