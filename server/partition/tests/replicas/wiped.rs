//! Replicas with empty disks: at bootstrap, when an initial member starts late, and after the loss of a disk.
//! Acknowledged entries survive, and a replica that has lost its disk becomes a voter again without intervention.

use super::world::World;
use super::{check_acknowledged, seed_count, seeds};
use tidemill_core::random::Random;

const ALL_NODES: [usize; 3] = [0, 1, 2];

fn rounds(world: &mut World, count: usize) {
    (0..count).for_each(|_| world.reliable_round());
}

/// Runs until a leader is serving. Returns the number of rounds, which equals the number of ticks.
fn until_served(world: &mut World, count_max: usize) -> Option<usize> {
    (1..=count_max).find(|_| {
        world.reliable_round();
        world.leader().is_some()
    })
}

fn publish_some(world: &mut World, count: usize) {
    for _ in 0..count {
        let leader = world.leader().expect("one leads");
        assert!(world.publish(leader, None));
        rounds(world, 3);
    }
    rounds(world, 10);
}

/// Whether all replicas are running and have a configuration with all three as voters.
fn all_vote(world: &World) -> bool {
    world.replicas.iter().all(|replica| {
        replica.partition.as_ref().is_some_and(|partition| {
            let configuration = partition.configuration();
            partition.is_member() && !configuration.is_joint() && configuration.voters.len() == 3
        })
    })
}

fn until_all_vote(world: &mut World) {
    world.heal();
    for _ in 0..1000 {
        if all_vote(world) {
            return;
        }
        world.reliable_round();
    }
    panic!("not all vote: {:?}", world.describe());
}

#[test]
fn a_new_group_bootstraps_immediately() {
    let ticks = {
        let mut world = World::idle(1, 3);
        ALL_NODES.into_iter().for_each(|node| world.start(node));
        until_served(&mut world, 40)
    };
    assert!(ticks.is_some_and(|ticks| ticks <= 18), "450 ms: {ticks:?}");
}

#[test]
fn an_initial_member_that_starts_late_joins() {
    let mut world = World::idle(2, 3);
    (0..2).for_each(|node| world.start(node));
    assert!(until_served(&mut world, 60).is_some());
    publish_some(&mut world, 10);
    world.start(2);
    until_all_vote(&mut world);
    assert_eq!(world.clients.done.len(), 10);
    check_acknowledged(&mut world);
}

/// Only A and B have some entries, and B loses its disk. B and C must not elect a leader without A.
#[test]
fn no_leader_is_elected_without_the_only_copy_of_committed_entries() {
    for late in [false, true] {
        seeds(100, 20, |seed| {
            let mut world = World::idle(seed, 3);
            (0..2).for_each(|node| world.start(node));
            if late {
                assert!(until_served(&mut world, 60).is_some());
            } else {
                world.start(2);
                assert!(until_served(&mut world, 60).is_some());
                world.heal();
                world.isolated = Some(2);
            }
            let (keeps, loses) = if seed % 2 == 0 { (0, 1) } else { (1, 0) };
            // Wait until one of the two is the leader.
            rounds(&mut world, 60);
            publish_some(&mut world, 5);
            assert_eq!(world.clients.done.len(), 5);
            world.wipe(loses);
            world.start(loses);
            if late {
                world.start(2);
            }
            world.isolated = Some(keeps);
            for _ in 0..400 {
                world.reliable_round();
                let leads =
                    |node: usize| world.replicas[node].partition.as_ref().is_some_and(|it| it.is_serving());
                assert!(!leads(loses) && !leads(2), "a leader without the committed entries");
            }
            world.isolated = None;
            until_all_vote(&mut world);
            check_acknowledged(&mut world);
        });
    }
}

#[test]
fn a_wiped_replica_votes_again_when_it_has_caught_up() {
    seeds(200, 30, |seed| {
        let mut world = World::new(seed, 3);
        world.heal();
        for turn in 0..3 {
            publish_some(&mut world, 8);
            let node = (seed as usize + turn) % 3;
            world.wipe(node);
            world.start(node);
            if seed % 3 == 0 {
                // Wipe it again before it has rejoined.
                rounds(&mut world, 1 + seed as usize % 7);
                world.wipe(node);
                world.start(node);
            }
            until_all_vote(&mut world);
            check_acknowledged(&mut world);
        }
    });
}

/// Runs a replica until it has no writes in flight.
fn until_written(world: &mut World, node: usize) {
    for _ in 0..200 {
        if world.replicas[node].partition.as_ref().is_some_and(|it| it.is_idle()) {
            return;
        }
        world.turn(node);
    }
}

/// A replica still rejoins after a crash at any point of rejoining.
#[test]
fn a_crash_while_it_rejoins_changes_nothing() {
    seeds(300, 60, |seed| {
        let mut world = World::new(seed, 3);
        world.heal();
        publish_some(&mut world, 4);
        let node = seed as usize % 3;
        world.wipe(node);
        world.start(node);
        for _ in 0..4 {
            rounds(&mut world, 1 + random_below(seed, 9));
            world.crash(node);
            world.start(node);
        }
        until_all_vote(&mut world);
        check_acknowledged(&mut world);
    });
}

fn random_below(seed: u64, bound: u64) -> usize {
    Random::new(seed).below(bound) as usize
}

/// Loses one disk at a time, combined with message loss, delays, crashes, isolation and a late first start.
#[test]
fn disks_lost_one_at_a_time_lose_nothing() {
    let mut wiped = 0;
    let wipes = std::cell::Cell::new(0);
    seeds(20_000, 2 * seed_count(), |seed| {
        let mut world = World::idle(seed, 3);
        let mut random = Random::new(seed ^ 0xd15c);
        let late = random.below(3) as usize;
        ALL_NODES.into_iter().filter(|node| *node != late).for_each(|node| world.start(node));
        let mut lost: Option<usize> = None;
        for _ in 0..2500 {
            let node = random.below(3) as usize;
            match random.below(100) {
                0..=34 => world.turn(node),
                35..=66 if !world.network.is_empty() => {
                    let at = random.below(world.network.len() as u64) as usize;
                    world.deliver(at, random.below(20) == 0);
                }
                67 if !world.network.is_empty() => {
                    let at = random.below(world.network.len() as u64) as usize;
                    world.network.swap_remove(at);
                }
                68..=79 => world.tick(node),
                80..=93 => {
                    let node = world.leader().filter(|_| random.below(10) > 0).unwrap_or(node);
                    world.publish(node, None);
                }
                94 if random.below(3) == 0 && world.replicas[node].partition.is_some() => {
                    // The fault model excludes two simultaneous losses: while one disk is lost, the other replicas must
                    // not lose the tails of their logs.
                    if lost != Some(node) && !all_vote(&world) {
                        until_written(&mut world, node);
                    }
                    world.crash(node);
                }
                95 | 96 if world.replicas[node].partition.is_none() && random.below(2) == 0 => {
                    world.start(node);
                }
                97 if random.below(3) == 0 => world.isolated = Some(node),
                98 => world.isolated = None,
                99 => {
                    lost = lost.filter(|_| !all_vote(&world));
                    let again = lost == Some(node) && world.replicas[node].partition.is_some();
                    if again && random.below(2) == 0 || all_vote(&world) {
                        // Make sure that every replica has stored the current configuration.
                        ALL_NODES.into_iter().for_each(|node| until_written(&mut world, node));
                        world.wipe(node);
                        lost = Some(node);
                        wipes.set(wipes.get() + 1);
                    }
                }
                _ => {}
            }
            if world.network.len() > 300 {
                world.network.remove(0);
            }
        }
        check_acknowledged(&mut world);
        until_all_vote(&mut world);
    });
    wiped += wipes.get();
    assert!(wiped > seed_count() / 2, "only {wiped} disks were lost");
}

/// Regression test: a caught-up learner was reported as in sync, although the group had only two voters.
#[test]
fn the_next_disk_can_be_replaced_as_soon_as_all_replicas_are_in_sync() {
    let mut world = World::idle(7, 3);
    until_all_vote(&mut world);
    assert!(until_served(&mut world, 100).is_some());
    publish_some(&mut world, 5);
    let leader = world.leader().expect("one leads");
    for node in [(leader + 1) % 3, leader] {
        world.wipe(node);
        world.start(node);
        let is_in_sync = |world: &World| {
            world.replicas.iter().all(|replica| replica.partition.as_ref().is_some_and(|it| it.is_in_sync()))
        };
        let ticks = (0..1000).find(|_| {
            world.reliable_round();
            is_in_sync(&world)
        });
        assert!(ticks.is_some(), "{:?}", world.describe());
    }
}
