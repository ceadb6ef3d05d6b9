//! Loads the state of a broker's partitions on loader threads at startup. The shards then open them.
//!
//! ```text
//! small partitions ─▶ served before the endpoints open      large ones ─▶ served one by one, while others load
//! ```
//!
//! A broker with little data therefore serves all partitions from its first response on. One with millions of instances
//! responds as soon as the first partition is loaded, and reports the progress of the others.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::mpsc::channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidemill_admin::Records;
use tidemill_core::background::locked;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::shard::spawn_pinned;
use tidemill_core::signal;
use tidemill_core::time::Clock;
use tidemill_partition::PartitionSettings;
use tidemill_partition::snapshot::LoadAhead;
use tidemill_shard::OrderSender;
use tidemill_shard::{OpenedLog, ShardOrder};

use super::errors::{interrupted, no_thread};
use super::machine::Machine;
use super::sinks::LogConsumers;
use crate::config::core_count;

/// The endpoints do not wait for a partition with larger snapshots. Smaller ones load in a fraction of a second.
const SMALL_BYTES: u64 = 64 << 20;
/// The time between two checks for a stop signal while partitions load.
const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

struct Task {
    shard: usize,
    settings: PartitionSettings,
    is_small: bool,
}

/// A partition that is not served yet.
struct PendingPartition {
    partition: PartitionId,
    is_small: bool,
    ahead: LoadAhead,
}

#[derive(Default)]
struct Shared {
    pending: Mutex<Vec<PendingPartition>>,
    changed: Condvar,
}

/// The partitions that are not served yet. Clones share the state.
#[derive(Clone, Default)]
pub struct Loading(Arc<Shared>);

/// The shards that open partitions, and the consumers of their logs.
#[derive(Clone)]
pub(super) struct Receivers {
    pub(super) shards: Vec<OrderSender>,
    pub(super) records: Records,
    pub(super) consumers: LogConsumers,
}

/// The total size of the files in a directory; 0 if it does not exist.
fn directory_bytes(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|file| file.len()).sum()
}

impl Loading {
    /// Starts to open the partitions of each shard; small ones come first.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub(super) fn start(
        partitions: Vec<(usize, PartitionSettings)>,
        receivers: &Receivers,
        machine: &Arc<Machine>,
        clock: &Clock,
    ) -> Result<Self, Fatal> {
        let task = |(shard, settings): (usize, PartitionSettings)| {
            let is_small = directory_bytes(&settings.snapshots.directory) <= SMALL_BYTES;
            Task { shard, settings, is_small }
        };
        let mut tasks: Vec<Task> = partitions.into_iter().map(task).collect();
        tasks.sort_by_key(|task| (!task.is_small, task.settings.engine.partition_id));
        let pending = |task: &Task| PendingPartition {
            partition: task.settings.engine.partition_id,
            is_small: task.is_small,
            ahead: task.settings.snapshots.ahead.clone(),
        };
        let loading = Self::default();
        loading.pending().extend(tasks.iter().map(pending));
        let thread_count = core_count().min(tasks.len());
        let tasks = Arc::new(Mutex::new(VecDeque::from(tasks)));
        for number in 0..thread_count {
            let (loading, receivers) = (loading.clone(), receivers.clone());
            let (tasks, machine, clock) = (Arc::clone(&tasks), Arc::clone(machine), clock.clone());
            let work = move |_| loading.work(&tasks, &receivers, (&*machine, &clock));
            spawn_pinned(&format!("loader-{number}"), None, work)
                .map_err(|error| no_thread("loader", &error))?;
        }
        Ok(loading)
    }

    fn pending(&self) -> MutexGuard<'_, Vec<PendingPartition>> {
        locked(&self.0.pending)
    }

    fn work(
        &self,
        tasks: &Mutex<VecDeque<Task>>,
        receivers: &Receivers,
        (machine, clock): (&Machine, &Clock),
    ) -> Result<(), Fatal> {
        let next = || locked(tasks).pop_front();
        let io = machine.io.open_small().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
        let files = io.files();
        while let Some(Task { shard, settings, is_small }) = next() {
            let (id, started_ns) = (settings.engine.partition_id, clock.monotonic_ns());
            if !is_small {
                tracing::info!(partition = id.get(), "loading the partition's state, which may take a while");
            }
            settings.snapshots.load_ahead(&*files);
            let (done, opened) = channel();
            let sent = receivers.shards[shard].send(ShardOrder::Open(Box::new(settings), done));
            let Some(opened) = sent.ok().and_then(|()| opened.recv().ok()) else {
                // The broker is stopping.
                return Ok(());
            };
            let OpenedLog { journal, hold } = opened?;
            let journals = vec![(id, journal)];
            receivers.consumers.add(&journals);
            drop(hold);
            receivers.records.add(journals);
            if !is_small {
                tracing::info!(
                    partition = id.get(),
                    ms = (clock.monotonic_ns() - started_ns) / 1_000_000,
                    "partition loaded"
                );
            }
            self.pending().retain(|pending| pending.partition != id);
            self.0.changed.notify_all();
        }
        Ok(())
    }

    /// Waits until all small partitions are served.
    ///
    /// # Errors
    /// A stop signal was received.
    pub(super) fn wait_for_small(&self) -> Result<(), Fatal> {
        self.wait(|pending| pending.iter().all(|pending| !pending.is_small))
    }

    /// Waits until one of `held_count` partitions is served.
    ///
    /// # Errors
    /// A stop signal was received.
    pub(super) fn wait_for_first(&self, held_count: usize) -> Result<(), Fatal> {
        self.wait(|pending| pending.is_empty() || pending.len() < held_count)
    }

    /// A signal may interrupt the loading at any point, which is as safe as a crash.
    fn wait(&self, is_enough: impl Fn(&[PendingPartition]) -> bool) -> Result<(), Fatal> {
        let mut pending = self.pending();
        while !is_enough(&pending) {
            if signal::received().is_some() {
                return Err(interrupted());
            }
            let waited = self.0.changed.wait_timeout(pending, SIGNAL_POLL_INTERVAL);
            pending = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        Ok(())
    }

    /// The partitions that are not served yet, and how much of their snapshots is loaded, in percent.
    pub fn percents(&self) -> Vec<(PartitionId, u64)> {
        let mut percents: Vec<_> =
            self.pending().iter().map(|pending| (pending.partition, pending.ahead.percent())).collect();
        percents.sort_unstable();
        percents
    }
}
