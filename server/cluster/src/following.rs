//! Replicas that do not follow their leaders. Each of them reduces the number of failures that its partition survives.
//! Leaders on this broker know their lagging replicas in detail. For other partitions, gossip tells whether a broker is
//! reachable, and whether its replicas are healthy.

use serde::Serialize;
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_net::gossip::{DiskHealth, RoleKind};

use super::{ClusterView, Peer};

/// A replica that does not follow a leader on this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaggingReplica {
    /// Its broker.
    pub broker: BrokerId,
    /// Number of missing entries.
    pub missing_entries: u64,
    /// Whether the replica answers its leader.
    pub is_reachable: bool,
}

/// A replica that does not follow its leader, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ReplicaNotFollowing {
    /// The partition.
    pub partition: PartitionId,
    /// The replica's broker.
    pub broker: BrokerId,
    /// The reason, as a text for operators.
    pub reason: String,
}

const SAYS_SO: &str = "it reports that it is not replicating; see that broker's log";

impl ClusterView {
    /// Stores the lagging replicas of a partition whose leader is on this broker.
    pub fn set_lagging_replicas(&self, partition: PartitionId, lagging: Vec<LaggingReplica>) {
        let mut known = locked(&self.lagging_replicas);
        if lagging.is_empty() {
            known.remove(&partition);
        } else {
            known.insert(partition, lagging);
        }
    }

    /// All replicas that do not follow. Partitions without a leader are left out.
    pub fn replicas_not_following(&self) -> Vec<ReplicaNotFollowing> {
        let (led, own) = (self.live_leaders(), self.own_roles());
        let known = locked(&self.lagging_replicas).clone();
        let peers = self.peers();
        let mut found = Vec::new();
        for partition in self.map().partitions().filter(|partition| led.contains_key(partition)) {
            for broker in self.map().members(partition) {
                let mut lagging = known.get(&partition).into_iter().flatten();
                let reason = if let Some(replica) = lagging.find(|replica| replica.broker == broker) {
                    Some(reason_of_leader(replica))
                } else if broker == self.broker_id() {
                    let role = own.iter().find(|role| u32::from(role.partition) == partition.get());
                    role.filter(|role| !role.healthy).map(|_| self.own_reason())
                } else {
                    let peer = peers.iter().find(|peer| peer.broker == broker);
                    reason_of_peer(peer, partition).map(str::to_owned)
                };
                found.extend(reason.map(|reason| ReplicaNotFollowing { partition, broker, reason }));
            }
        }
        found
    }

    fn own_reason(&self) -> String {
        if self.is_disk_slow() { "its disk is slow".to_owned() } else { SAYS_SO.to_owned() }
    }
}

fn reason_of_leader(replica: &LaggingReplica) -> String {
    let missing = replica.missing_entries;
    if replica.is_reachable {
        format!("it is {missing} entries behind and is not storing new ones; see that broker's log")
    } else {
        format!("it is not responding to the leader and is {missing} entries behind")
    }
}

fn reason_of_peer(peer: Option<&Peer>, partition: PartitionId) -> Option<&'static str> {
    let Some(peer) = peer.filter(|peer| peer.member.state.is_reachable()) else {
        return Some("its broker is not reachable");
    };
    // Without a report from the broker, its replicas count as healthy.
    let status = peer.status.as_ref()?;
    match status.roles.iter().find(|role| u32::from(role.partition) == partition.get()) {
        None => Some("its broker has not created the replica yet"),
        Some(role) if role.healthy => None,
        Some(_) if status.disk == DiskHealth::Full => Some("its disk is nearly full"),
        Some(_) if status.disk == DiskHealth::Slow => Some("its disk is slow"),
        Some(role) if role.role == RoleKind::Inactive => Some("it has no known leader"),
        Some(_) => Some(SAYS_SO),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tidemill_net::gossip::{MemberState, PartitionRole};

    use super::*;
    use crate::{Condition, Distribution, PartitionMap, test_peer};

    /// Three brokers with replicas of partition 1; broker 0 is its leader.
    fn view() -> Arc<ClusterView> {
        let map = PartitionMap::new(Distribution::new(3, 1, 3).unwrap(), BrokerId(0), 1);
        let view = ClusterView::new("h0:26500".into(), map);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 4);
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        Arc::new(view)
    }

    fn follower(healthy: bool) -> Vec<PartitionRole> {
        vec![PartitionRole { partition: 1, role: RoleKind::Follower, healthy, term: 4 }]
    }

    fn brokers(view: &ClusterView) -> Vec<u32> {
        view.replicas_not_following().into_iter().map(|replica| replica.broker.get()).collect()
    }

    #[test]
    fn replicas_that_do_not_follow_are_named() {
        let view = view();
        let peer = |broker, state, healthy| test_peer(broker, state, follower(healthy));
        let (alive, dead) = (MemberState::Alive, MemberState::Dead);
        view.set_peers(vec![peer(1, alive, true), peer(2, MemberState::Suspect, true)]);
        assert!(brokers(&view).is_empty());
        view.set_peers(vec![peer(1, alive, false), peer(2, dead, true)]);
        assert_eq!(brokers(&view), [1, 2]);
        view.set_peers(vec![peer(1, alive, true), peer(2, alive, true)]);
        let lagging = LaggingReplica { broker: BrokerId(2), missing_entries: 59, is_reachable: true };
        view.set_lagging_replicas(PartitionId::FIRST, vec![lagging]);
        let found = view.replicas_not_following();
        assert!(brokers(&view) == [2] && found[0].reason.contains("59"), "{found:?}");
        view.set_lagging_replicas(PartitionId::FIRST, vec![]);
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Unhealthy);
        assert_eq!(brokers(&view), [0]);
    }

    #[test]
    fn without_a_leader_no_replica_can_follow() {
        let view = view();
        view.set_role(PartitionId::FIRST, RoleKind::Inactive, Condition::Unhealthy);
        assert!(brokers(&view).is_empty());
    }
}
