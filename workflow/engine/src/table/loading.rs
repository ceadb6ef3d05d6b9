//! Builds a state from the slices of a snapshot.
//!
//! Rows are only appended at first. The indexes are built at the end, which takes a fraction of the time. Once there is no
//! room left, rows that may be on the disk go there without being in a table before.

use super::cold::{BatchPart, ColdBatch};
use super::key_range::KeyRange;
use super::segments::{Part, PartState};
use super::snapshot::SnapshotRows;
use super::spilling::SpillingState;
use super::{LoadError, Registry};

/// So many bytes of rows gather before they are written, so that those of a range are together.
const STAGED_BYTES: usize = 4 << 20;

/// Rows on their way to the disk.
#[derive(Default, Debug)]
struct StagedRows {
    bytes: Vec<u8>,
    /// The range of each row, and where it ends.
    rows: Vec<StagedRow>,
    /// The first one that was not taken.
    next: usize,
}

#[derive(Clone, Copy, Debug)]
struct StagedRow {
    range: KeyRange,
    start: u32,
    end: u32,
}

impl StagedRows {
    fn push(&mut self, range: KeyRange, row: &[u8]) {
        let start = self.bytes.len() as u32;
        self.bytes.extend_from_slice(row);
        self.rows.push(StagedRow { range, start, end: self.bytes.len() as u32 });
    }

    fn bytes_of(&self, row: &StagedRow) -> &[u8] {
        &self.bytes[row.start as usize..row.end as usize]
    }

    /// Adds ranges to the batch until it is full. Returns whether it has some.
    fn take(&mut self, batch: &mut ColdBatch) -> bool {
        if self.next == 0 {
            if self.bytes.len() < STAGED_BYTES {
                return false;
            }
            self.rows.sort_by_key(|row| row.range);
        }
        while let Some(StagedRow { range, .. }) = self.rows.get(self.next).copied() {
            let together = self.rows[self.next..].iter().take_while(|row| row.range == range);
            let mut taken_count = 0;
            let has_room = batch.add(range, (0, 0), |batch| {
                together.map(|row| self.bytes_of(row)).all(|row| {
                    let fits = batch.push_encoded(row);
                    taken_count += usize::from(fits);
                    fits
                })
            });
            if !has_room {
                return true;
            }
            self.next += taken_count;
        }
        *self = Self::default();
        !batch.is_empty()
    }
}

/// Builds a state from the slices of a snapshot. They may come in any order, each of them once.
#[derive(Debug)]
pub struct SnapshotLoader<S> {
    state: Box<S>,
    /// There once rows have to go to the disk.
    staged: Option<StagedRows>,
    /// Rows that could not be written.
    returned: Vec<u8>,
}

impl<S: Registry + Default> Default for SnapshotLoader<S> {
    fn default() -> Self {
        Self { state: Box::new(S::default()), staged: None, returned: Vec::new() }
    }
}

impl<S: Registry> SnapshotLoader<S> {
    /// Loads a slice.
    ///
    /// # Errors
    /// [`LoadError`] if the slice is malformed or does not match the tables of this version.
    pub fn take(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        let mut rows = SnapshotRows::new(slice);
        let mut start = 0;
        while let Some(row) = rows.next() {
            let row = row?;
            let table = row.table.0;
            let (store, _) = self.state.store_mut(row.table).ok_or(LoadError::UnknownTable { table })?;
            let is_valid = match self.staged.as_mut().filter(|_| store.spills()) {
                None => store.load(row.key, row.row),
                Some(staged) => {
                    let is_valid = store.load_cold(row.key, row.row);
                    if is_valid {
                        staged.push(KeyRange::of_key(row.key), &slice[start..rows.offset()]);
                    }
                    is_valid
                }
            };
            if !is_valid {
                return Err(LoadError::Key { table });
            }
            start = rows.offset();
        }
        Ok(())
    }

    /// The memory of the tables whose rows may be on the disk, bytes.
    pub fn spillable_bytes(&self) -> usize {
        self.state.spillable_bytes()
    }

    /// From now on such rows go to the disk: see [`Self::take_staged`].
    pub fn begin_spilling(&mut self) {
        self.staged.get_or_insert_default();
    }

    /// Fills an empty batch with rows that are to be written. Returns false while there are too few.
    pub fn take_staged(&mut self, batch: &mut ColdBatch) -> bool {
        assert!(batch.is_empty(), "the rows before were written");
        self.staged.as_mut().is_some_and(|staged| staged.take(batch))
    }

    /// Records that the batch was written at the address `start`.
    pub fn keep(&mut self, start: u64, batch: &ColdBatch) {
        let part = |part: &BatchPart| Part::new(&*self.state, part, batch.bytes_of(part), PartState::Cold);
        let parts = batch.parts.iter().map(part).collect();
        let cold = &mut self.state.parts_mut().0.cold;
        let segment = cold.begin(start, batch.bytes().len());
        cold.end(segment, parts);
    }

    /// The batch was not written. Its rows, and all later ones, are in memory.
    pub fn give_up(&mut self, batch: &ColdBatch) {
        self.returned.extend_from_slice(batch.bytes());
        self.return_staged();
    }

    fn return_staged(&mut self) {
        let Some(staged) = self.staged.take() else { return };
        let left = &staged.rows[staged.next..];
        left.iter().for_each(|row| self.returned.extend_from_slice(staged.bytes_of(row)));
    }

    /// The state after the last slice.
    ///
    /// # Errors
    /// [`LoadError::Key`] if the snapshot has two rows for one key.
    pub fn finish(mut self) -> Result<Box<S>, LoadError> {
        for (id, _) in S::TABLES {
            if !self.state.store_mut(*id).expect("declared").0.finish_loading() {
                return Err(LoadError::Key { table: id.0 });
            }
        }
        self.return_staged();
        for row in SnapshotRows::new(&self.returned) {
            let row = row.expect("it was checked");
            let (store, _) = self.state.store_mut(row.table).expect("it was checked");
            if !store.take_back(row.key, row.row) {
                return Err(LoadError::Key { table: row.table.0 });
            }
        }
        for row in SnapshotRows::new(&self.returned) {
            let range = KeyRange::of_key(row.expect("it was checked").key);
            if self.state.undo().cold.of_range(range).next().is_none() {
                self.state.forget_range(range);
            }
        }
        Ok(self.state)
    }
}
