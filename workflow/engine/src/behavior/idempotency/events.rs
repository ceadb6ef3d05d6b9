//! Idempotency keys of messages, signals and conditional evaluations. A key is stored in the same entry as its event, with
//! the response.
//!
//! The key of a message belongs to its name and correlation key, like a message id, because these select the partition. The
//! request visits all owners of its slot, the oldest first. So does a conditional evaluation, with the slot of its key. All
//! signals arrive at the first partition of their topic.

use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{
    ConditionalEvaluationValue, IdempotencyValue, IdempotentRequest, MessageCorrelationValue, MessageValue,
    SignalValue, Value,
};
use tidemill_record::{AwaitedOutcome, Document, IdempotencyKeyIntent, RejectionType, ValueType};

use super::{VALID, VALUE_TYPE, document_hash, find, mix, next_owner, redirect, write_key};
use crate::behavior::correlation_clients;
use crate::context::{Context, Rejected};
use crate::state::{SlotLocation, texts_hash};
use crate::table::text_hash;

/// The parts of a command that identify it. Their hashes are stored, so they must never change.
pub struct Request<'a> {
    idempotency: IdempotentRequest<'a>,
    /// The kind of request, and the names to which its key belongs.
    scope: [&'a str; 3],
    variables: Document<'a>,
    /// The other fields that the sender chooses.
    fields: (i64, [&'a str; 2]),
}

impl<'a> Request<'a> {
    pub fn publication(value: &MessageValue<'a>) -> Self {
        Self {
            idempotency: value.idempotency,
            scope: ["publication", value.name, value.correlation_key],
            variables: value.variables,
            fields: (value.time_to_live, [value.business_id, value.message_id]),
        }
    }

    pub fn correlation(value: &MessageCorrelationValue<'a>) -> Self {
        Self {
            idempotency: value.idempotency,
            scope: ["correlation", value.name, value.correlation_key],
            variables: value.variables,
            fields: (0, [value.business_id, ""]),
        }
    }

    pub fn signal(value: &SignalValue<'a>) -> Self {
        let scope = ["signal", value.signal_name, ""];
        Self { idempotency: value.idempotency, scope, variables: value.variables, fields: (0, ["", ""]) }
    }

    pub fn evaluation(value: &ConditionalEvaluationValue<'a>) -> Self {
        Self {
            idempotency: value.idempotency,
            scope: ["evaluation", "", ""],
            variables: value.variables,
            fields: (value.process_definition_key, ["", ""]),
        }
    }

    fn fingerprint(&self) -> i64 {
        let (IdempotentRequest { sender, digest, .. }, (number, [first, second])) =
            (self.idempotency, self.fields);
        let content = match digest {
            "" => [number as u64, text_hash(first), text_hash(second)]
                .into_iter()
                .fold(document_hash(self.variables), mix),
            digest => text_hash(digest),
        };
        mix(content, text_hash(sender)) as i64
    }
}

/// The hash and the fingerprint that a request has to store, if it has a key.
pub struct NewKey(Option<(u128, i64)>);

/// Looks up the key of a request whose variables are well-formed. Returns `None` if it is a repetition, which then has its
/// response or awaits it.
///
/// # Errors
/// The request was rejected or redirected.
pub fn check(context: &mut Context<'_, '_, '_>, request: &Request<'_>) -> Result<Option<NewKey>, Rejected> {
    let (key, [kind, name, correlation_key]) = (request.idempotency.key, request.scope);
    if key.is_empty() {
        return Ok(Some(NewKey(None)));
    }
    let (hash, fingerprint) = (texts_hash(&[kind, name, correlation_key, key]), request.fingerprint());
    if let Some(row) = find(context, hash) {
        return repeat(context, &IdempotencyValue::take(&row).expect(VALID), fingerprint).map(|()| None);
    }
    let (state, config) = (&*context.state, context.config);
    let moved_to = match context.header.value_type {
        ValueType::Signal => None,
        ValueType::ConditionalEvaluation => next_owner(state, config, key),
        _ => match state.key_location(config, correlation_key) {
            SlotLocation::Here => None,
            SlotLocation::Arriving => Some(0),
            SlotLocation::At(owner) => Some(next_owner(state, config, correlation_key).unwrap_or(owner)),
        },
    };
    match moved_to {
        Some(partition) => Err(redirect(context, partition as i32)),
        None => Ok(Some(NewKey(Some((hash, fingerprint))))),
    }
}

/// Responds like the first request with a key.
fn repeat(
    context: &mut Context<'_, '_, '_>,
    first: &IdempotencyValue<'_>,
    fingerprint: i64,
) -> Result<(), Rejected> {
    if first.fingerprint != fingerprint {
        return Err(super::reject_reused(context, "a new request or a repetition", "idempotency key"));
    }
    let repeated = IdempotencyValue { event_key: first.event_key, ..IdempotencyValue::default() };
    context.event(-1, VALUE_TYPE, IdempotencyKeyIntent::Repeated, &repeated);
    if first.outcome == AwaitedOutcome::Running {
        correlation_clients::add_client(context, first.event_key);
    } else if context.header.request_id >= 0 {
        let frame = AnswerFrame {
            request_id: context.header.request_id,
            partition_id: context.config.partition_id.into(),
            value_type: context.header.value_type,
            intent: i32::from(context.header.intent.0),
            key: first.event_key,
            value: first.result,
            ..AnswerFrame::default()
        };
        context.effects.frame(FrameKind::Answer, &frame);
    }
    Ok(())
}

impl NewKey {
    /// Whether the request has a key.
    pub fn exists(&self) -> bool {
        self.0.is_some()
    }

    /// Stores the key with the key of its event and the value of the response. Without a value, it awaits [`resolve`].
    pub fn store(&self, context: &mut Context<'_, '_, '_>, event_key: i64, response: Option<&[u8]>) {
        let Some((hash, fingerprint)) = self.0 else { return };
        let outcome = if response.is_some() { AwaitedOutcome::Completed } else { AwaitedOutcome::Running };
        let result = response.unwrap_or_default();
        write_key(
            context,
            &IdempotencyValue { hash, fingerprint, outcome, result, event_key, ..Default::default() },
        );
    }
}

/// Stores the response to a correlation, if it has a key. A message that no instance has received does not use up its key.
pub fn resolve(context: &mut Context<'_, '_, '_>, response: &AnswerFrame<'_>) {
    let Some(sequence) = context.state.key_awaiting_result(response.key) else { return };
    let is_withdrawn = response.rejection_type != RejectionType::NullVal;
    let outcome = if is_withdrawn { AwaitedOutcome::Canceled } else { AwaitedOutcome::Completed };
    let resolved =
        IdempotencyValue { sequence, outcome, result: response.value, is_withdrawn, ..Default::default() };
    context.event(-1, VALUE_TYPE, IdempotencyKeyIntent::Resolved, &resolved);
}
