//! Gauges for the contents and progress of partitions. They have Zeebe's names where those exist, so that its
//! dashboards work.
//!
//! Nothing is counted while commands are processed. Instead, the tables and indexes are sampled once per second.
//! Waiting jobs are counted in slices, so that a sample is quick even if there are millions of them.

use std::collections::{BTreeMap, HashMap};

use tidemill_core::ids::PartitionId;
use tidemill_core::limits::UNCOMMITTED_ENTRY_COUNT_MAX;
use tidemill_core::metrics::{Counter, Gauge, Registry, SeriesLimit};
use tidemill_engine::state::{JobRow, NumberRow, State};
use tidemill_engine::table::{Registry as _, text_hash_wide};
use tidemill_partition::Partition;
use tidemill_record::value::Value;

/// The time between two samples.
const INTERVAL_NS: u64 = 1_000_000_000;
/// The time between two samples while a count of waiting jobs is in progress.
const INTERVAL_COUNTING_NS: u64 = 25_000_000;
/// The most waiting jobs that one sample counts per partition. Only the ends of a run of one job type are read.
const JOBS_PER_SAMPLE_MAX: usize = 5_000;
/// The most process definitions whose instances one sample adds up.
const DEFINITIONS_PER_SAMPLE_MAX: usize = 5_000;

const COUNTERS: [(&str, &str); 4] = [
    ("zeebe_snapshot_count_total", "Snapshots taken by this replica since the broker started."),
    ("tidemill_checkpoints_total", "Checkpoints taken by this replica since the broker started."),
    (
        "tidemill_journal_writes_total",
        "Batches that this replica has written to its log since the broker started.",
    ),
    ("tidemill_journal_entry_bytes_total", "Size of the entries in those batches, without padding."),
];

/// Two of Zeebe's names end in `_total`, although their values also fall.
const GAUGES: [(&str, &str); 17] = [
    ("atomix_role", "Role of this broker in the partition: 3 for leader, 1 for follower, 0 for inactive."),
    ("zeebe_health", "1 if this replica of the partition is healthy, 0 otherwise."),
    ("atomix_partition_raft_commit_index", "Index of the last committed log entry."),
    ("atomix_partition_raft_append_index", "Index of the last appended log entry."),
    ("atomix_non_committed_entries", "Log entries that are not committed yet."),
    ("zeebe_log_appender_last_appended_position", "Position of the last record in the log."),
    ("zeebe_stream_processor_last_processed_position", "Position of the last record applied to the state."),
    ("zeebe_snapshot_size_bytes", "Size of the newest snapshot."),
    // Only the leader reports the remaining gauges, so that sums over brokers are correct.
    ("zeebe_backpressure_requests_limit", "Maximum number of uncommitted entries on the leader."),
    ("zeebe_backpressure_inflight_requests_count", "Uncommitted entries on the leader."),
    ("zeebe_pending_incidents_total", "Open incidents."),
    (
        "zeebe_banned_instances_total",
        "Process instances that were banned because of an internal error in the engine.",
    ),
    ("zeebe_buffered_messages_count", "Buffered messages waiting to be correlated."),
    ("tidemill_process_instances", "Running process instances, including those started by call activities."),
    ("tidemill_user_tasks", "Open user tasks."),
    ("tidemill_stuck_process_instances", "Process instances that nothing can wake, except for banned ones."),
    (
        "tidemill_start_rate_limit",
        "Process instances that an overloaded leader starts per second at most; 0 without a limit.",
    ),
];

/// Gauges of all partitions of a shard.
pub struct PartitionMetrics {
    registry: Registry,
    job_types: SeriesLimit,
    next_poll_ns: u64,
    partitions: BTreeMap<PartitionId, PartitionGauges>,
}

/// The gauges of one partition.
struct PartitionGauges {
    tables: Tables,
    gauges: [Gauge; GAUGES.len()],
    /// Each has the replica's count at the last sample.
    counters: [(Counter, u64); COUNTERS.len()],
    instances: Instances,
    jobs: WaitingJobs,
}

/// The memory usage of each table that is or was large.
#[derive(Default)]
struct Tables(BTreeMap<&'static str, Gauge>);

/// Adds up the running instances of all definitions, over several samples if there are many.
#[derive(Default)]
struct Instances {
    next_slot: u32,
    sum: i64,
    last_sum: i64,
}

/// Counts the jobs that are waiting for a worker, by the label of their type.
#[derive(Default)]
struct WaitingJobs {
    /// The index key at which the count resumes.
    next: Option<(u128, i64)>,
    counted: BTreeMap<Box<str>, Waiting>,
    series: HashMap<Box<str>, JobTypeGauges>,
}

#[derive(Clone, Copy)]
struct Waiting {
    count: i64,
    /// The jobs that are waiting for a limit or a pause. `count` does not include them.
    held: i64,
    /// The key of the oldest job.
    oldest: i64,
}

struct JobTypeGauges {
    count: Gauge,
    held: Gauge,
    seconds: Gauge,
    oldest: i64,
    /// When `oldest` was seen for the first time, monotonic ns.
    since_ns: u64,
    /// Whether the current round found jobs of this type.
    is_seen: bool,
}

impl PartitionMetrics {
    /// Registers the gauges in `registry` as partitions appear.
    pub fn new(registry: &Registry, job_types: &SeriesLimit) -> Self {
        let partitions = BTreeMap::new();
        Self { registry: registry.clone(), job_types: job_types.clone(), next_poll_ns: 0, partitions }
    }

    /// When the next sample is due, monotonic ns.
    pub fn next_poll_ns(&self) -> u64 {
        self.next_poll_ns
    }

    /// Samples the partitions if that is due.
    pub fn poll(&mut self, partitions: &mut [Partition], now_ns: u64) {
        if now_ns < self.next_poll_ns {
            return;
        }
        self.remove_moved(partitions);
        let mut is_counting = false;
        for partition in partitions {
            let id = partition.id();
            let registry = &self.registry;
            let series = self.partitions.entry(id).or_insert_with(|| PartitionGauges::register(registry, id));
            series.update(partition);
            series.tables.update(partition, registry);
            is_counting |= series.jobs.sample(partition, (registry, &self.job_types), now_ns);
        }
        self.next_poll_ns = now_ns + if is_counting { INTERVAL_COUNTING_NS } else { INTERVAL_NS };
    }

    /// Removes the gauges of partitions that have moved away.
    fn remove_moved(&mut self, partitions: &[Partition]) {
        let is_gone = |id: &PartitionId| partitions.iter().all(|partition| partition.id() != *id);
        for (id, series) in self.partitions.extract_if(.., |id, _| is_gone(id)) {
            let id = id.to_string();
            for (name, _) in GAUGES.into_iter().chain(COUNTERS) {
                self.registry.remove(name, &labels(name, &id));
            }
            for table in series.tables.0.keys() {
                self.registry.remove(TABLE_BYTES, &[("partition", &id), ("table", table)]);
            }
            for label in series.jobs.series.keys() {
                for name in [WAITING, HELD, WAITING_SECONDS] {
                    self.registry.remove(name, &[("partition", &id), ("type", label)]);
                }
            }
        }
    }
}

/// The labels of a gauge. Zeebe's dashboards select `atomix_role` by its partition group.
fn labels<'a>(name: &str, partition: &'a str) -> Vec<(&'static str, &'a str)> {
    let group = (name == "atomix_role").then_some(("partitionGroupName", "raft-partition"));
    [("partition", partition)].into_iter().chain(group).collect()
}

impl PartitionGauges {
    fn register(registry: &Registry, partition: PartitionId) -> Self {
        let partition = partition.to_string();
        let gauge = |(name, help): (&str, &str)| registry.gauge(name, help, &labels(name, &partition));
        Self {
            tables: Tables::default(),
            gauges: GAUGES.map(gauge),
            counters: COUNTERS
                .map(|(name, help)| (registry.counter(name, help, &labels(name, &partition)), 0)),
            instances: Instances::default(),
            jobs: WaitingJobs::default(),
        }
    }

    fn update(&mut self, partition: &Partition) {
        let (journal, snapshots, engine) =
            (partition.journal(), partition.snapshot_status(), partition.engine());
        let state = engine.state();
        let (leads, knows_leader) = (partition.is_serving(), partition.leadership().leader.is_some());
        let role = if leads { 3 } else { i64::from(knows_leader) };
        let is_healthy = partition.is_in_sync() && partition.differs_at().is_none() && knows_leader;
        let waiting = i64::from(partition.uncommitted_entry_count());
        let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let of_all = [
            role,
            i64::from(is_healthy),
            number(partition.committed_index()),
            number(journal.last_index().get()),
            waiting,
            journal.next_position().get() - 1,
            engine.next_position() - 1,
            number(snapshots.newest_bytes),
        ];
        let written = journal.status();
        let counts =
            [snapshots.taken_count, snapshots.checkpoint_count, written.block_count, written.stored_bytes];
        for ((counter, sampled), count) in self.counters.iter_mut().zip(counts) {
            // A replica that is opened again counts from zero.
            counter.add(count.checked_sub(std::mem::replace(sampled, count)).unwrap_or(count));
        }
        let of_leader = [
            UNCOMMITTED_ENTRY_COUNT_MAX as i64,
            waiting,
            state.incidents.len() as i64,
            state.banned.len() as i64,
            state.messages.len() as i64,
            self.instances.sample(state),
            state.user_tasks.len() as i64,
            state.repairable_stuck_count() as i64,
            partition.start_rate_limit().unwrap_or(0.0) as i64,
        ];
        let of_leader = of_leader.map(|value| if leads { value } else { 0 });
        for (gauge, value) in self.gauges.iter().zip(of_all.into_iter().chain(of_leader)) {
            gauge.set(value);
        }
    }
}

impl Tables {
    fn update(&mut self, partition: &Partition, registry: &Registry) {
        let state = partition.engine().state();
        for (id, name) in State::TABLES {
            let bytes = state.store(*id).expect("declared").memory().used;
            if bytes < REPORTED_TABLE_BYTES_MIN && !self.0.contains_key(name) {
                continue;
            }
            let gauge = self.0.entry(name).or_insert_with(|| {
                let partition = partition.id().to_string();
                let help = "Memory used by a state table. Reported once the table has reached one megabyte.";
                registry.gauge(TABLE_BYTES, help, &[("partition", &partition), ("table", name)])
            });
            gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        }
    }
}

impl Instances {
    /// Adds up the next slice of definitions, and returns the total of the last complete pass.
    fn sample(&mut self, state: &State) -> i64 {
        let mut rows = state.running.rows_from(self.next_slot);
        for (slot, _, row) in rows.by_ref().take(DEFINITIONS_PER_SAMPLE_MAX) {
            let row = NumberRow::take(row).expect("the engine wrote it");
            self.sum += row.number;
            self.next_slot = slot + 1;
        }
        if rows.next().is_none() {
            (self.last_sum, self.sum, self.next_slot) = (self.sum, 0, 0);
        }
        self.last_sum
    }
}

const TABLE_BYTES: &str = "tidemill_table_bytes";
/// Smaller tables are not reported.
const REPORTED_TABLE_BYTES_MIN: usize = 1 << 20;
const WAITING: &str = "tidemill_waiting_jobs";
const HELD: &str = "tidemill_held_jobs";
const WAITING_SECONDS: &str = "tidemill_waiting_jobs_seconds";

/// Splits a run of index keys where the job type changes.
fn by_type(mut run: &[(u128, i64)]) -> impl Iterator<Item = &[(u128, i64)]> {
    std::iter::from_fn(move || {
        let (first, last) = (run.first()?.0, run.last()?.0);
        let count = if first == last { run.len() } else { run.partition_point(|key| key.0 == first) };
        run.split_off(..count)
    })
}

impl WaitingJobs {
    /// Continues the count. Returns `true` if it is not finished.
    fn sample(&mut self, partition: &mut Partition, metrics: (&Registry, &SeriesLimit), now_ns: u64) -> bool {
        if !partition.is_serving() {
            (self.next, self.counted) = (None, BTreeMap::new());
            self.publish(partition.id(), metrics.0, now_ns);
            return false;
        }
        let state = partition.engine().state();
        let counted = self.count(state, |job_type| metrics.1.label(partition.id(), job_type).into());
        match counted {
            Ok(false) => {}
            Ok(true) => self.publish(partition.id(), metrics.0, now_ns),
            Err(job) => _ = partition.try_read_state(|state| state.jobs.contains(&job)),
        }
        counted != Ok(true)
    }

    /// Counts a slice. Returns `true` if it was the last one.
    ///
    /// # Errors
    /// The key of an evicted job that must be loaded first. The count resumes with that job.
    fn count(&mut self, state: &State, label: impl Fn(&str) -> Box<str>) -> Result<bool, i64> {
        let from = self.next.take().unwrap_or((0, i64::MIN));
        let mut current: Option<(u128, Box<str>)> = None;
        let runs = state.activatable.runs_from(from).flat_map(by_type);
        let mut left_count = JOBS_PER_SAMPLE_MAX;
        for run in runs {
            let (job_type, key) = run[0];
            let taken = run.len().min(left_count);
            let count = taken as i64;
            let label = match &current {
                Some((known, label)) if *known == job_type => label,
                _ => {
                    let Some(row) = state.jobs.get_hot(&key) else {
                        self.next = Some((job_type, key));
                        return Err(key);
                    };
                    let job = JobRow::take(row).expect("the engine wrote it").job;
                    &current.insert((job_type, label(job.job_type))).1
                }
            };
            match self.counted.get_mut(label) {
                Some(waiting) => {
                    (waiting.count, waiting.oldest) = (waiting.count + count, waiting.oldest.min(key));
                }
                None => drop(self.counted.insert(label.clone(), Waiting { count, held: 0, oldest: key })),
            }
            if let Some(next) = run.get(taken) {
                self.next = Some(*next);
                return Ok(false);
            }
            left_count -= taken;
        }
        for policy in state.all_job_policies() {
            let job_type = text_hash_wide(policy.job_type);
            let Some(gate) =
                state.job_gate_of(job_type).filter(|_| state.activatable_from(job_type, i64::MIN).is_some())
            else {
                continue;
            };
            if let Some(waiting) = self.counted.get_mut(&label(policy.job_type)) {
                let held = state.held_count(&gate, state.activatable_count(job_type)).min(waiting.count);
                // The oldest job may wait for the limit of its key, while workers take all others.
                let oldest = state
                    .first_job(&gate, job_type)
                    .filter(|_| held < waiting.count)
                    .map_or(i64::MIN, |(_, key)| key);
                *waiting = Waiting { count: waiting.count - held, held: waiting.held + held, oldest };
            }
        }
        Ok(true)
    }

    /// Publishes the counts, and starts a new round.
    fn publish(&mut self, partition: PartitionId, registry: &Registry, now_ns: u64) {
        for (label, waiting) in std::mem::take(&mut self.counted) {
            let series = self.series.entry(label).or_insert_with_key(|label| {
                let partition = partition.to_string();
                let gauge =
                    |name, help| registry.gauge(name, help, &[("partition", &partition), ("type", label)]);
                JobTypeGauges {
                    count: gauge(WAITING, "Jobs waiting for a worker."),
                    held: gauge(HELD, "Jobs waiting for a limit of their job policy, or for the end of its pause."),
                    seconds: gauge(
                        WAITING_SECONDS,
                        "How long the oldest job has been waiting for a worker, as observed by the current leader.",
                    ),
                    oldest: waiting.oldest,
                    since_ns: now_ns,
                    is_seen: true,
                }
            });
            if series.oldest != waiting.oldest || waiting.count == 0 {
                (series.oldest, series.since_ns) = (waiting.oldest, now_ns);
            }
            series.count.set(waiting.count);
            series.held.set(waiting.held);
            series.seconds.set(((now_ns - series.since_ns) / 1_000_000_000) as i64);
            // The gauges of types that this round did not find are reset below.
            series.is_seen = true;
        }
        for series in self.series.values_mut() {
            if !std::mem::take(&mut series.is_seen) {
                series.count.set(0);
                series.held.set(0);
                series.seconds.set(0);
                series.oldest = i64::MIN;
            }
        }
    }
}

#[cfg(test)]
mod tests;
