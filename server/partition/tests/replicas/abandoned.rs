//! Corruption in uncommitted entries of a deposed leader, which no other replica ever received. They cannot be
//! repaired, and the replica cannot determine whether they match the new leader's log.

use super::damage::{blocks, damage};
use super::world::World;
use super::{check_acknowledged, seeds};

/// Returns three replicas and their former leader, which appended entries while isolated. The middle of those entries
/// is corrupt, and the new leader has since received `entry_count` commands.
fn abandoned(seed: u64, entry_count: u64) -> (World, usize) {
    let mut world = World::new(seed, 3);
    world.heal();
    let old = world.leader().expect("healed");
    let committed = world.replicas[old].partition.as_ref().expect("it runs").committed_index();
    world.isolated = Some(old);
    for _ in 0..8 {
        assert!(world.publish(old, None), "it still considers itself leader");
        (0..4).for_each(|_| world.turn(old));
    }
    world.crash(old);
    let disk = world.replicas[old].disk.clone();
    let own: Vec<_> = blocks(&disk).into_iter().filter(|block| block.indices.0 > committed).collect();
    assert!(own.len() > 5, "{} blocks", own.len());
    // Corrupt consecutive entries. The successor of a single corrupt entry would reveal its chain value.
    own[2..own.len() - 1].iter().for_each(|block| damage(&disk, block, seed % 2, block));
    while world.leader().is_none() {
        world.reliable_round();
    }
    let new = world.leader().expect("checked above");
    for _ in 0..entry_count {
        world.publish(new, None);
        world.reliable_round();
    }
    world.start(old);
    (world, old)
}

#[test]
fn a_replica_that_misses_uncommitted_entries_gets_the_log_again() {
    seeds(28_000, 24, |seed| {
        let (mut world, old) = abandoned(seed, seed % 12);
        assert!(world.replicas[old].partition.as_ref().expect("it runs").corrupt_range_count() > 0);
        // No client sends commands meanwhile.
        world.heal();
        assert_eq!(world.replicas[old].partition.as_ref().expect("it runs").corrupt_range_count(), 0);
        check_acknowledged(&mut world);
        world.crash(old);
        world.start(old);
        world.heal();
        assert_eq!(world.replicas[old].partition.as_ref().expect("it runs").corrupt_range_count(), 0);
        check_acknowledged(&mut world);
    });
}

/// The replica discards its corrupt entries. That must be crash-safe, whenever the power fails.
#[test]
fn discarding_corrupt_entries_is_crash_safe() {
    seeds(29_000, 60, |seed| {
        let (mut world, old) = abandoned(29_000, 2);
        world.isolated = None;
        for _ in 0..2 * (seed - 29_000) {
            world.reliable_round();
        }
        world.crash(old);
        world.start(old);
        check_acknowledged(&mut world);
    });
}
