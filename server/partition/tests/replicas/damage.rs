//! Corrupt logs. The other replicas repair corruption anywhere in a log, and no election in the meantime loses an
//! acknowledged entry. In a single-replica group, startup fails and reports the corrupt range.

use std::path::{Path, PathBuf};

use tidemill_core::exit::ExitCode;
use tidemill_core::io::Token;
use tidemill_core::io::sim::{FaultRates, SimDisk};
use tidemill_core::random::Random;
use tidemill_journal::{Identity, Journal, Options};
use tidemill_partition::Partition;
use tidemill_record::frame::encoded;
use tidemill_record::value::{DeploymentResource, DeploymentValue, ProcessMetadata};
use tidemill_record::{DeploymentIntent, ListBuffer, ValueType, compose_key};

use super::snapshots::{WITH_SNAPSHOTS, compact_past, installed_count};
use super::world::{NO_SNAPSHOTS, World};
use super::{assert_exits, chaos, check_acknowledged, seeds};

impl World {
    /// Flips a bit in the payload of the last block that a replica wrote. Returns false if there is none.
    pub fn corrupt_last_block(&mut self, node: usize) -> bool {
        let disk = &self.replicas[node].disk;
        let mut last = None;
        for path in disk.paths() {
            let content = disk.content(&path).expect("a file");
            if path.extension().is_none_or(|extension| extension != "segment") {
                continue;
            }
            for offset in (4096..content.len()).step_by(4096) {
                let block = &content[offset..];
                let generation = u64::from_le_bytes(block[16..24].try_into().expect("eight bytes"));
                let own = u64::from_le_bytes(content[32..40].try_into().expect("eight bytes"));
                if block.starts_with(b"TMBK") && generation == own {
                    let index = u64::from_le_bytes(block[48..56].try_into().expect("eight bytes"));
                    last = last.max(Some((index, path.clone(), offset)));
                }
            }
        }
        let Some((_, path, offset)) = last else { return false };
        disk.corrupt(&path, offset + 96 + 20, 4);
        true
    }
}

/// The location and the index range of a journal block.
#[derive(Clone)]
pub struct Block {
    path: PathBuf,
    pub offset: usize,
    length: usize,
    pub indices: (u64, u64),
}

fn word(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The blocks of a replica's journal, in the order of its files.
pub fn blocks(disk: &SimDisk) -> Vec<Block> {
    let mut blocks = Vec::new();
    for path in disk.paths() {
        if path.extension().is_none_or(|extension| extension != "segment") {
            continue;
        }
        let content = disk.content(&path).expect("a file");
        let mut offset = 4096;
        while offset + 4096 <= content.len() {
            let head = &content[offset..];
            if &head[..4] != b"TMBK" || word(head, 24) != offset as u64 {
                offset += 4096;
                continue;
            }
            let length = word(head, 32) as u32 as usize;
            let indices = (word(head, 40), word(head, 48));
            blocks.push(Block { path: path.clone(), offset, length, indices });
            offset += length;
        }
    }
    blocks
}

fn overwrite(disk: &SimDisk, path: &Path, offset: usize, bytes: &[u8]) {
    let before = disk.content(path).expect("a file");
    for (at, byte) in bytes.iter().enumerate() {
        let changed = before[offset + at] ^ byte;
        if changed != 0 {
            disk.corrupt(path, offset + at, changed);
        }
    }
}

/// Corrupts a block. `kind` selects a bit flip, a lost write, a misdirected write of `other`, or a corrupt header.
pub fn damage(disk: &SimDisk, block: &Block, kind: u64, other: &Block) {
    match kind {
        0 => disk.corrupt(&block.path, block.offset + 96 + 20, 8),
        1 => overwrite(disk, &block.path, block.offset, &vec![0; block.length]),
        2 => {
            let content = disk.content(&other.path).expect("a file");
            let length = block.length.min(other.length);
            overwrite(disk, &block.path, block.offset, &content[other.offset..other.offset + length]);
        }
        _ => disk.corrupt(&block.path, block.offset + 20, 1),
    }
}

fn options() -> Options {
    let mut options = Options::new(Identity { cluster: 7, partition: 1 }, Token::new(0, 0));
    options.segment_bytes_min = 64 * 1024;
    options.segment_bytes_max = 128 * 1024;
    options.batch_bytes = 32 * 1024;
    options
}

/// Inspects the journal without repairing it. Returns its last index or the error.
fn inspect(disk: &SimDisk) -> Result<u64, String> {
    let inspected = Journal::inspect(disk.files(), Path::new("partition-1/journal"), &options());
    inspected.map(|(_, report)| report.last_index).map_err(|error| error.to_string())
}

fn partition(world: &World, node: usize) -> &Partition {
    world.replicas[node].partition.as_ref().expect("it runs")
}

fn crash_all(world: &mut World) {
    (0..world.replicas.len()).for_each(|node| world.crash(node));
}

/// A group with several log segments, whose replicas are all down.
fn stopped_group(seed: u64) -> World {
    let mut world = chaos(seed, 300, false);
    for _ in 0..150 {
        for _ in 0..4 {
            if let Some(leader) = world.leader() {
                world.publish(leader, None);
            }
        }
        world.reliable_round();
    }
    check_acknowledged(&mut world);
    crash_all(&mut world);
    world
}

/// The corrupt entries may include configuration changes. A replica that was unaware of them could be elected by an
/// obsolete majority.
#[test]
fn what_was_committed_is_known_before_damaged_entries_are_back() {
    let mut world = stopped_group(26_000);
    let disk = world.replicas[0].disk.clone();
    let all = blocks(&disk);
    damage(&disk, &all[2], 0, &all[2]);
    world.start(0);
    let partition = partition(&world, 0);
    let (applied, committed) = (partition.applied_index(), partition.committed_index());
    assert!(applied < all[2].indices.0 && committed > all[3].indices.1, "{applied} of {committed}");
}

#[test]
fn damage_in_one_log_is_repaired_by_the_others() {
    seeds(20_000, 24, |seed| {
        let mut world = stopped_group(seed);
        let mut random = Random::new(seed);
        let node = (seed % 3) as usize;
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        assert!(all.len() > 5, "{} blocks", all.len());
        // Skip the last blocks, where corruption would look like a torn write.
        let count = 1 + random.below(5);
        // A second flip, or a block that is written over itself, would leave the log intact.
        for at in std::collections::BTreeSet::from_iter(
            (0..count).map(|_| random.below(all.len() as u64 - 3) as usize),
        ) {
            let other = all[(at + 1 + random.below(all.len() as u64 - 1) as usize) % all.len()].clone();
            damage(&disk, &all[at], random.below(4), &other);
        }
        let found = inspect(&disk).expect_err("the log is corrupt");
        assert!(found.contains("entries "), "{found}");
        // With even seeds, one intact replica stays down, so a quorum needs the corrupt one.
        let absent = (seed % 2 == 0).then_some((node + 1) % 3);
        for other in (0..3).filter(|other| Some(*other) != absent) {
            world.start(other);
        }
        assert!(partition(&world, node).corrupt_range_count() > 0, "{found}");
        // Each entry needs a round trip to repair.
        for _ in 0..3000 {
            if partition(&world, node).corrupt_range_count() == 0 {
                break;
            }
            world.reliable_round();
            let leads = world.leader() == Some(node);
            assert!(
                !leads || partition(&world, node).corrupt_range_count() == 0,
                "a replica with corrupt entries must not lead"
            );
        }
        assert_eq!(partition(&world, node).corrupt_range_count(), 0, "{:?}", world.describe());
        check_acknowledged(&mut world);
        assert_eq!(inspect(&disk).map(|_| ()), Ok(()), "the log is also repaired on disk");
        // Check the repaired content by making the replica necessary for a quorum.
        world.crash((node + 1) % 3);
        world.crash(node);
        world.start(node);
        (0..200).for_each(|_| world.reliable_round());
        check_acknowledged(&mut world);
    });
}

#[test]
fn disjoint_damage_in_all_logs_is_repaired() {
    seeds(21_000, 16, |seed| {
        let mut world = stopped_group(seed);
        let mut random = Random::new(seed);
        let mut hit: Vec<(u64, u64)> = Vec::new();
        let mut damaged = 0;
        for replica in &world.replicas[..3] {
            let disk = replica.disk.clone();
            let all = blocks(&disk);
            for _ in 0..6 {
                let block = &all[random.below(all.len() as u64 - 3) as usize];
                // Corrupting the same block twice could undo the bit flip.
                let is_free = |range: &(u64, u64)| range.1 < block.indices.0 || block.indices.1 < range.0;
                if hit.iter().all(is_free) {
                    hit.push(block.indices);
                    damage(&disk, block, random.below(2), block);
                    damaged += 1;
                }
            }
        }
        assert!(damaged >= 3);
        (0..3).for_each(|node| world.start(node));
        for _ in 0..3000 {
            if (0..3).all(|node| partition(&world, node).corrupt_range_count() == 0) {
                break;
            }
            world.reliable_round();
        }
        check_acknowledged(&mut world);
        for node in 0..3 {
            assert_eq!(partition(&world, node).corrupt_range_count(), 0);
            assert_eq!(inspect(&world.replicas[node].disk).map(|_| ()), Ok(()), "replica {node}");
        }
    });
}

#[test]
fn a_broken_segment_header_is_repaired() {
    seeds(22_000, 8, |seed| {
        let mut world = stopped_group(seed);
        let node = (seed % 3) as usize;
        let disk = world.replicas[node].disk.clone();
        let mut paths: Vec<PathBuf> = blocks(&disk).into_iter().map(|block| block.path).collect();
        paths.dedup();
        assert!(paths.len() > 2, "several segments");
        disk.corrupt(&paths[1 + seed as usize % (paths.len() - 2)], 50, 1);
        inspect(&disk).expect_err("the log is corrupt");
        (0..3).for_each(|node| world.start(node));
        check_acknowledged(&mut world);
        assert_eq!(partition(&world, node).corrupt_range_count(), 0);
        assert_eq!(inspect(&disk).map(|_| ()), Ok(()));
    });
}

/// The last blocks of a log are corrupt, and the remaining log does not show whether they were acknowledged.
#[test]
fn a_corrupt_tail_is_suspect_and_is_repaired() {
    seeds(23_000, 16, |seed| {
        let mut world = stopped_group(seed);
        let node = (seed % 3) as usize;
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        for block in &all[all.len() - 2 - seed as usize % 2..] {
            damage(&disk, block, 0, block);
        }
        (0..3).for_each(|node| world.start(node));
        check_acknowledged(&mut world);
    });
}

/// A crash at any operation of the repair leaves either the corrupt file or the repaired one.
#[test]
fn a_crash_in_a_repair_is_repaired_again() {
    for after in 0..14 {
        seeds(24_000 + after, 1, |seed| {
            let mut world = stopped_group(24_000);
            let disk = world.replicas[0].disk.clone();
            let all = blocks(&disk);
            damage(&disk, &all[4], 0, &all[4]);
            damage(&disk, &all[all.len() / 2], 1, &all[5]);
            (0..3).for_each(|node| world.start(node));
            let at = disk.index() + (seed - 24_000) * 5;
            for _ in 0..2000 {
                if disk.index() >= at {
                    break;
                }
                world.reliable_round();
            }
            world.crash(0);
            world.start(0);
            check_acknowledged(&mut world);
            assert_eq!(partition(&world, 0).corrupt_range_count(), 0);
            assert_eq!(inspect(&disk).map(|_| ()), Ok(()));
        });
    }
}

/// The other replicas have compacted the corrupt entries, so they cannot repair them. Although this replica is not
/// lagging, it receives a snapshot, and it keeps its log after that snapshot.
#[test]
fn damage_that_no_replica_can_repair_is_replaced_by_a_snapshot() {
    seeds(25_000, 12, |seed| {
        let node = 1 + seed as usize % 2;
        let mut world = World::with(seed, 3, WITH_SNAPSHOTS);
        let restart = |world: &mut World| {
            world.profile = NO_SNAPSHOTS;
            world.start(node);
            world.profile = WITH_SNAPSHOTS;
        };
        world.crash(node);
        restart(&mut world);
        compact_past(&mut world, node, 40);
        world.heal();
        let last = partition(&world, node).journal().durable_index();
        world.crash(node);
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        let at = all.iter().position(|block| block.indices.1 >= 20).expect("its log is complete");
        assert!(all[at].indices.1 <= 40, "{:?}", all[at].indices);
        damage(&disk, &all[at], seed % 2, &all[at]);
        restart(&mut world);
        assert_eq!(partition(&world, node).corrupt_range_count(), 1);
        for round in 0..600 {
            if partition(&world, node).corrupt_range_count() == 0 {
                break;
            }
            if let Some(leader) = world.leader().filter(|_| round % 3 == 0) {
                assert_ne!(leader, node, "a replica with corrupt entries must not lead");
                world.publish(leader, None);
            }
            world.reliable_round();
            assert!(partition(&world, node).journal().last_index() >= last, "it keeps acknowledged entries");
        }
        assert_eq!(partition(&world, node).corrupt_range_count(), 0, "{:?}", world.describe());
        assert_eq!(installed_count(&world, node), 1);
        check_acknowledged(&mut world);
        // After a restart, the replica still has all data and is eligible to lead.
        world.crash(node);
        restart(&mut world);
        assert_eq!(partition(&world, node).corrupt_range_count(), 0);
        world.crash(0);
        (0..200).for_each(|_| world.reliable_round());
        assert!(world.leader().is_some(), "{:?}", world.describe());
        check_acknowledged(&mut world);
    });
}

/// No other replica has the entries, so startup fails, reports the range and modifies nothing.
#[test]
fn alone_damage_ends_the_start() {
    let mut world = World::new(5, 1);
    for _ in 0..100 {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        world.reliable_round();
    }
    world.crash(0);
    let disk = world.replicas[0].disk.clone();
    let all = blocks(&disk);
    let block = &all[all.len() / 2];
    damage(&disk, block, 0, block);
    let fatal = world.try_start(0).expect_err("the log is corrupt");
    assert_eq!(fatal.code, ExitCode::Damage);
    let (first, last) = block.indices;
    assert!(fatal.reason.contains(&format!("entries {first}..={last}")), "{fatal}");
    assert_eq!(blocks(&disk).len(), all.len(), "nothing was changed");
}

/// A read error while a replica applies its log is an I/O failure, not corruption. The next startup finds the log
/// intact.
#[test]
fn a_failing_read_is_not_told_as_damage() {
    let mut world = stopped_group(25_000);
    (0..3).for_each(|node| world.start(node));
    let waits = |node: &usize| {
        let partition = partition(&world, *node);
        partition.applied_index() < partition.journal().last_index().get()
    };
    let node = (0..3).find(waits).expect("the stored commit index lags");
    let disk = world.replicas[node].disk.clone();
    disk.set_rates(FaultRates { read_error: 1_000_000, ..FaultRates::default() });
    assert_exits(&mut world, node, ExitCode::IoFailure);
    disk.set_rates(FaultRates::default());
    assert_eq!(inspect(&disk).map(|_| ()), Ok(()), "the log is intact");
    world.start(node);
    assert_eq!(partition(&world, node).corrupt_range_count(), 0);
    check_acknowledged(&mut world);
}

/// Another release has accepted the model. If the command were rejected instead, that release could not repeat it.
#[test]
fn an_unreadable_model_stops_the_broker_and_leaves_the_log_unchanged() {
    let mut world = World::new(1, 1);
    world.heal();
    let (mut resources, mut processes) = (ListBuffer::default(), ListBuffer::default());
    resources.push(&DeploymentResource { resource_name: "p.bpmn", resource: b"<definitions" });
    processes.push(&ProcessMetadata {
        bpmn_process_id: "p",
        version: 1,
        process_definition_key: compose_key(2, 2),
        resource_name: "p.bpmn",
        // The MD5 of the resource.
        checksum: &0x99f1408d_4eb392f1_725c4ed2_360f75af_u128.to_be_bytes(),
        ..ProcessMetadata::default()
    });
    let (resources, processes_metadata) = (resources.as_list(), processes.as_list());
    let value = encoded(&DeploymentValue { resources, processes_metadata, ..DeploymentValue::default() });
    let last_index = |world: &World| super::cold_rows::partition(world, 0).journal().last_index();
    let before = last_index(&world);
    world.command(0, ValueType::Deployment, DeploymentIntent::Create.into(), compose_key(2, 1), &value, -1);
    assert_eq!(last_index(&world), before);
    assert_exits(&mut world, 0, ExitCode::Replay);
}
