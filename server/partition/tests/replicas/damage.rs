//! Damaged logs: the other replicas repair what one disk has lost, wherever it was. Meanwhile no election loses an
//! acknowledged entry. In a group of one the start fails and names the damage.

use std::path::{Path, PathBuf};

use tidemill_core::io::Token;
use tidemill_core::io::sim::{FaultRates, SimDisk, SimRandom};
use tidemill_journal::{Identity, Journal, Options};
use tidemill_partition::Partition;

use super::snapshots::{COURSE, compact_past, installed_count};
use super::world::{QUIET, World};
use super::{assert_ends, chaos, check_acknowledged, seeds};

impl World {
    /// Flips a bit in the content of the last block that a replica wrote; `false` when there is none.
    pub fn damage_last_block(&mut self, node: usize) -> bool {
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

/// A block as it lies on a disk.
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

/// A flipped bit, a lost write, a misdirected one, a broken header.
pub fn damage(disk: &SimDisk, block: &Block, kind: u64, other: &Block) {
    match kind {
        0 => disk.corrupt(&block.path, block.offset + 96 + 70, 8),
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

/// What a start that repairs nothing says of the journal.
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

/// A group with some log, several segments of it, whose replicas are all down.
fn lived(seed: u64) -> World {
    let mut world = chaos(seed, 300, false);
    for _ in 0..120 {
        for _ in 0..4 {
            if let Some(leader) = world.leader() {
                world.publish(leader, None);
            }
        }
        world.calm_round();
    }
    check_acknowledged(&mut world);
    crash_all(&mut world);
    world
}

/// Changes of the group may be among the entries. A replica that did not know them could lead with votes that no longer
/// count.
#[test]
fn what_was_committed_is_known_before_damaged_entries_are_back() {
    let mut world = lived(26_000);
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
        let mut world = lived(seed);
        let mut chance = SimRandom::new(seed);
        let node = (seed % 3) as usize;
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        assert!(all.len() > 5, "{} blocks", all.len());
        // Not the last ones: those may be a torn tail.
        let count = 1 + chance.below(5);
        for _ in 0..count {
            let at = chance.below(all.len() as u64 - 3) as usize;
            let other = all[chance.below(all.len() as u64) as usize].clone();
            damage(&disk, &all[at], chance.below(4), &other);
        }
        let found = inspect(&disk).expect_err("there is damage");
        assert!(found.contains("entries "), "{found}");
        // Some come back while the group has no one else to lead it with.
        let absent = (seed % 2 == 0).then_some((node + 1) % 3);
        for other in (0..3).filter(|other| Some(*other) != absent) {
            world.start(other);
        }
        assert!(partition(&world, node).damage_count() > 0, "{found}");
        // An entry takes a round trip.
        for _ in 0..3000 {
            if partition(&world, node).damage_count() == 0 {
                break;
            }
            world.calm_round();
            let leads = world.leader() == Some(node);
            assert!(
                !leads || partition(&world, node).damage_count() == 0,
                "who misses entries does not lead"
            );
        }
        assert_eq!(partition(&world, node).damage_count(), 0, "{:?}", world.describe());
        check_acknowledged(&mut world);
        assert_eq!(inspect(&disk).map(|_| ()), Ok(()), "the log is whole on the disk as well");
        // And it holds what it should: alone with another one it serves everything.
        world.crash((node + 1) % 3);
        world.crash(node);
        world.start(node);
        (0..200).for_each(|_| world.calm_round());
        check_acknowledged(&mut world);
    });
}

#[test]
fn disjoint_damage_in_all_logs_is_repaired() {
    seeds(21_000, 16, |seed| {
        let mut world = lived(seed);
        let mut chance = SimRandom::new(seed);
        let mut hit: Vec<(u64, u64)> = Vec::new();
        let mut damaged = 0;
        for node in 0..3 {
            let disk = world.replicas[node].disk.clone();
            let all = blocks(&disk);
            for _ in 0..6 {
                let block = &all[chance.below(all.len() as u64 - 3) as usize];
                // The same block twice on one disk would be intact again.
                let is_free = |range: &(u64, u64)| range.1 < block.indices.0 || block.indices.1 < range.0;
                if hit.iter().all(is_free) {
                    hit.push(block.indices);
                    damage(&disk, block, chance.below(2), block);
                    damaged += 1;
                }
            }
        }
        assert!(damaged >= 3);
        (0..3).for_each(|node| world.start(node));
        for _ in 0..3000 {
            if (0..3).all(|node| partition(&world, node).damage_count() == 0) {
                break;
            }
            world.calm_round();
        }
        check_acknowledged(&mut world);
        for node in 0..3 {
            assert_eq!(partition(&world, node).damage_count(), 0);
            assert_eq!(inspect(&world.replicas[node].disk).map(|_| ()), Ok(()), "replica {node}");
        }
    });
}

#[test]
fn a_broken_segment_header_is_repaired() {
    seeds(22_000, 8, |seed| {
        let mut world = lived(seed);
        let node = (seed % 3) as usize;
        let disk = world.replicas[node].disk.clone();
        let mut paths: Vec<PathBuf> = blocks(&disk).into_iter().map(|block| block.path).collect();
        paths.dedup();
        assert!(paths.len() > 2, "several segments");
        disk.corrupt(&paths[1 + seed as usize % (paths.len() - 2)], 50, 1);
        inspect(&disk).expect_err("there is damage");
        (0..3).for_each(|node| world.start(node));
        check_acknowledged(&mut world);
        assert_eq!(partition(&world, node).damage_count(), 0);
        assert_eq!(inspect(&disk).map(|_| ()), Ok(()));
    });
}

/// The last blocks of a log are damaged. What is left does not show whether they were acknowledged.
#[test]
fn a_damaged_end_is_suspect_and_comes_back() {
    seeds(23_000, 16, |seed| {
        let mut world = lived(seed);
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

/// A crash at any operation of the repair leaves the damaged file or the whole one.
#[test]
fn a_crash_in_a_repair_is_repaired_again() {
    for after in 0..14 {
        seeds(24_000 + after, 1, |seed| {
            let mut world = lived(24_000);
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
                world.calm_round();
            }
            world.crash(0);
            world.start(0);
            check_acknowledged(&mut world);
            assert_eq!(partition(&world, 0).damage_count(), 0);
            assert_eq!(inspect(&disk).map(|_| ()), Ok(()));
        });
    }
}

/// The others have cut their logs behind snapshots: none can give the entries back, though this replica does not lag.
/// It gets a snapshot and keeps its log behind it.
#[test]
fn damage_that_no_replica_can_repair_is_replaced_by_a_snapshot() {
    seeds(25_000, 12, |seed| {
        let node = 1 + seed as usize % 2;
        let mut world = World::with(seed, 3, COURSE);
        let restart = |world: &mut World| {
            world.course = QUIET;
            world.start(node);
            world.course = COURSE;
        };
        world.crash(node);
        restart(&mut world);
        compact_past(&mut world, node, 40);
        world.heal();
        let last = partition(&world, node).journal().last_index();
        world.crash(node);
        let disk = world.replicas[node].disk.clone();
        let all = blocks(&disk);
        let at = all.iter().position(|block| block.indices.1 >= 20).expect("its log is whole");
        assert!(all[at].indices.1 <= 40, "{:?}", all[at].indices);
        damage(&disk, &all[at], seed % 2, &all[at]);
        restart(&mut world);
        assert_eq!(partition(&world, node).damage_count(), 1);
        for round in 0..600 {
            if partition(&world, node).damage_count() == 0 {
                break;
            }
            if let Some(leader) = world.leader().filter(|_| round % 3 == 0) {
                assert_ne!(leader, node, "who misses entries does not lead");
                world.publish(leader, None);
            }
            world.calm_round();
            assert!(partition(&world, node).journal().last_index() >= last, "it counts for what it has");
        }
        assert_eq!(partition(&world, node).damage_count(), 0, "{:?}", world.describe());
        assert_eq!(installed_count(&world, node), 1);
        check_acknowledged(&mut world);
        // It holds everything, also after a start, and may lead.
        world.crash(node);
        restart(&mut world);
        assert_eq!(partition(&world, node).damage_count(), 0);
        world.crash(0);
        (0..200).for_each(|_| world.calm_round());
        assert!(world.leader().is_some(), "{:?}", world.describe());
        check_acknowledged(&mut world);
    });
}

/// No other replica has the entries: the start fails, names the range and changes nothing.
#[test]
fn alone_damage_ends_the_start() {
    let mut world = World::new(5, 1);
    for _ in 0..100 {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        world.calm_round();
    }
    world.crash(0);
    let disk = world.replicas[0].disk.clone();
    let all = blocks(&disk);
    let block = &all[all.len() / 2];
    damage(&disk, block, 0, block);
    let fatal = world.try_start(0).expect_err("it is damaged");
    assert_eq!(fatal.code, tidemill_core::exit::ExitCode::Damage);
    let (first, last) = block.indices;
    assert!(fatal.reason.contains(&format!("entries {first}..={last}")), "{fatal}");
    assert_eq!(blocks(&disk).len(), all.len(), "nothing was changed");
}

/// A disk that cannot be read while a replica applies from it has failed; nothing says that the log on it is damaged,
/// and the next start finds it whole.
#[test]
fn a_failing_read_is_not_told_as_damage() {
    let mut world = lived(25_000);
    (0..3).for_each(|node| world.start(node));
    let waits = |node: &usize| {
        let partition = partition(&world, *node);
        partition.applied_index() < partition.journal().last_index().get()
    };
    let node = (0..3).find(waits).expect("a start does not know of all that was committed");
    let disk = world.replicas[node].disk.clone();
    disk.set_rates(FaultRates { read_error: 1_000_000, ..FaultRates::default() });
    assert_ends(&mut world, node, tidemill_core::exit::ExitCode::IoFailure);
    disk.set_rates(FaultRates::default());
    assert_eq!(inspect(&disk).map(|_| ()), Ok(()), "the log is whole");
    world.start(node);
    assert_eq!(partition(&world, node).damage_count(), 0);
    check_acknowledged(&mut world);
}
