//! The format of snapshots.
//!
//! ```text
//! row in a slice    table u16 | key length u8 | row length u32 | key | row          little-endian, no padding
//! ```
//!
//! A snapshot contains the state after one entry. It is read in slices while later entries change the state. Rows that
//! the snapshot has not reached are saved before they change. Undoing the entry of the snapshot drops it.

use super::key::{Key, KeyBytes};
use super::{KEY_BYTES_MAX, Registry, TableDigest, TableId};
use thiserror::Error;

pub(super) const HEADER_BYTES: usize = 2 + 1 + 4;

/// The result of reading a slice of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotStep {
    /// There are more slices.
    More,
    /// This was the last slice.
    Done,
    /// No snapshot is open: none was begun, or it was dropped because its entry was undone. The previous slices are
    /// invalid.
    Dropped,
}

/// A row of a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SnapshotRow<'a> {
    /// The table of the row.
    pub table: TableId,
    /// The encoded key.
    pub key: &'a [u8],
    /// The encoded row.
    pub row: &'a [u8],
}

/// A snapshot that cannot be loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum LoadError {
    /// A slice ends within a row, or a length is invalid.
    #[error("a snapshot slice is malformed at byte {offset}")]
    Malformed {
        /// The offset of the row in the slice.
        offset: usize,
    },
    /// The table does not exist in this version.
    #[error("the snapshot contains rows of table {table}, which this version does not support")]
    UnknownTable {
        /// The number of the table.
        table: u16,
    },
    /// The key has the wrong length or was already loaded.
    #[error("the snapshot contains an invalid or duplicate key in table {table}")]
    Key {
        /// The number of the table.
        table: u16,
    },
}

/// What stands before the key of a row.
#[inline]
pub(super) fn row_header(table: TableId, key_length: usize, row_length: usize) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..2].copy_from_slice(&table.0.to_le_bytes());
    header[2] = key_length as u8;
    header[3..].copy_from_slice(&(row_length as u32).to_le_bytes());
    header
}

/// Appends a row to a slice.
pub(super) fn put_row<K: Key>(out: &mut Vec<u8>, table: TableId, key: &K, row: &[u8]) {
    let key = KeyBytes::of(key);
    out.extend_from_slice(&row_header(table, K::BYTES, row.len()));
    out.extend_from_slice(key.as_slice());
    out.extend_from_slice(row);
}

/// An iterator over the rows of a slice.
#[derive(Clone, Debug)]
pub struct SnapshotRows<'a> {
    bytes: &'a [u8],
    offset: usize,
}

impl<'a> SnapshotRows<'a> {
    /// Creates an iterator over `slice`, which has to contain complete rows.
    pub fn new(slice: &'a [u8]) -> Self {
        Self { bytes: slice, offset: 0 }
    }

    /// The size of the rows that were returned so far, bytes.
    pub fn offset(&self) -> usize {
        self.offset
    }

    fn take(&mut self) -> Option<SnapshotRow<'a>> {
        let rest = &self.bytes[self.offset..];
        let header = rest.get(..HEADER_BYTES)?;
        let key_length = usize::from(header[2]);
        let row_length = u32::from_le_bytes(header[3..7].try_into().ok()?) as usize;
        let body = &rest[HEADER_BYTES..];
        if key_length > KEY_BYTES_MAX {
            return None;
        }
        let row = SnapshotRow {
            table: TableId(u16::from_le_bytes([header[0], header[1]])),
            key: body.get(..key_length)?,
            row: body.get(key_length..key_length.checked_add(row_length)?)?,
        };
        self.offset += HEADER_BYTES + key_length + row_length;
        Some(row)
    }
}

impl<'a> Iterator for SnapshotRows<'a> {
    type Item = Result<SnapshotRow<'a>, LoadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.offset >= self.bytes.len() {
            return None;
        }
        let offset = self.offset;
        let row = self.take();
        if row.is_none() {
            self.offset = self.bytes.len();
        }
        Some(row.ok_or(LoadError::Malformed { offset }))
    }
}

/// Computes the table digests of a snapshot without loading it, to verify a written snapshot. A missing or repeated row
/// changes the row count and the digest of its table.
pub struct SnapshotCheck<S> {
    /// An empty state, for the tables and their hash functions.
    empty: Box<S>,
    /// The digests of the rows that were read so far.
    sums: Vec<TableDigest>,
}

impl<S: Registry + Default> Default for SnapshotCheck<S> {
    fn default() -> Self {
        let empty = Box::new(S::default());
        let sums = empty.table_digests().collect();
        Self { empty, sums }
    }
}

impl<S: Registry> SnapshotCheck<S> {
    /// Adds a slice.
    ///
    /// # Errors
    /// [`LoadError`] if the slice is malformed or does not match the tables of this version.
    pub fn take(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        // Neighbors are mostly of one table.
        let mut place = 0;
        for row in SnapshotRows::new(slice) {
            let row = row?;
            let table = row.table.0;
            let store = self.empty.store(row.table).ok_or(LoadError::UnknownTable { table })?;
            let row_hash = store.hash_row(row.key, row.row).ok_or(LoadError::Key { table })?;
            if self.sums[place].table != table {
                place = self.sums.iter().position(|sum| sum.table == table).expect("every table has a sum");
            }
            let sum = &mut self.sums[place];
            sum.row_count += 1;
            sum.total = sum.total.wrapping_add(row_hash);
        }
        Ok(())
    }

    /// The hash that a part with these rows has, or `None` if they are malformed.
    pub fn part_hash(&self, rows: &[u8]) -> Option<u64> {
        super::spilling::rows_digest(&*self.empty, rows)
    }

    /// The digests that the loaded tables would have.
    pub fn sums(&self) -> &[TableDigest] {
        &self.sums
    }
}
