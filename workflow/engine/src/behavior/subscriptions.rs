//! Message subscriptions of element instances.

use tidemill_model::ElementIndex;
use tidemill_record::value::{
    MessageSubscriptionValue, MessageValue, ProcessMessageSubscriptionValue, Value,
};
use tidemill_record::{
    Document, ListBuffer, MessageSubscriptionIntent, ProcessMessageSubscriptionIntent, ValueType,
};

use super::messages::{self, Subscriber};
use super::partitions;
use crate::applier::Pending;
use crate::config::EngineConfig;
use crate::context::Context;
use crate::inbox::{self, BEFORE_EVENTS, Item, lag, release};
use crate::instance::Instance;
use crate::state::{ElementState, ProcessMessageSubscriptionRow, State, SubscriptionState};

/// Writes PROCESS_MESSAGE_SUBSCRIPTION CREATING and sends the subscription to the partition of the message.
pub fn open(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    event: ElementIndex,
    message_name: &str,
    correlation_key: &str,
) {
    let element = instance.definition.element(event);
    let partition = context.state.slot_route(context.config, context.config.slot_of(correlation_key)) as i32;
    let mut business_id = context.buffers.take();
    business_id
        .extend_from_slice(context.state.labels_of(instance.process_instance_key).business_id.as_bytes());
    let former = former_process_ids(context, instance);
    // A subscription also gets the messages that have expired since the input that has led to it.
    let has_overdue =
        || context.state.message_deadlines.first().is_some_and(|(at_ms, _)| at_ms <= context.now_ms());
    let may_be_late =
        !context.is_own_partition(partition) || context.config.awaits_subscriptions && has_overdue();
    let created_at = if may_be_late { context.origin.at_ms.min(context.now_ms()) } else { -1 };
    let (root_key, reached_at) =
        lag::position(context, instance.process_instance_key).unwrap_or((-1, created_at));
    let value = ProcessMessageSubscriptionValue {
        former_process_ids: former.as_list(),
        root_key,
        reached_at,
        process_instance_key: instance.process_instance_key,
        element_instance_key: instance.key,
        bpmn_process_id: &instance.definition.process.id,
        message_name,
        interrupting: element.interrupting,
        correlation_key,
        element_id: &element.id,
        subscription_partition_id: partition,
        business_id: std::str::from_utf8(&business_id).expect("copied from a text"),
        ..ProcessMessageSubscriptionValue::default()
    };
    let key = context.next_key();
    let value = creating(context, key, &value);
    send_create(context, &value);
    context.buffers.give(business_id);
}

fn former_process_ids(context: &Context<'_, '_, '_>, instance: &Instance<'_>) -> ListBuffer {
    let mut ids = ListBuffer::default();
    ids.extend(context.state.former_process_ids(instance.process_instance_key).iter());
    ids
}

/// Writes PROCESS_MESSAGE_SUBSCRIPTION CREATING and returns its value. An instance that catches up waits for the response.
pub fn creating<'v>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    value: &ProcessMessageSubscriptionValue<'v>,
) -> ProcessMessageSubscriptionValue<'v> {
    let is_ordered = context.state.is_catching_up(value.process_instance_key);
    let value = ProcessMessageSubscriptionValue { is_ordered, ..*value };
    context.event(
        key,
        ValueType::ProcessMessageSubscription,
        ProcessMessageSubscriptionIntent::Creating,
        &value,
    );
    if is_ordered {
        let unanswered =
            Item::Unanswered { element: value.element_instance_key, name: value.message_name.as_bytes() };
        inbox::add(context, value.process_instance_key, key, BEFORE_EVENTS, unanswered);
    }
    value
}

/// The time of the last request to the partition of a subscription. The response covers all earlier messages.
pub fn asked_at(value: &ProcessMessageSubscriptionValue<'_>) -> i64 {
    value.published_at.max(value.reached_at)
}

/// Asks the partition of a subscription for its next message, or for a confirmation that it has none from before an event.
pub fn ask(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    value: &ProcessMessageSubscriptionValue<'_>,
    event_at: i64,
) {
    let value = creating(
        context,
        key,
        &ProcessMessageSubscriptionValue { published_at: context.now_ms().max(event_at), ..*value },
    );
    send_create(context, &value);
}

/// Tells the partition of a message that its suspended instance has it, so that other messages do not wait for the response.
/// If the command is lost, they wait until the next round of resending.
pub fn park(
    context: &mut Context<'_, '_, '_>,
    value: &ProcessMessageSubscriptionValue<'_>,
    message_key: i64,
) {
    context.backlog.park(context.state, Pending::Opening, value.element_instance_key, value.message_name);
    let command = MessageSubscriptionValue { message_key, ..create_command(value) };
    let (partition, command) = addressed(context.state, context.config, value, &command);
    partitions::send(
        context,
        partition,
        ValueType::MessageSubscription,
        MessageSubscriptionIntent::Create,
        &command,
    );
}

/// Opens a subscription again on the partition of the message, which has closed it during a suspension.
pub fn reopen(context: &mut Context<'_, '_, '_>, element_instance_key: i64, message_name: &str) {
    let row = context.state.process_subscription(element_instance_key, message_name);
    let Some(row) = row.filter(|row| row.state != SubscriptionState::Deleting as i32) else { return };
    let (key, bytes) = (row.key, context.buffers.copy(row.value));
    let value = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let value = creating(context, key, &value);
    send_create(context, &value);
    context.buffers.give(bytes);
}

/// Sends MESSAGE_SUBSCRIPTION CREATE.
fn send_create(context: &mut Context<'_, '_, '_>, value: &ProcessMessageSubscriptionValue<'_>) {
    let (partition, command) = addressed(context.state, context.config, value, &create_command(value));
    // On the same partition Zeebe's command contains the message that will be correlated.
    let found = partitions::is_local_subscription(context, partition)
        .then(|| messages::next_for_subscription(context, &command, Subscriber::New))
        .flatten();
    let Some(message_key) = found else {
        return partitions::send(
            context,
            partition,
            ValueType::MessageSubscription,
            MessageSubscriptionIntent::Create,
            &command,
        );
    };
    let message: MessageValue<'_> = context.state.message(message_key).expect("found before");
    let variables = context.buffers.copy(message.variables.0);
    let command = MessageSubscriptionValue { message_key, variables: Document(&variables), ..command };
    partitions::send(
        context,
        partition,
        ValueType::MessageSubscription,
        MessageSubscriptionIntent::Create,
        &command,
    );
    context.buffers.give(variables);
}

/// The partition for a command about a subscription, and the command. If the topic has grown, the command names its slot, so
/// that a previous owner can forward it.
pub fn addressed<'a>(
    state: &State,
    config: &EngineConfig,
    subscription: &ProcessMessageSubscriptionValue<'_>,
    command: &MessageSubscriptionValue<'a>,
) -> (i32, MessageSubscriptionValue<'a>) {
    if !state.has_grown() {
        return (subscription.subscription_partition_id, *command);
    }
    let slot = config.slot_of(subscription.correlation_key);
    (state.slot_route(config, slot) as i32, MessageSubscriptionValue { slot: slot as i32, ..*command })
}

/// The command that creates the subscription on the partition of the message.
pub fn create_command<'a>(value: &ProcessMessageSubscriptionValue<'a>) -> MessageSubscriptionValue<'a> {
    MessageSubscriptionValue {
        process_instance_key: value.process_instance_key,
        element_instance_key: value.element_instance_key,
        bpmn_process_id: value.bpmn_process_id,
        message_name: value.message_name,
        correlation_key: value.correlation_key,
        interrupting: value.interrupting,
        business_id: value.business_id,
        former_process_ids: value.former_process_ids,
        is_ordered: value.is_ordered,
        published_at: value.published_at,
        reached_at: value.reached_at,
        root_key: value.root_key,
        ..MessageSubscriptionValue::default()
    }
}

/// The command that deletes the subscription on the partition of the message. It contains the last correlated message,
/// or -1.
pub fn delete_command<'a>(
    value: &ProcessMessageSubscriptionValue<'a>,
    message_key: i64,
) -> MessageSubscriptionValue<'a> {
    MessageSubscriptionValue {
        message_key,
        keeps_messages: value.keeps_messages,
        root_key: value.root_key,
        process_instance_key: value.process_instance_key,
        element_instance_key: value.element_instance_key,
        message_name: value.message_name,
        ..MessageSubscriptionValue::default()
    }
}

/// The message names of the selected subscriptions of an element instance, ordered by length, then by name.
fn names(
    context: &Context<'_, '_, '_>,
    element_instance_key: i64,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<String> {
    let rows = context.state.process_subscriptions.range_from((element_instance_key, 0));
    let mut open: Vec<(usize, String)> = Vec::new();
    for (_, bytes) in rows.take_while(|((instance, _), _)| *instance == element_instance_key) {
        let row = ProcessMessageSubscriptionRow::take(bytes).expect("rows contain valid values");
        if row.state != SubscriptionState::Deleting as i32 && is_selected(row.decoded().element_id) {
            let name = row.decoded().message_name;
            open.push((name.len(), name.to_owned()));
        }
    }
    open.sort_unstable();
    open.into_iter().map(|(_, name)| name).collect()
}

/// Deletes the selected subscriptions of an element instance.
pub fn close_all(
    context: &mut Context<'_, '_, '_>,
    element_instance_key: i64,
    is_selected: impl Fn(&str) -> bool,
) {
    for name in names(context, element_instance_key, is_selected) {
        close(context, element_instance_key, &name);
    }
}

/// Writes PROCESS_MESSAGE_SUBSCRIPTION MIGRATED for the mapped events of an element instance, and notifies the
/// partition of the message.
pub fn migrate_all<'p>(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    target_of: impl Fn(&str) -> Option<&'p str>,
) {
    for name in names(context, instance.key, |id| target_of(id).is_some()) {
        let row = context.state.process_subscription(instance.key, &name).expect("listed before");
        let (key, bytes) = (row.key, context.buffers.copy(row.value));
        let value = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
        let event = target_of(value.element_id).and_then(|id| instance.definition.process.find(id));
        let event = event.expect("checked before");
        let former = former_process_ids(context, instance);
        let value = ProcessMessageSubscriptionValue {
            bpmn_process_id: &instance.definition.process.id,
            element_id: &event.id,
            interrupting: event.interrupting,
            former_process_ids: former.as_list(),
            ..value
        };
        let migrated = ProcessMessageSubscriptionIntent::Migrated;
        context.event(key, ValueType::ProcessMessageSubscription, migrated, &value);
        send_migrate(context, key, &value);
        context.buffers.give(bytes);
    }
}

/// Sends MESSAGE_SUBSCRIPTION MIGRATE for a stored subscription.
pub fn send_migrate(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    value: &ProcessMessageSubscriptionValue<'_>,
) {
    let (partition, command) = addressed(context.state, context.config, value, &create_command(value));
    let (value_type, intent) = (ValueType::MessageSubscription, MessageSubscriptionIntent::Migrate);
    partitions::send_keyed(context, partition, key, value_type, intent.into(), &command);
}

/// Makes a subscription that ends during a catch-up keep its other messages, if the instance may subscribe to them again.
pub fn keeping_messages<'v>(
    context: &Context<'_, '_, '_>,
    value: &ProcessMessageSubscriptionValue<'v>,
) -> ProcessMessageSubscriptionValue<'v> {
    let is_active =
        |root| context.state.element(root).is_some_and(|row| row.element_state() == ElementState::Activated);
    match lag::position(context, value.process_instance_key) {
        Some((root_key, _)) if is_active(root_key) => {
            ProcessMessageSubscriptionValue { keeps_messages: true, root_key, ..*value }
        }
        _ => *value,
    }
}

fn close(context: &mut Context<'_, '_, '_>, element_instance_key: i64, name: &str) {
    let row = context.state.process_subscription(element_instance_key, name).expect("listed before");
    let key = row.key;
    let bytes = context.buffers.copy(row.value);
    let value = ProcessMessageSubscriptionValue::take(&bytes).expect("rows contain valid values");
    let has_message = context.state.deferral(value.process_instance_key, key).is_some();
    let value = if has_message { keeping_messages(context, &value) } else { value };
    context.event(
        key,
        ValueType::ProcessMessageSubscription,
        ProcessMessageSubscriptionIntent::Deleting,
        &value,
    );
    send_delete(context, &value);
    release::subscription_settled(context, value.process_instance_key, key);
    context.buffers.give(bytes);
}

/// Sends MESSAGE_SUBSCRIPTION DELETE for a stored subscription.
pub fn send_delete(context: &mut Context<'_, '_, '_>, value: &ProcessMessageSubscriptionValue<'_>) {
    // On the same partition the message is known, and Zeebe's command does not contain it.
    let is_local = partitions::is_local_subscription(context, value.subscription_partition_id);
    let command = delete_command(value, if is_local { -1 } else { value.message_key });
    let (partition, command) = addressed(context.state, context.config, value, &command);
    partitions::send(
        context,
        partition,
        ValueType::MessageSubscription,
        MessageSubscriptionIntent::Delete,
        &command,
    );
}
