//! Corrupt snapshots, full or failing disks, and rollbacks.

use std::path::PathBuf;

use tidemill_core::exit::ExitCode;
use tidemill_core::io::sim::{Fault, SimDisk};
use tidemill_core::random::Random;

use super::node::{IDENTITY, Node, Recording, Setup, directory};
use crate::snapshot::LoadAhead;
use crate::snapshot::read::{load, verify};

/// Returns a disk after a complete run that took at least two snapshots, and the setup of that run.
fn completed_run(seed: u64, input: &Recording) -> (SimDisk, Setup) {
    let mut random = Random::new(seed);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 25_000;
    let disk = SimDisk::new(random.next_u64());
    let mut node = Node::open(&disk, &setup, input).expect("an empty disk");
    assert!(node.run_until(&mut random, input.len()), "nothing crashes");
    assert!(node.snapshots.status().taken_count >= 2, "{:?}", node.snapshots.status());
    (disk, setup)
}

/// The snapshot files on a disk, oldest first.
fn snapshots(disk: &SimDisk) -> Vec<PathBuf> {
    disk.paths().into_iter().filter(|path| path.starts_with(directory())).collect()
}

fn index_of(path: &std::path::Path) -> u64 {
    let name = path.file_stem().expect("a name").to_string_lossy();
    u64::from_str_radix(&name, 16).expect("an index")
}

#[test]
fn a_restart_replays_only_the_log_after_the_newest_snapshot() {
    for seed in 1..=4 {
        let input = Recording::new(20 + seed, 150);
        let (disk, setup) = completed_run(seed, &input);
        let newest = index_of(&snapshots(&disk)[1]);
        let node = Node::open(&disk, &setup, &input).expect("nothing is corrupt");
        assert_eq!(node.replayed, input.len() - newest);
        assert_eq!(
            node.snapshots.store().newest().expect("loaded").configuration,
            super::node::configuration()
        );
        assert!(node.snapshots.covered().expect("two are kept").index < newest);
        node.check();
    }
}

#[test]
fn a_preloaded_snapshot_is_used_only_once() {
    let input = Recording::new(29, 150);
    let (disk, setup) = completed_run(2, &input);
    let [older, newest] = snapshots(&disk).try_into().expect("two are kept");
    setup.settings.load_ahead(&*disk.files());
    // The first startup uses the preloaded state, so only the second one notices this.
    disk.corrupt(&newest, 70, 1);
    for used in [newest, older] {
        let node = Node::open(&disk, &setup, &input).expect("one of them is good");
        assert_eq!(node.replayed, input.len() - index_of(&used));
        node.check();
    }
}

#[test]
fn frequent_restarts_leave_a_short_log() {
    let input = Recording::new(30, 60);
    let mut random = Random::new(1);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 100_000;
    let disk = SimDisk::new(1);
    for until in 1..=input.len() {
        let mut node = Node::open(&disk, &setup, &input).expect("nothing is corrupt");
        assert!(node.run_until(&mut random, until), "nothing crashes");
        let segment_count = node.journal.handle().segment_bytes() / setup.options.segment_bytes_max;
        assert!(segment_count <= 10, "{segment_count} segments after {until} starts");
    }
}

#[test]
fn a_damaged_newest_one_gives_way_to_the_one_before() {
    let input = Recording::new(31, 150);
    let mut random = Random::new(31);
    for _ in 0..25 {
        let (disk, setup) = completed_run(7, &input);
        let [older, newest] = snapshots(&disk).try_into().expect("two are kept");
        let length = disk.content(&newest).expect("the file exists").len() as u64;
        let at = match random.below(3) {
            0 => random.below(4096),
            1 => length - 1 - random.below(4096),
            _ => random.below(length),
        };
        // Padding is not covered by a checksum, so choose a byte within a block.
        let bytes = disk.content(&newest).expect("the file exists");
        let at = (0..=at as usize).rev().find(|at| bytes[*at] != 0).expect("a block starts the file");
        disk.corrupt(&newest, at, 1 << random.below(8));
        assert!(verify(&*disk.files(), &newest, IDENTITY, index_of(&newest), false).is_err(), "byte {at}");
        let mut node = Node::open(&disk, &setup, &input).expect("the older one is good");
        assert_eq!(node.replayed, input.len() - index_of(&older));
        assert_eq!(snapshots(&disk), [older], "the corrupt snapshot is deleted");
        node.snapshots.request();
        assert!(node.run_until(&mut random, input.len()));
        node.check();
    }
}

#[test]
fn both_damaged_is_told_unless_the_log_is_whole() {
    let input = Recording::new(33, 150);
    for is_compacted in [true, false] {
        let mut random = Random::new(3);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = 25_000;
        setup.settings.retention_bytes = if is_compacted { 0 } else { u64::MAX };
        let disk = SimDisk::new(9);
        let mut node = Node::open(&disk, &setup, &input).expect("an empty disk");
        assert!(node.run_until(&mut random, input.len()));
        assert_eq!(node.journal.first_index().get() > 1, is_compacted);
        for path in snapshots(&disk) {
            disk.corrupt(&path, 70, 1);
        }
        match Node::open(&disk, &setup, &input) {
            Ok(node) => {
                assert!(!is_compacted);
                assert_eq!(node.replayed, input.len());
            }
            Err(fatal) => {
                assert!(is_compacted, "{fatal}");
                assert_eq!(fatal.code, ExitCode::Damage);
                assert!(fatal.reason.contains("because it starts at entry"), "{fatal}");
                assert_eq!(snapshots(&disk).len(), 2, "nothing was removed");
            }
        }
    }
}

#[test]
fn a_full_or_failing_disk_fails_only_the_snapshot() {
    let input = Recording::new(35, 150);
    for seed in 0..24 {
        let mut random = Random::new(seed);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = u64::MAX;
        let disk = SimDisk::new(seed);
        let mut node = Node::open(&disk, &setup, &input).expect("an empty disk");
        assert!(node.run_until(&mut random, input.len() / 2));
        (0..100).for_each(|_| assert!(node.turn(), "the next segment is prepared"));
        node.snapshots.request();
        let errno = [28, 5][seed as usize % 2];
        // No other I/O is in flight, so the next operations belong to the snapshot.
        disk.inject(disk.index() + seed / 2, Fault::Error(errno));
        (0..200).for_each(|_| assert!(node.turn(), "seed {seed}"));
        let status = *node.snapshots.status();
        assert_eq!(status.taken_count + status.failed_count, 1, "seed {seed}: {status:?}");
        assert_eq!(snapshots(&disk).len() as u64, status.taken_count, "seed {seed}");
        assert!(node.run_until(&mut random, input.len()), "the partition continues");
        node.check();
    }
}

#[test]
fn rolling_back_the_entry_of_a_snapshot_aborts_it() {
    let input = Recording::new(37, 120);
    for turns in 0..30 {
        let mut random = Random::new(turns);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = u64::MAX;
        let disk = SimDisk::new(turns);
        let mut node = Node::open(&disk, &setup, &input).expect("an empty disk");
        assert!(node.run_until(&mut random, 100));
        // Apply uncommitted entries and roll them back later, like a leader that steps down.
        let committed = node.committed;
        for index in 101..=110 {
            let (bytes, _) = &input.entries[index - 1];
            node.engine.apply(index as u64, bytes).expect("own records");
        }
        let ahead = tidemill_journal::LogPosition {
            index: 110,
            chain: Some(1),
            term: 1,
            next_position: node.engine.next_position(),
        };
        node.snapshots.request();
        for _ in 0..=turns {
            let now_ns = disk.now_ns();
            let point = crate::snapshot::SnapshotPoint {
                log_position: Some(ahead),
                committed,
                configuration: &|_: &mut Vec<u8>| {},
                is_copying: false,
            };
            node.snapshots.drive(
                &mut node.io,
                &mut node.engine,
                &mut node.journal,
                &mut node.spill_files,
                point,
                now_ns,
            );
            let mut completions = Vec::new();
            let wait = std::time::Duration::from_micros(500);
            tidemill_core::io::Io::wait(&mut node.io, Some(wait), &mut completions).expect("no crash");
            for completion in completions {
                match node.snapshots.owns(completion.token) {
                    true => node.snapshots.on_completion(&mut node.engine, completion, disk.now_ns()),
                    false => drop(node.journal.on_completion(&mut node.io, completion).expect("no fault")),
                }
            }
        }
        assert!(node.snapshots.is_taking(), "it cannot finish before the commit");
        node.engine.undo_after(committed);
        assert_eq!(node.engine.digest(), input.digests[100]);
        assert!(node.run_until(&mut random, input.len()));
        let found = snapshots(&disk);
        assert!(found.iter().all(|path| index_of(path) != 110 || node.snapshots.status().taken_count == 1));
        assert!(node.snapshots.status().failed_count >= 1);
        node.check();
        drop(node);
        Node::open(&disk, &setup, &input).expect("a good snapshot or none").check();
    }
}

/// Loading a randomly mutated file returns an error or the correct state, and never panics.
#[test]
fn mutated_files_fail_to_load_or_load_correctly() {
    let input = Recording::new(39, 150);
    let (disk, _) = completed_run(5, &input);
    let path = snapshots(&disk).pop().expect("kept");
    let index = index_of(&path);
    let good = disk.content(&path).expect("the file exists");
    let mut random = Random::new(1);
    let mut refused = 0;
    for _ in 0..400 {
        let mut bytes = good.clone();
        for _ in 0..1 + random.below(3) {
            let at = random.below(bytes.len() as u64) as usize;
            match random.below(6) {
                0 => bytes.truncate(at),
                1 => bytes[at] = random.next_u64() as u8,
                2 => bytes.extend_from_within(at..),
                3 => drop(bytes.drain(at..(at + random.below(9000) as usize).min(bytes.len()))),
                4 => bytes[at..].fill(0),
                _ => {
                    let page = at / 4096 * 4096;
                    let field = [4, 16, 28, 32, 40, 48, 56, 64][random.below(8) as usize];
                    if page + field + 4 <= bytes.len() {
                        bytes[page + field..][..4].copy_from_slice(&(random.next_u64() as u32).to_le_bytes());
                    }
                }
            }
            if bytes.is_empty() {
                bytes.push(0);
            }
        }
        let target = SimDisk::new(1);
        let files = target.files();
        let cold = crate::SpillSettings::for_readers(&path, usize::MAX);
        let options = tidemill_core::io::OpenOptions { write: true, create: true, ..Default::default() };
        let file = files.open(&path, options).expect("an empty disk");
        files.write_at(&file, 0, &bytes).expect("the disk has space");
        let verified = verify(&*files, &path, IDENTITY, index, false).is_ok();
        let loaded = load(&*files, &path, IDENTITY, index, (&LoadAhead::default(), &cold));
        assert_eq!(verified, loaded.is_ok(), "verification and loading agree");
        refused += u32::from(!verified);
        if let Ok((meta, loaded)) = loaded {
            let digest = tidemill_engine::table::Registry::digest(&*loaded.state);
            assert_eq!((meta.index, digest), (index, input.digests[index as usize]));
        }
    }
    assert!(refused > 200, "{refused} of 400 were refused");
}
