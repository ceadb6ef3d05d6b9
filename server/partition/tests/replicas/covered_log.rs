//! A start does not read old log that a snapshot covers, and still serves replicas from it.

use tidemill_raft::NodeId;

use super::damage::{blocks, damage};
use super::snapshots::{installed_count, partition};
use super::world::World;

/// More than the entries that a start reads in any case.
const MANY: usize = 9_000;

fn publish(world: &mut World, count: usize) {
    for _ in 0..count.div_ceil(50) {
        let leader = world.leader().expect("there is one");
        (0..50).for_each(|_| assert!(world.publish(leader, None)));
        while !world.clients.open.is_empty() {
            world.calm_round();
        }
    }
}

fn change_leader(world: &mut World) {
    let (leader, now_ns) = (world.leader().expect("there is one"), world.now_ns);
    let to = NodeId::new(if leader == 0 { 2 } else { 1 });
    world.replicas[leader].partition.as_mut().expect("it runs").transfer_leadership(to, now_ns);
    (0..40).for_each(|_| world.calm_round());
}

#[test]
fn a_replica_that_is_far_behind_gets_log_that_the_start_has_passed_over() {
    let mut world = World::new(71, 3);
    (0..60).for_each(|_| world.calm_round());
    publish(&mut world, 2_000);
    world.crash(2);
    for _ in 0..3 {
        let term = partition(&world, 0).leadership().term;
        publish(&mut world, 1_000);
        change_leader(&mut world);
        assert!(partition(&world, 0).leadership().term > term);
    }
    publish(&mut world, MANY);
    for node in 0..2 {
        world.replicas[node].partition.as_mut().expect("it runs").snapshots_mut().request();
    }
    while (0..2).any(|node| partition(&world, node).snapshot_status().taken_count == 0) {
        world.calm_round();
    }
    for node in 0..2 {
        world.crash(node);
        // A start that came across this would give up all log before the snapshot.
        let disk = &world.replicas[node].disk;
        let blocks = blocks(disk);
        let block =
            blocks.iter().find(|block| block.indices.0 > 1_000 && block.offset > 20_000).expect("it is long");
        damage(disk, block, 0, block);
    }
    world.heal();
    assert_eq!(installed_count(&world, 2), 0);
    assert!(partition(&world, 2).applied_index() > 14_000);
}
