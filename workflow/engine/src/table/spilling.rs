//! How rows of a state are written to the disk in ranges of keys, leave memory, and come back.
//!
//! The search for rows that may be written goes round through the places of rows. A range that was changed since the last round
//! stays, unless that would be most of them. A search for room costs as much as there is in memory, and one for copies as
//! much as there is without a copy.

use super::any_table::VISITED_IN_SLICE_MAX;
use super::checkpoint::TableSums;
use super::cold::{
    ColdBatch, ColdSearch, ColdUse, DamagedRows, SearchFor, SegmentId, SegmentRange, WantedRows,
};
use super::key_range::{KeyRange, RangeSet};
use super::segments::{Part, PartState};
use super::snapshot::{SnapshotRow, SnapshotRows};
use super::{AnyTable, Registry, TableId, Undo};

/// Rows that the last entries have changed are not copied: most of their instances end soon.
const RECENT_ENTRIES: u64 = 4_096;
/// So many bytes are copied, or leave memory, at a time.
const SLICE_BYTES: usize = 64 << 10;

const _: () = assert!(super::DIGEST_VERSION == 1, "stored checkpoints need version 1 to verify their parts");

/// A table whose rows may leave memory, if it is declared so.
pub trait SpillingTable {
    /// Whether it is declared so.
    fn spills(&self) -> bool;

    /// What it has on the disk.
    fn cold_use(&self) -> ColdUse;

    /// The ranges that have rows on the disk.
    fn cold_ranges(&self) -> &RangeSet;

    /// The number of places of rows, in use or not. The rows of a table without places leave with those of other tables.
    fn slot_count(&self) -> u32;

    /// The range of the row at a place.
    fn range_at(&self, slot: u32) -> Option<KeyRange>;

    /// This place or a later one. No row before that one lacks a copy.
    fn skip_copied(&self, slot: u32) -> u32;

    /// Adds the rows of a range to the batch. Returns false if they do not fit.
    fn copy_range(&self, range: KeyRange, batch: &mut ColdBatch) -> bool;

    /// A row has a copy on the disk now.
    fn note_copied(&mut self, undo: &mut Undo, key: &[u8]);

    /// The rows of a range have no copy any more.
    fn note_outdated(&mut self, range: KeyRange);

    /// Frees the memory of a row, which is on the disk now.
    fn let_go(&mut self, undo: &mut Undo, key: &[u8], row: &[u8]);

    /// Takes a row back into memory. Returns false if it is there already.
    fn take_back(&mut self, key: &[u8], row: &[u8]) -> bool;

    /// There is nothing of this range on the disk any more.
    fn forget_range(&mut self, range: KeyRange);

    /// Like `AnyTable::load`, for a row that goes to the disk.
    fn load_cold(&mut self, key: &[u8], row: &[u8]) -> bool;

    /// All rows that were not loaded are on the disk, in these ranges. Returns false if that cannot be.
    fn load_rest(&mut self, sums: TableSums, ranges: RangeSet) -> bool;
}

/// Where the search for rows that may leave memory goes on.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct SearchPosition {
    table: usize,
    slot: u32,
    /// A range leaves if no later entry has changed it.
    idle_since: u64,
    /// In this round everything leaves that can.
    is_urgent: bool,
    taken_count: u32,
    spared_count: u32,
}

impl SearchPosition {
    /// All rows have been looked at. Entries up to `released` cannot be undone.
    fn end_round(&mut self, released: u64, has_found_none: bool) -> ColdSearch {
        let has_spared_all = has_found_none && self.spared_count > 0 && !self.is_urgent;
        let is_urgent = self.spared_count > self.taken_count;
        *self = Self { idle_since: released, is_urgent, ..Self::default() };
        if has_spared_all { ColdSearch::More } else { ColdSearch::Ended }
    }
}

/// The contribution of encoded rows to the digest of a state, or `None` if they are malformed.
///
/// It serves as the checksum of a part. A checkpoint can therefore be compared with the tables without reading its parts.
pub(super) fn rows_digest<S: Registry + ?Sized>(state: &S, rows: &[u8]) -> Option<u64> {
    SnapshotRows::new(rows).try_fold(0u64, |sum, row| {
        let row = row.ok()?;
        Some(sum.wrapping_add(state.store(row.table)?.hash_row(row.key, row.row)?))
    })
}

/// A state whose rows may leave memory.
pub trait SpillingState: Registry {
    /// The memory of the tables whose rows may leave it, bytes.
    fn spillable_bytes(&self) -> usize {
        let tables = self.undo().spilling.iter();
        tables.map(|id| self.store(*id).expect("declared").memory().used).sum()
    }

    /// Tells the tables which ranges have lost their copies. The table that changes a row does not know the others.
    fn note_outdated(&mut self) {
        while let Some(range) = self.parts_mut().0.cold.take_outdated() {
            for_spilling(self, |table| table.note_outdated(range));
        }
    }

    /// Adds rows that are to be written to the batch until it is full or a limited number of places was visited. The rows
    /// stay in memory until [`Self::freeze`].
    fn search_cold(&mut self, batch: &mut ColdBatch, search_for: SearchFor) -> ColdSearch {
        self.note_outdated();
        let mut position = self.undo().searches[search_for as usize];
        let found = search_from(self, &mut position, batch, search_for);
        self.parts_mut().0.searches[search_for as usize] = position;
        found
    }

    /// The batch was written to this segment, except for ranges that have changed: frees the memory of its rows if it is
    /// needed.
    fn freeze(&mut self, segment: SegmentId, batch: &ColdBatch, search_for: SearchFor) {
        let mut parts = Vec::with_capacity(batch.parts.len());
        // A snapshot that began meanwhile reads the segment, and would get the rows twice.
        let is_usable = !self.undo().cold.is_awaited(segment);
        for part in batch.parts.iter().filter(|_| is_usable) {
            if self.undo().last_change(part.range) > part.idle_since {
                continue;
            }
            let bytes = batch.bytes_of(part);
            // A copy has all rows of its range.
            let is_whole = part.is_whole && self.undo().cold.of_range(part.range).count() == part.cold_count;
            let state = match search_for {
                SearchFor::Copies if is_whole => PartState::Copied,
                _ => PartState::Cold,
            };
            match state {
                PartState::Copied => {
                    for_rows(self, bytes, |table, undo, row| table.note_copied(undo, row.key))
                }
                _ => let_go(self, bytes),
            }
            parts.push(Part::new(self, part, bytes, state));
        }
        self.parts_mut().0.cold.end(segment, parts);
    }

    /// Takes rows back into memory. Returns their number: none if they are back already.
    ///
    /// # Errors
    /// [`DamagedRows`] if they have other bytes than they had.
    fn thaw(&mut self, wanted: &WantedRows, bytes: &[u8]) -> Result<usize, DamagedRows> {
        if !self.undo().cold.has(wanted) {
            return Ok(0);
        }
        if bytes.len() != wanted.length as usize || rows_digest(self, bytes) != Some(wanted.hash) {
            return Err(DamagedRows);
        }
        let undo = self.parts_mut().0;
        if undo.cold.is_owed(wanted) {
            undo.saved.extend_from_slice(bytes);
        }
        // A copy would not have these.
        if undo.cold.is_copied(wanted.range) {
            undo.cold.outdate(wanted.range);
        }
        let mut count = 0;
        for row in SnapshotRows::new(bytes) {
            let row = row.expect("the hash is that of rows");
            let (store, _) = self.store_mut(row.table).expect("declared");
            assert!(store.take_back(row.key, row.row), "a row is in memory or on the disk");
            count += 1;
        }
        let undo = self.parts_mut().0;
        undo.note_use(wanted.range);
        if undo.cold.release(wanted) {
            self.forget_range(wanted.range);
        }
        Ok(count)
    }

    /// There is nothing of this range on the disk any more.
    fn forget_range(&mut self, range: KeyRange) {
        for_spilling(self, |table| table.forget_range(range));
    }

    /// Stops using the next segment of a file. Returns the parts that must be thawed to complete that.
    fn vacate_segment(&mut self, file: u32) -> Vec<WantedRows> {
        let cold = &mut self.parts_mut().0.cold;
        let Some(segment) = cold.first_in_file(file) else { return Vec::new() };
        cold.outdate_segment(segment);
        cold.of_segment(segment).collect()
    }

    /// The segment whose rows the open snapshot needs next ([`Self::give_segment`]). Until then its slices are empty.
    fn wanted_segment(&mut self) -> Option<SegmentRange> {
        let (undo, snapshot) = self.parts_mut();
        let has_tables = snapshot.has_tables(Self::TABLES.len());
        if has_tables { undo.cold.next_in_snapshot() } else { None }
    }

    /// Gives the open snapshot the bytes of the segment that it wants. Its next slice has the rows.
    ///
    /// # Errors
    /// [`DamagedRows`] if some have other bytes than they had.
    fn give_segment(&mut self, segment: SegmentId, bytes: &[u8]) -> Result<(), DamagedRows> {
        let cold = &self.undo().cold;
        let checked = cold.of_segment(segment).filter(|part| cold.is_owed(part)).map(|part| {
            let rows = bytes.get(part.offset as usize..(part.offset + part.length) as usize);
            rows.filter(|rows| rows_digest(self, rows) == Some(part.hash)).ok_or(DamagedRows)
        });
        let rows: Vec<&[u8]> = checked.collect::<Result<_, _>>()?;
        let undo = self.parts_mut().0;
        rows.into_iter().for_each(|rows| undo.saved.extend_from_slice(rows));
        undo.cold.passed_in_snapshot(segment);
        Ok(())
    }
}

impl<S: Registry> SpillingState for S {}

/// Visits the tables whose rows may leave memory.
fn for_spilling<S: Registry + ?Sized>(state: &mut S, visit: impl Fn(&mut dyn AnyTable)) {
    for at in 0..state.undo().spilling.len() {
        let id = state.undo().spilling[at];
        visit(state.store_mut(id).expect("declared").0);
    }
}

/// Visits these rows with their tables.
fn for_rows<S: Registry + ?Sized>(
    state: &mut S,
    rows: &[u8],
    visit: impl Fn(&mut dyn AnyTable, &mut Undo, SnapshotRow<'_>),
) {
    for row in SnapshotRows::new(rows) {
        let row = row.expect("it was encoded here");
        let (table, undo) = state.store_mut(row.table).expect("declared");
        visit(table, undo, row);
    }
}

/// Frees the memory of these rows.
fn let_go<S: Registry + ?Sized>(state: &mut S, rows: &[u8]) {
    for_rows(state, rows, |table, undo, row| table.let_go(undo, row.key, row.row));
}

/// A copied range leaves memory. Returns the size of its rows.
fn let_go_copied<S: Registry + ?Sized>(state: &mut S, range: KeyRange) -> usize {
    let mut rows = ColdBatch::default();
    assert!(copy_range(state, range, &mut rows), "a copied range fits into a segment");
    let_go(state, rows.bytes());
    let hash = rows_digest(state, rows.bytes()).expect("the rows come from these tables");
    state.parts_mut().0.cold.let_go(range, hash);
    rows.bytes().len()
}

/// The bit of a table in the stored description of a part. All tables from the sixteenth on share the last one.
pub(super) fn table_bit(place: usize) -> u16 {
    // The states in unit tests have few tables.
    1 << place.min(if cfg!(test) { 1 } else { 15 })
}

/// The tables that have these rows, as bits.
pub(super) fn tables_of(spilling: &[TableId], rows: &[u8]) -> u16 {
    let (mut tables, mut last) = (0, None);
    for row in SnapshotRows::new(rows) {
        let table = row.expect("it was encoded here").table;
        if last != Some(table) {
            last = Some(table);
            let place = spilling.iter().position(|id| *id == table).expect("its rows may leave memory");
            tables |= table_bit(place);
        }
    }
    tables
}

fn search_from<S: Registry + ?Sized>(
    state: &mut S,
    position: &mut SearchPosition,
    batch: &mut ColdBatch,
    search_for: SearchFor,
) -> ColdSearch {
    let (mut free_bytes, released) = (0, state.undo().last_released());
    let full_bytes = batch.bytes().len() + SLICE_BYTES;
    for _ in 0..VISITED_IN_SLICE_MAX {
        let undo = state.undo();
        let Some(id) = undo.spilling.get(position.table) else {
            return position.end_round(released, batch.is_empty());
        };
        let table = state.store(*id).expect("declared");
        if search_for == SearchFor::Copies {
            position.slot = table.skip_copied(position.slot);
        }
        if position.slot >= table.slot_count() {
            (position.table, position.slot) = (position.table + 1, 0);
            continue;
        }
        let range = table.range_at(position.slot).filter(|range| !batch.contains(*range));
        let is_copied = range.is_some_and(|range| undo.cold.is_copied(range));
        if let Some(range) = range.filter(|_| !is_copied || search_for == SearchFor::Room) {
            let idle_since = match search_for {
                _ if position.is_urgent => released,
                SearchFor::Room => position.idle_since,
                SearchFor::Copies => position.idle_since.max(released.saturating_sub(RECENT_ENTRIES)),
            };
            let known = || (idle_since, state.undo().cold.of_range(range).count());
            if undo.last_change(range) > idle_since {
                position.spared_count += 1;
            } else if is_copied {
                free_bytes += let_go_copied(state, range);
                position.taken_count += 1;
                if free_bytes >= SLICE_BYTES {
                    return ColdSearch::More;
                }
            } else if batch.add(range, known(), |batch| copy_range(state, range, batch)) {
                position.taken_count += 1;
                if batch.bytes().len() >= full_bytes {
                    return ColdSearch::More;
                }
            } else {
                return ColdSearch::Full;
            }
        }
        position.slot += 1;
    }
    ColdSearch::More
}

fn copy_range<S: Registry + ?Sized>(state: &S, range: KeyRange, batch: &mut ColdBatch) -> bool {
    let mut tables = state.undo().spilling.iter();
    tables.all(|id| state.store(*id).expect("declared").copy_range(range, batch))
}
