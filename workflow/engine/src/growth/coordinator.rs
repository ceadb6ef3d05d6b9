//! Takes added partitions through their stages. This runs on partition 1, which has the catalog.

use std::ops::Range;

use tidemill_record::value::{CommandDistributionValue, GrowthValue, TopicValue, Value};
use tidemill_record::{ClusterVariableScope, GrowthIntent, ListBuffer, TopicIntent, TopicStage, ValueType};

use super::{VALID, VALUE_TYPE, copy};
use crate::behavior::distribute;
use crate::context::Context;
use crate::state::State;

/// The partition ranges of the topic that starts at `first_partition`, oldest first.
pub fn ranges_of(context: &Context<'_, '_, '_>, first_partition: i32) -> Vec<Range<u32>> {
    let default =
        Some(context.config.initial_partitions()).filter(|range| range.start as i32 == first_partition);
    let rows = context
        .state
        .live_topics()
        .filter(|row| [row.first_partition, row.extends].contains(&first_partition));
    default.into_iter().chain(rows.map(|row| row.partitions())).collect()
}

/// Sends BEGIN to the partitions that have work in the current stage of `added`.
pub fn begin_stage(context: &mut Context<'_, '_, '_>, added: &TopicValue<'_>) {
    let ranges = ranges_of(context, added.extends);
    let all = ranges.iter().cloned().flatten();
    let mut items = ListBuffer::default();
    let partitions: Vec<u32> = match added.stage {
        TopicStage::Creating => {
            copy::push_variables(context.state, ClusterVariableScope::Global, &mut items);
            copy::push_listeners(context.state, &mut items);
            copy::push_job_policies(context, added.extends, &mut items);
            added.partitions().collect()
        }
        TopicStage::Announcing | TopicStage::Moving => {
            all.filter(|id| !added.partitions().contains(id)).collect()
        }
        TopicStage::Copying => all.take(1).collect(),
        TopicStage::Settling => all.collect(),
        TopicStage::Active | TopicStage::Deleted => return,
    };
    send_begin(context, partitions, &ranges, added.stage, &items);
}

/// Makes the partitions of a topic forget an added range that was announced to them, and has just been deleted.
pub fn withdraw(context: &mut Context<'_, '_, '_>, first_partition: i32, deleted: &Range<u32>) {
    let mut ranges = ranges_of(context, first_partition);
    let partitions = ranges.iter().cloned().flatten().collect();
    ranges.push(deleted.clone());
    send_begin(context, partitions, &ranges, TopicStage::Deleted, &ListBuffer::default());
}

fn send_begin(
    context: &mut Context<'_, '_, '_>,
    partitions: Vec<u32>,
    ranges: &[Range<u32>],
    stage: TopicStage,
    items: &ListBuffer,
) {
    let mut numbers = ListBuffer::default();
    numbers.extend(ranges.iter().flat_map(|range| [range.start as i32, range.len() as i32]));
    let (partition_ranges, items) = (numbers.as_list(), items.as_list());
    let request = GrowthValue { partition_ranges, stage, items, ..GrowthValue::default() };
    let key = context.next_key();
    distribute::send_until_acknowledged(
        context,
        key,
        partitions,
        (VALUE_TYPE, GrowthIntent::Begin.into()),
        &request,
    );
}

/// If a distribution is a BEGIN command: the first added partition, and the stage.
pub fn stage_of_distribution(state: &State, key: i64) -> Option<(u32, TopicStage)> {
    let row: CommandDistributionValue<'_> = state.distributions.row(&key)?;
    ((row.value_type, row.intent) == (VALUE_TYPE, GrowthIntent::Begin as i32)).then(|| {
        let request = GrowthValue::take(row.command_value).expect(VALID);
        (request.added().start, request.stage)
    })
}

/// Begins the stage after a completed one, unless the range was deleted.
pub fn advance(context: &mut Context<'_, '_, '_>, (first_partition, completed): (u32, TopicStage)) {
    let bytes =
        context.state.topics.get(&first_partition.into()).expect("the catalog keeps its rows").to_vec();
    let added = TopicValue::take(&bytes).expect(VALID);
    if added.stage == completed && completed < TopicStage::Active {
        let stage = TopicStage::from_number(completed as u8 + 1).expect("a stage with work has a successor");
        let (key, added) = (context.next_key(), TopicValue { stage, ..added });
        context.event(key, ValueType::Topic, TopicIntent::Updated, &added);
        begin_stage(context, &added);
    }
}
