//! A broker's view of its cluster, shared by its shards, gateway threads and helpers. The first shard's gossip writes
//! it, and each shard writes the roles of its own replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::topology::{Broker, Health, Replica, Role, Topology, TopologySource};
use crate::{Capacity, Topic, TopicDirectory};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::{AgreedLevel, Level};
use tidemill_core::limits::{PARTITION_COUNT_MAX, PARTITIONS_PER_SHARD_MAX};
use tidemill_net::Discovery;
use tidemill_net::gossip::{DiskHealth, Member, MemberState, PartitionRole, RoleKind, Status};

use super::bootstrap::Announcement;
use super::reports::Reports;
use super::{Catalog, LaggingReplica, Leaders, Lineage, PartitionMap, Problems, Release, SharedSettings};

/// Maximum number of partitions of one shard.
pub const SHARD_PARTITION_COUNT_MAX: u32 = PARTITIONS_PER_SHARD_MAX as u32;

/// Another broker.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Its ID.
    pub broker: BrokerId,
    /// Its membership according to gossip.
    pub member: Member,
    /// Its published status.
    pub status: Option<Status>,
    /// Its resolved addresses.
    pub addresses: Vec<SocketAddr>,
}

/// A broker's view of its cluster.
#[derive(Debug)]
pub struct ClusterView {
    /// Address of this broker for clients.
    gateway_address: String,
    zone: Option<String>,
    /// The cluster's ID; that of its name while this broker is a candidate, and 0 for none.
    cluster_id: AtomicU64,
    candidate: Mutex<Option<Announcement>>,
    /// `None` while the data directory has recorded none.
    lineage: Mutex<Option<Lineage>>,
    discovery: Discovery,
    reports: Reports,
    /// The local replicas whose logs are ahead of the clock, each with the time of its log.
    logs_ahead: Mutex<BTreeMap<PartitionId, i64>>,
    /// The local replicas whose clocks are pinned or shifted, if that is a problem.
    controlled_clocks: Mutex<BTreeSet<PartitionId>>,
    /// The losses that local replicas have recorded, each with its description.
    local_losses: Mutex<BTreeMap<PartitionId, String>>,
    /// Whether `tidemill cluster bootstrap` has reached this process.
    is_bootstrap_ordered: AtomicBool,
    pub(crate) is_name_deleted: AtomicBool,
    map: PartitionMap,
    /// The formats that this broker writes and sends.
    level: AgreedLevel,
    /// The committed topics.
    catalog: Arc<Catalog>,
    /// The reachable topics.
    topic_directory: Arc<TopicDirectory>,
    leaders: Leaders,
    peers: Mutex<Vec<Peer>>,
    peers_version: AtomicU64,
    /// Role and condition of each local replica, indexed by partition - 1; see [`pack`].
    roles: Vec<AtomicU8>,
    /// Whether each local replica has its data and votes, indexed in the same way.
    voting: Vec<AtomicBool>,
    /// Replicas that do not follow a leader here, by partition.
    pub(super) lagging_replicas: Mutex<BTreeMap<PartitionId, Vec<LaggingReplica>>>,
    roles_version: AtomicU64,
    ready: AtomicBool,
    disk_full: AtomicBool,
}

/// Condition of a local replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Condition {
    /// The replica has no leader, or its state is not trustworthy.
    Unhealthy = 0,
    /// The replica is healthy.
    Healthy = 1,
    /// Writes of the replica take too long.
    SlowDisk = 2,
}

/// Encodes role and condition as one byte.
fn pack(role: RoleKind, condition: Condition) -> u8 {
    role as u8 | (condition as u8) << 4
}

fn unpack(byte: u8) -> (RoleKind, Condition) {
    let role = match byte & 15 {
        0 => RoleKind::Inactive,
        1 => RoleKind::Follower,
        _ => RoleKind::Leader,
    };
    let condition = match byte >> 4 {
        0 => Condition::Unhealthy,
        1 => Condition::Healthy,
        _ => Condition::SlowDisk,
    };
    (role, condition)
}

impl ClusterView {
    /// The view of a broker that knows no other one yet.
    pub fn new(gateway_address: String, map: PartitionMap) -> Self {
        let (default, shards) = (*map.distribution(), map.shard_count() as u32);
        let factor = map.placement().layout().factor(PartitionId::FIRST, default.replication_factor());
        let topic = Topic::default_one(default.partition_count(), factor);
        let room = shards.saturating_mul(SHARD_PARTITION_COUNT_MAX).min(PARTITION_COUNT_MAX as u32);
        let placement = map.placement().clone();
        let level = AgreedLevel::new(placement.level());
        let topic_directory = TopicDirectory::new(topic).with_limits(placement.brokers().len() as u32, room);
        let catalog = Arc::new(Catalog::new(default.partition_count(), placement));
        let default = Topic::default_one(default.partition_count(), default.replication_factor());
        let capacity = Capacity { catalog: Arc::clone(&catalog), broker: map.broker_id(), default };
        let topic_directory =
            topic_directory.with_settings(Arc::clone(catalog.settings())).with_capacity(capacity);
        topic_directory.set_copy(map.is_isolated());
        Self {
            gateway_address,
            zone: None,
            cluster_id: AtomicU64::new(0),
            candidate: Mutex::default(),
            lineage: Mutex::default(),
            discovery: Discovery::default(),
            reports: Reports::default(),
            logs_ahead: Mutex::default(),
            controlled_clocks: Mutex::default(),
            local_losses: Mutex::default(),
            is_bootstrap_ordered: AtomicBool::new(false),
            is_name_deleted: AtomicBool::new(false),
            level,
            catalog,
            topic_directory: Arc::new(topic_directory),
            leaders: Leaders::new(PARTITION_COUNT_MAX as u32),
            peers: Mutex::default(),
            peers_version: AtomicU64::new(0),
            roles: (0..PARTITION_COUNT_MAX).map(|_| AtomicU8::new(0)).collect(),
            voting: (0..PARTITION_COUNT_MAX).map(|_| AtomicBool::new(false)).collect(),
            lagging_replicas: Mutex::default(),
            roles_version: AtomicU64::new(0),
            ready: AtomicBool::new(false),
            disk_full: AtomicBool::new(false),
            map,
        }
    }

    /// Sets this broker's zone.
    #[must_use]
    pub fn in_zone(self, zone: Option<String>) -> Self {
        Self { zone, ..self }
    }

    /// This broker's zone.
    pub fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }

    /// Sets the cluster ID from the data directory, and the discovery that the broker's connections share.
    #[must_use]
    pub fn with_cluster_id(self, id: u64, discovery: Discovery) -> Self {
        Self { cluster_id: AtomicU64::new(id), discovery, ..self }
    }

    /// The ID in the cluster's logs and connections. It changes at most once, when a candidate bootstraps or joins a
    /// cluster, before any replica is open.
    pub fn cluster_id(&self) -> u64 {
        self.cluster_id.load(Ordering::Acquire)
    }

    /// The IDs of other clusters with the same name.
    pub fn discovery(&self) -> &Discovery {
        &self.discovery
    }

    /// This broker's announcement, while it belongs to no cluster.
    pub fn candidate(&self) -> Option<Announcement> {
        *locked(&self.candidate)
    }

    /// Sets the announcement of a candidate.
    pub fn announce(&self, announcement: Announcement) {
        *locked(&self.candidate) = Some(announcement);
    }

    /// Makes a candidate a member of a cluster.
    pub fn adopt_cluster_id(&self, id: u64) {
        let mut candidate = locked(&self.candidate);
        assert!(candidate.take().is_some(), "a member never changes its cluster");
        self.cluster_id.store(id, Ordering::Release);
        self.discovery.adopt(id);
    }

    /// The cluster's ID, unless this broker is a candidate.
    pub fn member_of(&self) -> Option<u64> {
        self.candidate().is_none().then(|| self.cluster_id())
    }

    /// The identity of the cluster, unless this broker is a candidate.
    pub fn lineage(&self) -> Option<Lineage> {
        let stored = locked(&self.lineage).clone();
        self.member_of().map(|id| stored.unwrap_or_else(|| Lineage::of_log(id, false)))
    }

    /// Sets the identity that the data directory has recorded.
    pub fn set_lineage(&self, lineage: Lineage) {
        assert_eq!(lineage.log_id, self.cluster_id(), "a member never changes its cluster");
        self.topic_directory.set_copy(lineage.is_copy() || self.map().is_isolated());
        *locked(&self.lineage) = Some(lineage);
    }

    /// See [`TopicDirectory::is_copy`].
    pub fn is_copy(&self) -> bool {
        self.topic_directory.is_copy()
    }

    /// The settings that must be the same on all brokers.
    pub fn settings(&self) -> &SharedSettings {
        self.catalog.settings()
    }

    /// The labels of a partition's metrics.
    pub fn metric_labels(&self, partition: PartitionId) -> [(&'static str, String); 2] {
        let topics = self.catalog.topics();
        let topic = topics.iter().find(|topic| topic.contains(partition));
        let name = topic.map_or(crate::DEFAULT_TOPIC, |topic| &topic.name).to_owned();
        [("partition", partition.to_string()), ("topic", name)]
    }

    /// The conditions that need an operator.
    pub fn problems(&self) -> &Problems {
        self.topic_directory.problems()
    }

    /// The knowledge from the reports of other brokers.
    pub fn reports(&self) -> &Reports {
        &self.reports
    }

    /// Sets whether the log of a local replica is ahead of the clock. Returns all that are.
    pub fn set_log_ahead(&self, partition: PartitionId, log_ms: Option<i64>) -> BTreeMap<PartitionId, i64> {
        let mut logs = locked(&self.logs_ahead);
        logs.remove(&partition);
        logs.extend(log_ms.map(|ms| (partition, ms)));
        logs.clone()
    }

    /// The local replicas whose clocks are reported as pinned or shifted.
    pub fn controlled_clocks(&self) -> MutexGuard<'_, BTreeSet<PartitionId>> {
        locked(&self.controlled_clocks)
    }

    /// Sets the description of a loss that a local replica has recorded.
    pub fn set_local_loss(&self, partition: PartitionId, description: Option<String>) {
        let mut losses = locked(&self.local_losses);
        losses.remove(&partition);
        losses.extend(description.map(|it| (partition, it)));
    }

    /// The losses that local replicas have recorded.
    pub fn local_losses(&self) -> BTreeMap<PartitionId, String> {
        locked(&self.local_losses).clone()
    }

    /// Lets a candidate that was started with `--await-bootstrap` take part in the bootstrap.
    pub fn order_bootstrap(&self) {
        self.is_bootstrap_ordered.store(true, Ordering::Release);
    }

    /// Whether the advertised host name used to resolve, and the DNS now responds that it does not exist.
    pub fn is_name_deleted(&self) -> bool {
        self.is_name_deleted.load(Ordering::Acquire)
    }

    /// Whether [`ClusterView::order_bootstrap`] was called.
    pub fn is_bootstrap_ordered(&self) -> bool {
        self.is_bootstrap_ordered.load(Ordering::Acquire)
    }

    /// This broker.
    pub fn broker_id(&self) -> BrokerId {
        self.map.broker_id()
    }

    /// The partitions and their replicas.
    pub fn map(&self) -> &PartitionMap {
        &self.map
    }

    /// The formats that this broker writes and sends.
    pub fn level(&self) -> &AgreedLevel {
        &self.level
    }

    /// The committed topics besides the default one.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The reachable topics.
    pub fn topic_directory(&self) -> &Arc<TopicDirectory> {
        &self.topic_directory
    }

    /// The known leaders.
    pub fn leaders(&self) -> &Leaders {
        &self.leaders
    }

    /// The leader of a partition, if it is another broker.
    pub fn leads_elsewhere(&self, partition: PartitionId) -> Option<BrokerId> {
        self.leaders.leader(partition).map(|(broker, _)| broker).filter(|broker| *broker != self.broker_id())
    }

    pub(super) fn locked(&self) -> MutexGuard<'_, Vec<Peer>> {
        locked(&self.peers)
    }

    /// The other brokers.
    pub fn peers(&self) -> Vec<Peer> {
        self.locked().clone()
    }

    /// Replaces the list of other brokers.
    pub fn set_peers(&self, peers: Vec<Peer>) {
        self.set_peers_of(self.cluster_id(), peers);
    }

    /// Replaces the list with brokers that connect with this cluster ID. Their formats and leaders count only if that is
    /// this broker's cluster.
    pub(crate) fn set_peers_of(&self, cluster_id: u64, peers: Vec<Peer>) {
        let members = if self.member_of() == Some(cluster_id) { &peers[..] } else { &[] };
        if let Some(agreed) = members.iter().map(|peer| Release::of(&peer.member).agreed).max() {
            self.catalog.raise_level(agreed);
        }
        if self.level.get() < Level::OLDEST && self.are_all_upgraded(members) {
            self.catalog.raise_level(Level::OLDEST);
        }
        for peer in members {
            let roles = peer.status.iter().flat_map(|status| &status.roles);
            for role in roles.filter(|role| role.role == RoleKind::Leader) {
                if let Some(partition) = PartitionId::new(role.partition.into()) {
                    self.leaders.note(partition, peer.broker, role.term);
                }
            }
        }
        *self.locked() = peers;
        self.note_peers_changed();
    }

    /// Whether each broker in use has been seen with a release that never writes formats below the lowest level.
    fn are_all_upgraded(&self, members: &[Peer]) -> bool {
        let is_upgraded = |broker: BrokerId| {
            members.iter().any(|it| it.broker == broker && Release::of(&it.member).known > Level::OLDEST)
        };
        let brokers = self.map.placement().brokers_in_use(self.map.factors());
        brokers.into_iter().all(|broker| broker == self.broker_id() || is_upgraded(broker))
    }

    pub(crate) fn note_peers_changed(&self) {
        self.peers_version.fetch_add(1, Ordering::AcqRel);
    }

    /// A counter that grows with each change of the other brokers.
    pub fn peers_version(&self) -> u64 {
        self.peers_version.load(Ordering::Acquire)
    }

    /// Sets role and condition of a local replica.
    pub fn set_role(&self, partition: PartitionId, role: RoleKind, condition: Condition) {
        let slot = &self.roles[partition.index()];
        let byte = pack(role, condition);
        if slot.load(Ordering::Relaxed) != byte {
            slot.store(byte, Ordering::Release);
            self.roles_version.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Sets whether a local replica has its data and votes.
    pub fn set_voting(&self, partition: PartitionId, is_voting: bool) {
        let slot = &self.voting[partition.index()];
        if slot.load(Ordering::Relaxed) != is_voting {
            slot.store(is_voting, Ordering::Release);
        }
    }

    /// Whether this broker has a replica of the partition that has its data and votes.
    pub fn is_voting(&self, partition: PartitionId) -> bool {
        self.map.is_held(partition) && self.voting[partition.index()].load(Ordering::Acquire)
    }

    /// A counter that grows with each change of the local replicas.
    pub fn roles_version(&self) -> u64 {
        self.roles_version.load(Ordering::Acquire)
    }

    /// Notifies readers that the set of local replicas has changed.
    pub fn note_held(&self) {
        self.roles_version.fetch_add(1, Ordering::AcqRel);
    }

    /// The term in which this broker leads a partition; `None` if it does not.
    pub fn own_term(&self, partition: PartitionId) -> Option<u64> {
        let (role, _) = unpack(self.roles.get(partition.index())?.load(Ordering::Acquire));
        let (leader, term) = self.leaders.leader(partition)?;
        (role == RoleKind::Leader && leader == self.broker_id()).then_some(term)
    }

    /// The roles of the local replicas.
    pub fn own_roles(&self) -> Vec<PartitionRole> {
        let held = self.map.partitions().filter(|partition| self.map.is_held(*partition));
        held.map(|partition| {
            let (mut role, condition) = unpack(self.roles[partition.index()].load(Ordering::Acquire));
            let healthy = condition == Condition::Healthy;
            let (leader, term) = self.leaders.leader(partition).unzip();
            // The shard may not yet have noticed a new leader. With the successor's term, other brokers would take this
            // one for the leader until the next election.
            if role == RoleKind::Leader && leader != Some(self.broker_id()) {
                role = RoleKind::Follower;
            }
            PartitionRole { partition: partition.get() as u16, role, healthy, term: term.unwrap_or(0) }
        })
        .collect()
    }

    /// Whether a local replica has a slow disk.
    pub fn is_disk_slow(&self) -> bool {
        let mut held = self.map.partitions().filter(|partition| self.map.is_held(*partition));
        held.any(|partition| {
            unpack(self.roles[partition.index()].load(Ordering::Acquire)).1 == Condition::SlowDisk
        })
    }

    /// Sets whether this broker's disk is nearly full.
    pub fn set_disk_full(&self, is_full: bool) {
        self.disk_full.store(is_full, Ordering::Release);
    }

    /// Whether this broker's disk is nearly full.
    pub fn is_disk_full(&self) -> bool {
        self.disk_full.load(Ordering::Acquire)
    }

    /// The reachable brokers whose disks are nearly full, including this one.
    pub fn brokers_with_full_disk(&self) -> Vec<BrokerId> {
        let is_full = |peer: &&Peer| {
            let disk = peer.status.as_ref().map(|status| status.disk);
            peer.member.state.is_reachable() && disk == Some(DiskHealth::Full)
        };
        let mut brokers: Vec<BrokerId> =
            self.locked().iter().filter(is_full).map(|peer| peer.broker).collect();
        brokers.extend(self.is_disk_full().then_some(self.broker_id()));
        brokers.sort_unstable();
        brokers
    }

    /// Sets whether this broker is ready.
    pub fn set_ready(&self, ready: bool) {
        self.ready.store(ready, Ordering::Release);
        self.roles_version.fetch_add(1, Ordering::AcqRel);
    }

    /// Whether this broker is ready.
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    fn broker(&self, broker: BrokerId, address: &str, roles: &[PartitionRole], reachable: bool) -> Broker {
        let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
        let replica = |role: &PartitionRole| {
            let leader = PartitionId::new(role.partition.into()).and_then(|id| self.leaders.leader(id));
            let leads = leader.is_some_and(|(leader, _)| leader == broker);
            Replica {
                partition_id: u32::from(role.partition),
                role: match role.role {
                    RoleKind::Inactive => Role::Inactive,
                    // After an election two brokers may claim leadership. The one with the later term is the leader.
                    RoleKind::Leader if leads => Role::Leader,
                    RoleKind::Leader | RoleKind::Follower => Role::Follower,
                },
                health: if role.healthy && reachable { Health::Healthy } else { Health::Unhealthy },
            }
        };
        Broker {
            node_id: broker,
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().unwrap_or(0),
            partitions: roles.iter().map(replica).collect(),
        }
    }
}

/// The topology for clients, from a broker's view.
#[derive(Clone, Debug)]
pub struct ViewTopology(pub Arc<ClusterView>);

impl TopologySource for ViewTopology {
    fn topology(&self) -> Topology {
        let view = &*self.0;
        let mut own = view.own_roles();
        own.iter_mut().for_each(|role| role.healthy &= view.is_ready());
        let mut brokers = vec![view.broker(view.broker_id(), &view.gateway_address, &own, true)];
        let placement = view.map.placement().clone();
        let in_use = placement.brokers_in_use(view.map.factors());
        let is_told = |peer: &&Peer| peer.member.state.is_reachable() && in_use.contains(&peer.broker);
        for peer in view.locked().iter().filter(is_told) {
            let roles = peer.status.as_ref().map_or(&[][..], |status| &status.roles);
            let alive = peer.member.state == MemberState::Alive;
            brokers.push(view.broker(peer.broker, &peer.member.gateway_address, roles, alive));
        }
        brokers.sort_by_key(|broker| broker.node_id);
        let distribution = view.map.distribution();
        Topology {
            brokers,
            cluster_size: placement.brokers().len() as u32,
            partition_count: view.topic_directory.topics()[0].partitions().count() as u32,
            replication_factor: placement
                .layout()
                .factor(PartitionId::FIRST, distribution.replication_factor()),
            cluster_id: view
                .member_of()
                .filter(|id| *id != 0)
                .map(|id| format!("{id:016x}"))
                .unwrap_or_default(),
        }
    }

    fn broker_id(&self) -> BrokerId {
        self.0.broker_id()
    }

    fn is_healthy(&self) -> bool {
        self.0.is_ready()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::Distribution;

    fn view() -> Arc<ClusterView> {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), BrokerId(0), 1);
        Arc::new(ClusterView::new("h0:26500".into(), map))
    }

    /// If a replaced leader published its role with the successor's term, commands for the partition would be sent to
    /// the wrong broker for the rest of the term, and lost.
    #[test]
    fn a_leader_that_was_replaced_does_not_claim_the_next_term() {
        let view = view();
        let role = || (view.own_roles()[0].role, view.own_roles()[0].term);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 2);
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        assert_eq!(role(), (RoleKind::Leader, 2));
        view.leaders().note(PartitionId::FIRST, BrokerId(1), 3);
        assert_eq!(role(), (RoleKind::Follower, 3), "its shard has not noticed yet");
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 4);
        assert_eq!(role(), (RoleKind::Leader, 4));
    }

    #[test]
    fn a_replica_on_a_slow_disk_is_not_healthy() {
        let view = view();
        view.set_ready(true);
        let told = || (view.own_roles()[0].healthy, view.is_disk_slow());
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        assert_eq!(told(), (true, false));
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::SlowDisk);
        assert_eq!(told(), (false, true));
        let replica = ViewTopology(view.clone()).topology().brokers[0].partitions[0];
        assert_eq!((replica.partition_id, replica.health), (1, Health::Unhealthy));
    }

    pub(crate) fn peer(broker: u32, state: MemberState, roles: Vec<PartitionRole>) -> Peer {
        let broker = BrokerId(broker);
        let member = Member {
            node: broker.node(),
            incarnation: 1,
            state,
            peer_address: String::new(),
            gateway_address: format!("h{broker}:26500"),
            shard_count: 1,
            version: String::new(),
        };
        let status = Status { version: 1, healthy: true, disk: Default::default(), roles };
        Peer { broker, member, status: Some(status), addresses: Vec::new() }
    }

    #[test]
    fn the_topology_has_one_leader_per_partition_and_only_reachable_brokers() {
        let view = view();
        view.set_ready(true);
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 3);
        let role = |partition, role, term| PartitionRole { partition, role, healthy: true, term };
        view.set_peers(vec![
            peer(1, MemberState::Alive, vec![role(1, RoleKind::Leader, 2), role(2, RoleKind::Leader, 1)]),
            peer(2, MemberState::Dead, vec![role(3, RoleKind::Leader, 1)]),
        ]);
        let topology = ViewTopology(view.clone()).topology();
        let told: Vec<_> = topology
            .brokers
            .iter()
            .map(|broker| {
                let roles = broker.partitions.iter().map(|replica| (replica.partition_id, replica.role));
                (broker.node_id.get(), broker.host.as_str(), roles.collect::<Vec<_>>())
            })
            .collect();
        let expected = [
            (0, "h0", vec![(1, Role::Leader), (3, Role::Inactive)]),
            (1, "h1", vec![(1, Role::Follower), (2, Role::Leader)]),
        ];
        assert_eq!(told, expected);
        assert_eq!(
            (view.leads_elsewhere(PartitionId::of(2)), view.leads_elsewhere(PartitionId::FIRST)),
            (Some(BrokerId(1)), None)
        );
    }
}
