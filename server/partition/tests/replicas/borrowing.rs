//! There is no leader, and the only eligible replica has corrupt entries that all others have compacted. It fetches a
//! snapshot from one of them and then becomes the leader.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::damage::{blocks, damage};
use super::snapshots::{WITH_SNAPSHOTS, compact_past, installed_count, partition};
use super::world::{NO_SNAPSHOTS, World};
use super::{check_acknowledged, seeds};

#[test]
fn the_replica_with_the_end_of_the_log_borrows_a_snapshot_and_leads() {
    // With some seeds, the other replica still has the entries.
    let borrowed = AtomicUsize::new(0);
    seeds(27_000, 8, |seed| {
        let node = 1 + seed as usize % 2;
        let other = 3 - node;
        let mut world = World::with(seed, 3, WITH_SNAPSHOTS);
        // This replica takes no snapshots, so it keeps its whole log.
        let restart = |world: &mut World| {
            world.profile = NO_SNAPSHOTS;
            world.start(node);
            world.profile = WITH_SNAPSHOTS;
        };
        world.crash(node);
        restart(&mut world);
        compact_past(&mut world, node, 40);
        world.heal();
        // The other replica misses the last entries.
        world.crash(other);
        for _ in 0..60 {
            if let Some(leader) = world.leader() {
                world.publish(leader, None);
            }
            world.reliable_round();
        }
        (0..3).filter(|at| *at != other).for_each(|at| world.crash(at));
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        let at = all.iter().position(|block| block.indices.1 >= 20).expect("its log is complete");
        assert!(all[at].indices.1 <= 40, "{:?}", all[at].indices);
        damage(&disk, &all[at], seed % 2, &all[at]);
        restart(&mut world);
        world.start(other);
        let last = partition(&world, node).journal().last_index();
        assert_eq!(partition(&world, node).corrupt_range_count(), 1);
        assert!(partition(&world, other).journal().last_index() < last);
        for _ in 0..1500 {
            if world.leader().is_some() {
                break;
            }
            world.reliable_round();
        }
        assert_eq!(world.leader(), Some(node), "{:?}", world.describe());
        assert_eq!(partition(&world, node).corrupt_range_count(), 0);
        borrowed.fetch_add(installed_count(&world, node) as usize, Ordering::Relaxed);
        assert!(partition(&world, node).journal().last_index() >= last);
        check_acknowledged(&mut world);
    });
    assert!(borrowed.load(Ordering::Relaxed) >= 4, "most seeds need a snapshot");
}
