//! Blocking reads of uncached entries, which a replica needs after its start or a repair. Callers limit them per turn.

use tidemill_journal::{Entry, Journal, ReadError, Reader};

/// A journal reader that is opened on demand and closed when idle.
#[derive(Default)]
pub struct LogReads {
    reader: Option<Reader>,
    is_used: bool,
}

impl LogReads {
    /// The entry at `index`, or its repaired copy. `None` if it is not durable yet.
    ///
    /// # Errors
    /// It cannot be read, or was compacted.
    pub fn entry<'a>(&'a mut self, journal: &'a Journal, index: u64) -> Result<Option<Entry<'a>>, ReadError> {
        if let Some(entry) = journal.repaired(index) {
            return Ok(Some(entry));
        }
        self.is_used = true;
        let reader = self.reader.get_or_insert_with(|| journal.handle().log_reader());
        if reader.next_index() != index {
            reader.seek_index(index)?;
        }
        reader.next()
    }

    /// Closes the reader, which releases its segment, if `force` is set or it was not used since the last call.
    pub fn close_if_idle(&mut self, force: bool) {
        if force || !std::mem::take(&mut self.is_used) {
            self.reader = None;
        }
    }
}
