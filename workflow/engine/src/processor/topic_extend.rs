//! TOPIC EXTEND: adds partitions to a topic. The command has the new total, so it is idempotent. For the default topic, it
//! also has the initial replication factor, which the catalog does not store.

use tidemill_record::value::{TopicValue, Value};
use tidemill_record::{RejectionType, TopicIntent, TopicStage, ValueType};

use super::cluster_change::catalog_error;
use super::decode;
use super::topic_create::{DEFAULT_TOPIC, allocate};
use crate::context::{Context, Outcome};
use crate::growth::coordinator;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let TopicValue { name, partition_count: total, replication_factor, .. } = decode(context, body)?;
    if let Some((rejection, reason)) = catalog_error(context) {
        return context.reject(rejection, &reason, body);
    }
    let reject = |context: &mut Context<'_, '_, '_>, rejection, but: &str| {
        context.reject(rejection, &format!("Expected to add partitions to topic '{name}', but {but}"), body)
    };
    let default = TopicValue {
        name,
        first_partition: 1,
        replication_factor: replication_factor.max(1),
        ..TopicValue::default()
    };
    let found = if name == DEFAULT_TOPIC {
        Some(default)
    } else {
        context.state.live_topics().find(|it| it.name == name)
    };
    let Some(bytes) = found.as_ref().map(tidemill_record::frame::encoded) else {
        return reject(context, RejectionType::NotFound, "it does not exist");
    };
    let topic = TopicValue::take(&bytes).expect("encoded above");
    let extends = topic.first_partition;
    let count = coordinator::ranges_of(context, extends).into_iter().flatten().count() as i32;
    if total == count {
        context.answer_with_command(body);
        return Ok(());
    }
    if total < count {
        return reject(
            context,
            RejectionType::InvalidArgument,
            &format!("it has {count}, and partitions cannot be removed"),
        );
    }
    if context.state.live_topics().any(|it| it.extends == extends && it.stage < TopicStage::Active) {
        return reject(context, RejectionType::InvalidState, "its previous growth is still in progress");
    }
    let replication_factor = context.state.changed_factor(extends).unwrap_or(topic.replication_factor);
    let added = TopicValue {
        partition_count: total - count,
        replication_factor,
        extends,
        stage: TopicStage::Creating,
        ..topic
    };
    let added = TopicValue { first_partition: allocate(context, &added, "extend", body)?, ..added };
    let key = context.next_key();
    let written = context.event(key, ValueType::Topic, TopicIntent::Extended, &added);
    context.respond(written);
    coordinator::begin_stage(context, &added);
    Ok(())
}
