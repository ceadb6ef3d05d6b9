//! Deterministic simulation of brokers and their clients under injected faults.
//!
//! The simulator runs the production code for shards, partitions, the engine, the journal and request dispatch on one
//! thread, with simulated disks, clocks and networks. [`run`] executes a [`Plan`] and returns its [`Outcome`]. A single
//! seed determines the entire run. `tidemill-lab sim` is the command-line interface, and `docs/internals/simulator.md`
//! describes how to use it.
//!
//! ```text
//! clients ─ ClientCall ─▶ SimulatedGateway ─ rings ─▶ Shard<BrokerShard> ─▶ Journal ─▶ SimIo ─▶ SimDisk
//!    ▲                                                    │  ▲  └─▶ hub ─▶ SimNetwork ─▶ hubs of other brokers
//!    └──────── CallResult ◀───────────────────────────────┘  └─ ShardMailbox: delays, repeats and loses commands
//!
//! World: executes the next event ── faults ── Oracle: replays the committed log ── Ledger: checks records
//! └─ History: checks answers to clients
//! ```
//!
//! # Checks
//!
//! During a run, the simulator verifies that:
//!
//! - Each term has at most one leader, which has all previously committed entries, and no broker regards another
//!   replica as the leader of that term.
//! - Logs with the same last entry are identical, commit indexes never decrease, and all replicas have the same
//!   committed log.
//! - An entry is committed only after a majority of its group's voters have stored it.
//! - The committed log only grows, its positions are consecutive, and each key belongs to one entity.
//! - The state of a replica that has applied only committed entries matches a replay of the log, even after a restart.
//! - Acknowledged commands are in the committed log, and entities that were reported as not found do not exist in it.
//! - Refused commands are never executed, and all calls are linearizable (`tools/checks/src/linear.rs`).
//! - A create command starts one instance, and no instance ends twice.
//! - No job is completed twice or activated while a worker holds it, no timer fires twice or early, and no message is
//!   correlated twice.
//! - No buffered message is lost, message ids deduplicate, and a correlation key has at most one message-started
//!   instance at a time (`messages.rs`).
//! - No activation exceeds the concurrency or the rate of a job policy, and none happens during a pause (`policies.rs`).
//! - Each change of the cluster completes, and its result is what the operator requested (`changes/`).
//! - A broker process exits only because of an injected fault, and with the matching exit code.
//! - Sinks receive the committed log correctly, and the history matches it (`sinks.rs`).
//! - A restored cluster has everything that was committed before the restore point and never generates a key of an
//!   earlier cluster. Each time that is reported as restorable can be restored (`backups/`).
//! - Acknowledged changes of sinks, users and settings are committed and reach every broker, and refused ones have no
//!   effect (`configuration/`).
//!
//! After the faults stop, all open instances must finish within a time limit, no timer may remain, every partition must
//! be available, and every replica must be complete. This must also hold after a power failure on all machines.

mod backups;
mod careless;
mod catalog;
mod changes;
mod client;
mod configuration;
mod copies;
mod faults;
mod history;
mod host;
mod injected_damage;
mod ledger;
mod messages;
mod models;
mod oracle;
mod policies;
mod races;
mod relay;
mod report;
mod rng;
mod scenarios;
mod shard_mailbox;
mod sinks;
mod site;
mod swarm;
mod trace;
mod world;

pub use report::{Counts, Shares};
pub use scenarios::{CLUSTER_SCENARIOS, LOSS_SCENARIOS, SCENARIOS, cluster_scenarios};
pub use swarm::FAULTS_SECONDS;
#[cfg(feature = "sabotage")]
pub use tidemill_partition::sabotage;
pub use trace::Trace;

use std::panic::{AssertUnwindSafe, catch_unwind};

use swarm::Swarm;
use world::World;

thread_local! {
    static PANIC_PLACE: std::cell::RefCell<String> = const { std::cell::RefCell::new(String::new()) };
}

/// Records panics with their locations instead of printing them. Many are injected, and all others are reported with
/// their run.
pub fn note_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        PANIC_PLACE.set(place);
    }));
}

/// A directory of the real filesystem, for components that cannot use a simulated disk: SQLite and backup stores.
fn temporary_directory() -> tempfile::TempDir {
    let created = std::fs::create_dir_all(std::env::temp_dir())
        .and_then(|()| tempfile::TempDir::with_prefix("tidemill-sim-"));
    created.expect("the machine has a folder for temporary files")
}

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of all decisions.
    pub seed: u64,
    /// Duration of the faults, seconds.
    pub seconds: u64,
    /// Number of brokers; `None` lets the seed decide.
    pub brokers: Option<usize>,
    /// Whether clusters also lose disks and entries.
    pub losses: bool,
    /// Whether clients keep a minimum rate, so that the run counts for the statistics.
    pub paced: bool,
    /// A named scenario; `None` for a random run.
    pub scenario: Option<&'static str>,
    /// An intentional bug that the simulator must find.
    #[cfg(feature = "sabotage")]
    pub sabotage: Option<tidemill_partition::sabotage::InjectedFault>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// Counts of events.
    pub counts: Counts,
    /// Hash of all events.
    pub trace_hash: u64,
    /// Number of events in the trace.
    pub event_count: u64,
    /// The detected violation; `None` for a clean run.
    pub violation: Option<String>,
    /// Operations of clients, for the linearizability check.
    pub history: Vec<tidemill_checks::linear::Operation>,
    /// The last lines of the trace, if they were kept.
    pub lines: Vec<String>,
}

impl Plan {
    /// A random run of a seed.
    pub fn of_seed(seed: u64, seconds: u64) -> Self {
        Self {
            seed,
            seconds,
            brokers: None,
            losses: false,
            paced: false,
            scenario: None,
            #[cfg(feature = "sabotage")]
            sabotage: None,
        }
    }

    /// Whether clients also use job policies and idempotency keys.
    fn has_policies(&self) -> bool {
        self.scenario == Some("job-policies")
    }

    /// The command that repeats this run.
    pub fn command(&self) -> String {
        let mut command = format!("tidemill-lab sim --seed {} --seconds {}", self.seed, self.seconds);
        if let Some(brokers) = self.brokers {
            command.push_str(&format!(" --brokers {brokers}"));
        }
        match (self.paced, self.losses) {
            (true, _) => command.push_str(" --full"),
            (false, true) => command.push_str(" --losses"),
            (false, false) => {}
        }
        if let Some(scenario) = self.scenario {
            command.push_str(&format!(" --scenario {scenario}"));
        }
        command
    }

    /// Executes the run.
    pub fn run(&self, trace: Trace) -> Outcome {
        #[cfg(feature = "sabotage")]
        tidemill_partition::sabotage::inject(self.sabotage);
        if let Some(scenario) = self.scenario {
            return scenarios::run(scenario, self, trace);
        }
        let swarm = Swarm::of_seed(self.seed, self.seconds, self.brokers);
        let swarm = if self.losses { swarm.with_losses(self.seed) } else { swarm };
        let swarm = if self.paced { swarm.paced() } else { swarm };
        run_world(World::new(self.seed, swarm, trace), World::run)
    }
}

/// Runs a world. A panic counts as a violation.
fn run_world(mut world: World, run: impl FnOnce(&mut World) -> Result<(), String>) -> Outcome {
    let ended = catch_unwind(AssertUnwindSafe(|| run(&mut world)));
    let violation = match ended {
        Ok(done) => done.err(),
        Err(panic) => {
            let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
            let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
            let place = PANIC_PLACE.take();
            Some(format!("panic at {place}: {}", text.unwrap_or_else(|| "without a message".to_owned())))
        }
    };
    let mut counts = world.counts.clone();
    counts.add(&world.history.counts);
    counts.instances += world.oracle.ledger.instances.len() as u64;
    counts.timers += world.oracle.ledger.fired_timer_count() as u64;
    world.oracle.ledger.correlations.add_to(&mut counts);
    world.oracle.ledger.policies.add_to(&mut counts);
    counts.simulated_ns += world.now_ns;
    Outcome {
        counts,
        trace_hash: world.trace.hash(),
        event_count: world.trace.event_count(),
        violation,
        history: std::mem::take(&mut world.history.operations),
        lines: world.trace.kept(),
    }
}
