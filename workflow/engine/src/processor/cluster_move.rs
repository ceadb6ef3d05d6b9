//! CLUSTER MOVE: moves a partition to other brokers. The former ones keep it until it has arrived.

use tidemill_record::limits::REPLICAS_MAX;
use tidemill_record::value::{ClusterValue, TopicValue};
use tidemill_record::{ClusterIntent, RejectionType, TopicStage, ValueType};

use super::cluster_change::{catalog_error, parse_brokers, stale_change_error};
use super::decode;
use crate::context::{Context, Outcome};
use crate::limits::PARTITION_ID_MAX;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ClusterValue<'_> = decode(context, body)?;
    if let Some((rejection, reason)) =
        catalog_error(context).or_else(|| stale_change_error(context, value.change))
    {
        return context.reject(rejection, &reason, body);
    }
    let (members, former) = (parse_brokers(value.brokers), parse_brokers(value.former));
    let (Some(members), Some(mut former)) = (members, former) else {
        return context.reject(RejectionType::InvalidArgument, "Expected lists of brokers", body);
    };
    let is_partition = (1..=PARTITION_ID_MAX as i32).contains(&value.partition);
    if !is_partition || members.is_empty() || members.len() > REPLICAS_MAX {
        let reason = format!("Expected a partition to live on 1 to {REPLICAS_MAX} brokers");
        return context.reject(RejectionType::InvalidArgument, &reason, body);
    }
    let is_deleted = |topic: TopicValue<'_>| {
        topic.stage == TopicStage::Deleted && topic.partitions().contains(&(value.partition as u32))
    };
    if context.state.all_topics().any(is_deleted) {
        return context.reject(
            RejectionType::NotFound,
            "Expected to move a partition, but its topic was deleted",
            body,
        );
    }
    let gains_members = members.iter().any(|broker| !former.contains(broker));
    // A partition that has not arrived yet is also on the brokers of the previous move.
    let before = context.state.placement(value.partition);
    for list in before.iter().flat_map(|row| [row.brokers, row.former]) {
        former.extend(parse_brokers(list).expect("rows contain valid lists"));
    }
    // A move is incomplete while it has former members. If none of them leaves, they all stay on that list until the new
    // members have caught up.
    let is_incomplete = gains_members || before.is_some_and(|row| !row.former.is_empty());
    if !is_incomplete || former.iter().any(|broker| !members.contains(broker)) {
        former.retain(|broker| !members.contains(broker));
    }
    former.sort_unstable();
    former.dedup();
    let former = former.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    let change = context.state.cluster_change() + 1;
    let ClusterValue { partition, brokers, .. } = value;
    let moving = ClusterValue { change, partition, brokers, former: &former, ..ClusterValue::default() };
    let key = context.next_key();
    let written = context.event(key, ValueType::Cluster, ClusterIntent::Moving, &moving);
    context.respond(written);
    Ok(())
}
