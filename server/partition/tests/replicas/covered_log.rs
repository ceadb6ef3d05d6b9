//! Startup skips old log segments that a snapshot covers, but the leader still serves lagging replicas from them.

use tidemill_raft::NodeId;

use super::damage::{blocks, damage};
use super::snapshots::{installed_count, partition};
use super::world::World;

/// Exceeds the number of recent entries that startup always reads.
const MANY: usize = 9_000;

fn publish(world: &mut World, count: usize) {
    for _ in 0..count.div_ceil(50) {
        let leader = world.leader().expect("there is one");
        (0..50).for_each(|_| assert!(world.publish(leader, None)));
        while !world.clients.open.is_empty() {
            world.reliable_round();
        }
    }
}

fn change_leader(world: &mut World) {
    let (leader, now_ns) = (world.leader().expect("there is one"), world.now_ns);
    let to = NodeId::new(if leader == 0 { 2 } else { 1 });
    world.replicas[leader].partition.as_mut().expect("it runs").transfer_leadership(to, now_ns);
    (0..40).for_each(|_| world.reliable_round());
}

#[test]
fn a_lagging_replica_is_served_from_log_that_startup_skipped() {
    let mut world = World::new(71, 3);
    (0..60).for_each(|_| world.reliable_round());
    publish(&mut world, 2_000);
    world.crash(2);
    for _ in 0..3 {
        let term = partition(&world, 0).leadership().term;
        publish(&mut world, 1_000);
        change_leader(&mut world);
        assert!(partition(&world, 0).leadership().term > term);
    }
    publish(&mut world, MANY);
    for replica in &mut world.replicas[..2] {
        replica.partition.as_mut().expect("it runs").snapshots_mut().request();
    }
    while (0..2).any(|node| partition(&world, node).snapshot_status().taken_count == 0) {
        world.reliable_round();
    }
    for node in 0..2 {
        world.crash(node);
        // If startup read this block, it would drop the whole log before the snapshot.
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
