//! Leadership transfers: another replica leads before an election would start, and no command has an unknown outcome.

use tidemill_raft::NodeId;

use super::world::World;
use super::{check_acknowledged, seeds};

/// Ticks without a leader after which the earliest election starts.
const ELECTION_TICKS: usize = 10;

#[test]
fn a_leader_that_stops_hands_over() {
    seeds(30_000, 12, |seed| {
        let mut world = World::new(seed, 3);
        (0..60).for_each(|_| world.reliable_round());
        let old = world.leader().expect("one leads");
        // Commands are in flight when the transfer starts.
        (0..20).for_each(|_| assert!(world.publish(old, None)));
        let mut rounds = 0;
        loop {
            let now_ns = world.now_ns;
            let partition = world.replicas[old].partition.as_mut().expect("it runs");
            if partition.hand_over(now_ns) {
                break;
            }
            assert!(partition.unavailable().is_some(), "new commands are refused");
            rounds += 1;
            assert!(rounds < ELECTION_TICKS, "no election timeout is needed: {:?}", world.describe());
            world.reliable_round();
        }
        assert!(rounds > 0, "a transfer needs at least one message");
        let partition = world.replicas[old].partition.as_ref().expect("it runs");
        let leader = partition.leadership().leader.get() as usize - 1;
        assert_ne!(leader, old);
        world.crash(old);
        for round in 0.. {
            if world.leader() == Some(leader) {
                break;
            }
            assert!(round < ELECTION_TICKS, "{:?}", world.describe());
            world.reliable_round();
        }
        assert_eq!(world.clients.done.len(), 20, "all commands got a response first");
        assert!(world.clients.unknown.is_empty() && world.clients.open.is_empty());
        assert!(world.publish(leader, None));
        check_acknowledged(&mut world);
    });
}

/// A leader whose disk is stalled, with commands that the returned follower has stored. They are not committed, because
/// the third replica is isolated.
fn transfer_with_uncommitted_commands(seed: u64) -> (World, usize) {
    let mut world = World::new(seed, 3);
    world.heal();
    let old = world.leader().expect("healed");
    let (target, third) = ((old + 1) % 3, (old + 2) % 3);
    world.replicas[old].disk.set_latency_ns(1 << 50, 1 << 51);
    world.isolated = Some(third);
    (0..20).for_each(|_| assert!(world.publish(old, None)));
    let (to, now_ns) = (NodeId::new(target as u64 + 1), world.now_ns);
    world.replicas[old].partition.as_mut().expect("it runs").transfer_leadership(to, now_ns);
    exchange_messages(&mut world);
    assert_eq!(world.clients.open.len(), 20, "the transfer waits: {:?}", world.describe());
    let partition = world.replicas[old].partition.as_ref().expect("it runs");
    assert!(partition.unavailable().is_some() && partition.has_room(), "it must not block its shard");
    (world, target)
}

/// Runs without ticks, so that no timeout expires.
fn exchange_messages(world: &mut World) {
    for _ in 0..100 {
        (0..3).for_each(|node| world.turn(node));
        while !world.network.is_empty() {
            world.deliver(0, false);
        }
    }
}

fn leader_known_to(world: &World, node: usize) -> NodeId {
    world.replicas[node].partition.as_ref().expect("it runs").leadership().leader
}

#[test]
fn a_transfer_waits_for_the_commit_of_commands_in_flight() {
    seeds(30_200, 12, |seed| {
        let (mut world, target) = transfer_with_uncommitted_commands(seed);
        world.isolated = None;
        for _ in 0..ELECTION_TICKS {
            world.reliable_round();
            exchange_messages(&mut world);
        }
        assert_eq!(world.leader(), Some(target), "{:?}", world.describe());
        assert_eq!((world.clients.done.len(), world.clients.unknown.len()), (20, 0));
    });
}

#[test]
fn a_transfer_proceeds_if_the_commit_does_not_come() {
    let (mut world, target) = transfer_with_uncommitted_commands(30_300);
    let old = leader_known_to(&world, target);
    for _ in 0..=ELECTION_TICKS {
        world.reliable_round();
        exchange_messages(&mut world);
    }
    assert_ne!(leader_known_to(&world, target), old, "{:?}", world.describe());
    assert_eq!(world.clients.unknown.len(), 20);
}

/// No replica can take over: the leader gives up after a while.
#[test]
fn a_leader_without_followers_still_stops() {
    let mut world = World::new(30_100, 3);
    (0..60).for_each(|_| world.reliable_round());
    let old = world.leader().expect("one leads");
    (0..3).filter(|node| *node != old).for_each(|node| world.crash(node));
    for round in 0.. {
        let now_ns = world.now_ns;
        if world.replicas[old].partition.as_mut().expect("it runs").hand_over(now_ns) {
            assert!(round > 3, "a transfer was attempted");
            return;
        }
        assert!(round < 200, "the transfer must time out: {:?}", world.describe());
        world.reliable_round();
    }
}
