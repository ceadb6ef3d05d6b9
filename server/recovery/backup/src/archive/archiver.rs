//! The `backup-log` sink archives the log of the partitions that this broker leads. Its position comes from the store.
//!
//! The archive contains whole entries, so the sink reads the journal itself. Its rounds start at the same time
//! for all partitions. They share one listing of the store, and the last one to finish a round writes the marks of all.
//!
//! A new leader that started from a snapshot may lack log that is not archived yet. So a replica that stops leading
//! uploads the rest of its log, and the other replicas do so if the archive stays behind. If none of them closes the
//! gap, the leader requests a backup.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_cluster::ClusterView;
use tidemill_cluster::cut::CLOCK_DIFFERENCE_MS_MAX;
use tidemill_core::background::Backoff;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Gauge, Registry};
use tidemill_core::time::Clock;
use tidemill_journal::JournalHandle;
use tidemill_sinks::{
    Duty, Failure, JournalSink, OnLag, OpenSink, Setup, Sink, SinkPosition, position_after,
};

use super::DocumentSource;
use super::documents::DocumentStream;
use crate::limits::ARCHIVE_LOG_BYTES_MAX;
use crate::{BackupError, LogStream, Mark, Progress, Store, StoreContents, load_marks, save_marks};

/// The length of a round. If a cluster is destroyed, this much of its log may be lost.
pub const ARCHIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum age of a listing of the store, and the longest pause after a failure, in milliseconds.
const REFRESH_MS: u64 = 60_000;
const GAP: &str = "the log since the last backup is no longer available, so point-in-time restore is not possible until the \
    next backup, which starts automatically";
/// The number of rounds for which a leader waits for other replicas to close a gap.
const GAP_ROUND_COUNT: u64 = 3;

type OpenStore = dyn Fn() -> Result<Arc<Store>, BackupError> + Send + Sync;

/// The partitions that this broker leads and whose archive only a new backup can continue. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ArchiveGaps(Arc<Mutex<BTreeMap<PartitionId, i64>>>);

impl ArchiveGaps {
    /// When a gap was last confirmed, in epoch milliseconds; `None` if there is none.
    pub fn last_seen_ms(&self) -> Option<i64> {
        locked(&self.0).values().copied().max()
    }

    /// Returns whether the gap is new.
    fn confirm(&self, partition: PartitionId, now_ms: i64) -> bool {
        locked(&self.0).insert(partition, now_ms).is_none()
    }

    fn clear(&self, partition: PartitionId) {
        locked(&self.0).remove(&partition);
    }
}

/// Returns the sink. Up to `log_bytes` of each partition's log are retained while the store is unavailable.
pub fn log_archiver(
    (view, gaps): (Arc<ClusterView>, ArchiveGaps),
    (open_store, documents): (Box<OpenStore>, Option<Arc<dyn DocumentSource>>),
    (interval, log_bytes): (Duration, u64),
    (clock, registry): (Clock, &Registry),
) -> Setup {
    let help = "Age of the newest restorable point in time, for the partition led by this broker that lags the most. \
        If no log has been archived yet, the time since archiving started.";
    let lag = registry.gauge("tidemill_backup_log_lag_seconds", help, &[]);
    let (round_ms, partitions, session) = (interval.as_millis() as u64, Mutex::default(), Mutex::default());
    let archiver = Archiver { view, gaps, open_store, documents, clock, round_ms, lag, partitions, session };
    let (sink, log_bytes) = (Arc::new(Opener(Arc::new(archiver))), log_bytes.min(ARCHIVE_LOG_BYTES_MAX));
    Setup { name: "backup-log".into(), sink, log_bytes, on_lag: OnLag::Skip, flush_after: interval }
}

/// The state that all partitions share.
struct Archiver {
    view: Arc<ClusterView>,
    gaps: ArchiveGaps,
    open_store: Box<OpenStore>,
    documents: Option<Arc<dyn DocumentSource>>,
    clock: Clock,
    round_ms: u64,
    lag: Gauge,
    partitions: Mutex<BTreeMap<PartitionId, Partition>>,
    /// It is locked during requests, so only one upload is in memory at a time.
    session: Mutex<Session>,
}

struct Partition {
    journal: JournalHandle,
    /// The log up to here is in the store, or is not needed.
    position: SinkPosition,
    /// The last round that it has finished.
    round: u64,
    mark: Option<Mark>,
    /// While this broker leads: the time up to which the log is archived, or since which none is, epoch ms.
    covered_ms: Option<i64>,
    /// The term of the last known leader.
    term: u64,
    /// After a change of the leader: the round in which the archive should have the log up to an entry, and that entry.
    handover: Option<(u64, u64)>,
}

#[derive(Default)]
struct Session {
    listing: Option<Listing>,
    /// The last error, the round of the next attempt, and the following pauses.
    failure: Option<(Failure, u64, Backoff)>,
    marked_round: u64,
    /// The marks in the store, once they have been read. A mark outlives this broker's leadership, because after the
    /// deletion of an idle topic nothing else shows up to which time its log is complete.
    marks: Option<BTreeMap<PartitionId, Mark>>,
}

struct Listing {
    store: Arc<Store>,
    stored: StoreContents,
    round: u64,
    /// The end of each log before the listing. A backup that the listing does not show cuts the log after it.
    ends: BTreeMap<PartitionId, u64>,
}

impl Archiver {
    fn round(&self) -> u64 {
        self.clock.monotonic_ns() / 1_000_000 / self.round_ms + 1
    }

    /// Updates the metric.
    fn report_lag(&self) {
        let covered_ms = locked(&self.partitions).values().filter_map(|it| it.covered_ms).min();
        let lag_ms = covered_ms.map_or(0, |covered_ms| self.clock.wall().ms() - covered_ms).max(0);
        self.lag.set(lag_ms / 1000);
    }

    /// Runs `work` with a listing that is not older than `oldest_round`. After a failure, no partition makes requests
    /// for a pause that doubles.
    fn with_listing(
        &self,
        session: &mut Session,
        (round, oldest_round): (u64, u64),
        work: impl FnOnce(&mut Session, &Listing) -> Result<(), BackupError>,
    ) -> Result<(), Failure> {
        if let Some((failure, ..)) = session.failure.as_ref().filter(|(_, retry, _)| round < *retry) {
            return Err(failure.clone());
        }
        let refresh_rounds = REFRESH_MS / self.round_ms;
        let oldest_round = oldest_round.max((self.round() + 1).saturating_sub(refresh_rounds));
        let listing = match session.listing.take() {
            Some(listing) if listing.round >= oldest_round => Ok(listing),
            Some(listing) => self.list(listing.store, round),
            None => (self.open_store)().and_then(|store| self.list(store, round)),
        };
        // After a failure the listing may be wrong, so it is dropped.
        let listing = listing.and_then(|listing| work(session, &listing).map(|()| listing));
        session.listing = Some(listing.map_err(|error| {
            let failure = Failure::new("cannot archive the log to the backup store", error);
            tracing::warn!("{failure}; retrying");
            // The runner may be up to two rounds late with its retry.
            let previous = session.failure.take().filter(|(_, retry, _)| round <= retry + 2);
            let (first, limit) = (Duration::from_millis(self.round_ms), Duration::from_millis(REFRESH_MS));
            let mut backoff = previous.map_or(Backoff::new(first.min(limit), limit), |(.., backoff)| backoff);
            let pause_rounds = backoff.next_delay().as_millis() as u64 / self.round_ms;
            session.failure = Some((failure.clone(), self.round() + pause_rounds, backoff));
            failure
        })?);
        Ok(())
    }

    /// Lists the store, and advances the position of each partition that another broker leads.
    fn list(&self, store: Arc<Store>, round: u64) -> Result<Listing, BackupError> {
        let ends: BTreeMap<PartitionId, u64> =
            locked(&self.partitions).iter().map(|(id, it)| (*id, it.journal.readable_index())).collect();
        let stored = StoreContents::read(&store, self.view.cluster_id())?;
        for (id, it) in locked(&self.partitions).iter_mut().filter(|(_, it)| it.covered_ms.is_none()) {
            let last =
                if stored.has_base() || stored.is_creating { stored.last_index(*id) } else { u64::MAX };
            it.position = position_after(&it.journal, last.min(ends.get(id).copied().unwrap_or(0)));
        }
        Ok(Listing { store, stored, round, ends })
    }

    /// On a replica that does not lead: uploads its log if the archive lacks entries from before the last change of the
    /// leader. Otherwise it only keeps its position up to date.
    fn stand_by(&self, session: &mut Session, partition: PartitionId) -> Result<(), Failure> {
        let round = self.round();
        let due =
            locked(&self.partitions).get(&partition).and_then(|it| Some((it.handover?, it.journal.clone())));
        let Some(((_, index), journal)) = due.filter(|((due_round, _), _)| *due_round <= round) else {
            return self.with_listing(session, (round, 0), |_, _| Ok(()));
        };
        self.with_listing(session, (round, round), |_, listing| {
            let stream = LogStream::resume(&journal, partition, &listing.stored, false);
            if let Some(mut stream) = stream.filter(|stream| stream.sent_index() < index) {
                match stream.send(&listing.store, journal.readable_index(), &Progress::default()) {
                    // Another replica may be able to read its journal.
                    Err(error) if error.is_local() => {}
                    sent => sent?,
                }
            }
            locked(&self.partitions).entry(partition).and_modify(|it| it.handover = None);
            Ok(())
        })
    }

    /// Writes the marks once all partitions that this broker leads have finished another round.
    fn write_marks(&self, session: &mut Session, store: &Store) -> Result<(), BackupError> {
        let partitions = locked(&self.partitions);
        let led = partitions.iter().filter(|(id, _)| self.view.own_term(**id).is_some());
        let round = led.clone().map(|(_, it)| it.round).min().unwrap_or(0);
        let marks: Vec<Mark> = led.filter_map(|(_, it)| it.mark).collect();
        drop(partitions);
        if round > session.marked_round && !marks.is_empty() {
            let broker = self.view.broker_id();
            let earlier = if session.marks.is_none() {
                load_marks(store, self.view.cluster_id(), broker)?
            } else {
                Vec::new()
            };
            let all = session.marks.get_or_insert_default();
            all.extend(earlier.into_iter().chain(marks).map(|mark| (mark.partition, mark)));
            save_marks(store, self.view.cluster_id(), broker, &Vec::from_iter(all.values().copied()))?;
            self.report_lag();
        }
        session.marked_round = session.marked_round.max(round);
        Ok(())
    }
}

struct Opener(Arc<Archiver>);

impl OpenSink for Opener {
    fn attach(&self, partition: PartitionId, journal: &JournalHandle) {
        let state = Partition {
            journal: journal.clone(),
            position: SinkPosition::START,
            round: 0,
            mark: None,
            covered_ms: None,
            term: 0,
            handover: None,
        };
        locked(&self.0.partitions).insert(partition, state);
    }

    fn duty(&self, partition: PartitionId) -> Duty {
        let (archiver, term, now_ms) = (&*self.0, self.0.view.own_term(partition), self.0.clock.wall().ms());
        let leader_term = archiver.view.leaders().leader(partition).map_or(0, |(_, term)| term);
        let (position, covered_ms) =
            locked(&archiver.partitions).get_mut(&partition).map_or((None, None), |it| {
                let has_new_leader = (1..leader_term).contains(&std::mem::replace(&mut it.term, leader_term));
                let index = it.journal.readable_index();
                it.handover = match (term, it.covered_ms, it.handover) {
                    (Some(_), ..) => None,
                    (None, Some(_), _) => Some((0, index)),
                    (None, None, None) if has_new_leader => Some((archiver.round() + 2, index)),
                    (None, None, handover) => handover,
                };
                let covered_ms = term.map(|_| it.covered_ms.unwrap_or(now_ms));
                (Some(it.position), std::mem::replace(&mut it.covered_ms, covered_ms))
            });
        // The metric must also change while no round succeeds.
        let is_late =
            |covered_ms| now_ms - covered_ms > archiver.round_ms as i64 + 2 * CLOCK_DIFFERENCE_MS_MAX;
        if covered_ms.is_some_and(|covered_ms| term.is_none() || is_late(covered_ms)) {
            archiver.report_lag();
        }
        if let Some(term) = term {
            return Duty::Run { term };
        }
        archiver.gaps.clear(partition);
        if let Ok(mut session) = archiver.session.try_lock() {
            // A failure is logged, and the log stays retained.
            let _ = archiver.stand_by(&mut session, partition);
        }
        Duty::Standby(position)
    }

    fn reads_journal(&self) -> bool {
        true
    }

    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let archiver = Arc::clone(&self.0);
        let local = locked(&archiver.partitions).get(&partition).map(|it| (it.journal.clone(), it.position));
        let ((journal, position), term) = local
            .zip(archiver.view.own_term(partition))
            .ok_or_else(|| Failure::of("this broker no longer leads the partition"))?;
        let (stream, blocked, round) = (None, None, 0);
        let upload = Upload {
            archiver,
            partition,
            term,
            journal,
            position,
            stream,
            documents: DocumentStream::default(),
            blocked,
            round,
            is_corrupt: false,
            gap_round: None,
            unmarked: None,
        };
        Ok(Box::new(upload))
    }

    fn close(&self, partition: PartitionId) {
        locked(&self.0.partitions).remove(&partition);
        self.0.gaps.clear(partition);
        self.0.report_lag();
    }

    fn check_removal(&self) -> Result<(), Failure> {
        Err(Failure::of(
            "sink 'backup-log' cannot be removed; pause it, or run `tidemill config set backup-log false`",
        ))
    }

    fn remove(&self, _partition: PartitionId) -> Result<(), Failure> {
        self.check_removal()
    }
}

/// The sink on one partition, during one term.
struct Upload {
    archiver: Arc<Archiver>,
    partition: PartitionId,
    term: u64,
    journal: JournalHandle,
    position: SinkPosition,
    /// `None` until the store has a backup or a piece that the journal continues.
    stream: Option<LogStream>,
    documents: DocumentStream,
    /// Why the last round archived nothing.
    blocked: Option<String>,
    round: u64,
    /// The journal was unreadable at the end of the archive, so the stream restarts after the newest backup.
    is_corrupt: bool,
    /// The round in which the current gap was found.
    gap_round: Option<u64>,
    /// The oldest time that could not be marked yet, and the entry that the archive needs for it.
    unmarked: Option<(i64, u64)>,
}

impl Upload {
    /// Archives the log up to entry `end`. If it cannot, the stream is dropped and `blocked` has the reason.
    fn send(&mut self, listing: &Listing, end: u64) -> Result<(), BackupError> {
        let (stored, partition) = (&listing.stored, self.partition);
        let is_corrupt = std::mem::take(&mut self.is_corrupt);
        let stream = self.stream.take().filter(|_| stored.has_base());
        let stream = stream.or_else(|| LogStream::resume(&self.journal, partition, stored, is_corrupt));
        let has_gap = stream.is_none() && stored.has_base();
        self.gap_round = has_gap.then(|| self.gap_round.unwrap_or(self.round));
        let has_replicas = self.archiver.view.map().members(partition).len() > 1;
        let may_close =
            has_replicas && self.gap_round.is_some_and(|round| self.round < round + GAP_ROUND_COUNT);
        if !has_gap || may_close {
            self.archiver.gaps.clear(partition);
        } else if self.archiver.gaps.confirm(partition, self.archiver.clock.wall().ms()) {
            tracing::warn!(partition = partition.get(), "{GAP}");
        }
        self.blocked = None;
        let Some(mut stream) = stream else {
            if !stored.is_creating && !may_close {
                self.position =
                    position_after(&self.journal, listing.ends.get(&partition).copied().unwrap_or(0));
                self.blocked = has_gap.then(|| GAP.to_owned());
            }
            return Ok(());
        };
        let sent = stream.send(&listing.store, end, &Progress::default());
        self.position = position_after(&self.journal, stream.sent_index());
        // An unreadable journal must not delay the other partitions.
        if let Some(error) = sent.as_ref().err().filter(|error| error.is_local()) {
            tracing::warn!("cannot archive the log to the backup store: {error}; retrying");
            (self.blocked, self.is_corrupt) = (Some(error.to_string()), true);
            return Ok(());
        }
        let sent = sent.and_then(|()| stream.compare_clock(&listing.store, self.archiver.clock.wall().ms()));
        self.stream = Some(stream);
        sent
    }

    /// On partition 1, archives the changes of documents. If the document store fails, `blocked` has the reason, and it returns
    /// `false`.
    fn send_documents(&mut self, listing: &Listing) -> Result<bool, BackupError> {
        let source = self.archiver.documents.as_deref().filter(|_| self.partition == PartitionId::CATALOG);
        let Some((source, (_, newest))) = source.zip(listing.stored.bases.first()) else { return Ok(true) };
        match self.documents.send(source, (&listing.store, newest), || self.journal.committed_index()) {
            Err(error) if error.is_local() => {
                self.blocked = Some(format!("cannot archive the documents: {error}"))
            }
            sent => return sent.map(|()| true),
        }
        Ok(false)
    }
}

impl JournalSink for Upload {
    fn position(&self) -> SinkPosition {
        self.position
    }

    fn copy(&mut self, is_last: bool) -> Result<Option<String>, Failure> {
        let archiver = Arc::clone(&self.archiver);
        // The last round starts early, even during the pause after a failure.
        let round = archiver.round() + u64::from(is_last);
        // A deposed leader may not know yet that another one is committing entries.
        let confirmed_ms = self.journal.confirm_leadership();
        if (confirmed_ms == 0 && !is_last) || std::mem::replace(&mut self.round, round) == round {
            return Ok(self.blocked.clone());
        }
        // In this order: the log up to `committed` has everything that was acknowledged before `covered_ms`.
        let covered_ms = archiver.clock.wall().ms().min(confirmed_ms) - CLOCK_DIFFERENCE_MS_MAX;
        let committed = self.journal.committed_index();
        let oldest_round = if self.stream.is_some() { 0 } else { round };
        let mut session = locked(&archiver.session);
        session.failure.take_if(|_| is_last);
        archiver.with_listing(&mut session, (round, oldest_round), |session, listing| {
            // On a slow disk, the readable log ends before `committed`.
            let end = self.journal.readable_index();
            self.send(listing, end)?;
            let has_documents = self.send_documents(listing)?;
            let (current, earlier) = ((covered_ms, committed), self.unmarked);
            let reached = [Some(current), earlier]
                .into_iter()
                .flatten()
                .find(|(ms, index)| has_documents && *ms > 0 && *index <= end);
            self.unmarked =
                (committed > end).then(|| earlier.filter(|_| reached.is_none()).unwrap_or(current));
            if let Some(it) = locked(&archiver.partitions).get_mut(&self.partition) {
                (it.position, it.round, it.mark) =
                    (self.position, round, it.mark.filter(|_| listing.stored.has_base()));
                if let Some((index, (covered_ms, _))) =
                    self.stream.as_ref().map(LogStream::sent_index).zip(reached)
                {
                    it.mark = Some(Mark {
                        partition: self.partition,
                        term: self.term,
                        index,
                        covered_ms,
                        documents: self.documents.tally,
                    });
                    it.covered_ms = Some(covered_ms);
                }
            }
            archiver.write_marks(session, &listing.store)
        })?;
        Ok(self.blocked.clone())
    }
}
