//! Starts and stops the threads of a broker.

use std::net::SocketAddr;
use std::sync::Arc;

use tidemill_admin::{ClusterRoutes, ConfirmedTopology, Records};
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, MetadataWriter};
use tidemill_connectors::Connectors;
use tidemill_core::exit::Fatal;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Registry, SeriesLimit};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_directory::DataDirectory;
use tidemill_gateway::GatewayHandle;
use tidemill_identity::CertificateWatch;
use tidemill_net::ListenerThread;
use tidemill_recovery::HistoryPeers;
use tidemill_recovery::coordinator::{HistoryBackup, Participant};
use tidemill_shard::ShardOrder;
use tidemill_shard::disk_space::DiskSampler;
use tidemill_shard::memory::MemoryBudget;
use tidemill_shard::reconciler::Reconciler;
use tidemill_shard::wiring::{GatewaySide, wire};

use super::clustering::Clustering;
use super::errors::no_thread;
use super::loading::{Loading, Receivers};
use super::machine::Machine;
use super::metric_names::ALIASES;
use super::plan::{Plan, settings};
use super::shards::Shards;
use super::sinks::LogConsumers;
use super::topics::start_reconciler;
use super::{bootstrap, listeners, lost_files};
use crate::config::Config;

/// All threads of a broker.
pub struct Running {
    registry: Registry,
    shards: Arc<Shards>,
    /// `None` for a benchmark client.
    endpoints: Option<GatewayHandle>,
    connectors: Option<Connectors>,
    view: Arc<ClusterView>,
    topology: Arc<ConfirmedTopology>,
    /// The peer port, while it is open.
    peer_port: Option<ListenerThread>,
    /// The reconciler and other periodic work.
    tasks: Vec<Task>,
    consumers: LogConsumers,
}

/// The components that the endpoints need.
pub(super) struct Wiring {
    /// The rings of each gateway thread.
    pub(super) gateways: Vec<GatewaySide>,
    pub(super) routes: ClusterRoutes,
    pub(super) topology: Arc<ConfirmedTopology>,
    pub(super) clock: Clock,
    pub(super) registry: Registry,
    pub(super) records: Records,
    pub(super) consumers: LogConsumers,
    pub(super) rpc: Option<Arc<PeerRpc>>,
    pub(super) peer_certificate: Option<Arc<CertificateWatch>>,
    pub(super) loading: Loading,
    pub(super) backup: Arc<Participant>,
    pub(super) documents: tidemill_recovery::documents::MaybeDocuments,
}

impl Running {
    pub(super) fn view(&self) -> &Arc<ClusterView> {
        &self.view
    }

    pub(super) fn topology(&self) -> &ConfirmedTopology {
        &self.topology
    }

    /// The shards' turn counters, for the watchdog.
    pub(super) fn turn_counts(&self) -> Vec<u64> {
        self.shards.turn_counts()
    }

    /// The separate address of the REST API, if it has one.
    pub(super) fn rest_address(&self) -> Option<SocketAddr> {
        self.endpoints.as_ref().and_then(GatewayHandle::rest_address)
    }

    /// The start of the addresses of webhooks, if the broker receives them.
    pub fn webhook_url(&self) -> Option<String> {
        self.connectors.as_ref()?.webhook_url().map(str::to_owned)
    }

    /// Starts the broker. Returns when the endpoints are open and partitions are served. Large ones may still be
    /// loading.
    ///
    /// # Errors
    /// The broker cannot serve clients. The message includes the remedy.
    pub fn start(
        config: &Config,
        directory: &Arc<DataDirectory>,
        machine: &Arc<Machine>,
    ) -> Result<Self, Fatal> {
        let (mut running, wiring) = Self::start_without_endpoints(config, directory, machine)?;
        let (clock, loading) = (wiring.clock.clone(), wiring.loading.clone());
        bootstrap::wait_for_sole_member(directory, &running.view, &clock);
        let endpoints = listeners::open(config, (machine, directory), &running.view, wiring)?;
        running.connectors =
            super::connectors::start(config, &endpoints, &running.view, (&clock, &running.registry))?;
        running.endpoints = Some(endpoints);
        running.view.set_ready(true);
        loading.wait_for_first(running.view.map().held_count())?;
        Ok(running)
    }

    /// Starts everything except for the endpoints and the connectors.
    pub(super) fn start_without_endpoints(
        config: &Config,
        directory: &Arc<DataDirectory>,
        machine: &Arc<Machine>,
    ) -> Result<(Self, Wiring), Fatal> {
        let (shard_count, bootstrap) =
            (super::shards::count_max(config), bootstrap::examine(config, directory)?);
        let (clock, registry) = (Clock::system(), Registry::with_aliases(ALIASES));
        let (gateways, shard_sides) = wire(config.gateway_threads, shard_count, config.memory_bytes)?;
        let mut clustering = Clustering::new(config, directory, &shard_sides, (&clock, &registry))?;
        let view = clustering.view.clone();
        let plan = Plan {
            config: config.clone(),
            directory: directory.clone(),
            machine: machine.clone(),
            view: view.clone(),
            clock: clock.clone(),
            started_ms: clock.wall().ms(),
            registry: registry.clone(),
            helpers: vec![Default::default(); config.host.helper_threads()],
            disk: DiskSampler::new(directory.path()),
            memory: MemoryBudget::new(config.memory_bytes, shard_count, &registry),
            job_types: SeriesLimit::default(),
        };
        let (reconciler, replicas) = Reconciler::start(view.clone(), bootstrap);
        let documents = super::documents::start(config, directory, &view, (&clock, &registry))?;
        let shards = Shards::new(shard_sides, &mut clustering);
        shards.start_needed(&plan, &Vec::from_iter(replicas.iter().map(|it| it.partition)))?;
        let (orders, monitors) = (shards.orders.clone(), start_monitors(&plan)?);
        let partitions: Vec<_> = replicas.into_iter().map(|it| (it.shard, settings(&plan, it))).collect();
        let peers = HistoryPeers { view: view.clone(), rpc: clustering.rpc.clone() };
        let to_catalog = orders[view.map().shard_of(PartitionId::CATALOG)].clone();
        // The writer repeats a command that is lost.
        let submit = move |command| drop(to_catalog.send(ShardOrder::PutMetadata(command)));
        let metadata = MetadataWriter::new(view.clone(), submit.clone(), clock.clone());
        let (consumers, sink_tasks) =
            LogConsumers::start(config, (directory, &documents), (peers, metadata), (&clock, &registry))?;
        let records = Records::new(Vec::new(), view.clone(), &registry);
        let receivers =
            Receivers { shards: orders.clone(), records: records.clone(), consumers: consumers.clone() };
        let loading = Loading::start(partitions, &receivers, machine, &clock)?;
        loading.wait_for_small()?;
        let journals = records.clone();
        config.backup.iter().for_each(|store| store.start_probe());
        let topology =
            ConfirmedTopology::start(view.clone(), clustering.rpc.clone(), orders.clone(), clock.clone());
        let topology = Arc::new(topology.map_err(|error| no_thread("confirmation", &error))?);
        let backup = Participant::new(
            config.backup.clone(),
            orders,
            (directory.clone(), view.clone()),
            Box::new(move |partition| journals.journal(partition)),
            HistoryBackup::new(consumers.history.clone(), consumers.audit.clone()),
            documents.clone(),
            clock.clone(),
        );
        let backup = Arc::new(backup);
        let reconciler = start_reconciler(reconciler, plan, receivers, shards.clone())?;
        let peer_port = clustering.open_peer_port(config, directory.identity(), submit)?;
        let routes = ClusterRoutes::new(view.clone(), clustering.take_controls());
        let (rpc, peer_certificate) = (clustering.rpc.take(), clustering.certificate.take());
        let files = lost_files::start(directory.clone(), view.clone(), records.clone(), shards.clone())?;
        let factor = super::joining::adopt_factor(config, directory, &view)?;
        let parts = Wiring {
            gateways,
            routes,
            topology: topology.clone(),
            clock,
            registry,
            records,
            consumers,
            rpc,
            peer_certificate,
            loading,
            backup,
            documents,
        };
        let running = Self {
            registry: parts.registry.clone(),
            shards,
            endpoints: None,
            connectors: None,
            view,
            topology,
            peer_port,
            tasks: [reconciler, files].into_iter().chain(factor).chain(sink_tasks).chain(monitors).collect(),
            consumers: parts.consumers.clone(),
        };
        Ok((running, parts))
    }

    /// Shuts down gracefully. The endpoints stop first, so that no new work arrives. The shards stop when they have
    /// flushed their logs and sent all responses.
    ///
    /// # Errors
    /// A shard thread panicked.
    pub fn stop(self) -> Result<(), Fatal> {
        self.view.set_ready(false);
        if let Some(connectors) = self.connectors {
            connectors.stop();
        }
        self.view.catalog().close();
        if let Some(Err(error)) = self.endpoints.map(GatewayHandle::shutdown) {
            tracing::warn!("the client endpoints did not shut down cleanly: {error}");
        }
        if let Some(audit) = &self.consumers.audit {
            audit.local.flush();
        }
        drop(self.peer_port);
        self.shards.stop()?;
        self.tasks.into_iter().for_each(Task::stop);
        self.consumers.exporters.stop();
        Ok(())
    }
}

/// Starts the tasks that make blocking system calls for the shards.
fn start_monitors(plan: &Plan) -> Result<[Task; 3], Fatal> {
    let (disk, memory) = (plan.disk.clone(), plan.memory.clone());
    let mut purge_deleted = super::topics::purge_deleted(plan);
    Ok([
        super::steady_time::start(plan.path(), plan.clock.clone())?,
        Task::start("disk-space", move || {
            purge_deleted();
            Next::After(disk.sample())
        })
        .map_err(|error| no_thread("disk-space", &error))?,
        Task::start("allocator", move || Next::After(memory.trim_allocator()))
            .map_err(|error| no_thread("allocator", &error))?,
    ])
}
