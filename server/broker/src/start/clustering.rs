//! Sets up a broker's peer connections, peer port and gossip. A standalone broker has none of them.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};

use tidemill_admin::ShardControl;
use tidemill_cluster::bootstrap::storable;
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::reports::epochs::{DiskEpochs, EpochRecord};
use tidemill_cluster::{
    ClusterView, GossipSettings, HostNames, HubMetrics, PartitionMap, Release, cluster_id_of, members_file,
};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_directory::{DataDirectory, Identity};
use tidemill_net::gossip::{Member, MemberState};
use tidemill_net::{
    Discovery, Handoff, HubSettings, ListenerSettings, ListenerThread, PeerHub, PeerTls, Responder,
};
use tidemill_shard::wiring::ShardSide;
use tidemill_shard::{ClusterRequest, PeerRouting, ShardClusterState};

use super::errors::no_peer_port;
use crate::config::Config;

/// The tenant byte of peer connections in the tokens of a shard's `Io`. Those of partitions count from 0.
pub const HUB_TENANT: u8 = u8::MAX;
/// The capacity of a shard's queues for leadership transfers and for cluster changes.
const TRANSFER_COUNT_MAX: usize = 64;

/// A shard's peer routing, cluster state and queue of membership changes.
pub type Part = (PeerRouting, ShardClusterState, Receiver<ClusterRequest>);

/// The cluster components that are handed to a broker's shards and endpoints.
pub struct Clustering {
    pub view: Arc<ClusterView>,
    /// Indexed by shard; empty for a standalone broker.
    parts: Vec<Option<Part>>,
    handoffs: Vec<Handoff>,
    to_shards: Vec<ShardControl>,
    tls: Option<PeerTls>,
    /// Reloads `tls`.
    pub certificate: Option<Arc<tidemill_identity::CertificateWatch>>,
    /// `None` for a standalone broker.
    pub rpc: Option<Arc<PeerRpc>>,
}

/// A hash of the initial settings. Brokers that disagree on them must not discover each other.
fn shape_id(identity: &Identity) -> u64 {
    let shape = [identity.cluster_size, identity.partitions, identity.replication_factor];
    let shape: Vec<u8> = shape.iter().flat_map(|number| number.to_le_bytes()).collect();
    twox_hash::XxHash3_64::oneshot(&shape)
}

/// See [`tidemill_net::discovery`].
fn name_id(identity: &Identity) -> u64 {
    cluster_id_of(&identity.cluster_name) ^ shape_id(identity)
}

/// Reads the epochs, and adds the addresses of this start.
///
/// A directory that is started with another address and other contact points is probably a copy for a test. It must not
/// find its way back to the original cluster through the members that it remembers.
fn load_epochs(config: &Config, directory: &DataDirectory) -> std::io::Result<EpochRecord> {
    let blank = EpochRecord {
        address: config.cluster.advertised_peer_addr.clone(),
        contact_points: config.cluster.contact_points.clone(),
        ..EpochRecord::default()
    };
    let has_replicas =
        directory.hosted().iter().any(|it| directory.partition_path(*it).join("vote").exists());
    let own = if has_replicas { DiskEpochs::of_earlier_release() } else { DiskEpochs::default() };
    let Some(stored) = directory.epochs(&blank).map_err(std::io::Error::other)? else {
        return Ok(EpochRecord { own, ..blank });
    };
    let EpochRecord { address, contact_points, .. } = blank;
    if stored.address != address && !contact_points.is_empty() && stored.contact_points != contact_points {
        tracing::warn!(
            "the peer address and the contact points have changed, so the remembered brokers are not contacted"
        );
        members_file::forget(directory.path())?;
    }
    Ok(EpochRecord { address, contact_points, ..stored })
}

/// Stores this start before any connection, so that a peer knows of it as soon as it sees the broker. If that fails, the
/// reconciler does it later.
fn record_start(stored: EpochRecord, process: u64, directory: &DataDirectory) -> EpochRecord {
    let mut record = stored.clone();
    record.own.advance(process);
    directory.update(|identity| identity.epochs = Some(record.clone())).map_or(stored, |()| record)
}

impl Clustering {
    /// Creates the components for the shards in `sides`.
    ///
    /// # Errors
    /// A thread cannot be started, or the TLS files cannot be loaded.
    pub fn new(
        config: &Config,
        directory: &DataDirectory,
        sides: &[ShardSide],
        (clock, registry): (&Clock, &Registry),
    ) -> Result<Self, Fatal> {
        let identity = directory.identity();
        let (node, shard_count) = (identity.node_id.node(), sides.len());
        let (distribution, placement) = (identity.distribution(), directory.placement().clone());
        let map = PartitionMap::with_placement(distribution, placement, identity.node_id, shard_count)
            .isolated(identity.isolated);
        directory.topics().iter().for_each(|topic| map.add(topic));
        let view = ClusterView::new(config.cluster.advertised_grpc_addr.clone(), map);
        let discovery = Discovery::new(name_id(identity));
        let view = Arc::new(
            view.with_cluster_id(identity.cluster_id, discovery).in_zone(config.settings.zone.clone()),
        );
        view.settings().set_own(config.shared(super::sinks::history_mode(config, directory)?));
        if config.settings.development.is_some() {
            view.settings().serve_proxies();
        }
        view.catalog().learn(directory.topics().iter().cloned());
        let (parts, handoffs, to_shards) = (Vec::new(), Vec::new(), Vec::new());
        let tls = config.cluster.peer_tls.as_ref().map(|files| files.load(identity.node_id)).transpose()?;
        let (tls, certificate) = tls.unzip();
        let mut clustering = Self { view, parts, handoffs, to_shards, tls, certificate, rpc: None };
        if !directory.has_peers() {
            return Ok(clustering);
        }
        let machine = |error| Fatal::new(ExitCode::Machine, error);
        let host_names = HostNames::start(&config.cluster.advertised_peer_addr, clustering.view.clone())
            .map_err(machine)?;
        let started_ms = clock.wall().ms() as u64;
        let seed = identity.cluster_id ^ started_ms << 16 ^ u64::from(node);
        let epochs =
            load_epochs(config, directory).map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
        let process = storable(super::bootstrap::random());
        clustering.view.reports().start(
            clock.clone(),
            process,
            record_start(epochs, process, directory),
            directory.placement().brokers(),
            Default::default(),
        );
        let me = Member {
            node,
            // Higher than in any earlier run, unless the clock went back. Gossip recovers from that case.
            incarnation: started_ms,
            state: MemberState::Alive,
            peer_address: config.cluster.advertised_peer_addr.clone(),
            gateway_address: config.cluster.advertised_grpc_addr.clone(),
            shard_count: shard_count as u16,
            version: Release::own(clustering.view.level().get(), clustering.view.zone()),
        };
        let settings = GossipSettings {
            shape_id: shape_id(identity),
            me,
            contacts: config.cluster.contact_points.clone(),
            known: members_file::load(directory.path()),
            seed,
            keep: members_file::keeper(directory.path().to_path_buf()).map_err(machine)?,
        };
        let mut gossip = Some((settings, host_names));
        for (shard, side) in sides.iter().enumerate() {
            let (waker, shards) = (side.sleeper.waker(), shard_count as u16);
            let hub = HubSettings::new(node, shard as u16, shards, identity.cluster_id, HUB_TENANT, seed);
            let hub = HubSettings { discovery: clustering.view.discovery().clone(), ..hub };
            let wake = waker.clone();
            let (handoff, adoptions) = Handoff::new(move || wake.wake());
            let (transfers, transfer_queue) = sync_channel(TRANSFER_COUNT_MAX);
            let hub = PeerHub::new(hub).with_tls(clustering.tls.clone());
            let hub =
                hub.with_level(clustering.view.level().clone()).with_gatekeeper(clustering.view.clone());
            let remote = PeerRouting::new(hub, clustering.view.clone());
            let part = ShardClusterState::new(
                adoptions,
                transfer_queue,
                gossip.take(),
                HubMetrics::register(registry, shard),
            );
            let part = if shard == 0 {
                let (rpc, port) = PeerRpc::new(waker.clone());
                clustering.rpc = Some(rpc);
                part.with_rpc_port(port)
            } else {
                part
            };
            let (changes, change_queue) = sync_channel(TRANSFER_COUNT_MAX);
            clustering.parts.push(Some((remote, part, change_queue)));
            clustering.handoffs.push(handoff);
            clustering.to_shards.push(ShardControl { transfers, changes, waker });
        }
        Ok(clustering)
    }

    /// Takes the components of one shard; `None` for a standalone broker.
    pub fn take_part(&mut self, shard: usize) -> Option<Part> {
        self.parts.get_mut(shard)?.take()
    }

    /// Takes the channels for admin commands.
    pub fn take_controls(&mut self) -> Vec<ShardControl> {
        std::mem::take(&mut self.to_shards)
    }

    /// Opens the peer port, unless the broker is standalone. `submit` sends a command to the metadata store.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn open_peer_port(
        &mut self,
        config: &Config,
        identity: &Identity,
        submit: impl Fn(Vec<u8>) + Send + 'static,
    ) -> Result<Option<ListenerThread>, Fatal> {
        if self.handoffs.is_empty() {
            return Ok(None);
        }
        let settings = ListenerSettings::new(identity.node_id.node(), identity.cluster_id, HUB_TENANT);
        let settings = ListenerSettings { discovery: self.view.discovery().clone(), ..settings };
        let view = self.view.clone();
        let shard_of = Box::new(move |partition| {
            PartitionId::new(partition).map_or(0, |id| view.map().shard_of(id) as u16)
        });
        let handoffs = std::mem::take(&mut self.handoffs);
        let address = config.cluster.peer_addr;
        let (view, name) = (self.view.clone(), identity.cluster_name.clone());
        let responder: Responder = Box::new(move |inquiry| {
            serde_json::to_vec(&view.admit(inquiry, &name, &submit)).expect("plain data")
        });
        let peer_listener =
            ListenerThread::start(address, settings, self.tls.clone(), shard_of, handoffs, Some(responder));
        peer_listener.map(Some).map_err(|error| no_peer_port(address, error))
    }
}
