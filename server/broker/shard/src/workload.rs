//! Shows what partitions hold and how far they are: `/metrics` for operators, under the names that dashboards for Zeebe
//! read where there is one.
//!
//! Nothing is counted while commands are processed. A look once a second reads the tables and indexes as they are.
//! Waiting jobs are counted in slices, so that a look stays short where millions of them wait.

use std::collections::{BTreeMap, HashMap};

use tidemill_core::limits::UNCOMMITTED_ENTRY_COUNT_MAX;
use tidemill_core::metrics::{Gauge, Registry, SeriesLimit};
use tidemill_engine::state::{JobRow, NumberRow, State};
use tidemill_engine::table::{Registry as _, text_hash_wide};
use tidemill_partition::Partition;
use tidemill_record::value::Value;

/// Time between two looks, ns ...
const INTERVAL_NS: u64 = 1_000_000_000;
/// ... and while waiting jobs are being counted.
const INTERVAL_COUNTING_NS: u64 = 25_000_000;
/// Waiting jobs of a partition that are counted in one look. Of a run of one type only the ends are read.
const COUNTED_IN_LOOK_MAX: usize = 5_000;
/// Process definitions whose instances are added up in one look.
const DEFINITIONS_IN_LOOK_MAX: usize = 5_000;

const GAUGES: [(&str, &str); 19] = [
    ("atomix_role", "Role of this broker in the partition: 3 for leader, 1 for follower, 0 for inactive."),
    ("zeebe_health", "1 if this replica of the partition is healthy, 0 otherwise."),
    ("atomix_partition_raft_commit_index", "Index of the last committed log entry."),
    ("atomix_partition_raft_append_index", "Index of the last appended log entry."),
    ("atomix_non_committed_entries", "Log entries that are not committed yet."),
    ("zeebe_log_appender_last_appended_position", "Position of the last record in the log."),
    ("zeebe_stream_processor_last_processed_position", "Position of the last record applied to the state."),
    ("zeebe_snapshot_count_total", "Snapshots taken by this replica since the broker started."),
    ("zeebe_snapshot_size_bytes", "Size of the newest snapshot."),
    ("tidemill_checkpoints_total", "Checkpoints taken by this replica since the broker started."),
    // What follows only a leader shows, so that sums over brokers are right.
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
pub struct Workload {
    registry: Registry,
    job_types: SeriesLimit,
    next_look_ns: u64,
    partitions: BTreeMap<u32, Shown>,
}

/// What is shown of one partition.
struct Shown {
    tables: Tables,
    gauges: [Gauge; GAUGES.len()],
    instances: Instances,
    jobs: WaitingJobs,
}

/// Memory by table, of those that are or were large.
#[derive(Default)]
struct Tables(BTreeMap<&'static str, Gauge>);

/// Adds up the running instances of all definitions, over several looks where there are many.
#[derive(Default)]
struct Instances {
    next_slot: u32,
    sum: i64,
    last_sum: i64,
}

/// Jobs that wait for a worker, by the label of their type.
#[derive(Default)]
struct WaitingJobs {
    /// Where the count goes on.
    next: Option<(u128, i64)>,
    counted: BTreeMap<Box<str>, Waiting>,
    shown: HashMap<Box<str>, ShownType>,
}

#[derive(Clone, Copy)]
struct Waiting {
    count: i64,
    /// Those that wait for a limit or a pause. `count` does not include them.
    held: i64,
    /// Key of the oldest one.
    oldest: i64,
}

struct ShownType {
    count: Gauge,
    held: Gauge,
    seconds: Gauge,
    oldest: i64,
    /// When `oldest` was seen for the first time, monotonic ns.
    since_ns: u64,
    /// Whether there were any in this round.
    is_seen: bool,
}

impl Workload {
    /// Shows partitions in this registry.
    pub fn new(registry: &Registry, job_types: &SeriesLimit) -> Self {
        let partitions = BTreeMap::new();
        Self { registry: registry.clone(), job_types: job_types.clone(), next_look_ns: 0, partitions }
    }

    /// When the next look is due, monotonic ns.
    pub fn next_look_ns(&self) -> u64 {
        self.next_look_ns
    }

    /// Looks at the partitions when it is time.
    pub fn look(&mut self, partitions: &mut [Partition], now_ns: u64) {
        if now_ns < self.next_look_ns {
            return;
        }
        self.forget_others(partitions);
        let mut is_counting = false;
        for partition in partitions {
            let id = partition.id();
            let registry = &self.registry;
            let shown = self.partitions.entry(id).or_insert_with(|| Shown::register(registry, id));
            shown.show(partition);
            shown.tables.show(partition, registry);
            is_counting |= shown.jobs.look(partition, (registry, &self.job_types), now_ns);
        }
        self.next_look_ns = now_ns + if is_counting { INTERVAL_COUNTING_NS } else { INTERVAL_NS };
    }

    /// Takes back what was shown of partitions that have moved away.
    fn forget_others(&mut self, partitions: &[Partition]) {
        let is_gone = |id: &u32| partitions.iter().all(|partition| partition.id() != *id);
        for (id, shown) in self.partitions.extract_if(.., |id, _| is_gone(id)) {
            let id = id.to_string();
            for (name, _) in GAUGES {
                self.registry.remove(name, &labels(name, &id));
            }
            for table in shown.tables.0.keys() {
                self.registry.remove(TABLE_BYTES, &[("partition", &id), ("table", table)]);
            }
            for label in shown.jobs.shown.keys() {
                for name in [WAITING, HELD, WAITING_SECONDS] {
                    self.registry.remove(name, &[("partition", &id), ("type", label)]);
                }
            }
        }
    }
}

/// Dashboards ask for the group of a role.
fn labels<'a>(name: &str, partition: &'a str) -> Vec<(&'static str, &'a str)> {
    let group = (name == "atomix_role").then_some(("partitionGroupName", "raft-partition"));
    [("partition", partition)].into_iter().chain(group).collect()
}

impl Shown {
    fn register(registry: &Registry, partition: u32) -> Self {
        let partition = partition.to_string();
        let gauge = |(name, help): (&str, &str)| registry.gauge(name, help, &labels(name, &partition));
        Self {
            tables: Tables::default(),
            gauges: GAUGES.map(gauge),
            instances: Instances::default(),
            jobs: WaitingJobs::default(),
        }
    }

    fn show(&mut self, partition: &Partition) {
        let (journal, snapshots, engine) =
            (partition.journal(), partition.snapshot_status(), partition.engine());
        let state = engine.state();
        let (leads, knows_leader) = (partition.is_serving(), partition.leadership().leader.is_some());
        let role = if leads { 3 } else { i64::from(knows_leader) };
        let is_well = partition.is_in_sync() && partition.differs_at().is_none() && knows_leader;
        let waiting = i64::from(partition.waiting_entries());
        let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let of_all = [
            role,
            i64::from(is_well),
            number(partition.committed_index()),
            number(journal.last_index().get()),
            waiting,
            journal.next_position().get() - 1,
            engine.next_position() - 1,
            number(snapshots.taken_count),
            number(snapshots.newest_bytes),
            number(snapshots.checkpoint_count),
        ];
        let of_leader = [
            UNCOMMITTED_ENTRY_COUNT_MAX as i64,
            waiting,
            state.incidents.len() as i64,
            state.banned.len() as i64,
            state.messages.len() as i64,
            self.instances.look(state),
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
    fn show(&mut self, partition: &Partition, registry: &Registry) {
        let state = partition.engine().state();
        for (id, name) in State::TABLES {
            let bytes = state.store(*id).expect("declared").memory().used;
            if bytes < SHOWN_TABLE_BYTES && !self.0.contains_key(name) {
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
    /// The sum of the last time that all definitions were added up.
    fn look(&mut self, state: &State) -> i64 {
        let mut rows = state.running.rows_from(self.next_slot);
        for (slot, _, row) in rows.by_ref().take(DEFINITIONS_IN_LOOK_MAX) {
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
/// Smaller tables are not shown.
const SHOWN_TABLE_BYTES: usize = 1 << 20;
const WAITING: &str = "tidemill_waiting_jobs";
const HELD: &str = "tidemill_held_jobs";
const WAITING_SECONDS: &str = "tidemill_waiting_jobs_seconds";

/// Cuts a run of keys of jobs where their type changes.
fn by_type(mut run: &[(u128, i64)]) -> impl Iterator<Item = &[(u128, i64)]> {
    std::iter::from_fn(move || {
        let (first, last) = (run.first()?.0, run.last()?.0);
        let count = if first == last { run.len() } else { run.partition_point(|key| key.0 == first) };
        run.split_off(..count)
    })
}

impl WaitingJobs {
    /// Goes on counting; `true` when there is more.
    fn look(&mut self, partition: &mut Partition, place: (&Registry, &SeriesLimit), now_ns: u64) -> bool {
        if !partition.is_serving() {
            (self.next, self.counted) = (None, BTreeMap::new());
            self.publish(partition.id(), place.0, now_ns);
            return false;
        }
        let state = partition.engine().state();
        let counted = self.count(state, |job_type| place.1.label(partition.id(), job_type).into());
        match counted {
            Ok(false) => {}
            Ok(true) => self.publish(partition.id(), place.0, now_ns),
            Err(job) => _ = partition.look(|state| state.jobs.contains(&job)),
        }
        counted != Ok(true)
    }

    /// Counts a slice; `true` when it was the last one.
    ///
    /// # Errors
    /// This job has to be in memory first. The count goes on with it.
    fn count(&mut self, state: &State, label: impl Fn(&str) -> Box<str>) -> Result<bool, i64> {
        let from = self.next.take().unwrap_or((0, i64::MIN));
        let mut current: Option<(u128, Box<str>)> = None;
        let runs = state.activatable.runs_from(from).flat_map(by_type);
        let mut left_count = COUNTED_IN_LOOK_MAX;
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

    /// Shows what was counted, and begins anew.
    fn publish(&mut self, partition: u32, registry: &Registry, now_ns: u64) {
        for (label, waiting) in std::mem::take(&mut self.counted) {
            let shown = self.shown.entry(label).or_insert_with_key(|label| {
                let partition = partition.to_string();
                let gauge =
                    |name, help| registry.gauge(name, help, &[("partition", &partition), ("type", label)]);
                ShownType {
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
            if shown.oldest != waiting.oldest || waiting.count == 0 {
                (shown.oldest, shown.since_ns) = (waiting.oldest, now_ns);
            }
            shown.count.set(waiting.count);
            shown.held.set(waiting.held);
            shown.seconds.set(((now_ns - shown.since_ns) / 1_000_000_000) as i64);
            // Those that are not seen in the next round have none.
            shown.is_seen = true;
        }
        for shown in self.shown.values_mut() {
            if !std::mem::take(&mut shown.is_seen) {
                shown.count.set(0);
                shown.held.set(0);
                shown.seconds.set(0);
                shown.oldest = i64::MIN;
            }
        }
    }
}

#[cfg(test)]
mod tests;
