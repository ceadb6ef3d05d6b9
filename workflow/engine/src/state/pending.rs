//! Queries of leftover commands.

use tidemill_record::RecordView;

use super::{BytesRow, State};

impl State {
    /// The leftover command at a log position, unless it has been processed.
    pub fn pending_command(&self, position: i64) -> Option<RecordView<'_>> {
        let row: BytesRow<'_> = self.pending.row(&position)?;
        Some(RecordView::read(row.bytes).expect("pending commands are complete records").0)
    }
}
