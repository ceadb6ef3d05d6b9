//! A simulated machine. Its disk outlives its processes, and at most one process runs at a time, with the product's
//! shards, partitions and gateway logic.

mod environment;
mod process;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;

use tidemill_cluster::ClusterView;
use tidemill_core::exit::Fatal;
use tidemill_core::ids::{PartitionId, ShardId};
use tidemill_core::io::Token;
use tidemill_core::io::sim::{SimDisk, SimTime};
use tidemill_core::limits;
use tidemill_core::metrics::Registry;
use tidemill_core::shard::{Shard, ShardConfig};
use tidemill_core::stages::StageHistograms;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_core::wake::waker_for_io;
use tidemill_dispatch::ShardLink;
use tidemill_dispatch::simulated::{SimulatedConfig, SimulatedGateway};
use tidemill_engine::EngineConfig;
use tidemill_journal::{FlushPolicy, Identity, Options};
use tidemill_net::gossip::Member;

use super::shard_mailbox::ShardMailbox;
use super::sinks::SinkFolder;
use super::site::{CLUSTER_ID, DEFAULT_CLUSTER_ID, Site, address};
use super::swarm::{MS_NS, Swarm};
pub use process::{Process, ShardRun};
use tidemill_partition::snapshot::{Helper, LoadAhead, SnapshotSettings};
use tidemill_partition::{ComparisonMetrics, LagMetrics, PartitionSettings, QueryMetrics, StoppedReplica};
use tidemill_shard::disk_space::DiskSpace;
use tidemill_shard::reconciler::{Bootstrap, Reconciler, ReplicaSpec, obsolete_partitions};
use tidemill_shard::wiring::wire_to;
use tidemill_shard::{BrokerShard, Outbound};

/// A variable with this name makes processing fail.
pub const POISON: &str = "poison_pill";

/// Tokens of snapshot operations, distinct from those of the journal and the hard state file.
const SNAPSHOT_TOKENS: u64 = 2 << Options::TOKEN_BITS;

/// A machine.
pub struct Host {
    /// Network address and cluster membership.
    pub site: Site,
    /// Its disk.
    pub disk: SimDisk,
    /// The running process.
    pub process: Option<Process>,
    /// The operator has switched it off, so no process starts.
    pub is_off: bool,
    /// Its log has entries that are going to be discarded, so the oracle and the clients ignore it.
    pub is_unobserved: bool,
    /// Other brokers that are stored for the next process.
    pub known: Vec<Member>,
    /// Number of processes so far.
    start_count: u64,
    /// When the next process starts.
    pub restart_ns: u64,
    /// Error of the wall clock, ms.
    pub wall_off_ms: i64,
    /// A disk error was injected, which may end the process.
    pub has_injected_io_error: bool,
    /// The disk was replaced, or everything on it was unusable, and not all replicas have rejoined their groups.
    pub is_wiped: bool,
    /// Value of `start_count` at that time.
    wiped_at: u64,
    /// The disk has a quota now.
    pub is_full: bool,
    /// End of a slow period, ns.
    pub slow_until_ns: u64,
    /// End of a period with a full disk, ns.
    pub full_until_ns: u64,
    /// What sinks keep on the disk.
    pub sinks: Option<SinkFolder>,
}

impl Host {
    /// A machine with an empty disk.
    pub fn new(seed: u64, swarm: &Swarm, time: SimTime, site: Site) -> Self {
        let disk = SimDisk::with_time(seed, time);
        disk.set_latency_ns(swarm.latency_ns.0, swarm.latency_ns.1);
        Self {
            is_off: site.number >= swarm.broker_count,
            site,
            disk,
            process: None,
            is_unobserved: false,
            known: Vec::new(),
            start_count: 0,
            restart_ns: 0,
            wall_off_ms: 0,
            has_injected_io_error: false,
            is_wiped: false,
            wiped_at: 0,
            is_full: false,
            slow_until_ns: 0,
            full_until_ns: 0,
            sinks: swarm.sinks.as_ref().map(|_| SinkFolder::new()),
        }
    }

    /// Free space below which commands are refused, bytes.
    pub fn reserved_bytes(swarm: &Swarm) -> u64 {
        2 * swarm.segment_bytes_max * u64::from(swarm.partition_count)
    }

    /// Marks the disk as lost: the next process finds nothing that it can use.
    pub fn lose_all(&mut self) {
        (self.is_wiped, self.wiped_at) = (true, self.start_count);
    }

    /// Whether the current process started after the loss. A process that was already running has its state in memory.
    pub fn began_wiped(&self) -> bool {
        self.is_wiped && self.start_count > self.wiped_at
    }

    /// Gives access to the files of a replica while no process runs.
    pub fn with_replica<T>(
        &self,
        partition: PartitionId,
        access: impl FnOnce(&StoppedReplica<'_>) -> T,
    ) -> T {
        access(&StoppedReplica {
            files: self.disk.files(),
            directory: &directory_of(partition),
            identity: Identity { cluster: self.site.cluster_id, partition: partition.get() },
            initial_members: Bootstrap::default().consensus(&self.site.view(), partition).initial_members,
            committed_term: 0,
        })
    }

    /// Starts a process.
    ///
    /// # Errors
    /// The reason why the process cannot start.
    pub fn boot(&mut self, swarm: &Swarm, now_ns: u64, wall_ms: i64) -> Result<(), Fatal> {
        assert!(self.process.is_none(), "a machine runs one broker");
        self.start_count += 1;
        let seed = now_ns ^ self.start_count << 20 ^ (self.site.number as u64) << 56;
        let (clock, time) = Clock::simulated(Timestamp(wall_ms));
        let (gateway_sides, mut shard_sides) =
            wire_to(vec![waker_for_io().0], self.site.shard_count, u64::MAX);
        let mailbox = ShardMailbox::between(&mut shard_sides);
        let (mut membership, mut parts) = (None, Vec::new().into_iter());
        let view = self.site.view();
        obsolete_partitions(view.map()).into_iter().for_each(|it| remove_replica(&self.disk, it));
        let paths = self.disk.paths();
        let has_files =
            |partition: &PartitionId| paths.iter().any(|path| path.starts_with(directory_of(*partition)));
        let bootstrap = Bootstrap {
            record: self.site.bootstrap.clone(),
            is_unregistered: false,
            joined: self.site.joined,
            restored: false,
            awaits_order: false,
            existing: view.map().partitions().filter(has_files).collect(),
            has_peers: self.site.has_peers,
            default_id: DEFAULT_CLUSTER_ID,
        };
        let (reconciler, mut replicas) = Reconciler::start(view.clone(), bootstrap);
        if self.site.has_peers {
            let (joined, all) = self.site.join(view.clone(), &self.disk, self.known.clone(), &clock, seed);
            (membership, parts) = (Some(joined), all.into_iter());
        }
        let mut shards = Vec::new();
        for (number, side) in shard_sides.into_iter().enumerate() {
            let io = match &membership {
                Some(_) => {
                    self.disk.io_on(&self.site.network, address(self.site.number).ip(), limits::IO_DEPTH)
                }
                None => self.disk.io(limits::IO_DEPTH),
            };
            let due = io.due_time();
            let disk = self.disk.clone();
            let space = DiskSpace::of(Self::reserved_bytes(swarm), Box::new(move || disk.free_bytes()));
            let outbound = Outbound::new(side.to_gateways, side.to_shards, view.clone());
            let own = replicas.extract_if(.., |replica| replica.shard == number);
            let settings = own.map(|replica| partition_settings(swarm, &self.site, replica, seed)).collect();
            let app = match parts.next() {
                None => BrokerShard::new(settings, outbound, 1, space),
                Some((remote, part, changes)) => {
                    BrokerShard::new(settings, outbound.with_remote(remote), 1, space)
                        .with_cluster(part)
                        .with_requests(changes)
                }
            };
            let (orders, received) = channel();
            let app = app.with_orders(received);
            let id = ShardId::new(number).expect("few shards");
            let mut config = ShardConfig::new(id, clock.clone(), side.sleeper, side.consumers);
            config.budget.frame_count_max = limits::TURN_FRAME_COUNT_MAX;
            let shard = Shard::new(config, Box::new(io), app);
            shards.push(ShardRun {
                shard,
                orders,
                due,
                followers: BTreeMap::new(),
                next_ns: now_ns,
                stalled_until_ns: 0,
            });
        }
        for run in &mut shards {
            run.shard.start()?;
        }
        if let Some(membership) = &mut membership {
            membership.peer_listener.next_ns = now_ns;
        }
        let mut sinks = Vec::new();
        if let (Some(folder), Some(pace)) = (&self.sinks, &swarm.sinks) {
            let partitions = shards.iter().flat_map(|run| run.shard.app().partitions());
            let logs = partitions.map(|partition| (partition.id(), partition.journal().handle()));
            sinks = folder.follow(pace, logs, (&self.disk, &clock, &view), now_ns);
        }
        let gateway =
            SimulatedGateway::new(&gateway_config(swarm, &view, wall_ms), links(gateway_sides, &self.site));
        self.process = Some(Process {
            view,
            reconciler,
            reconciler_ns: now_ns,
            seed,
            archivers: Vec::new(),
            shards,
            gateway,
            gateway_ns: now_ns,
            gateway_stalled_ns: 0,
            mailbox,
            mailbox_ns: now_ns,
            membership,
            sinks,
            paused_until_ns: 0,
            time,
            clock,
            born_ns: now_ns,
        });
        Ok(())
    }
}

fn gateway_config(swarm: &Swarm, view: &ClusterView, wall_ms: i64) -> SimulatedConfig {
    SimulatedConfig {
        thread: 0,
        topics: view.topic_directory().clone(),
        request_timeout_ms: swarm.request_timeout_ms,
        long_poll_ms: limits::PARKED_POLL_MS_DEFAULT,
        started_ms: wall_ms as u64,
    }
}

fn links(mut sides: Vec<tidemill_shard::wiring::GatewaySide>, site: &Site) -> Vec<ShardLink> {
    let side = sides.pop().expect("one gateway thread");
    let map = site.map();
    let ends = side.producers.into_iter().zip(side.consumers).enumerate();
    let link = |(shard, (producer, consumer))| ShardLink {
        producer,
        consumer,
        partitions: PartitionId::up_to(site.distribution.partition_count())
            .filter(|it| map.shard_of(*it) == shard)
            .collect(),
    };
    ends.map(link).collect()
}

fn partition_settings(swarm: &Swarm, site: &Site, replica: ReplicaSpec, seed: u64) -> PartitionSettings {
    let ReplicaSpec { partition, tenant, engine, mut consensus, .. } = replica;
    let identity = Identity { cluster: site.cluster_id, partition: partition.get() };
    let mut journal = Options::new(identity, Token::new(tenant, 0));
    journal.method = swarm.method;
    journal.depth = swarm.depth;
    if swarm.flushes_late {
        journal.flush = FlushPolicy::DelayedLosesUpTo { bytes: 1 << 20, time_ns: 500 * MS_NS };
    }
    journal.segment_bytes_min = swarm.segment_bytes_min;
    journal.segment_bytes_max = swarm.segment_bytes_max;
    consensus.seed = seed ^ u64::from(partition.get()) << 48 ^ u64::from(site.broker_id().node()) << 32;
    if swarm.has_changes {
        // As with `--heartbeat-ms 125`. Most events of a run are heartbeats.
        (consensus.tick_ns, consensus.election_ticks) = (125 * MS_NS / 2, 4);
    }
    consensus.snapshot_chunk_bytes = swarm.piece_bytes;
    consensus.compare_every = swarm.compare_every;
    let snapshots = SnapshotSettings {
        directory: directory_of(partition).join("snapshots"),
        identity,
        token_base: Token::new(tenant, SNAPSHOT_TOKENS),
        direct: true,
        slice_bytes: swarm.slice_bytes,
        log_bytes: swarm.snapshot_log_bytes,
        retention_bytes: 0,
        ahead: LoadAhead::default(),
        last_spill_file: std::sync::Arc::default(),
        hot_bytes_max: swarm.hot_bytes_max,
        checkpoints: swarm.checkpoints,
    };
    PartitionSettings {
        engine: EngineConfig {
            max_commands_in_batch: swarm.max_commands_in_batch,
            work: swarm.work,
            is_restored: site.cluster_id != CLUSTER_ID,
            inline_model_bytes_max: if swarm.defers_compilation { 0 } else { engine.inline_model_bytes_max },
            failing_on: Some(POISON.as_bytes()),
            #[cfg(feature = "sabotage")]
            skips_rivals: tidemill_partition::is_removed("skip-rivals"),
            #[cfg(feature = "sabotage")]
            repeats: tidemill_partition::sabotage::is_injected(
                tidemill_partition::sabotage::InjectedFault::ApplyTwice,
            ),
            ..engine
        },
        directory: directory_of(partition),
        journal,
        consensus,
        stages: StageHistograms::register(&Registry::default(), &[]),
        comparisons: ComparisonMetrics::register(&Registry::default(), &[]),
        records: None,
        queries: QueryMetrics::register(&Registry::default(), &[]),
        lag: LagMetrics::new(&Registry::default(), &[]),
        state_bytes_max: 1 << 30,
        snapshots,
        helper: Helper::inline(),
    }
}

/// Deletes the files of a replica. As in a broker, the deletion is not flushed, so a power loss can bring some back.
fn remove_replica(disk: &SimDisk, partition: PartitionId) {
    let (files, directory) = (disk.files(), directory_of(partition));
    for path in disk.paths().iter().filter(|path| path.starts_with(&directory)) {
        // A failed disk ends the process.
        let _ = files.unlink(path);
    }
}

/// Directory of a partition.
pub fn directory_of(partition: PartitionId) -> PathBuf {
    Path::new("/data/partitions").join(partition.to_string())
}
