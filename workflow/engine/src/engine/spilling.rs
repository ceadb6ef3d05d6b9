//! What writes rows of instances that wait to the disk, takes them out of memory, and gives them back.
//!
//! ```text
//! search ─▶ begin_segment ─▶ the owner writes ─▶ freeze        thaw ◀─ the owner reads ◀─ place_of ◀─ Blocked::Rows
//! ```

use std::collections::BTreeMap;
use std::ops::Range;

use super::Engine;
use crate::state::State;
use crate::table::{
    ColdBatch, ColdSearch, ColdUse, DamagedRows, Registry, SearchFor, SegmentId, SegmentRange, SpillingState,
    WantedRows,
};

/// Access to the cold rows of a state. It does not change what the state holds.
pub struct Spilling<'a>(&'a mut State);

impl Engine {
    /// Access to the cold rows.
    pub fn spilling(&mut self) -> Spilling<'_> {
        Spilling(&mut self.state)
    }

    /// The memory of rows that may leave it, with the indexes for them, bytes.
    pub fn spillable_bytes(&self) -> usize {
        self.state.spillable_bytes()
    }

    /// The tables whose rows may be cold, and what they have on the disk.
    pub fn cold_tables(&self) -> impl Iterator<Item = (&'static str, ColdUse)> {
        let tables = State::TABLES.iter().map(|(id, name)| (*name, self.state.store(*id).expect("declared")));
        tables.filter(|(_, table)| table.spills()).map(|(name, table)| (name, table.cold_use()))
    }

    /// The bytes of rows in the file that are what the tables have.
    pub fn bytes_in_file(&self) -> u64 {
        self.state.undo.file_use().0
    }
}

impl Spilling<'_> {
    /// Whether history was deleted since the last call. The obsolete rows in the files may still have its values.
    pub fn take_erasure(&mut self) -> bool {
        self.0.replace_erasure(false)
    }

    /// The memory of rows that may leave it, with the indexes for them, bytes.
    pub fn spillable_bytes(&self) -> usize {
        self.0.spillable_bytes()
    }

    /// Tells the tables which of their rows have lost their copies. Call it once a turn: then each call has little to do.
    pub fn note_outdated(&mut self) {
        self.0.note_outdated();
    }

    /// The number of snapshots and checkpoints that have begun.
    pub fn snapshot_count(&self) -> u32 {
        self.0.undo.snapshot_count()
    }

    /// Adds rows to the batch until it is full or a limited number of places was visited. They stay in memory until
    /// [`Self::freeze`]. For room those leave at once that are on the disk already.
    pub fn search(&mut self, batch: &mut ColdBatch, search_for: SearchFor) -> ColdSearch {
        self.0.search_cold(batch, search_for)
    }

    /// Registers a batch that is about to be written at the address `start`.
    pub fn begin_segment(&mut self, start: u64, batch: &ColdBatch) -> SegmentId {
        self.0.undo.begin_segment(start, batch.bytes().len())
    }

    /// The batch was written to its segment. Its rows leave memory if that was for room, unless they have changed since.
    pub fn freeze(&mut self, segment: SegmentId, batch: &ColdBatch, search_for: SearchFor) {
        self.0.freeze(segment, batch, search_for);
    }

    /// The bytes of rows in the file that are what the tables have, and of those that were.
    pub fn file_use(&self) -> (u64, u64) {
        self.0.undo.file_use()
    }

    /// The batch was not written: its rows stay in memory.
    pub fn give_up(&mut self, segment: SegmentId) {
        self.0.undo.give_up_segment(segment);
    }

    /// Where the bytes of rows are in the file.
    pub fn place_of(&self, wanted: &WantedRows) -> Range<u64> {
        self.0.undo.place_of(wanted)
    }

    /// Takes rows back into memory. Returns their number: none if they are back already.
    ///
    /// # Errors
    /// [`DamagedRows`] if they have other bytes than they had.
    pub fn thaw(&mut self, wanted: &WantedRows, bytes: &[u8]) -> Result<usize, DamagedRows> {
        self.0.thaw(wanted, bytes)
    }

    /// The spill files that are in use, and the used bytes of each.
    pub fn used_files(&self) -> &BTreeMap<u32, u64> {
        self.0.undo.used_files()
    }

    /// Stops using the next segment of a file. Returns the rows that must be thawed to complete that.
    pub fn vacate_segment(&mut self, file: u32) -> Vec<WantedRows> {
        self.0.vacate_segment(file)
    }

    /// Whether the open snapshot has rows that its next slice will take.
    pub fn has_saved_rows(&self) -> bool {
        self.saved_bytes() > 0
    }

    /// The size of these rows, bytes.
    pub fn saved_bytes(&self) -> usize {
        self.0.saved_bytes()
    }

    /// The segment that the open snapshot waits for.
    pub fn wanted_segment(&mut self) -> Option<SegmentRange> {
        self.0.wanted_segment()
    }

    /// Gives the open snapshot the segment that it waits for.
    ///
    /// # Errors
    /// [`DamagedRows`] if some rows have other bytes than they had.
    pub fn give_segment(&mut self, segment: SegmentId, bytes: &[u8]) -> Result<(), DamagedRows> {
        self.0.give_segment(segment, bytes)
    }
}
