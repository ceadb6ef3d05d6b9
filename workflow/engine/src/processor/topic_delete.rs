//! TOPIC DELETE: marks the partition ranges of a topic as deleted. Each broker then removes its replicas. The command names
//! the topic's first partition, so a repeated one cannot delete a later topic with the same name.

use std::ops::Range;

use tidemill_record::value::{CommandDistributionValue, TopicValue, Value};
use tidemill_record::{RejectionType, TopicIntent, TopicStage, ValueType};

use super::cluster_arrive::complete_move;
use super::decode;
use crate::behavior::distribute;
use crate::context::{Context, Outcome};
use crate::growth::coordinator::ranges_of;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let TopicValue { name, first_partition, .. } = decode(context, body)?;
    if !context
        .state
        .live_topics()
        .any(|it| (it.name, it.first_partition, it.extends) == (name, first_partition, 0))
    {
        let reason =
            format!("Expected to delete topic '{name}', but it does not exist, or it is the default topic");
        return context.reject(RejectionType::NotFound, &reason, body);
    }
    let ranges = ranges_of(context, first_partition);
    for range in &ranges {
        let bytes = context.state.topics.get(&range.start.into()).expect("a range has a row").to_vec();
        let deleted = TopicValue {
            stage: TopicStage::Deleted,
            ..TopicValue::take(&bytes).expect("rows contain valid values")
        };
        let key = context.next_key();
        context.event(key, ValueType::Topic, TopicIntent::Deleted, &deleted);
    }
    ranges.into_iter().for_each(|range| stop_waiting_for(context, range));
    context.answer_with_command(body);
    Ok(())
}

/// Completes the moves of deleted partitions and the distributions to them, because they will never respond.
fn stop_waiting_for(context: &mut Context<'_, '_, '_>, deleted: Range<u32>) {
    let pending = context.state.pending_distributions.range_from((i64::MIN, 0));
    for (key, partition) in pending.filter(|(_, id)| deleted.contains(&(*id as u32))).collect::<Vec<_>>() {
        let CommandDistributionValue { value_type, intent, .. } =
            context.state.distributions.row(&key).expect("a pending distribution has its command");
        let value = CommandDistributionValue {
            partition_id: partition as i32,
            value_type,
            intent,
            ..Default::default()
        };
        distribute::settle(context, key, &value);
    }
    for partition in deleted.map(|id| id as i32) {
        if context.state.placement(partition).is_some_and(|row| !row.former.is_empty()) {
            complete_move(context, partition);
        }
    }
}
