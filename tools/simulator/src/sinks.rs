//! Sinks that follow the log of each replica: the history as brokers have it, and a note of what it was given.
//!
//! What a sink keeps outlives the processes of its machine, and goes with its disk. At the end of a run
//! - each sink was given the committed log: every record once and in order, but for those that it was told are gone;
//! - a history that missed nothing equals one built anew from the committed log. One that did equals it in all instances
//!   that it saw whole.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::time::Clock;
use tidemill_engine::positions::is_recovery;
use tidemill_history::{Contents, History, Masks, Mode, Settings};
use tidemill_journal::JournalHandle;
use tidemill_record::{ProcessInstanceIntent, RecordView, ValueType, records};
use tidemill_shard::BackfillingSink;
use tidemill_sinks::{
    BackfillSource, Batch, Failure, Gap, OnLag, OpenSink, Setup, Sink, SinkPosition, SinkRunner,
};

use crate::swarm::{MS_NS, SECOND_NS};
use crate::temporary_directory;
use crate::world::World;

/// Space for each history, bytes: nothing is thinned out.
const HISTORY_BYTES: u64 = 10 << 30;
/// Maximum time until all sinks have the whole log, ns.
const CATCH_UP_NS_MAX: u64 = 120 * SECOND_NS;
/// Of a thousand turns: those before which a search starts to wait for the history.
const SEARCH_PERMILLE: u32 = 100;

/// How sinks follow the log.
#[derive(Clone, Debug)]
pub struct SinkPace {
    /// Log that waits for a sink, bytes.
    pub log_bytes: u64,
    /// Time until records are written, ns.
    pub flush_after_ns: u64,
    /// Of a thousand turns: those that are followed by a pause of up to three seconds.
    pub stall_permille: u32,
}

/// What a sink was given on a partition, and has acknowledged.
#[derive(Debug, Default)]
struct Given {
    /// The hash of each record, by position.
    records: BTreeMap<i64, u64>,
    gaps: Vec<Gap>,
    next_position: i64,
    violations: Vec<String>,
    /// How often the sink was told that the log is another one.
    restart_count: u64,
}

impl Given {
    fn expect(&mut self, position: i64) {
        if position != self.next_position {
            let next = self.next_position;
            self.violations.push(format!("a sink gets position {position} where {next} is next"));
        }
    }

    fn take(&mut self, batch: &Batch) {
        for record in batch.records() {
            let record = record.expect("the log has whole records");
            if is_recovery(record.header.value_type, record.header.intent) {
                self.next_position = self.next_position.max(record.header.position);
            }
            self.expect(record.header.position);
            self.records.insert(record.header.position, hash_of(&record));
            self.next_position = record.header.position + 1;
        }
    }

    fn miss(&mut self, gap: Gap, next: SinkPosition) {
        self.expect(gap.first_position);
        self.gaps.extend((gap.record_count() > 0).then_some(gap));
        self.next_position = next.next_position;
    }

    /// Forgets what was not acknowledged.
    fn go_back_to(&mut self, next_position: i64) {
        self.records.split_off(&next_position);
        self.gaps.retain(|gap| gap.first_position < next_position);
        self.next_position = next_position;
    }
}

fn hash_of(record: &RecordView<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    let header = &record.header;
    (header.position, header.key, header.timestamp, header.value_type as u8, header.intent.0)
        .hash(&mut hasher);
    record.body.hash(&mut hasher);
    hasher.finish()
}

type AllGiven = Arc<Mutex<BTreeMap<PartitionId, Given>>>;

/// Opens the history, and notes what it is given.
struct Noted {
    history: History,
    given: AllGiven,
}

struct NotedSink {
    sink: Box<dyn Sink>,
    partition: PartitionId,
    given: AllGiven,
}

impl NotedSink {
    fn note(&self, note: impl FnOnce(&mut Given)) {
        note(locked(&self.given).entry(self.partition).or_default());
    }
}

impl OpenSink for Noted {
    fn open(&self, partition: PartitionId) -> Result<Box<dyn Sink>, Failure> {
        let sink =
            NotedSink { sink: self.history.open(partition)?, partition, given: Arc::clone(&self.given) };
        let next_position = sink.acknowledged().next_position;
        sink.note(|given| given.go_back_to(next_position));
        Ok(Box::new(sink))
    }

    fn remove(&self, partition: PartitionId) -> Result<(), Failure> {
        self.history.remove(partition)
    }
}

impl Sink for NotedSink {
    fn acknowledged(&self) -> SinkPosition {
        self.sink.acknowledged()
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.note(|given| given.take(batch));
        self.sink.deliver(batch)
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.sink.flush()
    }

    fn publish(&mut self) -> Result<(), Failure> {
        self.sink.publish()
    }

    fn maintain(&mut self) -> Result<bool, Failure> {
        self.sink.maintain()
    }

    fn persisted(&self) -> SinkPosition {
        self.sink.persisted()
    }

    fn needs_flush(&self) -> bool {
        self.sink.needs_flush()
    }

    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        self.note(|given| given.miss(gap, next));
        self.sink.skip(gap, next)
    }

    fn restart(&mut self) -> Result<(), Failure> {
        self.note(|given| {
            given.go_back_to(1);
            given.restart_count += 1;
        });
        self.sink.restart()
    }

    fn needs_repair(&self) -> bool {
        self.sink.needs_repair()
    }

    fn repair(&mut self, first_index: u64) -> bool {
        self.sink.repair(first_index)
    }

    fn needs_backfill(&self) -> bool {
        self.sink.needs_backfill()
    }

    fn backfill(&mut self, state: &mut dyn BackfillSource) -> Result<(), Failure> {
        self.sink.backfill(state)
    }
}

fn history_settings(folder: &TempDir) -> Settings {
    let mut settings = Settings::new(folder.path(), Mode::Full, HISTORY_BYTES, 30, Masks::default());
    settings.is_inline = true;
    settings
}

/// What the sinks of a machine keep.
pub struct SinkFolder {
    folder: TempDir,
    given: AllGiven,
}

/// A sink that follows a replica.
pub struct SinkRun {
    partition: PartitionId,
    follower: SinkRunner,
    /// Time of its next turn.
    pub next_ns: u64,
}

impl SinkFolder {
    /// With nothing in it.
    pub fn new() -> Self {
        Self { folder: temporary_directory(), given: AllGiven::default() }
    }

    /// Follows these logs, as a process that has just started does.
    pub fn follow(
        &self,
        pace: &SinkPace,
        logs: impl Iterator<Item = (PartitionId, JournalHandle)>,
        (disk, clock, view): (&SimDisk, &Clock, &Arc<tidemill_cluster::ClusterView>),
        now_ns: u64,
    ) -> Vec<SinkRun> {
        let history = History::new(history_settings(&self.folder), clock.clone());
        let noted = Arc::new(Noted { history, given: Arc::clone(&self.given) });
        let sink = Arc::new(BackfillingSink::new(noted, disk.files(), Path::new("/data"), view.clone()));
        let follow = |(partition, journal)| {
            let setup = Setup {
                name: "history".into(),
                sink: Arc::clone(&sink) as Arc<dyn OpenSink>,
                log_bytes: pace.log_bytes,
                on_lag: OnLag::Skip,
                flush_after: Duration::from_nanos(pace.flush_after_ns),
            };
            let follower = SinkRunner::new(setup, partition, journal, clock.clone());
            SinkRun { partition, follower, next_ns: now_ns }
        };
        logs.map(follow).collect()
    }
}

impl World {
    /// Runs a sink's turn.
    ///
    /// # Errors
    /// A violation.
    pub(super) fn run_sink(&mut self, host: usize, number: usize) -> Result<(), String> {
        let place = &mut self.hosts[host];
        let (Some(process), Some(pace)) = (&mut place.process, &self.swarm.sinks) else { return Ok(()) };
        let SinkRun { partition, follower, next_ns } = &mut process.sinks[number];
        if self.rng.permille(SEARCH_PERMILLE) {
            follower.want_committed();
        }
        let rest = place.disk.inspect(|| follower.turn()).expect("nobody stops it");
        let stall_ns = match self.rng.permille(pace.stall_permille) && !self.common.draining {
            true => self.rng.between(MS_NS, 3 * SECOND_NS),
            false => self.rng.between(10_000, 100_000),
        };
        *next_ns = self.now_ns + rest.time.as_nanos() as u64 + stall_ns;
        let failure = follower.failure();
        let given = place.sinks.as_ref().map(|folder| locked(&folder.given));
        let violations =
            given.and_then(|mut given| Some(std::mem::take(&mut given.get_mut(partition)?.violations)));
        // Damaged log is waited for; nothing else may fail.
        let has_panicked = failure.contains("panic");
        let failure = match has_panicked {
            true => Some(format!("the sink panicked at {}", crate::PANIC_PLACE.take())),
            false => Some(failure).filter(|failure| failure.contains("history")),
        };
        match violations.into_iter().flatten().chain(failure).next() {
            Some(what) => Err(format!("machine {host} partition {partition}: {what}")),
            None => Ok(()),
        }
    }

    /// Lets all sinks come to the ends of their logs, and checks what they were given and what came of it.
    ///
    /// # Errors
    /// A violation.
    pub fn check_sinks(&mut self) -> Result<(), String> {
        let end_ns = self.now_ns + CATCH_UP_NS_MAX;
        while let Some(late) = self.late_sink() {
            if self.now_ns >= end_ns {
                return Err(format!("{late} {} s after the end", CATCH_UP_NS_MAX / SECOND_NS));
            }
            self.run_until(self.now_ns + 100 * MS_NS)?;
        }
        for partition in PartitionId::up_to(self.swarm.partition_count) {
            let log = CommittedRecords::of(self.oracle.entries(partition));
            let whole = built_anew(partition, self.oracle.entries(partition))?;
            for (number, host) in self.hosts.iter().enumerate() {
                let Some(folder) = &host.sinks else { continue };
                let all = locked(&folder.given);
                let Some(given) = all.get(&partition) else { continue };
                let history = History::new(history_settings(&folder.folder), Clock::system());
                let found = history.contents(partition).map_err(|error| error.to_string())?;
                self.counts.sink_records += given.records.len() as u64;
                self.counts.sink_gaps += given.gaps.len() as u64;
                self.counts.sink_restarts += given.restart_count;
                let checked = log.check_given(given).and_then(|()| log.check_history(given, &found, &whole));
                checked.map_err(|what| {
                    format!("the history of partition {partition} on machine {number}: {what}")
                })?;
            }
        }
        Ok(())
    }

    /// A sink that has not got and written all that is committed.
    fn late_sink(&self) -> Option<String> {
        for (number, host) in self.hosts.iter().enumerate() {
            for SinkRun { partition, follower, .. } in host.process.iter().flat_map(|process| &process.sinks)
            {
                let (has, known) = (follower.acknowledged().index, self.oracle.known(*partition));
                if has < known || !follower.is_persisted() {
                    let reason = follower.failure();
                    return Some(format!(
                        "the sink of partition {partition} on machine {number} has {has} of {known} entries ({reason})"
                    ));
                }
            }
        }
        None
    }
}

/// The history of a log that nothing has disturbed.
fn built_anew(partition: PartitionId, entries: &[(Vec<u8>, SinkPosition)]) -> Result<Contents, String> {
    let folder = temporary_directory();
    let history = History::new(history_settings(&folder), Clock::system());
    let fill = || {
        let mut sink = history.open(partition)?;
        entries.iter().try_for_each(|(bytes, place)| sink.deliver(&Batch::new(bytes.clone(), *place)))?;
        sink.flush()
    };
    fill().map_err(|failure: Failure| failure.to_string())?;
    history.contents(partition).map_err(|error| error.to_string())
}

/// The committed records of a partition.
#[derive(Default)]
struct CommittedRecords {
    /// By position.
    hashes: Vec<(i64, u64)>,
    /// Where each instance begins and ends.
    spans: BTreeMap<i64, (i64, i64)>,
}

impl CommittedRecords {
    fn of(entries: &[(Vec<u8>, SinkPosition)]) -> Self {
        let mut log = Self::default();
        for record in entries.iter().flat_map(|(bytes, _)| records(bytes)).map_while(Result::ok) {
            log.hashes.push((record.header.position, hash_of(&record)));
            let (header, position) = (&record.header, record.header.position);
            if header.value_type == ValueType::ProcessInstance {
                let span = log.spans.entry(header.key).or_insert((position, i64::MAX));
                let ends =
                    [ProcessInstanceIntent::ElementCompleted, ProcessInstanceIntent::ElementTerminated];
                if ends.iter().any(|end| header.intent == (*end).into()) {
                    span.1 = position;
                }
            }
        }
        log
    }

    /// Every record was given once, or told to be gone.
    fn check_given(&self, given: &Given) -> Result<(), String> {
        for &(position, hash) in &self.hashes {
            let is_missed =
                given.gaps.iter().any(|gap| (gap.first_position..=gap.last_position).contains(&position));
            match given.records.get(&position) {
                Some(found) if *found == hash && !is_missed => {}
                None if is_missed => {}
                found => {
                    return Err(format!(
                        "record {position} of {}: {found:?}, gaps {:?}",
                        self.hashes.len(),
                        given.gaps
                    ));
                }
            }
        }
        if given.records.len() > self.hashes.len() {
            return Err(format!("{} records were given of {}", given.records.len(), self.hashes.len()));
        }
        Ok(())
    }

    /// What was seen whole is there, as in a history of the whole log.
    fn check_history(&self, given: &Given, found: &Contents, whole: &Contents) -> Result<(), String> {
        let first = given.gaps.iter().map(|gap| gap.first_position).min().unwrap_or(i64::MAX);
        let last = given.gaps.iter().map(|gap| gap.last_position).max().unwrap_or(0);
        let was_seen = |instance: i64| match self.spans.get(&instance) {
            Some((began, ended)) => *began > last || *ended < first,
            None => false,
        };
        let mut row_count = 0;
        for table in found.keys().chain(whole.keys()) {
            // Its marks say how the file came to be.
            if table == "open.db/mark" {
                continue;
            }
            let rows = |contents: &Contents| {
                let rows = contents.get(table).cloned().unwrap_or_default();
                let mut rows: Vec<_> =
                    rows.into_iter().filter(|row| given.gaps.is_empty() || was_seen(row.0)).collect();
                rows.sort_unstable();
                rows
            };
            let (found, whole) = (rows(found), rows(whole));
            row_count += whole.len();
            if found != whole {
                let surplus = found.iter().find(|row| !whole.contains(row));
                let missing = whole.iter().find(|row| !found.contains(row));
                return Err(format!(
                    "{table} has {} rows where {} are right; surplus {surplus:?}, missing {missing:?}, gaps {:?}",
                    found.len(),
                    whole.len(),
                    given.gaps
                ));
            }
        }
        if row_count == 0 && given.gaps.is_empty() {
            return Err("nothing is in it".to_owned());
        }
        Ok(())
    }
}
