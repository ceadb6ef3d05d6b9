//! Skips log segments that the snapshot covers. Raft needs only their terms, and the log of a large state is long.
//!
//! Terms never decrease, so a segment need not be read if the next one starts in the same term as it does.

use tidemill_journal::{JournalHandle, Reader};
use tidemill_raft::Log;

use crate::log::meta_of;

/// The segment boundaries to which replay may skip.
pub(super) struct CoveredLog {
    /// The first index of each segment, in descending order.
    starts: Vec<u64>,
    reader: Reader,
}

impl CoveredLog {
    /// Allows entries up to `last` to be skipped.
    pub(super) fn new(journal: &JournalHandle, last: u64) -> Self {
        let starts = journal.segment_starts().into_iter().rev().filter(|start| *start <= last);
        Self { starts: starts.collect(), reader: journal.log_reader() }
    }

    /// Extends `log` across all segments that have the term of its last entry. Returns whether any were skipped.
    pub(super) fn skip(&mut self, log: &mut Log) -> bool {
        let before = log.last();
        let mut is_in_new_segment = false;
        while self.starts.pop_if(|start| *start <= before.get()).is_some() {
            is_in_new_segment = true;
        }
        // Check each segment boundary only once.
        if !is_in_new_segment {
            return false;
        }
        while let Some(start) = self.starts.last().copied() {
            // Read errors are ignored here, because the caller reports them when it reaches the entry.
            let entry = self.reader.seek_index(start).and_then(|()| self.reader.next()).ok().flatten();
            let meta = entry.map(|entry| meta_of(&entry.header)).filter(|meta| meta.term == log.last_term());
            let Some(meta) = meta else { break };
            log.push_distant(&meta);
            while self.starts.pop_if(|other| *other <= start).is_some() {}
        }
        log.last() > before
    }
}
