//! The parameters of a run: sizes, speeds and kinds of faults, chosen by the seed (swarm testing). Most runs have only
//! some kinds, because one fault can hide the effects of another.

use tidemill_core::io::DurableMethod;
use tidemill_core::io::sim::NetworkRates;
use tidemill_engine::WorkLimits;
use tidemill_partition::snapshot::CheckpointSettings;

use super::rng::Rng;
use super::sinks::SinkPace;

/// Nanoseconds of a second.
pub const SECOND_NS: u64 = 1_000_000_000;
/// Nanoseconds of a millisecond.
pub const MS_NS: u64 = 1_000_000;

/// Mean times between faults, ns; zero for never.
#[derive(Clone, Debug, Default)]
pub struct FaultTimes {
    /// Power losses, after which unflushed sectors may be missing.
    pub power_loss: u64,
    /// Kills of the process, which keep the page cache.
    pub kill: u64,
    /// Failing disk operations.
    pub io_error: u64,
    /// Periods with a full disk.
    pub disk_full: u64,
    /// Periods with a slow disk.
    pub slow_disk: u64,
    /// Jumps of the wall clock.
    pub clock_jump: u64,
    /// Stalls of a thread.
    pub stall: u64,
    /// Pauses of a process, as by a signal.
    pub pause: u64,
    /// Cut links between two machines, or between one and all others, in one or both directions.
    pub cut: u64,
    /// Resets of connections between two machines.
    pub reset: u64,
    /// Power losses of all machines.
    pub outage: u64,
    /// Requested transfers of leadership.
    pub transfer: u64,
    /// Replacements of a disk by an empty one.
    pub wipe: u64,
    /// Damaged log entries.
    pub log_damage: u64,
    /// Damaged snapshots.
    pub snapshot_damage: u64,
    /// Changes of a group: a voter becomes a learner and then a voter again.
    pub members: u64,
}

/// Weights of the clients' actions.
#[derive(Clone, Debug)]
pub struct Mix {
    pub create: u32,
    pub create_with_result: u32,
    pub work: u32,
    pub stream: u32,
    pub publish: u32,
    pub cancel: u32,
    pub query: u32,
    pub repair: u32,
    pub deploy: u32,
    /// Messages that never expire, and the instances that receive them.
    pub buffered_messages: u32,
    /// Job policies, idempotency keys, suspensions and migrations.
    pub policies: u32,
    /// Of a thousand jobs: those that fail, end with an error, or are abandoned.
    pub fail_permille: u32,
    pub throw_permille: u32,
    pub leave_permille: u32,
    /// Of a thousand calls: those that the client abandons.
    pub drop_permille: u32,
    /// Of a thousand completions: those whose processing fails.
    pub poison_permille: u32,
}

/// Acknowledged commands that paced clients aim at during the faults: slightly more than the thousand that a run needs
/// to count.
const PACE: u64 = 1_100;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// Number of machines, and of replicas of each partition.
    pub broker_count: usize,
    pub replication_factor: u32,
    /// Number of shards of each machine.
    pub shard_counts: Vec<usize>,
    /// Delays and fault rates of the network.
    pub network: NetworkRates,
    /// Delay between an event and the turn of its thread, ns.
    pub wake_ns: u64,
    pub partition_count: u32,
    pub client_count: usize,
    /// Mean time between two calls of a client, ns.
    pub think_ns: u64,
    /// Number of commands that clients aim at during the faults, by adapting their speed; 0 for no aim.
    pub pace: u64,
    /// Duration of the faults, ns.
    pub faults_ns: u64,
    pub method: DurableMethod,
    pub depth: usize,
    pub segment_bytes_min: u64,
    pub segment_bytes_max: u64,
    pub max_commands_in_batch: usize,
    pub work: WorkLimits,
    /// Length of log between snapshots, and length of the slices in which they are written.
    pub snapshot_log_bytes: u64,
    pub slice_bytes: usize,
    /// Length of the pieces in which snapshots are sent.
    pub piece_bytes: u64,
    /// Number of entries after which replicas compare their states.
    pub compare_every: u64,
    /// Minimum and maximum latency of a disk operation, ns.
    pub latency_ns: (u64, u64),
    /// Of a thousand frames between shards: those that are repeated, delayed, or lost.
    pub repeat_permille: u32,
    pub delay_permille: u32,
    pub loss_permille: u32,
    /// Of a thousand replicas that enter a new term, usually by voting: those that lose their power at once, and
    /// restart within milliseconds.
    pub new_term_crash_permille: u32,
    /// Of a thousand power losses and kills: those that also destroy the disk, if enough replicas remain.
    pub empty_disk_permille: u32,
    /// Of a thousand blocks of a log: those that are damaged at a time; 0 for a few.
    pub damaged_permille: u32,
    /// An intentional bug: acknowledged writes are flushed half a second later.
    pub flushes_late: bool,
    /// Whether every model is treated as large, so that work waits for its compilation.
    pub defers_compilation: bool,
    pub job_timeout_ms: u64,
    pub request_timeout_ms: u64,
    pub mix: Mix,
    pub faults: FaultTimes,
    /// Whether sinks follow all logs, and how.
    pub sinks: Option<SinkPace>,
    /// Whether the run makes and restores backups.
    pub has_backups: bool,
    /// Whether an operator changes the cluster and its topics.
    pub has_changes: bool,
    /// Number of machines that are switched off at first, in addition to `broker_count`.
    pub spare_count: usize,
    /// Variables beyond so many bytes leave memory.
    pub hot_bytes_max: usize,
    pub checkpoints: CheckpointSettings,
}

/// Checkpoints of states of any size.
const SMALL_CHECKPOINTS: CheckpointSettings =
    CheckpointSettings { log_factor: 0, copied_above: 0, file_bytes: 32 << 10 };

/// Default duration of the faults, seconds.
pub const FAULTS_SECONDS: u64 = 60;

/// Every third seed shrinks about half of the engine's limits.
fn work_limits(seed: u64) -> WorkLimits {
    let mut rng = Rng::new(seed, 75);
    let shrinks = rng.pick(&[true, false, false]);
    WorkLimits::DEFAULT
        .map(|default| if shrinks { rng.pick(&[1, 2, 3, default, default, default]) } else { default })
}

impl Swarm {
    /// The parameters for a seed, which also chooses the number of brokers unless `brokers` is given.
    pub fn of_seed(seed: u64, seconds: u64, brokers: Option<usize>) -> Self {
        let mut of_cluster = Rng::new(seed, 5);
        let drawn = of_cluster.pick(&[1, 1, 3, 3, 3, 3, 3, 5]);
        let broker_count = brokers.unwrap_or(drawn);
        let mut alone = Self::of_one(seed, seconds);
        alone.hot_bytes_max = Rng::new(seed, 9).pick(&[usize::MAX, usize::MAX, usize::MAX, 0, 8 << 10]);
        if Rng::new(seed, 10).permille(500) {
            let file_bytes = Rng::new(seed, 11).pick(&[0, 32 << 10, 1 << 20]);
            alone.checkpoints = CheckpointSettings { file_bytes, ..SMALL_CHECKPOINTS };
        }
        if broker_count == 1 { alone } else { alone.of_several(broker_count, &mut of_cluster) }
    }

    /// Takes many checkpoints, even in a short run.
    pub fn with_checkpoints(&mut self) {
        self.checkpoints = SMALL_CHECKPOINTS;
        self.snapshot_log_bytes = 4 << 10;
    }

    /// Spreads it over several machines.
    fn of_several(self, broker_count: usize, rng: &mut Rng) -> Self {
        let mut times = FaultTimes { io_error: self.faults.io_error * 2, ..self.faults.clone() };
        times.add_network(rng);
        let delays_ns = rng.pick(&[(50_000, 500_000), (50_000, 500_000), (1_000_000, 20_000_000)]);
        let mut rate = |from: &[u32]| rng.pick(from);
        let network = NetworkRates {
            delay_ns_min: delays_ns.0,
            delay_ns_max: delays_ns.1,
            reset: rate(&[0, 0, 100, 1_000]),
            corrupt: rate(&[0, 0, 100, 1_000]),
            clog: rate(&[0, 0, 1_000, 20_000]),
            clog_ns_max: 300 * MS_NS,
        };
        let shard_counts = (0..broker_count).map(|_| rng.pick(&[1, 1, 2, 3])).collect();
        Self {
            broker_count,
            replication_factor: if rng.permille(900) { 3.min(broker_count as u32) } else { 1 },
            partition_count: rng.pick(&[1, 2, 3]),
            think_ns: rng.pick(&[10, 20, 50, 100]) * MS_NS,
            shard_counts,
            network,
            wake_ns: rng.pick(&[50_000, 200_000, 400_000]),
            // Random runs of clusters take snapshots only together with losses.
            snapshot_log_bytes: u64::MAX / 2,
            faults: times,
            ..self
        }
    }

    fn of_one(seed: u64, seconds: u64) -> Self {
        let mut rng = Rng::new(seed, 1);
        let shard_count = rng.pick(&[1, 1, 2, 3, 4]);
        let partition_count = (shard_count as u32 * rng.pick(&[1, 1, 2])).min(6);
        let smallest = rng.pick(&[32u64, 64, 64, 256]) * 1024;
        Self {
            broker_count: 1,
            replication_factor: 1,
            shard_counts: vec![shard_count],
            network: NetworkRates::default(),
            wake_ns: 50_000,
            partition_count,
            client_count: rng.pick(&[3, 6, 8, 12]),
            think_ns: rng.pick(&[20, 100, 200, 200]) * MS_NS,
            pace: 0,
            faults_ns: seconds * SECOND_NS,
            method: rng.pick(&DurableMethod::ALL),
            depth: rng.pick(&[1, 1, 2, 4]),
            segment_bytes_min: smallest,
            segment_bytes_max: smallest * rng.pick(&[1, 2, 8]),
            snapshot_log_bytes: rng.pick(&[32u64 << 10, 128 << 10, 1 << 20, 1 << 40]),
            slice_bytes: rng.pick(&[1usize << 10, 16 << 10, 256 << 10]),
            piece_bytes: 256 << 10,
            compare_every: 1024,
            max_commands_in_batch: rng.pick(&[1, 2, 10, 100, 100]),
            work: work_limits(seed),
            latency_ns: rng.pick(&[(20_000, 200_000), (20_000, 200_000), (100_000, 5_000_000)]),
            repeat_permille: rng.pick(&[0, 50, 500]),
            delay_permille: rng.pick(&[0, 100, 500]),
            loss_permille: rng.pick(&[0, 0, 50, 300]),
            new_term_crash_permille: 0,
            empty_disk_permille: 0,
            damaged_permille: 0,
            flushes_late: false,
            defers_compilation: seed % 8 == 3,
            job_timeout_ms: rng.pick(&[500, 2_000, 10_000]),
            request_timeout_ms: rng.pick(&[1_000, 5_000, 15_000]),
            mix: Mix::of(&mut rng),
            faults: FaultTimes::of(&mut rng),
            sinks: None,
            has_backups: false,
            has_changes: false,
            spare_count: 0,
            hot_bytes_max: usize::MAX,
            checkpoints: CheckpointSettings::NONE,
        }
    }

    /// Whether variables leave memory.
    pub fn has_cold_rows(&self) -> bool {
        self.hot_bytes_max < usize::MAX
    }

    /// Adds faults that only clusters survive: snapshots are taken and sent, disks are wiped and damaged, groups
    /// change, and replicas lose their power directly after a vote.
    pub fn with_losses(mut self, seed: u64) -> Self {
        if self.broker_count == 1 {
            return self;
        }
        let mut rng = Rng::new(seed, 6);
        self.snapshot_log_bytes = rng.pick(&[32u64 << 10, 128 << 10, 256 << 10, 1 << 40]);
        self.piece_bytes = rng.pick(&[700, 4 << 10, 256 << 10]);
        self.compare_every = rng.pick(&[16, 128, 1024]);
        self.new_term_crash_permille = rng.pick(&[0, 0, 0, 100, 400]);
        if self.new_term_crash_permille > 0 {
            // There are hundreds of starts, and without snapshots each would replay the whole log.
            self.snapshot_log_bytes = self.snapshot_log_bytes.min(1 << 20);
        }
        let mut seconds = |from: &[u64]| rng.pick(from) * SECOND_NS;
        self.faults.wipe = seconds(&[0, 0, 2, 6]);
        self.faults.log_damage = seconds(&[0, 0, 1, 4]);
        self.faults.snapshot_damage = seconds(&[0, 0, 1, 4]);
        self.faults.members = seconds(&[0, 0, 1, 5]);
        self.with_heavy_losses(&mut Rng::new(seed, 8))
    }

    /// In a quarter of the runs, disks have far more damage than real ones.
    fn with_heavy_losses(mut self, rng: &mut Rng) -> Self {
        if !rng.permille(250) {
            return self;
        }
        let (loses_disks, is_damaged) = rng.pick(&[(true, false), (false, true), (true, true)]);
        if loses_disks {
            self.empty_disk_permille = 300;
            self.faults.kill = rng.pick(&[2, 5]) * SECOND_NS;
        }
        // A disk may be wiped only while no other one is damaged.
        (self.faults.log_damage, self.faults.snapshot_damage) = (0, 0);
        if is_damaged {
            self.damaged_permille = rng.pick(&[100, 300]);
            self.faults.log_damage = rng.pick(&[1, 4]) * SECOND_NS;
            self.faults.snapshot_damage = rng.pick(&[0, 4]) * SECOND_NS;
        }
        self
    }

    /// Lets clients use job policies and idempotency keys, if the plan has them.
    pub fn with_policies_of(mut self, plan: &crate::Plan) -> Self {
        if plan.has_policies() {
            (self.mix.policies, self.mix.deploy, self.mix.cancel) = (60, 1, 4);
            self.mix.buffered_messages = self.mix.buffered_messages.min(10);
            self.think_ns = self.think_ns.min(80 * MS_NS);
            // The rates are checked with the timestamps of records.
            self.faults.clock_jump = 0;
        }
        self
    }

    /// Lets clients keep a minimum rate, so that all runs do a comparable amount of work.
    pub fn paced(mut self) -> Self {
        self.pace = PACE;
        self.client_count = self.client_count.max(8);
        self
    }

    /// The same without faults.
    pub fn calm(mut self) -> Self {
        self.faults = FaultTimes::default();
        (self.repeat_permille, self.delay_permille, self.loss_permille) = (0, 0, 0);
        (self.new_term_crash_permille, self.empty_disk_permille) = (0, 0);
        self.network = NetworkRates::default();
        self
    }
}

impl Mix {
    fn of(rng: &mut Rng) -> Self {
        let mut some = |weights: &[u32]| rng.pick(weights);
        Self {
            create: some(&[20, 40, 60]),
            create_with_result: some(&[0, 5, 10]),
            work: some(&[60, 100]),
            stream: some(&[0, 0, 3, 10]),
            publish: some(&[10, 20]),
            cancel: some(&[0, 2, 8]),
            query: some(&[0, 5, 10]),
            repair: some(&[10, 20]),
            deploy: some(&[0, 0, 1]),
            buffered_messages: 0,
            policies: 0,
            fail_permille: some(&[0, 50, 200]),
            throw_permille: some(&[0, 100, 400]),
            leave_permille: some(&[0, 20, 100]),
            drop_permille: some(&[0, 20, 100]),
            poison_permille: some(&[0, 0, 0, 5]),
        }
    }
}

impl FaultTimes {
    fn of(rng: &mut Rng) -> Self {
        let mut seconds = |from: &[u64]| rng.pick(from) * SECOND_NS;
        Self {
            power_loss: seconds(&[0, 0, 5, 15, 30]),
            kill: seconds(&[0, 0, 5, 15, 30]),
            io_error: seconds(&[0, 0, 0, 10, 30]),
            disk_full: seconds(&[0, 0, 10, 20]),
            slow_disk: seconds(&[0, 0, 5, 20]),
            clock_jump: seconds(&[0, 0, 5, 20]),
            stall: seconds(&[0, 1, 5]),
            ..Self::default()
        }
    }

    fn add_network(&mut self, rng: &mut Rng) {
        let mut seconds = |from: &[u64]| rng.pick(from) * SECOND_NS;
        self.pause = seconds(&[0, 0, 4, 12]);
        self.cut = seconds(&[0, 0, 3, 8]);
        self.reset = seconds(&[0, 0, 2, 10]);
        self.outage = seconds(&[0, 0, 0, 15]);
        self.transfer = seconds(&[0, 0, 2, 6]);
    }
}
