//! TOPIC DELETE: marks the partition ranges of a topic as deleted. Each broker then removes its replicas. The command names
//! the topic's first partition, so a repeated one cannot delete a later topic with the same name.
//!
//! A command that names an added range cancels that growth instead.

use std::ops::Range;

use tidemill_record::value::{TopicValue, Value};
use tidemill_record::{RejectionType, TopicIntent, TopicStage, ValueType};

use super::cluster_arrive::complete_move;
use super::decode;
use crate::behavior::distribute;
use crate::context::{Context, Outcome};
use crate::growth::coordinator::{self, ranges_of};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value @ TopicValue { name, first_partition, .. } = decode(context, body)?;
    if value.extends != 0 {
        return cancel_growth(context, &value, body);
    }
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
    ranges.iter().for_each(|range| mark_deleted(context, range));
    super::job_policy::remove_all(context, first_partition);
    for range in ranges {
        distribute::abandon(context, &range, usize::MAX);
        complete_moves(context, range);
    }
    context.answer_with_command(body);
    Ok(())
}

/// Deletes an added range that has neither instances nor message slots yet.
fn cancel_growth(context: &mut Context<'_, '_, '_>, command: &TopicValue<'_>, body: &[u8]) -> Outcome {
    let TopicValue { name, first_partition, extends, .. } = *command;
    let is_named =
        |it: &TopicValue<'_>| (it.name, it.first_partition, it.extends) == (name, first_partition, extends);
    let found = context.state.all_topics().find(is_named).map(|it| (it.partitions(), it.stage));
    let reason = |but: &str| format!("Expected to cancel the growth of topic '{name}', but {but}");
    match found {
        None => return context.reject(RejectionType::NotFound, &reason("it was not found"), body),
        Some((_, TopicStage::Deleted)) => {}
        Some((_, stage)) if stage >= TopicStage::Moving => {
            let reason = reason("the new partitions may already have instances and messages");
            return context.reject(RejectionType::InvalidState, &reason, body);
        }
        Some((range, stage)) => {
            mark_deleted(context, &range);
            let is_announced = stage > TopicStage::Creating;
            if is_announced {
                coordinator::withdraw(context, extends, &range);
            }
            // The withdrawal does this in steps. As a member of the topic, partition 1 may wait for many commands.
            if !is_announced || extends != i32::from(context.config.first_partition) {
                distribute::abandon(context, &range, usize::MAX);
            }
            complete_moves(context, range);
        }
    }
    context.answer_with_command(body);
    Ok(())
}

fn mark_deleted(context: &mut Context<'_, '_, '_>, range: &Range<u32>) {
    let bytes = context.state.topics.get(&range.start.into()).expect("a range has a row").to_vec();
    let deleted = TopicValue {
        stage: TopicStage::Deleted,
        ..TopicValue::take(&bytes).expect("rows contain valid values")
    };
    let key = context.next_key();
    context.event(key, ValueType::Topic, TopicIntent::Deleted, &deleted);
}

/// Deleted partitions will never report that they have arrived.
fn complete_moves(context: &mut Context<'_, '_, '_>, deleted: Range<u32>) {
    for partition in deleted.map(|id| id as i32) {
        if context.state.placement(partition).is_some_and(|row| !row.former.is_empty()) {
            complete_move(context, partition);
        }
    }
}
