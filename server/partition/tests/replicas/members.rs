//! Membership changes: adding and removing replicas, including the leader, and moving a single-replica group. They are
//! interleaved with crashes, restarts, and lost or delayed messages.

use super::world::{Packet, World};
use super::{check_acknowledged, seeds};
use tidemill_core::random::Random;
use tidemill_partition::Partition;
use tidemill_raft::{Configuration, MemberSet, NodeId};

fn publish_some(world: &mut World, count: usize) {
    for _ in 0..count {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        (0..3).for_each(|_| world.reliable_round());
    }
}

fn configuration(world: &World, node: usize) -> Option<Configuration> {
    world.replicas[node].partition.as_ref().map(|partition| *partition.configuration())
}

/// Sets the desired voters on all replicas, as the catalog would.
pub fn set_desired_voters(world: &mut World, ids: &[u64]) {
    let target: Vec<NodeId> = ids.iter().copied().map(NodeId::new).collect();
    for partition in world.replicas.iter_mut().filter_map(|replica| replica.partition.as_mut()) {
        partition.set_target(&target);
    }
    world.target = Some(target);
}

fn of(ids: &[u64]) -> Configuration {
    Configuration::of_voters(MemberSet::of(ids).expect("few"))
}

/// Whether the leader reports that the change is complete, and all desired voters have the new configuration.
fn is_reconfigured(world: &World, ids: &[u64]) -> bool {
    let leader = world.leader().and_then(|node| world.replicas[node].partition.as_ref());
    let knows = |id: &u64| configuration(world, *id as usize - 1) == Some(of(ids));
    leader.is_some_and(Partition::has_reached_target) && ids.iter().all(knows)
}

/// Runs until the group has the desired voters. Calls `disturb` between rounds.
pub fn until_reconfigured(world: &mut World, ids: &[u64], mut disturb: impl FnMut(&mut World)) {
    for _ in 0..1500 {
        if is_reconfigured(world, ids) {
            return;
        }
        disturb(world);
        (0..2).for_each(|_| world.reliable_round());
        publish_some(world, 1);
    }
    panic!("the group did not become {ids:?}: {:?}", world.describe());
}

/// Stops a removed replica permanently.
fn retire(world: &mut World, node: usize) {
    if world.replicas[node].partition.is_some() {
        world.crash(node);
    }
    world.retired = Some(node);
}

fn copies(world: &World) -> Vec<Packet> {
    let copy = |it: &Packet| Packet { from: it.from, to: it.to, kind: it.kind, bytes: it.bytes.clone() };
    world.network.iter().map(copy).collect()
}

/// Runs one iteration and one tick on each replica, without delivering messages.
fn half_round(world: &mut World) {
    for node in 0..world.replicas.len() {
        world.turn(node);
        world.tick(node);
    }
}

/// Randomly drops messages, and isolates or restarts a replica.
fn disturb(world: &mut World, random: &mut Random, running: &[usize]) {
    let node = running[random.below(running.len() as u64) as usize];
    match random.below(12) {
        0 => {
            if world.replicas[node].partition.is_some() {
                world.crash(node);
            }
            world.start(node);
        }
        1 => world.isolated = Some(node),
        2..=4 => world.isolated = None,
        5 => world.network.clear(),
        _ => {}
    }
}

#[test]
fn a_replica_joins_and_another_one_leaves() {
    seeds(40_000, 24, |seed| {
        let mut random = Random::new(seed ^ 0x301);
        let mut world = bootstrapped_with_three_of_four(seed);
        publish_some(&mut world, 6);
        half_round(&mut world);
        let late = copies(&world);
        // With some seeds, this is the leader.
        let leaver = seed % 3;
        let stay: Vec<u64> = (0..4).filter(|node| *node != leaver).map(|node| node + 1).collect();
        set_desired_voters(&mut world, &stay);
        world.start(3);
        let is_fault_free = seed % 2 == 0;
        until_reconfigured(&mut world, &stay, |world| {
            if !is_fault_free {
                disturb(world, &mut random, &[0, 1, 2, 3]);
            }
        });
        world.isolated = None;
        // Messages from before the change arrive now, and once more.
        world.network.extend(late);
        (0..world.network.len()).for_each(|at| world.deliver(at, true));
        (0..60).for_each(|_| world.reliable_round());
        retire(&mut world, leaver as usize);
        world.heal();
        publish_some(&mut world, 5);
        world.heal();
        for id in &stay {
            world.crash(*id as usize - 1);
            world.start(*id as usize - 1);
        }
        world.heal();
        until_reconfigured(&mut world, &stay, |_| {});
        // Two of the three voters are a quorum, including the new one.
        let down = stay[0] as usize - 1;
        world.crash(down);
        (0..120).for_each(|_| world.reliable_round());
        let done = world.clients.done.len();
        publish_some(&mut world, 5);
        assert!(world.clients.done.len() > done, "two of three: {:?}", world.describe());
        world.start(down);
        check_acknowledged(&mut world);
    });
}

/// Three replicas that have bootstrapped a group, and a fourth that has not been started.
fn bootstrapped_with_three_of_four(seed: u64) -> World {
    let mut world = World::idle(seed, 4);
    world.initial_member_count = 3;
    (0..3).for_each(|node| world.start(node));
    (0..60).for_each(|_| world.reliable_round());
    world
}

/// Crashes the leader after each possible number of rounds of a change.
#[test]
fn a_leader_may_stop_at_any_point_of_a_change() {
    seeds(41_000, 40, |seed| {
        let rounds = seed - 41_000;
        let mut world = bootstrapped_with_three_of_four(seed);
        publish_some(&mut world, 3);
        set_desired_voters(&mut world, &[2, 3, 4]);
        world.start(3);
        (0..rounds).for_each(|_| world.reliable_round());
        let leader = world.leader().unwrap_or(0);
        world.crash(leader);
        (0..40).for_each(|_| world.reliable_round());
        world.start(leader);
        until_reconfigured(&mut world, &[2, 3, 4], |_| {});
        retire(&mut world, 0);
        check_acknowledged(&mut world);
    });
}

/// A replica that is permanently down is removed, and a new one replaces it.
#[test]
fn a_replica_that_is_gone_is_replaced() {
    seeds(42_000, 6, |seed| {
        let mut world = bootstrapped_with_three_of_four(seed);
        publish_some(&mut world, 5);
        let gone = (seed % 3) as usize;
        retire(&mut world, gone);
        let stay: Vec<u64> = (0..4).filter(|node| *node != gone).map(|node| node as u64 + 1).collect();
        set_desired_voters(&mut world, &stay);
        world.start(3);
        until_reconfigured(&mut world, &stay, |_| {});
        check_acknowledged(&mut world);
    });
}

#[test]
fn the_desired_voters_may_change_during_a_reconfiguration() {
    seeds(43_000, 12, |seed| {
        let mut world = bootstrapped_with_three_of_four(seed);
        publish_some(&mut world, 3);
        set_desired_voters(&mut world, &[2, 3, 4]);
        world.start(3);
        (0..2 * (seed % 12)).for_each(|_| world.reliable_round());
        set_desired_voters(&mut world, &[1, 2, 3]);
        until_reconfigured(&mut world, &[1, 2, 3], |_| {});
        retire(&mut world, 3);
        check_acknowledged(&mut world);
    });
}

/// A sole voter needs no other vote, so it must not elect itself after another replica has replaced it.
#[test]
fn a_group_of_one_moves() {
    seeds(44_000, 24, |seed| {
        let mut random = Random::new(seed ^ 0x77);
        let mut world = World::idle(seed, 2);
        world.initial_member_count = 1;
        world.start(0);
        (0..10).for_each(|_| world.reliable_round());
        publish_some(&mut world, 10);
        assert_eq!((world.leader(), world.clients.done.len()), (Some(0), 10));
        set_desired_voters(&mut world, &[2]);
        world.start(1);
        let is_fault_free = seed % 3 == 0;
        until_reconfigured(&mut world, &[2], |world| {
            if !is_fault_free && random.below(2) == 0 {
                disturb(world, &mut random, &[0, 1]);
            }
        });
        world.isolated = None;
        if seed % 2 == 0 {
            // The old replica restarts, with or without its data. In neither case may it bootstrap the group again.
            if seed % 4 == 0 {
                world.wipe(0);
            } else {
                world.crash(0);
            }
            world.start(0);
            for _ in 0..200 {
                world.reliable_round();
                assert_ne!(world.leader(), Some(0), "{:?}", world.describe());
            }
        }
        retire(&mut world, 0);
        world.crash(1);
        world.start(1);
        (0..60).for_each(|_| world.reliable_round());
        assert_eq!(world.leader(), Some(1), "the new replica leads alone: {:?}", world.describe());
        check_acknowledged(&mut world);
    });
}

fn bootstrapped_with_one(seed: u64, count: usize) -> World {
    let mut world = World::idle(seed, count);
    world.initial_member_count = 1;
    world.start(0);
    (0..10).for_each(|_| world.reliable_round());
    publish_some(&mut world, 10);
    world
}

#[test]
fn a_group_that_grows_from_one_to_three_survives_the_loss_of_a_new_disk() {
    let mut world = bootstrapped_with_one(45_000, 3);
    set_desired_voters(&mut world, &[1, 2, 3]);
    world.start(1);
    (0..100).for_each(|_| world.reliable_round());
    world.wipe(1);
    world.start(1);
    world.start(2);
    until_reconfigured(&mut world, &[1, 2, 3], |_| {});
    check_acknowledged(&mut world);
}

/// Without its log, the initial member would consider itself the only voter.
#[test]
fn a_returning_initial_member_is_no_member_before_its_log_is_durable() {
    seeds(46_000, 8, |seed| {
        let mut world = bootstrapped_with_one(seed, 2);
        set_desired_voters(&mut world, &[2]);
        world.start(1);
        until_reconfigured(&mut world, &[2], |_| {});
        world.wipe(0);
        let before = world.replicas[1].partition.as_ref().expect("it runs").journal().last_index();
        set_desired_voters(&mut world, &[1, 2]);
        world.start(0);
        world.replicas[0].disk.set_latency_ns(20_000, 4_000_000);
        until_reconfigured(&mut world, &[1, 2], |world| {
            let initial_member = world.replicas[0].partition.as_ref().expect("it runs");
            if initial_member.is_member() {
                assert!(initial_member.journal().durable_index() > before, "{:?}", world.describe());
            }
        });
        check_acknowledged(&mut world);
    });
}
