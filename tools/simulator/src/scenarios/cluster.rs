//! Scenarios with several brokers. Each has one kind of fault between them, and the cluster must keep working.

use super::{Proof, loss};
use crate::races::Races;
use crate::swarm::{FaultTimes, MS_NS, SECOND_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;
use crate::{Outcome, Plan, run_world};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::NetworkRates;

/// Names and descriptions of the scenarios.
pub const CLUSTER_SCENARIOS: [(&str, &str); 17] = [
    ("cluster-calm", "three brokers without faults"),
    ("isolate-leader", "a leader is partitioned: the others serve, and it discards its uncommitted entries"),
    ("isolate-follower", "a follower is partitioned: the leader still serves"),
    ("leader-only-hears", "a leader cannot send: another broker takes over"),
    ("leader-only-speaks", "a leader cannot receive: it steps down, and another broker takes over"),
    ("bridge", "five brokers in two pairs, which are connected only through the fifth: no livelock"),
    (
        "pause-leader",
        "a leader's process is paused and resumed: it neither acknowledges nor answers outdated requests",
    ),
    ("slow-leader", "a leader's disk takes seconds per write: other brokers take over"),
    (
        "skewed-clocks",
        "the brokers' clocks differ by up to an hour and jump: timers fire once, and never early",
    ),
    ("bad-network", "connections break, bits flip, links are congested, messages are late"),
    ("repeated-commands", "commands between partitions are delayed, repeated or lost while leaders change"),
    ("outages", "all brokers lose power at once, every 3 s: votes, terms and acknowledged entries survive"),
    ("duels", "leaders are killed and moved every second: terms, keys and positions are unique"),
    ("cluster-power-loss", "a random broker loses power every 2 s, with any of its unflushed sectors"),
    ("cluster-disk-full", "random disks are full: the other brokers serve"),
    (
        "waiting-polls",
        "leaders change and connections break, with job policies: no job waits while a poll is open",
    ),
    ("races", "brokers crash and links are cut while messages race with deadlines: the earliest event wins"),
];

/// The scenarios that repeat one fault.
const REPEATED: [(&str, Fault, Proof); 7] = [
    ("isolate-leader", Fault::Cut { out: true, in_: true, leader: true }, |counts| counts.cuts),
    ("isolate-follower", Fault::Cut { out: true, in_: true, leader: false }, |counts| counts.cuts),
    ("leader-only-hears", Fault::Cut { out: true, in_: false, leader: true }, |counts| counts.cuts),
    ("leader-only-speaks", Fault::Cut { out: false, in_: true, leader: true }, |counts| counts.cuts),
    ("bridge", Fault::Bridge, |counts| counts.cuts),
    ("pause-leader", Fault::Pause, |counts| counts.pauses),
    ("slow-leader", Fault::Slow, |counts| counts.slow_disks),
];

/// Runs a scenario with several brokers.
pub fn run(name: &str, plan: &Plan, trace: Trace) -> Outcome {
    let (brokers, factor) = if name == "bridge" { (5, 5) } else { (plan.brokers.unwrap_or(3), 3) };
    let mut swarm = Swarm::of_seed(plan.seed, plan.seconds, Some(brokers)).calm();
    swarm.replication_factor = (brokers as u32).min(factor);
    swarm.think_ns = swarm.think_ns.min(100 * MS_NS);
    if let Some(&(_, fault, proof)) = REPEATED.iter().find(|(known, ..)| *known == name) {
        let world = World::new(plan.seed, swarm, trace);
        return run_world(world, |world| world.run_with(|it| repeat_fault(it, fault))).with(name, proof);
    }
    let (second, none) = (SECOND_NS, FaultTimes::default());
    let mut act: fn(&mut World) -> Result<(), String> = World::run_with_faults;
    let (faults, proof): (FaultTimes, Proof) = match name {
        "cluster-calm" => (none, |counts| counts.acknowledged),
        "skewed-clocks" => {
            (FaultTimes { clock_jump: second / 2, kill: 5 * second, ..none }, |counts| counts.clock_jumps)
        }
        "bad-network" => {
            swarm.network = NetworkRates {
                delay_ns_min: 100_000,
                delay_ns_max: 30 * MS_NS,
                reset: 2_000,
                corrupt: 2_000,
                clog: 20_000,
                clog_ns_max: 500 * MS_NS,
            };
            (FaultTimes { reset: second, ..none }, |counts| counts.corruptions.min(counts.broken_connections))
        }
        "repeated-commands" => {
            swarm.partition_count = 3;
            (swarm.repeat_permille, swarm.delay_permille, swarm.loss_permille) = (500, 500, 300);
            (FaultTimes { transfer: second, reset: 2 * second, ..none }, |counts| counts.repeated_messages)
        }
        "outages" => (FaultTimes { outage: 3 * second, ..none }, |counts| counts.outages),
        "duels" => {
            let faults = FaultTimes { kill: 2 * second, transfer: second / 2, ..none };
            (faults, |counts| counts.kills.min(counts.transfers))
        }
        "cluster-power-loss" => (FaultTimes { power_loss: 2 * second, ..none }, |counts| counts.power_losses),
        "cluster-disk-full" => (FaultTimes { disk_full: 3 * second, ..none }, |counts| counts.full_disks),
        "waiting-polls" if brokers == 1 => (none, |counts| counts.acknowledged),
        "waiting-polls" => {
            (swarm.partition_count, swarm.hot_bytes_max) = (3, usize::MAX);
            (swarm.mix.work, swarm.mix.stream) = (0, 0);
            swarm.mix.policies = if plan.seed.is_multiple_of(2) { swarm.mix.create } else { 0 };
            act = super::waiting_polls::run;
            (none, |counts| counts.acknowledged)
        }
        "races" => {
            return races(plan, swarm, trace)
                .with(name, |counts| counts.named.get("races").copied().unwrap_or(0));
        }
        _ => return loss::run(name, plan, swarm, trace),
    };
    let world = World::new(plan.seed, Swarm { faults, ..swarm }, trace);
    run_world(world, |world| world.run_with(act)).with(name, proof)
}

fn races(plan: &Plan, mut swarm: Swarm, trace: Trace) -> Outcome {
    swarm.faults = FaultTimes {
        kill: 4 * SECOND_NS,
        power_loss: 8 * SECOND_NS,
        cut: 3 * SECOND_NS,
        ..FaultTimes::default()
    };
    (swarm.partition_count, swarm.mix.publish) = (3, swarm.mix.create / 2);
    if plan.seed.is_multiple_of(2) {
        (swarm.delay_permille, swarm.loss_permille) = (300, 200);
    }
    // These instances would compete for messages, or be suspended.
    (swarm.mix.buffered_messages, swarm.mix.policies, swarm.mix.poison_permille) = (0, 0, 0);
    let mut world = World::new(plan.seed, swarm, trace);
    world.oracle.ledger.races = Some(Races::default());
    run_world(world, |world| {
        world.run()?;
        let count = world.oracle.ledger.races.as_ref().expect("it was set above").check()?;
        world.counts.add_named("races", count);
        Ok(())
    })
}

/// The fault of a scenario.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// Frames from or to the leader, or another broker, are lost.
    Cut { out: bool, in_: bool, leader: bool },
    /// Two pairs of brokers are connected only through a fifth one.
    Bridge,
    /// The process is paused.
    Pause,
    /// The disk is slow.
    Slow,
}

/// Time without faults before and after each fault, and duration of the fault. Elections fit into it.
const PAUSE_NS: u64 = 3 * SECOND_NS;
const FAULT_NS: u64 = 12 * SECOND_NS;
/// Maximum time until the cluster serves again.
const SERVES_NS_MAX: u64 = 5 * SECOND_NS;

/// Repeats a fault, each time for the current leader of the first partition.
fn repeat_fault(world: &mut World, fault: Fault) -> Result<(), String> {
    world.run_until(PAUSE_NS)?;
    while world.now_ns < world.swarm.faults_ns {
        if let Some(leader) = world.leader_of(PartitionId::FIRST) {
            inject(world, fault, leader);
            let began_ns = world.now_ns;
            if matches!(fault, Fault::Slow) {
                check_handover(world, leader)?;
            }
            world.run_until(began_ns + SERVES_NS_MAX)?;
            let before = world.oracle.record_count(PartitionId::FIRST);
            world.run_until(began_ns + FAULT_NS)?;
            let after = world.oracle.record_count(PartitionId::FIRST);
            let has_commands = world.common.is_deployed;
            if has_commands && after == before {
                return Err(format!(
                    "{fault:?} of machine {leader}: partition 1 commits no command {} s to {} s later",
                    SERVES_NS_MAX / SECOND_NS,
                    FAULT_NS / SECOND_NS
                ));
            }
        }
        world.heal();
        world.run_until(world.now_ns + PAUSE_NS)?;
    }
    Ok(())
}

/// A broker detects a slow disk when a write has taken this long.
const NOTICED_NS: u64 = 2_500 * MS_NS;

/// Checks that partitions with late writes get a leader on another machine. Other partitions may stay.
fn check_handover(world: &mut World, host: usize) -> Result<(), String> {
    let began_ns = world.now_ns;
    world.run_until(began_ns + SECOND_NS)?;
    let replicas = world.hosts[host].replicas();
    let written: Vec<_> = replicas.map(|one| (one.id(), one.journal().last_index())).collect();
    world.run_until(began_ns + SECOND_NS + NOTICED_NS)?;
    let replicas = world.hosts[host].replicas();
    let late = replicas.filter(|one| {
        let mut before = written.iter().filter(|(partition, _)| *partition == one.id());
        before.any(|(_, last)| one.journal().durable_index() < *last)
    });
    let late: Vec<_> = late.map(|one| one.id()).collect();
    world.run_until(began_ns + SERVES_NS_MAX)?;
    let led = late.into_iter().find(|partition| world.leader_of(*partition) == Some(host));
    led.map_or(Ok(()), |partition| {
        let seconds = SERVES_NS_MAX / SECOND_NS;
        Err(format!("machine {host} has a slow disk and leads partition {partition} {seconds} s later"))
    })
}

fn inject(world: &mut World, fault: Fault, leader: usize) {
    let count = world.hosts.len();
    let all = |but: usize| (0..count).filter(|other| *other != but).collect::<Vec<_>>();
    match fault {
        Fault::Cut { out, in_, leader: of_leader } => {
            let host = if of_leader { leader } else { (leader + 1) % count };
            world.counts.cuts += 1;
            world.cut_off(host, &all(host), out, in_);
        }
        Fault::Bridge => {
            // Any broker except the leader can be the bridge.
            let bridge = (leader + 1 + world.rng.below(count - 1)) % count;
            let others = all(bridge);
            let (one, other) = others.split_at(others.len() / 2);
            world.counts.cuts += 1;
            one.iter().for_each(|host| world.cut_off(*host, other, true, true));
        }
        Fault::Pause => {
            world.counts.pauses += 1;
            world.pause_until(leader, world.now_ns + FAULT_NS);
        }
        Fault::Slow => {
            world.counts.slow_disks += 1;
            // Operations in flight at the end of this fault complete before the next one.
            world.hosts[leader].disk.set_latency_ns(2 * SECOND_NS, 3 * SECOND_NS);
        }
    }
}
