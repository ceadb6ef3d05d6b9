//! Distribution of commands to all partitions of the topic.

use std::ops::Range;

use tidemill_record::value::{CommandDistributionValue, Value};
use tidemill_record::{CommandDistributionIntent, Intent, ValueType, partition_of_key};

use super::partitions;
use crate::context::Context;
use crate::growth;
use crate::log::WrittenRecord;

/// Whether a command with this key was distributed by another partition. Otherwise it comes from a client of this one.
pub fn is_received(context: &Context<'_, '_, '_>, key: i64) -> bool {
    key >= 0 && partition_of_key(key) != i64::from(context.config.partition_id)
}

/// Sends a command to the other partitions of the topic. The client gets `answer` when all of them have acknowledged
/// it, or at once if there is only one partition.
pub fn command<'a>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    (command_type, intent): (ValueType, Intent),
    command: &impl Value<'a>,
    answer: WrittenRecord,
) {
    // Added partitions get deployments from the copy until it has caught up.
    let skipped =
        if command_type == ValueType::Deployment { growth::awaiting_resources(context.state) } else { 0..0 };
    let others =
        context.state.partitions(context.config).filter(|id| *id != context.config.partition_id.get());
    let others: Vec<u32> = others.filter(|id| !skipped.contains(id)).collect();
    send_and_answer(context, key, others, (command_type, intent), command, answer);
}

/// Like [`command`], for the partitions of all topics. Only partition 1 knows them.
pub fn to_all_topics<'a>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    kind: (ValueType, Intent),
    command: &impl Value<'a>,
    answer: WrittenRecord,
) {
    let ranges = context.state.live_topics().flat_map(|range| range.partitions());
    let all = context.config.initial_partitions().chain(ranges);
    let others: Vec<u32> = all.filter(|id| *id != context.config.partition_id.get()).collect();
    send_and_answer(context, key, others, kind, command, answer);
}

fn send_and_answer<'a>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    partitions: impl IntoIterator<Item = u32>,
    kind: (ValueType, Intent),
    command: &impl Value<'a>,
    answer: WrittenRecord,
) {
    if send_until_acknowledged(context, key, partitions, kind, command) {
        context.await_distribution(key, answer);
    } else {
        context.respond(answer);
    }
}

/// Sends a command to one partition, which acknowledges it if it has a key. On the own partition it is a follow-up command.
pub fn to_partition<'a>(
    context: &mut Context<'_, '_, '_>,
    partition_id: i32,
    (command_type, intent): (ValueType, Intent),
    command: &impl Value<'a>,
) {
    if context.is_own_partition(partition_id) {
        return context.command(-1, command_type, intent, command);
    }
    let key = context.next_key();
    send_until_acknowledged(context, key, [partition_id as u32], (command_type, intent), command);
}

/// Sends a command to some partitions, which may include the own one. Returns false if there are none.
pub fn send_until_acknowledged<'a>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    partitions: impl IntoIterator<Item = u32>,
    (command_type, intent): (ValueType, Intent),
    command: &impl Value<'a>,
) -> bool {
    let mut partitions = partitions.into_iter().map(|id| id as i32).peekable();
    if partitions.peek().is_none() {
        return false;
    }
    let mut encoded = context.buffers.take();
    command.put(&mut encoded);
    let value = CommandDistributionValue {
        partition_id: context.config.partition_id.into(),
        value_type: command_type,
        intent: i32::from(intent.0),
        command_value: &encoded,
        ..CommandDistributionValue::default()
    };
    let value_type = ValueType::CommandDistribution;
    context.event(key, value_type, CommandDistributionIntent::Started, &value);
    for partition_id in partitions {
        let to = CommandDistributionValue { partition_id, command_value: &[], ..value };
        context.event(key, value_type, CommandDistributionIntent::Distributing, &to);
        partitions::send_keyed(context, partition_id, key, command_type, intent, command);
    }
    context.buffers.give(encoded);
    true
}

/// Acknowledges a distributed command to the partition that sent it.
pub fn acknowledge(context: &mut Context<'_, '_, '_>, key: i64) {
    let value = CommandDistributionValue {
        partition_id: context.config.partition_id.into(),
        value_type: context.header.value_type,
        intent: i32::from(context.header.intent.0),
        ..CommandDistributionValue::default()
    };
    let origin = partition_of_key(key) as i32;
    if origin < 1 {
        // No partition has generated this key, so none is waiting.
        return;
    }
    let intent = CommandDistributionIntent::Acknowledge.into();
    partitions::send_keyed(context, origin, key, ValueType::CommandDistribution, intent, &value);
}

/// Stops waiting for at most `count_max` acknowledgements of deleted partitions. Returns whether none is left.
pub fn abandon(context: &mut Context<'_, '_, '_>, deleted: &Range<u32>, count_max: usize) -> bool {
    let pending = context.state.pending_distributions.range_from((i64::MIN, 0));
    let pending: Vec<_> = pending.filter(|(_, id)| deleted.contains(&(*id as u32))).take(count_max).collect();
    for &(key, partition) in &pending {
        let CommandDistributionValue { value_type, intent, .. } =
            context.state.distributions.row(&key).expect("a pending distribution has its command");
        let value = CommandDistributionValue {
            partition_id: partition as i32,
            value_type,
            intent,
            ..Default::default()
        };
        settle(context, key, &value);
    }
    pending.len() < count_max
}

/// Records that a partition no longer needs a distributed command. After the last partition, the client gets its response.
pub fn settle(context: &mut Context<'_, '_, '_>, key: i64, value: &CommandDistributionValue<'_>) {
    let value_type = ValueType::CommandDistribution;
    context.event(key, value_type, CommandDistributionIntent::Acknowledged, value);
    if context.state.pending_distributions.first_from((key, 0)).is_some_and(|(other, _)| other == key) {
        return;
    }
    let completed_stage = growth::coordinator::stage_of_distribution(context.state, key);
    let finished = CommandDistributionValue { partition_id: context.config.partition_id.into(), ..*value };
    context.event(key, value_type, CommandDistributionIntent::Finished, &finished);
    context.answer_distribution(key, value);
    if let Some(stage) = completed_stage {
        growth::coordinator::advance(context, stage);
    }
}
