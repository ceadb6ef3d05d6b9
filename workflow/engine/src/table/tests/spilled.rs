//! Cold rows in tests: a map in the place of the disk.

use super::random::Random;
use super::registry::State;
use crate::table::{
    CheckpointLoader, CheckpointState, ColdBatch, ColdSearch, DamagedRows, KeyRange, MissingRows, Registry,
    SEGMENT_BYTES, SearchFor, SegmentId, SnapshotLoader, SnapshotStep, SpillingState, WantedRows,
    spill_address, split_address,
};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The segments of a state.
#[derive(Default)]
pub struct Spilled {
    /// The segments by address, three in each file.
    segments: BTreeMap<u64, Vec<u8>>,
    /// Rows that are being written, and why.
    writing: Option<(SegmentId, ColdBatch, SearchFor)>,
    pub frozen_count: usize,
}

impl Spilled {
    /// Begins or ends to write some rows, or takes some back.
    pub fn step(&mut self, state: &mut State, random: &mut Random) {
        if let Some((segment, batch, search_for)) = self.writing.take() {
            let before = cold_count(state);
            state.freeze(segment, &batch, search_for);
            self.frozen_count += cold_count(state) - before;
        } else if random.below(4) > 0 {
            let search_for = if random.below(2) == 0 { SearchFor::Copies } else { SearchFor::Room };
            let mut batch = ColdBatch::default();
            while state.search_cold(&mut batch, search_for) == ColdSearch::More {}
            if !batch.is_empty() {
                let segment = self.write(state, &batch);
                self.writing = Some((segment, batch, search_for));
            }
        } else {
            let files = state.undo.used_files();
            let file = files.keys().nth(random.below(files.len() as u64 + 1) as usize).copied();
            file.into_iter().for_each(|file| self.vacate(state, file));
        }
    }

    fn append(&mut self, batch: &ColdBatch) -> u64 {
        let number = self.segments.len() as u32;
        let start = spill_address(number / 3, (number % 3) << 26);
        self.segments.insert(start, batch.bytes().to_vec());
        start
    }

    fn write(&mut self, state: &mut State, batch: &ColdBatch) -> SegmentId {
        state.undo.begin_segment(self.append(batch), batch.bytes().len())
    }

    fn vacate(&self, state: &mut State, file: u32) {
        for wanted in state.vacate_segment(file) {
            assert_eq!(split_address(state.undo.place_of(&wanted).start).0, file);
            assert!(state.thaw(&wanted, self.bytes_of(state, &wanted)).unwrap() > 0);
        }
    }

    /// Writes everything that may leave memory.
    fn spill(&mut self, state: &mut State) {
        self.write_all(state, SearchFor::Room);
    }

    pub fn write_all(&mut self, state: &mut State, search_for: SearchFor) {
        let mut batch = ColdBatch::default();
        loop {
            let found = state.search_cold(&mut batch, search_for);
            if found != ColdSearch::More && batch.is_empty() {
                return;
            }
            if found != ColdSearch::More {
                let segment = self.write(state, &batch);
                state.freeze(segment, &batch, search_for);
                batch.clear();
            }
        }
    }

    fn bytes_of(&self, state: &State, wanted: &WantedRows) -> &[u8] {
        &self.segments[&state.undo.cold.range(wanted.segment).start][wanted.offset as usize..]
            [..wanted.length as usize]
    }

    /// Takes the rows back whose keys are near this one.
    pub fn thaw_around(&self, state: &mut State, key: i64) {
        let wanted: Vec<WantedRows> = state.undo.cold_rows_of(KeyRange::of(key)).collect();
        for wanted in wanted {
            assert!(state.thaw(&wanted, self.bytes_of(state, &wanted)).unwrap() > 0);
        }
    }

    /// Takes all rows back.
    pub fn thaw_all(&self, state: &mut State) {
        while let Some(file) = state.undo.used_files().keys().next().copied() {
            self.vacate(state, file);
        }
        assert_eq!(cold_count(state), 0, "every cold row is in a segment");
    }

    /// Gives the open snapshot the segment that it waits for.
    pub fn give_wanted_segment(&self, state: &mut State) {
        if let Some(range) = state.wanted_segment() {
            state.give_segment(range.segment, &self.segments[&range.start]).unwrap();
        }
    }
}

fn cold_count(state: &State) -> usize {
    State::TABLES.iter().map(|(id, _)| state.store(*id).unwrap().cold_use().row_count).sum()
}

/// A state with a row of 500 bytes for each of these keys, which cannot be undone.
fn filled(keys: impl IntoIterator<Item = i64>) -> State {
    let mut state = State::new();
    state.undo.begin_entry(1);
    for key in keys {
        state.rows.put_bytes(&mut state.undo, key, &[key as u8; 500]);
        state.sorted.put_bytes(&mut state.undo, (key, 3), &[1; 20]);
        state.due.insert(&mut state.undo, (key, 4));
    }
    state.undo.release(1);
    state
}

#[test]
fn a_range_leaves_and_comes_back_with_the_rows_of_all_tables() {
    let mut state = filled([1, 2, 70]);
    let (digest, mut spilled) = (state.digest(), Spilled::default());
    spilled.spill(&mut state);
    assert_eq!((cold_count(&state), state.rows.len(), state.due.len()), (9, 3, 3));
    assert_eq!((state.spillable_bytes(), state.digest()), (0, digest));
    let missing = |read: &dyn Fn()| {
        let panic = catch_unwind(AssertUnwindSafe(read)).expect_err("the rows are on the disk");
        panic.downcast::<MissingRows>().expect("nothing else fails").range
    };
    let (first, second) = (KeyRange::of(1), KeyRange::of(70));
    assert_eq!(missing(&|| _ = state.rows.get(&2)), first);
    assert_eq!(missing(&|| _ = state.rows.get(&3)), first, "nobody knows whether there is a row");
    assert_eq!(missing(&|| _ = state.sorted.range_from((70, 0)).next()), second);
    assert_eq!(missing(&|| _ = state.due.first_from((70, 0))), second);
    assert_eq!(state.rows.get(&130), None);
    spilled.thaw_around(&mut state, 70);
    assert_eq!(state.rows.get(&70), Some([70; 500].as_slice()));
    assert_eq!(
        (state.sorted.get(&(70, 3)).map(<[u8]>::len), state.due.first_from((70, 0))),
        (Some(20), Some((70, 4)))
    );
    assert_eq!((cold_count(&state), state.digest()), (6, digest));
}

#[test]
fn what_can_be_undone_or_was_just_changed_stays_in_memory() {
    let mut state = filled((0..20).map(|number| number * 64));
    let mut spilled = Spilled::default();
    // The first round finds out what is changed meanwhile.
    while state.search_cold(&mut ColdBatch::default(), SearchFor::Room) == ColdSearch::More {}
    state.undo.begin_entry(2);
    state.rows.put_bytes(&mut state.undo, 64, b"changed");
    let mut batch = ColdBatch::default();
    while state.search_cold(&mut batch, SearchFor::Room) == ColdSearch::More {}
    assert_eq!(batch.parts.len(), 19);
    state.rows.remove(&mut state.undo, &128);
    let segment = spilled.write(&mut state, &batch);
    state.freeze(segment, &batch, SearchFor::Room);
    assert_eq!(cold_count(&state), 18 * 3, "a range has changed while it was written");
    state.undo_after(1);
    assert_eq!(state.rows.get(&128), Some([128; 500].as_slice()));
    spilled.thaw_all(&mut state);
    assert_eq!(state.digest(), filled((0..20).map(|number| number * 64)).digest());
}

#[test]
fn a_copy_does_not_stand_for_rows_that_came_back_while_it_was_written() {
    let mut state = State::new();
    state.undo.begin_entry(1);
    state.rows.put_bytes(&mut state.undo, 1, b"cold");
    state.undo.release(1);
    let mut spilled = Spilled::default();
    spilled.spill(&mut state);
    // Another table has nothing of the range on the disk.
    state.undo.begin_entry(2);
    state.sorted.put_bytes(&mut state.undo, (2, 3), b"new");
    state.undo.release(2);
    let (digest, mut batch) = (state.digest(), ColdBatch::default());
    while state.search_cold(&mut batch, SearchFor::Copies) == ColdSearch::More {}
    let segment = spilled.write(&mut state, &batch);
    spilled.thaw_around(&mut state, 1);
    state.freeze(segment, &batch, SearchFor::Copies);
    assert!(
        !state.undo.cold.is_copied(KeyRange::of(1)),
        "a checkpoint would leave out the row that came back"
    );
    spilled.spill(&mut state);
    spilled.thaw_all(&mut state);
    assert_eq!((state.rows.get(&1), state.digest()), (Some(b"cold".as_slice()), digest));
}

#[test]
fn the_use_of_each_file_follows_its_parts() {
    let mut state = filled(0..2_000);
    let mut spilled = Spilled::default();
    spilled.spill(&mut state);
    let mut expected = BTreeMap::new();
    for (start, bytes) in &spilled.segments {
        *expected.entry(split_address(*start).0).or_default() += bytes.len().next_multiple_of(4_096) as u64;
    }
    assert_eq!((state.undo.used_files(), state.undo.file_use().0), (&expected, state.row_bytes()));
    spilled.thaw_around(&mut state, 0);
    *expected.get_mut(&0).unwrap() -= state.row_bytes() / 2_000 * 64;
    assert_eq!(state.undo.used_files(), &expected);
    (0..3).for_each(|_| spilled.vacate(&mut state, 0));
    assert!(state.undo.used_files().keys().eq(&[1]));
}

#[test]
fn a_range_that_is_too_large_for_a_segment_leaves_in_parts() {
    let mut state = State::new();
    state.undo.begin_entry(1);
    (0..8).for_each(|key| state.rows.put_bytes(&mut state.undo, key, &vec![key as u8; 100_000]));
    state.rows.put_bytes(&mut state.undo, 8, &vec![8; 3 * SEGMENT_BYTES]);
    state.undo.release(1);
    let (digest, mut spilled) = (state.digest(), Spilled::default());
    spilled.spill(&mut state);
    assert_eq!(cold_count(&state), 9);
    assert!(state.undo.cold_rows_of(KeyRange::of(0)).count() > 3);
    spilled.thaw_around(&mut state, 0);
    assert_eq!((cold_count(&state), state.digest()), (0, digest));
    assert_eq!(state.rows.get(&8).map(<[u8]>::len), Some(3 * SEGMENT_BYTES));
}

#[test]
fn damaged_rows_do_not_come_back() {
    let mut state = filled([1]);
    let mut spilled = Spilled::default();
    spilled.spill(&mut state);
    let wanted = state.undo.cold_rows_of(KeyRange::of(1)).next().unwrap();
    let bytes = spilled.segments.values_mut().next().unwrap();
    assert_eq!(state.thaw(&wanted, &bytes[1..]), Err(DamagedRows));
    state.begin_snapshot(1);
    while state.wanted_segment().is_none() {
        state.snapshot_slice(1_000, &mut Vec::new());
    }
    assert_eq!(state.give_segment(wanted.segment, &[]), Err(DamagedRows), "rows are missing");
    *bytes.last_mut().unwrap() ^= 1;
    assert_eq!(state.give_segment(wanted.segment, bytes), Err(DamagedRows));
    assert_eq!(state.thaw(&wanted, bytes), Err(DamagedRows));
}

/// Takes a checkpoint after an entry. Returns the slices of its rows, and its state with all rows in memory.
fn checkpoint(state: &mut State, spilled: &Spilled, entry_index: u64) -> (Vec<Vec<u8>>, State) {
    let (mut sums, mut slices, mut parts) = (Vec::new(), vec![Vec::new()], Vec::new());
    state.begin_checkpoint(entry_index, &mut sums);
    while state.snapshot_slice(usize::MAX, slices.last_mut().unwrap()) == SnapshotStep::More {
        slices.push(Vec::new());
    }
    assert_eq!(state.checkpoint_parts(usize::MAX, &mut parts), SnapshotStep::Done);
    let mut loader = CheckpointLoader::<State>::new(&sums).unwrap();
    slices.iter().for_each(|slice| loader.take_rows(slice).unwrap());
    loader.take_parts(&parts).unwrap();
    let mut loaded = *loader.finish().unwrap();
    spilled.thaw_all(&mut loaded);
    (slices, loaded)
}

#[test]
fn rows_with_a_copy_are_not_visited_until_their_range_changes() {
    let mut state = filled(0..50_000);
    let mut spilled = Spilled::default();
    spilled.write_all(&mut state, SearchFor::Copies);
    assert_eq!(cold_count(&state), 0, "they are in memory as well");
    let found = state.search_cold(&mut ColdBatch::default(), SearchFor::Copies);
    assert_eq!(found, ColdSearch::Ended, "one slice passes over all of them");
    assert_eq!(checkpoint(&mut state, &spilled, 1).0, [[0u8; 0]]);

    state.undo.begin_entry(2);
    state.due.remove(&mut state.undo, (30_000, 4));
    state.undo.release(2);
    let (slices, loaded) = checkpoint(&mut state, &spilled, 2);
    assert!(slices.len() == 1 && (64 * 500..64 * 600).contains(&slices[0].len()), "the rows of one range");
    assert!((0..50_000).all(|key| loaded.rows.get(&key) == state.rows.get(&key)));
    assert!((0..50_000).all(|key| loaded.due.contains(&(key, 4)) == (key != 30_000)));
}

/// The slices of a snapshot of the state.
fn slices(state: &mut State, spilled: &Spilled) -> Vec<Vec<u8>> {
    let mut slices = Vec::new();
    state.begin_snapshot(1);
    loop {
        spilled.give_wanted_segment(state);
        let mut slice = Vec::new();
        let step = state.snapshot_slice(100_000, &mut slice);
        slices.push(slice);
        if step == SnapshotStep::Done {
            return slices;
        }
    }
}

#[test]
fn a_large_snapshot_loads_into_little_memory() {
    let mut state = filled(0..20_000);
    let slices = slices(&mut state, &Spilled::default());
    for fails in [false, true] {
        let (mut loader, mut spilled) = (SnapshotLoader::<State>::default(), Spilled::default());
        let (mut batch, mut written) = (ColdBatch::default(), 0);
        for slice in &slices {
            loader.take(slice).unwrap();
            if loader.spillable_bytes() > 1 << 20 && !(fails && written > 4) {
                loader.begin_spilling();
            }
            while loader.take_staged(&mut batch) {
                written += 1;
                if fails && written > 4 {
                    loader.give_up(&batch);
                } else {
                    loader.keep(spilled.append(&batch), &batch);
                }
                batch.clear();
            }
        }
        let mut loaded = *loader.finish().unwrap();
        assert_eq!((loaded.digest(), loaded.rows.len()), (state.digest(), 20_000));
        assert!(cold_count(&loaded) > 1_000 && (fails || loaded.spillable_bytes() < 6 << 20));
        spilled.thaw_all(&mut loaded);
        assert!((0..20_000).all(|key| loaded.rows.get(&key) == state.rows.get(&key)));
        assert_eq!(loaded.digest(), state.digest());
    }
}
