//! Deletes the whole history of a partition when the partition is purged.
//!
//! The stored position stays before the purge's record until the next checkpoint. After a crash, the record is therefore read
//! again, and the purge is repeated.

use super::{Store, definitions};
use crate::database::io_error;

impl Store {
    /// Deletes all instances, definitions and counters, including those that are not written yet.
    pub(super) fn purge(&mut self) -> rusqlite::Result<()> {
        drop(self.projector.take_draft());
        self.finish_job()?;
        self.grouping = None;
        let marks = &mut self.marks;
        // Whatever was missing has been deleted, so the history is complete again.
        (marks.sampled_until, marks.expired_until, marks.gap_end) = (0, 0, 0);
        (marks.known_since, marks.unsure_key, marks.expired_position) = (None, None, 0);
        (marks.clock_pinned, marks.clock_offset) = (None, None);
        (marks.first_segment, marks.sampled_before_loss) = (self.archive.next_number, None);
        (marks.holes, marks.resumed_index, marks.archive_from) = Default::default();
        (self.erasures, self.archive.tail, self.known_values) = Default::default();
        while let Some(last) = self.archive.segments.len().checked_sub(1) {
            self.discard_segment(last);
        }
        definitions::clear(&self.definitions)?;
        self.clear_running(&["count", "deletion", "erased_resource"])?;
        self.expect_copy();
        self.files.remove_damaged().and_then(|()| self.remove_day_files()).map_err(io_error)
    }
}
