//! The interface to an external store, such as PostgreSQL, that keeps finished instances after they have expired here.
//!
//! An exporter copies the rows of finished instances with an [`EndedReader`], in the order of the log positions at which
//! they finished. Instances that are too large for the archive, and those that were migrated from release 0.2, have no
//! position. They are reported with position 0.

mod ended;

pub use ended::{EndedReader, ProcessInfo, Retained};
pub use rusqlite::types::ValueRef;

pub use crate::archive::{Bounds, Chunk, DAY_MS, POSITION, column_number};
pub use crate::tables::{TABLES, table_number};

/// The external stores of a broker.
pub trait ExternalStore: Send + Sync {
    /// The position before which all finished instances have been exported; `None` if the partition is not exported.
    /// Later instances do not expire because of their age.
    fn exported_position(&self, partition: u32) -> Option<i64>;
}
