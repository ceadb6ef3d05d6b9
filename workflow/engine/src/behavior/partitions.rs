//! Sends commands to the partition that owns an entity. A command for the engine's own partition is a follow-up
//! command.

use tidemill_record::value::Value;
use tidemill_record::{Intent, RecordHeader, RecordType, RejectionType, ValueType, put_record, slots};

use crate::config::EngineConfig;
use crate::context::{Context, Outcome};
use crate::effects::SendFrame;

/// The partition that keeps a business id unique. It is one of the topic's initial partitions, and never changes.
pub fn of_business_id(business_id: &str, config: &EngineConfig) -> i32 {
    slots::owner_of(config.slot_of(business_id), Some(config.initial_partitions())) as i32
}

/// Whether the two sides of a message subscription exchange follow-up commands, which need no acknowledgements. In a topic
/// that has grown they cannot rely on that, because the slot may move.
pub fn is_local_subscription(context: &Context<'_, '_, '_>, other_side: i32) -> bool {
    context.is_own_partition(other_side) && !context.state.has_grown()
}

/// Rejects the current command if it names a partition that the topic does not have, because it could not be answered.
pub fn check(context: &mut Context<'_, '_, '_>, partition_id: i64, body: &[u8]) -> Outcome {
    if context.state.has_partition(context.config, partition_id) {
        return Ok(());
    }
    let reason = format!("Expected to answer partition '{partition_id}', but there is no such partition");
    context.reject(RejectionType::InvalidArgument, &reason, body)
}

/// Sends a command without a key to a partition.
pub fn send<'a>(
    context: &mut Context<'_, '_, '_>,
    partition_id: i32,
    value_type: ValueType,
    intent: impl Into<Intent>,
    value: &impl Value<'a>,
) {
    send_keyed(context, partition_id, -1, value_type, intent.into(), value);
}

/// Like [`send`], but the command leaves after all others of the entry. Entities that it refers to then exist on the
/// other partition.
pub fn send_after_others<'a>(
    context: &mut Context<'_, '_, '_>,
    partition_id: i32,
    value_type: ValueType,
    intent: impl Into<Intent>,
    value: &impl Value<'a>,
) {
    if context.is_own_partition(partition_id) {
        return send(context, partition_id, value_type, intent, value);
    }
    let mut record = context.buffers.take();
    put_command(&mut record, -1, value_type, intent.into(), context.log.timestamp, value);
    context.effects.send_after_others(&SendFrame { partition_id, record: &record });
    context.buffers.give(record);
}

/// Sends a command to a partition.
pub fn send_keyed<'a>(
    context: &mut Context<'_, '_, '_>,
    partition_id: i32,
    key: i64,
    value_type: ValueType,
    intent: Intent,
    value: &impl Value<'a>,
) {
    if context.is_own_partition(partition_id) {
        return context.command(key, value_type, intent, value);
    }
    let mut record = context.buffers.take();
    put_command(&mut record, key, value_type, intent, context.log.timestamp, value);
    context.effects.send(&SendFrame { partition_id, record: &record });
    context.buffers.give(record);
}

/// Encodes a command for another partition.
pub fn put_command<'a>(
    out: &mut Vec<u8>,
    key: i64,
    value_type: ValueType,
    intent: Intent,
    timestamp: i64,
    value: &impl Value<'a>,
) {
    let header = RecordHeader {
        record_type: RecordType::Command,
        ..RecordHeader::event(key, value_type, intent, timestamp)
    };
    put_record(out, &header, "", |out| value.put(out));
}
