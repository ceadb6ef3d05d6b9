//! Makes repeated requests create at most one process instance. A key is stored in the same entry as its instance.
//!
//! The hash of a key selects one of the topic's initial partitions, and the gateway sends the request there. A partition that
//! does not have the key *redirects* the request in two cases:
//!
//! - The message slot of the key has moved to an added partition. Keys do not move: the previous owner keeps those that it has
//!   until they expire, and takes no new ones. A request therefore visits all owners of its slot, the oldest first.
//! - The business id of the request belongs to another partition. The key is first stored with that partition's id, so that a
//!   request with the same key is either rejected or compared with the first one there.
//!
//! A business id is *held* while its instance runs: its row is stored again when it would expire, and when the instance ends.
//! The requests that can start instances through events use the same table; see [`events`].

pub mod events;

use tidemill_record::frame::{FrameKind, RefusalFrame, encoded};
use tidemill_record::message_pack::{Reader, Token};
use tidemill_record::value::{IdempotencyValue, ProcessInstanceCreationValue, Value};
use tidemill_record::{
    AwaitedOutcome, Document, IdempotencyKeyIntent, List, ProcessInstanceCreationIntent, RejectionCause,
    RejectionType, TopicStage, ValueType, slots,
};

use super::{partitions, results};
use crate::config::EngineConfig;
use crate::context::{Context, Outcome, Rejected, Rejection};
use crate::definition::Definition;
use crate::limits::{IDEMPOTENCY_EXPIRY_DELAY_MS, IDEMPOTENCY_KEYS_EXPIRED_MAX, IDEMPOTENT_RESULT_BYTES_MAX};
use crate::state::{State, texts_hash};
use crate::table::text_hash;

const VALUE_TYPE: ValueType = ValueType::IdempotencyKey;
const VALID: &str = "rows contain valid values";

type Request<'a> = ProcessInstanceCreationValue<'a>;

/// The keys that a request has to store with its instance.
#[derive(Default)]
pub struct NewKeys {
    /// The hashes of its idempotency key and of its business id, if they count.
    hashes: [Option<u128>; 2],
    fingerprint: i64,
}

/// Looks up the keys of a request. Returns `None` if it is a repetition, which then has its response or awaits it.
/// `definition` is the one that the request would start.
///
/// # Errors
/// The request was rejected or redirected.
pub fn check(
    context: &mut Context<'_, '_, '_>,
    request: &Request<'_>,
    definition: Option<&Definition>,
) -> Result<Option<NewKeys>, Rejected> {
    let (key, business_id) = (request.idempotency_key, request.business_id);
    let uses_business_id = !business_id.is_empty()
        && definition.is_some_and(|it| tidemill_model::idempotency::uses_business_id(&it.process));
    if key.is_empty() && !uses_business_id || !request.variables.is_well_formed() {
        return Ok(Some(NewKeys::default()));
    }
    let process_id = definition.map_or(request.bpmn_process_id, |it| &it.process.id);
    let (own, fingerprint) =
        (i32::from(context.config.partition_id), fingerprint(request, is_awaited(context)));
    let has_owner = uses_business_id || context.config.has_unique_business_ids && !business_id.is_empty();
    let owner_of_id = if has_owner { partitions::of_business_id(business_id, context.config) } else { own };
    let mut keys = NewKeys { hashes: [None; 2], fingerprint };
    if !key.is_empty() {
        let (hash, is_redirected) = (texts_hash(&["key", process_id, key]), request.redirected_to == own);
        let first_owner = partitions::of_business_id(key, context.config);
        if !is_redirected && own != first_owner {
            let reason = format!(
                "Expected to check an idempotency key, but partition {first_owner} is responsible for it"
            );
            return Err(rejected(context.reject(RejectionType::InvalidState, &reason, &[])));
        }
        if let Some(row) = find(context, hash) {
            let first = IdempotencyValue::take(&row).expect(VALID);
            // The request that was sent there may have been rejected, so only that partition can compare the two.
            if first.process_instance_key < 0 && first.partition_id == owner_of_id {
                return Err(redirect(context, owner_of_id));
            }
            return repeat(context, request, &first, fingerprint, "idempotency key").map(|()| None);
        }
        // Only a business id leads back to an initial partition, and only after the key was stored.
        if !(is_redirected
            && context.config.initial_partitions().contains(&context.config.partition_id.get()))
        {
            if let Some(next) = next_owner(context.state, context.config, key) {
                return Err(redirect(context, next as i32));
            }
            if owner_of_id != own && definition.is_some() {
                write_key(
                    context,
                    &IdempotencyValue { hash, fingerprint, partition_id: owner_of_id, ..Default::default() },
                );
                return Err(redirect(context, owner_of_id));
            }
        }
        keys.hashes[0] = Some(hash);
    }
    if uses_business_id {
        if owner_of_id != own {
            return Err(redirect(context, owner_of_id));
        }
        let hash = texts_hash(&["business id", process_id, business_id]);
        if let Some(row) = find(context, hash) {
            let first = IdempotencyValue::take(&row).expect(VALID);
            repeat(context, request, &first, fingerprint, "business id")?;
            keys.hashes[0]
                .into_iter()
                .for_each(|hash| write_key(context, &IdempotencyValue { hash, is_held: false, ..first }));
            return Ok(None);
        }
        keys.hashes[1] = Some(hash);
    }
    Ok(Some(keys))
}

fn is_awaited(context: &Context<'_, '_, '_>) -> bool {
    context.header.intent == ProcessInstanceCreationIntent::CreateWithAwaitingResult.into()
}

/// Rejects a request whose idempotency key or message ID belongs to other input.
fn reject_reused(context: &mut Context<'_, '_, '_>, expected: &str, what: &str) -> Rejected {
    let reason = format!(
        "Expected {expected}, but its {what} was already used for a different request or by another user"
    );
    let rejection =
        Rejection::new(RejectionType::InvalidArgument, reason).because(RejectionCause::IdempotencyKeyReused);
    rejected(context.reject_with(&rejection, &[]))
}

fn rejected(outcome: Outcome) -> Rejected {
    outcome.expect_err("a rejection was written")
}

/// The added partition that has taken over the slot of a key from this one. Its growth can no longer be cancelled.
fn next_owner(state: &State, config: &EngineConfig, key: &str) -> Option<u32> {
    let (growth, slot) = (state.growth()?, config.slot_of(key));
    let range_count = growth.ranges().count() - usize::from(growth.stage < TopicStage::Moving);
    let mut owners = (2..=range_count).map(|count| slots::owner_of(slot, growth.ranges().take(count)));
    owners.find(|owner| *owner > config.partition_id.get())
}

/// Rejects the current command, and makes the gateway send it to another partition once the rejection is committed.
fn redirect(context: &mut Context<'_, '_, '_>, moved_to: i32) -> Rejected {
    let request_id = std::mem::replace(&mut context.header.request_id, -1);
    let reason = format!(
        "Expected to check an idempotency key, but the request was redirected to partition {moved_to}"
    );
    let outcome = context.reject(RejectionType::InvalidState, &reason, &[]);
    if request_id >= 0 {
        let message = "the partition that is responsible for this request is not known yet; try again";
        context.effects.frame(
            FrameKind::Refusal,
            &RefusalFrame { request_id, message, transient: true, moved_to, ..Default::default() },
        );
    }
    rejected(outcome)
}

/// A copy of the row of a key that has not expired.
fn find(context: &Context<'_, '_, '_>, hash: u128) -> Option<Vec<u8>> {
    let expired_at = context.now_ms().saturating_sub(context.config.idempotency_ms);
    context.state.idempotency_key(hash, expired_at).map(|key| encoded(&key))
}

/// Responds like the first request with a key.
fn repeat(
    context: &mut Context<'_, '_, '_>,
    request: &Request<'_>,
    first: &IdempotencyValue<'_>,
    fingerprint: i64,
    what: &str,
) -> Result<(), Rejected> {
    let IdempotencyValue { process_instance_key, process_definition_key, version, outcome, result, .. } =
        *first;
    if first.fingerprint != fingerprint {
        return Err(reject_reused(context, "to create an instance", what));
    }
    if process_instance_key < 0 {
        return Err(redirect(context, first.partition_id));
    }
    let repeated =
        IdempotencyValue { process_instance_key, process_definition_key, ..IdempotencyValue::default() };
    context.event(-1, VALUE_TYPE, IdempotencyKeyIntent::Repeated, &repeated);
    let request_id = context.header.request_id;
    match outcome {
        AwaitedOutcome::NotAwaited => {
            let stored = context.state.process(process_definition_key);
            let bpmn_process_id = stored.map_or(request.bpmn_process_id, |process| process.bpmn_process_id);
            let (variables, start_instructions) = (Document::EMPTY, List::EMPTY);
            let created = Request { bpmn_process_id, version, variables, start_instructions, ..*request };
            context.answer_with_command(&encoded(&Request {
                process_instance_key,
                process_definition_key,
                ..created
            }));
        }
        AwaitedOutcome::Running => results::add_client(context, process_instance_key, request),
        AwaitedOutcome::Completed => results::send_result(context, request_id, process_instance_key, result),
        AwaitedOutcome::Canceled => results::send_cancellation(context, request_id, process_instance_key),
        AwaitedOutcome::TooLarge => {
            let reason = format!(
                "Expected to repeat the result of process instance '{process_instance_key}', which has completed, but only \
                 results of up to {IDEMPOTENT_RESULT_BYTES_MAX} bytes are stored"
            );
            return Err(rejected(context.reject(RejectionType::AlreadyExists, &reason, &[])));
        }
    }
    Ok(())
}

fn write_key(context: &mut Context<'_, '_, '_>, key: &IdempotencyValue<'_>) {
    let (sequence, created_at) = (context.state.idempotency_queue().next, context.now_ms());
    context.event(
        -1,
        VALUE_TYPE,
        IdempotencyKeyIntent::Stored,
        &IdempotencyValue { sequence, created_at, ..*key },
    );
}

/// Stores the keys of a request that has created an instance. `created` is the value of its event.
pub fn store(context: &mut Context<'_, '_, '_>, keys: &NewKeys, created: &Request<'_>) {
    for (hash, is_business_id) in keys.hashes.into_iter().zip([false, true]) {
        let Some(hash) = hash else { continue };
        let key = IdempotencyValue {
            process_instance_key: created.process_instance_key,
            process_definition_key: created.process_definition_key,
            version: created.version,
            hash,
            fingerprint: keys.fingerprint,
            outcome: if is_awaited(context) { AwaitedOutcome::Running } else { AwaitedOutcome::NotAwaited },
            fetch_variables: created.fetch_variables,
            is_held: is_business_id,
            ..IdempotencyValue::default()
        };
        write_key(context, &key);
    }
}

/// Stores the outcome of an ending instance with the keys that await it. `result` encodes the result with the given variables,
/// or returns `None` if the instance was cancelled.
pub fn resolve(
    context: &mut Context<'_, '_, '_>,
    process_instance_key: i64,
    result: impl Fn(&mut Context<'_, '_, '_>, List<'_, &str>) -> Option<Vec<u8>>,
) {
    while let Some(sequence) =
        context.state.key_awaiting_result(process_instance_key).filter(|_| !context.log.overflowed())
    {
        let row = context
            .state
            .idempotency_keys
            .get(&sequence)
            .expect("a key that awaits a result exists")
            .to_vec();
        let key: IdempotencyValue<'_> = Value::take(&row).expect(VALID);
        let is_awaited = key.outcome == AwaitedOutcome::Running;
        let (outcome, result) = match is_awaited.then(|| result(context, key.fetch_variables)) {
            Some(Some(result)) if result.len() <= IDEMPOTENT_RESULT_BYTES_MAX => {
                (AwaitedOutcome::Completed, result)
            }
            Some(Some(_)) => (AwaitedOutcome::TooLarge, Vec::new()),
            Some(None) => (AwaitedOutcome::Canceled, Vec::new()),
            None => (AwaitedOutcome::NotAwaited, Vec::new()),
        };
        let process_definition_key = key.process_definition_key;
        let resolved = IdempotencyValue {
            process_instance_key,
            process_definition_key,
            sequence,
            outcome,
            ..Default::default()
        };
        let (result, intent) = (&result[..], IdempotencyKeyIntent::Resolved);
        if key.is_held {
            context.event(-1, VALUE_TYPE, intent, &IdempotencyValue { is_withdrawn: true, ..resolved });
            write_key(
                context,
                &IdempotencyValue { outcome, result, fetch_variables: List::EMPTY, is_held: false, ..key },
            );
        } else {
            context.event(-1, VALUE_TYPE, intent, &IdempotencyValue { result, ..resolved });
        }
    }
}

/// When the oldest keys are deleted, in the engine's time.
pub fn next_expiry_ms(state: &State, config: &EngineConfig) -> Option<i64> {
    let queue = (!state.idempotency_keys.is_empty()).then(|| state.idempotency_queue())?;
    Some(
        queue
            .first_created_at
            .saturating_add(config.idempotency_ms)
            .saturating_add(IDEMPOTENCY_EXPIRY_DELAY_MS),
    )
}

/// Processes EXPIRE.
pub fn expire(context: &mut Context<'_, '_, '_>, _: &[u8]) -> Outcome {
    let (queue, expired_at) =
        (context.state.idempotency_queue(), context.now_ms().saturating_sub(context.config.idempotency_ms));
    let (mut sequence, end) = (queue.first, queue.next.min(queue.first + IDEMPOTENCY_KEYS_EXPIRED_MAX));
    while sequence < end {
        let row = context.state.idempotency_keys.get(&sequence).expect("keys are numbered without gaps");
        let key = IdempotencyValue::take(row).expect(VALID);
        if key.created_at > expired_at {
            break;
        }
        sequence += 1;
        if key.is_held {
            let row = row.to_vec();
            write_key(context, &IdempotencyValue::take(&row).expect(VALID));
            if context.log.end() >= context.config.work.batch_bytes {
                break;
            }
        }
    }
    let oldest = context.state.idempotency_keys.row::<IdempotencyValue<'_>>(&sequence);
    let remaining = IdempotencyValue {
        sequence,
        created_at: oldest.map_or(0, |key| key.created_at),
        ..Default::default()
    };
    context.event(-1, VALUE_TYPE, IdempotencyKeyIntent::Expired, &remaining);
    Ok(())
}

fn mix(hash: u64, word: u64) -> u64 {
    let product =
        u128::from(hash ^ 0x9e37_79b9_7f4a_7c15) * u128::from(word.rotate_left(23) ^ 0xf39c_c060_5ced_c835);
    (product as u64 ^ (product >> 64) as u64).wrapping_add(hash)
}

/// The hash of the sender and of everything that it chooses, apart from the key. It is stored, so it must never change.
fn fingerprint(request: &Request<'_>, is_awaited: bool) -> i64 {
    fn of_set<'t>(texts: impl Iterator<Item = &'t str>) -> u64 {
        texts.map(text_hash).fold(0, u64::wrapping_add)
    }
    if !request.request_digest.is_empty() {
        let words = [text_hash(request.request_digest), text_hash(request.started_by), is_awaited.into()];
        return words.into_iter().fold(0, mix) as i64;
    }
    let words = [
        if request.bpmn_process_id.is_empty() {
            request.process_definition_key
        } else {
            request.version.max(-1).into()
        } as u64,
        document_hash(request.variables),
        text_hash(request.business_id),
        text_hash(request.started_by),
        of_set(request.tags.iter()),
        of_set(request.fetch_variables.iter()),
        of_set(request.start_instructions.iter().map(|it| it.element_id)),
        of_set(request.runtime_instructions.iter().map(|it| it.after_element_id)),
        u64::from(is_awaited) << 1 | u64::from(request.is_form_submission),
    ];
    words.into_iter().fold(0, mix) as i64
}

/// The sum of the hashes of all values with their paths, which does not depend on the order of members.
fn document_hash(document: Document<'_>) -> u64 {
    let (mut reader, mut sum) = (Reader::new(document.0), 0u64);
    // The path of each open container, its remaining items, and whether it is a map.
    let mut open = vec![(0u64, 1usize, false)];
    while let Some((parent, remaining, is_map)) = open.last_mut() {
        if *remaining == 0 {
            open.pop();
            continue;
        }
        *remaining -= 1;
        let path = mix(
            *parent,
            if *is_map { text_hash(reader.text().unwrap_or_default()) } else { *remaining as u64 },
        );
        let (kind, content) = match reader.token() {
            None => break,
            Some(Token::Nil) => (0, 0),
            Some(Token::Bool(flag)) => (1, flag.into()),
            Some(Token::Signed(number)) if number < 0 => (2, number as u64),
            Some(Token::Signed(number)) => (3, number as u64),
            Some(Token::Unsigned(number)) => (3, number),
            Some(Token::Float(number)) => (4, number.to_bits()),
            Some(Token::Text(text)) => (5, text_hash(text)),
            Some(Token::Binary(bytes)) => (6, bytes.iter().fold(0, |hash, byte| mix(hash, (*byte).into()))),
            Some(token @ (Token::Array(count) | Token::Map(count))) => {
                let is_map = matches!(token, Token::Map(_));
                open.push((path, count, is_map));
                (7 + u64::from(is_map), count as u64)
            }
        };
        sum = sum.wrapping_add(mix(mix(path, kind), content));
    }
    sum
}
