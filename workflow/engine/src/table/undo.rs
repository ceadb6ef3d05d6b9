//! The undo log: the previous rows of all changes since the last committed entry.
//!
//! ```text
//! changes            [ released | change | change | ...      ]   offsets only grow; the front is released
//! change             old row, key, footer: table, row length (or absent), key length   (read from the back)
//! entries            entry index -> offset of its first change
//! ```
//!
//! The buffer of changes grows to twice the size of the uncommitted entries and is reused. `Undo` also has two buffers
//! that every change needs: one for the encoded row and one for the rows that are saved for the open snapshot.

use super::cold::{SegmentId, WantedRows};
use super::key::{Key, KeyBytes};
use super::key_range::KeyRange;
use super::segments::ColdSegments;
use super::spilling::SearchPosition;
use super::{AnyTable, KEY_BYTES_MAX, MemoryUse, TableId};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use tidemill_record::value::Value;

const FOOTER_BYTES: usize = 2 + 4 + 1;
/// The capacity that a buffer keeps when unused memory is freed, bytes.
const RETAINED_BYTES: usize = 1 << 20;
const ABSENT: u32 = u32::MAX;
/// Ranges of keys whose last changes are told apart.
const CHANGED_RANGES: usize = 1 << 16;

/// A point within an entry. The changes after it can be undone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct UndoSavepoint(u64);

#[derive(Clone, Copy, Debug)]
struct EntryStart {
    entry_index: u64,
    start: u64,
}

/// A logged change.
#[derive(Default, Debug)]
pub(super) struct Change {
    bytes: Vec<u8>,
    row_length: Option<usize>,
    key_length: usize,
    table: u16,
}

impl Change {
    pub(super) fn table(&self) -> TableId {
        TableId(self.table)
    }

    pub(super) fn row(&self) -> Option<&[u8]> {
        self.row_length.map(|length| &self.bytes[..length])
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.bytes[self.row_length.unwrap_or(0)..][..self.key_length]
    }
}

/// For each range of keys the last entry that has changed a row there. Ranges that share a place share the later entry.
#[derive(Debug)]
struct LastChanges(Box<[u64; CHANGED_RANGES]>);

impl Default for LastChanges {
    fn default() -> Self {
        let entries = vec![0; CHANGED_RANGES].into_boxed_slice();
        Self(entries.try_into().expect("it has this length"))
    }
}

/// The undo log of all tables.
#[derive(Default, Debug)]
pub struct Undo {
    changes: Vec<u8>,
    /// The offset of the first byte of `changes`.
    start: u64,
    /// The offset of the first change that is not released.
    released: u64,
    entries: VecDeque<EntryStart>,
    /// The last entry that has begun.
    current_index: u64,
    /// The last released entry.
    released_index: Option<u64>,
    last_changes: LastChanges,
    pub(super) staged: Vec<u8>,
    pub(super) saved: Vec<u8>,
    pub(super) change: Change,
    /// The cold rows of all tables.
    pub(super) cold: ColdSegments,
    /// The searches for more of them, by what they are for.
    pub(super) searches: [SearchPosition; 2],
    /// The tables whose rows may be cold.
    pub(super) spilling: Vec<TableId>,
}

impl Undo {
    /// Creates an empty undo log.
    pub fn new() -> Self {
        Self::default()
    }

    /// Tells which tables there are.
    pub fn declare<'t>(&mut self, tables: impl IntoIterator<Item = &'t dyn AnyTable>) {
        let spilling = tables.into_iter().filter(|table| table.spills());
        self.spilling = spilling.map(|table| table.id()).collect();
    }

    /// Begins the entry `entry_index` or continues it. The index must not decrease.
    pub fn begin_entry(&mut self, entry_index: u64) {
        let last = self.entries.back().map(|mark| mark.entry_index);
        if last == Some(entry_index) {
            return;
        }
        assert!(last < Some(entry_index), "entry {entry_index} starts after entry {last:?}");
        assert!(self.released_index < Some(entry_index), "entry {entry_index} is already released");
        self.entries.push_back(EntryStart { entry_index, start: self.end() });
        self.current_index = entry_index;
    }

    /// A savepoint at the current end of the log.
    pub fn savepoint(&self) -> UndoSavepoint {
        UndoSavepoint(self.end())
    }

    /// The last entry that can be undone.
    pub fn last_entry_index(&self) -> Option<u64> {
        self.entries.back().map(|mark| mark.entry_index)
    }

    /// Releases the changes of entries up to `entry_index`. They are committed and cannot be undone any more.
    pub fn release(&mut self, entry_index: u64) {
        while self.entries.front().is_some_and(|mark| mark.entry_index <= entry_index) {
            self.entries.pop_front();
        }
        self.released = self.entries.front().map_or(self.end(), |mark| mark.start);
        // What remains moves only when it is the smaller part.
        let released = (self.released - self.start) as usize;
        if released >= self.changes.len() - released {
            self.changes.drain(..released);
            self.start = self.released;
        }
        self.released_index = self.released_index.max(Some(entry_index));
    }

    /// The size of the changes of uncommitted entries, bytes.
    pub fn unreleased_bytes(&self) -> usize {
        (self.end() - self.released) as usize
    }

    /// The size of the logged changes and the allocated memory.
    pub fn memory(&self) -> MemoryUse {
        let buffers = self.staged.capacity() + self.saved.capacity() + self.change.bytes.capacity();
        MemoryUse {
            used: self.unreleased_bytes() + self.saved.len() + self.cold.memory_bytes(),
            rows: 0,
            allocated: self.changes.capacity()
                + buffers
                + self.entries.capacity() * size_of::<EntryStart>()
                + self.cold.memory_bytes(),
        }
    }

    /// Shrinks buffers that large entries have enlarged.
    pub(super) fn release_unused_memory(&mut self) {
        self.change.bytes.clear();
        for buffer in [&mut self.changes, &mut self.staged, &mut self.saved, &mut self.change.bytes] {
            buffer.shrink_to(RETAINED_BYTES.max(2 * buffer.len()));
        }
    }

    /// Encodes a row for `Table::put_staged`. The table is not borrowed, so `value` may borrow the row that it
    /// replaces.
    pub fn stage<'v, V: Value<'v>>(&mut self, value: &V) {
        self.staged.clear();
        value.put(&mut self.staged);
    }

    /// Like [`Self::stage`], for a row that `put` appends to an empty buffer.
    pub fn stage_with(&mut self, put: impl FnOnce(&mut Vec<u8>)) {
        self.staged.clear();
        put(&mut self.staged);
    }

    /// Logs the previous row of a key.
    #[inline(always)]
    pub(super) fn log(&mut self, table: TableId, key: &KeyBytes, row: Option<&[u8]>) {
        assert!(!self.entries.is_empty(), "table {} changes outside of an entry", table.0);
        let key = key.as_slice();
        // Key and footer are appended together. Their length is a constant where this is inlined.
        let mut tail = [0u8; KEY_BYTES_MAX + FOOTER_BYTES];
        let (key_part, footer) = tail.split_at_mut(key.len());
        key_part.copy_from_slice(key);
        footer[..2].copy_from_slice(&table.0.to_le_bytes());
        footer[2..6].copy_from_slice(&row.map_or(ABSENT, |row| row.len() as u32).to_le_bytes());
        footer[6] = key.len() as u8;
        if let Some(row) = row {
            self.changes.extend_from_slice(row);
        }
        self.changes.extend_from_slice(&tail[..key.len() + FOOTER_BYTES]);
    }

    /// Removes all entries after `entry_index` from the list of entries. Returns the savepoint at the start of the
    /// first one.
    pub(super) fn remove_entries_after(&mut self, entry_index: u64) -> UndoSavepoint {
        assert!(
            self.released_index <= Some(entry_index),
            "entry {entry_index} is undone, but {:?} was released",
            self.released_index
        );
        let mut savepoint = self.savepoint();
        while let Some(mark) = self.entries.back().filter(|mark| mark.entry_index > entry_index) {
            savepoint = UndoSavepoint(mark.start);
            self.entries.pop_back();
        }
        savepoint
    }

    /// Moves the last change after `savepoint` from the log to `self.change`. Returns false if there is none.
    pub(super) fn pop(&mut self, savepoint: UndoSavepoint) -> bool {
        assert!(
            savepoint.0 >= self.released && savepoint.0 <= self.end(),
            "released changes cannot be undone"
        );
        if self.end() == savepoint.0 {
            return false;
        }
        let (before, footer) = self.changes.split_at(self.changes.len() - FOOTER_BYTES);
        let row_length = u32::from_le_bytes(footer[2..6].try_into().expect("four bytes"));
        let change = &mut self.change;
        change.table = u16::from_le_bytes([footer[0], footer[1]]);
        change.row_length = (row_length != ABSENT).then_some(row_length as usize);
        change.key_length = usize::from(footer[6]);
        let start = before.len() - change.key_length - change.row_length.unwrap_or(0);
        change.bytes.clear();
        change.bytes.extend_from_slice(&before[start..]);
        self.changes.truncate(start);
        true
    }

    /// Saves a row for the open snapshot because it is about to change.
    pub(super) fn save<K: Key>(&mut self, table: TableId, key: &K, row: &[u8]) {
        super::snapshot::put_row(&mut self.saved, table, key, row);
    }

    fn end(&self) -> u64 {
        self.start + self.changes.len() as u64
    }
}

/// Which ranges of keys may leave memory.
impl Undo {
    /// Notes that the current entry changes a row of this range.
    #[inline]
    pub(super) fn note_change(&mut self, range: KeyRange) {
        if self.cold.is_copied(range) {
            self.cold.outdate(range);
        }
        self.last_changes.0[range.slot(CHANGED_RANGES)] = self.current_index;
    }

    /// Notes that rows of this range came back because something needed them.
    pub(super) fn note_use(&mut self, range: KeyRange) {
        let last = &mut self.last_changes.0[range.slot(CHANGED_RANGES)];
        *last = (*last).max(self.released_index.unwrap_or(0));
    }

    /// An entry after which none has changed a row of this range.
    pub(super) fn last_change(&self, range: KeyRange) -> u64 {
        self.last_changes.0[range.slot(CHANGED_RANGES)]
    }

    /// The last entry that cannot be undone any more.
    pub(super) fn last_released(&self) -> u64 {
        self.released_index.unwrap_or(0)
    }

    /// The cold rows of a range.
    pub(crate) fn cold_rows_of(&self, range: KeyRange) -> impl Iterator<Item = WantedRows> {
        self.cold.of_range(range)
    }

    /// Registers a segment that is about to be written at the address `start`.
    pub(crate) fn begin_segment(&mut self, start: u64, length: usize) -> SegmentId {
        self.cold.begin(start, length)
    }

    /// The segment will not be written.
    pub(crate) fn give_up_segment(&mut self, segment: SegmentId) {
        self.cold.end(segment, Vec::new());
    }

    /// Where the bytes of rows are in the file.
    pub(crate) fn place_of(&self, wanted: &WantedRows) -> Range<u64> {
        let start = self.cold.range(wanted.segment).start + u64::from(wanted.offset);
        start..start + u64::from(wanted.length)
    }

    /// The bytes of rows in the file that are what the tables have, and of those that were.
    pub(crate) fn file_use(&self) -> (u64, u64) {
        (self.cold.live_bytes(), self.cold.outdated_bytes())
    }

    /// The number of snapshots and checkpoints that have begun.
    pub(crate) fn snapshot_count(&self) -> u32 {
        self.cold.snapshot_count()
    }

    /// The spill files that are in use, and the used bytes of each.
    pub(crate) fn used_files(&self) -> &BTreeMap<u32, u64> {
        self.cold.files()
    }
}
