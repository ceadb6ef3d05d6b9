//! GLOBAL_LISTENER CREATE, UPDATE and DELETE, and GLOBAL_LISTENER_BATCH CONFIGURE and COPY.
//!
//! Partition 1 decides on a change and distributes the complete list to all topics, and later to each new one. A list has
//! the key of its change, so a command that arrives late or twice never replaces a newer list.

use std::ops::Range;

use tidemill_base::ids::PartitionId;
use tidemill_record::value::{GlobalListenerBatchValue, GlobalListenerValue, Value};
use tidemill_record::{
    GlobalListenerBatchIntent as BatchIntent, GlobalListenerIntent as Intent, ListBuffer, RejectionType,
    ValueType,
};

use super::decode;
use crate::behavior::{distribute, global_listeners};
use crate::context::{Context, Outcome};
use crate::limits::{GLOBAL_LISTENERS_MAX, SETTING_DISTRIBUTIONS_MAX};
use crate::log::WrittenRecord;

const CONFIGURE: (ValueType, tidemill_record::Intent) =
    (ValueType::GlobalListenerBatch, tidemill_record::Intent(BatchIntent::Configure as u8));

/// Processes CREATE.
pub fn create(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    change(context, Intent::Created, "create", body)
}

/// Processes UPDATE.
pub fn update(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    change(context, Intent::Updated, "update", body)
}

/// Processes DELETE.
pub fn delete(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    change(context, Intent::Deleted, "delete", body)
}

fn change(context: &mut Context<'_, '_, '_>, event: Intent, verb: &str, body: &[u8]) -> Outcome {
    let value: GlobalListenerValue<'_> = decode(context, body)?;
    if let Err((rejection_type, problem)) = check(context, event, &value) {
        let reason = format!("Expected to {verb} global task listener with id '{}', but {problem}", value.id);
        return context.reject(rejection_type, &reason, body);
    }
    let mut listeners = ListBuffer::default();
    let stored = context.state.stored_global_listeners().listeners;
    stored.iter().filter(|other| other.id != value.id).for_each(|other| listeners.push(&other));
    if event != Intent::Deleted {
        listeners.push(&value);
    }
    let key = context.next_key();
    context.event(key, ValueType::GlobalListener, event, &value);
    store_and_distribute(
        context,
        &GlobalListenerBatchValue { change_key: key, listeners: listeners.as_list(), ..Default::default() },
    );
    Ok(())
}

fn check(
    context: &Context<'_, '_, '_>,
    event: Intent,
    value: &GlobalListenerValue<'_>,
) -> Result<(), (RejectionType, String)> {
    if event != Intent::Deleted {
        value
            .validate()
            .map_err(|problem| (RejectionType::InvalidArgument, format!("it is invalid: {problem}")))?;
    }
    if context.state.distributions.len() >= SETTING_DISTRIBUTIONS_MAX {
        let problem =
            format!("{SETTING_DISTRIBUTIONS_MAX} earlier commands have not reached all partitions yet");
        return Err((RejectionType::InvalidState, problem));
    }
    let stored = context.state.stored_global_listeners().listeners;
    let is_stored = stored.iter().any(|other| other.id == value.id);
    let is_configured = global_listeners::configured(context.config).iter().any(|other| other.id == value.id);
    let (rejection_type, problem) = match event {
        Intent::Created if is_stored || is_configured => {
            (RejectionType::AlreadyExists, "it already exists".to_owned())
        }
        Intent::Created if stored.len() >= GLOBAL_LISTENERS_MAX => (
            RejectionType::InvalidState,
            format!("the limit of {GLOBAL_LISTENERS_MAX} global listeners is reached"),
        ),
        Intent::Created => return Ok(()),
        _ if is_configured => (
            RejectionType::InvalidState,
            "it is defined in the broker's configuration file; change it there".to_owned(),
        ),
        _ if is_stored => return Ok(()),
        _ => (RejectionType::NotFound, "no such listener was found".to_owned()),
    };
    Err((rejection_type, problem))
}

fn store_and_distribute(context: &mut Context<'_, '_, '_>, batch: &GlobalListenerBatchValue<'_>) {
    let key = context.next_key();
    let written = context.event(key, ValueType::GlobalListenerBatch, BatchIntent::Configured, batch);
    if context.config.partition_id == PartitionId::CATALOG {
        distribute::to_all_topics(context, key, CONFIGURE, batch, written);
    } else {
        distribute::command(context, key, CONFIGURE, batch, written);
    }
}

/// Processes COPY. The client gets its response when all partitions of the topic have the listeners.
pub fn copy(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let GlobalListenerBatchValue { first_partition, .. } = decode(context, body)?;
    let topic = context.state.live_topics().find(|topic| topic.first_partition == first_partition);
    let Some(partitions) = topic.map(|topic| topic.partitions()) else {
        let reason = "Expected to copy the global task listeners to a topic, but no such topic was found";
        return context.reject(RejectionType::NotFound, reason, body);
    };
    match copy_to(context, partitions) {
        Some((key, written)) => context.await_distribution(key, written),
        None => context.answer_with_command(body),
    }
    Ok(())
}

/// Sends the listeners to the partitions of a topic. Returns the event CONFIGURED and its key, if there are any.
pub(super) fn copy_to(
    context: &mut Context<'_, '_, '_>,
    partitions: Range<u32>,
) -> Option<(i64, WrittenRecord)> {
    let bytes = context.state.global_listeners.get(&0)?.to_vec();
    let batch = GlobalListenerBatchValue::take(&bytes).expect("rows contain valid values");
    let key = context.next_key();
    let written = context.event(key, ValueType::GlobalListenerBatch, BatchIntent::Configured, &batch);
    distribute::send_until_acknowledged(context, key, partitions, CONFIGURE, &batch);
    Some((key, written))
}

/// Processes CONFIGURE, from another partition or from a gateway.
pub fn configure(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let batch: GlobalListenerBatchValue<'_> = decode(context, body)?;
    let key = context.header.key;
    let is_distributed = distribute::is_received(context, key);
    if is_distributed {
        distribute::acknowledge(context, key);
    }
    if batch.change_key <= context.state.stored_global_listeners().change_key {
        let reason =
            "Expected to replace the global task listeners, but the partition has these or newer ones";
        return context.reject(RejectionType::AlreadyExists, reason, body);
    }
    if is_distributed {
        context.event(key, ValueType::GlobalListenerBatch, BatchIntent::Configured, &batch);
    } else {
        store_and_distribute(context, &batch);
    }
    Ok(())
}
