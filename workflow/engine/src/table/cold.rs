//! Rows of instances that wait are on a disk: as copies of what is in memory, for a quick start ([`super::checkpoint`]), or
//! instead of it. Then they are cold.
//!
//! ```text
//! range     rows of several tables whose keys are near each other (key_range.rs); they leave and come back together
//! part      the rows of a range that were written together, as in a slice of a snapshot
//! segment   some parts: appended to a spill file with one write (segments.rs)
//!
//! in memory ── written ─▶ copied ── memory is needed ─▶ cold
//!     ▲ └───── written, memory is needed ───────────────▶ │
//!     └──── changed ────────┴────── something needs them ─┘
//! ```
//!
//! Tables do no I/O. The owner takes parts out in batches, writes them, and gives back those that a command misses.
//!
//! Invariants
//! - A range that is copied has one part with all of its rows in memory, which have not changed.
//! - What looks for a row that is not in memory, or for all rows of a scope, ends with [`MissingRows`] if the range has a part
//!   on the disk.
//! - A row changes in memory only. Rows that an uncommitted entry has changed do not leave, so undo never needs the disk.
//! - The bytes in a segment never change.
//! - A part comes back only with the bytes that memory has the hash of.

use std::collections::BTreeSet;

use thiserror::Error;

use super::key::Key;
use super::key_range::KeyRange;
use super::snapshot::put_row;
use super::{ROW_BYTES_MAX, TableId};

/// The usual size of a segment, bytes. A row that is larger has a segment of its own.
pub const SEGMENT_BYTES: usize = 256 << 10;

/// The address of a byte in a spill file.
pub fn spill_address(file: u32, offset: u32) -> u64 {
    u64::from(file) << 32 | u64::from(offset)
}

/// The file number and the offset of an address.
pub fn split_address(address: u64) -> (u32, u32) {
    ((address >> 32) as u32, address as u32)
}

/// The number of a segment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SegmentId(pub(super) u32);

/// The location of a segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentRange {
    /// Which segment.
    pub segment: SegmentId,
    /// Its [address](spill_address).
    pub start: u64,
    /// The bytes that were written there.
    pub length: usize,
}

/// The panic of looking for rows that are not in memory. Whoever reads on behalf of a command or a question catches it.
#[derive(Clone, Copy, Debug)]
pub struct MissingRows {
    pub(crate) range: KeyRange,
}

/// Rows that came back with other bytes than they had.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("the spilled rows are corrupt")]
pub struct DamagedRows;

/// A part that is wanted back. They are sorted by their places.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WantedRows {
    pub(super) segment: SegmentId,
    pub(super) offset: u32,
    pub(super) length: u32,
    /// Its number in the segment.
    pub(super) number: u32,
    pub(super) range: KeyRange,
    pub(super) hash: u64,
}

impl WantedRows {
    /// Their size in the spill file, bytes.
    pub fn byte_count(&self) -> usize {
        self.length as usize
    }

    /// The range of their keys.
    pub fn range(&self) -> KeyRange {
        self.range
    }
}

/// What a table has on the disk.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ColdUse {
    /// The number of rows.
    pub row_count: usize,
    /// The bytes of them and their keys.
    pub bytes: usize,
}

/// Why rows are looked for that may be on the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SearchFor {
    /// Those without a copy there. They stay in memory.
    Copies,
    /// Memory is needed: those that have a copy leave it at once.
    Room,
}

/// How far the search for rows that may leave memory has got.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ColdSearch {
    /// It goes on.
    More,
    /// The batch is full.
    Full,
    /// All rows have been looked at. The batch has what was found.
    Ended,
}

/// Rows on their way out of memory. They remain in their tables until they are written.
#[derive(Default, Debug)]
pub struct ColdBatch {
    bytes: Vec<u8>,
    pub(super) parts: Vec<BatchPart>,
    ranges: BTreeSet<KeyRange>,
}

/// The rows of a range in a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchPart {
    pub(super) range: KeyRange,
    pub(super) offset: u32,
    pub(super) length: u32,
    /// The range leaves memory only if no later entry has changed it.
    pub(super) idle_since: u64,
    /// Whether it has all rows of the range that are in memory.
    pub(super) is_whole: bool,
    /// The parts of the range that were cold. If one comes back meanwhile, memory has more rows than this one.
    pub(super) cold_count: usize,
}

impl ColdBatch {
    /// The rows as they are to be written.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Removes all rows.
    pub fn clear(&mut self) {
        self.parts.clear();
        self.ranges.clear();
        self.bytes.clear();
        self.bytes.shrink_to(2 * SEGMENT_BYTES);
    }

    pub(super) fn contains(&self, range: KeyRange) -> bool {
        self.ranges.contains(&range)
    }

    pub(super) fn bytes_of(&self, part: &BatchPart) -> &[u8] {
        &self.bytes[part.offset as usize..][..part.length as usize]
    }

    /// Adds the rows of a range, which `copy` pushes until they do not fit. Returns false if they do not fit beside others.
    /// Of a range that is too large for a segment some are added.
    pub(super) fn add(
        &mut self,
        range: KeyRange,
        (idle_since, cold_count): (u64, usize),
        copy: impl FnOnce(&mut Self) -> bool,
    ) -> bool {
        let offset = self.bytes.len();
        let is_whole = copy(self);
        if !is_whole && offset > 0 {
            self.bytes.truncate(offset);
            return false;
        }
        let length = (self.bytes.len() - offset) as u32;
        assert!(length > 0, "a range in memory has rows");
        self.parts.push(BatchPart { range, offset: offset as u32, length, idle_since, is_whole, cold_count });
        self.ranges.insert(range);
        true
    }

    /// Adds a row to the range that is being added. Returns false if there is no room.
    pub(super) fn push<K: Key>(&mut self, table: TableId, key: &K, row: &[u8]) -> bool {
        let start = self.bytes.len();
        put_row(&mut self.bytes, table, key, row);
        self.keep_if_it_fits(start)
    }

    /// The same for a row that is encoded already.
    pub(super) fn push_encoded(&mut self, row: &[u8]) -> bool {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(row);
        self.keep_if_it_fits(start)
    }

    /// Any first row fits.
    fn keep_if_it_fits(&mut self, start: usize) -> bool {
        let fits = start == 0 || self.bytes.len() <= SEGMENT_BYTES;
        if !fits {
            self.bytes.truncate(start);
        }
        fits
    }
}

const _: () = assert!(ROW_BYTES_MAX < u32::MAX as usize / 2, "places have 32 bits");
