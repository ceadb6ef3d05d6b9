//! MESSAGE EXPIRE and MESSAGE_BATCH EXPIRE: the time to live of messages has ended.

use tidemill_record::value::{DeferralValue, MessageBatchValue, MessageValue};
use tidemill_record::{DeferralIntent, MessageIntent, RejectionType, ValueType};

use super::decode;
use crate::behavior::{business_id_claims, correlation_clients, messages};
use crate::context::{Context, Outcome};

/// Processes MESSAGE_BATCH EXPIRE. Messages that no longer exist are skipped.
pub fn expire_batch(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: MessageBatchValue<'_> = decode(context, body)?;
    for key in value.message_keys.iter() {
        let Some(message) = context.state.message(key) else { continue };
        if message.kept_at >= 0 && !context.state.is_waiting(key) {
            let value =
                DeferralValue { value_type: ValueType::Message, target_key: key, ..DeferralValue::default() };
            context.event(key, ValueType::Deferral, DeferralIntent::Released, &value);
        } else {
            expire_one(context, key);
        }
    }
    Ok(())
}

/// Ends the time to live of a stored message.
pub fn expire_one(context: &mut Context<'_, '_, '_>, key: i64) {
    if !messages::expire(context, key, &MessageValue::default()) {
        context.event(key, ValueType::Message, MessageIntent::Expired, &MessageValue::default());
    }
    business_id_claims::on_expired(context, key);
    correlation_clients::reject_if_lost(context, key);
}

/// Processes MESSAGE EXPIRE.
pub fn expire(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(message) = context.state.message(key) else {
        let reason = format!("Expected to expire message with key '{key}', but no such message was found");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    let written = context.log.event(key, ValueType::Message, MessageIntent::Expired, &message);
    context.apply(written);
    business_id_claims::on_expired(context, key);
    Ok(())
}
