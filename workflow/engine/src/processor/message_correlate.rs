//! MESSAGE_CORRELATION CORRELATE: a message for the subscriptions that are open now. The answer names the process
//! instance that has received it.

use tidemill_record::value::{MessageCorrelationValue, MessageValue};
use tidemill_record::{Document, MessageIntent, RejectionType, ValueType};

use super::decode;
use super::message_publish::correlate_to_all;
use crate::behavior::idempotency::events::{self, Request};
use crate::behavior::{business_id_claims, correlation_clients};
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: MessageCorrelationValue<'_> = decode(context, body)?;
    if !value.variables.is_well_formed() {
        let reason = "Expected to correlate a message with variables, but they are no document";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    if context.awaiting.is_full() {
        let reason =
            "Expected to wait for the receiver of a message, but too many clients are waiting already";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    let Some(new_key) = events::check(context, &Request::correlation(&value))? else { return Ok(()) };
    let value = MessageCorrelationValue { idempotency: Default::default(), ..value };
    business_id_claims::admit(context, value.business_id, body)?;
    let message_key = context.next_key();
    // The client waits for a response, so it does not wait through a fault.
    let may_wait = context.config.awaits_subscriptions && !context.config.has_delayed_subscriptions;
    let message = MessageValue {
        deadline: if may_wait { context.now_ms() } else { MessageValue::default().deadline },
        name: value.name,
        correlation_key: value.correlation_key,
        variables: Document(value.variables.0),
        business_id: value.business_id,
        ..MessageValue::default()
    };
    context.event(message_key, ValueType::Message, MessageIntent::Published, &message);
    new_key.store(context, message_key, None);
    correlation_clients::begin(context, &MessageCorrelationValue { message_key, ..value });
    correlate_to_all(context, &message, message_key);
    if !may_wait || context.state.pending_starts_of(message_key).next().is_some() {
        context.event(message_key, ValueType::Message, MessageIntent::Expired, &message);
        correlation_clients::reject_if_lost(context, message_key);
    }
    Ok(())
}
