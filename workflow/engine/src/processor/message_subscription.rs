//! MESSAGE_SUBSCRIPTION CREATE, CORRELATE, REJECT, DELETE, MIGRATE: commands from the partition of the process instance
//! to the partition of the message. A command may arrive twice. The second one changes nothing and is acknowledged
//! again.

use tidemill_record::value::{MessageSubscriptionValue, ProcessMessageSubscriptionValue, Value};
use tidemill_record::{
    Document, MessageSubscriptionIntent as Intent, ProcessMessageSubscriptionIntent, RejectionType,
    ValueType, partition_of_key,
};

use super::decode;
use crate::applier::Pending;
use crate::behavior::messages::{self, Subscriber};
use crate::behavior::{correlation_clients, partitions};
use crate::context::{Context, Outcome, Rejected};
use crate::growth;

/// Decodes a command whose slot is on this partition. Any other command is forwarded or dropped, and rejected here.
fn decode_owned<'v>(
    context: &mut Context<'_, '_, '_>,
    body: &'v [u8],
) -> Result<MessageSubscriptionValue<'v>, Rejected> {
    let value: MessageSubscriptionValue<'_> = decode(context, body)?;
    if context.state.has_grown() {
        growth::forwarding::check_subscription(context, &value)?;
    }
    Ok(MessageSubscriptionValue { slot: -1, ..value })
}

/// Processes CREATE.
pub fn create(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = decode_owned(context, body)?;
    partitions::check(context, partition_of_key(value.process_instance_key), body)?;
    if let Some(row) = context.state.message_subscription(value.element_instance_key, value.message_name) {
        let sender = partition_of_key(value.process_instance_key) as i32;
        if !row.correlating {
            // The acknowledgement also says that no message waits.
            acknowledge_create(context, &value);
        } else if value.message_key == row.decoded().message_key
            && !partitions::is_local_subscription(context, sender)
        {
            // The command is from `subscriptions::park`.
            context.backlog.park(
                context.state,
                Pending::Correlating,
                value.element_instance_key,
                value.message_name,
            );
        } else {
            messages::send_correlating(context, &value);
        }
        let reason = format!(
            "Expected to open a new message subscription for element with key '{}' and message name '{}', \
             but there is already a message subscription for that element key and message name opened",
            value.element_instance_key, value.message_name
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    // The correlated message is determined here. The one in the command is ignored.
    let created =
        MessageSubscriptionValue { message_key: -1, published_at: -1, variables: Document::EMPTY, ..value };
    let key = context.next_key();
    context.event(key, ValueType::MessageSubscription, Intent::Created, &created);
    if !messages::correlate_next(context, &created, key, Subscriber::New) {
        acknowledge_create(context, &value);
    }
    Ok(())
}

fn acknowledge_create(context: &mut Context<'_, '_, '_>, value: &MessageSubscriptionValue<'_>) {
    let acknowledge = ProcessMessageSubscriptionValue {
        process_instance_key: value.process_instance_key,
        element_instance_key: value.element_instance_key,
        message_name: value.message_name,
        interrupting: value.interrupting,
        subscription_partition_id: context.config.partition_id.into(),
        // The time of the request, so that the receiver can ignore an outdated response.
        reached_at: value.published_at.max(value.reached_at),
        ..ProcessMessageSubscriptionValue::default()
    };
    send_to_instance(context, ProcessMessageSubscriptionIntent::Create, &acknowledge);
}

fn send_to_instance(
    context: &mut Context<'_, '_, '_>,
    intent: ProcessMessageSubscriptionIntent,
    value: &ProcessMessageSubscriptionValue<'_>,
) {
    let partition = partition_of_key(value.process_instance_key) as i32;
    partitions::send(context, partition, ValueType::ProcessMessageSubscription, intent, value);
}

/// Returns a copy of the key and value of a subscription, or rejects the command if the subscription does not exist.
fn find(
    context: &mut Context<'_, '_, '_>,
    value: &MessageSubscriptionValue<'_>,
    to: &str,
    body: &[u8],
) -> Result<(i64, Vec<u8>), Rejected> {
    if let Some(row) = context.state.message_subscription(value.element_instance_key, value.message_name) {
        return Ok((row.key, context.buffers.copy(row.value)));
    }
    Err(reject_command(
        context,
        (value, to),
        (RejectionType::NotFound, "no such message subscription exists"),
        body,
    ))
}

/// Like [`find`] for a subscription that is correlating the message of the command, or any message if the command has
/// none. Commands about earlier messages are rejected.
fn find_correlating(
    context: &mut Context<'_, '_, '_>,
    value: &MessageSubscriptionValue<'_>,
    to: &str,
    body: &[u8],
) -> Result<(i64, Vec<u8>), Rejected> {
    let row = context.state.message_subscription(value.element_instance_key, value.message_name);
    let is_selected = row.is_none_or(|row| {
        row.correlating && (value.message_key < 0 || value.message_key == row.decoded().message_key)
    });
    if is_selected {
        return find(context, value, to, body);
    }
    let but = format!("it is not being correlated with message '{}'", value.message_key);
    Err(reject_command(context, (value, to), (RejectionType::InvalidState, &but), body))
}

fn reject_command(
    context: &mut Context<'_, '_, '_>,
    (value, to): (&MessageSubscriptionValue<'_>, &str),
    (rejection, but): (RejectionType, &str),
    body: &[u8],
) -> Rejected {
    let reason = format!(
        "Expected to {to} subscription for element with key '{}' and message name '{}', but {but}",
        value.element_instance_key, value.message_name
    );
    context.reject(rejection, &reason, body).expect_err("a rejection was written")
}

/// Decodes a stored subscription that a command may end.
fn ending<'a>(stored: &'a [u8], command: &MessageSubscriptionValue<'_>) -> MessageSubscriptionValue<'a> {
    let mut subscription = MessageSubscriptionValue::take(stored).expect("rows contain valid values");
    subscription.keeps_messages |= command.keeps_messages;
    subscription.root_key = subscription.root_key.max(command.root_key);
    subscription
}

/// Processes CORRELATE: the process instance has received the message.
pub fn correlate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = decode_owned(context, body)?;
    if value.is_ordered
        && context
            .state
            .message_subscription(value.element_instance_key, value.message_name)
            .is_some_and(|row| !row.correlating)
    {
        // The repeated acknowledgement also asks for the next message.
        acknowledge_create(context, &MessageSubscriptionValue { interrupting: false, ..value });
    }
    let (key, bytes) = find_correlating(context, &value, "correlate", body)?;
    let subscription = ending(&bytes, &value);
    let is_remote = !partitions::is_local_subscription(
        context,
        partition_of_key(subscription.process_instance_key) as i32,
    );
    if !subscription.interrupting {
        context.event(key, ValueType::MessageSubscription, Intent::Correlated, &subscription);
        correlation_clients::answer(context, subscription.message_key, subscription.process_instance_key);
        if !messages::correlate_next(context, &subscription, key, Subscriber::Returning) && value.is_ordered {
            let (published_at, reached_at) = (value.published_at, value.reached_at);
            acknowledge_create(
                context,
                &MessageSubscriptionValue { published_at, reached_at, ..subscription },
            );
        }
    } else {
        messages::end_subscription(context, &subscription, |context| {
            context.event(key, ValueType::MessageSubscription, Intent::Correlated, &subscription);
        });
        correlation_clients::answer(context, subscription.message_key, subscription.process_instance_key);
        if is_remote {
            acknowledge_delete(context, &subscription);
        }
    }
    context.buffers.give(bytes);
    Ok(())
}

/// Processes REJECT: the process instance could not receive the message. Another instance of the process may get it.
pub fn reject(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = decode_owned(context, body)?;
    let (_, bytes) = find_correlating(context, &value, "reject", body)?;
    let uncorrelated = ending(&bytes, &value);
    // As in Zeebe, the event has the value of the command. Its process id may be older than a migration.
    let source = if uncorrelated.receiving_process_id.is_empty() { &value } else { &uncorrelated };
    let shown = MessageSubscriptionValue {
        bpmn_process_id: source.bpmn_process_id,
        receiving_process_id: uncorrelated.receiving_process_id,
        business_id: uncorrelated.business_id,
        keeps_messages: uncorrelated.keeps_messages,
        root_key: uncorrelated.root_key,
        ..value
    };
    messages::end_uncorrelated(context, &uncorrelated, (-1, Intent::Rejected), &shown);
    context.buffers.give(bytes);
    Ok(())
}

/// Processes DELETE.
pub fn delete(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = decode_owned(context, body)?;
    partitions::check(context, partition_of_key(value.process_instance_key), body)?;
    let (key, bytes) = match find(context, &value, "close message", body) {
        Ok(found) => found,
        Err(rejected) => {
            acknowledge_delete(context, &value);
            return Err(rejected);
        }
    };
    let subscription = ending(&bytes, &value);
    if is_uncorrelated(context, &subscription, value.message_key) {
        messages::end_uncorrelated(context, &subscription, (key, Intent::Deleted), &subscription);
    } else {
        messages::end_subscription(context, &subscription, |context| {
            context.event(key, ValueType::MessageSubscription, Intent::Deleted, &subscription);
        });
        // The acknowledgement of the last message may have been lost.
        correlation_clients::answer(context, subscription.message_key, subscription.process_instance_key);
    }
    acknowledge_delete(context, &subscription);
    context.buffers.give(bytes);
    Ok(())
}

/// Whether the subscription is correlating a message that the process instance has not received and will not receive. A
/// command of another partition contains the last message that was received there. On the same partition it is in the
/// state.
fn is_uncorrelated(
    context: &Context<'_, '_, '_>,
    subscription: &MessageSubscriptionValue<'_>,
    received: i64,
) -> bool {
    let (instance, name) = (subscription.element_instance_key, subscription.message_name);
    let row = context.state.message_subscription(instance, name).expect("the caller checked that it exists");
    let received_here =
        context.state.process_subscription(instance, name).map(|row| row.decoded().message_key);
    row.correlating && subscription.message_key != received_here.unwrap_or(received)
}

/// Sends PROCESS_MESSAGE_SUBSCRIPTION DELETE to the partition of the process instance.
fn acknowledge_delete(context: &mut Context<'_, '_, '_>, value: &MessageSubscriptionValue<'_>) {
    let acknowledge = ProcessMessageSubscriptionValue {
        process_instance_key: value.process_instance_key,
        element_instance_key: value.element_instance_key,
        message_name: value.message_name,
        subscription_partition_id: context.config.partition_id.into(),
        ..ProcessMessageSubscriptionValue::default()
    };
    send_to_instance(context, ProcessMessageSubscriptionIntent::Delete, &acknowledge);
}

/// Processes MIGRATE: the process instance was migrated to another process.
pub fn migrate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = decode_owned(context, body)?;
    partitions::check(context, partition_of_key(value.process_instance_key), body)?;
    let (key, bytes) = find(context, &value, "migrate message", body)?;
    let subscription = MessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let row = context.state.message_subscription(value.element_instance_key, value.message_name);
    let keeps_receiver = row.is_some_and(|row| row.correlating)
        && (value.bpmn_process_id != subscription.bpmn_process_id
            || !subscription.receiving_process_id.is_empty());
    let migrated = MessageSubscriptionValue {
        receiving_process_id: if keeps_receiver { subscription.receiving_process() } else { "" },
        bpmn_process_id: value.bpmn_process_id,
        former_process_ids: value.former_process_ids,
        interrupting: value.interrupting,
        ..subscription
    };
    context.event(key, ValueType::MessageSubscription, Intent::Migrated, &migrated);
    context.buffers.give(bytes);
    Ok(())
}
