//! MESSAGE PUBLISH: correlates the message to one waiting subscription of each process and to message start events of
//! other processes. The message is then buffered until its time to live ends. If all subscriptions of a process are
//! correlating other messages, it gets the message after them.

use tidemill_record::value::{MessageSubscriptionValue, MessageValue, Value};
use tidemill_record::{ListBuffer, MessageIntent, RejectionType, ValueType};

use super::decode;
use crate::behavior::idempotency::events::{self, Request};
use crate::behavior::{business_id_claims, messages, start_events};
use crate::context::{Context, Outcome, Rejected};
use crate::limits::RETAINED_MESSAGES_MAX;
use crate::state::{NumberRow, texts_hash};
use crate::table::text_hash_wide;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: MessageValue<'_> = decode(context, body)?;
    if !value.variables.is_well_formed() {
        let reason = "Expected to publish a message with variables, but they are no document";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    let Some(new_key) = events::check(context, &Request::publication(&value))? else { return Ok(()) };
    let id = texts_hash(&[value.name, value.correlation_key, value.message_id]);
    if !value.message_id.is_empty() && !release_id(context, id, value.time_to_live) {
        let id = value.message_id;
        let reason = format!(
            "Expected to publish a new message with id '{id}', \
             but a message with that id was already published"
        );
        return context.reject(RejectionType::AlreadyExists, &reason, body);
    }
    business_id_claims::admit(context, value.business_id, body)?;
    let message_key = context.next_key();
    let deadline = context.now_ms().saturating_add(value.time_to_live);
    let published = MessageValue { deadline, idempotency: Default::default(), ..value };
    let written = context.event(message_key, ValueType::Message, MessageIntent::Published, &published);
    context.respond(written);
    new_key.store(context, message_key, Some(&[]));
    correlate_to_all(context, &published, message_key);
    let awaits_subscriptions = value.time_to_live == 0
        && context.config.awaits_subscriptions
        && context.state.busy_processes(message_key, &published).is_empty()
        && context.state.pending_starts_of(message_key).next().is_none();
    if value.time_to_live <= 0 && !awaits_subscriptions && !messages::expire(context, message_key, &published)
    {
        let reason = format!(
            "Expected to publish a message for a subscription that is taking another one, but {RETAINED_MESSAGES_MAX} \
             messages are kept for such subscriptions already. Please publish it again later."
        );
        return Err(Rejected::RollBack(RejectionType::InvalidState, reason));
    }
    Ok(())
}

/// Whether a message ID is free. A message that has passed its deadline gives way to the new one.
fn release_id(context: &mut Context<'_, '_, '_>, id: u128, time_to_live: i64) -> bool {
    let Some(NumberRow { number: key }) = context.state.message_ids.row(&id) else { return true };
    let is_overdue = context.state.message(key).is_some_and(|it| it.deadline <= context.now_ms());
    if is_overdue && context.config.awaits_subscriptions {
        // Such a message does not need its ID afterwards, so both can wait for subscriptions.
        if time_to_live <= 0 {
            return true;
        }
        super::message_expire::expire_one(context, key);
    }
    !context.state.message_ids.contains(&id)
}

/// Correlates a message to one subscription of each process, and to the start events of the other processes.
pub fn correlate_to_all(context: &mut Context<'_, '_, '_>, message: &MessageValue<'_>, message_key: i64) {
    // The hashes of the process ids to which the message was correlated, concatenated.
    let mut processes = context.buffers.take();
    let correlated = correlate(context, message, message_key, &mut processes);
    start_events::on_message(context, message, message_key, |id| !contains_process(&processes, id));
    context.buffers.give(processes);
    for element_instance_key in correlated.as_list::<i64>().iter() {
        let row = context.state.message_subscription(element_instance_key, message.name);
        let bytes = row.expect("correlated before").value;
        let bytes = context.buffers.copy(bytes);
        let subscription = MessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        messages::send_correlate(context, &subscription);
        context.buffers.give(bytes);
    }
    context.buffers.give_list(correlated);
}

/// Whether the concatenated hashes contain this process.
fn contains_process(processes: &[u8], id: u128) -> bool {
    processes.as_chunks().0.contains(&id.to_le_bytes())
}

/// Writes MESSAGE_SUBSCRIPTION CORRELATING for one waiting subscription of each process. Returns their element
/// instances.
fn correlate(
    context: &mut Context<'_, '_, '_>,
    message: &MessageValue<'_>,
    message_key: i64,
    processes: &mut Vec<u8>,
) -> ListBuffer {
    let hash = texts_hash(&[message.name, message.correlation_key]);
    let mut correlated = context.buffers.take_list();
    // Processes with a busy non-interrupting subscription. It will get the message later, so the message starts no
    // instance.
    let mut busy_processes = context.buffers.take();
    let mut next = Some(i64::MIN);
    while let Some((_, instance)) = next
        .and_then(|from| context.state.subscriptions_by_name.first_from((hash, from)))
        .filter(|(other, _)| *other == hash)
    {
        next = instance.checked_add(1);
        let row = context
            .state
            .message_subscription(instance, message.name)
            .expect("an indexed subscription exists");
        if !message.business_id.is_empty() && !row.decoded().accepts(message.business_id) {
            continue;
        }
        let key = row.key;
        let process = text_hash_wide(row.decoded().bpmn_process_id);
        if row.correlating || contains_process(processes, process) {
            if row.correlating && !row.decoded().interrupting {
                busy_processes.extend_from_slice(&process.to_le_bytes());
            }
            continue;
        }
        processes.extend_from_slice(&process.to_le_bytes());
        let bytes = context.buffers.copy(row.value);
        let subscription = MessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        messages::correlating(context, &subscription, key, message_key);
        context.buffers.give(bytes);
        correlated.push(&instance);
    }
    processes.extend_from_slice(&busy_processes);
    context.buffers.give(busy_processes);
    correlated
}
