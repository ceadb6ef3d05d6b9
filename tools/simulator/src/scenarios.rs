//! Named scenarios: single kinds of faults, or faults at chosen operations.

mod backup_restore;
mod cluster;
pub mod forced;
mod foreign_client;
mod loss;
mod waiting_polls;

use tidemill_core::exit::ExitCode;

use super::swarm::{FaultTimes, MS_NS, SECOND_NS, Swarm};
use super::trace::Trace;
use super::world::World;
use super::{Counts, Outcome, Plan, run_world};

/// Names and descriptions of the scenarios with one broker.
pub const SCENARIOS: [(&str, &str); 15] = [
    ("calm", "no faults at all"),
    ("cold", "variables leave memory at once, while disks are slow or full and processes are killed"),
    ("checkpoints", "starts from checkpoints between kills, power losses and corruption of spill files"),
    ("power-loss", "the power fails every 3 s, with the loss of any unflushed sectors"),
    ("kill", "the process is killed every 3 s; the page cache remains"),
    ("io-error", "disk operations fail every 3 s: the process ends with exit code 20"),
    ("disk-full", "the disk is nearly full for some seconds, every 4 s"),
    ("slow-disk", "the disk is 10 to 1000 times as slow, half of the time"),
    ("clock-jump", "the wall clock jumps every second"),
    ("messages", "commands between partitions are delayed, repeated or lost"),
    ("poison", "the processing of some commands fails"),
    ("rot", "bits flip on the disk: a loss of acknowledged data is always detected"),
    (
        "planted-late-flush",
        "a planted bug that must be found: power losses while answers do not wait for the flush",
    ),
    (
        "crash-everywhere",
        "a short run that crashes at each of the first 500 disk operations, and at some later ones",
    ),
    ("crash-in-checkpoints", "the same while rows leave memory, and checkpoints are written"),
];

pub use cluster::CLUSTER_SCENARIOS;
pub use loss::LOSS_SCENARIOS;

/// Names and descriptions of the scenarios with several brokers.
pub fn cluster_scenarios() -> impl Iterator<Item = (&'static str, &'static str)> {
    CLUSTER_SCENARIOS.into_iter().chain(LOSS_SCENARIOS)
}

/// Runs a scenario.
pub fn run(name: &'static str, plan: &Plan, trace: Trace) -> Outcome {
    if cluster_scenarios().any(|(known, _)| known == name) {
        return cluster::run(name, plan, trace);
    }
    let mut swarm = Swarm::of_seed(plan.seed, plan.seconds, Some(plan.brokers.unwrap_or(1))).calm();
    let (second, none) = (SECOND_NS, FaultTimes::default());
    let (faults, proof): (FaultTimes, Proof) = match name {
        "calm" => (none, |counts| counts.acknowledged),
        "cold" => {
            swarm.hot_bytes_max = 0;
            let faults =
                FaultTimes { kill: 5 * second, slow_disk: 5 * second, disk_full: 7 * second, ..none };
            (faults, |counts| counts.thawed_rows)
        }
        "checkpoints" => {
            swarm.with_checkpoints();
            let faults =
                FaultTimes { kill: 3 * second, power_loss: 5 * second, snapshot_damage: second, ..none };
            (faults, |counts| counts.checkpoint_starts.min(counts.damaged_spill_files))
        }
        "power-loss" => (FaultTimes { power_loss: 3 * second, ..none }, |counts| counts.power_losses),
        "planted-late-flush" => {
            swarm.flushes_late = true;
            (FaultTimes { power_loss: 3 * second, ..none }, |counts| counts.acknowledged)
        }
        "kill" => (FaultTimes { kill: 3 * second, ..none }, |counts| counts.kills),
        "io-error" => (FaultTimes { io_error: 3 * second, ..none }, |counts| counts.io_error_exits),
        "disk-full" => (FaultTimes { disk_full: 4 * second, ..none }, |counts| counts.full_disks),
        "slow-disk" => (FaultTimes { slow_disk: 5 * second, ..none }, |counts| counts.slow_disks),
        "clock-jump" => (FaultTimes { clock_jump: second, ..none }, |counts| counts.clock_jumps),
        "messages" => {
            swarm.shard_counts.fill(3);
            swarm.partition_count = 3;
            (swarm.repeat_permille, swarm.delay_permille, swarm.loss_permille) = (500, 500, 300);
            (none, |counts| counts.repeated_messages.min(counts.delayed_messages).min(counts.lost_messages))
        }
        "poison" => {
            swarm.mix.poison_permille = 100;
            (none, |counts| counts.poisoned)
        }
        "rot" => return rot(plan, swarm, trace).with(name, |counts| counts.rotten_bits),
        "crash-everywhere" => return crash_everywhere(plan, trace, |_| {}),
        "crash-in-checkpoints" => {
            let with_cold_rows = |swarm: &mut Swarm| {
                swarm.with_checkpoints();
                (swarm.hot_bytes_max, swarm.partition_count) = (0, 1);
            };
            let proof: Proof = |counts| counts.checkpoint_starts;
            return crash_everywhere(plan, trace, with_cold_rows).with(name, proof);
        }
        other => panic!("no scenario is called {other}"),
    };
    run_world(World::new(plan.seed, Swarm { faults, ..swarm }, trace), World::run).with(name, proof)
}

/// Reads the count that a scenario depends on.
type Proof = fn(&Counts) -> u64;

impl Outcome {
    /// Fails the run if the expected events did not happen.
    fn with(mut self, name: &str, proof: Proof) -> Self {
        if self.violation.is_none() && proof(&self.counts) == 0 {
            self.violation = Some(format!("what {name} is about never happened: it needs more --seconds"));
        }
        self
    }
}

/// Flips a bit on the disk between two processes. The broker must either refuse to start with the exit code for damage,
/// or have all data.
fn rot(plan: &Plan, swarm: Swarm, trace: Trace) -> Outcome {
    let stop_and_rot = |world: &mut World| {
        while world.now_ns < world.swarm.faults_ns {
            world.run_until(world.now_ns + 2 * SECOND_NS)?;
            let by_power = world.rng.permille(500);
            world.stop_process(0, by_power);
            rot_once(world)?;
        }
        Ok(())
    };
    run_world(World::new(plan.seed, swarm, trace), |world| world.run_with(stop_and_rot))
}

fn rot_once(world: &mut World) -> Result<(), String> {
    let disk = world.hosts[0].disk.clone();
    let paths = disk.paths();
    let path = &paths[world.rng.below(paths.len())];
    let content = disk.content(path).unwrap_or_default();
    // Most of a segment is zeros, where a flipped bit has no effect.
    let used = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    if used == 0 {
        return Ok(());
    }
    let (at, mask) = (world.rng.below(used), 1u8 << world.rng.below(8));
    disk.corrupt(path, at, mask);
    world.counts.rotten_bits += 1;
    let wall_ms = world.wall_ms(0);
    let numbers = [at as i64, i64::from(mask)];
    world.trace.event(world.now_ns, "rot", &numbers, || path.display().to_string());
    let (swarm, now_ns) = (world.swarm.clone(), world.now_ns);
    match world.hosts[0].boot(&swarm, now_ns, wall_ms) {
        Ok(()) => world.check_start(0),
        Err(fatal) if fatal.code == ExitCode::Damage => {
            world.counts.damage_exits += 1;
            disk.corrupt(path, at, mask);
            world.start(0)
        }
        Err(fatal) => Err(format!("a changed bit in {} at {at} ends the start with {fatal}", path.display())),
    }
}

/// The power fails at each of the first operations: the start, the first commands, the first segments.
const EACH_UNTIL: u64 = 500;
/// Maximum distance between further crashes. It depends on the seed.
const STRIDE_MAX: u64 = 61;

/// Repeats the same short run, each time with a power loss at a later operation.
fn crash_everywhere(plan: &Plan, mut trace: Trace, prepare: impl FnOnce(&mut Swarm)) -> Outcome {
    let mut swarm = Swarm::of_seed(plan.seed, 2, Some(1)).calm();
    swarm.faults_ns = swarm.faults_ns.min(2 * SECOND_NS);
    swarm.think_ns = 20 * MS_NS;
    swarm.segment_bytes_min = 32 << 10;
    swarm.segment_bytes_max = 64 << 10;
    prepare(&mut swarm);
    let mut counts = Counts::default();
    let (mut at, mut hash, mut event_count) = (0, 0u64, 0);
    loop {
        let world = World::new(plan.seed, swarm.clone(), std::mem::take(&mut trace));
        world.hosts[0].disk.crash_at(at);
        let mut reached = false;
        let mut outcome = run_world(world, |world| {
            let done = world.run();
            reached = world.counts.crashes_in_operation > 0;
            done
        });
        counts.add(&outcome.counts);
        hash = hash.rotate_left(1) ^ outcome.trace_hash;
        event_count += outcome.event_count;
        if outcome.violation.is_some() || !reached {
            outcome.violation = outcome.violation.map(|what| format!("crashed at operation {at}: {what}"));
            counts.power_losses = counts.crashes_in_operation;
            return Outcome { counts, trace_hash: hash, event_count, ..outcome };
        }
        at += if at < EACH_UNTIL { 1 } else { 1 + (plan.seed + at) % STRIDE_MAX };
        assert!(at < 1_000_000, "the run of {} s never ends", swarm.faults_ns / SECOND_NS);
    }
}
