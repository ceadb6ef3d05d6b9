//! Checkpoints: the rows of a state that are not in spill files, and the locations of the others.
//!
//! ```text
//! sums         version u32 | table count u32 | tables: number u16 | rows u64 | bytes u64 | digest 64 x u64
//! rows         as in a snapshot, but the keys of ordered sets are packed (packed.rs)
//! segments     the places of the other rows (listed.rs)
//! ```
//!
//! Little-endian, no padding. The sums cover the tables that can spill. If a release has a different set of such tables,
//! [`CheckpointLoader`] declines the checkpoint, and the owner loads it row by row like a full snapshot.

use super::cold::ColdUse;
use super::key_range::{KeyRange, RangeSet};
use super::listed::ListedSegment;
use super::segments::ColdSegments;
use super::spilling::table_bit;
use super::{Digest, LoadError, Registry, SnapshotLoader, SnapshotStep, SpillingState, TableId, unpack_rows};

const VERSION: u32 = 3;

/// Takes bytes from the front.
pub(super) fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

/// What a table had when a checkpoint began, in memory and in the file.
#[derive(Clone, Debug)]
pub struct TableSums {
    /// The rows, and the bytes of them and their keys.
    pub(crate) rows: ColdUse,
    pub(super) digest: Digest,
}

impl TableSums {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.rows.row_count as u64).to_le_bytes());
        out.extend_from_slice(&(self.rows.bytes as u64).to_le_bytes());
        self.digest.put(out);
    }

    fn take(bytes: &mut &[u8]) -> Option<Self> {
        let row_count = usize::try_from(u64::from_le_bytes(take(bytes)?)).ok()?;
        let row_bytes = usize::try_from(u64::from_le_bytes(take(bytes)?)).ok()?;
        Some(Self { rows: ColdUse { row_count, bytes: row_bytes }, digest: Digest::take(bytes)? })
    }

    /// What is left for the file when a table has `rows` of it in memory. `None` if that cannot be.
    pub(super) fn rest(&self, rows: ColdUse, digest: &Digest, ranges: &RangeSet) -> Option<ColdUse> {
        let rest = ColdUse {
            row_count: self.rows.row_count.checked_sub(rows.row_count)?,
            bytes: self.rows.bytes.checked_sub(rows.bytes)?,
        };
        let is_sound = match rest.row_count {
            0 => ranges.is_empty() && rest.bytes == 0 && *digest == self.digest,
            _ => !ranges.is_empty(),
        };
        is_sound.then_some(rest)
    }
}

/// A state that can be written as a checkpoint.
pub trait CheckpointState: SpillingState {
    /// Begins a checkpoint of the state after entry `entry_index`, like a snapshot, and appends its sums. Its slices have the
    /// rows without a copy in the file. [`Self::checkpoint_parts`] has the places of the others.
    fn begin_checkpoint(&mut self, entry_index: u64, out: &mut Vec<u8>) {
        self.note_outdated();
        self.begin_reading(entry_index, true);
        let spilling = &self.undo().spilling;
        out.extend_from_slice(&VERSION.to_le_bytes());
        out.extend_from_slice(&(spilling.len() as u32).to_le_bytes());
        for id in spilling {
            out.extend_from_slice(&id.0.to_le_bytes());
            self.store(*id).expect("declared").sums().put(out);
        }
    }

    /// Appends places until `out` has `bytes`. Call it after the last slice of rows.
    fn checkpoint_parts(&mut self, bytes: usize, out: &mut Vec<u8>) -> SnapshotStep {
        let (undo, snapshot) = self.parts_mut();
        if !snapshot.is_open() {
            return SnapshotStep::Dropped;
        }
        if !undo.cold.list_slice(bytes, out) {
            return SnapshotStep::More;
        }
        self.end_reading();
        SnapshotStep::Done
    }
}

impl<S: Registry> CheckpointState for S {}

/// Builds a state from a checkpoint.
#[derive(Debug)]
pub struct CheckpointLoader<S> {
    rows: SnapshotLoader<S>,
    /// The last slice, as a snapshot has it.
    unpacked: Vec<u8>,
    sums: Vec<(TableId, TableSums)>,
    segments: ColdSegments,
}

impl<S: Registry + Default> CheckpointLoader<S> {
    /// Begins with the sums. `None` if they are of another version.
    pub fn new(mut sums: &[u8]) -> Option<Self> {
        if u32::from_le_bytes(take(&mut sums)?) != VERSION {
            return None;
        }
        let count = u32::from_le_bytes(take(&mut sums)?);
        let table = |_| {
            let id = TableId(u16::from_le_bytes(take(&mut sums)?));
            Some((id, TableSums::take(&mut sums)?))
        };
        let tables: Vec<_> = (0..count).map(table).collect::<Option<_>>()?;
        let own = S::default();
        let is_own = tables.iter().map(|(id, _)| id).eq(&own.undo().spilling) && sums.is_empty();
        is_own.then(|| Self {
            rows: SnapshotLoader::default(),
            unpacked: Vec::new(),
            sums: tables,
            segments: ColdSegments::default(),
        })
    }

    /// Loads a slice of rows.
    ///
    /// # Errors
    /// [`LoadError`] if the slice is malformed or does not match the tables of this version.
    pub fn take_rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.unpacked.clear();
        unpack_rows(slice, &mut self.unpacked)?;
        self.rows.take(&self.unpacked)
    }

    /// Loads the places of other rows. `None` if they are malformed.
    pub fn take_parts(&mut self, mut bytes: &[u8]) -> Option<()> {
        while !bytes.is_empty() {
            self.segments.load_segment(ListedSegment::take(&mut bytes)?)?;
        }
        Some(())
    }

    /// The state after the last slice.
    ///
    /// # Errors
    /// [`LoadError::Key`] if rows are missing or there twice.
    pub fn finish(self) -> Result<Box<S>, LoadError> {
        let mut state = self.rows.finish()?;
        let parts: Vec<(KeyRange, u16)> =
            self.segments.sorted_parts().map(|part| (part.range, part.tables)).collect();
        for (place, (id, sums)) in self.sums.into_iter().enumerate() {
            let (table, _) = state.store_mut(id).expect("it was looked for");
            // A table that shares its bit gets the ranges of the others too, unless all its rows are loaded.
            let is_shared = table_bit(place) == table_bit(place + 1);
            let is_loaded = is_shared && table.row_count() == sums.rows.row_count;
            let own = parts.iter().filter(|(_, tables)| !is_loaded && tables & table_bit(place) != 0);
            let ranges = RangeSet::from_sorted(own.map(|(range, _)| *range));
            if !table.load_rest(sums, ranges) {
                return Err(LoadError::Key { table: id.0 });
            }
        }
        state.parts_mut().0.cold = self.segments;
        Ok(state)
    }
}
