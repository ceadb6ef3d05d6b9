//! Snapshot transfers to replicas that are behind the leader's log, with loss, crashes, corruption and leader changes.

use tidemill_core::random::Random;
use tidemill_partition::{Partition, ReplicaFrame};
use tidemill_raft::message::codec::{FRAME_HEADER_BYTES, decode};
use tidemill_raft::message::{Body, SnapshotChunk};

use super::world::{NO_SNAPSHOTS, Packet, Profile, World};
use super::{check_acknowledged, seeds};

pub const WITH_SNAPSHOTS: Profile = Profile { log_bytes: 24_000, chunk_bytes: 3000, ..NO_SNAPSHOTS };

fn chunk_of(packet: &Packet) -> Option<SnapshotChunk> {
    if packet.kind != ReplicaFrame::Consensus {
        return None;
    }
    match decode(&packet.bytes[..FRAME_HEADER_BYTES]).ok()?.message.body {
        Body::Snapshot(chunk) => Some(chunk),
        _ => None,
    }
}

pub fn partition(world: &World, node: usize) -> &Partition {
    world.replicas[node].partition.as_ref().expect("it runs")
}

pub fn installed_count(world: &World, node: usize) -> u64 {
    partition(world, node).snapshot_status().installed_count
}

/// Publishes up to four messages. Some may be refused because of backpressure.
fn publish_some(world: &mut World, leader: usize) {
    for _ in 0..4 {
        world.publish(leader, None);
    }
}

/// Publishes until all running replicas except `node` have compacted their logs past entry `index`.
pub fn compact_past(world: &mut World, node: usize, index: u64) {
    let is_compacted = |world: &World, at: usize| {
        let partition = world.replicas[at].partition.as_ref();
        partition.is_none_or(|partition| partition.journal().first_index().get() > index + 1)
    };
    for _ in 0..3000 {
        if (0..world.replicas.len()).all(|at| at == node || is_compacted(world, at)) {
            return;
        }
        if let Some(leader) = world.leader() {
            publish_some(world, leader);
        }
        world.reliable_round();
    }
    panic!("the logs are not compacted: {:?}", world.describe());
}

/// A group of three and one of its replicas, which is down. The others have compacted the entries that it needs next.
fn left_behind(seed: u64) -> (World, usize) {
    let node = 1 + seed as usize % 2;
    let mut world = World::with(seed, 3, WITH_SNAPSHOTS);
    (0..60).for_each(|_| world.reliable_round());
    world.publish(world.leader().expect("one leads"), None);
    world.heal();
    let last = partition(&world, node).journal().last_index().get();
    world.crash(node);
    compact_past(&mut world, node, last);
    (world, node)
}

/// Starts `node`, delivers `more` chunks, and runs until the next is in flight. Returns false if none is left.
fn until_chunk(world: &mut World, node: usize, more: u64) -> bool {
    if world.replicas[node].partition.is_none() {
        world.start(node);
    }
    let mut seen = 0;
    for _ in 0..6000 {
        for other in 0..3 {
            world.turn(other);
            world.tick(other);
        }
        if let Some(at) = world.network.iter().position(|packet| chunk_of(packet).is_some()) {
            seen += 1;
            if seen > more {
                return true;
            }
            world.deliver(at, false);
        }
        while let Some(at) = world.network.iter().position(|packet| chunk_of(packet).is_none()) {
            world.deliver(at, false);
        }
        if installed_count(world, node) > 0 {
            return false;
        }
    }
    panic!("no snapshot is sent: {:?}", world.describe());
}

/// Checks that all replicas have the same applied index and the same digest.
fn check_equal(world: &mut World) {
    world.heal();
    let states: Vec<(u64, u64)> = (0..3)
        .map(|node| {
            let partition = world.replicas[node].partition.as_mut().expect("it runs");
            (partition.applied_index(), partition.engine_mut().digest())
        })
        .collect();
    assert!(states.windows(2).all(|pair| pair[0] == pair[1]), "{states:?}");
}

/// The group can commit entries that a slow disk has not stored yet. A snapshot of them must wait for the log.
#[test]
fn a_snapshot_is_never_ahead_of_the_log() {
    let mut ahead_count = 0;
    for seed in 900..902 {
        let mut world = World::with(seed, 3, WITH_SNAPSHOTS);
        for round in 0..240 {
            // Occasionally, operations take a hundred times as long.
            let (from, to) = if round % 30 == 0 { (4_000_000, 6_000_000) } else { (20_000, 60_000) };
            world.replicas.iter().for_each(|replica| replica.disk.set_latency_ns(from, to));
            if let Some(leader) = world.leader() {
                publish_some(&mut world, leader);
            }
            world.reliable_round();
            for node in 0..3 {
                let partition = partition(&world, node);
                let (newest, durable) =
                    (partition.snapshot_status().newest_index, partition.journal().durable_index().get());
                assert!(
                    newest <= durable,
                    "seed {seed}: a snapshot of entry {newest}, a log up to {durable}"
                );
                ahead_count += u64::from(partition.committed_index() > durable);
            }
        }
        check_acknowledged(&mut world);
    }
    assert!(ahead_count > 10, "disks lag behind the commit index: {ahead_count}");
}

#[test]
fn digests_are_equal_after_a_snapshot() {
    seeds(100, 12, |seed| {
        let (mut world, node) = left_behind(seed);
        world.start(node);
        check_equal(&mut world);
        assert_eq!(installed_count(&world, node), 1);
        let first = partition(&world, node).journal().first_index().get();
        assert!(first > 2, "its log starts after the snapshot, at {first}");
        check_acknowledged(&mut world);
        // The replica can restart from the snapshot, and can form a quorum with the other follower.
        world.crash(node);
        world.start(node);
        check_equal(&mut world);
        let leader = world.leader().expect("one leads");
        let other = (0..3).find(|other| *other != node && *other != leader).expect("three");
        world.crash(leader);
        (0..200).for_each(|_| world.reliable_round());
        assert!(world.leader().is_some_and(|next| next == node || next == other));
        check_acknowledged(&mut world);
        check_equal(&mut world);
    });
}

#[test]
fn a_crash_in_a_transfer_leaves_the_old_state_or_the_new_one() {
    for seed in 200..224 {
        seeds(seed, 1, |seed| {
            let (mut world, node) = left_behind(seed);
            let mut random = Random::new(seed);
            // Crash either between chunks, or while the snapshot is being written, verified and installed.
            if until_chunk(&mut world, node, random.below(60)) {
                (0..random.below(4)).for_each(|_| world.turn(node));
            } else {
                (0..random.below(3)).for_each(|_| world.turn(node));
            }
            world.crash(node);
            world.start(node);
            check_equal(&mut world);
            check_acknowledged(&mut world);
        });
    }
}

#[test]
fn crashes_at_every_operation_of_a_receiver() {
    for after in 0..24 {
        seeds(300 + after, 1, |seed| {
            let (mut world, node) = left_behind(304);
            world.start(node);
            let disk = world.replicas[node].disk.clone();
            let at = disk.index() + 3 * (seed - 300);
            for _ in 0..4000 {
                if disk.index() >= at && installed_count(&world, node) == 0 {
                    break;
                }
                world.reliable_round();
                if installed_count(&world, node) > 0 {
                    break;
                }
            }
            world.crash(node);
            world.start(node);
            check_equal(&mut world);
            check_acknowledged(&mut world);
        });
    }
}

#[test]
fn a_damaged_piece_is_refused_and_the_snapshot_comes_again() {
    seeds(400, 12, |seed| {
        let (mut world, node) = left_behind(seed);
        let mut random = Random::new(seed);
        assert!(until_chunk(&mut world, node, random.below(8)), "there are more chunks than that");
        let at = world.network.iter().position(|packet| chunk_of(packet).is_some()).expect("checked above");
        let bytes = &mut world.network[at].bytes;
        let content = bytes.len() - FRAME_HEADER_BYTES;
        // Avoid the padding, which is not covered by a checksum.
        let offset = (0..content)
            .map(|_| FRAME_HEADER_BYTES + random.below(content as u64) as usize)
            .find(|offset| bytes[*offset] != 0);
        bytes[offset.unwrap_or(FRAME_HEADER_BYTES)] ^= 1 << random.below(8);
        world.deliver(at, false);
        check_equal(&mut world);
        assert_eq!(installed_count(&world, node), 1);
        let status = *partition(&world, node).snapshot_status();
        assert!(status.failed_count <= 1, "{status:?}");
        check_acknowledged(&mut world);
    });
}

#[test]
fn a_new_leader_sends_its_own_snapshot() {
    seeds(500, 12, |seed| {
        let (mut world, node) = left_behind(seed);
        assert!(until_chunk(&mut world, node, seed % 10), "there are more chunks than that");
        let leader = world.leader().expect("one leads");
        world.isolated = Some(leader);
        for _ in 0..200 {
            world.reliable_round();
        }
        let next = world.leader().expect("the other two elect one");
        assert!(next != leader, "{:?}", world.describe());
        check_equal(&mut world);
        check_acknowledged(&mut world);
    });
}

#[test]
fn a_leader_that_takes_more_snapshots_keeps_what_it_sends() {
    seeds(600, 8, |seed| {
        let (mut world, node) = left_behind(seed);
        assert!(until_chunk(&mut world, node, 2), "there are more chunks than that");
        let leader = world.leader().expect("one leads");
        let sent =
            chunk_of(world.network.iter().find(|packet| chunk_of(packet).is_some()).expect("checked above"));
        let sent = sent.expect("a chunk").last_included.index.get();
        // Take at least two newer snapshots, so that the one that is being sent is no longer retained.
        let before = partition(&world, leader).snapshot_status().taken_count;
        for _ in 0..2000 {
            publish_some(&mut world, leader);
            // Advance the clock without a tick, so that only the disk makes progress.
            world.now_ns += 1_000_000;
            // The receiver gets no chunks, and its timeouts do not expire.
            for other in 0..3 {
                world.turn(other);
                world.turn(other);
            }
            while let Some(at) = world.network.iter().position(|packet| chunk_of(packet).is_none()) {
                world.deliver(at, false);
            }
            if partition(&world, leader).snapshot_status().taken_count >= before + 3 {
                break;
            }
        }
        assert!(partition(&world, leader).snapshot_status().taken_count >= before + 3);
        assert!(
            partition(&world, leader).journal().first_index().get() <= sent + 1,
            "the log after the snapshot is retained"
        );
        check_equal(&mut world);
        assert_eq!(installed_count(&world, node), 1, "only the first snapshot is installed");
        let leader = world.leader().expect("one leads");
        compact_past(&mut world, node, sent);
        assert!(partition(&world, leader).journal().first_index().get() > sent + 1);
        check_acknowledged(&mut world);
    });
}

/// The leader's snapshot is corrupted at rest. The leader detects this and sends a new snapshot instead.
#[test]
fn a_damaged_file_is_not_sent_for_ever() {
    seeds(700, 6, |seed| {
        let (mut world, node) = left_behind(seed);
        // Wait until no snapshot is being taken.
        (0..100).for_each(|_| world.reliable_round());
        let leader = world.leader().expect("one leads");
        let disk = world.replicas[leader].disk.clone();
        let is_snapshot =
            |path: &std::path::PathBuf| path.extension().is_some_and(|extension| extension == "snapshot");
        let newest = disk.paths().into_iter().filter(is_snapshot).max().expect("it has some");
        // Avoid the padding, which is not covered by a checksum.
        let bytes = disk.content(&newest).expect("the file exists");
        let offset = (0..bytes.len() / 2).rev().find(|offset| bytes[*offset] != 0).expect("a header");
        disk.corrupt(&newest, offset, 1);
        world.start(node);
        check_equal(&mut world);
        assert_eq!(installed_count(&world, node), 1);
        // A new snapshot of the same entry may have the same name.
        let damaged = [&bytes[..offset], &[bytes[offset] ^ 1], &bytes[offset + 1..]].concat();
        assert!(disk.content(&newest).is_none_or(|content| content != damaged), "the corrupt file is gone");
        check_acknowledged(&mut world);
    });
}

#[test]
fn losses_and_crashes_while_snapshots_are_taken_and_sent() {
    seeds(800, super::seed_count(), |seed| {
        let mut world = super::chaos_in(World::with(seed, 3, WITH_SNAPSHOTS), seed, 2500, seed % 2 == 0);
        check_acknowledged(&mut world);
        check_equal(&mut world);
    });
}
