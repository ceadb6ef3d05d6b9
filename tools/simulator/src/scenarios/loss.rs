//! Scenarios with lost or damaged disks, and with membership changes.

use tidemill_core::ids::PartitionId;

use super::Proof;
use crate::rng::Rng;
use crate::sinks::SinkPace;
use crate::swarm::{FaultTimes, MS_NS, SECOND_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;
use crate::{Counts, Outcome, Plan, run_world};

/// Names and descriptions of the scenarios.
pub const LOSS_SCENARIOS: [(&str, &str); 20] = [
    (
        "snapshots",
        "a broker is partitioned until the log that it needs is compacted: it gets snapshots in small pieces",
    ),
    ("crash-in-install", "a broker receives a snapshot, and loses power at one of the next disk operations"),
    (
        "snapshot-damage",
        "snapshots are damaged: older ones replace them, or the broker rejoins as with an empty disk",
    ),
    (
        "layers",
        "checkpoints and spill files are corrupted and sent, between kills, power losses and wiped disks",
    ),
    (
        "log-damage",
        "log blocks are changed, lost or misplaced, on one replica at a time: other replicas repair them",
    ),
    (
        "disjoint-damage",
        "the log of each replica is damaged at different entries, and all brokers lose power",
    ),
    ("wiped-disks", "disks are replaced by empty ones, one after another: the brokers rejoin as learners"),
    ("majority-lost", "a majority of the disks is lost at once: no partition continues on its own"),
    ("forced", "all machines except one are given up, repeatedly: it continues alone, and the others rejoin"),
    ("members-change", "voters become learners and voters again, while leaders are killed and moved"),
    (
        "strangers",
        "a foreign client sends random bytes, broken frames and hellos of unknown brokers to the peer ports",
    ),
    (
        "sinks",
        "kills, new leaders, lost disks and snapshots, while sinks follow each log: the history equals one built anew",
    ),
    (
        "backup-restore",
        "backups, archived log and restores, between all other faults, replaced disks and changes of members",
    ),
    (
        "cluster-changes",
        "an operator changes brokers, replication factors, zones and topics, with faults at each step",
    ),
    (
        "zone-failover",
        "one of two zones is lost, and an operator fails over and back, with faults at each step",
    ),
    (
        "job-policies",
        "job limits and idempotency keys, in a random run, or in `cluster-changes` or `backup-restore`, depending on the seed",
    ),
    ("forgotten-votes", "replicas lose power directly after a vote, and restart at once"),
    (
        "careless-operator",
        "brokers restart on wiped, stale and foreign volumes, while sinks, users and settings change and backups run",
    ),
    (
        "surroundings",
        "lasting cuts, wrong clocks, copied and rolled-back disks, and disks that return after a forced recovery",
    ),
    ("lost-files", "logs lose whole files or their ends, beside lagging replicas and on all brokers"),
];

/// Runs a scenario of this module.
pub fn run(name: &str, plan: &Plan, swarm: Swarm, trace: Trace) -> Outcome {
    let mut swarm = Swarm { snapshot_log_bytes: 1 << 40, compare_every: 128, ..swarm };
    let none = FaultTimes::default();
    let mut act: fn(&mut World) -> Result<(), String> = World::run_with_faults;
    let proof: Proof;
    match name {
        "snapshots" => {
            (swarm.snapshot_log_bytes, swarm.piece_bytes, swarm.segment_bytes_max) = (8 << 10, 700, 64 << 10);
            swarm.segment_bytes_min = 32 << 10;
            swarm.faults = FaultTimes { kill: 5 * SECOND_NS, ..none };
            act = lag_in_turn;
            proof = |counts| counts.installed_snapshots;
        }
        "job-policies" => {
            return match plan.seed / 2 % 4 {
                0 => crate::changes::run(plan, trace),
                1 => super::backup_restore::run(plan, trace),
                _ => {
                    let swarm = Swarm::of_seed(plan.seed, plan.seconds, plan.brokers).with_policies_of(plan);
                    run_world(World::new(plan.seed, swarm, trace), World::run)
                }
            };
        }
        "crash-in-install" => return crash_in_install(plan, swarm, trace),
        "snapshot-damage" => {
            swarm.snapshot_log_bytes = 8 << 10;
            swarm.faults = FaultTimes { snapshot_damage: SECOND_NS / 2, kill: 4 * SECOND_NS, ..none };
            proof = |counts| counts.damaged_snapshots;
        }
        "layers" => {
            swarm.with_checkpoints();
            let times = FaultTimes { kill: 8 * SECOND_NS, power_loss: 8 * SECOND_NS, ..none };
            swarm.faults = FaultTimes { snapshot_damage: 4 * SECOND_NS, wipe: 12 * SECOND_NS, ..times };
            // Most instances wait, and the log grows by more than their rows.
            (swarm.mix.create, swarm.mix.work, swarm.mix.stream, swarm.mix.publish) = (20, 3, 0, 60);
            (swarm.partition_count, swarm.think_ns) = (1, 30 * MS_NS);
            swarm.faults_ns = swarm.faults_ns.max(12 * SECOND_NS);
            proof = |counts| counts.checkpoints;
        }
        "log-damage" => {
            swarm.faults = FaultTimes { log_damage: SECOND_NS / 2, kill: 3 * SECOND_NS, ..none };
            proof = |counts| counts.repaired_entries;
        }
        "disjoint-damage" => {
            act = damage_everywhere;
            proof = |counts| counts.repaired_entries;
        }
        "wiped-disks" => {
            swarm.snapshot_log_bytes = if plan.seed.is_multiple_of(2) { 16 << 10 } else { 1 << 40 };
            swarm.faults = FaultTimes { wipe: SECOND_NS, power_loss: 4 * SECOND_NS, ..none };
            proof = |counts| counts.rejoined_replicas;
        }
        "majority-lost" => return majority_lost(plan, swarm, trace),
        "forced" => {
            act = super::forced::repeat_forced_recovery;
            proof = |counts| counts.forced_machines.min(counts.superseded_replicas);
        }
        "members-change" => {
            swarm.faults =
                FaultTimes { members: SECOND_NS / 2, kill: 3 * SECOND_NS, transfer: 2 * SECOND_NS, ..none };
            proof = |counts| counts.member_changes;
        }
        "strangers" => {
            act = super::foreign_client::send_invalid_data;
            proof = |counts| counts.hostile_sends;
        }
        "sinks" => return followed(plan, swarm, trace).with(name, |counts| counts.sink_gaps),
        "backup-restore" => {
            return super::backup_restore::run(plan, trace).with(name, |counts| counts.restores);
        }
        "cluster-changes" => return crate::changes::run(plan, trace),
        "zone-failover" => return crate::changes::failover::run(plan, trace),
        "forgotten-votes" => {
            swarm.new_term_crash_permille = 500;
            swarm.network.delay_ns_max = 20 * MS_NS;
            swarm.faults =
                FaultTimes { transfer: SECOND_NS / 2, cut: 2 * SECOND_NS, kill: SECOND_NS, ..none };
            proof = |counts| counts.new_term_crashes;
        }
        "careless-operator" => return crate::careless::run(plan, trace),
        "lost-files" => return crate::careless::run_lost_files(plan, trace),
        "surroundings" => return crate::careless::run_surroundings(plan, trace),
        other => panic!("no scenario is called {other}"),
    }
    run_world(World::new(plan.seed, swarm, trace), |world| world.run_with(act)).with(name, proof)
}

/// Time in which a broker falls behind, and time to catch up.
const LAG_NS: u64 = 3 * SECOND_NS;
const CATCH_UP_NS: u64 = 2 * SECOND_NS;

fn lag_in_turn(world: &mut World) -> Result<(), String> {
    world.run_until(SECOND_NS)?;
    let mut late = 0;
    while world.now_ns < world.swarm.faults_ns {
        let others: Vec<usize> = (0..world.hosts.len()).filter(|other| *other != late).collect();
        world.counts.cuts += 1;
        world.cut_off(late, &others, true, true);
        world.run_until(world.now_ns + LAG_NS)?;
        world.network.heal_all();
        world.run_until(world.now_ns + CATCH_UP_NS)?;
        late = others[late % others.len()];
    }
    Ok(())
}

fn damage_everywhere(world: &mut World) -> Result<(), String> {
    while world.now_ns < world.swarm.faults_ns {
        world.run_until(world.now_ns + 2 * SECOND_NS)?;
        for host in 0..world.hosts.len() {
            world.damage_blocks(host);
        }
        world.lose_power_everywhere();
    }
    Ok(())
}

/// Number of disk operations after the reconnect at which the power may fail.
const INSTALL_OPERATIONS: u64 = 120;
/// Distance between two tested operations. The seed chooses the first one.
const INSTALL_STRIDE: u64 = 9;

/// Repeats the same short run. Each time the broker that receives the snapshot loses its power some operations later.
fn crash_in_install(plan: &Plan, swarm: Swarm, mut trace: Trace) -> Outcome {
    let mut swarm = Swarm { piece_bytes: 4 << 10, snapshot_log_bytes: 8 << 10, ..swarm };
    (swarm.segment_bytes_min, swarm.segment_bytes_max, swarm.partition_count) = (32 << 10, 32 << 10, 1);
    (swarm.client_count, swarm.think_ns) = (6, 10 * MS_NS);
    let mut counts = Counts::default();
    let (mut hash, mut event_count) = (0u64, 0);
    let mut at = plan.seed % INSTALL_STRIDE;
    loop {
        let world = World::new(plan.seed, swarm.clone(), std::mem::take(&mut trace));
        let mut outcome = run_world(world, |world| {
            world.run_until(SECOND_NS)?;
            world.cut_off(2, &[0, 1], true, true);
            world.run_until(4 * SECOND_NS)?;
            world.network.heal_all();
            let disk = &world.hosts[2].disk;
            disk.crash_at(disk.index() + at);
            world.run_until(5 * SECOND_NS)?;
            world.calm_down()?;
            world.final_checks()
        });
        counts.add(&outcome.counts);
        hash = hash.rotate_left(1) ^ outcome.trace_hash;
        event_count += outcome.event_count;
        at += INSTALL_STRIDE;
        if outcome.violation.is_some() || at >= INSTALL_OPERATIONS {
            outcome.violation = outcome
                .violation
                .map(|what| format!("crashed {} operations later: {what}", at - INSTALL_STRIDE));
            if counts.installed_snapshots == 0 {
                outcome.violation = outcome.violation.or(Some("nothing was installed".to_owned()));
            }
            return Outcome { counts, trace_hash: hash, event_count, ..outcome };
        }
    }
}

/// Time in which no broker may serve.
const NO_LEADER_NS: u64 = 20 * SECOND_NS;

fn majority_lost(plan: &Plan, swarm: Swarm, trace: Trace) -> Outcome {
    run_world(World::new(plan.seed, swarm, trace), |world| {
        let mut waited_ns = 0;
        while !(world.common.is_deployed && world.is_whole()) && waited_ns < 60 * SECOND_NS {
            waited_ns += SECOND_NS;
            world.run_until(world.now_ns + SECOND_NS)?;
        }
        let count = world.hosts.len();
        let lost = count / 2 + 1;
        let first = world.rng.below(count);
        for number in 0..lost {
            world.replace_disk((first + number) % count);
        }
        let end_ns = world.now_ns + NO_LEADER_NS;
        // The majority's acknowledgement may still be in transit.
        world.run_until(world.now_ns + SECOND_NS)?;
        let before = world.oracle.entry_count();
        while world.now_ns < end_ns {
            world.run_until(world.now_ns + 100 * MS_NS)?;
            let served = PartitionId::up_to(world.swarm.partition_count)
                .find_map(|one| world.leader_of(one).map(|at| (one, at)));
            if let Some((partition, at)) = served.filter(|_| world.now_ns > end_ns - NO_LEADER_NS / 2) {
                return Err(format!(
                    "{lost} of {count} disks are lost, and machine {at} serves partition {partition}"
                ));
            }
        }
        if world.oracle.entry_count() > before {
            return Err(format!("{lost} of {count} disks are lost, and entries are committed"));
        }
        Ok(())
    })
}

/// Some sinks fall so far behind that their log is gone; some logs begin with a snapshot of another replica.
fn followed(plan: &Plan, mut swarm: Swarm, trace: Trace) -> Outcome {
    let mut rng = Rng::new(plan.seed, 9);
    swarm.sinks = Some(SinkPace {
        log_bytes: rng.pick(&[32 << 10, 1 << 40]),
        flush_after_ns: rng.pick(&[20, 300, 1_000]) * MS_NS,
        stall_permille: rng.pick(&[0, 5, 20]),
    });
    (swarm.snapshot_log_bytes, swarm.segment_bytes_min, swarm.segment_bytes_max) =
        (16 << 10, 32 << 10, 64 << 10);
    swarm.faults = FaultTimes {
        kill: 2 * SECOND_NS,
        power_loss: 4 * SECOND_NS,
        transfer: SECOND_NS,
        wipe: 2 * SECOND_NS,
        ..FaultTimes::default()
    };
    run_world(World::new(plan.seed, swarm, trace), |world| {
        world.run()?;
        world.check_sinks()
    })
}
