//! The interface of tables for undo, digests, snapshots and memory use. It does not depend on the type of the key.

use super::checkpoint::TableSums;
use super::key_range::RangeSet;
use super::spilling::SpillingTable;
use super::{Digest, Undo};
use std::ops::AddAssign;
use std::sync::Arc;

/// The number of a table. Snapshots and digests contain it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct TableId(pub u16);

/// The digest of a table. Equal tables have equal digests.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct TableDigest {
    /// The number of the table.
    pub table: u16,
    /// The number of rows or keys.
    pub row_count: u64,
    /// The sum of their hashes ([`Digest::total`]).
    pub total: u64,
}

/// The memory use of tables, bytes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct MemoryUse {
    /// The memory of existing rows and index entries.
    pub used: usize,
    /// The part of it that has rows; the rest is for finding them.
    pub rows: usize,
    /// The allocated memory. Removing rows does not reduce it.
    pub allocated: usize,
}

impl AddAssign for MemoryUse {
    fn add_assign(&mut self, other: Self) {
        self.used += other.used;
        self.rows += other.rows;
        self.allocated += other.allocated;
    }
}

/// The maximal number of slots or keys that one slice visits. In a table that has shrunk most slots are empty.
pub const VISITED_IN_SLICE_MAX: usize = 8_192;

/// A table with encoded keys and rows.
pub trait AnyTable: SpillingTable {
    /// The number of the table.
    fn id(&self) -> TableId;

    /// Restores the previous row of a key, or removes it if there was none. Only undo uses this, so the change is not
    /// logged.
    fn restore(&mut self, undo: &mut Undo, key: &[u8], row: Option<&[u8]>);

    /// Removes all rows. The changes are logged for undo, and cold rows must be loaded first, as for a single row.
    fn clear(&mut self, undo: &mut Undo);

    /// The digest.
    fn digest(&self) -> &Digest;

    /// The memory use.
    fn memory(&self) -> MemoryUse;

    /// Frees memory that removed rows have left.
    fn release_unused_memory(&mut self) {}

    /// The number of rows or keys.
    fn row_count(&self) -> usize;

    /// What it has in memory and on the disk.
    fn sums(&self) -> TableSums;

    /// Begins a snapshot. [`AnyTable::snapshot_slice`] will return each current row once. Rows that change before that
    /// are added to the saved rows of `Undo`. A checkpoint has ranges that are left out, maybe none.
    fn begin_snapshot(&mut self, left_out: Option<&Arc<RangeSet>>);

    /// The hash of a row in the digest; `None` if the bytes are not a row of this table.
    fn hash_row(&self, key: &[u8], row: &[u8]) -> Option<u64>;

    /// Appends rows to `out` until it has `max_bytes` or until [`VISITED_IN_SLICE_MAX`] slots were visited. The last
    /// row may exceed the limit. Returns true after the last row.
    fn snapshot_slice(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> bool;

    /// Drops the open snapshot, if there is one.
    fn end_snapshot(&mut self);

    /// Loads a row of a snapshot. The table can be used after [`AnyTable::finish_loading`]. Returns false if the key or
    /// the row is invalid.
    fn load(&mut self, key: &[u8], row: &[u8]) -> bool;

    /// Completes the table after its last row. Returns false if a key was loaded twice.
    fn finish_loading(&mut self) -> bool;
}
