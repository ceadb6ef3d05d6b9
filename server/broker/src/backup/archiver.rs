//! Sends the log of the partitions that this broker leads to the store, every few seconds, so that a restore can go back
//! to any moment.
//!
//! All replicas keep their log until the store has it: whoever leads next goes on where the last leader has stopped.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use tidemill_backup::limits::ARCHIVE_LOG_BYTES_MAX;
use tidemill_backup::{BackupError, LogStream, Mark, Progress, Store, Stored, keep_marks};
use tidemill_cluster::ClusterView;
use tidemill_core::background::give_way;
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_journal::{JournalHandle, LogHold};

use super::BrokerPart;
use crate::shard::CLOCK_DIFFERENCE_MS_MAX;

/// Time between two turns: what a lost cluster may lose.
const SEND_EVERY: Duration = Duration::from_secs(5);
/// The first turn comes soon: until then nothing keeps log for the store.
const BEGIN_AFTER: Duration = Duration::from_millis(200);
/// Time between two looks at what others have sent, and whether there is still a backup.
const LOOK_NS: u64 = 60_000_000_000;
/// The longest pause after a failure. It begins with that between two turns, and doubles.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The last log is sent within this time when the broker stops.
const END_WAIT: Duration = Duration::from_secs(10);
/// The lack of a backup is logged when it has lasted this long, ms.
const NO_BASE_WARNING_MS: i64 = 4000;
const LOOK_FOR_END: Duration = Duration::from_millis(5);

/// The thread that sends.
pub(crate) struct Archiver {
    stop: SyncSender<()>,
    progress: Arc<Progress>,
    clock: Clock,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Archiver {
    /// Starts it; up to `log_bytes` of a partition wait for a store that does not take them.
    ///
    /// # Errors
    /// The system gives no thread.
    pub(crate) fn start(
        part: Arc<BrokerPart>,
        view: Arc<ClusterView>,
        log_bytes: u64,
        registry: &Registry,
    ) -> std::io::Result<Self> {
        let (stop, stopped) = sync_channel(1);
        let clock = part.clock.clone();
        let help = "Age of the newest restorable point in time, for the partition led by this broker that lags the most. \
            If no log has been archived yet, the time since archiving started.";
        let lag = registry.gauge("tidemill_backup_log_lag_seconds", help, &[]);
        let cluster_id = part.directory.identity().cluster_id;
        let mut shipper = LogShipper::new(view, cluster_id, log_bytes, clock.clone());
        let progress = Arc::clone(&shipper.progress);
        let thread = std::thread::Builder::new().name("backup-log".to_owned()).spawn(move || {
            give_way();
            let mut pause = BEGIN_AFTER;
            loop {
                let is_last = stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout);
                pause = match shipper.ship(part.records.journals(), &|| part.open_store()) {
                    Ok(()) => SEND_EVERY,
                    Err(error) => {
                        tracing::warn!("cannot archive the log to the backup store: {error}; retrying");
                        (pause * 2).clamp(SEND_EVERY, PAUSE_MAX)
                    }
                };
                lag.set(shipper.lag_ms() / 1000);
                if is_last {
                    return;
                }
            }
        })?;
        Ok(Self { stop, progress, clock, thread: Mutex::new(Some(thread)) })
    }

    /// Sends what is left, and ends. Call it when nothing is committed any more.
    pub(crate) fn stop(&self) {
        let _ = self.stop.try_send(());
        let Some(thread) = self.thread.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
        let until_ns = self.clock.monotonic_ns() + END_WAIT.as_nanos() as u64;
        while !thread.is_finished() {
            if self.clock.monotonic_ns() >= until_ns {
                self.progress.is_cancelled.store(true, Ordering::Relaxed);
                return tracing::warn!(
                    "timed out archiving the rest of the log to the backup store during shutdown"
                );
            }
            std::thread::sleep(LOOK_FOR_END);
        }
        if thread.join().is_err() {
            tracing::warn!("the log archiver thread panicked");
        }
    }
}

/// A partition here.
struct Place {
    journal: JournalHandle,
    hold: LogHold,
    /// The log on its way, and the term that this broker leads in.
    stream: Option<(u64, LogStream)>,
    mark: Option<Mark>,
    /// While this broker leads: up to when the log is archived, or since when this broker has archived none, epoch ms.
    covered_ms: Option<i64>,
    /// A gap was told.
    is_waiting: bool,
    /// The log could not be read where the store's ends: it goes on behind the next backup, if need be.
    is_damaged: bool,
}

/// The state of log shipping on one broker. The thread of a broker drives it, and so does the simulator.
pub struct LogShipper {
    view: Arc<ClusterView>,
    cluster_id: u64,
    clock: Clock,
    log_bytes: u64,
    progress: Arc<Progress>,
    store: Option<Arc<Store>>,
    /// What the store had, and when that was looked at, monotonic ns.
    stored: Option<(Stored, u64)>,
    places: BTreeMap<u32, Place>,
    /// Whether the lack of a backup has been logged.
    has_reported_no_base: bool,
}

impl LogShipper {
    /// Up to `log_bytes` of each partition's log are retained while the store is unavailable.
    pub fn new(view: Arc<ClusterView>, cluster_id: u64, log_bytes: u64, clock: Clock) -> Self {
        Self {
            view,
            cluster_id,
            clock,
            log_bytes: log_bytes.min(ARCHIVE_LOG_BYTES_MAX),
            progress: Arc::default(),
            store: None,
            stored: None,
            places: BTreeMap::new(),
            has_reported_no_base: false,
        }
    }

    /// Sends the new entries of those `journals` whose partitions this broker leads.
    ///
    /// # Errors
    /// The store fails, or a journal cannot be read. The next call continues.
    pub fn ship(
        &mut self,
        journals: Vec<(u32, JournalHandle)>,
        open_store: &dyn Fn() -> Result<Arc<Store>, BackupError>,
    ) -> Result<(), BackupError> {
        self.follow_partitions(journals);
        // After a failure, what was known of the store may be wrong.
        self.turn(open_store).inspect_err(|_| (self.store, self.stored) = (None, None))
    }

    fn turn(&mut self, open_store: &dyn Fn() -> Result<Arc<Store>, BackupError>) -> Result<(), BackupError> {
        let (node, leaders) = (self.view.node(), self.view.live_leaders());
        let term_here = |partition: &u32| {
            let leader = leaders.get(partition).filter(|(leader, _)| *leader == node);
            leader.map(|(_, term)| *term)
        };
        // Before the store is looked at: a backup that is not there then cuts the log behind these ends.
        let now = self.clock.now();
        for (partition, place) in &mut self.places {
            place.covered_ms = term_here(partition).map(|_| place.covered_ms.unwrap_or(now.wall.ms()));
        }
        let ends: BTreeMap<u32, u64> = self
            .places
            .iter()
            .map(|(partition, place)| (*partition, place.journal.readable_index()))
            .collect();
        let store = match &self.store {
            Some(store) => Arc::clone(store),
            None => Arc::clone(self.store.insert(open_store()?)),
        };
        let begins = |(partition, place): (&u32, &Place)| {
            place.stream.as_ref().map(|(term, _)| *term) != term_here(partition)
        };
        let is_old = |(_, looked_ns): &(Stored, u64)| now.monotonic_ns - looked_ns >= LOOK_NS;
        let looks = self.stored.as_ref().is_none_or(is_old) || self.places.iter().any(begins);
        if looks {
            self.stored = Some((Stored::read(&store, self.cluster_id)?, now.monotonic_ns));
        }
        let (stored, _) = self.stored.as_ref().expect("it was looked at");
        let lacks_base = !stored.has_base() && !stored.is_making;
        if lacks_base && !self.has_reported_no_base && self.lag_ms() >= NO_BASE_WARNING_MS {
            tracing::warn!(
                "no log is archived, because the store has no backup of this cluster; run `tidemill backup create`"
            );
            self.has_reported_no_base = true;
        }
        self.has_reported_no_base &= lacks_base;
        let mut failure = None;
        for (partition, place) in &mut self.places {
            let (end, term) = (ends[partition], term_here(partition));
            let is_needed = stored.has_base() || stored.is_making;
            let Some(term) = term.filter(|_| stored.has_base()) else {
                (place.stream, place.mark) = (None, None);
                if looks {
                    let next_index = if is_needed { stored.last_index(*partition).min(end) } else { end } + 1;
                    place.hold.move_to(next_index.max(place.journal.first_index()));
                }
                continue;
            };
            place.lead(*partition, term, stored);
            match &mut place.stream {
                Some((_, stream)) => match stream.send(&store, end, &self.progress) {
                    Ok(()) => {
                        let (index, covered_ms) =
                            (stream.sent_index(), now.wall.ms() - CLOCK_DIFFERENCE_MS_MAX);
                        place.hold.move_to(index + 1);
                        place.mark = Some(Mark { partition: *partition, term, index, covered_ms });
                        place.covered_ms = Some(covered_ms);
                    }
                    // Others can be read.
                    Err(error @ BackupError::Local(_)) => {
                        (place.stream, place.is_damaged) = (None, true);
                        failure.get_or_insert(error);
                    }
                    Err(error) => return Err(error),
                },
                // The next backup cuts the log behind this end.
                None if !stored.is_making => place.hold.move_to(end + 1),
                None => {}
            }
        }
        let marks: Vec<Mark> = self.places.values().filter_map(|place| place.mark).collect();
        if !marks.is_empty() {
            keep_marks(&store, self.cluster_id, node - 1, &marks)?;
        }
        failure.map_or(Ok(()), Err)
    }

    /// Partitions come and go.
    fn follow_partitions(&mut self, held: Vec<(u32, JournalHandle)>) {
        self.places.retain(|partition, _| held.iter().any(|(other, _)| other == partition));
        for (partition, journal) in held {
            self.places.entry(partition).or_insert_with(|| Place {
                hold: journal.hold(journal.first_index(), self.log_bytes, false),
                journal,
                stream: None,
                mark: None,
                covered_ms: None,
                is_waiting: false,
                is_damaged: false,
            });
        }
    }

    /// The lag of the partition that is furthest behind among those led here.
    fn lag_ms(&self) -> i64 {
        let covered_ms = self.places.values().filter_map(|place| place.covered_ms).min();
        covered_ms.map_or(0, |covered_ms| self.clock.wall().ms() - covered_ms).max(0)
    }
}

impl Place {
    /// Makes sure that the log is on its way since this broker leads.
    fn lead(&mut self, partition: u32, term: u64, stored: &Stored) {
        if self.stream.as_ref().is_some_and(|(known, _)| *known == term) {
            return;
        }
        let stream = LogStream::resume(&self.journal, partition, stored, self.is_damaged);
        self.stream = stream.map(|stream| (term, stream));
        self.is_damaged = false;
        let waits = self.stream.is_none();
        if waits && !self.is_waiting {
            tracing::warn!(
                partition,
                "the log since the last backup is no longer available, so point-in-time restore is not possible until \
                 the next backup; run `tidemill backup create`"
            );
        }
        self.is_waiting = waits;
    }
}
