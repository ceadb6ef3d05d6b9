//! TOPIC CREATE: creates a topic with the next free partitions. Partition 1 processes it, because it has the catalog. A
//! repeated command gets the same answer. Another topic with the same name is rejected.

use tidemill_base::ids::PartitionId;
use tidemill_record::value::TopicValue;
use tidemill_record::{RejectionType, TopicIntent, TopicStage, ValueType};

use super::decode;
use crate::context::{Context, Outcome, Rejected};
use crate::growth::coordinator::ranges_of;
use crate::limits::{PARTITION_ID_MAX, TENANT_ID_CHARS_MAX, TOPIC_NAME_BYTES_MAX, TOPICS_MAX};

/// The name of the topic that always exists.
pub(super) const DEFAULT_TOPIC: &str = "default";

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value = TopicValue { extends: 0, stage: TopicStage::Active, ..decode(context, body)? };
    if let Err((rejection, reason)) = check(context, &value) {
        return context.reject(rejection, &reason, body);
    }
    let existing = context.state.live_topics().find(|topic| topic.name == value.name);
    if let Some(existing) = existing {
        let first_partition = existing.first_partition;
        let is_as_created = existing == TopicValue { first_partition, ..value };
        let replication_factor =
            context.state.changed_factor(first_partition).unwrap_or(existing.replication_factor);
        let partition_count = ranges_of(context, first_partition).into_iter().flatten().count() as i32;
        let existing = TopicValue { replication_factor, partition_count, ..existing };
        if !is_as_created && existing != (TopicValue { first_partition, ..value }) {
            let reason = format!(
                "Expected to create topic '{}', but it is there with {}",
                value.name,
                description(&existing)
            );
            return context.reject(RejectionType::AlreadyExists, &reason, body);
        }
        let mut encoded = context.buffers.take();
        encoded.extend_from_slice(context.state.topics.get(&first_partition.into()).expect("found above"));
        context.answer_with_command(&encoded);
        context.buffers.give(encoded);
        return Ok(());
    }
    let created = TopicValue { first_partition: allocate(context, &value, "create", body)?, ..value };
    let key = context.next_key();
    let written = context.event(key, ValueType::Topic, TopicIntent::Created, &created);
    context.respond(written);
    super::cluster_variable::copy_to(context, created.partitions());
    super::global_listener::copy_to(context, created.partitions());
    Ok(())
}

/// Allocates a new partition range, and returns its first id. Rejects the current command if a limit is reached.
pub(super) fn allocate(
    context: &mut Context<'_, '_, '_>,
    range: &TopicValue<'_>,
    action: &str,
    body: &[u8],
) -> Result<i32, Rejected> {
    let TopicValue { name, partition_count, .. } = range;
    if context.state.live_topics().count() >= TOPICS_MAX {
        let reason = format!("Expected to {action} topic '{name}', but there are {TOPICS_MAX} already");
        context.reject(RejectionType::InvalidState, &reason, body)?;
    }
    let first = context.state.next_partition(context.config);
    let left = (PARTITION_ID_MAX + 1).saturating_sub(first);
    if *partition_count as u32 > left {
        let reason = format!(
            "Expected to {action} topic '{name}' with {partition_count} partitions, but only {left} \
             of {PARTITION_ID_MAX} are left"
        );
        context.reject(RejectionType::InvalidState, &reason, body)?;
    }
    super::metadata::invite_claims(context, first);
    Ok(first as i32)
}

fn description(topic: &TopicValue<'_>) -> String {
    let mut text =
        format!("{} partition(s) and replication factor {}", topic.partition_count, topic.replication_factor);
    if !topic.tenant_id.is_empty() {
        text.push_str(&format!(", of tenant '{}'", topic.tenant_id));
    }
    if !topic.placement.is_empty() {
        text.push_str(&format!(", placed {}", topic.placement));
    }
    text
}

fn check(context: &Context<'_, '_, '_>, value: &TopicValue<'_>) -> Result<(), (RejectionType, String)> {
    let invalid = |reason: String| Err((RejectionType::InvalidArgument, reason));
    if context.config.partition_id != PartitionId::CATALOG {
        let reason = format!(
            "Expected to create a topic on partition {}, which keeps the catalog",
            PartitionId::CATALOG
        );
        return Err((RejectionType::InvalidState, reason));
    }
    let has_valid_characters =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let has_valid_start = value.name.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric());
    if !has_valid_start || !has_valid_characters(value.name) || value.name.len() > TOPIC_NAME_BYTES_MAX {
        let shown: String = value.name.chars().take(TOPIC_NAME_BYTES_MAX).collect();
        return invalid(format!(
            "Expected a topic's name to be at most {TOPIC_NAME_BYTES_MAX} letters, digits, '.', '_' and '-', \
             beginning with a letter or digit, but it is '{shown}'"
        ));
    }
    if value.name == DEFAULT_TOPIC {
        let reason = "Expected to create a topic, but 'default' is always there".to_owned();
        return Err((RejectionType::AlreadyExists, reason));
    }
    if !(1..=PARTITION_ID_MAX as i32).contains(&value.partition_count) {
        let count = value.partition_count;
        return invalid(format!("Expected a topic to have 1 to {PARTITION_ID_MAX} partitions, not {count}"));
    }
    if value.replication_factor < 1 {
        let factor = value.replication_factor;
        return invalid(format!(
            "Expected a topic to have at least one copy of each partition, not {factor}"
        ));
    }
    if !has_valid_characters(value.tenant_id) || value.tenant_id.len() > TENANT_ID_CHARS_MAX {
        let shown: String = value.tenant_id.chars().take(100).collect();
        return invalid(format!(
            "Expected a tenant's id to be at most {TENANT_ID_CHARS_MAX} letters, digits, '.', '_' and '-', \
             but it is '{shown}'"
        ));
    }
    if !has_valid_characters(value.placement) || value.placement.len() > TOPIC_NAME_BYTES_MAX {
        return invalid("Expected a topic's placement to name a policy".to_owned());
    }
    let is_other_topic_of_tenant =
        |topic: &TopicValue<'_>| topic.tenant_id == value.tenant_id && topic.name != value.name;
    let existing =
        context.state.live_topics().find(is_other_topic_of_tenant).filter(|_| !value.tenant_id.is_empty());
    if let Some(other) = existing {
        let reason =
            format!("Expected to bind tenant '{}', but its topic is '{}'", value.tenant_id, other.name);
        return Err((RejectionType::AlreadyExists, reason));
    }
    Ok(())
}
