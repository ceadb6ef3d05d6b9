//! Starts, controls and monitors the sinks of all partitions on a broker.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use thiserror::Error;
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_journal::{JournalHandle, LogHold};

use crate::control::Control;
use crate::feed::first_timestamp_after;
use crate::limits::{SINK_PAUSE_MAX, SINK_SHUTDOWN_TIMEOUT};
use crate::position::records_in;
use crate::runner::SinkRunner;
use crate::status::SinkMetrics;
use crate::{Duty, OnLag, RemoveError, Setup, SinkStatus};

/// How often the metrics of all sinks are updated.
const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// How often shutdown checks whether a sink's thread has exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// There is no sink of that name.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("sink '{0}' does not exist; run `tidemill sinks` to list the sinks")]
pub struct UnknownSink(pub String);

/// The registry of a broker's sinks. Cheap to clone.
#[derive(Clone)]
pub struct Sinks(Arc<Inner>);

struct Inner {
    clock: Clock,
    metrics: Registry,
    running: Mutex<Running>,
}

#[derive(Default)]
struct Running {
    setups: Vec<Setup>,
    runners: Vec<RunnerHandle>,
    journals: Vec<(PartitionId, JournalHandle)>,
    watcher: Option<Task>,
    overrides: HashMap<String, Overrides>,
}

/// The pause and skip settings of a sink. They also apply to partitions that are added later.
#[derive(Clone, Copy, Default)]
struct Overrides {
    paused_until_ns: Option<u64>,
    skips: bool,
}

impl Overrides {
    fn apply(self, control: &Control, hold: &LogHold, on_lag: OnLag) {
        let skipped = control.update(|state| {
            state.paused_until_ns = self.paused_until_ns;
            std::mem::replace(&mut state.skips, self.skips)
        });
        if skipped != self.skips {
            hold.set_strict(!self.skips && on_lag == OnLag::Refuse);
        }
        if self.skips {
            // A sink that cannot be opened must not block a move either.
            hold.set_recovering(false);
        }
    }
}

impl Running {
    fn change(&mut self, name: &str, change: impl FnOnce(&mut Overrides)) {
        let overrides = self.overrides.entry(name.to_owned()).or_default();
        change(overrides);
        for runner in self.runners.iter().filter(|runner| *runner.sink == *name) {
            overrides.apply(&runner.control, &runner.hold, runner.on_lag);
        }
    }
}

/// A handle to the runner of one sink on one partition.
struct RunnerHandle {
    sink: Arc<str>,
    partition: PartitionId,
    on_lag: OnLag,
    journal: JournalHandle,
    hold: Arc<LogHold>,
    control: Arc<Control>,
    /// `None` if the sink excludes the partition, whose tenant must not learn of the sink.
    metrics: Option<SinkMetrics>,
    thread: JoinHandle<()>,
    /// The last acknowledged entry at the previous status, and the timestamp of the record after it.
    oldest_record: Cell<Option<(u64, i64)>>,
}

impl Sinks {
    /// Creates the registry. The sinks start when partitions are added.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(setups: Vec<Setup>, clock: Clock, metrics: Registry) -> std::io::Result<Self> {
        let running = Mutex::default();
        let sinks = Self(Arc::new(Inner { clock, metrics, running }));
        setups.into_iter().try_for_each(|setup| sinks.add(setup))?;
        Ok(sinks)
    }

    /// Starts a sink on all current and future partitions. Its name must be new.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn add(&self, setup: Setup) -> std::io::Result<()> {
        let mut running = self.0.lock();
        assert!(running.setups.iter().all(|other| other.name != setup.name), "names are unique");
        if running.watcher.is_none() {
            let inner = Arc::clone(&self.0);
            running.watcher = Some(Task::start("sinks", move || inner.update_metrics())?);
        }
        running.setups.push(setup.clone());
        for (partition, journal) in running.journals.clone() {
            let runner = self.0.start_runner(setup.clone(), partition, journal, &running)?;
            running.runners.push(runner);
        }
        Ok(())
    }

    /// Stops the sink of that name if it exists, and starts it with another setup. The log is retained in between.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn replace(&self, setup: Setup) -> std::io::Result<()> {
        let running = self.0.lock();
        let overrides = running.overrides.get(&*setup.name).copied();
        let _holds: Vec<LogHold> =
            running.journals.iter().map(|(_, journal)| journal.hold(1, u64::MAX, false)).collect();
        drop(running);
        self.detach(&setup.name);
        self.0.lock().overrides.extend(overrides.map(|overrides| (setup.name.to_string(), overrides)));
        self.add(setup)
    }

    /// Starts every sink on a partition.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn add_partition(&self, partition: PartitionId, journal: JournalHandle) -> std::io::Result<()> {
        let mut running = self.0.lock();
        assert!(running.journals.iter().all(|(other, _)| *other != partition), "a partition is added once");
        running.journals.push((partition, journal.clone()));
        for setup in running.setups.clone() {
            let runner = self.0.start_runner(setup, partition, journal.clone(), &running)?;
            running.runners.push(runner);
        }
        Ok(())
    }

    /// Stops all sinks on a partition that has moved to another broker. Their data is not deleted.
    pub fn remove_partition(&self, partition: PartitionId) {
        let mut running = self.0.lock();
        running.journals.retain(|(other, _)| *other != partition);
        let removed: Vec<_> =
            running.runners.extract_if(.., |runner| runner.partition == partition).collect();
        let setups = running.setups.clone();
        drop(running);
        self.0.stop_runners(removed);
        setups.iter().for_each(|setup| setup.sink.close(partition));
    }

    /// Whether the partition has been added to this registry.
    pub fn follows(&self, partition: PartitionId) -> bool {
        self.journal(partition).is_some()
    }

    /// The log of a partition, if this broker follows it.
    pub fn journal(&self, partition: PartitionId) -> Option<JournalHandle> {
        self.0
            .lock()
            .journals
            .iter()
            .find(|(other, _)| *other == partition)
            .map(|(_, journal)| journal.clone())
    }

    /// The status of each sink on each partition that it covers.
    pub fn list(&self) -> Vec<SinkStatus> {
        let running = self.0.lock();
        let covered = running.runners.iter().filter(|runner| runner.control.lock().duty != Duty::Excluded);
        covered.map(|runner| runner.status(&self.0.clock)).collect()
    }

    /// Pauses a sink for at most [`SINK_PAUSE_MAX`]. The log is retained for it, up to its limit.
    ///
    /// # Errors
    /// There is no such sink.
    pub fn pause(&self, name: &str, time: Duration) -> Result<(), UnknownSink> {
        let until_ns = self.0.clock.monotonic_ns() + time.min(SINK_PAUSE_MAX).as_nanos() as u64;
        self.0.change(name, |overrides| overrides.paused_until_ns = Some(until_ns))
    }

    /// Ends the backpressure of a sink until it is resumed or the broker restarts. It loses the log beyond its limit.
    ///
    /// # Errors
    /// There is no such sink.
    pub fn skip(&self, name: &str) -> Result<(), UnknownSink> {
        self.0.change(name, |overrides| overrides.skips = true)
    }

    /// Ends a pause, and the effect of [`Self::skip`].
    ///
    /// # Errors
    /// There is no such sink.
    pub fn resume(&self, name: &str) -> Result<(), UnknownSink> {
        self.0.change(name, |overrides| *overrides = Overrides::default())
    }

    /// Sets the remaining pause of a sink and whether it skips. Call it before [`Self::add`] for a paused sink.
    pub fn control(&self, name: &str, pause: Option<Duration>, skips: bool) {
        let until_ns =
            pause.map(|time| self.0.clock.monotonic_ns() + time.min(SINK_PAUSE_MAX).as_nanos() as u64);
        self.0.lock().change(name, |overrides| *overrides = Overrides { paused_until_ns: until_ns, skips });
    }

    /// Stops a sink, deletes its data and releases the retained log. A restart adds a configured sink again.
    ///
    /// # Errors
    /// There is no such sink, it refuses to be removed, or some of its data cannot be deleted.
    pub fn remove(&self, name: &str) -> Result<(), RemoveError> {
        let running = self.0.lock();
        let setup = running.setups.iter().find(|setup| *setup.name == *name).cloned();
        let setup = setup.ok_or_else(|| UnknownSink(name.to_owned()))?;
        setup.sink.check_removal().map_err(RemoveError::Refused)?;
        drop(running);
        let partitions = self.detach(name);
        for partition in partitions {
            setup.sink.remove(partition).map_err(|failure| RemoveError::Storage(partition, failure))?;
        }
        Ok(())
    }

    /// Stops a sink if it exists, and keeps its data. Returns the partitions that it followed.
    pub fn detach(&self, name: &str) -> Vec<PartitionId> {
        let mut running = self.0.lock();
        running.setups.retain(|setup| *setup.name != *name);
        running.overrides.remove(name);
        let removed: Vec<_> = running.runners.extract_if(.., |runner| *runner.sink == *name).collect();
        drop(running);
        let partitions = removed.iter().map(|runner| runner.partition).collect();
        self.0.stop_runners(removed);
        partitions
    }

    /// Waits until a sink has acknowledged everything that is currently committed on these partitions. Returns the
    /// partitions that did not catch up; `timeout` is shared by all of them.
    pub fn catch_up(&self, name: &str, partitions: &[PartitionId], timeout: Duration) -> Vec<PartitionId> {
        let targets: Vec<_> = {
            let running = self.0.lock();
            let selected = running
                .runners
                .iter()
                .filter(|runner| *runner.sink == *name && partitions.contains(&runner.partition));
            // Followers can commit a command before it is durable, and thus readable, on the leader.
            selected.map(|it| (it.partition, it.journal.committed_index(), Arc::clone(&it.control))).collect()
        };
        let end_ns = self.0.clock.monotonic_ns() + timeout.as_nanos() as u64;
        for (_, index, control) in &targets {
            control.want(*index, self.0.clock.monotonic_ns());
        }
        let is_late = |(_, index, control): &(PartitionId, u64, Arc<Control>)| {
            let left_ns = end_ns.saturating_sub(self.0.clock.monotonic_ns());
            !control.wait_for_index(*index, Duration::from_nanos(left_ns))
        };
        targets.into_iter().filter(is_late).map(|(partition, ..)| partition).collect()
    }

    /// Flushes and stops all sinks.
    pub fn stop(&self) {
        let (runners, watcher) = {
            let mut running = self.0.lock();
            (std::mem::take(&mut running.runners), running.watcher.take())
        };
        self.0.stop_runners(runners);
        watcher.into_iter().for_each(Task::stop);
    }
}

impl Inner {
    fn lock(&self) -> MutexGuard<'_, Running> {
        locked(&self.running)
    }

    fn start_runner(
        &self,
        setup: Setup,
        partition: PartitionId,
        journal: JournalHandle,
        running: &Running,
    ) -> std::io::Result<RunnerHandle> {
        let (sink, on_lag) = (Arc::clone(&setup.name), setup.on_lag);
        let runner = SinkRunner::new(setup, partition, journal.clone(), self.clock.clone());
        let (hold, control) = (Arc::clone(&runner.hold), Arc::clone(&runner.control));
        running.overrides.get(&*sink).copied().unwrap_or_default().apply(&control, &hold, on_lag);
        let thread = background::spawn(&format!("{sink}-{partition}"), move || runner.run())?;
        let metrics = Some(SinkMetrics::register(&self.metrics, &sink, partition));
        Ok(RunnerHandle {
            sink,
            partition,
            on_lag,
            journal,
            hold,
            control,
            metrics,
            thread,
            oldest_record: Cell::new(None),
        })
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut Overrides)) -> Result<(), UnknownSink> {
        let mut running = self.lock();
        if !running.setups.iter().any(|setup| *setup.name == *name) {
            return Err(UnknownSink(name.to_owned()));
        }
        running.change(name, change);
        Ok(())
    }

    /// Runs on its own thread, so that the lag of a sink that hangs is still reported.
    fn update_metrics(&self) -> Next {
        for runner in &mut self.lock().runners {
            if runner.control.lock().duty != Duty::Excluded {
                let status = runner.status(&self.clock);
                runner.metrics.iter().for_each(|metrics| metrics.update(&status));
            } else if runner.metrics.take().is_some() {
                SinkMetrics::remove(&self.metrics, &runner.sink, runner.partition);
            }
        }
        Next::After(METRICS_INTERVAL)
    }

    fn stop_runners(&self, runners: Vec<RunnerHandle>) {
        for runner in &runners {
            runner.control.update(|state| state.is_stopped = true);
        }
        let end_ns = self.clock.monotonic_ns() + SINK_SHUTDOWN_TIMEOUT.as_nanos() as u64;
        for RunnerHandle { sink, partition, thread, hold, .. } in runners {
            SinkMetrics::remove(&self.metrics, &sink, partition);
            while !thread.is_finished() && self.clock.monotonic_ns() < end_ns {
                std::thread::sleep(EXIT_POLL_INTERVAL);
            }
            if !thread.is_finished() || thread.join().is_err() {
                tracing::warn!(
                    sink = &*sink,
                    partition = partition.get(),
                    "a sink did not shut down cleanly"
                );
                // A thread that hangs still owns the hold, which must no longer retain log or apply backpressure.
                hold.move_to(u64::MAX);
                hold.set_strict(false);
                hold.set_recovering(false);
            }
        }
    }
}

impl RunnerHandle {
    /// The age of the oldest record that the sink has not acknowledged.
    fn lag_seconds(&self, clock: &Clock) -> f64 {
        let (index, caught_up_ns) = {
            let state = self.control.lock();
            if !matches!(state.duty, Duty::Run { .. })
                || state.acknowledged.index >= self.journal.readable_index()
            {
                return 0.0;
            }
            (state.acknowledged.index, state.caught_up_ns)
        };
        let known = self.oldest_record.get().filter(|(of, _)| *of == index);
        self.oldest_record.set(known.or_else(|| Some((index, first_timestamp_after(&self.journal, index)?))));
        let now = clock.now();
        let age = self
            .oldest_record
            .get()
            .map(|(_, time_ms)| now.wall.ms().saturating_sub(time_ms).max(0) as f64 / 1e3);
        // This bound also holds if the record is unreadable, or if its timestamp comes from a pinned clock.
        let bound = caught_up_ns.map(|since_ns| now.monotonic_ns.saturating_sub(since_ns) as f64 / 1e9);
        age.into_iter().chain(bound).reduce(f64::min).unwrap_or(0.0)
    }

    fn status(&self, clock: &Clock) -> SinkStatus {
        let lag_seconds = self.lag_seconds(clock);
        let held_log_bytes = self.hold.check();
        let now = clock.now();
        let state = self.control.lock();
        let acknowledged = state.acknowledged;
        // The leader reports the lag.
        let (is_running, readable) = (matches!(state.duty, Duty::Run { .. }), self.journal.readable_index());
        let is_behind = is_running && acknowledged.index < readable;
        // Followers can commit entries before the leader's disk has them.
        let is_unreadable = is_running && readable < self.journal.committed_index();
        let lag = if is_behind { self.journal.record_count_from(acknowledged.next_position) } else { 0 };
        let entry_count = self.journal.durable_index().saturating_sub(acknowledged.index);
        SinkStatus {
            sink: self.sink.to_string(),
            partition: self.partition,
            state: state.sink_state(now.monotonic_ns),
            reason: state.failure.clone(),
            next_position: acknowledged.next_position,
            lag_records: records_in(lag.unsigned_abs(), entry_count).max(u64::from(is_unreadable)),
            lag_seconds: if is_behind { lag_seconds } else { 0.0 },
            held_log_bytes,
            applies_backpressure: self.hold.applies_backpressure(),
            skipped_records: state.skipped_records,
            errors: state.error_count,
            dead_letters: state.dead_letter_count,
        }
    }
}
