//! A snapshot sent from one replica to another, installed there, crashed on the way at every operation.

use tidemill_core::io::sim::{SimDisk, SimRandom};

use super::life::{Course, Life, Setup};
use crate::snapshot::{Arriving, Receipt, SnapshotMeta};

const PIECE_BYTES: usize = 3000;

/// What a leader has to send: the file's bytes and what it is of.
fn sender(course: &Course) -> (Vec<u8>, SnapshotMeta) {
    let mut random = SimRandom::new(2);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 25_000;
    let disk = SimDisk::new(2);
    let mut life = Life::open(&disk, &setup, course).expect("an empty disk");
    assert!(life.run_until(&mut random, course.len()));
    let kept = life.snapshots.store().kept.last().expect("one is kept");
    let bytes = disk.content(&kept.path).expect("there");
    assert_eq!(bytes.len() as u64, kept.meta.bytes);
    (bytes, kept.meta.clone())
}

/// Sends all pieces, some twice, some out of order, and installs; `false` when the disk crashed.
fn transfer(
    life: &mut Life<'_>,
    random: &mut SimRandom,
    bytes: &[u8],
    meta: &SnapshotMeta,
) -> Result<bool, String> {
    let SnapshotMeta { index, term, chain, .. } = *meta;
    let name = Arriving { index, term, chain, total: bytes.len() as u64 };
    let mut at = 0;
    while at < bytes.len() {
        let offset = if random.below(10) == 0 { random.below(bytes.len() as u64) as usize } else { at };
        let end = (offset + PIECE_BYTES).min(bytes.len());
        at = match life.snapshots.receive(name, offset as u64, &bytes[offset..end]) {
            Receipt::Next(next) | Receipt::Wanted(next) => next as usize,
            Receipt::Failed => return Err("the disk failed".to_owned()),
        };
        if random.below(3) == 0 && !life.turn() {
            return Ok(false);
        }
    }
    assert!(life.snapshots.install(meta.index), "everything has come");
    for _ in 0..10_000 {
        if !life.turn() {
            return Ok(false);
        }
        let Some(installed) = life.snapshots.take_installed() else { continue };
        let installed = installed?;
        assert_eq!(installed.meta.log_position(), meta.log_position());
        life.engine.adopt(installed.state, meta.index);
        while life.journal.is_writing() {
            if !life.turn() {
                return Ok(false);
            }
        }
        life.journal.reset_to(meta.log_position());
        life.committed = meta.index;
        return Ok(true);
    }
    panic!("an installation that does not end");
}

/// One receiver that has `known` entries of the log; crashes at `crash_at`.
/// Says whether the snapshot was there after it; `None` when the installation takes fewer operations.
fn receive_once(
    seed: u64,
    crash_at: u64,
    known: u64,
    course: &Course,
    sent: &(Vec<u8>, SnapshotMeta),
) -> Option<bool> {
    let mut random = SimRandom::new(seed);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(seed);
    let (bytes, meta) = sent;
    {
        let mut life = Life::open(&disk, &setup, course).expect("an empty disk");
        assert!(life.run_until(&mut random, known));
    }
    disk.crash_at(disk.index() + crash_at);
    let installed = Life::open(&disk, &setup, course).is_ok_and(|mut life| {
        let done = transfer(&mut life, &mut random, bytes, meta) == Ok(true);
        done && life.run_until(&mut random, course.len())
    });
    if installed {
        return None;
    }
    assert!(disk.is_crashed(), "only the crash fails it");
    disk.restart(seed ^ crash_at);
    let mut life = match Life::open(&disk, &setup, course) {
        Ok(life) => life,
        Err(fatal) => panic!("seed {seed}, crash at {crash_at}: {fatal}"),
    };
    let newest = life.snapshots.status().newest_index;
    assert!(newest == 0 || newest == meta.index, "all of it or nothing");
    assert!(life.journal.last_index().get() >= known.min(meta.index));
    if life.journal.last_index().get() < meta.index {
        assert_eq!(transfer(&mut life, &mut random, bytes, meta), Ok(true));
    }
    assert!(life.run_until(&mut random, course.len()));
    life.check();
    drop(life);
    let life = Life::open(&disk, &setup, course).expect("nothing is damaged");
    assert_eq!(life.journal.last_index().get(), course.len());
    Some(newest == meta.index)
}

/// The process is killed at operation `crash_at` of receiving, the next start finds what it left, and then the power
/// fails. Says whether that start went by the snapshot; `None` when the installation takes fewer operations.
fn kill_once(seed: u64, crash_at: u64, course: &Course, sent: &(Vec<u8>, SnapshotMeta)) -> Option<bool> {
    let mut random = SimRandom::new(5);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(seed);
    let (bytes, meta) = sent;
    disk.crash_at(disk.index() + crash_at);
    let installed = Life::open(&disk, &setup, course)
        .is_ok_and(|mut life| transfer(&mut life, &mut random, bytes, meta) == Ok(true) && life.turn());
    if installed {
        return None;
    }
    disk.process_ended(seed);
    let newest = |what: &str| match Life::open(&disk, &setup, course) {
        Ok(life) => life.snapshots.status().newest_index,
        Err(fatal) => panic!("killed at {crash_at}, {what}: {fatal}"),
    };
    let found = newest("started");
    disk.restart(seed);
    assert_eq!(newest("without power"), found, "killed at {crash_at}, seed {seed}");
    Some(found == meta.index)
}

/// Its name was never flushed: the log that it stood for was gone for good, and then the snapshot was.
#[test]
fn a_snapshot_that_a_start_went_by_outlives_a_power_loss() {
    let course = Course::new(41, 120);
    let sent = sender(&course);
    for seed in 0..8 {
        let found: Vec<bool> =
            (0..).map_while(|crash_at| kill_once(seed, crash_at, &course, &sent)).collect();
        assert!(found.contains(&true) && found.contains(&false), "kills before and after it is there");
    }
}

#[test]
fn a_snapshot_is_installed_whole_or_not_at_all() {
    let course = Course::new(41, 120);
    let sent = sender(&course);
    for (seed, known) in [(1, 0), (2, sent.1.index / 2)] {
        let crashes = (0..).map_while(|crash_at| receive_once(seed, crash_at, known, &course, &sent));
        let (installed, not): (Vec<_>, Vec<_>) = crashes.partition(|installed| *installed);
        assert!(!installed.is_empty() && !not.is_empty(), "crashes before and after it is there");
    }
}

#[test]
fn a_snapshot_damaged_on_its_way_is_refused() {
    let course = Course::new(41, 120);
    let (mut bytes, meta) = sender(&course);
    bytes[5000] ^= 4;
    let mut random = SimRandom::new(3);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(3);
    let mut life = Life::open(&disk, &setup, &course).expect("an empty disk");
    let refused = transfer(&mut life, &mut random, &bytes, &meta);
    let reason = refused.expect_err("it is damaged");
    assert!(reason.contains("is corrupt at byte"), "{reason}");
    assert!(life.run_until(&mut random, course.len()), "the replica goes on");
    assert_eq!(life.snapshots.store().newest(), None);
}
