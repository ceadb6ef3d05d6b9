//! Derives the settings of each partition from the configuration, the data directory and the machine's capabilities.

use std::sync::{Arc, OnceLock};

use tidemill_cluster::ClusterView;
use tidemill_core::exit::Fatal;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::Token;
use tidemill_core::limits;
use tidemill_core::metrics::{Registry, SeriesLimit};
use tidemill_core::stages::StageHistograms;
use tidemill_core::time::Clock;
use tidemill_directory::DataDirectory;
use tidemill_engine::EngineConfig;
use tidemill_journal::{Identity, Options};
use tidemill_partition::snapshot::{CheckpointSettings, Helper, LoadAhead, SnapshotSettings};
use tidemill_partition::{
    ComparisonMetrics, ConsensusSettings, LagMetrics, PartitionSettings, QueryMetrics, RecordMetrics,
};
use tidemill_shard::disk_space::{DiskSampler, disk_bytes, journal_lacks_space};
use tidemill_shard::memory::{HOT_ROWS_DIVISOR_MIN, MemoryBudget};
use tidemill_shard::reconciler::ReplicaSpec;

use super::clustering::HUB_TENANT;
use super::machine::Machine;
use crate::config::Config;

/// The number of segments per partition that must fit on the disk for commands to be accepted: the one that is being
/// prepared, and the next one.
const SEGMENTS_RESERVED: u64 = 2;
/// Compiled processes and decisions may use the broker's memory divided by this. That should fit all models that
/// running instances need, but not every version that was ever deployed.
const COMPILED_MEMORY_DIVISOR: u64 = 4;

/// The inputs from which the settings of shards and partitions are derived.
pub(super) struct Plan {
    pub(super) config: Config,
    pub(super) directory: Arc<DataDirectory>,
    pub(super) machine: Arc<Machine>,
    pub(super) view: Arc<ClusterView>,
    pub(super) clock: Clock,
    /// When the process started, epoch ms.
    pub(super) started_ms: i64,
    pub(super) registry: Registry,
    /// Each one is started with its first shard.
    pub(super) helpers: Vec<OnceLock<Helper>>,
    pub(super) disk: Arc<DiskSampler>,
    pub(super) memory: Arc<MemoryBudget>,
    /// Job types with series of their own in the metrics.
    pub(super) job_types: SeriesLimit,
}

impl Plan {
    /// Two neighboring shards share a helper, and further ones if there are not enough.
    fn helper(&self, shard: usize) -> &OnceLock<Helper> {
        &self.helpers[shard / 2 % self.helpers.len()]
    }

    /// Starts the helper threads of a shard, unless they are running.
    pub(super) fn start_helper(&self, shard: usize) -> Result<(), Fatal> {
        if self.helper(shard).get().is_none() {
            let helper = Helper::start()?;
            self.helper(shard).get_or_init(|| helper);
        }
        Ok(())
    }

    /// The number of replicas on this broker. It is at least 1, because it is used as a divisor.
    fn held_count(&self) -> usize {
        self.view.map().held_count().max(1)
    }

    /// A replica's share of the broker's memory until the first measurement, in bytes.
    pub(super) fn state_bytes_max(&self) -> usize {
        self.memory_share(1)
    }

    /// A replica's share of the broker's memory divided by `divisor`, in bytes.
    fn memory_share(&self, divisor: u64) -> usize {
        let bytes = self.config.memory_bytes / divisor / self.held_count() as u64;
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    /// The free disk space that the journals of all replicas need, in bytes.
    pub(super) fn reserved_bytes(&self) -> u64 {
        SEGMENTS_RESERVED * segment_bytes_max(self) * self.held_count() as u64
    }

    pub(super) fn path(&self) -> &std::path::Path {
        self.directory.path()
    }
}

/// Completes the settings of a replica.
pub(super) fn settings(plan: &Plan, replica: ReplicaSpec) -> PartitionSettings {
    let ReplicaSpec { partition, tenant, engine, consensus, shard } = replica;
    let identity = plan.directory.identity();
    assert!(tenant != HUB_TENANT || !plan.directory.has_peers(), "the hub's tenant byte is reserved");
    let journal_identity = Identity { cluster: plan.view.cluster_id(), partition: partition.get() };
    let mut journal = Options::new(journal_identity, Token::new(tenant, 0));
    journal.method = plan.machine.method();
    journal.depth = plan.machine.calibration.depth;
    journal.overlap_bytes = plan.machine.calibration.overlap_bytes;
    journal.direct = plan.machine.calibration.direct;
    journal.segment_bytes_max = segment_bytes_max(plan);
    journal.flush = plan.config.may_lose.flush_policy();
    let named = plan.view.metric_labels(partition);
    let labels: Vec<(&str, &str)> = named.iter().map(|(name, value)| (*name, value.as_str())).collect();
    journal.lacks_space = journal_lacks_space(&plan.registry, partition);
    PartitionSettings {
        snapshots: SnapshotSettings {
            directory: plan.directory.partition_path(partition).join("snapshots"),
            identity: journal_identity,
            token_base: Token::new(tenant, 2 << Options::TOKEN_BITS),
            direct: plan.machine.calibration.direct,
            slice_bytes: tidemill_partition::snapshot::ROW_BYTES_DEFAULT,
            log_bytes: plan.config.settings.snapshot_log_bytes().0,
            retention_bytes: retention_bytes(plan),
            ahead: LoadAhead::default(),
            last_spill_file: Arc::default(),
            hot_bytes_max: plan.memory_share(HOT_ROWS_DIVISOR_MIN),
            checkpoints: CheckpointSettings {
                log_factor: plan.config.settings.checkpoint_log_factor(),
                ..CheckpointSettings::DEFAULT
            },
        },
        // During a shutdown, no further shard is started, and the replica is not opened.
        helper: plan.helper(shard).get().cloned().unwrap_or_else(Helper::inline),
        engine: EngineConfig {
            compiled_bytes_max: compiled_bytes_max(plan),
            global_listeners: plan.config.global_listeners.clone(),
            is_restored: identity.restored || engine.is_restored,
            restarted_ms: (!plan.directory.is_new()).then_some(plan.started_ms),
            nonce: super::bootstrap::random(),
            fatal_steps: tidemill_core::fatal_steps::repeated(
                &plan.path().join(tidemill_directory::FATAL_STEPS),
            ),
            checks_webhooks: plan.config.checks_webhooks,
            rejects_faults: true,
            ..engine
        },
        directory: plan.directory.partition_path(partition),
        journal,
        consensus: with_timeouts(plan, ConsensusSettings { seed: seed_of(plan, partition), ..consensus }),
        stages: StageHistograms::register(&plan.registry, &labels).timed_by(plan.clock.clone()),
        comparisons: ComparisonMetrics::register(&plan.registry, &labels),
        records: Some(RecordMetrics::register(&plan.registry, partition, &plan.job_types)),
        queries: QueryMetrics::register(&plan.registry, &labels),
        lag: LagMetrics::new(&plan.registry, &named),
        state_bytes_max: plan.state_bytes_max(),
    }
}

/// Sets the timeouts of a replica. A tick is half of the heartbeat interval, and an election starts at a random time
/// between half of the election timeout and all of it.
fn with_timeouts(plan: &Plan, own: ConsensusSettings) -> ConsensusSettings {
    let cluster = &plan.config.cluster;
    let tick_ns = cluster.heartbeat_ms * 1_000_000 / 2;
    let election_ticks = cluster.election_timeout_ms * 1_000_000 / 2 / tick_ns;
    ConsensusSettings { tick_ns, heartbeat_ticks: 2, election_ticks: election_ticks as u32, ..own }
}

fn seed_of(plan: &Plan, partition: PartitionId) -> u64 {
    let node_id = plan.directory.identity().node_id;
    plan.clock.wall().ms() as u64 ^ u64::from(partition.get()) << 48 ^ u64::from(node_id.get()) << 32
}

/// The maximum size of a journal segment. It is smaller on a small disk, to limit the space that is reserved.
fn segment_bytes_max(plan: &Plan) -> u64 {
    let share = disk_bytes(plan.directory.path()) / (plan.held_count() as u64) / 64;
    let power = share.max(1).ilog2();
    (1 << power).clamp(limits::SEGMENT_BYTES_MIN as u64, limits::SEGMENT_BYTES_MAX as u64)
}

/// The size of the log that a partition retains for record readers. By default, all partitions together retain at most
/// an eighth of the disk.
fn retention_bytes(plan: &Plan) -> u64 {
    let share = disk_bytes(plan.directory.path()) / 8 / plan.held_count() as u64;
    let usual = share.min(limits::LOG_RETENTION_BYTES_DEFAULT as u64);
    plan.config.settings.log_retention_bytes.map_or(usual, |size| size.0)
}

/// The size limit of a partition's cache of compiled processes and decisions, in bytes.
fn compiled_bytes_max(plan: &Plan) -> usize {
    plan.memory_share(COMPILED_MEMORY_DIVISOR).min(tidemill_engine::limits::COMPILED_BYTES)
}
