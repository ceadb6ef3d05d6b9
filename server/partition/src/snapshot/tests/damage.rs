//! Damaged snapshots, full disks, changed bytes.

use std::path::PathBuf;

use tidemill_core::exit::ExitCode;
use tidemill_core::io::sim::{Fault, SimDisk, SimRandom};

use super::life::{Course, IDENTITY, Life, Setup, directory};
use crate::snapshot::LoadAhead;
use crate::snapshot::read::{load, prove};

/// A disk on which a whole course was lived, at least two snapshots taken; and what it was set up with.
fn lived(seed: u64, course: &Course) -> (SimDisk, Setup) {
    let mut random = SimRandom::new(seed);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 25_000;
    let disk = SimDisk::new(random.next_u64());
    let mut life = Life::open(&disk, &setup, course).expect("an empty disk");
    assert!(life.run_until(&mut random, course.len()), "nothing crashes");
    assert!(life.snapshots.status().taken_count >= 2, "{:?}", life.snapshots.status());
    (disk, setup)
}

/// Its snapshots, oldest first.
fn snapshots(disk: &SimDisk) -> Vec<PathBuf> {
    disk.paths().into_iter().filter(|path| path.starts_with(directory())).collect()
}

fn index_of(path: &std::path::Path) -> u64 {
    let name = path.file_stem().expect("a name").to_string_lossy();
    u64::from_str_radix(&name, 16).expect("an index")
}

#[test]
fn restarts_replay_only_what_is_behind_the_newest() {
    for seed in 1..=4 {
        let course = Course::new(20 + seed, 150);
        let (disk, setup) = lived(seed, &course);
        let newest = index_of(&snapshots(&disk)[1]);
        let life = Life::open(&disk, &setup, &course).expect("nothing is damaged");
        assert_eq!(life.replayed, course.len() - newest);
        assert_eq!(
            life.snapshots.store().newest().expect("loaded").configuration,
            super::life::configuration()
        );
        assert!(life.snapshots.covered().expect("two are kept").index < newest);
        life.check();
    }
}

#[test]
fn a_snapshot_that_was_loaded_ahead_is_used_by_one_start() {
    let course = Course::new(29, 150);
    let (disk, setup) = lived(2, &course);
    let [older, newest] = snapshots(&disk).try_into().expect("two are kept");
    setup.settings.load_ahead(&*disk.files());
    // The file is read no more.
    disk.corrupt(&newest, 70, 1);
    for used in [newest, older] {
        let life = Life::open(&disk, &setup, &course).expect("one of them is good");
        assert_eq!(life.replayed, course.len() - index_of(&used));
        life.check();
    }
}

#[test]
fn many_starts_with_little_to_do_leave_a_short_log() {
    let course = Course::new(30, 60);
    let mut random = SimRandom::new(1);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 100_000;
    let disk = SimDisk::new(1);
    for until in 1..=course.len() {
        let mut life = Life::open(&disk, &setup, &course).expect("nothing is damaged");
        assert!(life.run_until(&mut random, until), "nothing crashes");
        let segment_count = life.journal.handle().segment_bytes() / setup.options.segment_bytes_max;
        assert!(segment_count <= 10, "{segment_count} segments after {until} starts");
    }
}

#[test]
fn a_damaged_newest_one_gives_way_to_the_one_before() {
    let course = Course::new(31, 150);
    let mut random = SimRandom::new(31);
    for _ in 0..25 {
        let (disk, setup) = lived(7, &course);
        let [older, newest] = snapshots(&disk).try_into().expect("two are kept");
        let length = disk.content(&newest).expect("there").len() as u64;
        let at = match random.below(3) {
            0 => random.below(4096),
            1 => length - 1 - random.below(4096),
            _ => random.below(length),
        };
        // Padding is covered by nothing and holds nothing: take a byte within a block.
        let bytes = disk.content(&newest).expect("there");
        let at = (0..=at as usize).rev().find(|at| bytes[*at] != 0).expect("a block starts the file");
        disk.corrupt(&newest, at, 1 << random.below(8));
        assert!(prove(&*disk.files(), &newest, IDENTITY, index_of(&newest), false).is_err(), "byte {at}");
        let mut life = Life::open(&disk, &setup, &course).expect("the older one is good");
        assert_eq!(life.replayed, course.len() - index_of(&older));
        assert_eq!(snapshots(&disk), [older], "what is damaged and not needed goes");
        life.snapshots.request();
        assert!(life.run_until(&mut random, course.len()));
        life.check();
    }
}

#[test]
fn both_damaged_is_told_unless_the_log_is_whole() {
    let course = Course::new(33, 150);
    for is_compacted in [true, false] {
        let mut random = SimRandom::new(3);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = 25_000;
        setup.settings.retention_bytes = if is_compacted { 0 } else { u64::MAX };
        let disk = SimDisk::new(9);
        let mut life = Life::open(&disk, &setup, &course).expect("an empty disk");
        assert!(life.run_until(&mut random, course.len()));
        assert_eq!(life.journal.first_index().get() > 1, is_compacted);
        for path in snapshots(&disk) {
            disk.corrupt(&path, 70, 1);
        }
        match Life::open(&disk, &setup, &course) {
            Ok(life) => {
                assert!(!is_compacted);
                assert_eq!(life.replayed, course.len());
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
fn a_full_or_failing_disk_fails_the_snapshot_alone() {
    let course = Course::new(35, 150);
    for seed in 0..24 {
        let mut random = SimRandom::new(seed);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = u64::MAX;
        let disk = SimDisk::new(seed);
        let mut life = Life::open(&disk, &setup, &course).expect("an empty disk");
        assert!(life.run_until(&mut random, course.len() / 2));
        (0..100).for_each(|_| assert!(life.turn(), "the next segment is prepared"));
        life.snapshots.request();
        let errno = [28, 5][seed as usize % 2];
        // Nothing else is under way: the operations that follow are the snapshot's.
        disk.inject(disk.index() + seed / 2, Fault::Error(errno));
        (0..200).for_each(|_| assert!(life.turn(), "seed {seed}"));
        let status = *life.snapshots.status();
        assert_eq!(status.taken_count + status.failed_count, 1, "seed {seed}: {status:?}");
        assert_eq!(snapshots(&disk).len() as u64, status.taken_count, "seed {seed}");
        assert!(life.run_until(&mut random, course.len()), "the partition goes on");
        life.check();
    }
}

#[test]
fn taking_back_the_entry_of_a_snapshot_drops_it() {
    let course = Course::new(37, 120);
    for turns in 0..30 {
        let mut random = SimRandom::new(turns);
        let mut setup = Setup::new(&mut random);
        setup.settings.log_bytes = u64::MAX;
        let disk = SimDisk::new(turns);
        let mut life = Life::open(&disk, &setup, &course).expect("an empty disk");
        assert!(life.run_until(&mut random, 100));
        // Ahead of commit, and taken back: as a leader does that steps down.
        let committed = life.committed;
        for index in 101..=110 {
            let (bytes, _) = &course.entries[index - 1];
            life.engine.apply(index as u64, bytes).expect("own records");
        }
        let ahead = tidemill_journal::LogPosition {
            index: 110,
            chain: Some(1),
            term: 1,
            next_position: life.engine.next_position(),
        };
        life.snapshots.request();
        for _ in 0..=turns {
            let now_ns = disk.now_ns();
            let point = crate::snapshot::SnapshotPoint {
                log_position: Some(ahead),
                committed,
                configuration: &|_: &mut Vec<u8>| {},
                is_copying: false,
            };
            life.snapshots.drive(
                &mut life.io,
                &mut life.engine,
                &mut life.journal,
                &mut life.spill_files,
                point,
                now_ns,
            );
            let mut completions = Vec::new();
            let wait = std::time::Duration::from_micros(500);
            tidemill_core::io::Io::wait(&mut life.io, Some(wait), &mut completions).expect("no crash");
            for completion in completions {
                match life.snapshots.owns(completion.token) {
                    true => life.snapshots.on_completion(&mut life.engine, completion, disk.now_ns()),
                    false => drop(life.journal.on_completion(&mut life.io, completion).expect("no fault")),
                }
            }
        }
        assert!(life.snapshots.is_taking(), "it waits for its entry at the latest");
        life.engine.undo_after(committed);
        assert_eq!(life.engine.digest(), course.digests[100]);
        assert!(life.run_until(&mut random, course.len()));
        let found = snapshots(&disk);
        assert!(found.iter().all(|path| index_of(path) != 110 || life.snapshots.status().taken_count == 1));
        assert!(life.snapshots.status().failed_count >= 1);
        life.check();
        drop(life);
        Life::open(&disk, &setup, &course).expect("a good snapshot or none").check();
    }
}

/// Any bytes: an error or the right state, never a panic.
#[test]
fn changed_files_are_refused_or_right() {
    let course = Course::new(39, 150);
    let (disk, _) = lived(5, &course);
    let path = snapshots(&disk).pop().expect("kept");
    let index = index_of(&path);
    let good = disk.content(&path).expect("there");
    let mut random = SimRandom::new(1);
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
        let cold = crate::ColdFileSettings::for_readers(&path, usize::MAX);
        let options = tidemill_core::io::OpenOptions { write: true, create: true, ..Default::default() };
        let file = files.open(&path, options).expect("an empty disk");
        files.write_at(&file, 0, &bytes).expect("room");
        let proven = prove(&*files, &path, IDENTITY, index, false).is_ok();
        let loaded = load(&*files, &path, IDENTITY, index, (&LoadAhead::default(), &cold));
        assert_eq!(proven, loaded.is_ok(), "proof and load agree");
        refused += u32::from(!proven);
        if let Ok((meta, loaded)) = loaded {
            let digest = tidemill_engine::table::Registry::digest(&*loaded.state);
            assert_eq!((meta.index, digest), (index, course.digests[index as usize]));
        }
    }
    assert!(refused > 200, "{refused} of 400 were refused");
}
