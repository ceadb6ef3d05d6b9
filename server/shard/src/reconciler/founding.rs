//! Decides whether a replica with an empty disk may found its group, or must wait until a leader adds it.

use tidemill_cluster::{ClusterView, Release};
use tidemill_partition::ConsensusSettings;
use tidemill_raft::NodeId;

/// The history of a data directory, as far as it matters for founding groups.
#[derive(Clone, Copy, Debug, Default)]
pub struct Founding {
    /// The broker was added to a running cluster.
    pub joined: bool,
    /// The directory had no log when the process started. It is either new or the replacement of a lost one.
    pub is_empty: bool,
}

impl Founding {
    /// Whether the partitions of a new topic may be opened. A broker that has lost its disk learns of a topic before it
    /// learns of the topic's moves, and must not found a partition again that has gained members since.
    pub(super) fn may_start_topics(self, view: &ClusterView) -> bool {
        let is_single = view.map().distribution().broker_count() == 1 && !self.joined;
        is_single || view.catalog().is_confirmed()
    }

    /// Whether a replica may be opened. Several founders ask each other whether their group exists, but a sole founder
    /// accepts commands immediately. With an empty directory, it therefore waits until it has either stored the changes
    /// of the cluster, or heard of a majority of the initial brokers and of no change.
    pub(super) fn may_open(self, view: &ClusterView, partition: u32) -> bool {
        let (map, initial) = (view.map(), view.map().distribution());
        let is_sole_founder =
            !self.joined && initial.replication_factor() == 1 && partition <= initial.partition_count();
        if !self.is_empty || !is_sole_founder || map.placement_change() > 0 {
            return true;
        }
        let peers = view.peers();
        let known_count = 1 + peers.iter().filter(|it| it.member.node <= initial.broker_count()).count();
        2 * known_count > initial.broker_count() as usize
            && view.catalog().change() == 0
            && !peers.iter().any(|peer| Release::of(&peer.member).has_changes)
    }

    /// The founders and members that a replica opens with. The caller sets the random seed and the timeouts.
    pub fn consensus(self, view: &ClusterView, partition: u32) -> ConsensusSettings {
        let node = |broker: u32| NodeId::new(u64::from(broker) + 1);
        let map = view.map();
        let founders: Vec<NodeId> = map.founders(partition).into_iter().map(node).collect();
        let members: Vec<NodeId> = map.members(partition).into_iter().map(node).collect();
        let settings = ConsensusSettings::new(node(view.node() - 1), &founders, 0);
        // Only the initial partitions are opened without the catalog. A broker that has rejoined with `--join` is still a
        // founder of later ones.
        let may_have_moved = self.joined && partition <= map.distribution().partition_count();
        let has_moved = may_have_moved || map.placement().has_moved(partition);
        if has_moved { settings.moved_to(&members) } else { settings }
    }
}
