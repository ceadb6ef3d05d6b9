//! IDENTITY: stores the rows of the identity directory, and console sessions.

use tidemill_record::value::IdentityValue;
use tidemill_record::{IdentityIntent, Intent};

use super::ApplierContext;
use crate::state::{IdentitySummaryRow, NumberRow, State, identity_row_bytes, session_bytes};
use crate::table::text_hash_wide;

/// The applier for an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match IdentityIntent::from_intent(intent)? {
        IdentityIntent::Changed => Some(changed),
        IdentityIntent::SessionStored => Some(session_stored),
        IdentityIntent::SessionEnded => Some(session_ended),
        IdentityIntent::Change | IdentityIntent::StoreSession | IdentityIntent::EndSession => None,
    }
}

fn changed(context: &mut ApplierContext<'_, '_>) {
    let value: IdentityValue<'_> = context.value();
    let state = &mut *context.state;
    let IdentitySummaryRow { mut revision, mut row_bytes, session_bytes, .. } = state.identity_summary();
    for row in value.rows.iter() {
        revision += 1;
        let hash = text_hash_wide(row.name);
        if let Some((old_revision, old)) = state.identity_row(row.name) {
            row_bytes -= identity_row_bytes(&old);
            state.identity_rows.remove(&mut state.undo, &old_revision);
            state.identity_revisions.remove(&mut state.undo, &hash);
        }
        if !row.content.is_empty() {
            row_bytes += identity_row_bytes(&row);
            state.identity_rows.put(&mut state.undo, revision, &row);
            state.identity_revisions.put(&mut state.undo, hash, &NumberRow { number: revision });
        }
    }
    assert_eq!(revision, value.revision, "identity changes are applied in order");
    let summary = IdentitySummaryRow { revision, digest: value.digest, row_bytes, session_bytes };
    state.identity_summary.put(&mut state.undo, 0, &summary);
}

fn session_stored(context: &mut ApplierContext<'_, '_>) {
    session_ended(context);
    let value: IdentityValue<'_> = context.value();
    let (state, hash) = (&mut *context.state, text_hash_wide(value.session_id));
    state.sessions.put(&mut state.undo, hash, &value);
    state.session_expiries.insert(&mut state.undo, (value.expires_at, hash));
    add_session_bytes(state, session_bytes(&value));
}

fn session_ended(context: &mut ApplierContext<'_, '_>) {
    let value: IdentityValue<'_> = context.value();
    let (state, hash) = (&mut *context.state, text_hash_wide(value.session_id));
    let Some(old) = state.session(value.session_id) else { return };
    let (expires_at, bytes) = (old.expires_at, session_bytes(&old));
    state.sessions.remove(&mut state.undo, &hash);
    state.session_expiries.remove(&mut state.undo, (expires_at, hash));
    add_session_bytes(state, -bytes);
}

fn add_session_bytes(state: &mut State, added: i64) {
    let IdentitySummaryRow { revision, digest, row_bytes, session_bytes } = state.identity_summary();
    let (digest, session_bytes) = (digest.to_owned(), session_bytes + added);
    let summary = IdentitySummaryRow { revision, digest: &digest, row_bytes, session_bytes };
    state.identity_summary.put(&mut state.undo, 0, &summary);
}
