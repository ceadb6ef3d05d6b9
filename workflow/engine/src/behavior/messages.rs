//! Correlation of messages to subscriptions, on the partition of the message.

use tidemill_record::value::{
    MessageSubscriptionValue, MessageValue, ProcessMessageSubscriptionValue, Value,
};
use tidemill_record::{
    Document, MessageIntent, MessageSubscriptionIntent, ProcessMessageSubscriptionIntent, ValueType,
    compose_key, partition_of_key,
};

use super::{correlation_clients, events, partitions, start_events};
use crate::context::Context;
use crate::limits::{RETAINED_MESSAGES_MAX, STARTED_BY_RETAINED_MAX};
use crate::state::{MessageSubscriptionRow, instance_slot, retention_slot, texts_hash};
use crate::table::text_hash_wide;

/// The state of a subscription that looks for a message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Subscriber {
    /// A new subscription.
    New,
    /// A subscription that was correlating another message. Messages that expired in the meantime are still available
    /// to it.
    Returning,
}

/// The oldest accepted message for a subscription that was not correlated to this process before.
pub fn next_for(
    context: &Context<'_, '_, '_>,
    name: &str,
    correlation_key: &str,
    process_id: &str,
    (subscriber, subscription): (Subscriber, Option<&MessageSubscriptionValue<'_>>),
    accepts: impl Fn(i64, &MessageValue<'_>) -> bool,
) -> Option<i64> {
    let hash = texts_hash(&[name, correlation_key]);
    let process = text_hash_wide(process_id);
    let state = &context.state;
    let mut keys =
        state.messages_by_name.range_from((hash, i64::MIN)).take_while(|(other, _)| *other == hash);
    let found = keys.find(|(_, key)| {
        let message = state.message(*key).expect("an indexed message exists");
        let deadline = message.deadline;
        let slot = || retention_slot(name, correlation_key, process_id, message.business_id);
        let is_buffered = || state.message_deadlines.contains(&(deadline, *key));
        let is_instant = message.time_to_live <= 0;
        // Within a millisecond, the subscription comes first, unless the message may have led to it.
        let has_receiver = || state.correlated.first_from((*key, 0)).is_some_and(|(other, _)| other == *key);
        let was_in_transit = |it: &MessageSubscriptionValue<'_>| {
            (it.root_key < 0 || is_instant) && (0..deadline).contains(&it.reached_at)
                || is_instant && it.reached_at == deadline && !has_receiver()
        };
        let was_open = |it: &MessageSubscriptionValue<'_>| {
            state.message_subscription(it.element_instance_key, name).is_some_and(|row| row.key < *key)
                || was_in_transit(it)
        };
        let is_in_time = match subscriber {
            Subscriber::New => {
                deadline > context.log.timestamp || subscription.is_some_and(was_in_transit) && is_buffered()
            }
            Subscriber::Returning => is_buffered() && (!is_instant || subscription.is_some_and(was_open)),
        };
        let is_kept = |it: &MessageSubscriptionValue<'_>| {
            it.root_key >= 0
                && deadline >= it.reached_at
                && (is_buffered() || state.retained_messages.contains(&(instance_slot(it.root_key), *key)))
        };
        (is_in_time || subscription.is_some_and(is_kept) || state.retained_messages.contains(&(slot(), *key)))
            && !state.correlated.contains(&(*key, process))
            && accepts(*key, &message)
    });
    found.map(|(_, key)| key)
}

/// The oldest message for a subscription that its process has not received, under its current id or a former one.
pub fn next_for_subscription(
    context: &Context<'_, '_, '_>,
    value: &MessageSubscriptionValue<'_>,
    subscriber: Subscriber,
) -> Option<i64> {
    let (name, correlation_key) = (value.message_name, value.correlation_key);
    next_for(
        context,
        name,
        correlation_key,
        value.bpmn_process_id,
        (subscriber, Some(value)),
        |key, message| {
            let has_received = |id: &str| context.state.correlated.contains(&(key, text_hash_wide(id)));
            value.accepts(message.business_id) && !value.former_process_ids.iter().any(has_received)
        },
    )
}

/// Correlates a subscription to the next waiting message. Returns false if there is none.
pub fn correlate_next(
    context: &mut Context<'_, '_, '_>,
    subscription: &MessageSubscriptionValue<'_>,
    key: i64,
    subscriber: Subscriber,
) -> bool {
    let Some(message_key) = next_for_subscription(context, subscription, subscriber) else { return false };
    correlating(context, subscription, key, message_key);
    send_correlating(context, subscription);
    true
}

/// Sends the message that a subscription is correlating to its process instance.
pub fn send_correlating(context: &mut Context<'_, '_, '_>, subscription: &MessageSubscriptionValue<'_>) {
    let instance = subscription.element_instance_key;
    let row = context.state.message_subscription(instance, subscription.message_name);
    let bytes = context.buffers.copy(row.expect("it is being correlated").value);
    send_correlate(context, &MessageSubscriptionValue::take(&bytes).expect("rows contain valid values"));
    context.buffers.give(bytes);
}

/// When a message was published, epoch ms.
pub fn published_at(message: &MessageValue<'_>) -> i64 {
    message.deadline.saturating_sub(message.time_to_live).max(0)
}

/// Writes MESSAGE_SUBSCRIPTION CORRELATING.
pub fn correlating(
    context: &mut Context<'_, '_, '_>,
    subscription: &MessageSubscriptionValue<'_>,
    key: i64,
    message_key: i64,
) {
    let message = context.state.message(message_key).expect("the caller checked that the message exists");
    // A local instance reads the time from the message, but one that is behind also gets expired messages, which this removes.
    let instance = subscription.process_instance_key;
    let needs_time = !partitions::is_local_subscription(context, partition_of_key(instance) as i32)
        || message.kept_at >= 0
        || context.state.is_suspended(instance)
        || context.state.is_catching_up(instance);
    let is_timed = (subscription.is_ordered || needs_time) && message.time_to_live >= 0;
    if subscription.root_key < 0 && subscription.reached_at >= 0 && message.deadline >= 0 {
        // A late subscription continues an earlier input.
        let at_ms = published_at(&message).min(message.deadline).max(subscription.reached_at);
        context.origin.at_ms = context.origin.at_ms.min(at_ms);
    }
    let value = MessageSubscriptionValue {
        message_key,
        published_at: if is_timed { published_at(&message) } else { -1 },
        time_to_live: if is_timed { message.time_to_live } else { -1 },
        keeps_messages: message.kept_at >= 0 && subscription.root_key >= 0,
        variables: message.variables,
        message_business_id: message.business_id,
        receiving_process_id: "",
        ..*subscription
    };
    let intent = MessageSubscriptionIntent::Correlating;
    let written = context.log.event(key, ValueType::MessageSubscription, intent, &value);
    context.apply(written);
}

/// Writes MESSAGE EXPIRED with the value `shown`. The message is retained if a process waits for it and is correlating
/// another message. Returns false if too many messages are retained. A buffered message was already accepted, so it is
/// never refused.
pub fn expire(context: &mut Context<'_, '_, '_>, key: i64, shown: &MessageValue<'_>) -> bool {
    let message = context.state.message(key).expect("the caller checked that the message exists");
    if message.kept_at < 0 && context.state.busy_processes(key, &message).is_empty() {
        context.event(key, ValueType::Message, MessageIntent::Expired, shown);
        return true;
    }
    if message.time_to_live <= 0
        && context.state.retained_messages.len() >= RETAINED_MESSAGES_MAX + context.state.kept_messages.len()
    {
        return false;
    }
    let (value_type, intent) = (ValueType::Message, MessageIntent::Expired.into());
    let written = context.log.versioned_event(2, key, value_type, intent, &message);
    context.apply(written);
    true
}

/// Ends a subscription with REJECTED or DELETED before its message was correlated. The message goes to another
/// subscription of the process, at once or after that one has correlated its current message. Without other
/// subscriptions the message can start a process instance.
pub fn end_uncorrelated(
    context: &mut Context<'_, '_, '_>,
    uncorrelated: &MessageSubscriptionValue<'_>,
    (key, intent): (i64, MessageSubscriptionIntent),
    shown: &MessageSubscriptionValue<'_>,
) {
    let (name, correlation_key) = (uncorrelated.message_name, uncorrelated.correlation_key);
    let recipient = context.state.next_recipient(uncorrelated);
    let is_other = |row: &MessageSubscriptionRow<'_>| {
        let other = row.decoded();
        other.bpmn_process_id == recipient
            && other.element_instance_key != uncorrelated.element_instance_key
            && other.accepts(uncorrelated.message_business_id)
    };
    let (mut has_others, mut free) = (false, None);
    for row in context.state.subscriptions_to(name, correlation_key).filter(is_other) {
        has_others = true;
        free = free.or_else(|| (!row.correlating).then(|| (row.key, row.value.to_vec())));
    }
    let is_waiting = context.state.is_waiting(uncorrelated.message_key);
    end_subscription(context, uncorrelated, |context| {
        let value_type = ValueType::MessageSubscription;
        // For a buffered message, version 1 of REJECTED already means that it was not correlated.
        let stays = if is_waiting {
            intent == MessageSubscriptionIntent::Deleted
        } else {
            has_others || shown.keeps_messages
        };
        if stays {
            context.event_v2(key, value_type, intent, shown);
        } else {
            context.event(key, value_type, intent, shown);
        }
        if !has_others {
            start_instance(context, &uncorrelated.message(), uncorrelated.message_key, recipient);
        }
    });
    if let Some((key, bytes)) = free {
        let free = MessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        correlate_next(context, &free, key, Subscriber::Returning);
    }
    correlation_clients::reject_if_lost(context, uncorrelated.message_key);
}

fn start_instance(
    context: &mut Context<'_, '_, '_>,
    message: &MessageValue<'_>,
    message_key: i64,
    bpmn_process_id: &str,
) {
    let process = text_hash_wide(bpmn_process_id);
    start_events::on_message(context, message, message_key, |id| id == process);
}

/// Ends a subscription with the event that `end` writes. If it was the last one of its process, the messages that were
/// retained for it can start process instances.
pub fn end_subscription(
    context: &mut Context<'_, '_, '_>,
    subscription: &MessageSubscriptionValue<'_>,
    end: impl FnOnce(&mut Context<'_, '_, '_>),
) {
    let (name, correlation_key) = (subscription.message_name, subscription.correlation_key);
    let retained = subscription.accepted_business_ids().flat_map(|business_id| {
        let slot = retention_slot(name, correlation_key, subscription.bpmn_process_id, business_id);
        context
            .state
            .retained_messages
            .range_from((slot, i64::MIN))
            .take_while(move |(other, _)| *other == slot)
    });
    let retained = retained.take(STARTED_BY_RETAINED_MAX).map(|(slot, key)| {
        (slot, key, context.state.messages.get(&key).expect("a retained message exists").to_vec())
    });
    let retained: Vec<(u128, i64, Vec<u8>)> = retained.collect();
    end(context);
    for (slot, key, bytes) in retained {
        if !context.state.retained_messages.contains(&(slot, key)) {
            let message = MessageValue::take(&bytes).expect("rows contain valid values");
            start_instance(context, &message, key, subscription.bpmn_process_id);
            correlation_clients::reject_if_lost(context, key);
        }
    }
}

/// Sends PROCESS_MESSAGE_SUBSCRIPTION CORRELATE to the partition of the process instance.
pub fn send_correlate(context: &mut Context<'_, '_, '_>, subscription: &MessageSubscriptionValue<'_>) {
    let partition = partition_of_key(subscription.process_instance_key) as i32;
    let mut element_id = context.buffers.take();
    if context.is_own_partition(partition) && can_correlate(context, subscription) {
        // On the same partition Zeebe's command contains the element that the message triggers.
        let instance = subscription.element_instance_key;
        if let Some(row) = context.state.process_subscription(instance, subscription.message_name) {
            element_id.extend_from_slice(row.decoded().element_id.as_bytes());
        }
    }
    let is_ordered = !partitions::is_local_subscription(context, partition);
    let progress = is_ordered.then(|| (context.keys.last(), context.log.next_position));
    let value = ProcessMessageSubscriptionValue {
        element_id: std::str::from_utf8(&element_id).expect("copied from a text"),
        ..correlate_command(subscription, i32::from(context.config.partition_id), progress)
    };
    let intent = ProcessMessageSubscriptionIntent::Correlate;
    partitions::send(context, partition, ValueType::ProcessMessageSubscription, intent, &value);
    context.buffers.give(element_id);
}

/// Whether the element instance can correlate the message: it has not ended, and no other interrupting message is being
/// correlated.
fn can_correlate(context: &Context<'_, '_, '_>, subscription: &MessageSubscriptionValue<'_>) -> bool {
    let instance = subscription.element_instance_key;
    let rows = context.state.process_subscriptions.range_from((instance, 0));
    let keys = rows.map(|(key, _)| key).take_while(|(other, _)| *other == instance);
    let mut others = keys.filter_map(|key| {
        let row: MessageSubscriptionRow<'_> = context.state.message_subscriptions.row(&key)?;
        row.correlating.then(|| row.decoded())
    });
    events::can_trigger(context, instance)
        && !others.any(|other| other.interrupting && other.message_name != subscription.message_name)
}

/// The command that correlates a message to an element instance.
///
/// `progress` is the sender's key counter and next position, if the command can be delayed. Their sum orders the commands
/// for a subscription. It also grows across a forced recovery, which skips keys, and when the slot moves to a later partition.
pub fn correlate_command<'a>(
    subscription: &MessageSubscriptionValue<'a>,
    own_partition_id: i32,
    progress: Option<(i64, i64)>,
) -> ProcessMessageSubscriptionValue<'a> {
    // After a recovery in 2039 or later, the sum exceeds the counter of a key. The receiver accepts equal values.
    let sequence = |(key, position): (i64, i64)| {
        compose_key(own_partition_id as u32, (key + position).min((1 << 51) - 1) as u64)
    };
    ProcessMessageSubscriptionValue {
        delivery_sequence: progress.filter(|_| !subscription.interrupting).map_or(0, sequence),
        process_instance_key: subscription.process_instance_key,
        element_instance_key: subscription.element_instance_key,
        bpmn_process_id: subscription.bpmn_process_id,
        message_key: subscription.message_key,
        published_at: subscription.published_at,
        message_name: subscription.message_name,
        variables: Document(subscription.variables.0),
        interrupting: subscription.interrupting,
        correlation_key: subscription.correlation_key,
        subscription_partition_id: own_partition_id,
        ..ProcessMessageSubscriptionValue::default()
    }
}
