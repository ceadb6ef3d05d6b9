//! Disks that are empty: at the first start, at a late first start, and after a loss. Acknowledged entries stay, and a
//! replica that lost its disk becomes a voter again by itself.

use super::world::World;
use super::{check_acknowledged, seed_count, seeds};
use tidemill_core::io::sim::SimRandom;

const EVERYBODY: [usize; 3] = [0, 1, 2];

fn rounds(world: &mut World, count: usize) {
    (0..count).for_each(|_| world.calm_round());
}

/// Rounds in which two of three found their group: they wait 400 ticks for the third.
const WITHOUT_ONE_ROUNDS: usize = 460;

/// Runs until a leader serves; gives the number of rounds, each of which is a tick.
fn until_served(world: &mut World, count_max: usize) -> Option<usize> {
    (1..=count_max).find(|_| {
        world.calm_round();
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

/// Whether all run, and all of them see all of them vote.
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
        world.calm_round();
    }
    panic!("not all vote: {:?}", world.describe());
}

#[test]
fn a_new_group_is_founded_at_once() {
    let ticks = {
        let mut world = World::idle(1, 3);
        EVERYBODY.into_iter().for_each(|node| world.start(node));
        until_served(&mut world, 40)
    };
    assert!(ticks.is_some_and(|ticks| ticks <= 18), "450 ms: {ticks:?}");
    let mut two = World::idle(1, 3);
    (0..2).for_each(|node| two.start(node));
    let ticks = until_served(&mut two, WITHOUT_ONE_ROUNDS);
    assert!(ticks.is_some_and(|ticks| ticks > 400), "two of three wait ten seconds for the third: {ticks:?}");
}

#[test]
fn a_founder_that_starts_late_is_taken_in() {
    let mut world = World::idle(2, 3);
    (0..2).for_each(|node| world.start(node));
    assert!(until_served(&mut world, WITHOUT_ONE_ROUNDS).is_some());
    publish_some(&mut world, 10);
    world.start(2);
    until_all_vote(&mut world);
    assert_eq!(world.clients.done.len(), 10);
    check_acknowledged(&mut world);
}

#[test]
fn without_one_of_the_core_nothing_is_founded() {
    let mut world = World::idle(3, 3);
    (1..3).for_each(|node| world.start(node));
    assert_eq!(until_served(&mut world, 2 * WITHOUT_ONE_ROUNDS), None);
    world.start(0);
    assert!(until_served(&mut world, 40).is_some());
    until_all_vote(&mut world);
}

/// Entries are on A and B alone; B loses them; B and C must not go on without A.
#[test]
fn two_of_three_do_not_go_on_without_what_the_third_has_alone() {
    for late in [false, true] {
        seeds(100, 20, |seed| {
            let mut world = World::idle(seed, 3);
            (0..2).for_each(|node| world.start(node));
            if late {
                assert!(until_served(&mut world, WITHOUT_ONE_ROUNDS).is_some());
            } else {
                world.start(2);
                assert!(until_served(&mut world, 60).is_some());
                world.heal();
                world.isolated = Some(2);
            }
            let (keeps, loses) = if seed % 2 == 0 { (0, 1) } else { (1, 0) };
            // Until one of the two leads, in whatever way that comes about.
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
                world.calm_round();
                let leads =
                    |node: usize| world.replicas[node].partition.as_ref().is_some_and(|it| it.is_serving());
                assert!(!leads(loses) && !leads(2), "a leader without the committed entries");
            }
            world.isolated = None;
            if late {
                // One whole copy of three, and two replicas that lack entries: none may decide by itself.
                rounds(&mut world, 400);
                assert!(
                    world.leader().is_none() && !world.replicas[2].partition.as_ref().unwrap().is_member()
                );
            } else {
                until_all_vote(&mut world);
                check_acknowledged(&mut world);
            }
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
                // Again, before it is through.
                rounds(&mut world, 1 + seed as usize % 7);
                world.wipe(node);
                world.start(node);
            }
            until_all_vote(&mut world);
            check_acknowledged(&mut world);
        }
    });
}

/// Until nothing is on its way to the disk.
fn until_written(world: &mut World, node: usize) {
    for _ in 0..200 {
        if world.replicas[node].partition.as_ref().is_some_and(|it| it.is_idle()) {
            return;
        }
        world.turn(node);
    }
}

/// A crash at any moment of coming back leaves a replica that still comes back.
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
            rounds(&mut world, 1 + world_chance(seed, 9));
            world.crash(node);
            world.start(node);
        }
        until_all_vote(&mut world);
        check_acknowledged(&mut world);
    });
}

fn world_chance(seed: u64, bound: u64) -> usize {
    SimRandom::new(seed).below(bound) as usize
}

/// Losses, delays, crashes, isolation, and disks that are lost one at a time, late first starts included.
#[test]
fn disks_lost_one_at_a_time_lose_nothing() {
    let mut wiped = 0;
    let wipes = std::cell::Cell::new(0);
    seeds(20_000, 2 * seed_count(), |seed| {
        let mut world = World::idle(seed, 3);
        let mut chance = SimRandom::new(seed ^ 0xd15c);
        let late = chance.below(3) as usize;
        EVERYBODY.into_iter().filter(|node| *node != late).for_each(|node| world.start(node));
        let mut lost: Option<usize> = None;
        for _ in 0..2500 {
            let node = chance.below(3) as usize;
            match chance.below(100) {
                0..=34 => world.turn(node),
                35..=66 if !world.bag.is_empty() => {
                    let at = chance.below(world.bag.len() as u64) as usize;
                    world.deliver(at, chance.below(20) == 0);
                }
                67 if !world.bag.is_empty() => {
                    let at = chance.below(world.bag.len() as u64) as usize;
                    world.bag.swap_remove(at);
                }
                68..=79 => world.tick(node),
                80..=93 => {
                    let node = world.leader().filter(|_| chance.below(10) > 0).unwrap_or(node);
                    world.publish(node, None);
                }
                94 if chance.below(3) == 0 && world.replicas[node].partition.is_some() => {
                    // Two losses at once are not promised to be survived: with one disk gone, the end of another
                    // log stays whole.
                    if lost != Some(node) && !all_vote(&world) {
                        until_written(&mut world, node);
                    }
                    world.crash(node);
                }
                95 | 96 if world.replicas[node].partition.is_none() && chance.below(2) == 0 => {
                    world.start(node);
                }
                97 if chance.below(3) == 0 => world.isolated = Some(node),
                98 => world.isolated = None,
                99 => {
                    lost = lost.filter(|_| !all_vote(&world));
                    let again = lost == Some(node) && world.replicas[node].partition.is_some();
                    if again && chance.below(2) == 0 || all_vote(&world) {
                        // As of which group they start again is on their disks.
                        EVERYBODY.into_iter().for_each(|node| until_written(&mut world, node));
                        world.wipe(node);
                        lost = Some(node);
                        wipes.set(wipes.get() + 1);
                    }
                }
                _ => {}
            }
            if world.bag.len() > 300 {
                world.bag.remove(0);
            }
        }
        check_acknowledged(&mut world);
        until_all_vote(&mut world);
    });
    wiped += wipes.get();
    assert!(wiped > seed_count() / 2, "only {wiped} disks were lost");
}

/// A replica that had the log but was still a learner counted as in sync. The group then had only two voters.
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
            world.calm_round();
            is_in_sync(&world)
        });
        assert!(ticks.is_some(), "{:?}", world.describe());
    }
}
