//! A machine's position in the cluster: its address, its partitions, and the components that connect its processes to
//! others. Peer port, connections and gossip are those of the product.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::io::Io;
use tidemill_core::io::sim::{SimDisk, SimIo, SimNetwork};
use tidemill_core::level::Level;
use tidemill_core::metrics::Registry;
use tidemill_core::random::Random;
use tidemill_core::time::Clock;
use tidemill_net::gossip::{Member, MemberState};
use tidemill_net::{Discovery, Handoff, HubSettings, ListenerSettings, PeerHub, PeerListener};

use super::swarm::Swarm;
use tidemill_cluster::bootstrap::{BootstrapRecord, storable};
use tidemill_cluster::reports::RemovedGuards;
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_cluster::{
    ClusterView, Distribution, GossipSettings, HostNames, HubMetrics, PartitionMap, Release,
    ReplicaPlacement, SettingValues, Topic,
};
use tidemill_shard::{ClusterRequest, PeerRouting, ShardClusterState};

/// ID of the simulated cluster before any restore.
pub const CLUSTER_ID: u64 = 77;
/// The ID that follows from the cluster's name. A machine with an empty disk has it.
pub const DEFAULT_CLUSTER_ID: u64 = 76;
/// Tenants in tokens: the hub of a shard, and the listener.
const HUB_TENANT: u8 = u8::MAX;
const LISTENER_TENANT: u8 = 1;
/// Maximum operations of a listener in flight.
const LISTENER_DEPTH: usize = 256;
/// Maximum number of requested transfers that wait for a shard.
const TRANSFER_COUNT_MAX: usize = 16;

/// The position of a machine in the cluster.
#[derive(Clone)]
pub struct Site {
    /// Which one, from 0.
    pub number: usize,
    /// The machine whose node ID it has, because it runs a copy of that one's disk.
    pub copy_of: Option<usize>,
    /// Its epochs.
    pub epochs: EpochRecord,
    /// The cluster id on its disk.
    pub cluster_id: u64,
    /// Shards of its processes.
    pub shard_count: usize,
    /// The initial distribution of the partitions over machines.
    pub distribution: Distribution,
    /// The network between the machines.
    pub network: SimNetwork,
    /// Its copy of the catalog, as in `cluster.toml` and `topics.toml`. Both files are replaced atomically.
    pub placement: ReplicaPlacement,
    pub topics: Vec<Topic>,
    /// Whether its data directory was created with `--join`.
    pub joined: bool,
    /// Its part in bootstrapping, as in `tidemill.toml`.
    pub bootstrap: BootstrapRecord,
    /// Whether its backup store has backups, so that an empty directory must not bootstrap a cluster.
    pub has_backups: bool,
    /// Its flags that must be the same on all brokers. Only runs that change the cluster have any.
    pub settings: SettingValues,
    /// Whether it opens a peer port.
    pub has_peers: bool,
    /// Its `--zone`.
    pub zone: Option<String>,
    /// All machines are contact points.
    machine_count: usize,
}

/// The parts of one shard of a broker with a peer port.
pub type ShardParts = (PeerRouting, ShardClusterState, Receiver<ClusterRequest>);

/// A peer port.
pub struct PeerListenerRun {
    peer_listener: PeerListener,
    io: SimIo,
    /// Number of its `Io` in the network.
    pub network_number: u64,
    /// Time of its next turn.
    pub next_ns: u64,
}

/// The parts of a clustered process besides its shards.
pub struct Membership {
    /// Its peer port.
    pub peer_listener: PeerListenerRun,
    /// Requested transfers of leadership, by shard: partition and broker (from 1).
    pub transfers: Vec<SyncSender<(PartitionId, BrokerId)>>,
    /// Requested changes of the cluster, by shard.
    pub changes: Vec<SyncSender<ClusterRequest>>,
    /// Shards that have new connections from the listener.
    pub woken: Vec<Arc<AtomicBool>>,
    kept: Receiver<Vec<Member>>,
    /// The process's view of the cluster.
    pub view: Arc<ClusterView>,
}

/// One setting that only a restart can change, and one that can have an override.
const SETTINGS: [(&str, &str); 2] = [("auth", "none"), ("time-zone", "UTC")];

/// The address of a machine's peer port.
pub fn address(number: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, number as u8 + 1), 26_502))
}

fn removed_guards() -> RemovedGuards {
    #[cfg(feature = "sabotage")]
    {
        use tidemill_partition::sabotage::{InjectedFault, is_injected};
        RemovedGuards {
            epochs: is_injected(InjectedFault::AdmitOutdatedDisk),
            hold: is_injected(InjectedFault::VoteAtOnce),
            holders: is_injected(InjectedFault::AdmitDuplicate),
            clocks: is_injected(InjectedFault::TrustOwnClock),
            relays: is_injected(InjectedFault::SkipRelay),
        }
    }
    #[cfg(not(feature = "sabotage"))]
    RemovedGuards::default()
}

impl Site {
    /// The sites of all machines of a run.
    pub fn all(swarm: &Swarm, network: &SimNetwork) -> Vec<Self> {
        let (brokers, factor) = (swarm.broker_count as u32, swarm.replication_factor);
        let distribution = Distribution::new(brokers, swarm.partition_count, factor).expect("sound figures");
        let machine_count = swarm.broker_count + swarm.spare_count;
        let mut placement = ReplicaPlacement::with_initial_brokers(brokers);
        placement.raise_level(Level::LATEST);
        let site = |number: usize| Self {
            number,
            copy_of: None,
            epochs: EpochRecord::default(),
            cluster_id: CLUSTER_ID,
            shard_count: swarm.shard_counts[number],
            distribution,
            network: network.clone(),
            placement: placement.clone(),
            topics: Vec::new(),
            joined: false,
            bootstrap: BootstrapRecord::of_initial_member(),
            has_backups: false,
            settings: SETTINGS
                .iter()
                .filter(|_| swarm.has_changes)
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
            has_peers: brokers > 1,
            zone: None,
            machine_count,
        };
        (0..machine_count).map(site).collect()
    }

    /// The broker's ID.
    pub fn broker_id(&self) -> BrokerId {
        BrokerId(self.copy_of.unwrap_or(self.number) as u32)
    }

    /// Whether the data directory belongs to a cluster other than this one.
    pub fn is_foreign(&self, cluster_id: u64) -> bool {
        ![cluster_id, DEFAULT_CLUSTER_ID].contains(&self.cluster_id)
    }

    /// The partition map according to the data directory.
    pub fn map(&self) -> PartitionMap {
        let (placement, broker) = (self.placement.clone(), self.broker_id());
        let map = PartitionMap::with_placement(self.distribution, placement, broker, self.shard_count);
        self.topics.iter().for_each(|topic| map.add(topic));
        map
    }

    /// The view of a process at its start.
    pub fn view(&self) -> Arc<ClusterView> {
        let view = ClusterView::new(format!("broker-{}:26500", self.number), self.map());
        view.catalog().learn(self.topics.iter().cloned());
        view.settings().set_own(self.settings.clone());
        view.set_ready(true);
        Arc::new(
            view.with_cluster_id(self.cluster_id, Discovery::new(DEFAULT_CLUSTER_ID))
                .in_zone(self.zone.clone()),
        )
    }

    /// Resets everything that a data directory stores. `random` must differ for each directory.
    pub fn empty_directory(&mut self, random: u64) {
        self.placement = ReplicaPlacement::with_initial_brokers(self.distribution.broker_count());
        self.topics.clear();
        self.epochs = EpochRecord::default();
        (self.cluster_id, self.bootstrap) = (DEFAULT_CLUSTER_ID, BootstrapRecord::of_candidate(random));
    }

    /// Connects a process to the others, and creates the parts for each of its shards.
    pub fn join(
        &self,
        view: Arc<ClusterView>,
        disk: &SimDisk,
        known: Vec<Member>,
        clock: &Clock,
        seed: u64,
    ) -> (Membership, Vec<ShardParts>) {
        let epochs = EpochRecord { address: address(self.number).to_string(), ..self.epochs.clone() };
        let members = view.map().placement().brokers().to_vec();
        view.reports().start(
            clock.clone(),
            storable(Random::new(seed).next_u64()),
            epochs,
            &members,
            removed_guards(),
        );
        let started_ms = clock.wall().ms() as u64;
        let me = Member {
            node: self.broker_id().node(),
            incarnation: started_ms,
            state: MemberState::Alive,
            peer_address: address(self.number).to_string(),
            gateway_address: format!("broker-{}:26500", self.number),
            shard_count: self.shard_count as u16,
            version: Release::own(view.level().get(), view.zone()),
        };
        let (keep, kept) = channel();
        let contacts = (0..self.machine_count).map(|number| address(number).to_string()).collect();
        let settings = GossipSettings { shape_id: 0, me, contacts, known, seed, keep };
        let discovery = view.discovery().clone();
        let mut gossip = Some((settings, HostNames::default()));
        let (mut parts, mut handoffs, mut transfers, mut woken) = (vec![], vec![], vec![], vec![]);
        let mut changes = Vec::new();
        for shard in 0..self.shard_count {
            let hub = HubSettings::new(
                self.broker_id().node(),
                shard as u16,
                self.shard_count as u16,
                self.cluster_id,
                HUB_TENANT,
                seed,
            );
            let hub = HubSettings { discovery: discovery.clone(), ..hub };
            let flag = Arc::new(AtomicBool::new(false));
            let set = flag.clone();
            let (handoff, adoptions) = Handoff::new(move || set.store(true, Ordering::Relaxed));
            let (wish, wished) = sync_channel(TRANSFER_COUNT_MAX);
            let remote = PeerRouting::new(PeerHub::new(hub).with_gatekeeper(view.clone()), view.clone());
            let metrics = HubMetrics::register(&Registry::default(), shard);
            let (change, change_queue) = sync_channel(TRANSFER_COUNT_MAX);
            parts.push((
                remote,
                ShardClusterState::new(adoptions, wished, gossip.take(), metrics),
                change_queue,
            ));
            changes.push(change);
            handoffs.push(handoff);
            transfers.push(wish);
            woken.push(flag);
        }
        let mut io = disk.io_on(&self.network, address(self.number).ip(), LISTENER_DEPTH);
        let listener = io.listen(address(self.number)).expect("the address is free");
        let shared = view.clone();
        let shard_of = Box::new(move |partition| {
            PartitionId::new(partition).map_or(0, |id| shared.map().shard_of(id) as u16)
        });
        let listener_settings = ListenerSettings {
            discovery: discovery.clone(),
            ..ListenerSettings::new(self.broker_id().node(), self.cluster_id, LISTENER_TENANT)
        };
        let peer_listener = PeerListener::new(listener_settings, listener, shard_of, handoffs);
        let network_number = io.due_time().network_number().expect("it is on the network");
        let peer_listener = PeerListenerRun { peer_listener, io, network_number, next_ns: 0 };
        (Membership { peer_listener, transfers, changes, woken, kept, view }, parts)
    }
}

impl Membership {
    /// The brokers that the process wants to store, if they have changed since the last call.
    pub fn take_kept(&self) -> Option<Vec<Member>> {
        self.kept.try_iter().last()
    }

    /// Shards with new connections to take over.
    pub fn take_woken(&self) -> impl Iterator<Item = usize> {
        self.woken
            .iter()
            .enumerate()
            .filter(|(_, flag)| flag.swap(false, Ordering::Relaxed))
            .map(|(shard, _)| shard)
    }
}

impl PeerListenerRun {
    /// Runs one turn at a time of the process's clock. Returns the time of the next one.
    pub fn turn(&mut self, now_ns: u64) -> Option<u64> {
        self.peer_listener.submit(&mut self.io, now_ns);
        let mut completions = Vec::new();
        // A crashed disk ends the process in the next turn of its shards.
        let _ = self.io.poll(&mut completions);
        let is_busy = !completions.is_empty();
        for completion in completions {
            self.peer_listener.on_completion(completion);
        }
        self.peer_listener.submit(&mut self.io, now_ns);
        if is_busy { Some(now_ns) } else { self.peer_listener.next_deadline_ns() }
    }
}
