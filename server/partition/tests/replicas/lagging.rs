//! A lagging replica is reported both by its leader and by its own health check.

use tidemill_partition::{Partition, ReplicaFrame};
use tidemill_raft::NodeId;
use tidemill_raft::message::Body;
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};

use super::world::{Packet, TICK_NS, World};

/// The number of ticks within which a lagging replica is detected, plus a margin.
const DETECTION_TICKS: u64 = 12_000_000_000 / TICK_NS;

/// Whether a packet is an append message for this replica.
fn is_append_to(packet: &Packet, node: usize) -> bool {
    let head = packet.bytes.get(..FRAME_HEADER_BYTES).filter(|_| packet.kind == ReplicaFrame::Consensus);
    let message = head.and_then(|head| codec::decode(head).ok()).map(|frame| frame.message);
    packet.to == NodeId::new(node as u64 + 1)
        && message.is_some_and(|message| matches!(message.body, Body::Append(_)))
}

/// Runs a round in which the replica `starving` receives heartbeats but no entries.
fn round(world: &mut World, starving: Option<usize>) {
    for node in 0..world.replicas.len() {
        world.turn(node);
        world.turn(node);
        world.tick(node);
    }
    while !world.network.is_empty() {
        if starving.is_some_and(|node| is_append_to(&world.network[0], node)) {
            world.network.swap_remove(0);
        } else {
            world.deliver(0, false);
        }
    }
}

fn replica(world: &World, node: usize) -> &Partition {
    world.replicas[node].partition.as_ref().expect("it runs")
}

/// The leader's view of each lagging replica: its number, its missing entries, and whether it is reachable.
fn lagging(world: &World) -> Vec<(u64, u64, bool)> {
    let leader = replica(world, world.leader().expect("one leads"));
    let lagging = leader.lagging_replicas();
    lagging.map(|it| (it.node.get() - 1, it.missing_entries, it.is_reachable)).collect()
}

#[test]
fn a_replica_that_stores_no_entries_is_reported() {
    let mut world = World::new(11, 3);
    (0..60).for_each(|_| world.reliable_round());
    let leader = world.leader().expect("one leads");
    let starving = (leader + 1) % 3;
    (0..5).for_each(|_| assert!(world.publish(leader, None)));
    (0..20).for_each(|_| round(&mut world, Some(starving)));
    assert!(lagging(&world).is_empty() && replica(&world, starving).is_in_sync(), "it may still catch up");
    (0..DETECTION_TICKS).for_each(|_| round(&mut world, Some(starving)));
    let found = lagging(&world);
    assert!(matches!(found[..], [(node, 1.., true)] if node == starving as u64), "{found:?}");
    assert!(!replica(&world, starving).is_in_sync(), "it reports its own lag");
    assert!(replica(&world, leader).is_in_sync() && replica(&world, 3 - leader - starving).is_in_sync());
    (0..DETECTION_TICKS).for_each(|_| round(&mut world, None));
    assert!(lagging(&world).is_empty() && replica(&world, starving).is_in_sync(), "it has caught up");
}

/// Nothing is written, so no replica is missing entries. Even so, one more failure would stop the group.
#[test]
fn a_replica_that_is_gone_is_reported_in_an_idle_group() {
    let mut world = World::new(12, 3);
    (0..60).for_each(|_| world.reliable_round());
    let gone = (world.leader().expect("one leads") + 1) % 3;
    world.crash(gone);
    (0..DETECTION_TICKS).for_each(|_| round(&mut world, None));
    assert_eq!(lagging(&world), [(gone as u64, 0, false)]);
}

#[test]
fn a_leader_that_cannot_commit_is_not_in_sync() {
    let mut world = World::new(13, 2);
    (0..60).for_each(|_| world.reliable_round());
    let leader = world.leader().expect("one leads");
    assert!(world.publish(leader, None));
    (0..DETECTION_TICKS).for_each(|_| round(&mut world, Some(1 - leader)));
    assert!(world.clients.done.is_empty() && !replica(&world, leader).is_in_sync());
    (0..20).for_each(|_| round(&mut world, None));
    assert!(replica(&world, leader).is_in_sync() && world.clients.done.len() == 1);
}
