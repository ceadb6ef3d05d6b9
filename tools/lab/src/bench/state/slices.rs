//! How long snapshots and checkpoints keep a partition from its commands at a time.

use tidemill_core::platform::process_cpu_ns;
use tidemill_engine::Engine;
use tidemill_engine::table::{SEGMENT_BYTES, SnapshotStep};

use crate::bench::lone_engine::LoneEngine;

/// As a partition asks for them.
const SLICE_BYTES: usize = 8 << 10;
/// The same slices are read so often. An interrupt adds to the time of a slice, but hardly to the same one each time.
const READING_COUNT: usize = 3;

/// The longest slices, microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Pauses {
    /// Of one snapshot, with whatever has interrupted it.
    pub snapshot_us: f64,
    /// Of a snapshot, each slice at its quickest of three.
    pub snapshot_own_us: f64,
    /// The longest checkpoint slice, counting its setup as one. `None` if no rows are spilled.
    pub checkpoint_own_us: Option<f64>,
}

/// The processor time of each step of a reading, ns.
#[derive(Default)]
struct Times(Vec<u64>);

impl Times {
    fn of<T>(&mut self, step: impl FnOnce() -> T) -> T {
        let begin = process_cpu_ns();
        let result = step();
        self.0.push(process_cpu_ns() - begin);
        result
    }

    fn least(self, other: Self) -> Self {
        assert_eq!(self.0.len(), other.0.len(), "the same state has the same slices");
        Self(self.0.into_iter().zip(other.0).map(|(one, other)| one.min(other)).collect())
    }

    fn longest_us(&self) -> f64 {
        self.0.iter().max().map_or(0.0, |ns| *ns as f64 / 1e3)
    }
}

/// Reads snapshots and checkpoints as a partition does. Returns the slices of a snapshot as well.
pub(super) fn measure(alone: &mut LoneEngine) -> (Vec<Vec<u8>>, Pauses) {
    // A partition goes on with the same memory.
    let (mut slices, mut slice) = (Vec::new(), vec![1; 2 * SEGMENT_BYTES]);
    let first = snapshot(alone, &mut slice, |slice| slices.push(slice.to_vec()));
    let snapshot_us = first.longest_us();
    let own = (1..READING_COUNT).map(|_| snapshot(alone, &mut slice, |_| {})).fold(first, Times::least);
    let checkpoint_count = if alone.engine.bytes_in_file() > 0 { READING_COUNT } else { 0 };
    let checkpoints = (0..checkpoint_count).map(|_| checkpoint(alone, &mut slice));
    let checkpoint_own_us = checkpoints.reduce(Times::least).map(|times| times.longest_us());
    (slices, Pauses { snapshot_us, snapshot_own_us: own.longest_us(), checkpoint_own_us })
}

fn is_done(step: SnapshotStep) -> bool {
    assert!(!matches!(step, SnapshotStep::Dropped), "no entry is undone");
    matches!(step, SnapshotStep::Done)
}

fn snapshot(alone: &mut LoneEngine, slice: &mut Vec<u8>, mut take: impl FnMut(&[u8])) -> Times {
    let mut times = Times::default();
    times.of(|| alone.engine.begin_snapshot(alone.entry_index));
    loop {
        slice.clear();
        if let Some(file) = &alone.cold_file {
            file.give_segment(&mut alone.engine);
        }
        let step = times.of(|| alone.engine.snapshot_slice(SLICE_BYTES, slice));
        take(slice);
        if is_done(step) {
            return times;
        }
    }
}

fn checkpoint(alone: &mut LoneEngine, slice: &mut Vec<u8>) -> Times {
    let (engine, mut times) = (&mut alone.engine, Times::default());
    slice.clear();
    times.of(|| engine.begin_checkpoint(alone.entry_index, slice));
    for read in [Engine::snapshot_slice, Engine::checkpoint_parts] {
        slice.clear();
        while !is_done(times.of(|| read(engine, SLICE_BYTES, slice))) {
            slice.clear();
        }
    }
    times
}
