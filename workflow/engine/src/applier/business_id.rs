//! PROCESS_INSTANCE_BUSINESS_ID: stores business ids, the index of root instances by id, and the claims of messages.

use tidemill_record::value::{BusinessIdValue, Value};
use tidemill_record::{BusinessIdIntent, Intent, ValueType};

use super::ApplierContext;
use crate::state::{LabelsRow, NumberRow, PendingStartRow, State, business_id_hash, texts_hash};
use crate::table::text_hash_wide;

/// The applier for an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match BusinessIdIntent::from_intent(intent)? {
        BusinessIdIntent::Assigned => Some(assigned),
        BusinessIdIntent::Requested => Some(requested),
        BusinessIdIntent::Blocked => Some(blocked),
        BusinessIdIntent::Withdrawn => Some(withdrawn),
        BusinessIdIntent::Queued => Some(queued),
        BusinessIdIntent::Granted => Some(granted),
        BusinessIdIntent::Released => Some(released),
        _ => None,
    }
}

fn pending_key(claim: &BusinessIdValue<'_>) -> (i64, u128) {
    (claim.message_key, text_hash_wide(claim.bpmn_process_id))
}

fn assigned(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, BusinessIdValue<'_>) = (context.key(), context.value());
    let (state, instance) = (&mut *context.state, value.process_instance_key);
    let mut row = Vec::new();
    LabelsRow {
        business_id: value.business_id,
        assignment_key: if value.is_late { key } else { 0 },
        is_claimed: value.message_key >= 0,
        ..state.labels_of(instance)
    }
    .put(&mut row);
    state.labels.put_bytes(&mut state.undo, instance, &row);
    if !value.is_called {
        state.business_ids.insert(&mut state.undo, (business_id_hash(&value), instance));
    }
    if value.message_key >= 0 {
        remove_pending(state, pending_key(&value));
        // The message may have expired while it was claiming the id.
        if !state.messages.contains(&value.message_key) {
            state.correlated.remove(&mut state.undo, pending_key(&value));
        }
    }
}

fn requested(context: &mut ApplierContext<'_, '_>) {
    let row = PendingStartRow { is_blocked: false, claim: context.record.body };
    let claim: BusinessIdValue<'_> = context.value();
    let (key, state) = (pending_key(&claim), &mut *context.state);
    state.pending_starts.put(&mut state.undo, key, &row);
    let position = state.leaving_position(claim.correlation_key);
    state.index_leaving(position, (ValueType::ProcessInstanceBusinessId, key.0, key.1));
}

fn blocked(context: &mut ApplierContext<'_, '_>) {
    let (key, state) = (pending_key(&context.value()), &mut *context.state);
    let row: PendingStartRow<'_> = state.pending_starts.row(&key).expect("a blocked start is pending");
    let claim = row.claim.to_vec();
    state.pending_starts.put(&mut state.undo, key, &PendingStartRow { is_blocked: true, claim: &claim });
}

fn withdrawn(context: &mut ApplierContext<'_, '_>) {
    let (key, state) = (pending_key(&context.value()), &mut *context.state);
    remove_pending(state, key);
}

fn remove_pending(state: &mut State, key: (i64, u128)) {
    let row = state.pending_starts.row::<PendingStartRow<'_>>(&key);
    let position = row.and_then(|row| state.leaving_position(row.decoded().correlation_key));
    state.unindex_leaving(position, (ValueType::ProcessInstanceBusinessId, key.0, key.1));
    state.pending_starts.remove(&mut state.undo, &key);
}

fn queued(context: &mut ApplierContext<'_, '_>) {
    let claim: BusinessIdValue<'_> = context.value();
    let state = &mut *context.state;
    state.queued_claims.put(&mut state.undo, (business_id_hash(&claim), claim.process_instance_key), &claim);
}

fn granted(context: &mut ApplierContext<'_, '_>) {
    let claim: BusinessIdValue<'_> = context.value();
    let (state, hash) = (&mut *context.state, business_id_hash(&claim));
    state.queued_claims.remove(&mut state.undo, &(hash, claim.process_instance_key));
    state.granted_claims.put(&mut state.undo, hash, &NumberRow { number: claim.process_instance_key });
}

fn released(context: &mut ApplierContext<'_, '_>) {
    let claim: BusinessIdValue<'_> = context.value();
    let (state, hash) = (&mut *context.state, business_id_hash(&claim));
    state.queued_claims.remove(&mut state.undo, &(hash, claim.process_instance_key));
    if state.is_granted(&claim) {
        state.granted_claims.remove(&mut state.undo, &hash);
    }
}

/// Removes a process instance from the index of business ids. Returns whether it was indexed.
pub fn unindex(state: &mut State, bpmn_process_id: &str, process_instance_key: i64) -> bool {
    let hash = texts_hash(&[bpmn_process_id, state.labels_of(process_instance_key).business_id]);
    state.business_ids.remove(&mut state.undo, (hash, process_instance_key))
}

/// Indexes a migrated process instance under its new process id.
pub fn migrated(state: &mut State, process_instance_key: i64, source_key: i64, target_id: &str) {
    let source_id =
        state.process(source_key).expect("the definition of an instance exists").bpmn_process_id.to_owned();
    if unindex(state, &source_id, process_instance_key) {
        let hash = texts_hash(&[target_id, state.labels_of(process_instance_key).business_id]);
        state.business_ids.insert(&mut state.undo, (hash, process_instance_key));
    }
}
