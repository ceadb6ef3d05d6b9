//! Thrifty replication: tests when entries are sent to the followers that a commit does not need.

use super::check_acknowledged;
use super::world::World;

/// Three idle replicas, and their leader.
fn settled(seed: u64) -> (World, usize) {
    let mut world = World::new(seed, 3);
    world.heal();
    let leader = world.leader().expect("healed");
    assert!(world.publish(leader, None));
    (0..20).for_each(|_| world.reliable_round());
    // The last tick may have left heartbeats.
    for _ in 0..3 {
        (0..3).for_each(|node| world.turn(node));
        while !world.network.is_empty() {
            world.deliver(0, false);
        }
    }
    (world, leader)
}

/// Drops all messages in flight, advances the clock, runs the leader once, and returns the recipients of its messages.
fn sent_after(world: &mut World, leader: usize, passed_ns: u64) -> Vec<usize> {
    world.network.clear();
    world.now_ns += passed_ns;
    world.turn(leader);
    world.network.iter().map(|packet| packet.to.get() as usize - 1).collect()
}

#[test]
fn a_reserve_follower_gets_entries_when_a_commit_is_slow() {
    let (mut world, leader) = settled(31_000);
    assert!(world.publish(leader, None));
    let prompt = sent_after(&mut world, leader, 0);
    assert_eq!(prompt.len(), 1, "a commit needs one follower");
    assert!(sent_after(&mut world, leader, 900_000).is_empty(), "it may still respond");
    let helping = sent_after(&mut world, leader, 200_000);
    assert!(helping.len() == 1 && helping != prompt, "{helping:?} instead of {prompt:?}");
    check_acknowledged(&mut world);
}

#[test]
fn a_follower_in_reserve_waits_while_commits_are_quick() {
    let (mut world, leader) = settled(31_001);
    assert!(world.publish(leader, None));
    let prompt = sent_after(&mut world, leader, 0);
    let done = world.clients.done.len();
    for _ in 0..100 {
        if world.clients.done.len() > done {
            break;
        }
        (0..world.network.len()).rev().for_each(|at| world.deliver(at, false));
        (0..3).for_each(|node| world.turn(node));
    }
    assert_eq!(world.clients.done.len(), done + 1, "no time has passed, and it is committed");
    assert!(sent_after(&mut world, leader, 9_900_000).is_empty());
    let late = sent_after(&mut world, leader, 200_000);
    assert!(late.iter().any(|node| !prompt.contains(node)), "{late:?} after {prompt:?}");
    check_acknowledged(&mut world);
}
