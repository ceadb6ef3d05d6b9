//! The interface to an external store, such as PostgreSQL, that keeps finished instances after they have expired here.
//!
//! An exporter copies the rows of finished instances with an [`EndedReader`], in the order of the log positions at which
//! they finished. Instances that are too large for the archive, and those that were migrated from release 0.2, have no
//! position. They are reported with position 0.
//!
//! Searches read the rows back through [`ExternalStore`], and evaluate them with the same SQL as the archive's rows.

mod ended;

pub use ended::{EndedReader, ProcessInfo, Retained};
pub use rusqlite::types::ValueRef;
use tidemill_search::SearchError;

pub use crate::archive::{Bounds, Chunk, DAY_MS, POSITION, Selection, Values, column_number};
pub use crate::tables::{TABLES, table_number};

/// The external stores of a broker.
pub trait ExternalStore: Send + Sync {
    /// The position before which all finished instances have been exported; `None` if the partition is not exported.
    /// Later instances do not expire because of their age.
    fn exported_position(&self, partition: u32) -> Option<i64>;

    /// Whether searches of a partition should read a store. This does no I/O.
    fn is_searchable(&self, partition: u32) -> bool;

    /// Describes what the store has of a partition; `None` if it has nothing of this log.
    ///
    /// # Errors
    /// The store cannot be read, or it has not yet executed the erasures up to `erasure_position`.
    fn inventory(&self, partition: u32, erasure_position: i64) -> Result<Option<Inventory>, SearchError>;

    /// Calls `take` with pages of rows, until there are no more or it returns `false`.
    ///
    /// # Errors
    /// [`SearchError::Unavailable`] makes the search incomplete. Any other error makes it fail.
    fn scan(
        &self,
        scan: &Scan<'_>,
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
    /// The partition.
    pub partition: u32,
    /// The numbers of the days to read.
    pub days: Vec<i64>,
    /// Only instances that finished before this position are returned.
    pub before_position: i64,
    /// The keys of instances that must not be returned, because the history still has them.
    pub excluded: Vec<i64>,
    /// The scanned table. Each of its rows is returned at most once.
    pub table: usize,
    /// Further tables. A page has all their rows that belong to its instances.
    pub related: Vec<usize>,
    /// The rows to return. Its tests of `table` apply to the row itself. The store may return more.
    pub selection: &'a Selection,
    /// The integer columns to sort by, each with whether it ascends. The store may use only the leading ones.
    pub order: &'a [(usize, bool)],
}

/// A part of the result of a [`Scan`].
#[derive(Debug)]
pub struct ScanPage {
    /// One chunk for the scanned table, and one for each related table.
    pub chunks: Vec<Chunk>,
    /// The last row's values in the leading columns by which the store has sorted.
    pub sort_key: Vec<i64>,
}
