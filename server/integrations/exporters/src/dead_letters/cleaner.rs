//! Applies erasures and masks to the dead-letter files of this broker.
//!
//! The sink that wrote a file may be paused or removed, or run on another broker by now, so the cleaner reads the log itself.
//! It does so only while there are files. It starts at the oldest entry, and retains the log that it has not applied, so a
//! restart needs no stored position. Another replica reads the part of a log that this broker does not have.
//!
//! A lagging sink can write a letter after its erasure was read. Each new letter is therefore checked against the erasures
//! in memory. If there were too many to remember, a new letter makes the cleaner read the log again.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use std::{fs, io};

use tidemill_cluster::{ClusterSettings, ClusterView, Topic};
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_journal::{JournalHandle, LogHold};
use tidemill_sinks::limits::SINK_LOG_BYTES_MAX;
use tidemill_sinks::{Failure, Sinks};

use super::counts::{FileId, file_id};
use super::erasures::{self, Erased, Scan};
use super::redaction::{Letter, Outcome, Rules};
use super::{DeadLetterFile, DeadLetterStore, ignore_missing, unusable};
use crate::leader::Broker;
use crate::limits::REMEMBERED_ERASURE_COUNT_MAX;

/// A step starts no further scan after this time.
const STEP_TIME: Duration = Duration::from_secs(1);
/// How long a replay waits for a log that cannot be read yet.
const WAIT_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The progress in the log of one partition.
#[derive(Default)]
struct Cursor {
    /// The last entry that was read.
    index: u64,
    /// Whether to start again after the end of the log. Starting at once could starve the older letters.
    needs_rescan: bool,
    /// Whether the log that was compacted before the oldest entry is known to be irrelevant, or has been reported.
    is_start_known: bool,
    hold: Option<LogHold>,
}

/// How the cleaner has learned of a letter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Append,
    NewFile,
    KnownFile,
}

#[derive(Default)]
struct State {
    cursors: BTreeMap<PartitionId, Cursor>,
    erased: Erased,
    /// Whether erasures were dropped from memory.
    has_forgotten: bool,
    /// Whether a file may have data that must be removed.
    is_dirty: bool,
    /// The files and the masks of the last check.
    files: HashSet<FileId>,
    settings: Option<Arc<ClusterSettings>>,
}

pub struct Cleaner {
    view: Arc<ClusterView>,
    sinks: Sinks,
    state: Mutex<State>,
    /// It is locked while the files are cleaned, and during a batch of a replay.
    working: Mutex<()>,
}

impl Cleaner {
    pub fn new(view: Arc<ClusterView>, sinks: Sinks) -> Self {
        Self { view, sinks, state: Mutex::default(), working: Mutex::default() }
    }

    /// Keeps the cleaner from changing any file.
    pub fn exclude(&self) -> MutexGuard<'_, ()> {
        locked(&self.working)
    }

    /// The settings, if they have masks.
    fn masks(&self) -> Option<Arc<ClusterSettings>> {
        Some(self.view.settings().current()).filter(|it| !it.is_pending && it.has_masks())
    }

    /// Retains the log that a cursor has yet to read, if this broker has it.
    fn hold(&self, partition: PartitionId, cursor: &mut Cursor) {
        let next_index = if cursor.needs_rescan { 1 } else { cursor.index + 1 };
        cursor.hold = self.sinks.journal(partition).map(|it| it.hold(next_index, SINK_LOG_BYTES_MAX, false));
    }

    /// Follows the logs that can erase a letter.
    fn watch(&self, state: &mut State, partition: PartitionId, letter: Option<&Letter<'_>>, origin: Origin) {
        for partition in letter.and_then(Letter::instance_partition).into_iter().chain([partition]) {
            let needs_rescan = origin != Origin::KnownFile && state.has_forgotten;
            if needs_rescan || !state.cursors.contains_key(&partition) {
                let cursor = state.cursors.entry(partition).or_default();
                cursor.needs_rescan = cursor.index > 0;
                // The sink retains the log after the records that it is exporting.
                cursor.is_start_known |= origin == Origin::Append;
                self.hold(partition, cursor);
            }
        }
    }

    /// Checks a line that has just been appended.
    pub fn note(&self, partition: PartitionId, line: &[u8]) {
        let (letter, settings) = (Letter::parse(line), self.masks());
        let state = &mut *locked(&self.state);
        self.watch(state, partition, letter.as_ref(), Origin::Append);
        let rules = Rules {
            partition,
            erased: &state.erased,
            commands: &HashSet::new(),
            settings: settings.as_deref(),
        };
        state.is_dirty |= rules.apply(letter.as_ref()) != Outcome::Unchanged;
    }

    /// Reads the new part of each log, and cleans the files.
    pub fn step(&self, broker: &Broker) -> Result<(), Failure> {
        let _exclusive = self.exclude();
        self.clean(&broker.dead_letters).map_err(unusable)?;
        let end_ns = broker.clock.monotonic_ns() + STEP_TIME.as_nanos() as u64;
        let (mut partitions, unknown): (Vec<_>, Vec<_>) =
            self.partitions().into_iter().partition(|partition| broker.topic(*partition).is_some());
        // Their numbers may be used again, with a new log.
        locked(&self.state)
            .cursors
            .extend(unknown.into_iter().map(|partition| (partition, Cursor::default())));
        // A log that cannot be read now is tried again in the next step.
        while !partitions.is_empty() && broker.clock.monotonic_ns() < end_ns && !self.is_full() {
            partitions.retain(|partition| self.read(broker, *partition, false) == Some(true));
        }
        self.clean(&broker.dead_letters).map_err(unusable)
    }

    /// Applies the current masks, and all erasures that were committed in a topic before the call. Returns `false` if it
    /// needs more time. The caller must hold [`Self::exclude`].
    pub fn catch_up(&self, broker: &Broker, topic: &Topic, end_ns: u64) -> Result<bool, Failure> {
        self.view.wait_for_settings().ok_or_else(|| Failure::from(ClusterSettings::PENDING))?;
        let clean = || self.clean(&broker.dead_letters).map_err(unusable);
        clean()?;
        for partition in self.partitions().into_iter().filter(|partition| topic.contains(*partition)) {
            // After a restart, entries are durable before they are known to be committed. On a slow disk, it is the reverse.
            let end_of = |it: JournalHandle| it.durable_index().max(it.committed_index());
            let end = || self.sinks.journal(partition).map_or(0, end_of);
            let (last, wait_end_ns) = (end(), broker.clock.monotonic_ns() + WAIT_TIME.as_nanos() as u64);
            let index = || locked(&self.state).cursors.get(&partition).map_or(u64::MAX, |it| it.index);
            loop {
                match self.read(broker, partition, self.view.own_term(partition).is_none()) {
                    Some(true) if broker.clock.monotonic_ns() >= end_ns => return clean().map(|()| false),
                    Some(true) if self.is_full() => clean()?,
                    Some(true) => {}
                    Some(false) if index() >= last.min(end()) => break,
                    _ if broker.clock.monotonic_ns() < wait_end_ns => std::thread::sleep(POLL_INTERVAL),
                    _ => {
                        return Err(Failure::from(format!(
                            "cannot check partition {partition} for deletions, because it is unavailable"
                        )));
                    }
                }
            }
        }
        clean().map(|()| true)
    }

    fn partitions(&self) -> Vec<PartitionId> {
        locked(&self.state).cursors.keys().copied().collect()
    }

    fn is_full(&self) -> bool {
        locked(&self.state).erased.subjects.len() >= REMEMBERED_ERASURE_COUNT_MAX
    }

    /// Reads the next part of a log. Returns whether there is more, or `None` if no replica can read it. With `may_lag`,
    /// the end of the local log is not taken for the end of the partition's.
    fn read(&self, broker: &Broker, partition: PartitionId, may_lag: bool) -> Option<bool> {
        let Some(after) = locked(&self.state).cursors.get(&partition).map(|it| it.index) else {
            return Some(false);
        };
        let local = self.sinks.journal(partition).and_then(|journal| erasures::scan(&journal, after).ok());
        let is_enough = local.as_ref().is_some_and(|it| it.start == after && (it.has_more || !may_lag));
        let remote = if is_enough { Vec::new() } else { broker.peers.erasures(partition, after) };
        // A replica that has nothing to read cannot fill a gap.
        let rank = |it: &Scan| (it.end == after, it.start, std::cmp::Reverse(it.end));
        let scan = local.into_iter().chain(remote).min_by_key(rank)?;
        let state = &mut *locked(&self.state);
        state.is_dirty |= state.erased.add(partition, &scan);
        let cursor = state.cursors.get_mut(&partition)?;
        if scan.start > after && (after > 0 || !cursor.is_start_known) {
            tracing::warn!(
                partition = partition.get(),
                "cannot check dead letters against log that has been compacted; repeat the deletion requests that this broker \
                 has missed, or has received before release 0.5"
            );
        }
        cursor.is_start_known |= scan.end > 0;
        let starts_again = !scan.has_more && std::mem::take(&mut cursor.needs_rescan);
        cursor.index = if starts_again { 0 } else { scan.end };
        Some(scan.has_more || starts_again)
    }

    /// Rewrites the files that have data which must be removed, and then releases the log that has been read.
    fn clean(&self, store: &DeadLetterStore) -> io::Result<()> {
        let (settings, mut state) = (self.masks(), locked(&self.state));
        // The lock makes sure that the note of an append is not discarded.
        let files = store.all_files()?;
        if files.is_empty() {
            *state = State::default();
            return store.remove_temporary();
        }
        let ids = files.iter().filter_map(|(_, file)| Some(file_id(&fs::metadata(&file.path).ok()?)));
        let ids: HashSet<FileId> = ids.collect();
        // An operator may have moved a file here.
        let has_new_file = !ids.is_subset(&state.files);
        if std::mem::take(&mut state.is_dirty) || has_new_file || settings != state.settings {
            let (erased, known) = (state.erased.clone(), std::mem::replace(&mut state.files, ids));
            state.settings.clone_from(&settings);
            drop(state);
            // One file that fails must not keep data in the others.
            let results = files.iter().map(|(_, file)| {
                store.remove_temporary()?;
                ignore_missing(self.clean_file(store, file, (&erased, settings.as_deref()), &known))
            });
            let error = results.filter_map(Result::err).reduce(|first, _| first);
            state = locked(&self.state);
            if let Some(error) = error {
                state.is_dirty = true;
                return store.remove_temporary().and(Err(error));
            }
        }
        let state = &mut *state;
        if state.erased.subjects.len() >= REMEMBERED_ERASURE_COUNT_MAX {
            state.erased.subjects = HashSet::new();
            state.has_forgotten = true;
            // A letter that was appended during the rewrite needs the erasures that are dropped here.
            state.cursors.values_mut().for_each(|cursor| cursor.needs_rescan |= state.is_dirty);
        }
        state.cursors.iter_mut().for_each(|(partition, cursor)| self.hold(*partition, cursor));
        Ok(())
    }

    fn clean_file(
        &self,
        store: &DeadLetterStore,
        file: &DeadLetterFile,
        (erased, settings): (&Erased, Option<&ClusterSettings>),
        known: &HashSet<FileId>,
    ) -> io::Result<()> {
        let is_known = known.contains(&file_id(&fs::metadata(&file.path)?));
        let (partition, origin) =
            (file.partition, if is_known { Origin::KnownFile } else { Origin::NewFile });
        let rules = Rules { partition, erased, commands: &HashSet::new(), settings };
        let mut commands = HashSet::new();
        let mut needs_rewrite = rules.apply(None) == Outcome::Removed && file.has_replayed_text()?;
        self.watch(&mut locked(&self.state), partition, None, origin);
        for line in file.lines()? {
            let line = line?;
            let letter = Letter::parse(&line);
            self.watch(&mut locked(&self.state), partition, letter.as_ref(), origin);
            commands.extend(letter.as_ref().and_then(|letter| letter.erased_command(erased)));
            needs_rewrite |= !line.is_empty() && rules.apply(letter.as_ref()) != Outcome::Unchanged;
        }
        if !needs_rewrite {
            return Ok(());
        }
        let (rules, mut removed, mut changed) = (Rules { commands: &commands, ..rules }, 0_u64, 0_u64);
        store.rewrite(file, |line| {
            let outcome = rules.apply(Letter::parse(&line).as_ref());
            removed += u64::from(outcome == Outcome::Removed);
            changed += u64::from(matches!(outcome, Outcome::Changed(_)));
            match outcome {
                Outcome::Unchanged => Some(line),
                Outcome::Changed(line) => Some(line),
                Outcome::Removed => None,
            }
        })?;
        tracing::info!(path = %file.path.display(), removed, changed, "applied deletions and masks to dead letters");
        locked(&self.state).files.extend(fs::metadata(&file.path).ok().as_ref().map(file_id));
        Ok(())
    }
}
