//! `GET` and `PATCH /actuator/cluster`: Camunda's scaling API, mapped onto [`ChangeRequest`].

use tidemill_api::cluster::ReplicaMove;
use tidemill_api::scaling::*;
use tidemill_cluster::{ChangeRequest, ReplicaPlacement, Topic};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_rest::{Accepted, AdminRequest, HttpResponse, HttpResult};

use super::ClusterRoutes;
use super::members::Change;

fn operation(name: &str, broker_id: BrokerId, partition_id: Option<PartitionId>) -> ScalingOperation {
    ScalingOperation { operation: name.to_owned(), broker_id, partition_id, priority: None }
}

impl ClusterRoutes {
    pub(super) fn scaling_topology(&self) -> ScalingTopology {
        let placement = self.view().catalog().placement();
        let (change, ranges) = (placement.change(), self.view().created_topics());
        let pending =
            [self.operations(&placement), bootstraps(&placement, &self.view().growing_ranges())].concat();
        let (id, is_pending) = (self.change_id(&placement), !pending.is_empty());
        let status = if is_pending { "IN_PROGRESS" } else { "COMPLETED" }.to_owned();
        let last = (id > 0).then_some(ScalingChange { id, status, pending });
        let (pending_change, last_change) = if is_pending { (last, None) } else { (None, last) };
        let brokers = brokers_of(&placement, &ranges, ReplicaPlacement::members);
        ScalingTopology { version: change, brokers, last_change, pending_change }
    }

    pub(super) fn scale(&self, request: &AdminRequest) -> HttpResult<Accepted<ScalingPlan>> {
        if request.query.flag("force")? {
            return Err(HttpResponse::error(501, "force is not supported; use `tidemill cluster force`"));
        }
        let patch: ScalingRequest = request.json()?;
        let (brokers, partitions) = (patch.brokers.unwrap_or_default(), patch.partitions.unwrap_or_default());
        let change = ChangeRequest {
            add: brokers.add.unwrap_or_default(),
            remove: brokers.remove.unwrap_or_default(),
            broker_count: brokers.count,
            replication_factor: partitions.replication_factor,
            partitions: partitions.count,
            dry_run: request.query.flag("dryRun")?,
            ..ChangeRequest::default()
        };
        change
            .check_broker_count("brokers.count")
            .map_err(|reason| HttpResponse::error(400, reason.to_string()))?;
        let mut ranges = self.view().created_topics();
        let Change { before, after, added: new_range } =
            self.commit(&change).map_err(|reason| HttpResponse::error(409, reason))?;
        let missing_in =
            |one: &ReplicaPlacement, other: &ReplicaPlacement, name: &str| -> Vec<ScalingOperation> {
                let missing = one.brokers().iter().filter(|broker| !other.brokers().contains(broker));
                missing.map(|broker| operation(name, *broker, None)).collect()
            };
        let (added, removed) =
            (missing_in(&after, &before, "BROKER_ADD"), missing_in(&before, &after, "BROKER_REMOVE"));
        let current = brokers_of(&before, &ranges, ReplicaPlacement::members);
        ranges.extend(new_range.clone());
        Ok(Accepted(ScalingPlan {
            change_id: self.change_id(&after),
            current_topology: current,
            planned_changes: [
                added,
                self.operations(&after),
                bootstraps(&after, new_range.as_slice()),
                removed,
            ]
            .concat(),
            expected_topology: brokers_of(&after, &ranges, ReplicaPlacement::wanted),
        }))
    }

    /// A number that grows with each change of the brokers, replication factors or partition counts.
    fn change_id(&self, placement: &ReplicaPlacement) -> u64 {
        let growths = self.view().catalog().topics().iter().filter(|range| range.extends.is_some()).count();
        placement.last_layout_change().unwrap_or(0) + growths as u64
    }

    /// The remaining moves, as operations on single replicas.
    fn operations(&self, placement: &ReplicaPlacement) -> Vec<ScalingOperation> {
        let mut operations = Vec::new();
        for ReplicaMove { partition, to, from, .. } in self.moves_left(placement) {
            for (priority, broker) in (1..).zip(to.iter().rev()) {
                let name =
                    if from.contains(broker) { "PARTITION_RECONFIGURE_PRIORITY" } else { "PARTITION_JOIN" };
                operations.push(ScalingOperation {
                    priority: Some(priority),
                    ..operation(name, *broker, Some(partition))
                });
            }
            let leaving = from.iter().filter(|broker| !to.contains(broker));
            operations.extend(leaving.map(|broker| operation("PARTITION_LEAVE", *broker, Some(partition))));
        }
        operations
    }
}

/// The brokers, each with its partitions according to `members`.
fn brokers_of(
    placement: &ReplicaPlacement,
    ranges: &[Topic],
    members: fn(&ReplicaPlacement, PartitionId, u32) -> Vec<BrokerId>,
) -> Vec<ScalingBroker> {
    let mut brokers: std::collections::BTreeMap<BrokerId, Vec<ScalingReplica>> =
        placement.brokers().iter().map(|broker| (*broker, Vec::new())).collect();
    for (partition, factor) in ranges.iter().flat_map(|it| it.ids().map(|id| (id, it.replication_factor))) {
        for (priority, broker) in (1..).zip(members(placement, partition, factor).into_iter().rev()) {
            let replica = ScalingReplica { id: partition, state: "ACTIVE".to_owned(), priority };
            brokers.entry(broker).or_default().push(replica);
        }
    }
    let state = |id: BrokerId| if placement.brokers().contains(&id) { "ACTIVE" } else { "LEAVING" };
    brokers
        .into_iter()
        .map(|(id, partitions)| ScalingBroker { id, state: state(id).to_owned(), partitions })
        .collect()
}

/// The operations that create added partitions.
fn bootstraps(placement: &ReplicaPlacement, added: &[Topic]) -> Vec<ScalingOperation> {
    let partitions = added
        .iter()
        .flat_map(|it| it.ids().map(|id| (id, placement.initial_members(id, it.replication_factor))));
    partitions.map(|(id, members)| operation("PARTITION_BOOTSTRAP", members[0], Some(id))).collect()
}
