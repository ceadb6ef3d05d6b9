//! CLUSTER CHANGE: sets the brokers of the cluster, their zones and the replication factors. Partition 1 processes it,
//! because it has the catalog. The command contains the number of the last change that its sender knows. If there was a
//! later one, the command is rejected and the sender has to read the catalog again.

use tidemill_base::ids::PartitionId;
use tidemill_record::limits::{BROKER_COUNT_MAX, REPLICAS_MAX};
use tidemill_record::value::{ClusterValue, is_zone_name};
use tidemill_record::{ClusterIntent, RejectionType, ValueType};

use super::decode;
use crate::context::{Context, Outcome};
use crate::limits::{ROSTERS_MAX, TOPICS_MAX};
use crate::state::FIRST_ROSTER;

/// The rejection of a command about the cluster on another partition than [`PartitionId::CATALOG`].
pub fn catalog_error(context: &Context<'_, '_, '_>) -> Option<(RejectionType, String)> {
    (context.config.partition_id != PartitionId::CATALOG).then(|| {
        let reason = format!(
            "Expected to change the cluster on partition {}, which keeps the catalog",
            PartitionId::CATALOG
        );
        (RejectionType::InvalidState, reason)
    })
}

/// The rejection of a command whose sender does not know the last change.
pub fn stale_change_error(context: &Context<'_, '_, '_>, change: i64) -> Option<(RejectionType, String)> {
    let last = context.state.cluster_change();
    (change != last).then(|| {
        let reason =
            format!("Expected to go on from change {change} of the cluster, but the last one is {last}");
        (RejectionType::InvalidState, reason)
    })
}

/// Parses a list of different broker ids. `None` for an invalid list.
pub fn parse_brokers(list: &str) -> Option<Vec<u32>> {
    let mut brokers = Vec::new();
    for text in list.split(',').filter(|_| !list.is_empty()) {
        let broker =
            text.parse().ok().filter(|broker| *broker < BROKER_COUNT_MAX && !brokers.contains(broker))?;
        brokers.push(broker);
    }
    Some(brokers)
}

fn has_valid_layout(value: &ClusterValue<'_>) -> bool {
    let broker_count = value.brokers.split(',').count();
    let (zones, preferred) = (value.zones.split_terminator(','), value.preferred_zones.split_terminator(','));
    let factors = 1..=broker_count.min(REPLICAS_MAX) as u32;
    [0, broker_count].contains(&zones.clone().count())
        && preferred.clone().count() <= broker_count
        && zones.chain(preferred).all(is_zone_name)
        && value.factor_ranges().is_some_and(|ranges| {
            ranges.len() <= TOPICS_MAX + 1 && ranges.iter().all(|range| factors.contains(&range.factor))
        })
}

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ClusterValue<'_> = decode(context, body)?;
    if let Some((rejection, reason)) =
        catalog_error(context).or_else(|| stale_change_error(context, value.change))
    {
        return context.reject(rejection, &reason, body);
    }
    let is_list = parse_brokers(value.brokers).is_some_and(|list| !list.is_empty() && list.is_sorted());
    if !is_list {
        let reason = "Expected a cluster to have brokers, in order and none of them twice";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    if !has_valid_layout(&value) {
        let reason = "Expected a zone for each broker or for none, and replication factors that the brokers can provide";
        return context.reject(RejectionType::InvalidArgument, reason, body);
    }
    let (mut count, mut is_current) = (0, false);
    for row in context.state.cluster_rows().filter(|row| row.partition == 0) {
        count += 1;
        is_current = (row.brokers, row.zones, row.preferred_zones, row.factors)
            == (value.brokers, value.zones, value.preferred_zones, value.factors);
    }
    if is_current {
        return context.reject(
            RejectionType::AlreadyExists,
            "These are the brokers of the cluster already",
            body,
        );
    }
    if count >= ROSTERS_MAX {
        let reason = format!("Expected to change the brokers, but that was done {ROSTERS_MAX} times already");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let end = context.state.next_partition(context.config) as i32;
    let change = context.state.cluster_change() + 1;
    assert!(change < FIRST_ROSTER, "the number of changes is small");
    let changed = ClusterValue { change, first_partition: end, partition: 0, former: "", ..value };
    let key = context.next_key();
    let written = context.event(key, ValueType::Cluster, ClusterIntent::Changed, &changed);
    context.respond(written);
    Ok(())
}
