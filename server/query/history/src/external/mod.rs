//! The interface to an external store, such as PostgreSQL, that keeps finished instances after they have expired here.
//!
//! An exporter copies the rows of finished instances with an [`EndedReader`], in the order of the log positions at which
//! they finished. Instances that are too large for the archive, and those that were migrated from release 0.2, have no
//! position. They are reported with position 0.
//!
//! Searches read the rows back through [`ExternalStore`], and evaluate them with the same SQL as the archive's rows.

mod ended;

use std::collections::BTreeMap;

pub use ended::{EndedReader, ProcessInfo, Retained};
pub use rusqlite::types::ValueRef;
use tidemill_core::ids::PartitionId;
use tidemill_search::SearchError;

pub use crate::archive::{Bounds, Chunk, DAY_MS, POSITION, Selection, Values, column_number};
pub use crate::tables::{TABLES, table_number};

/// The external stores of a broker. All partitions in one call have the same store.
pub trait ExternalStore: Send + Sync {
    /// The position before which all finished instances have been exported; `None` if the partition is not exported.
    /// Later instances do not expire because of their age.
    fn exported_position(&self, partition: PartitionId) -> Option<i64>;

    /// The name of the store that searches of a partition should read. This does no I/O.
    fn store_of(&self, partition: PartitionId) -> Option<String>;

    /// Describes what the store has of each partition; `None` if it has nothing of that log. There is an error if the store
    /// cannot be read, or has not yet executed the erasures up to the position that is given with the partition.
    fn inventories(&self, partitions: &[(PartitionId, i64)]) -> Vec<Result<Option<Inventory>, SearchError>>;

    /// Reads a few thousand rows at once, in any order. Each group of days gets an equal share.
    ///
    /// # Errors
    /// As for [`Self::scan`].
    fn sample(&self, scan: &Scan<'_>, groups: &[Vec<i64>]) -> Result<Sample, SearchError>;

    /// Calls `take` with pages of the rows of some days, until there are no more or it returns `false`.
    ///
    /// # Errors
    /// [`SearchError::Unavailable`] makes the search incomplete. Any other error makes it fail.
    fn scan(
        &self,
        scan: &Scan<'_>,
        days: &[i64],
        take: &mut dyn FnMut(ScanPage) -> Result<bool, SearchError>,
    ) -> Result<(), SearchError>;
}

/// The contents of a store for one partition.
#[derive(Debug)]
pub struct Inventory {
    /// The days on which instances have finished, oldest first.
    pub days: Vec<Day>,
    /// The export has passed all instances that finished before this position.
    pub next_position: i64,
    /// Instances that started at this time or later are complete; 0 if all are.
    pub complete_since_ms: i64,
}

/// The instances that finished on one day. Searches treat it like a segment of the archive.
#[derive(Debug)]
pub struct Day {
    /// The number of days since 1970.
    pub number: i64,
    /// The bounds of each table. They may be too wide.
    pub bounds: Vec<Bounds>,
}

/// A request for rows of one table.
#[derive(Debug)]
pub struct Scan<'a> {
    /// The partitions. There is at least one.
    pub partitions: Vec<ScannedPartition>,
    /// The scanned table. Each of its rows is returned at most once.
    pub table: usize,
    /// Further tables. A page has all their rows that belong to its instances.
    pub related: Vec<usize>,
    /// The integer columns to sort by, each with whether it ascends. The store may use only the leading ones.
    pub order: &'a [(usize, bool)],
    /// The number of rows that will probably be enough.
    pub first_page_rows: usize,
}

/// The rows of one partition in a [`Scan`].
#[derive(Debug)]
pub struct ScannedPartition {
    /// The partition.
    pub partition: PartitionId,
    /// Only instances that finished before this position are returned.
    pub before_position: i64,
    /// The keys of instances that must not be returned, because the history still has them.
    pub excluded: Vec<i64>,
    /// The rows to return. Its tests of the scanned table apply to the row itself. The store may return more.
    pub selection: Selection,
}

/// For each partition that has rows: one chunk for the scanned table, and one for each related table.
pub type ScannedRows = BTreeMap<PartitionId, Vec<Chunk>>;

/// A part of the result of a [`Scan`].
#[derive(Debug)]
pub struct ScanPage {
    /// The rows.
    pub chunks: ScannedRows,
    /// The last row's values in the leading columns by which the store has sorted.
    pub sort_key: Vec<i64>,
}

/// The result of [`ExternalStore::sample`].
#[derive(Debug)]
pub struct Sample {
    /// The rows.
    pub chunks: ScannedRows,
    /// For each group of days: whether the sample has all of its rows.
    pub is_complete: Vec<bool>,
}
