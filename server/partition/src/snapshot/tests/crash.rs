//! Injects a crash at every I/O operation of writing, verifying, renaming and deleting snapshots, and of log
//! compaction.

use tidemill_core::io::sim::SimDisk;
use tidemill_core::random::Random;

use super::node::{Node, Recording, Setup};

#[derive(Debug, Default)]
struct Counts {
    crashes: u64,
    taken: u64,
    loaded: u64,
    compacted: u64,
    replayed_from_start: u64,
}

/// Crashes at operation `crash_at`, restarts, and runs to the end. Returns false if the run ends before the crash.
fn crash_once(seed: u64, crash_at: u64, input: &Recording, counts: &mut Counts) -> bool {
    let mut random = Random::new(seed);
    let setup = Setup::new(&mut random);
    let disk = SimDisk::new(random.next_u64());
    disk.crash_at(crash_at);
    let mut acknowledged = 0;
    let mut verified = 0;
    if let Ok(mut node) = Node::open(&disk, &setup, input) {
        let finished = node.run_until(&mut random, input.len());
        acknowledged = node.committed;
        verified = node.snapshots.status().newest_index;
        counts.taken += node.snapshots.status().taken_count;
        counts.compacted += node.snapshots.status().compacted_segment_count;
        if finished {
            return false;
        }
    }
    assert!(disk.is_crashed(), "seed {seed}: only the crash may fail the run");
    counts.crashes += 1;
    disk.restart(seed ^ crash_at.wrapping_mul(0x9E37_79B9));
    let mut node = match Node::open(&disk, &setup, input) {
        Ok(node) => node,
        Err(fatal) => panic!("seed {seed}, crash at {crash_at}: {fatal}"),
    };
    let last = node.journal.last_index().get();
    assert!(
        last >= acknowledged,
        "seed {seed}, crash at {crash_at}: {acknowledged} were acknowledged, {last} were recovered"
    );
    let newest = node.snapshots.status().newest_index;
    assert!(newest >= verified, "seed {seed}, crash at {crash_at}: verified at {verified}, found {newest}");
    assert!(
        !disk.paths().iter().any(|path| path.extension().is_some_and(|end| end == "tmp")
            && path.starts_with(super::node::directory())),
        "temporary files are deleted"
    );
    counts.loaded += u64::from(newest > 0);
    counts.replayed_from_start += u64::from(newest == 0);
    assert!(node.run_until(&mut random, input.len()), "seed {seed}: the second run has no crash");
    counts.compacted += node.snapshots.status().compacted_segment_count;
    node.check();
    let files = disk.paths().iter().filter(|path| path.starts_with(super::node::directory())).count();
    assert!(files <= 2, "at most two are kept");
    true
}

#[test]
fn a_crash_at_every_operation_leaves_a_usable_snapshot() {
    let mut counts = Counts::default();
    for seed in 1..=3 {
        let input = Recording::new(seed, 160);
        // Crash at every operation for the first seed, and at every 11th for the others.
        for crash_at in (0..).step_by(if seed == 1 { 1 } else { 11 }) {
            if !crash_once(seed, crash_at, &input, &mut counts) {
                break;
            }
        }
    }
    assert!(counts.crashes > 100 && counts.taken > 60, "{counts:?}");
    assert!(counts.loaded > 50 && counts.replayed_from_start > 30, "{counts:?}");
    assert!(counts.compacted > 50, "{counts:?}");
}
