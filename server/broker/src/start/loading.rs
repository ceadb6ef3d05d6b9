//! Loads the states of a broker's partitions when it starts, on threads of their own. Their shards open them then.
//!
//! ```text
//! small ones ─▶ all served before the endpoints open      large ones ─▶ served one by one, while others load
//! ```
//!
//! A broker with little to load thus serves everything from its first answer on. One with millions of instances answers
//! as soon as the first partition is there, and tells how far the others are.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::mpsc::channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidemill_admin::Records;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::shard::spawn_pinned;
use tidemill_core::signal;
use tidemill_core::time::Clock;
use tidemill_partition::PartitionSettings;
use tidemill_partition::snapshot::LoadAhead;
use tidemill_shard::OrderSender;
use tidemill_shard::{OpenedLog, ShardOrder};

use super::errors::{interrupted, no_thread};
use super::machine::Machine;
use super::sinks::Following;
use crate::config::core_count;

/// A partition with larger snapshots is served later than the endpoints open. Less is loaded in a fraction of a second.
const SMALL_BYTES: u64 = 64 << 20;
/// Time between two looks for a signal while partitions load.
const SIGNAL_LOOK: Duration = Duration::from_millis(50);

/// A partition to be opened.
struct Task {
    shard: usize,
    settings: PartitionSettings,
    is_small: bool,
}

/// A partition that is not served yet.
struct Absent {
    partition: u32,
    is_small: bool,
    ahead: LoadAhead,
}

#[derive(Default)]
struct Shared {
    absent: Mutex<Vec<Absent>>,
    changed: Condvar,
}

/// The partitions that are not served yet. Clones know the same.
#[derive(Clone, Default)]
pub struct Loading(Arc<Shared>);

/// What opened partitions are handed to.
#[derive(Clone)]
pub(super) struct Receivers {
    pub(super) shards: Vec<OrderSender>,
    pub(super) records: Records,
    pub(super) following: Following,
}

/// Bytes of the files in a directory; 0 without one.
fn directory_bytes(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|file| file.len()).sum()
}

impl Loading {
    /// Starts to open the partitions of each shard; small ones come first.
    ///
    /// # Errors
    /// The system gives no thread.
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
        let absent = |task: &Task| Absent {
            partition: task.settings.engine.partition_id,
            is_small: task.is_small,
            ahead: task.settings.snapshots.ahead.clone(),
        };
        let loading = Self::default();
        loading.absent().extend(tasks.iter().map(absent));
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

    fn absent(&self) -> MutexGuard<'_, Vec<Absent>> {
        self.0.absent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn work(
        &self,
        tasks: &Mutex<VecDeque<Task>>,
        receivers: &Receivers,
        (machine, clock): (&Machine, &Clock),
    ) -> Result<(), Fatal> {
        let next = || tasks.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        let io = machine.io.open_small().map_err(|error| Fatal::new(ExitCode::Machine, error))?;
        let files = io.files();
        while let Some(Task { shard, settings, is_small }) = next() {
            let (id, began_ns) = (settings.engine.partition_id, clock.monotonic_ns());
            if !is_small {
                tracing::info!(partition = id, "loading the partition's state, which may take a while");
            }
            settings.snapshots.load_ahead(&*files);
            let (done, opened) = channel();
            let sent = receivers.shards[shard].send(ShardOrder::Open(Box::new(settings), done));
            let Some(opened) = sent.ok().and_then(|()| opened.recv().ok()) else {
                // The broker stops.
                return Ok(());
            };
            let OpenedLog { journal, hold } = opened?;
            let journals = vec![(id, journal)];
            receivers.following.add(&journals);
            drop(hold);
            receivers.records.add(journals);
            if !is_small {
                tracing::info!(
                    partition = id,
                    ms = (clock.monotonic_ns() - began_ns) / 1_000_000,
                    "partition loaded"
                );
            }
            self.absent().retain(|absent| absent.partition != id);
            self.0.changed.notify_all();
        }
        Ok(())
    }

    /// Waits until all small partitions are served.
    ///
    /// # Errors
    /// A signal to stop came.
    pub(super) fn wait_for_small(&self) -> Result<(), Fatal> {
        self.wait(|absent| absent.iter().all(|absent| !absent.is_small))
    }

    /// Waits until one of `held_count` partitions is served.
    ///
    /// # Errors
    /// A signal to stop came.
    pub(super) fn wait_for_first(&self, held_count: usize) -> Result<(), Fatal> {
        self.wait(|absent| absent.is_empty() || absent.len() < held_count)
    }

    /// What was loaded when a signal comes is as safe as after a crash.
    fn wait(&self, is_enough: impl Fn(&[Absent]) -> bool) -> Result<(), Fatal> {
        let mut absent = self.absent();
        while !is_enough(&absent) {
            if signal::received().is_some() {
                return Err(interrupted());
            }
            let waited = self.0.changed.wait_timeout(absent, SIGNAL_LOOK);
            absent = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        Ok(())
    }

    /// The partitions that are not served yet, and how much of their snapshots is loaded, in percent.
    pub fn percents(&self) -> Vec<(u32, u64)> {
        let mut percents: Vec<_> =
            self.absent().iter().map(|absent| (absent.partition, absent.ahead.percent())).collect();
        percents.sort_unstable();
        percents
    }
}
