//! Tests of a complete state against its model: entries, savepoints, undo, release and snapshots.

use super::model::Model;
use super::random::Random;
use super::spilled::Spilled;
use crate::table::{
    CheckpointLoader, CheckpointState, LoadError, Ordered, Registry, SnapshotLoader, SnapshotStep, Table,
    tables,
};
use std::collections::VecDeque;
use tidemill_record::value::TimerValue;

tables! {
    /// A state with one table of each kind.
    pub struct State {
        /// Rows.
        1 => rows: Table<i64> = Table::spilling;
        /// Rows in order.
        2 => sorted: Table<(i64, u64)> = Table::ordered_spilling;
        /// Keys in order.
        9 => due: Ordered<(i64, i64)> = Ordered::spilling;
    }
}

/// An open snapshot and its expected content.
struct OpenSnapshot {
    entry: u64,
    model: Model,
    slices: Vec<Vec<u8>>,
    checkpoint: Option<Checkpoint>,
}

/// What only a checkpoint has.
#[derive(Default)]
struct Checkpoint {
    sums: Vec<u8>,
    parts: Vec<Vec<u8>>,
    has_rows: bool,
    /// The files that were in use when it began.
    files: Vec<u32>,
}

impl OpenSnapshot {
    /// The state of a checkpoint, with all its rows in memory.
    fn load(&self, spilled: &Spilled) -> State {
        let checkpoint = self.checkpoint.as_ref().unwrap();
        let mut loader = CheckpointLoader::<State>::new(&checkpoint.sums).unwrap();
        self.slices.iter().for_each(|slice| loader.take_rows(slice).unwrap());
        checkpoint.parts.iter().for_each(|parts| loader.take_parts(parts).unwrap());
        let mut loaded = *loader.finish().unwrap();
        assert_eq!(loaded.digest(), self.model.new_state().digest());
        assert!(loaded.undo.used_files().keys().eq(&checkpoint.files));
        spilled.thaw_all(&mut loaded);
        loaded
    }
}

struct TestRun {
    state: State,
    model: Model,
    random: Random,
    /// The entries that can be restored, with the model after each of them.
    history: VecDeque<(u64, Model)>,
    open_snapshot: Option<OpenSnapshot>,
    /// The last checkpoint that was complete. Its rows stay in the file.
    kept: Option<OpenSnapshot>,
    checkpoint_count: u32,
    snapshots_checked: u32,
    snapshots_dropped: u32,
    spilled: Spilled,
}

impl TestRun {
    fn new(seed: u64) -> Self {
        Self {
            state: State::new(),
            model: Model::default(),
            random: Random::new(seed),
            history: VecDeque::from([(0, Model::default())]),
            open_snapshot: None,
            kept: None,
            checkpoint_count: 0,
            snapshots_checked: 0,
            snapshots_dropped: 0,
            spilled: Spilled::default(),
        }
    }

    fn entry(&mut self, span: u64) {
        let entry = self.history.back().unwrap().0 + 1 + self.random.below(2);
        self.state.undo.begin_entry(entry);
        for _ in 0..1 + self.random.below(4) {
            let (point, digest, before) =
                (self.state.undo.savepoint(), self.state.digest(), self.model.clone());
            for _ in 0..self.random.below(12) {
                self.model.change_randomly(&mut self.state, &self.spilled, &mut self.random, span);
            }
            if self.random.below(4) == 0 {
                self.state.roll_back_to(point);
                self.model = before;
                assert_eq!(self.state.digest(), digest);
            }
        }
        self.history.push_back((entry, self.model.clone()));
    }

    fn undo(&mut self) {
        let keep = 1 + self.random.below(self.history.len() as u64) as usize;
        self.history.truncate(keep);
        let (entry, model) = self.history.back().unwrap().clone();
        self.state.undo_after(entry);
        self.model = model;
        if self.open_snapshot.as_ref().is_some_and(|open_snapshot| open_snapshot.entry > entry) {
            assert_eq!(self.state.snapshot_slice(1, &mut Vec::new()), SnapshotStep::Dropped);
            assert_eq!(self.state.checkpoint_parts(1, &mut Vec::new()), SnapshotStep::Dropped);
            self.open_snapshot = None;
            self.snapshots_dropped += 1;
        }
        self.check();
    }

    /// Compares the digest, and now and then the content, for which all rows come back.
    fn check(&mut self) {
        assert_eq!(self.state.digest(), self.model.new_state().digest());
        if self.random.below(3) == 0 {
            self.spilled.thaw_all(&mut self.state);
            self.model.check_all(&self.state);
            if let Some(kept) = &self.kept {
                kept.model.check_all(&kept.load(&self.spilled));
            }
        }
    }

    fn release(&mut self) {
        let released = self.random.below(self.history.len() as u64) as usize;
        self.history.drain(..released);
        self.state.undo.release(self.history.front().unwrap().0);
    }

    fn snapshot(&mut self) {
        let entry = self.history.back().unwrap().0;
        let Some(open_snapshot) = &mut self.open_snapshot else {
            let checkpoint = (self.random.below(2) == 0).then(|| {
                let mut sums = Vec::new();
                self.state.begin_checkpoint(entry, &mut sums);
                Checkpoint {
                    sums,
                    files: self.state.undo.used_files().keys().copied().collect(),
                    ..Checkpoint::default()
                }
            });
            if checkpoint.is_none() {
                self.state.begin_snapshot(entry);
            }
            let model = self.model.clone();
            self.open_snapshot = Some(OpenSnapshot { entry, model, slices: Vec::new(), checkpoint });
            return;
        };
        if let Some(checkpoint) = open_snapshot.checkpoint.as_mut().filter(|checkpoint| checkpoint.has_rows) {
            let mut parts = Vec::new();
            let step = self.state.checkpoint_parts(1 + self.random.below(200) as usize, &mut parts);
            checkpoint.parts.push(parts);
            if step == SnapshotStep::Done {
                let kept = self.open_snapshot.take().unwrap();
                kept.model.check_all(&kept.load(&self.spilled));
                self.kept = Some(kept);
                self.checkpoint_count += 1;
            }
            return;
        }
        let mut slice = Vec::new();
        self.spilled.give_wanted_segment(&mut self.state);
        let step = self.state.snapshot_slice(1 + self.random.below(8_000) as usize, &mut slice);
        open_snapshot.slices.push(slice);
        if let Some(checkpoint) = &mut open_snapshot.checkpoint {
            checkpoint.has_rows = step == SnapshotStep::Done;
        } else if step == SnapshotStep::Done {
            let mut loader = SnapshotLoader::<State>::default();
            open_snapshot.slices.iter().for_each(|slice| loader.take(slice).unwrap());
            let mut loaded = loader.finish().unwrap();
            open_snapshot.model.check_all(&loaded);
            // Its indexes grow and shrink as others do.
            let mut model = open_snapshot.model.clone();
            loaded.undo.begin_entry(1);
            let none = Spilled::default();
            (0..50).for_each(|_| model.change_randomly(&mut loaded, &none, &mut self.random, 3_000));
            model.check_all(&loaded);
            loaded.undo_after(0);
            open_snapshot.model.check_all(&loaded);
            self.open_snapshot = None;
            self.snapshots_checked += 1;
        }
        assert_ne!(step, SnapshotStep::Dropped);
    }

    fn step(&mut self, span: u64) {
        match self.random.below(20) {
            0 => self.undo(),
            1..4 => self.release(),
            4..10 => self.snapshot(),
            10..12 => self.spilled.step(&mut self.state, &mut self.random),
            _ => self.entry(span),
        }
    }
}

#[test]
fn random_changes_match_the_model() {
    let (mut checked, mut dropped, mut cold, mut checkpoints) = (0, 0, 0, 0);
    for seed in 1..=40 {
        let mut run = TestRun::new(seed);
        for step in 0..300 {
            run.step(if seed % 2 == 0 { 30 } else { 3_000 });
            if step % 50 == 0 {
                run.check();
            }
        }
        run.spilled.thaw_all(&mut run.state);
        run.model.check_all(&run.state);
        cold += run.spilled.frozen_count;
        checked += run.snapshots_checked;
        checkpoints += run.checkpoint_count;
        dropped += run.snapshots_dropped;
    }
    assert!(checked > 100 && dropped > 10, "snapshots: {checked} checked, {dropped} dropped");
    assert!(checkpoints > 50, "{checkpoints} checkpoints");
    assert!(cold > 3_000, "{cold} rows were cold");
}

#[test]
fn memory_of_removed_rows_is_reused() {
    let mut state = State::new();
    let row = [1u8; 200];
    let mut allocated_first = 0;
    for round in 1..30u64 {
        state.undo.begin_entry(round);
        for key in 0..2_000 {
            state.rows.put_bytes(&mut state.undo, key + round as i64 * 1_000_000, &row);
            state.due.insert(&mut state.undo, (key, round as i64));
        }
        for key in 0..2_000 {
            assert!(state.rows.remove(&mut state.undo, &(key + round as i64 * 1_000_000)));
            assert!(state.due.remove(&mut state.undo, (key, round as i64)));
        }
        state.undo.release(round);
        let memory = state.memory();
        assert_eq!(memory.used, 0, "round {round}");
        if round == 5 {
            allocated_first = memory.allocated;
        }
    }
    assert!(state.memory().allocated <= allocated_first);
}

#[test]
fn a_row_can_be_replaced_by_its_changed_value() {
    let mut state = State::new();
    state.undo.begin_entry(1);
    let timer = TimerValue { target_element_id: "task", repetitions: 3, ..TimerValue::default() };
    state.rows.put(&mut state.undo, 5, &timer);
    let mut row: TimerValue<'_> = state.rows.row(&5).expect("it was put");
    row.repetitions -= 1;
    state.undo.stage(&row);
    state.rows.put_staged(&mut state.undo, 5);
    let expected = TimerValue { repetitions: 2, ..timer };
    assert_eq!(state.rows.row::<TimerValue<'_>>(&5), Some(expected));
}

#[test]
fn a_damaged_slice_is_rejected() {
    let mut state = State::new();
    state.undo.begin_entry(1);
    state.rows.put_bytes(&mut state.undo, 5, b"row");
    state.due.insert(&mut state.undo, (1, 2));
    state.begin_snapshot(1);
    let mut slice = Vec::new();
    assert_eq!(state.snapshot_slice(1 << 20, &mut slice), SnapshotStep::Done);
    let load = |slice: &[u8]| {
        let mut loader = SnapshotLoader::<State>::default();
        loader.take(slice)?;
        loader.finish().map(drop)
    };
    assert_eq!(load(&slice), Ok(()));
    let first_row = &slice[..7 + 8 + 3];
    assert_eq!(load(&[first_row, first_row].concat()), Err(LoadError::Key { table: 1 }), "one key twice");
    assert_eq!(
        load(&[slice.as_slice(), &slice[first_row.len()..]].concat()),
        Err(LoadError::Key { table: 9 })
    );
    for length in 1..slice.len() {
        let whole_row = length == 7 + 8 + 3;
        assert_eq!(load(&slice[..length]).is_ok(), whole_row, "{length}");
    }
    for (at, table) in [(0, 77u8), (0, 9), (2, 7), (2, 255)] {
        let mut damaged = slice.clone();
        damaged[at] = table;
        assert!(load(&damaged).is_err(), "{at} {table}");
    }
}
