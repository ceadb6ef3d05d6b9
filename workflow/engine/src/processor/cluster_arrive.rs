//! CLUSTER ARRIVE: the new replicas of a moved partition are ready. The former ones can remove it.

use tidemill_record::value::ClusterValue;
use tidemill_record::{ClusterIntent, RejectionType, ValueType};

use super::cluster_change::catalog_error;
use super::decode;
use crate::context::{Context, Outcome};
use crate::log::WrittenRecord;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ClusterValue<'_> = decode(context, body)?;
    if let Some((rejection, reason)) = catalog_error(context) {
        return context.reject(rejection, &reason, body);
    }
    let row = context.state.placement(value.partition);
    if row.is_none_or(|row| row.change != value.change || row.former.is_empty()) {
        let ClusterValue { partition, change, .. } = value;
        let reason = format!("Expected partition {partition} to move by change {change}, but it does not");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let written = complete_move(context, value.partition);
    context.respond(written);
    Ok(())
}

/// Writes ARRIVED for a partition that is moving.
pub(super) fn complete_move(context: &mut Context<'_, '_, '_>, partition: i32) -> WrittenRecord {
    let members = context.state.placement(partition).expect("the partition is moving").brokers.to_owned();
    let change = context.state.cluster_change() + 1;
    let arrived = ClusterValue { change, partition, brokers: &members, ..ClusterValue::default() };
    let key = context.next_key();
    context.event(key, ValueType::Cluster, ClusterIntent::Arrived, &arrived)
}
