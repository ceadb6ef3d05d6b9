//! Starts and stops the threads of a broker.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc;
use std::thread::JoinHandle;

use tidemill_admin::{ClusterRoutes, Records};
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, MetadataWriter};
use tidemill_connectors::Connectors;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{PartitionId, ShardId};
use tidemill_core::limits;
use tidemill_core::metrics::{Registry, SeriesLimit};
use tidemill_core::platform::allowed_cpus;
use tidemill_core::shard::{Shard, ShardConfig, ShardMetrics, StopHandle, spawn_pinned};
use tidemill_core::task::Task;
use tidemill_core::time::Clock;
use tidemill_directory::DataDirectory;
use tidemill_gateway::GatewayHandle;
use tidemill_net::ListenerThread;
use tidemill_partition::snapshot::Helper;
use tidemill_recovery::HistoryPeers;
use tidemill_recovery::coordinator::{HistoryBackup, Participant};
use tidemill_shard::OrderSender;
use tidemill_shard::disk_space::{DiskGauges, DiskSpace};
use tidemill_shard::memory::{MemoryBudget, MemoryWatch};
use tidemill_shard::reconciler::Reconciler;
use tidemill_shard::wiring::{GatewaySide, ShardSide, wire};
use tidemill_shard::{BrokerShard, Outbound, PartitionMetrics, ShardOrder};

use super::clustering::Clustering;
use super::errors::no_thread;
use super::loading::{Loading, Receivers};
use super::machine::{self, Machine};
use super::metric_names::ALIASES;
use super::plan::{Plan, settings};
use super::sinks::LogConsumers;
use super::supervisor::TurnCounters;
use super::topics::start_reconciler;
use super::{bootstrap, listeners};
use crate::config::{Config, core_count};

/// All threads of a broker.
pub struct Running {
    registry: Registry,
    shards: Vec<(StopHandle, JoinHandle<()>)>,
    /// `None` for a benchmark client.
    endpoints: Option<GatewayHandle>,
    connectors: Option<Connectors>,
    view: Arc<ClusterView>,
    /// The peer port, while it is open.
    peer_port: Option<ListenerThread>,
    /// The reconciler and the switch of the log archiver.
    tasks: Vec<Task>,
    consumers: LogConsumers,
}

/// The default is one shard per core. A shard without partitions is idle until topics are created.
pub(super) fn shard_count(config: &Config) -> usize {
    config.settings.shards.unwrap_or(core_count()).clamp(1, limits::SHARD_COUNT_MAX)
}

/// The components that the endpoints need.
pub(super) struct Wiring {
    /// The rings of each gateway thread.
    pub(super) gateways: Vec<GatewaySide>,
    pub(super) routes: ClusterRoutes,
    pub(super) clock: Clock,
    pub(super) registry: Registry,
    pub(super) records: Records,
    pub(super) consumers: LogConsumers,
    pub(super) rpc: Option<Arc<PeerRpc>>,
    pub(super) loading: Loading,
    pub(super) backup: Arc<Participant>,
    pub(super) documents: tidemill_recovery::documents::MaybeDocuments,
}

impl Running {
    pub(super) fn view(&self) -> &Arc<ClusterView> {
        &self.view
    }

    /// The shards' turn counters, for the watchdog.
    pub(super) fn turn_counters(&self) -> TurnCounters {
        let shards = (0..self.shards.len()).filter_map(ShardId::new);
        TurnCounters(shards.map(|shard| ShardMetrics::register(&self.registry, shard).turns).collect())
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
        let (shard_count, bootstrap) = (shard_count(config), bootstrap::examine(config, directory)?);
        let (clock, registry) = (Clock::system(), Registry::with_aliases(ALIASES));
        let (gateways, shard_sides) = wire(config.gateway_threads, shard_count)?;
        let mut clustering = Clustering::new(config, directory, &shard_sides, (&clock, &registry))?;
        let view = clustering.view.clone();
        let plan = Plan {
            config: config.clone(),
            directory: directory.clone(),
            machine: machine.clone(),
            view: view.clone(),
            clock: clock.clone(),
            registry: registry.clone(),
            shard_count,
            helper: Helper::start()?,
            memory: MemoryBudget::new(config.memory_bytes, shard_count, &registry),
            job_types: SeriesLimit::default(),
        };
        let (reconciler, replicas) = Reconciler::start(view.clone(), bootstrap);
        let partitions: Vec<_> = replicas.into_iter().map(|it| (it.shard, settings(&plan, it))).collect();
        let (mut shards, mut orders) = (Vec::new(), Vec::new());
        for (number, side) in shard_sides.into_iter().enumerate() {
            let waker = side.sleeper.waker();
            let (order, taken) = mpsc::channel();
            orders.push(OrderSender::new(order, waker));
            let own =
                partitions.iter().filter(|it| it.0 == number).map(|it| it.1.engine.partition_id).collect();
            shards.push(start_shard(&plan, number, side, &mut clustering, (own, taken))?);
        }
        let peers = HistoryPeers { view: view.clone(), rpc: clustering.rpc.clone() };
        let to_catalog = orders[view.map().shard_of(PartitionId::CATALOG)].clone();
        // The writer repeats a command that is lost.
        let submit = move |command| drop(to_catalog.send(ShardOrder::PutMetadata(command)));
        let metadata = MetadataWriter::new(view.clone(), submit.clone(), clock.clone());
        let (consumers, sink_tasks) =
            LogConsumers::start(config, directory, (peers, metadata), (&clock, &registry))?;
        let records = Records::new(Vec::new(), view.clone(), &registry);
        let receivers =
            Receivers { shards: orders.clone(), records: records.clone(), consumers: consumers.clone() };
        let loading = Loading::start(partitions, &receivers, machine, &clock)?;
        loading.wait_for_small()?;
        let (journals, documents) =
            (records.clone(), super::documents::start(config, directory, &view, (&clock, &registry))?);
        config.backup.iter().for_each(|store| store.start_probe());
        let backup = Participant::new(
            config.backup.clone(),
            orders,
            (directory.clone(), view.clone()),
            Box::new(move |partition| journals.journal(partition)),
            HistoryBackup::new(consumers.history.clone(), consumers.audit.clone(), view.level().clone()),
            documents.clone(),
            clock.clone(),
        );
        let backup = Arc::new(backup);
        let reconciler = start_reconciler(reconciler, plan, receivers)?;
        let peer_port = clustering.open_peer_port(config, directory.identity(), submit)?;
        let routes = ClusterRoutes::new(view.clone(), clustering.take_controls());
        let rpc = clustering.rpc.take();
        let parts =
            Wiring { gateways, routes, clock, registry, records, consumers, rpc, loading, backup, documents };
        let running = Self {
            registry: parts.registry.clone(),
            shards,
            endpoints: None,
            connectors: None,
            view,
            peer_port,
            tasks: [reconciler].into_iter().chain(sink_tasks).collect(),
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
        for (stop, _) in &self.shards {
            stop.stop();
        }
        for (_, thread) in self.shards {
            thread.join().map_err(|_| Fatal::new(ExitCode::Panic, "a shard thread panicked"))?;
        }
        self.tasks.into_iter().for_each(Task::stop);
        self.consumers.exporters.stop();
        Ok(())
    }
}

fn start_shard(
    plan: &Plan,
    number: usize,
    side: ShardSide,
    clustering: &mut Clustering,
    (partitions, orders): (Vec<PartitionId>, mpsc::Receiver<ShardOrder>),
) -> Result<(StopHandle, JoinHandle<()>), Fatal> {
    let id = ShardId::new(number).expect("the shard count is within its bound");
    let gateway_count = side.to_gateways.len();
    let outbound = Outbound::new(side.to_gateways, side.to_shards, clustering.view.clone());
    let (outbound, part) = match clustering.take_part(number) {
        Some((remote, part, requests)) => (outbound.with_remote(remote), Some((part, requests))),
        None => (outbound, None),
    };
    let disk_space = DiskSpace::new(plan.directory.path(), plan.reserved_bytes())
        .with_gauges(DiskGauges::register(&plan.registry));
    let memory = MemoryWatch::new(Arc::clone(&plan.memory), number);
    let workload = PartitionMetrics::new(&plan.registry, &plan.job_types);
    let mut config = ShardConfig::new(id, plan.clock.clone(), side.sleeper, side.consumers);
    config.metrics = ShardMetrics::register(&plan.registry, id);
    let stop = config.stop.clone();
    let machine = Arc::clone(&plan.machine);
    let cpus = allowed_cpus().unwrap_or_default();
    // Brokers on the same machine start at different cores, so that their first shards do not share one.
    let first = clustering.view.broker_id().index();
    // Development brokers often run side by side, and would all choose the same cores.
    let is_pinned = plan.shard_count <= cpus.len() && plan.config.settings.development.is_none();
    let cpu = is_pinned.then(|| cpus[(first + number) % cpus.len()]);
    let thread = spawn_pinned(&format!("shard-{number}"), cpu, move |pinned| {
        if let Err(error) = pinned {
            tracing::warn!(shard = number, "cannot pin the shard to a core: {error}");
        }
        let io = machine::open(&machine.io)?;
        let app = BrokerShard::new(Vec::new(), outbound, gateway_count, disk_space).awaiting(partitions);
        let app = app.with_orders(orders).with_workload(workload).with_memory(memory);
        let app = match part {
            Some((part, requests)) => app.with_cluster(part).with_requests(requests),
            None => app,
        };
        Shard::new(config, io, app).run().map(drop)
    });
    thread.map(|thread| (stop, thread)).map_err(|error| no_thread("shard", &error))
}
