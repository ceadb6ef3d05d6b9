//! Keeps business ids unique when messages start process instances.
//!
//! The correlation key selects the partition of a message, but the hash of a business id selects the *owner*, the
//! partition that knows whether the id is in use. A message therefore reserves an instance key and claims the id first:
//!
//! ```text
//! partition of the message                owner
//! REQUESTED            ── CLAIM ──▶       GRANTED if the id is free, else QUEUED
//! BLOCKED              ◀── BLOCK ──       after QUEUED
//! ASSIGNED             ◀── START ──       after GRANTED
//! WITHDRAWN, or ended  ── RELEASE ──▶     RELEASED, and GRANTED for the next claim
//! ```
//!
//! Commands are repeated until they are acknowledged and may arrive in any order. That is safe because an instance key is
//! used for one claim only, and RELEASE is sent only when the instance can no longer start or run. A late CLAIM leads to
//! a START that is answered with another RELEASE.

use tidemill_record::value::{BusinessIdValue, MessageValue, Value};
use tidemill_record::{BusinessIdIntent as Intent, Document, RejectionType, ValueType, partition_of_key};

use super::{correlation_clients, distribute, partitions, start_events};
use crate::context::{Context, Outcome};
use crate::limits::PENDING_STARTS_MAX;
use crate::state::{SlotLocation, business_id_hash};
use crate::table::text_hash_wide;

const VALUE_TYPE: ValueType = ValueType::ProcessInstanceBusinessId;

/// Whether a message has to claim its business id before it starts an instance.
pub fn is_required(context: &Context<'_, '_, '_>, message: &MessageValue<'_>) -> bool {
    context.config.has_unique_business_ids && !message.business_id.is_empty()
}

/// Rejects a message with a business id that could exceed the limit of claims.
pub fn admit(context: &mut Context<'_, '_, '_>, business_id: &str, body: &[u8]) -> Outcome {
    if business_id.is_empty() || context.state.pending_starts.len() < PENDING_STARTS_MAX {
        return Ok(());
    }
    let reason = format!(
        "Expected to publish a message with a business id, but {PENDING_STARTS_MAX} messages of this partition already \
         wait for their ids. Please publish it again later."
    );
    context.reject(RejectionType::InvalidState, &reason, body)
}

/// Writes REQUESTED and claims the business id of a message for a new instance of a process.
pub fn request(
    context: &mut Context<'_, '_, '_>,
    bpmn_process_id: &str,
    message: &MessageValue<'_>,
    message_key: i64,
) {
    if context.state.pending_start(message_key, bpmn_process_id).is_some() {
        return;
    }
    let claim = BusinessIdValue {
        process_instance_key: context.next_key(),
        business_id: message.business_id,
        bpmn_process_id,
        message_key,
        message_name: message.name,
        correlation_key: message.correlation_key,
        variables: message.variables,
        ..BusinessIdValue::default()
    };
    write(context, Intent::Requested, &claim);
    send_to_owner(context, Intent::Claim, &claim);
}

/// Removes the claim of a message whose slot moves to another partition. That partition calls [`renew`].
pub fn hand_over(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) {
    write(context, Intent::Withdrawn, claim);
}

/// Replaces a claim from the previous owner of a slot by one for an instance on this partition.
pub fn renew(context: &mut Context<'_, '_, '_>, old: &BusinessIdValue<'_>) {
    if context.state.pending_start(old.message_key, old.bpmn_process_id).is_some() {
        return send_to_owner(context, Intent::Release, old);
    }
    let claim = BusinessIdValue {
        process_instance_key: context.next_key(),
        replaced_key: old.process_instance_key,
        ..*old
    };
    write(context, Intent::Requested, &claim);
    send_to_owner(context, Intent::Claim, &claim);
}

/// Writes an event. Only REQUESTED has the variables.
fn write(context: &mut Context<'_, '_, '_>, intent: Intent, claim: &BusinessIdValue<'_>) {
    let variables = if intent == Intent::Requested { claim.variables } else { Document::EMPTY };
    context.event(claim.process_instance_key, VALUE_TYPE, intent, &BusinessIdValue { variables, ..*claim });
}

fn send_to_owner(context: &mut Context<'_, '_, '_>, intent: Intent, claim: &BusinessIdValue<'_>) {
    let owner = partitions::of_business_id(claim.business_id, context.config);
    let command = BusinessIdValue { variables: Document::EMPTY, ..*claim };
    distribute::to_partition(context, owner, (VALUE_TYPE, intent.into()), &command);
}

fn send_to_message(context: &mut Context<'_, '_, '_>, intent: Intent, claim: &BusinessIdValue<'_>) {
    let partition = partition_of_key(claim.process_instance_key) as i32;
    distribute::to_partition(context, partition, (VALUE_TYPE, intent.into()), claim);
}

/// Whether the owner has granted or queued a claim.
fn is_known(context: &Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) -> bool {
    context.state.is_granted(claim)
        || context.state.queued_claims.contains(&(business_id_hash(claim), claim.process_instance_key))
}

/// Processes CLAIM on the owner. Returns false for a repeated command.
pub fn on_claim(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) -> bool {
    if is_known(context, claim) {
        return false;
    }
    let replaced = BusinessIdValue { process_instance_key: claim.replaced_key, replaced_key: -1, ..*claim };
    if is_known(context, &replaced) {
        write(context, Intent::Released, &replaced);
    }
    let is_taken = context.state.is_business_id_taken(business_id_hash(claim));
    write(context, if is_taken { Intent::Queued } else { Intent::Granted }, claim);
    send_to_message(context, if is_taken { Intent::Block } else { Intent::Start }, claim);
    true
}

/// Processes RELEASE on the owner. Returns false if it does not know the claim.
pub fn on_release(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) -> bool {
    if !is_known(context, claim) {
        return false;
    }
    write(context, Intent::Released, claim);
    grant_next(context, claim);
    true
}

/// Grants a business id to the first claim in its queue, if the id is free.
pub fn grant_next(context: &mut Context<'_, '_, '_>, freed: &BusinessIdValue<'_>) {
    let hash = business_id_hash(freed);
    let first = context.state.queued_claims.range_from((hash, i64::MIN)).next();
    let first = first.filter(|((other, _), _)| *other == hash && !context.state.is_business_id_taken(hash));
    let Some(bytes) = first.map(|(_, bytes)| bytes.to_vec()) else { return };
    let claim = BusinessIdValue::take(&bytes).expect("rows contain valid values");
    write(context, Intent::Granted, &claim);
    send_to_message(context, Intent::Start, &claim);
}

/// The encoded claim that a command refers to and whether it is blocked, if its start is still pending.
fn pending(context: &Context<'_, '_, '_>, command: &BusinessIdValue<'_>) -> Option<(Vec<u8>, bool)> {
    let row = context.state.pending_start(command.message_key, command.bpmn_process_id)?;
    let claim = row.decoded();
    // The rest of a closed slot may have left already.
    let is_leaving =
        matches!(context.state.key_location(context.config, claim.correlation_key), SlotLocation::At(_));
    (claim.process_instance_key == command.process_instance_key && !is_leaving)
        .then(|| (row.claim.to_vec(), row.is_blocked))
}

/// Whether a message is buffered and its time to live has not ended.
fn is_alive(context: &Context<'_, '_, '_>, message_key: i64) -> bool {
    context.state.message(message_key).is_some_and(|message| message.deadline > context.now_ms())
}

/// Processes START on the partition of the message. Returns false if the start is no longer pending.
pub fn on_start(context: &mut Context<'_, '_, '_>, command: &BusinessIdValue<'_>) -> bool {
    let Some((bytes, is_blocked)) = pending(context, command) else {
        release_unless_running(context, command);
        return false;
    };
    let claim = BusinessIdValue::take(&bytes).expect("rows contain valid values");
    let has_expired = is_blocked && !is_alive(context, claim.message_key);
    // A catch event of the process may have received the message in the meantime.
    let is_correlated =
        context.state.correlated.contains(&(claim.message_key, text_hash_wide(claim.bpmn_process_id)));
    if has_expired || is_correlated || !start_events::on_granted(context, &claim) {
        withdraw(context, &claim);
        start_events::start_successor(context, &claim);
    }
    true
}

/// Processes BLOCK on the partition of the message. Returns false if the start is not pending, or already blocked.
pub fn on_block(context: &mut Context<'_, '_, '_>, command: &BusinessIdValue<'_>) -> bool {
    let Some((_, false)) = pending(context, command) else { return false };
    if is_alive(context, command.message_key) {
        write(context, Intent::Blocked, command);
    } else {
        withdraw(context, command);
    }
    start_events::start_successor(context, command);
    true
}

fn withdraw(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) {
    write(context, Intent::Withdrawn, claim);
    send_to_owner(context, Intent::Release, claim);
    correlation_clients::reject_if_lost(context, claim.message_key);
}

/// Withdraws the blocked claims of an expired message. The others still get a response.
pub fn on_expired(context: &mut Context<'_, '_, '_>, message_key: i64) {
    if context.state.pending_starts.is_empty() {
        return;
    }
    let blocked = context.state.pending_starts_of(message_key).filter(|row| row.is_blocked);
    for bytes in blocked.map(|row| row.claim.to_vec()).collect::<Vec<_>>() {
        withdraw(context, &BusinessIdValue::take(&bytes).expect("rows contain valid values"));
    }
}

/// Sends RELEASE, unless the instance of a claim is running under the claimed process id.
pub fn release_unless_running(context: &mut Context<'_, '_, '_>, claim: &BusinessIdValue<'_>) {
    if !context.state.business_ids.contains(&(business_id_hash(claim), claim.process_instance_key)) {
        send_to_owner(context, Intent::Release, claim);
    }
}
