//! IDENTITY CHANGE, STORE_SESSION and END_SESSION.
//!
//! Gateways validate identity data, and the engine serializes their writes: a command that is based on an outdated
//! revision is rejected with INVALID_STATE. Rejection reasons are exported, so they must not quote the command.

use std::collections::BTreeSet;

use tidemill_record::value::IdentityValue;
use tidemill_record::{IdentityIntent, Intent, RejectionType, ValueType};

use super::decode;
use crate::context::{Context, Outcome};
use crate::limits::{
    IDENTITY_BYTES_MAX, IDENTITY_ROW_BYTES_MAX, SESSION_BYTES_MAX, SESSIONS_BYTES_MAX,
    SESSIONS_EXPIRED_PER_COMMAND_MAX,
};
use crate::state::{identity_row_bytes, session_bytes};

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<super::Processor> {
    match IdentityIntent::from_intent(intent)? {
        IdentityIntent::Change => Some(change),
        IdentityIntent::StoreSession => Some(store_session),
        IdentityIntent::EndSession => Some(end_session),
        IdentityIntent::Changed | IdentityIntent::SessionStored | IdentityIntent::SessionEnded => None,
    }
}

fn reject(context: &mut Context<'_, '_, '_>, rejection_type: RejectionType, problem: &str) -> Outcome {
    context.reject(rejection_type, &format!("Expected to store identity data, but {problem}"), &[])
}

fn accept(context: &mut Context<'_, '_, '_>, event: IdentityIntent, value: &IdentityValue<'_>) -> Outcome {
    let written = context.event(-1, ValueType::Identity, event, value);
    context.respond(written);
    Ok(())
}

fn change(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: IdentityValue<'_> = decode(context, body)?;
    let summary = context.state.identity_summary();
    if (value.revision, value.expected_digest) != (summary.revision, summary.digest) {
        return reject(context, RejectionType::InvalidState, "it was changed concurrently");
    }
    let (mut total_bytes, mut names) = (summary.row_bytes, BTreeSet::new());
    for row in value.rows.iter() {
        if identity_row_bytes(&row) > IDENTITY_ROW_BYTES_MAX {
            let problem = format!("an entry is larger than {} KiB", IDENTITY_ROW_BYTES_MAX >> 10);
            return reject(context, RejectionType::InvalidArgument, &problem);
        }
        if !names.insert(row.name) {
            return reject(context, RejectionType::InvalidArgument, "an entry occurs twice");
        }
        let old_bytes = context.state.identity_row(row.name).map_or(0, |(_, old)| identity_row_bytes(&old));
        total_bytes += identity_row_bytes(&row) - old_bytes;
    }
    if total_bytes > IDENTITY_BYTES_MAX {
        let problem = format!("all entries together would exceed {} MiB", IDENTITY_BYTES_MAX >> 20);
        return reject(context, RejectionType::InvalidArgument, &problem);
    }
    let revision = value.revision + names.len() as i64;
    accept(context, IdentityIntent::Changed, &IdentityValue { revision, ..value })
}

fn store_session(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: IdentityValue<'_> = decode(context, body)?;
    if body.len() > SESSION_BYTES_MAX {
        let problem = format!("the session is larger than {} KiB", SESSION_BYTES_MAX >> 10);
        return reject(context, RejectionType::InvalidArgument, &problem);
    }
    let stored = context.state.session(value.session_id);
    let (revision, old_bytes) = stored.map_or((0, 0), |old| (old.revision, session_bytes(&old)));
    if value.revision != revision {
        return reject(context, RejectionType::InvalidState, "the session was changed or ended concurrently");
    }
    evict_sessions(context, &value, session_bytes(&value) - old_bytes);
    accept(context, IdentityIntent::SessionStored, &IdentityValue { revision: revision + 1, ..value })
}

/// Ends other sessions in the order of their expiry: some that have expired, and as many as `added_bytes` require.
fn evict_sessions(context: &mut Context<'_, '_, '_>, new: &IdentityValue<'_>, added_bytes: i64) {
    let state = &*context.state;
    let mut excess_bytes = state.identity_summary().session_bytes + added_bytes - SESSIONS_BYTES_MAX;
    let mut ids = Vec::new();
    for (expires_at, hash) in state.session_expiries.range_from((i64::MIN, 0)) {
        if excess_bytes <= 0 && (expires_at > new.sent_at || ids.len() >= SESSIONS_EXPIRED_PER_COMMAND_MAX) {
            break;
        }
        let old: IdentityValue<'_> = state.sessions.row(&hash).expect("the index refers to stored sessions");
        if old.session_id != new.session_id {
            excess_bytes -= session_bytes(&old);
            ids.push(old.session_id.to_owned());
        }
    }
    for session_id in &ids {
        let ended = IdentityValue { session_id, ..IdentityValue::default() };
        context.event(-1, ValueType::Identity, IdentityIntent::SessionEnded, &ended);
    }
}

/// Ending a session is unconditional and idempotent.
fn end_session(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let IdentityValue { session_id, .. } = decode(context, body)?;
    accept(context, IdentityIntent::SessionEnded, &IdentityValue { session_id, ..IdentityValue::default() })
}
