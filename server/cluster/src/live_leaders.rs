//! The partitions that currently have a leader. [`super::Leaders`] keeps the last known leader for ever, because
//! requests should try it first. Users, monitoring and moves need to know whether there is a leader at all.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_net::gossip::RoleKind;

use super::ClusterView;

impl ClusterView {
    /// The partitions with a leader, its broker and term. A leader counts while its broker is reachable, and
    /// either publishes the role itself or is followed by the local replica. After an election, a partition without a
    /// local replica has no leader until gossip arrives.
    pub fn live_leaders(&self) -> BTreeMap<PartitionId, (BrokerId, u64)> {
        let own = self.own_roles().into_iter().filter(|role| role.role != RoleKind::Inactive);
        let own: BTreeSet<u32> = own.map(|role| u32::from(role.partition)).collect();
        let (mut there, mut told) = (BTreeSet::from([self.broker_id()]), BTreeSet::new());
        for peer in self.locked().iter().filter(|peer| peer.member.state.is_reachable()) {
            let broker = peer.broker;
            there.insert(broker);
            let roles = peer.status.iter().flat_map(|status| &status.roles);
            let leads = roles.filter(|role| role.role == RoleKind::Leader);
            told.extend(leads.map(|role| (u32::from(role.partition), broker)));
        }
        let led = self.map().partitions().filter_map(|partition| {
            let (broker, term) = self.leaders().leader(partition)?;
            let is_sure = own.contains(&partition.get()) || told.contains(&(partition.get(), broker));
            (is_sure && there.contains(&broker)).then_some((partition, (broker, term)))
        });
        led.collect()
    }

    /// Whether a broker is reachable.
    pub fn is_reachable_broker(&self, broker: BrokerId) -> bool {
        let is_reachable = || {
            let peers = self.locked();
            peers.iter().any(|peer| peer.broker == broker && peer.member.state.is_reachable())
        };
        broker == self.broker_id() || is_reachable()
    }
}

#[cfg(test)]
mod tests {
    use tidemill_net::gossip::{MemberState, PartitionRole};

    use super::*;
    use crate::{Condition, Distribution, PartitionMap, Peer, test_peer};

    fn peer(broker: u32, state: MemberState, led: &[(u16, u64)]) -> Peer {
        let role = RoleKind::Leader;
        let roles =
            led.iter().map(|&(partition, term)| PartitionRole { partition, role, healthy: true, term });
        test_peer(broker, state, roles.collect())
    }

    /// The view of broker 0 of three. It has replicas of partitions 1 and 3, which have two replicas each.
    fn view() -> ClusterView {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), BrokerId(0), 1);
        ClusterView::new("h0:26500".into(), map)
    }

    /// Dead brokers must not be shown as leaders, and moves must not wait for partitions without a leader.
    #[test]
    fn leaders_without_a_reachable_broker_or_status_do_not_count() {
        let view = view();
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 3);
        view.set_role(PartitionId::of(3), RoleKind::Follower, Condition::Healthy);
        view.set_peers(vec![
            peer(1, MemberState::Alive, &[(2, 4)]),
            peer(2, MemberState::Suspect, &[(3, 5)]),
        ]);
        assert_eq!(
            view.live_leaders(),
            BTreeMap::from([
                (PartitionId::of(1), (BrokerId(0), 3)),
                (PartitionId::of(2), (BrokerId(1), 4)),
                (PartitionId::of(3), (BrokerId(2), 5))
            ])
        );
        view.set_peers(vec![peer(1, MemberState::Alive, &[]), peer(2, MemberState::Dead, &[(3, 5)])]);
        assert_eq!(view.live_leaders(), BTreeMap::from([(PartitionId::of(1), (BrokerId(0), 3))]));
        assert_eq!(
            view.leaders().leader(PartitionId::of(3)),
            Some((BrokerId(2), 5)),
            "requests still go there"
        );
        // Without a majority the broker no longer leads, although no other one does.
        view.set_role(PartitionId::FIRST, RoleKind::Inactive, Condition::Unhealthy);
        assert!(view.live_leaders().is_empty());
        assert_eq!([0, 1, 2, 3].map(|id| view.is_reachable_broker(BrokerId(id))), [true, true, false, false]);
    }

    /// The local replica knows a new leader before gossip does.
    #[test]
    fn a_leader_followed_by_the_local_replica_counts_before_gossip_arrives() {
        let view = view();
        view.set_peers(vec![peer(1, MemberState::Alive, &[])]);
        view.leaders().note(PartitionId::FIRST, BrokerId(1), 7);
        assert!(view.live_leaders().is_empty());
        view.set_role(PartitionId::FIRST, RoleKind::Follower, Condition::Healthy);
        assert_eq!(view.live_leaders(), BTreeMap::from([(PartitionId::of(1), (BrokerId(1), 7))]));
    }
}
