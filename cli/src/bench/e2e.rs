//! `tidemill bench e2e`: whole instances at several loads, beside the least that they can take. An instance with one task
//! needs two calls, its creation and the completion of its job, and each of them a durable write.

use tidemill_bench::report::{Latency, Load, Row, Stages};
use tidemill_tools::load::{self, LoadOptions, Mode, WorkerMode};

use super::bare_server::Answer;
use super::beside_bare::Comparison;
use super::broker::Measured;
use super::calls::IN_FLIGHT_MAX;
use crate::CliError;

/// Maximum time of the same load before it is measured, seconds.
const WARM_UP_MAX: f64 = 1.0;
/// The stages of commands in order, and what happens in them. `durable` is a part of `committed`.
const STAGES: [(&str, &str); 4] = [
    ("queued", "waiting for the shard"),
    ("appended", "engine"),
    ("committed", "disk and replicas"),
    ("answered", "answer"),
];
/// The rest of an instance's time.
const OUTSIDE: &str = "gateway, network, client";

fn options(broker: &Measured, load: Load, seconds: f64) -> LoadOptions {
    let (mode, rate, concurrency) = match load {
        Load::InFlight(count) => (Mode::Closed, 1.0, count),
        Load::PerSecond(rate) => (Mode::Open, rate, IN_FLIGHT_MAX),
    };
    LoadOptions {
        address: vec![broker.address.clone()],
        rest: None,
        topic: None,
        bpmn: None,
        process_id: None,
        variables: None,
        mode,
        rate,
        concurrency,
        duration: seconds,
        warmup: WARM_UP_MAX.min(seconds / 2.0),
        create_only: false,
        job_type: "bench".to_owned(),
        worker_mode: WorkerMode::Stream,
        workers: 1,
        jobs_at_once: 128,
        job_timeout: 30.0,
        request_timeout: 15.0,
        connections: 1,
        ledger: None,
        history: None,
        verify_history: None,
        json: false,
        quiet: true,
    }
}

/// Runs instances with one task.
fn run_instances(broker: &Measured, load: Load, seconds: f64) -> Result<(Row, Option<Stages>), CliError> {
    let before = broker.used()?;
    let options = options(broker, load, seconds);
    let report = load::run(&options, &broker.connection.login, &mut |_| {}, std::future::pending());
    let report = report.map_err(|error| CliError::Other(error.to_string()))?;
    if let Some(problem) = report.shortfall() {
        return Err(CliError::Other(format!("{load}: {problem}")));
    }
    let json = report.to_json();
    // Also those before the measured time.
    let count = json["ledger"]["acknowledged"].as_u64().unwrap_or_default();
    let used = broker.used()?.since(&before, count);
    let row = Row {
        latency: Some(Latency::new(|share| report.latency.quantile_ms(share) * 1e3)),
        cpu_us: used.cpu_us,
        bytes: used.written_bytes,
        ..Row::new("instances with one task", report.per_second())
    };
    let mean_us = json["latency_ms"]["mean"].as_f64().unwrap_or_default() * 1e3;
    let inside = STAGES.map(|(stage, name)| Some((name, *used.stages_us.get(stage)?)));
    let inside: Option<Vec<(&str, f64)>> = inside.into_iter().collect();
    let stages = inside.map(|mut parts| {
        let sum: f64 = parts.iter().map(|(_, us)| us).sum();
        parts.push((OUTSIDE, (mean_us - sum).max(0.0)));
        Stages { load, parts }
    });
    Ok((row, stages))
}

/// Two calls that answer when a write is durable are the least.
pub const COMPARISON: Comparison = Comparison {
    subject: "e2e",
    about: |broker| format!("Process instances on {broker}, measured from creation to result."),
    limit: ("raw: two bare calls, two durable writes", Answer::WhenDurable, 2),
    measure: run_instances,
};
