//! PROCESS_MESSAGE_SUBSCRIPTION CREATE, CORRELATE, DELETE: commands from the partition of the message to the partition
//! of the process instance. A command may arrive twice. The second one changes nothing and is acknowledged again.

use tidemill_record::value::{MessageSubscriptionValue, ProcessMessageSubscriptionValue, Value};
use tidemill_record::{
    MessageSubscriptionIntent, ProcessMessageSubscriptionIntent as Intent, RejectionType, ValueType,
};

use super::decode;
use crate::behavior::{events, messages, partitions, subscriptions};
use crate::context::{Context, Outcome, Rejected};
use crate::inbox::{self, BEFORE_EVENTS, Item, Release, lag, races, release};
use crate::instance::Instance;
use crate::state::SubscriptionState;

/// A copy of the key, state and value of a subscription.
type Found = (i64, SubscriptionState, Vec<u8>);

fn find(
    context: &mut Context<'_, '_, '_>,
    value: &ProcessMessageSubscriptionValue<'_>,
    body: &[u8],
) -> Result<Found, Rejected> {
    if let Some(row) = context.state.process_subscription(value.element_instance_key, value.message_name) {
        return Ok((row.key, SubscriptionState::of(row.state), context.buffers.copy(row.value)));
    }
    let what = match Intent::from_intent(context.header.intent) {
        Some(Intent::Create) => "open",
        Some(Intent::Delete) => "delete",
        _ => "correlate",
    };
    let reason = format!(
        "Expected to {what} process message subscription with element key '{}' and message name '{}', \
         but no such subscription was found",
        value.element_instance_key, value.message_name
    );
    Err(context.reject(RejectionType::NotFound, &reason, body).expect_err("a rejection was written"))
}

/// Processes CREATE: the subscription is open on the message's partition.
pub fn create(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessMessageSubscriptionValue<'_> = decode(context, body)?;
    let (key, state, bytes) = match find(context, &value, body) {
        Ok(found) => found,
        Err(rejected) => {
            delete_remote(context, &value);
            return Err(rejected);
        }
    };
    #[cfg(feature = "sabotage")]
    let state = if context.config.repeats { SubscriptionState::Creating } else { state };
    if state != SubscriptionState::Creating {
        let how = if state == SubscriptionState::Deleting { "closing" } else { "opened" };
        let reason = format!(
            "Expected to open process message subscription with element key '{}' and message name '{}', \
             but it is already {how}",
            value.element_instance_key, value.message_name
        );
        if state == SubscriptionState::Deleting {
            // The subscription was closed before it was open, or it has received its message and this is a duplicate.
            if partitions::is_local_subscription(context, value.subscription_partition_id) {
                delete_remote(context, &value);
            } else {
                subscriptions::send_delete(context, &Value::take(&bytes).expect("rows contain valid values"));
            }
        }
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let subscription = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    if (0..subscription.published_at).contains(&value.reached_at) {
        let reason =
            "Expected to open a process message subscription, but the response is to an earlier request";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    context.event(key, ValueType::ProcessMessageSubscription, Intent::Created, &subscription);
    release::subscription_settled(context, subscription.process_instance_key, key);
    context.buffers.give(bytes);
    Ok(())
}

/// Processes CORRELATE: correlates a message to the process instance.
pub fn correlate(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessMessageSubscriptionValue<'_> = decode(context, body)?;
    partitions::check(context, i64::from(value.subscription_partition_id), body)?;
    let (key, state, bytes) = match find(context, &value, body) {
        Ok(found) => found,
        Err(rejected) => {
            acknowledge(context, &value, MessageSubscriptionIntent::Reject);
            delete_remote(context, &value);
            return Err(rejected);
        }
    };
    let subscription = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let value = ProcessMessageSubscriptionValue {
        keeps_messages: subscription.keeps_messages,
        root_key: subscription.root_key,
        ..value
    };
    if value.subscription_partition_id < subscription.subscription_partition_id && context.state.has_grown() {
        // The new owner has repeated this command, and may have correlated later messages since.
        let reason = "Expected to correlate a message, but its slot has moved to another partition";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    if subscription.message_key == value.message_key && subscription.message_key >= 0 {
        // The acknowledgement was lost. The process instance has received this message already.
        let (is_ordered, published_at) = (state == SubscriptionState::Creating, subscription.published_at);
        let again = ProcessMessageSubscriptionValue { is_ordered, published_at, ..value };
        acknowledge(context, &again, MessageSubscriptionIntent::Correlate);
        let reason =
            format!("Expected to correlate message '{}', but it was correlated already", value.message_key);
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    if value.delivery_sequence < subscription.delivery_sequence {
        // A delayed duplicate. Its sender has had the acknowledgement, or it would not have sent a later message.
        let reason = format!(
            "Expected to correlate message '{}', but a later one was correlated already",
            value.message_key
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let instance_key = subscription.process_instance_key;
    inbox::wake_completions(context, instance_key);
    if state == SubscriptionState::Deleting || !events::can_trigger(context, value.element_instance_key) {
        let how = if state == SubscriptionState::Deleting {
            "it is already closing"
        } else {
            "the subscription is not active anymore"
        };
        let reason = format!(
            "Expected to correlate a process message subscription with element key '{}' and message name '{}', \
             but {how}",
            value.element_instance_key, value.message_name
        );
        let outcome = context.reject(RejectionType::InvalidState, &reason, body);
        acknowledge(context, &value, MessageSubscriptionIntent::Reject);
        release::subscription_settled(context, instance_key, key);
        return outcome;
    }
    let is_local = partitions::is_local_subscription(context, value.subscription_partition_id);
    let is_suspended = context.state.is_suspended(instance_key);
    let has_client = || {
        if is_local {
            context.state.message_correlations.contains(&value.message_key)
        } else {
            value.published_at < 0
        }
    };
    if is_suspended && has_client() {
        // A client that waits for the correlation learns that it has failed. The rejection closes the other side.
        let closed = Item::Closed {
            element: subscription.element_instance_key,
            name: subscription.message_name.as_bytes(),
        };
        inbox::add(context, instance_key, key, BEFORE_EVENTS, closed);
        acknowledge(context, &value, MessageSubscriptionIntent::Reject);
        let command = subscriptions::create_command(&subscription);
        let (partition, command) =
            subscriptions::addressed(context.state, context.config, &subscription, &command);
        partitions::send_after_others(
            context,
            partition,
            ValueType::MessageSubscription,
            MessageSubscriptionIntent::Create,
            &command,
        );
        return Ok(());
    }
    if value.interrupting != subscription.interrupting && !is_local {
        // A migration has changed the event, and the other partition does not know yet. It sends the message again.
        subscriptions::send_migrate(context, key, &subscription);
        let reason =
            "Expected to correlate a message, but the migration of its subscription has not finished";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    let is_catching_up = context.state.is_catching_up(instance_key);
    let stored = || {
        context
            .state
            .message(value.message_key)
            .filter(|it| it.time_to_live >= 0)
            .map(|it| messages::published_at(&it))
    };
    let occurred_at =
        Some(value.published_at).filter(|at| *at >= 0).or_else(stored).unwrap_or(context.now_ms());
    if is_suspended || context.header.key != key {
        let kind =
            races::Kind::Message { key: value.message_key, is_local, interrupts: subscription.interrupting };
        let event = races::Event {
            process_instance_key: instance_key,
            owner: value.element_instance_key,
            key,
            occurred_at,
            source: Some(value.subscription_partition_id),
            kind,
        };
        if is_suspended || is_catching_up || races::defer_rivals(context, event) {
            if inbox::add_message(context, event, value.message_key, body) && is_suspended && !is_local {
                subscriptions::park(context, &subscription, value.message_key);
            }
            return Ok(());
        }
    }
    let correlated = ProcessMessageSubscriptionValue {
        message_key: value.message_key,
        variables: value.variables,
        delivery_sequence: value.delivery_sequence,
        correlation_key: value.correlation_key,
        subscription_partition_id: value.subscription_partition_id,
        ..subscription
    };
    let keeps_others = is_catching_up && subscription.interrupting;
    let correlated =
        if keeps_others { subscriptions::keeping_messages(context, &correlated) } else { correlated };
    if subscription.interrupting && !is_local {
        context.event_v2(key, ValueType::ProcessMessageSubscription, Intent::Correlated, &correlated);
    } else {
        context.event(key, ValueType::ProcessMessageSubscription, Intent::Correlated, &correlated);
    }
    // The next event has to wait until it is known whether a further message is earlier.
    let awaits_next = is_catching_up && !subscription.interrupting;
    let correlated = match awaits_next {
        true => subscriptions::creating(context, key, &correlated),
        false => ProcessMessageSubscriptionValue { is_ordered: false, ..correlated },
    };
    let row = context.state.element(value.element_instance_key).expect("checked before");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, value.element_instance_key, &row);
    let target = definition
        .process
        .find(subscription.element_id)
        .expect("the process contains the element of the subscription")
        .index;
    if !is_local && subscription.root_key < 0 {
        context.origin.at_ms = occurred_at.max(subscription.reached_at);
    }
    if subscription.interrupting {
        lag::advance(context, instance_key, occurred_at);
    }
    events::trigger(context, &instance, target, value.variables.0);
    acknowledge(context, &correlated, MessageSubscriptionIntent::Correlate);
    context.buffers.give(bytes);
    Ok(())
}

/// Rejects a message for a banned process instance.
pub fn reject_message(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessMessageSubscriptionValue<'_> = decode(context, body)?;
    partitions::check(context, i64::from(value.subscription_partition_id), body)?;
    acknowledge(context, &value, MessageSubscriptionIntent::Reject);
    Ok(())
}

/// Deletes a subscription on the message's partition that the process instance no longer has. This happens if the
/// command to open it arrives after the command to close it. On the same partition the state shows whether the
/// subscription exists.
fn delete_remote(context: &mut Context<'_, '_, '_>, value: &ProcessMessageSubscriptionValue<'_>) {
    let partition = value.subscription_partition_id;
    let exists =
        || context.state.message_subscription(value.element_instance_key, value.message_name).is_some();
    if context.state.has_partition(context.config, i64::from(partition))
        && (!context.is_own_partition(partition) || exists())
    {
        let command = subscriptions::delete_command(value, -1);
        let intent = MessageSubscriptionIntent::Delete;
        partitions::send(context, partition, ValueType::MessageSubscription, intent, &command);
    }
}

fn acknowledge(
    context: &mut Context<'_, '_, '_>,
    value: &ProcessMessageSubscriptionValue<'_>,
    intent: MessageSubscriptionIntent,
) {
    let command = MessageSubscriptionValue {
        process_instance_key: value.process_instance_key,
        element_instance_key: value.element_instance_key,
        bpmn_process_id: value.bpmn_process_id,
        message_name: value.message_name,
        is_ordered: value.is_ordered,
        published_at: if value.is_ordered { value.published_at } else { -1 },
        keeps_messages: value.keeps_messages,
        root_key: value.root_key,
        ..MessageSubscriptionValue::default()
    };
    let (partition, command) = subscriptions::addressed(context.state, context.config, value, &command);
    let command = match intent {
        MessageSubscriptionIntent::Reject => MessageSubscriptionValue {
            message_key: value.message_key,
            correlation_key: value.correlation_key,
            interrupting: false,
            ..command
        },
        // The command may arrive again while the next message is being correlated, so it has to name its message. On
        // the same partition it has no message key, as in Zeebe.
        _ if !partitions::is_local_subscription(context, partition) => {
            MessageSubscriptionValue { message_key: value.message_key, ..command }
        }
        _ => command,
    };
    // New subscriptions of the process instance are sent before the acknowledgement. A message that arrives in between
    // is then retained for them.
    let is_released = context.header.key >= 0 && intent == MessageSubscriptionIntent::Correlate;
    if let Some(root) =
        is_released.then(|| inbox::root_for(context.state, value.process_instance_key)).flatten()
    {
        let mut encoded = context.buffers.take();
        command.put(&mut encoded);
        release::request(context, root, Release::Acknowledgement { partition, command: &encoded });
        return context.buffers.give(encoded);
    }
    partitions::send_after_others(context, partition, ValueType::MessageSubscription, intent, &command);
}

/// Processes DELETE: the subscription is closed on the message's partition.
pub fn delete(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessMessageSubscriptionValue<'_> = decode(context, body)?;
    let (key, _, bytes) = find(context, &value, body)?;
    let subscription = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    context.event(key, ValueType::ProcessMessageSubscription, Intent::Deleted, &subscription);
    context.buffers.give(bytes);
    Ok(())
}
