//! The rows that the current entry has changed, decoded.
//!
//! An element instance changes several times while an entry is processed, and many begin and end in the same entry. All
//! of that happens here. The table gets what is left at the end of the entry, so that a row is encoded, hashed and
//! logged for undo once.
//!
//! ```text
//! rows       key -> row, or none for a removed one      searched one by one: few rows change in an entry
//! journal    what `rows` had for a key before each change, to roll back a command
//! ```

use super::key::Key;
use super::{Table, Undo};
use tidemill_record::value::Value;

/// When more rows have changed, the table gets them before the end of the entry.
const ROWS_MAX: usize = 16;

/// A changed row: `None` if it was removed.
type Changed<R> = Option<R>;

/// A point within an entry. The changes after it can be rolled back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChangedRowsSavepoint(usize);

/// The changed rows of one table.
#[derive(Debug)]
pub struct ChangedRows<K, R> {
    rows: Vec<(K, Changed<R>)>,
    journal: Vec<(K, Option<Changed<R>>)>,
    /// The keys of the rows that the table got before the end of the entry.
    written: Vec<K>,
}

impl<K, R> Default for ChangedRows<K, R> {
    fn default() -> Self {
        Self { rows: Vec::new(), journal: Vec::new(), written: Vec::new() }
    }
}

impl<K: Key, R: Copy + for<'r> Value<'r>> ChangedRows<K, R> {
    /// Whether the entry has changed no row, or the table has got all of them.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// The keys of the rows that the entry has inserted or changed, with the rows that are still decoded. Keys can
    /// repeat, and a key without a row may have been removed or rolled back since.
    pub fn changed(&self) -> impl Iterator<Item = (K, Option<&R>)> {
        let decoded = self.rows.iter().filter_map(|(key, row)| Some((*key, Some(row.as_ref()?))));
        decoded.chain(self.written.iter().map(|key| (*key, None)))
    }

    fn find(&self, key: &K) -> Option<usize> {
        // Most accesses are to the rows that have changed last.
        self.rows.iter().rposition(|(other, _)| other == key)
    }

    /// The current row.
    #[inline]
    pub fn get(&self, table: &Table<K>, key: &K) -> Option<R> {
        match self.find(key) {
            Some(index) => self.rows[index].1,
            None => table.row(key),
        }
    }

    /// Whether there is a row.
    pub fn contains(&self, table: &Table<K>, key: &K) -> bool {
        match self.find(key) {
            Some(index) => self.rows[index].1.is_some(),
            None => table.contains(key),
        }
    }

    /// The current row, to change it. `None` if there is none.
    pub fn get_mut(&mut self, table: &mut Table<K>, undo: &mut Undo, key: K) -> Option<&mut R> {
        let index = match self.find(&key) {
            Some(index) => {
                self.journal.push((key, Some(self.rows[index].1)));
                index
            }
            None => {
                let row = table.row(&key)?;
                self.add(table, undo, key, Some(row));
                self.rows.len() - 1
            }
        };
        self.rows[index].1.as_mut()
    }

    /// Inserts, replaces or removes a row.
    pub fn set(&mut self, table: &mut Table<K>, undo: &mut Undo, key: K, row: Option<R>) {
        match self.find(&key) {
            Some(index) => {
                self.journal.push((key, Some(self.rows[index].1)));
                self.rows[index].1 = row;
            }
            None => self.add(table, undo, key, row),
        }
    }

    fn add(&mut self, table: &mut Table<K>, undo: &mut Undo, key: K, row: Changed<R>) {
        if self.rows.len() == ROWS_MAX {
            self.journal.extend(self.rows.iter().map(|(key, row)| (*key, Some(*row))));
            self.written.extend(self.rows.iter().filter(|(_, row)| row.is_some()).map(|(key, _)| *key));
            self.write(table, undo);
        }
        self.journal.push((key, None));
        self.rows.push((key, row));
    }

    fn write(&mut self, table: &mut Table<K>, undo: &mut Undo) {
        for (key, row) in self.rows.drain(..) {
            match row {
                Some(row) => table.put(undo, key, &row),
                // A row that was inserted by the same entry is not in the table.
                None => _ = table.remove(undo, &key),
            }
        }
    }

    /// Gives all changes to the table. They can only be undone with the whole entry.
    pub fn write_back(&mut self, table: &mut Table<K>, undo: &mut Undo) {
        self.write(table, undo);
        self.journal.clear();
        self.written.clear();
    }

    /// A savepoint at the current state.
    pub fn savepoint(&self) -> ChangedRowsSavepoint {
        ChangedRowsSavepoint(self.journal.len())
    }

    /// Rolls back the changes since `savepoint`. The caller does the same with the table.
    pub fn roll_back_to(&mut self, savepoint: ChangedRowsSavepoint) {
        assert!(savepoint.0 <= self.journal.len(), "the savepoint is of this entry");
        if savepoint.0 == 0 {
            self.written.clear();
        }
        for (key, before) in self.journal.drain(savepoint.0..).rev() {
            let index = self.rows.iter().rposition(|(other, _)| *other == key);
            match (index, before) {
                (Some(index), Some(row)) => self.rows[index].1 = row,
                (Some(index), None) => _ = self.rows.swap_remove(index),
                (None, Some(row)) => self.rows.push((key, row)),
                (None, None) => panic!("{key:?} was changed before"),
            }
        }
    }
}
