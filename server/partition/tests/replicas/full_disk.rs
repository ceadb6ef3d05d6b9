//! Leadership avoids replicas whose disks are nearly full.

use tidemill_partition::Partition;
use tidemill_raft::NodeId;

use super::world::{TICK_NS, World};
use super::{check_acknowledged, seeds};

fn id(node: usize) -> NodeId {
    NodeId::new(node as u64 + 1)
}

fn partition(world: &mut World, node: usize) -> &mut Partition {
    world.replicas[node].partition.as_mut().expect("it runs")
}

/// Three replicas, and their numbers with the leader first.
fn group(seed: u64) -> (World, [usize; 3]) {
    let mut world = World::new(seed, 3);
    world.heal();
    let leader = world.leader().expect("healed");
    (world, [leader, (leader + 1) % 3, (leader + 2) % 3])
}

/// Fills exactly these disks, and informs all replicas as gossip does.
fn fill(world: &mut World, full: &[usize]) {
    let ids: Vec<NodeId> = full.iter().copied().map(id).collect();
    for (node, replica) in world.replicas.iter_mut().enumerate() {
        if let Some(partition) = &mut replica.partition {
            partition.set_disk_full(full.contains(&node));
            partition.set_unfit_brokers(&ids);
        }
    }
}

/// The leaders of the next seconds, in order.
fn leaders(world: &mut World, seconds: u64) -> Vec<usize> {
    let mut leaders = Vec::new();
    for _ in 0..seconds * 1_000_000_000 / TICK_NS {
        leaders.extend(world.leader());
        world.reliable_round();
    }
    leaders.dedup();
    leaders
}

#[test]
fn a_leader_with_a_full_disk_hands_over_to_a_replica_with_space() {
    seeds(42_000, 6, |seed| {
        let (mut world, [old, one, other]) = group(seed);
        let (full, free) = if seed % 2 == 0 { (one, other) } else { (other, one) };
        (0..10).for_each(|_| assert!(world.publish(old, None)));
        fill(&mut world, &[old, full]);
        assert_eq!(leaders(&mut world, 7), [old, free]);
        check_acknowledged(&mut world);
    });
}

#[test]
fn a_replica_cannot_take_over_until_it_has_space() {
    let (mut world, [old, full, _]) = group(42_100);
    for (full_disks, expected) in [(vec![full], vec![old]), (vec![], vec![old, full])] {
        fill(&mut world, &full_disks);
        world.reliable_round();
        let now_ns = world.now_ns;
        partition(&mut world, full).transfer_leadership(id(full), now_ns);
        assert_eq!(leaders(&mut world, 1), expected);
    }
}

#[test]
fn a_replica_with_space_wins_the_election() {
    seeds(42_200, 6, |seed| {
        let (mut world, [old, one, other]) = group(seed);
        let (full, free) = if seed % 2 == 0 { (one, other) } else { (other, one) };
        fill(&mut world, &[full]);
        leaders(&mut world, 1);
        world.crash(old);
        assert_eq!(leaders(&mut world, 4), [free]);
    });
}

#[test]
fn the_leader_stays_available_while_all_disks_are_full() {
    let (mut world, [old, _, other]) = group(42_300);
    fill(&mut world, &[0, 1, 2]);
    for _ in 0..300 {
        world.reliable_round();
        assert_eq!(partition(&mut world, old).unavailable(), None);
    }
    fill(&mut world, &[old, 3 - old - other]);
    assert_eq!(leaders(&mut world, 2), [old, other]);
}

/// The only replica with space is down.
#[test]
fn a_leader_with_a_full_disk_is_better_than_none() {
    let (mut world, [old, one, other]) = group(42_400);
    fill(&mut world, &[one, other]);
    world.crash(old);
    assert_eq!(leaders(&mut world, 12).len(), 1);
}
