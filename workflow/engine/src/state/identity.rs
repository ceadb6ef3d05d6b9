//! The identity directory and the console sessions. Only partition 1 has them.

use tidemill_record::value::{IdentityRowValue, IdentityValue, record_value};

use super::{NumberRow, State};
use crate::limits::SESSION_BYTES_CHARGED_MIN;
use crate::table::{AnyTable, TableId, text_hash_wide};

record_value! {
    /// The version of the directory, and the totals that limits apply to.
    IdentitySummaryRow {
        /// The number of row changes so far.
        shown revision: i64 = 0, "revision";
        /// The digest of the last change.
        hidden digest: &'a str = "", "digest";
        /// The sum of [`identity_row_bytes`].
        shown row_bytes: i64 = 0, "rowBytes";
        /// The sum of [`session_bytes`].
        shown session_bytes: i64 = 0, "sessionBytes";
    }
}

/// The size of a row once it is stored; 0 for a deletion.
pub fn identity_row_bytes(row: &IdentityRowValue<'_>) -> i64 {
    if row.content.is_empty() { 0 } else { (row.name.len() + row.content.len()) as i64 }
}

/// The size that a session counts with.
pub fn session_bytes(session: &IdentityValue<'_>) -> i64 {
    (session.session_id.len() + session.session.len()).max(SESSION_BYTES_CHARGED_MIN) as i64
}

impl State {
    /// The version of the directory, and the totals.
    pub fn identity_summary(&self) -> IdentitySummaryRow<'_> {
        self.identity_summary.row(&0).unwrap_or_default()
    }

    /// The row with this name, and the revision that wrote it.
    pub fn identity_row(&self, name: &str) -> Option<(i64, IdentityRowValue<'_>)> {
        let revision = self.identity_revisions.row::<NumberRow>(&text_hash_wide(name))?.number;
        Some((revision, self.identity_rows.row(&revision).expect("the index refers to stored rows")))
    }

    /// The session with this id.
    pub fn session(&self, id: &str) -> Option<IdentityValue<'_>> {
        self.sessions.row(&text_hash_wide(id))
    }

    pub(super) fn identity_tables(&self) -> [TableId; 5] {
        [
            self.identity_rows.id(),
            self.identity_revisions.id(),
            self.identity_summary.id(),
            self.sessions.id(),
            self.session_expiries.id(),
        ]
    }
}
