//! Failover after the loss of a zone. The broker that receives the operator's request coordinates it, on the shard that
//! serves partition 1. It needs no quorum of the catalog, and stores nothing: after a crash, the request is repeated.
//!
//! This file connects the [`Coordinator`] with the replicas on all shards and brokers.

mod coordinator;
mod status;

use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::shard::Context;
use tidemill_partition::{FailoverOrder, ReplicaReport};

use super::BrokerShard;
pub(super) use coordinator::Coordinator;
pub use status::{FailoverHandle, FailoverPhase, FailoverRequest, FailoverStatus, PartitionPlan};

/// Failovers and dry runs that one broker coordinates at a time.
const COORDINATOR_COUNT_MAX: usize = 4;

/// Matches a response to its query.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct QueryId {
    coordinator: u64,
    round: u32,
}

/// The body of a [`PeerFrameKind::Failover`] frame, as JSON.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Message {
    /// For the replica of the frame's partition. With partition 0, it only tests whether the broker responds.
    Query { id: QueryId, order: Option<FailoverOrder> },
    /// For the coordinator. There is no report while the replica is loading.
    Response { id: QueryId, partition: u32, report: Option<ReplicaReport> },
}

impl BrokerShard {
    /// Starts to coordinate a failover. Call it on the shard that serves partition 1.
    pub(super) fn start_failover(&mut self, context: &Context<'_>, handle: FailoverHandle) {
        let running = &mut self.moves.failovers;
        if running.len() >= COORDINATOR_COUNT_MAX {
            return handle.fail("too many failovers are in progress on this broker; try again".to_owned());
        }
        // Unique across restarts, because responses can outlive the process.
        let id =
            (context.now.wall.ms() as u64).wrapping_mul(COORDINATOR_COUNT_MAX as u64) ^ running.len() as u64;
        running.push(Coordinator::new(id, handle));
    }

    /// Runs one round of each failover.
    pub(super) fn drive_failovers(&mut self, context: &Context<'_>) {
        let mut queries = Vec::new();
        let rows: Vec<_> =
            self.moves.failovers.iter_mut().filter_map(|it| it.round(&self.view, &mut queries)).collect();
        self.moves.failovers.retain(Coordinator::is_running);
        for (broker, partition, query) in queries {
            self.send_failover_message(context, broker, partition.map_or(0, PartitionId::get), &query);
        }
        for row in rows {
            self.submit_change(context, &row);
        }
    }

    /// Lost messages are repeated in the next round.
    fn send_failover_message(
        &mut self,
        context: &Context<'_>,
        broker: BrokerId,
        partition: u32,
        message: &Message,
    ) {
        let body = serde_json::to_vec(message).expect("it contains only numbers and lists");
        let (kind, shard) = (
            PeerFrameKind::Failover.number(),
            PartitionId::new(partition).map_or(0, |id| self.view.map().shard_of(id)),
        );
        let Some(remote) = self.outbound.remote() else { return };
        if broker != self.view.broker_id() {
            let _ = remote.hub.send(broker.node(), partition, kind, &[&body]);
        } else if shard == usize::from(remote.hub.settings().shard) {
            self.on_failover_message(context, broker, partition, &body);
        } else {
            self.outbound.pass_to_shard(shard, (broker, partition, PeerFrameKind::Failover), &body);
        }
    }

    pub(super) fn on_failover_message(
        &mut self,
        context: &Context<'_>,
        from: BrokerId,
        partition: u32,
        body: &[u8],
    ) {
        match serde_json::from_slice(body) {
            Ok(Message::Query { id, order }) => {
                let replica = self.partitions.iter_mut().find(|replica| replica.id().get() == partition);
                let report = replica.map(|replica| {
                    if let Some(order) = &order {
                        replica.fail_over(order);
                    }
                    replica.report()
                });
                // A broker with an empty disk cannot learn of its partitions while the catalog has no leader.
                let is_held = || PartitionId::new(partition).is_some_and(|id| self.view.map().is_held(id));
                let report = report.or_else(|| (!is_held()).then(ReplicaReport::default));
                let response = Message::Response { id, partition, report };
                self.send_failover_message(context, from, PartitionId::CATALOG.get(), &response);
            }
            Ok(Message::Response { id, partition, report }) => {
                if let Some(coordinator) =
                    self.moves.failovers.iter_mut().find(|it| it.id() == id.coordinator)
                {
                    coordinator.on_response(from, partition, id.round, report);
                }
            }
            Err(error) => tracing::warn!(broker = from.get(), "cannot decode a failover message: {error}"),
        }
    }
}
