//! Receives and installs a snapshot, with a crash injected at every I/O operation.

use tidemill_core::io::sim::SimDisk;
use tidemill_core::random::Random;

use super::node::{Node, Recording, Setup};
use crate::snapshot::{ChunkResult, IncomingId, SnapshotMeta};

const CHUNK_BYTES: usize = 3000;

/// The bytes and the metadata of the snapshot that a leader would send.
fn sender(input: &Recording) -> (Vec<u8>, SnapshotMeta) {
    let mut random = Random::new(2);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 25_000;
    let disk = SimDisk::new(2);
    let mut node = Node::open(&disk, &setup, input).expect("an empty disk");
    assert!(node.run_until(&mut random, input.len()));
    let retained = node.snapshots.store().retained.last().expect("one is kept");
    let bytes = disk.content(&retained.path).expect("the file exists");
    assert_eq!(bytes.len() as u64, retained.meta.bytes);
    (bytes, retained.meta.clone())
}

/// Sends all chunks, some duplicated or out of order, and installs the snapshot. Returns false if the disk crashed.
fn transfer(
    node: &mut Node<'_>,
    random: &mut Random,
    bytes: &[u8],
    meta: &SnapshotMeta,
) -> Result<bool, String> {
    let SnapshotMeta { index, term, chain, .. } = *meta;
    let name = IncomingId { index, term, chain, total: bytes.len() as u64 };
    let mut at = 0;
    while at < bytes.len() {
        let offset = if random.below(10) == 0 { random.below(bytes.len() as u64) as usize } else { at };
        let end = (offset + CHUNK_BYTES).min(bytes.len());
        at = match node.snapshots.receive(name, offset as u64, &bytes[offset..end]) {
            ChunkResult::Next(next) | ChunkResult::Expected(next) => next as usize,
            ChunkResult::Failed => return Err("the disk failed".to_owned()),
        };
        if random.below(3) == 0 && !node.turn() {
            return Ok(false);
        }
    }
    assert!(node.snapshots.install(meta.index), "all chunks have arrived");
    for _ in 0..10_000 {
        if !node.turn() {
            return Ok(false);
        }
        let Some(installed) = node.snapshots.take_installed() else { continue };
        let installed = installed?;
        assert_eq!(installed.meta.log_position(), meta.log_position());
        node.engine.adopt(installed.state, meta.index);
        while node.journal.is_writing() {
            if !node.turn() {
                return Ok(false);
            }
        }
        node.journal.reset_to(meta.log_position());
        node.committed = meta.index;
        return Ok(true);
    }
    panic!("the installation does not finish");
}

/// Runs a receiver that has `known` log entries and crashes at operation `crash_at`. Returns whether the snapshot
/// survived, or `None` if the installation finished before the crash.
fn receive_once(
    seed: u64,
    crash_at: u64,
    known: u64,
    input: &Recording,
    sent: &(Vec<u8>, SnapshotMeta),
) -> Option<bool> {
    let mut random = Random::new(seed);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(seed);
    let (bytes, meta) = sent;
    {
        let mut node = Node::open(&disk, &setup, input).expect("an empty disk");
        assert!(node.run_until(&mut random, known));
    }
    disk.crash_at(disk.index() + crash_at);
    let installed = Node::open(&disk, &setup, input).is_ok_and(|mut node| {
        let done = transfer(&mut node, &mut random, bytes, meta) == Ok(true);
        done && node.run_until(&mut random, input.len())
    });
    if installed {
        return None;
    }
    assert!(disk.is_crashed(), "only the crash may fail the run");
    disk.restart(seed ^ crash_at);
    let mut node = match Node::open(&disk, &setup, input) {
        Ok(node) => node,
        Err(fatal) => panic!("seed {seed}, crash at {crash_at}: {fatal}"),
    };
    let newest = node.snapshots.status().newest_index;
    assert!(newest == 0 || newest == meta.index, "the installation is atomic");
    assert!(node.journal.last_index().get() >= known.min(meta.index));
    if node.journal.last_index().get() < meta.index {
        assert_eq!(transfer(&mut node, &mut random, bytes, meta), Ok(true));
    }
    assert!(node.run_until(&mut random, input.len()));
    node.check();
    drop(node);
    let node = Node::open(&disk, &setup, input).expect("nothing is corrupt");
    assert_eq!(node.journal.last_index().get(), input.len());
    Some(newest == meta.index)
}

/// Kills the receiver at operation `crash_at`, restarts it, and then cuts the power. Returns whether the restart loaded
/// the snapshot, or `None` if the installation finished before the kill.
fn kill_once(seed: u64, crash_at: u64, input: &Recording, sent: &(Vec<u8>, SnapshotMeta)) -> Option<bool> {
    let mut random = Random::new(5);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(seed);
    let (bytes, meta) = sent;
    disk.crash_at(disk.index() + crash_at);
    let installed = Node::open(&disk, &setup, input)
        .is_ok_and(|mut node| transfer(&mut node, &mut random, bytes, meta) == Ok(true) && node.turn());
    if installed {
        return None;
    }
    disk.process_ended(seed);
    let newest = |what: &str| match Node::open(&disk, &setup, input) {
        Ok(node) => node.snapshots.status().newest_index,
        Err(fatal) => panic!("killed at {crash_at}, {what}: {fatal}"),
    };
    let found = newest("started");
    disk.restart(seed);
    assert_eq!(newest("without power"), found, "killed at {crash_at}, seed {seed}");
    Some(found == meta.index)
}

/// Regression test: startup discarded the log for a snapshot whose name was not durable, so a power loss lost both.
#[test]
fn a_snapshot_loaded_at_startup_survives_a_power_loss() {
    let input = Recording::new(41, 120);
    let sent = sender(&input);
    for seed in 0..8 {
        let found: Vec<bool> = (0..).map_while(|crash_at| kill_once(seed, crash_at, &input, &sent)).collect();
        assert!(found.contains(&true) && found.contains(&false), "kills before and after the rename");
    }
}

#[test]
fn a_snapshot_is_installed_whole_or_not_at_all() {
    let input = Recording::new(41, 120);
    let sent = sender(&input);
    for (seed, known) in [(1, 0), (2, sent.1.index / 2)] {
        let crashes = (0..).map_while(|crash_at| receive_once(seed, crash_at, known, &input, &sent));
        let (installed, not): (Vec<_>, Vec<_>) = crashes.partition(|installed| *installed);
        assert!(!installed.is_empty() && !not.is_empty(), "crashes before and after the rename");
    }
}

#[test]
fn a_snapshot_corrupted_in_transit_is_refused() {
    let input = Recording::new(41, 120);
    let (mut bytes, meta) = sender(&input);
    bytes[5000] ^= 4;
    let mut random = Random::new(3);
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = u64::MAX;
    let disk = SimDisk::new(3);
    let mut node = Node::open(&disk, &setup, &input).expect("an empty disk");
    let refused = transfer(&mut node, &mut random, &bytes, &meta);
    let reason = refused.expect_err("it is corrupt");
    assert!(reason.contains("is corrupt at byte"), "{reason}");
    assert!(node.run_until(&mut random, input.len()), "the replica continues");
    assert_eq!(node.snapshots.store().newest(), None);
}
