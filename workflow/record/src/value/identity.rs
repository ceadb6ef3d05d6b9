//! IDENTITY: the users, roles, groups, tenants and console sessions of the cluster.
//!
//! The contents include password hashes. All fields except the revision must stay `hidden`, which keeps them out of
//! sinks, `/records` and printed logs.

use super::{nested_value, record_value};
use crate::List;

record_value! {
    /// A row of the identity directory. The engine does not interpret it.
    IdentityRowValue {
        /// The unique name.
        hidden name: &'a str = "", "name";
        /// The content. An empty one deletes the row.
        hidden content: &'a str = "", "content";
    }
}
nested_value!(IdentityRowValue);

record_value! {
    /// A compare-and-swap of the identity directory or of one session.
    IdentityValue {
        /// In a command, the expected revision of the directory or the session. In an event, the new one.
        shown revision: i64 = 0, "revision";
        /// The expected digest of the directory. Revisions can repeat after a restore or a forced recovery.
        hidden expected_digest: &'a str = "", "expectedDigest";
        /// The digest of the directory after the change.
        hidden digest: &'a str = "", "digest";
        /// The changed rows. Each of them increments the revision.
        hidden rows: List<'a, IdentityRowValue<'a>> = List::EMPTY, "rows";
        /// The id of the session.
        hidden session_id: &'a str = "", "sessionId";
        /// The encrypted session.
        hidden session: &'a str = "", "session";
        /// When the session may be deleted, epoch ms.
        hidden expires_at: i64 = 0, "expiresAt";
        /// The gateway's time, epoch ms. Sessions ignore the engine's clock, which clients can change.
        hidden sent_at: i64 = 0, "sentAt";
    }
}
