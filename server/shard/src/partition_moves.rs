//! A shard's part in moving partitions. It passes the desired voters to its replicas, and reports completed moves to
//! the catalog. If it leads the catalog's partition, it also starts the moves, one at a time.

use std::collections::BTreeMap;
use std::sync::mpsc::Receiver;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::Level;
use tidemill_core::shard::Context;
use tidemill_raft::NodeId;
use tidemill_record::ClusterIntent;
use tidemill_record::frame::encoded;
use tidemill_record::value::ClusterValue;

use super::BrokerShard;
use super::failover::{Coordinator, FailoverHandle};
use super::preferred_leaders::PreferredLeaders;
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_cluster::{ClusterRow, joined};

/// Time between two checks for moves to start or complete, and between two rounds of a failover.
pub(super) const POLL_INTERVAL_NS: u64 = 100_000_000;
/// How long other moves wait for a moving partition that has no leader. This is longer than an election takes.
const LEADERLESS_NS_MAX: u64 = 10_000_000_000;
/// The most operator requests that are handled in one turn.
const REQUEST_COUNT_MAX: usize = 16;

/// An operator's request, for the shard that serves partition 1.
#[derive(Debug)]
pub enum ClusterRequest {
    /// Submit a CHANGE command to the catalog.
    Change(ClusterRow),
    /// Coordinate a failover.
    Failover(FailoverHandle),
}

/// A shard's state for changes of the cluster.
#[derive(Debug, Default)]
pub struct PartitionMoves {
    /// The last change of the placement that was passed to the replicas.
    known_change: u64,
    next_poll_ns: u64,
    /// Since when each moving partition has had no leader. Only the leader of the catalog tracks this.
    leaderless_since_ns: BTreeMap<PartitionId, u64>,
    preferred_leaders: PreferredLeaders,
    /// The peers' version, the catalog's change and the feature level with which the zones needed no change.
    zones_checked: Option<(u64, u64, Level)>,
    pub(super) failovers: Vec<Coordinator>,
    requests: Option<Receiver<ClusterRequest>>,
}

impl PartitionMoves {
    /// Causes the desired voters to be passed to all replicas again.
    pub(super) fn forget_targets(&mut self) {
        self.known_change = 0;
    }

    /// Records the moving partitions that have no leader. Returns those for which other moves no longer wait.
    fn stuck(&mut self, leaderless: impl Iterator<Item = PartitionId>, now_ns: u64) -> Vec<PartitionId> {
        let before = std::mem::take(&mut self.leaderless_since_ns);
        let since_ns = |partition: PartitionId| before.get(&partition).copied().unwrap_or(now_ns);
        self.leaderless_since_ns = leaderless.map(|partition| (partition, since_ns(partition))).collect();
        let all = self.leaderless_since_ns.iter();
        all.filter(|(_, since_ns)| now_ns - **since_ns >= LEADERLESS_NS_MAX).map(|(it, _)| *it).collect()
    }
}

/// Identifies each zone by its first broker.
fn numbered_zones(zones: &BTreeMap<BrokerId, &str>) -> Vec<(NodeId, u32)> {
    let mut numbers = BTreeMap::new();
    let numbered = zones.iter().map(|(broker, zone)| (*broker, *numbers.entry(zone).or_insert(broker.get())));
    numbered.map(|(broker, number)| (NodeId::of(broker), number)).collect()
}

impl BrokerShard {
    /// Sets the queue of operators' requests.
    pub fn with_requests(mut self, requests: Receiver<ClusterRequest>) -> Self {
        self.moves.requests = Some(requests);
        self
    }

    /// Called once per turn.
    pub(super) fn move_partitions(&mut self, context: &Context<'_>) {
        if self.cluster.is_none() {
            return;
        }
        self.update_membership_targets();
        let requests: Vec<_> =
            self.moves.requests.iter().flat_map(Receiver::try_iter).take(REQUEST_COUNT_MAX).collect();
        for request in requests {
            match request {
                ClusterRequest::Change(row) => self.submit_change(context, &row),
                ClusterRequest::Failover(handle) => self.start_failover(context, handle),
            }
        }
        if context.now.monotonic_ns >= self.moves.next_poll_ns {
            self.moves.next_poll_ns = context.now.monotonic_ns + POLL_INTERVAL_NS;
            self.report_completed_moves(context);
            self.record_zones(context);
            self.drive_failovers(context);
            self.decide_move(context);
            let (local, now_ns) = (self.partitions.iter().map(|it| it.id()), context.now.monotonic_ns);
            for partition in self.moves.preferred_leaders.due(&self.view, local, now_ns) {
                tracing::info!(
                    partition = partition.get(),
                    "requesting leadership, because this broker is in a preferred zone"
                );
                self.take_over(partition, now_ns);
            }
        }
    }

    /// The next deadline of [`BrokerShard::move_partitions`]; `None` in a cluster without changes and zones.
    pub(super) fn moves_deadline_ns(&self) -> Option<u64> {
        let changed =
            self.cluster.is_some() && (self.view.catalog().change() > 0 || self.view.zone().is_some());
        changed.then_some(self.moves.next_poll_ns)
    }

    /// Passes the desired voters to the local replicas once they are durable in the data directory. After a crash, the
    /// broker therefore knows that a group may no longer consist of its initial members.
    fn update_membership_targets(&mut self) {
        let view = &self.view;
        let map = view.map();
        let change = map.placement_change();
        if change == self.moves.known_change {
            return;
        }
        self.moves.known_change = change;
        let zones = numbered_zones(&map.placement().zones());
        for partition in &mut self.partitions {
            partition.set_zones(&zones);
            let members = map.members(partition.id());
            let members: Vec<NodeId> = members.iter().map(|it| NodeId::of(*it)).collect();
            partition.set_target(&members);
        }
    }

    fn report_completed_moves(&mut self, context: &Context<'_>) {
        let view = self.view.clone();
        // The previous broker may have the only copy of the history, and can be removed after the move.
        let arrived = self
            .partitions
            .iter()
            .filter(|it| it.has_reached_target() && !it.journal().has_recovering_consumer());
        let arrived: Vec<(PartitionId, u64)> = {
            let placement = view.map().placement();
            // The replicas may not know their latest targets yet.
            if placement.change() != self.moves.known_change {
                return;
            }
            arrived.filter_map(|it| placement.moving(it.id()).map(|change| (it.id(), change))).collect()
        };
        for (partition, change) in arrived {
            let (change, partition) = (change as i64, i32::from(partition));
            let value = ClusterValue { change, partition, ..ClusterValue::default() };
            // Repeated until the catalog has recorded it.
            self.submit_value(context, ClusterIntent::Arrive, &value);
        }
    }

    /// The leader of the catalog records the zones that the brokers announce.
    fn record_zones(&mut self, context: &Context<'_>) {
        if self.view.zone().is_none() || self.serving(PartitionId::CATALOG).is_none() {
            return;
        }
        let inputs = Some((self.view.peers_version(), self.view.catalog().change(), self.view.level().get()));
        if self.moves.zones_checked == inputs {
            return;
        }
        match self.view.plan_zone_change(&self.view.catalog().placement()) {
            Some(row) => self.submit_change(context, &row),
            None => self.moves.zones_checked = inputs,
        }
    }

    pub(super) fn submit_change(&mut self, context: &Context<'_>, row: &ClusterRow) {
        let mut value = Vec::new();
        row.put(&mut value);
        self.submit_to_catalog(context, PeerFrameKind::ClusterChange, ClusterIntent::Change.into(), &value);
    }

    /// Starts the next move, if this shard leads the catalog and has published all of its changes.
    fn decide_move(&mut self, context: &Context<'_>) {
        let view = self.view.clone();
        let Some(index) = self.serving(PartitionId::CATALOG) else {
            return self.moves.leaderless_since_ns.clear();
        };
        let known = view.catalog().change();
        let is_current = self.partitions[index].engine().state().cluster_change() == known as i64;
        // The last change must also be stored locally, because this broker may lead the partition that moves next.
        if known == 0 || !is_current || view.map().placement_change() != known {
            return;
        }
        let led = view.live_leaders();
        let can_move = |partition: PartitionId, new: &[BrokerId]| {
            led.contains_key(&partition) && new.iter().all(|broker| view.is_reachable_broker(*broker))
        };
        let next = {
            let placement = view.map().placement();
            let leaderless = placement.moving_partitions().filter(|partition| !led.contains_key(partition));
            let stuck = self.moves.stuck(leaderless, context.now.monotonic_ns);
            placement.next_move(view.map().factors(), &stuck, can_move)
        };
        let Some((partition, to, from)) = next else { return };
        tracing::info!(partition = partition.get(), ?from, ?to, "moving the partition");
        let (brokers, former) = (joined(&to), joined(&from));
        let (change, partition) = (known as i64, i32::from(partition));
        let value =
            ClusterValue { change, partition, brokers: &brokers, former: &former, ..ClusterValue::default() };
        self.submit_value(context, ClusterIntent::Move, &value);
    }

    fn submit_value(&mut self, context: &Context<'_>, intent: ClusterIntent, value: &ClusterValue<'_>) {
        self.submit_to_catalog(context, PeerFrameKind::ClusterChange, intent.into(), &encoded(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_stuck_when_it_had_no_leader_for_longer_than_elections_take() {
        let mut moves = PartitionMoves::default();
        assert!(moves.stuck([5, 6].map(PartitionId::of).into_iter(), 7).is_empty());
        assert!(moves.stuck([5].map(PartitionId::of).into_iter(), 6 + LEADERLESS_NS_MAX).is_empty());
        assert_eq!(
            moves.stuck([5, 6].map(PartitionId::of).into_iter(), 7 + LEADERLESS_NS_MAX),
            [PartitionId::of(5)],
            "6 had a leader in between"
        );
        assert!(moves.stuck([].into_iter(), 8 + LEADERLESS_NS_MAX).is_empty());
        assert!(moves.leaderless_since_ns.is_empty());
    }
}
