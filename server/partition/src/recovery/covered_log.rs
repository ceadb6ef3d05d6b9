//! Passes over log that the tables hold already. Consensus needs only its terms, and the log of a large state is long.
//!
//! Terms never go down. So a segment need not be read when the next one starts in the term that it started in.

use tidemill_journal::{JournalHandle, Reader};
use tidemill_raft::Log;

use crate::log::meta_of;

/// The first entries of segments that a start may go on from.
pub(super) struct CoveredLog {
    /// The next one is last.
    starts: Vec<u64>,
    reader: Reader,
}

impl CoveredLog {
    /// For a log in which nothing up to entry `last` has to be read.
    pub(super) fn new(journal: &JournalHandle, last: u64) -> Self {
        let starts = journal.segment_starts().into_iter().rev().filter(|start| *start <= last);
        Self { starts: starts.collect(), reader: journal.log_reader() }
    }

    /// Adds all segments to `log` that are of the term of its last entry. Returns whether there were some.
    pub(super) fn pass(&mut self, log: &mut Log) -> bool {
        let before = log.last();
        let mut is_in_new_segment = false;
        while self.starts.pop_if(|start| *start <= before.get()).is_some() {
            is_in_new_segment = true;
        }
        // Each start is looked at once.
        if !is_in_new_segment {
            return false;
        }
        while let Some(start) = self.starts.last().copied() {
            // What cannot be read is told by the caller, who comes to it.
            let entry = self.reader.seek_index(start).and_then(|()| self.reader.next()).ok().flatten();
            let meta = entry.map(|entry| meta_of(&entry.header)).filter(|meta| meta.term == log.last_term());
            let Some(meta) = meta else { break };
            log.push_distant(&meta);
            while self.starts.pop_if(|other| *other <= start).is_some() {}
        }
        log.last() > before
    }
}
