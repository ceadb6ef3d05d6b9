//! Tables contain the whole state of an engine.
//!
//! A row is the encoded form of a `record_value!` type, as in the log. All changes go through [`Table`] and
//! [`Ordered`]. They provide undo of uncommitted entries and of single commands ([`Undo`]), a [`Digest`], the memory
//! use, and snapshots that are read in slices while the state changes.
//!
//! ```text
//! Table<K>     hash index: key -> slot     slots: key, row's place, row hash     slab: row bytes in size classes
//!              and, where declared (Table::ordered), a B-tree of the keys
//!              rows of instances that wait for long may be on a disk (cold.rs)
//! Ordered<K>   a B-tree of keys: due dates, "children of", any index that the engine scans
//! ChangedRows  decoded rows of a table that the current entry has changed
//! ```
//!
//! Invariants
//! - A table of constant size does not allocate. Slab blocks, slots, tree nodes and the undo ring are reused.
//! - The order of rows in memory differs between replicas. Only the order of keys may influence results.
//! - Content and digest depend only on the changes. They are equal after replay, undo and loading a snapshot.
//! - A change outside an entry (before the first [`Undo::begin_entry`] or after its release) is a bug and panics.

mod any_table;
mod changed_rows;
mod checkpoint;
mod cold;
mod compat;
mod digest;
mod hash;
mod hash_table;
mod index;
mod key;
mod key_range;
mod listed;
mod loading;
mod newest;
mod ordered;
mod packed;
mod pool;
mod registry;
mod segments;
mod slab;
mod slot_set;
mod snapshot;
mod spilling;
mod tree;
mod undo;

#[cfg(test)]
mod tests;

pub use any_table::{AnyTable, MemoryUse, TableDigest, TableId};
pub use changed_rows::{ChangedRows, ChangedRowsSavepoint};
pub use checkpoint::{CheckpointLoader, CheckpointState, TableSums};
pub use cold::{
    ColdBatch, ColdSearch, ColdUse, DamagedRows, MissingRows, SEGMENT_BYTES, SearchFor, SegmentId,
    SegmentRange, WantedRows, spill_address, split_address,
};
pub use compat::format_2_hash;
pub use digest::{BUCKET_COUNT, DIGEST_VERSION, Digest};
pub(crate) use hash::hash_bytes;
pub use hash::{text_hash, text_hash_wide};
pub use hash_table::{ROW_BYTES_MAX, RowTooLarge, Table};
pub use key::{KEY_BYTES_MAX, Key};
pub use key_range::{KeyRange, RangeSet};
pub use listed::ListedSegment;
pub use loading::SnapshotLoader;
pub use ordered::Ordered;
pub use packed::unpack_rows;
pub use registry::{Registry, SnapshotProgress};
pub use snapshot::{LoadError, SnapshotCheck, SnapshotRow, SnapshotRows, SnapshotStep};
pub use spilling::{SpillingState, SpillingTable};
pub use tree::Tree;
pub use undo::{Undo, UndoSavepoint};

pub(crate) use registry::tables;
