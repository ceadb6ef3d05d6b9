//! Replicas of a partition under loss, delay, repetition, isolation and power losses: what was acknowledged stays,
//! nothing is answered twice, and equal commit indices mean equal states. A failure prints its seed.

mod abandoned;
mod borrowing;
mod checkpoints;
mod clients;
mod cold_rows;
mod comparing;
mod covered_log;
mod damage;
mod disk_use;
mod fairness;
mod forced;
mod full_disk;
mod hand_over;
mod jobs;
mod kept_formats;
mod lagging;
mod loops;
mod members;
mod pacing;
mod questions;
mod reserve;
mod restored;
mod slow_disk;
mod snapshots;
mod stored_state;
mod wiped;
mod world;
mod zones;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tidemill_core::exit::ExitCode;
use tidemill_core::io::sim::SimRandom;
use world::World;

fn seeds(from: u64, count: u64, run: impl Fn(u64)) {
    for seed in from..from + count {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(seed))) {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("see above");
            panic!("seed {seed}: {text}");
        }
    }
}

/// Everything that was acknowledged is there, once: the same command again is rejected.
fn check_acknowledged(world: &mut World) {
    world.heal();
    let mut left: Vec<i64> = world.clients.done.iter().copied().collect();
    for _ in 0..100 {
        let mut asked = Vec::new();
        for id in &left {
            if world.leader().is_some_and(|leader| world.publish(leader, Some(*id))) {
                asked.push((world.clients.next, *id));
            }
        }
        world.heal();
        for (request, id) in asked {
            assert!(!world.clients.done.contains(&request), "message {id} was acknowledged and is gone");
            if world.clients.rejected.contains(&request) {
                left.retain(|other| *other != id);
            }
        }
        if left.is_empty() {
            return;
        }
    }
    panic!("nobody answers: {:?}", world.describe());
}

/// A replica that reaches the others again cannot go on, and its process ends with this code.
fn assert_ends(world: &mut World, node: usize, code: ExitCode) {
    world.failing = Some(node);
    world.isolated = None;
    for _ in 0..200 {
        world.calm_round();
    }
    let (ended, fatal) = world.ended.pop().expect("it cannot go on");
    assert_eq!((ended, fatal.code), (node, code), "{fatal}");
}

/// The number of seeds per test, from `TIDEMILL_SEEDS`. `./test all` runs 120.
fn seed_count() -> u64 {
    std::env::var("TIDEMILL_SEEDS").map_or(12, |count| count.parse().expect("a number"))
}

fn chaos(seed: u64, steps: u64, crashes: bool) -> World {
    chaos_in(World::new(seed, 3), seed, steps, crashes)
}

fn chaos_in(mut world: World, seed: u64, steps: u64, crashes: bool) -> World {
    let mut chance = SimRandom::new(seed ^ 0xfeed);
    for _ in 0..steps {
        let node = chance.below(3) as usize;
        match chance.below(100) {
            0..=29 => world.turn(node),
            30..=64 if !world.bag.is_empty() => {
                let at = chance.below(world.bag.len() as u64) as usize;
                world.deliver(at, chance.below(20) == 0);
            }
            65..=66 if !world.bag.is_empty() => {
                let at = chance.below(world.bag.len() as u64) as usize;
                world.bag.swap_remove(at);
            }
            67..=77 => world.tick(node),
            78..=94 => {
                let node = world.leader().filter(|_| chance.below(10) > 0).unwrap_or(node);
                world.publish(node, None);
            }
            95 if crashes && chance.below(3) == 0 && world.replicas[node].partition.is_some() => {
                world.crash(node);
            }
            96 => {
                for node in 0..3 {
                    if world.replicas[node].partition.is_none() && chance.below(2) == 0 {
                        world.start(node);
                    }
                }
            }
            97 if chance.below(3) == 0 => world.isolated = Some(node),
            98 => world.isolated = None,
            99 if chance.below(6) == 0 => {
                let now_ns = world.now_ns;
                let to = tidemill_raft::NodeId::new(1 + chance.below(3));
                if let Some(partition) = &mut world.replicas[node].partition {
                    partition.transfer_leadership(to, now_ns);
                }
            }
            _ => {}
        }
        if world.bag.len() > 300 {
            world.bag.remove(0);
        }
    }
    world
}

#[test]
fn a_calm_group_elects_the_first_and_answers() {
    let mut world = World::new(1, 3);
    for _ in 0..60 {
        world.calm_round();
    }
    assert_eq!(world.leader(), Some(0), "the lowest rank leads: {:?}", world.describe());
    for _ in 0..20 {
        assert!(world.publish(0, None));
        assert!(!world.publish(1, None), "who does not lead refuses");
    }
    world.heal();
    assert_eq!(world.clients.done.len(), 20);
    check_acknowledged(&mut world);
}

#[test]
fn a_lost_network_loses_nothing_that_was_acknowledged() {
    seeds(0, seed_count(), |seed| {
        let mut world = chaos(seed, 1500, false);
        check_acknowledged(&mut world);
    });
}

/// The last block of a replica, which it acknowledged, is damaged while it is down.
#[test]
fn a_damaged_end_is_repaired_by_the_others() {
    seeds(9000, 40, |seed| {
        let mut world = chaos(seed, 400, false);
        check_acknowledged(&mut world);
        let node = (seed % 3) as usize;
        world.crash(node);
        assert!(world.damage_last_block(node), "there is a last block");
        world.start(node);
        for _ in 0..80 {
            if let Some(leader) = world.leader() {
                world.publish(leader, None);
            }
            world.calm_round();
        }
        check_acknowledged(&mut world);
        assert!(world.clients.done.len() > 10);
    });
}

/// A leader that loses leadership undoes commands that no other replica has, and its log is overwritten.
#[test]
fn an_isolated_leader_undoes_what_it_did_alone() {
    seeds(300, 20, |seed| {
        let mut world = World::new(seed, 3);
        (0..60).for_each(|_| world.calm_round());
        let old = world.leader().expect("one leads");
        world.publish(old, None);
        world.heal();
        let done = world.clients.done.len();
        let before = world.replicas[old].partition.as_ref().expect("it runs").committed_index();
        world.isolated = Some(old);
        let count = 1 + seed as i64 % 40;
        (0..count).for_each(|_| assert!(world.publish(old, None)));
        assert!(world.replicas[old].partition.as_ref().expect("it runs").applied_index() > before);
        (0..100).for_each(|_| world.calm_round());
        let next = world.leader().expect("another one leads");
        assert_ne!(next, old);
        assert_eq!(
            world.clients.unknown.len() as i64,
            count,
            "all of them heard that the outcome is unknown"
        );
        let partition = world.replicas[old].partition.as_ref().expect("it runs");
        assert_eq!((partition.applied_index(), partition.committed_index()), (before, before));
        assert!(partition.journal().last_index().get() > before, "the log keeps its end");
        (0..5).for_each(|_| assert!(world.publish(next, None)));
        world.heal();
        assert_eq!(world.clients.done.len(), done + 5);
        check_acknowledged(&mut world);
    });
}

#[test]
fn power_losses_lose_nothing_that_was_acknowledged() {
    seeds(5000, seed_count(), |seed| {
        let mut world = chaos(seed, 1500, true);
        check_acknowledged(&mut world);
    });
}
