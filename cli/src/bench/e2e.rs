//! `tidemill bench e2e` and `order`: complete instances at several loads. The baseline makes as many sequential calls as
//! an instance needs, each with one durable write.

use tidemill_bench::report::{Latency, Load, Row, Stages};
use tidemill_load::{self as load, LoadOptions, Mode, WorkerMode, Workload};

use super::beside_bare::{Comparison, Outcome};
use super::broker::{Each, Measured};
use super::calls::IN_FLIGHT_MAX;
use crate::{CliError, output};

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

/// One-task instances at a load.
pub fn options(broker: &Measured, load: Load, seconds: f64) -> LoadOptions {
    let (mode, rate, concurrency) = match load {
        Load::InFlight(count) => (Mode::Closed, 1.0, count),
        Load::PerSecond(rate) => (Mode::Open, rate, IN_FLIGHT_MAX),
    };
    LoadOptions {
        address: broker.addresses.clone(),
        rest: None,
        topic: None,
        workload: Workload::OneTask,
        bpmn: None,
        process_id: None,
        variables: None,
        mode,
        rate,
        concurrency,
        duration: seconds,
        count: None,
        warmup: WARM_UP_MAX.min(seconds / 2.0),
        create_only: false,
        idempotency_keys: false,
        job_type: "bench".to_owned(),
        worker_mode: WorkerMode::Stream,
        workers: broker.addresses.len(),
        work_ms: 0,
        payment_ms: 0,
        search: None,
        jobs_at_once: 128,
        job_timeout: 30.0,
        request_timeout: 15.0,
        connections: broker.addresses.len(),
        ledger: None,
        history: None,
        verify_history: Vec::new(),
        quiet: true,
    }
}

fn run_orders(broker: &Measured, load: Load, seconds: f64) -> Outcome {
    let verify_history = broker.history_addresses()?;
    let name = if verify_history.is_empty() { "orders" } else { "orders with their history" };
    let options = LoadOptions { workload: Workload::Order, verify_history, ..options(broker, load, seconds) };
    // Some commands of an order run concurrently, so their stages do not add up to its latency.
    run_instances(name, broker, load, &options).map(|(row, _)| (row, None))
}

/// Runs a load. Returns its report, and the broker's resource use per instance without the verification of the history.
pub fn run_load(broker: &Measured, options: &LoadOptions) -> Result<(load::Report, Each), CliError> {
    let (before, mut after) = (broker.used()?, None);
    let mut exclude_verification = |line: &str| {
        if line == load::VERIFYING {
            // The request needs a thread without the load generator's runtime.
            after = std::thread::scope(|scope| scope.spawn(|| broker.used()).join().ok());
        }
    };
    let report = load::run(options, &broker.login, &mut exclude_verification, std::future::pending());
    let report = report.map_err(CliError::other)?;
    let used = after.unwrap_or_else(|| broker.used())?.since(&before, report.acknowledged_count());
    Ok((report, used))
}

fn run_instances(name: &str, broker: &Measured, load: Load, options: &LoadOptions) -> Outcome {
    let (report, used) = run_load(broker, options)?;
    if let Some(problem) = report.shortfall().or_else(|| report.history_fault.clone()) {
        return Err(CliError::Other(format!("{load}: {problem}")));
    }
    let json = report.to_json();
    let row = Row {
        latency: Some(Latency::new(|share| report.latency.quantile_ms(share) * 1e3)),
        cpu_us: used.cpu_us,
        bytes: used.written_bytes,
        ..Row::new(name, report.history.as_ref().map_or(report.per_second(), |history| history.stored_per_s))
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

/// The two calls create the instance and complete its job.
pub const ONE_TASK: Comparison = Comparison {
    subject: "e2e",
    about: |broker| format!("Process instances on {broker}, measured from creation to result."),
    limit: ("raw: two bare calls, two durable writes", 2),
    measure: |broker, load, seconds| {
        run_instances("instances with one task", broker, load, &options(broker, load, seconds))
    },
};

/// An order needs twelve calls, of which three are concurrent.
pub const ORDER: Comparison = Comparison {
    subject: "order",
    about: |broker| {
        format!("Orders with ten jobs and 11 KB of variables on {broker}, measured from creation to result.")
    },
    limit: ("raw: ten bare calls, ten durable writes", 10),
    measure: run_orders,
};

/// Runs `tidemill bench order-data`.
pub fn print_orders() {
    for order in load::order::orders() {
        output::line(&serde_json::json!(order).to_string());
    }
}
