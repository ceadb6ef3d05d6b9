//! Savepoints within an entry, and its end. Rows of element instances are changed beside their table until then.

use super::State;
use crate::table::{ChangedRowsSavepoint, Registry, UndoSavepoint};

/// A point within an entry. The changes after it can be rolled back.
#[derive(Clone, Copy, Debug)]
pub struct StateSavepoint {
    undo: UndoSavepoint,
    elements: ChangedRowsSavepoint,
}

impl State {
    /// A savepoint at the current state.
    pub fn savepoint(&self) -> StateSavepoint {
        StateSavepoint { undo: self.undo.savepoint(), elements: self.changed_elements.savepoint() }
    }

    /// Rolls back all changes of the current entry since `savepoint`.
    pub fn return_to(&mut self, savepoint: StateSavepoint) {
        self.changed_elements.roll_back_to(savepoint.elements);
        self.roll_back_to(savepoint.undo);
    }

    /// Sets whether deleted history may remain in the spill files, and returns the previous value. No rollback restores it.
    pub fn replace_erasure(&mut self, has_erasure: bool) -> bool {
        std::mem::replace(&mut self.has_erasure, has_erasure)
    }

    /// Begins an entry or continues it.
    pub fn begin_entry(&mut self, entry_index: u64) {
        assert!(self.changed_elements.is_empty(), "the previous entry has ended");
        self.undo.begin_entry(entry_index);
    }

    /// Ends an entry: the tables get all changes.
    pub fn end_entry(&mut self) {
        self.changed_elements.write_back(&mut self.elements, &mut self.undo);
    }
}
