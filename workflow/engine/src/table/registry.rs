//! Functions of all tables of a state: undo, digests, memory use and snapshots. `tables!` declares a state.

use super::snapshot::{HEADER_BYTES, SnapshotStep};
use super::{AnyTable, BUCKET_COUNT, MemoryUse, TableDigest, TableId, Undo, UndoSavepoint};
use std::sync::Arc;

/// The size of saved rows above which their buffer is moved to the snapshot instead of copied, bytes.
const MOVED_BYTES_MIN: usize = 1 << 20;

/// The progress of the open snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotProgress {
    /// The entry of the snapshot that is being read.
    entry_index: Option<u64>,
    table: usize,
    /// The entry of the last snapshot, even if it was read completely; `None` after an earlier entry was undone.
    valid_index: Option<u64>,
}

impl SnapshotProgress {
    pub(super) fn is_open(&self) -> bool {
        self.entry_index.is_some()
    }

    /// Whether a snapshot is open that has got everything from the memory of all tables.
    pub(super) fn has_tables(&self, table_count: usize) -> bool {
        self.entry_index.is_some() && self.table == table_count
    }
}

/// A state that consists of tables. [`tables!`](super::tables) implements the required functions.
pub trait Registry {
    /// The numbers and names of the tables in the order of their declaration.
    const TABLES: &'static [(TableId, &'static str)];

    /// A table by number.
    fn store(&self, id: TableId) -> Option<&dyn AnyTable>;
    /// A table by number and the undo log.
    fn store_mut(&mut self, id: TableId) -> Option<(&mut dyn AnyTable, &mut Undo)>;
    /// The undo log and the progress of the snapshot.
    fn parts_mut(&mut self) -> (&mut Undo, &mut SnapshotProgress);
    /// The undo log.
    fn undo(&self) -> &Undo;

    /// Undoes all entries after `entry_index`. A snapshot of an undone entry is dropped.
    fn undo_after(&mut self, entry_index: u64) {
        let (undo, snapshot) = self.parts_mut();
        let dropped = snapshot.entry_index.is_some_and(|snapshot| snapshot > entry_index);
        snapshot.valid_index = snapshot.valid_index.filter(|snapshot| *snapshot <= entry_index);
        let point = undo.remove_entries_after(entry_index);
        if dropped {
            self.drop_snapshot();
        }
        self.roll_back_to(point);
    }

    /// Undoes all changes of the current entry since `savepoint`.
    fn roll_back_to(&mut self, point: UndoSavepoint) {
        while self.parts_mut().0.pop(point) {
            let undo = self.parts_mut().0;
            let change = std::mem::take(&mut undo.change);
            let (store, undo) = self.store_mut(change.table()).expect("changes are logged by tables");
            store.restore(undo, change.key(), change.row());
            undo.change = change;
        }
    }

    /// The digest of the whole state. Equal states have equal digests.
    fn digest(&self) -> u64 {
        Self::TABLES
            .iter()
            .fold(0, |sum, (id, _)| sum.wrapping_add(self.store(*id).expect("declared").digest().total()))
    }

    /// The digest of each table, in the order of their declaration.
    fn table_digests(&self) -> impl Iterator<Item = TableDigest> + '_ {
        Self::TABLES.iter().map(|(id, _)| {
            let store = self.store(*id).expect("declared");
            TableDigest { table: id.0, row_count: store.row_count() as u64, total: store.digest().total() }
        })
    }

    /// The first table and bucket with a difference between two states.
    fn first_difference(&self, other: &Self) -> Option<(&'static str, usize)>
    where
        Self: Sized,
    {
        Self::TABLES.iter().find_map(|(id, name)| {
            let mine = self.store(*id).expect("declared").digest().buckets();
            let theirs = other.store(*id).expect("declared").digest().buckets();
            (0..BUCKET_COUNT).find(|bucket| mine[*bucket] != theirs[*bucket]).map(|bucket| (*name, bucket))
        })
    }

    /// The memory use of all tables and the undo log.
    fn memory(&self) -> MemoryUse {
        let mut sum = self.undo().memory();
        Self::TABLES.iter().for_each(|(id, _)| sum += self.store(*id).expect("declared").memory());
        sum
    }

    /// The size of all rows in a full snapshot, bytes.
    fn row_bytes(&self) -> u64 {
        let tables = Self::TABLES.iter().map(|(id, _)| self.store(*id).expect("declared").sums().rows);
        tables.map(|rows| (rows.bytes + rows.row_count * HEADER_BYTES) as u64).sum()
    }

    /// Frees memory that the tables and the undo log no longer use. Other tables could not use it.
    fn release_unused_memory(&mut self) {
        self.parts_mut().0.release_unused_memory();
        for (id, _) in Self::TABLES {
            self.store_mut(*id).expect("declared").0.release_unused_memory();
        }
    }

    /// Begins a snapshot of the state after entry `entry_index`. Only one snapshot can be open.
    fn begin_snapshot(&mut self, entry_index: u64) {
        self.begin_reading(entry_index, false);
    }

    /// Begins a snapshot or a checkpoint.
    fn begin_reading(&mut self, entry_index: u64, is_checkpoint: bool) {
        let (undo, snapshot) = self.parts_mut();
        assert!(snapshot.entry_index.is_none(), "one snapshot at a time");
        assert!(undo.last_entry_index() <= Some(entry_index), "a snapshot is of the last entry");
        assert!(undo.saved.is_empty(), "the previous snapshot was cleared");
        *snapshot =
            SnapshotProgress { entry_index: Some(entry_index), table: 0, valid_index: Some(entry_index) };
        undo.cold.begin_snapshot(is_checkpoint);
        let left_out = is_checkpoint.then(|| (Arc::new(undo.cold.copied().clone()), Arc::default()));
        for (id, _) in Self::TABLES {
            let (store, _) = self.store_mut(*id).expect("declared");
            let left_out = left_out.as_ref().map(|(copied, none)| if store.spills() { copied } else { none });
            store.begin_snapshot(left_out);
        }
    }

    /// Whether the last snapshot is the one of entry `entry_index` and no entry up to it was undone.
    fn snapshot_holds(&mut self, entry_index: u64) -> bool {
        self.parts_mut().1.valid_index == Some(entry_index)
    }

    /// Appends rows to `out` until it has `max_bytes`. The last row and rows saved since the previous slice may exceed
    /// the limit.
    fn snapshot_slice(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> SnapshotStep {
        let (undo, snapshot) = self.parts_mut();
        if snapshot.entry_index.is_none() {
            return SnapshotStep::Dropped;
        }
        if undo.saved.len() > MOVED_BYTES_MIN {
            // A copy would need the memory twice, and both buffers would keep it.
            let mut rows = std::mem::take(&mut undo.saved);
            rows.splice(..0, out.iter().copied());
            *out = rows;
        } else {
            out.append(&mut undo.saved);
        }
        while let Some((id, _)) = Self::TABLES.get(self.parts_mut().1.table) {
            if !self.store_mut(*id).expect("declared").0.snapshot_slice(max_bytes, out) {
                return SnapshotStep::More;
            }
            self.parts_mut().1.table += 1;
        }
        let undo = self.parts_mut().0;
        if undo.cold.next_in_snapshot().is_some() {
            return SnapshotStep::More;
        }
        // A checkpoint stays open until it has all parts.
        if !undo.cold.is_for_checkpoint() {
            self.end_reading();
        }
        SnapshotStep::Done
    }

    /// The snapshot or checkpoint has everything.
    fn end_reading(&mut self) {
        let (undo, snapshot) = self.parts_mut();
        undo.cold.end_snapshot();
        snapshot.entry_index = None;
    }

    /// The size of the rows that the next slice of the open snapshot has in any case, bytes.
    fn saved_bytes(&self) -> usize {
        self.undo().saved.len()
    }

    /// Drops the open snapshot, if there is one.
    fn drop_snapshot(&mut self) {
        let (undo, snapshot) = self.parts_mut();
        (snapshot.entry_index, snapshot.valid_index) = (None, None);
        undo.saved.clear();
        undo.cold.end_snapshot();
        for (id, _) in Self::TABLES {
            self.store_mut(*id).expect("declared").0.end_snapshot();
        }
    }
}

/// Declares a state: an undo log and tables with their numbers and constructors.
///
/// ```text
/// tables! {
///     /// The state.
///     pub struct State {
///         /// Jobs by key.
///         1 => jobs: Table<i64> = Table::new;
///         2 => due: Ordered<(i64, i64)> = Ordered::new;
///         3 => variables: Table<(i64, u64)> = Table::ordered;
///     }
/// }
/// ```
///
/// Table numbers are part of the snapshot format. The number of a removed table must not be reused. Fields behind the
/// word `beside` are no tables and empty at first.
macro_rules! tables {
    ($(#[$doc:meta])* $public:vis struct $state:ident {
        $($(#[$table_doc:meta])* $id:literal => $table:ident: $type:ty = $new:path;)+
        $(beside $($(#[$field_doc:meta])* $field:ident: $field_type:ty;)+)?
    }) => {
        $(#[$doc])*
        #[derive(Debug)]
        $public struct $state {
            /// The undo log of all tables.
            pub undo: $crate::table::Undo,
            snapshot: $crate::table::SnapshotProgress,
            $($(#[$table_doc])* pub $table: $type,)+
            $($($(#[$field_doc])* $field: $field_type,)+)?
        }

        impl $state {
            /// Creates an empty state.
            $public fn new() -> Self {
                let mut state = Self {
                    undo: $crate::table::Undo::new(),
                    snapshot: $crate::table::SnapshotProgress::default(),
                    $($table: $new($crate::table::TableId($id)),)+
                    $($($field: Default::default(),)+)?
                };
                state.undo.declare([$((&state.$table as &dyn $crate::table::AnyTable)),+]);
                state
            }
        }

        impl Default for $state {
            fn default() -> Self {
                Self::new()
            }
        }

        impl $crate::table::Registry for $state {
            const TABLES: &'static [($crate::table::TableId, &'static str)] =
                &[$(($crate::table::TableId($id), stringify!($table))),+];

            fn store(&self, id: $crate::table::TableId) -> Option<&dyn $crate::table::AnyTable> {
                match id.0 {
                    $($id => Some(&self.$table),)+
                    _ => None,
                }
            }

            fn store_mut(
                &mut self,
                id: $crate::table::TableId,
            ) -> Option<(&mut dyn $crate::table::AnyTable, &mut $crate::table::Undo)> {
                match id.0 {
                    $($id => Some((&mut self.$table, &mut self.undo)),)+
                    _ => None,
                }
            }

            fn parts_mut(
                &mut self,
            ) -> (&mut $crate::table::Undo, &mut $crate::table::SnapshotProgress) {
                (&mut self.undo, &mut self.snapshot)
            }

            fn undo(&self) -> &$crate::table::Undo {
                &self.undo
            }
        }
    };
}
pub(crate) use tables;
