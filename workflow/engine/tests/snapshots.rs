//! Snapshots that are read in slices while commands are processed, loaded, and completed with the rest of the log.

use crate::common::harness::{Harness, config};
use crate::common::paths::{file, path, task};
use crate::common::random_commands::{FILES, step};
use crate::common::random_numbers::Random;
use tidemill_engine::table::SnapshotStep;
use tidemill_engine::{Engine, StateLoader};

/// Reads a snapshot with random commands between its slices. Returns the slices and the number of entries in the
/// snapshot.
fn snapshot(harness: &mut Harness, random: &mut Random, slice_bytes: usize) -> (Vec<Vec<u8>>, usize) {
    let entry_count = harness.log.len();
    harness.engine.begin_snapshot(harness.entry_index);
    let mut slices = Vec::new();
    loop {
        let mut slice = Vec::new();
        let done = harness.engine.snapshot_slice(slice_bytes, &mut slice);
        slices.push(slice);
        match done {
            SnapshotStep::More => (0..random.below(4)).for_each(|_| step(harness, random)),
            SnapshotStep::Done => return (slices, entry_count),
            SnapshotStep::Dropped => panic!("nothing was taken back"),
        }
    }
}

#[test]
fn a_snapshot_and_the_rest_of_the_log_give_the_state() {
    for seed in 1..=6 {
        let mut harness = Harness::new();
        let mut random = Random::new(400 + seed);
        harness.deploy(&FILES);
        for slice_bytes in [500, 8_000, 1 << 20] {
            (0..40).for_each(|_| step(&mut harness, &mut random));
            let digest = harness.engine.digest();
            let (mut slices, entry_count) = snapshot(&mut harness, &mut random, slice_bytes);
            if seed % 2 == 0 {
                slices.reverse();
            }
            let mut loaded = Engine::new(config());
            let mut loader = StateLoader::default();
            slices.iter().for_each(|slice| loader.take(slice).expect("an own slice"));
            loaded.adopt(loader.finish().expect("own slices"), harness.log[entry_count - 1].index);
            assert_eq!(loaded.digest(), digest, "seed {seed}");
            for entry in &harness.log[entry_count..] {
                loaded.apply(entry.index, &entry.bytes).expect("own records");
            }
            assert_eq!(loaded.digest(), harness.engine.digest(), "seed {seed}");
            assert_eq!(loaded.next_due_ms(), harness.engine.next_due_ms());
        }
    }
}

#[test]
fn undoing_the_entry_of_a_snapshot_drops_it() {
    let mut harness = Harness::new();
    harness.deploy(&FILES);
    let entry_count = harness.log.len();
    let mut random = Random::new(3);
    (0..20).for_each(|_| step(&mut harness, &mut random));
    harness.engine.begin_snapshot(harness.entry_index);
    assert_eq!(harness.engine.snapshot_slice(100, &mut Vec::new()), SnapshotStep::More);
    harness.undo_to(entry_count);
    assert_eq!(harness.engine.snapshot_slice(100, &mut Vec::new()), SnapshotStep::Dropped);
    let (slices, _) = snapshot(&mut harness, &mut random, 1 << 20);
    assert!(!slices.is_empty(), "another one can follow");
}

#[test]
fn large_rows_that_are_removed_during_a_snapshot_are_in_it() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[file("p", &[path("start a end"), task("a", "")])]);
    let instance = harness.create("p", serde_json::json!({ "text": "x".repeat(2 << 20) }));
    let (digest, index, mut rows) = (harness.engine.digest(), harness.entry_index, Vec::new());
    harness.engine.begin_snapshot(index);
    assert_eq!(harness.engine.snapshot_slice(1, &mut rows), SnapshotStep::More);
    assert!((1..1 << 20).contains(&rows.len()), "the variable has not been read yet");
    harness.cancel(instance);
    while harness.engine.snapshot_slice(usize::MAX, &mut rows) == SnapshotStep::More {}
    let (mut loaded, mut loader) = (Engine::new(config()), StateLoader::default());
    loader.take(&rows).expect("own rows");
    loaded.adopt(loader.finish().expect("own rows"), index);
    assert_eq!(loaded.digest(), digest);
}
