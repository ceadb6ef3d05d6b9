//! `tidemill-lab sim`: simulates brokers and clients with faults, reproducible from a seed.

use std::io::Write;

use clap::Args;
use tidemill_checks::linear::JobsEnd;
use tidemill_model::timer::units::Seconds;

use tidemill_simulator::{
    CLUSTER_SCENARIOS, Counts, FAULTS_SECONDS, LOSS_SCENARIOS, Plan, SCENARIOS, Shares, Trace,
    cluster_scenarios,
};

use crate::Result;

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Seed to run
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// Range of seeds to run. The end is exclusive
    #[arg(long, value_name = "FROM..TO", conflicts_with = "seed", value_parser = read_range)]
    seeds: Option<(u64, u64)>,
    /// Number of random seeds to run
    #[arg(long, value_name = "COUNT")]
    fresh: Option<u64>,
    /// How long faults are injected, in simulated seconds
    #[arg(long, default_value_t = FAULTS_SECONDS, value_name = "SECONDS", value_parser = Seconds::parse::<u64>)]
    seconds: u64,
    /// Number of brokers [default: chosen by the seed]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=9))]
    brokers: Option<u8>,
    /// Also inject larger faults: snapshot transfers, wiped and corrupt disks, membership changes and interrupted elections
    #[arg(long, conflicts_with = "scenario")]
    losses: bool,
    /// Use a standard workload so that runs are comparable, and report how many runs had elections, repairs and other events
    ///
    /// This implies --losses and, by default, three brokers. Each run continues until 1,000 commands have been acknowledged,
    /// for up to twice the time given with --seconds.
    #[arg(long, conflicts_with = "scenario")]
    full: bool,
    /// Run a named scenario instead of a random one. `list` prints the names, `clusters` runs all multi-broker scenarios, and
    /// `losses` runs all scenarios that lose disks, entries or members
    #[arg(long, value_name = "NAME")]
    scenario: Option<String>,
    /// Enable this deliberate bug. The run succeeds if the simulator detects it
    #[cfg(feature = "sabotage")]
    #[arg(long, value_name = "NAME")]
    sabotage: Option<String>,
    /// Check a recorded operation history for linearizability instead of running a simulation. The --history option of `sim`
    /// and `load` writes such files
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seed", "seeds", "fresh", "scenario"])]
    check_history: Option<std::path::PathBuf>,
    /// Assume that jobs ended only through the completions in the checked history, as with `tidemill load`
    #[arg(long, requires = "check_history")]
    jobs_end_by_completion: bool,
    /// Write the client operations of the last run to this file
    #[arg(long, value_name = "FILE")]
    history: Option<std::path::PathBuf>,
    /// Print one line per event
    #[arg(long)]
    trace: bool,
    /// Number of seeds to run in parallel
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    threads: usize,
}

fn read_range(text: &str) -> std::result::Result<(u64, u64), String> {
    let (from, to) = text.split_once("..").ok_or("expected a range in the form FROM..TO")?;
    let number = |text: &str| text.parse::<u64>().map_err(|error| format!("{text}: {error}"));
    let (from, to) = (number(from)?, number(to)?);
    if from < to { Ok((from, to)) } else { Err(format!("the range {from}..{to} is empty")) }
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Result {
    if let Some(path) = &arguments.check_history {
        return check_history(path, arguments.jobs_end_by_completion);
    }
    let scenarios = match arguments.scenario.as_deref() {
        Some("list") => {
            for (name, what) in SCENARIOS.into_iter().chain(cluster_scenarios()) {
                writeln!(std::io::stdout(), "{name:<24} {what}")?;
            }
            return Ok(());
        }
        Some("clusters") => CLUSTER_SCENARIOS.iter().map(|(name, _)| Some(*name)).collect(),
        Some("losses") => LOSS_SCENARIOS.iter().map(|(name, _)| Some(*name)).collect(),
        Some(name) => vec![Some(find(name)?)],
        None => vec![None],
    };
    let seeds = seeds_of(arguments);
    let brokers = arguments.brokers.or(arguments.full.then_some(3)).map(usize::from);
    #[cfg(feature = "sabotage")]
    let sabotage = arguments.planted()?;
    let plans: Vec<Plan> = seeds
        .into_iter()
        .flat_map(|seed| scenarios.iter().map(move |scenario| (seed, *scenario)))
        .map(|(seed, scenario)| Plan {
            brokers,
            losses: arguments.losses || arguments.full,
            paced: arguments.full,
            scenario,
            #[cfg(feature = "sabotage")]
            sabotage,
            ..Plan::of_seed(seed, arguments.seconds)
        })
        .collect();
    let began = tidemill_core::time::Clock::system();
    tidemill_simulator::note_panics();
    let (counts, shares, failures) = run_all(arguments, &plans);
    let _ = std::panic::take_hook();
    print_counts(arguments, &counts, &shares, plans.len(), failures.len(), began.monotonic_ns());
    #[cfg(feature = "sabotage")]
    if let Some(name) = &arguments.sabotage {
        return match failures.first() {
            Some(seed) => {
                println!("{name}: found by seed {seed}");
                Ok(())
            }
            None => Err(format!("{name}: not found within {} seeds", plans.len()).into()),
        };
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("{} of {} seeds failed: {}", failures.len(), plans.len(), failures.join(", ")).into())
}

#[cfg(feature = "sabotage")]
impl Arguments {
    fn planted(&self) -> Result<Option<tidemill_simulator::sabotage::InjectedFault>> {
        let Some(name) = &self.sabotage else { return Ok(None) };
        let all = tidemill_simulator::sabotage::ALL;
        let found = all.iter().find(|(known, _)| known == name);
        let names = || all.map(|(known, _)| known).join(", ");
        let unknown = || format!("unknown fault '{name}'; the known faults are {}", names()).into();
        found.map(|(_, fault)| Some(*fault)).ok_or_else(unknown)
    }
}

fn check_history(path: &std::path::Path, by_completion: bool) -> Result {
    let failed = |what: String| format!("{}: {what}", path.display());
    let text = std::fs::read_to_string(path).map_err(|error| failed(error.to_string()))?;
    let history = tidemill_checks::linear::read(&text).map_err(failed)?;
    let jobs_end = if by_completion { JobsEnd::ByCompletion } else { JobsEnd::ByThemselves };
    let key_count = tidemill_checks::linear::check(&history, jobs_end).map_err(failed)?;
    println!("{} operations on {key_count} keys are linearizable", history.len());
    Ok(())
}

fn find(name: &str) -> Result<&'static str> {
    let found = SCENARIOS.into_iter().chain(cluster_scenarios()).find(|(known, _)| *known == name);
    found
        .map(|(known, _)| known)
        .ok_or_else(|| format!("unknown scenario '{name}'; use `--scenario list` to see the names").into())
}

fn seeds_of(arguments: &Arguments) -> Vec<u64> {
    let mut seeds: Vec<u64> = arguments.seed.into_iter().collect();
    if let Some((from, to)) = arguments.seeds {
        seeds.extend(from..to);
    }
    for _ in 0..arguments.fresh.unwrap_or(0) {
        seeds.push(fresh_seed());
    }
    if seeds.is_empty() {
        seeds.push(fresh_seed());
    }
    seeds
}

/// A random seed. The standard library's hasher has random keys from the operating system.
fn fresh_seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(0u8) >> 16
}

/// Distributes the plans over threads. Each plan runs on one thread.
fn run_all(arguments: &Arguments, plans: &[Plan]) -> (Counts, Shares, Vec<String>) {
    let next = std::sync::atomic::AtomicUsize::new(0);
    let worker = || {
        let (mut counts, mut shares, mut failures) = (Counts::default(), Shares::default(), Vec::new());
        while let Some(plan) = plans.get(next.fetch_add(1, std::sync::atomic::Ordering::Relaxed)) {
            let trace = if arguments.trace {
                Trace::printing(Box::new(|line| println!("{line}")))
            } else {
                Trace::default()
            };
            let outcome = plan.run(trace);
            counts.add(&outcome.counts);
            shares.note(&outcome.counts);
            if let Some(path) = &arguments.history
                && let Err(error) = std::fs::write(path, tidemill_checks::linear::write(&outcome.history))
            {
                eprintln!("{}: {error}", path.display());
            }
            if arguments.trace || plans.len() == 1 {
                eprintln!("trace hash {:016x} over {} events", outcome.trace_hash, outcome.event_count);
            }
            #[cfg(feature = "sabotage")]
            if arguments.sabotage.is_some() && outcome.violation.is_some() {
                // A failure was found, so the other threads take no further plans.
                next.store(plans.len(), std::sync::atomic::Ordering::Relaxed);
            }
            if let Some(violation) = outcome.violation {
                eprintln!("seed {}: {violation}\n  to reproduce: {}", plan.seed, plan.command());
                failures.push(plan.seed.to_string());
            }
        }
        (counts, shares, failures)
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..arguments.threads.max(1)).map(|_| scope.spawn(worker)).collect();
        let (mut counts, mut shares, mut failures) = (Counts::default(), Shares::default(), Vec::new());
        for thread in threads {
            let (some, had, failed) = thread.join().expect("a run's panic is a violation of its own");
            counts.add(&some);
            shares.add(&had);
            failures.extend(failed);
        }
        (counts, shares, failures)
    })
}

fn print_counts(
    arguments: &Arguments,
    counts: &Counts,
    shares: &Shares,
    runs: usize,
    failed: usize,
    took_ns: u64,
) {
    let whole = [("runs", runs as u64), ("failed", failed as u64), ("took_ms", took_ns / 1_000_000)];
    let mut rows: Vec<(String, u64)> =
        whole.into_iter().chain(counts.rows()).map(|(name, number)| (name.to_owned(), number)).collect();
    if arguments.full {
        rows.extend(shares.rows().map(|(name, number)| (name.to_string(), number)));
    }
    rows.iter().for_each(|(name, number)| println!("{:<40} {number}", name.replace('_', " ")));
}
