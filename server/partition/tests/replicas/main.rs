//! Tests replicas under message loss, delay and duplication, isolation and power loss. Acknowledged commands survive,
//! no request gets two responses, and equal commit indices imply equal states. A failure prints its seed.

mod abandoned;
mod borrowing;
mod checkpoints;
mod clients;
mod cold_rows;
mod consistency_check;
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
mod queries;
mod restored;
mod slow_disk;
mod snapshots;
mod stored_state;
mod thrifty_replication;
mod wiped;
mod world;
mod zones;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tidemill_core::exit::ExitCode;
use tidemill_core::random::Random;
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

/// Checks that every acknowledged message exists, by publishing it again and expecting a rejection.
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
    panic!("no replica responds: {:?}", world.describe());
}

/// Reconnects a replica, and asserts that its process exits with `code`.
fn assert_exits(world: &mut World, node: usize, code: ExitCode) {
    world.failing = Some(node);
    world.isolated = None;
    for _ in 0..200 {
        world.reliable_round();
    }
    let (exited, fatal) = world.exited.pop().expect("the replica must exit");
    assert_eq!((exited, fatal.code), (node, code), "{fatal}");
}

/// The number of seeds per test, from `TIDEMILL_SEEDS`. `./test release` runs 120.
fn seed_count() -> u64 {
    std::env::var("TIDEMILL_SEEDS").map_or(12, |count| count.parse().expect("a number"))
}

fn chaos(seed: u64, steps: u64, crashes: bool) -> World {
    chaos_in(World::new(seed, 3), seed, steps, crashes)
}

fn chaos_in(mut world: World, seed: u64, steps: u64, crashes: bool) -> World {
    let mut random = Random::new(seed ^ 0xfeed);
    for _ in 0..steps {
        let node = random.below(3) as usize;
        match random.below(100) {
            0..=29 => world.turn(node),
            30..=64 if !world.network.is_empty() => {
                let at = random.below(world.network.len() as u64) as usize;
                world.deliver(at, random.below(20) == 0);
            }
            65..=66 if !world.network.is_empty() => {
                let at = random.below(world.network.len() as u64) as usize;
                world.network.swap_remove(at);
            }
            67..=77 => world.tick(node),
            78..=94 => {
                let node = world.leader().filter(|_| random.below(10) > 0).unwrap_or(node);
                world.publish(node, None);
            }
            95 if crashes && random.below(3) == 0 && world.replicas[node].partition.is_some() => {
                world.crash(node);
            }
            96 => {
                for node in 0..3 {
                    if world.replicas[node].partition.is_none() && random.below(2) == 0 {
                        world.start(node);
                    }
                }
            }
            97 if random.below(3) == 0 => world.isolated = Some(node),
            98 => world.isolated = None,
            99 if random.below(6) == 0 => {
                let now_ns = world.now_ns;
                let to = tidemill_raft::NodeId::new(1 + random.below(3));
                if let Some(partition) = &mut world.replicas[node].partition {
                    partition.transfer_leadership(to, now_ns);
                }
            }
            _ => {}
        }
        if world.network.len() > 300 {
            world.network.remove(0);
        }
    }
    world
}

#[test]
fn a_healthy_group_elects_the_first_replica_and_responds() {
    let mut world = World::new(1, 3);
    for _ in 0..60 {
        world.reliable_round();
    }
    assert_eq!(world.leader(), Some(0), "the lowest rank leads: {:?}", world.describe());
    for _ in 0..20 {
        assert!(world.publish(0, None));
        assert!(!world.publish(1, None), "a follower refuses commands");
    }
    world.heal();
    assert_eq!(world.clients.done.len(), 20);
    check_acknowledged(&mut world);
}

#[test]
fn network_faults_lose_nothing_that_was_acknowledged() {
    seeds(0, seed_count(), |seed| {
        let mut world = chaos(seed, 1500, false);
        check_acknowledged(&mut world);
    });
}

/// A replica's last block, which it has acknowledged, is corrupted while it is down.
#[test]
fn a_corrupt_last_block_is_repaired_by_peers() {
    seeds(9000, 40, |seed| {
        let mut world = chaos(seed, 400, false);
        check_acknowledged(&mut world);
        let node = (seed % 3) as usize;
        world.crash(node);
        assert!(world.corrupt_last_block(node), "there is a last block");
        world.start(node);
        for _ in 0..80 {
            if let Some(leader) = world.leader() {
                world.publish(leader, None);
            }
            world.reliable_round();
        }
        check_acknowledged(&mut world);
        assert!(world.clients.done.len() > 10);
    });
}

/// A leader that loses leadership undoes commands that no other replica has, and its log is overwritten.
#[test]
fn an_isolated_leader_rolls_back_uncommitted_commands() {
    seeds(300, 20, |seed| {
        let mut world = World::new(seed, 3);
        (0..60).for_each(|_| world.reliable_round());
        let old = world.leader().expect("one leads");
        world.publish(old, None);
        world.heal();
        let done = world.clients.done.len();
        let before = world.replicas[old].partition.as_ref().expect("it runs").committed_index();
        world.isolated = Some(old);
        let count = 1 + seed as i64 % 40;
        (0..count).for_each(|_| assert!(world.publish(old, None)));
        assert!(world.replicas[old].partition.as_ref().expect("it runs").applied_index() > before);
        (0..100).for_each(|_| world.reliable_round());
        let next = world.leader().expect("another one leads");
        assert_ne!(next, old);
        assert_eq!(
            world.clients.unknown.len() as i64,
            count,
            "all clients are told that the outcome is unknown"
        );
        let partition = world.replicas[old].partition.as_ref().expect("it runs");
        assert_eq!((partition.applied_index(), partition.committed_index()), (before, before));
        assert!(partition.journal().last_index().get() > before, "the log is not truncated yet");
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
