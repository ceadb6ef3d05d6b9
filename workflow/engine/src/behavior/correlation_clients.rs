//! Clients that wait for a process instance to receive their message. The first process instance answers them.

use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{MessageCorrelationValue, Value};
use tidemill_record::{
    Document, MessageCorrelationIntent as Intent, RejectionType, ValueType, partition_of_key,
};

use super::idempotency;
use crate::awaiting_clients::AwaitingClient;
use crate::context::Context;
use crate::growth;

/// Writes CORRELATING. The client of the current command waits from now on.
pub fn begin(context: &mut Context<'_, '_, '_>, value: &MessageCorrelationValue<'_>) {
    context.event(value.message_key, ValueType::MessageCorrelation, Intent::Correlating, value);
    add_client(context, value.message_key);
}

/// Lets the current request wait for the receiver of a message. It replaces an earlier request with the same idempotency key.
pub fn add_client(context: &mut Context<'_, '_, '_>, message_key: i64) {
    let request_id = context.header.request_id;
    if request_id < 0 {
        return;
    }
    let replaced = AnswerFrame {
        rejection_type: RejectionType::InvalidState,
        message: "Expected to await the receiver of the message, but a repetition of the request awaits it now",
        intent: Intent::Correlate as i32,
        key: message_key,
        ..AnswerFrame::default()
    };
    respond_to_client(context, &replaced);
    context.awaiting.insert(message_key, AwaitingClient { request_id, ..Default::default() });
}

/// Writes CORRELATED and answers the client, if one waits for this message.
pub fn answer(context: &mut Context<'_, '_, '_>, message_key: i64, process_instance_key: i64) {
    let Some(bytes) = find(context, message_key) else { return };
    let value = MessageCorrelationValue::take(&bytes).expect("rows contain valid values");
    let value = MessageCorrelationValue { process_instance_key, ..value };
    context.event(message_key, ValueType::MessageCorrelation, Intent::Correlated, &value);
    let mut encoded = context.buffers.take();
    MessageCorrelationValue { variables: Document::EMPTY, ..value }.put(&mut encoded);
    let intent = Intent::Correlated as i32;
    respond(context, &AnswerFrame { key: message_key, intent, value: &encoded, ..AnswerFrame::default() });
    context.buffers.give(encoded);
    context.buffers.give(bytes);
}

/// Writes NOT_CORRELATED and rejects the client's command, if a client waits for this message and no process instance
/// can receive it any more.
pub fn reject_if_lost(context: &mut Context<'_, '_, '_>, message_key: i64) {
    let Some(bytes) = find(context, message_key) else { return };
    let value = MessageCorrelationValue::take(&bytes).expect("rows contain valid values");
    if !context.state.is_waiting(message_key) && !can_be_received(context, &value) {
        context.event(message_key, ValueType::MessageCorrelation, Intent::NotCorrelated, &value);
        reject(context, &value);
    }
    context.buffers.give(bytes);
}

fn find(context: &mut Context<'_, '_, '_>, message_key: i64) -> Option<Vec<u8>> {
    let bytes = context.state.message_correlations.get(&message_key)?;
    Some(context.buffers.copy(bytes))
}

/// Whether a subscription is being correlated with the message, the message is retained for a busy one, or it is
/// claiming its business id.
fn can_be_received(context: &Context<'_, '_, '_>, value: &MessageCorrelationValue<'_>) -> bool {
    let key = value.message_key;
    let mut subscriptions = context.state.subscriptions_to(value.name, value.correlation_key);
    let retention = context.state.retentions_by_message.first_from((key, 0));
    retention.is_some_and(|(message, _)| message == key)
        || context.state.pending_starts_of(key).next().is_some()
        || subscriptions.any(|row| row.correlating && row.decoded().message_key == key)
}

fn reject(context: &mut Context<'_, '_, '_>, value: &MessageCorrelationValue<'_>) {
    let mut reason = format!(
        "Expected to find subscription for message with name '{}' and correlation key '{}', but none was found.",
        value.name, value.correlation_key
    );
    if !value.business_id.is_empty() {
        let unique = if context.config.has_unique_business_ids {
            ", and starts an instance only if the id is free"
        } else {
            ""
        };
        reason.push_str(&format!(
            " The message only reaches instances with business id '{}'{unique}.",
            value.business_id
        ));
    }
    let frame = AnswerFrame {
        rejection_type: RejectionType::NotFound,
        message: &reason,
        intent: Intent::Correlate as i32,
        key: value.message_key,
        ..AnswerFrame::default()
    };
    respond(context, &frame);
}

/// Responds to the client of the message `frame.key`. It waits at the partition where the message was published.
pub fn respond(context: &mut Context<'_, '_, '_>, frame: &AnswerFrame<'_>) {
    let partition_id = partition_of_key(frame.key) as i32;
    if !context.is_own_partition(partition_id) {
        growth::forwarding::send_response(context, partition_id, frame);
    } else {
        idempotency::events::resolve(context, frame);
        respond_to_client(context, frame);
    }
}

fn respond_to_client(context: &mut Context<'_, '_, '_>, frame: &AnswerFrame<'_>) {
    if let Some(client) = context.awaiting.remove(frame.key) {
        let partition_id = context.config.partition_id.into();
        let (request_id, value_type) = (client.request_id, ValueType::MessageCorrelation);
        context
            .effects
            .frame(FrameKind::Answer, &AnswerFrame { request_id, partition_id, value_type, ..*frame });
    }
}
