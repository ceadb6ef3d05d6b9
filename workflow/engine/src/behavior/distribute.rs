//! Distribution of commands to all partitions of the topic.

use tidemill_record::value::{CommandDistributionValue, Value};
use tidemill_record::{CommandDistributionIntent, Intent, ValueType, partition_of_key};

use super::partitions;
use crate::context::Context;
use crate::log::WrittenRecord;

/// Sends a command to the other partitions of the topic. The client gets `answer` when all of them have acknowledged
/// it, or at once if there is only one partition.
pub fn command<'a>(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    (command_type, intent): (ValueType, Intent),
    command: &impl Value<'a>,
    answer: WrittenRecord,
) {
    if context.config.partition_count == 1 {
        return context.respond(answer);
    }
    let mut encoded = context.buffers.take();
    command.put(&mut encoded);
    let value = CommandDistributionValue {
        partition_id: context.config.partition_id as i32,
        value_type: command_type,
        intent: i32::from(intent.0),
        command_value: &encoded,
        ..CommandDistributionValue::default()
    };
    let value_type = ValueType::CommandDistribution;
    context.event(key, value_type, CommandDistributionIntent::Started, &value);
    let first = context.config.first_partition as i32;
    for partition_id in first..first + context.config.partition_count as i32 {
        if context.is_own_partition(partition_id) {
            continue;
        }
        let to = CommandDistributionValue { partition_id, command_value: &[], ..value };
        context.event(key, value_type, CommandDistributionIntent::Distributing, &to);
        partitions::send_keyed(context, partition_id, key, command_type, intent, command);
    }
    context.buffers.give(encoded);
    context.await_distribution(key, answer);
}

/// Acknowledges a distributed command to the partition that sent it.
pub fn acknowledge(context: &mut Context<'_, '_, '_>, key: i64) {
    let value = CommandDistributionValue {
        partition_id: context.config.partition_id as i32,
        value_type: context.header.value_type,
        intent: i32::from(context.header.intent.0),
        ..CommandDistributionValue::default()
    };
    let origin = partition_of_key(key) as i32;
    let intent = CommandDistributionIntent::Acknowledge.into();
    partitions::send_keyed(context, origin, key, ValueType::CommandDistribution, intent, &value);
}
