//! Writes the history of one partition.
//!
//! A *write* applies the projector's draft in memory, and publishes the result through the [`Gate`]. It does not touch the
//! files. The [`maintenance`] appends blocks and takes [checkpoints](checkpoint) in the background. After a crash, the store
//! continues from its last checkpoint and reads the log again.

mod checkpoint;
mod copying;
mod definitions;
mod erasure;
mod filling;
mod job;
mod maintenance;
pub(crate) mod marks;
pub(crate) mod migration;
mod patching;
mod placement;
mod purge;
mod recovery;
mod retention;
pub(crate) mod saved;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};

use tidemill_core::ErrorContext;
use tidemill_core::background::Backoff;
use tidemill_core::ids::PartitionId;
use tidemill_pages::Database;
use tidemill_record::value::{ClockValue, Value};
use tidemill_record::{ClockIntent, HistoryDeletionIntent, RecordView, ValueType};
use tidemill_sinks::{BackfillSource, Batch, Failure, Gap, Sink, SinkPosition};

use crate::archive::{Archive, Group, KnownValues};
use crate::counts::Counts;
use crate::database::{self, corruption, io_error, is_corruption};
use crate::draft::Stored;
use crate::files::Files;
use crate::gate::{Catalog, Databases, Gate};
use crate::projector::Projector;
use crate::recent::{Recent, Update};
use crate::tables::{TABLES, Table};
use crate::{History, HistoryFile, replication};
use checkpoint::Checkpoints;
use copying::COPY_BACKOFF;
use erasure::{Deletions, Erasures};
use job::Job;
use maintenance::{Completion, Schedule};
use marks::{Marks, UNKNOWN, VERSION};
use saved::{SAVED_TABLES, Saved};

const SECOND_NS: u64 = 1_000_000_000;

/// For each table, the statements that read and delete the rows of an instance.
static SELECTIONS: LazyLock<Vec<String>> = LazyLock::new(|| of_instance("SELECT *"));
static DELETIONS: LazyLock<Vec<String>> = LazyLock::new(|| {
    [of_instance("DELETE"), vec!["DELETE FROM main.list_item WHERE instance = ?".to_owned()]].concat()
});

fn of_instance(verb: &str) -> Vec<String> {
    TABLES
        .iter()
        .map(|Table { name, owner, .. }| format!("{verb} FROM main.{name} WHERE {owner} = ?"))
        .collect()
}

/// The writer of a partition's history. After an error it must be dropped and opened again.
pub struct Store {
    partition: PartitionId,
    history: History,
    files: Files,
    gate: Arc<Gate>,
    running: Database,
    definitions: Database,
    archive: Archive,
    projector: Projector,
    /// The marks as of the last delivered batch.
    marks: Marks,
    saved: Saved,
    known_values: KnownValues,
    erasures: Erasures,
    checkpoints: Checkpoints,
    schedule: Schedule,
    job: Option<Job<Completion>>,
    grouping: Option<Job<Group>>,
    /// The position of the last write.
    visible: SinkPosition,
    /// The position of the last checkpoint.
    durable: SinkPosition,
    /// The counters from this time on are replaced, because the log is read again.
    recount_from_ms: Option<i64>,
    /// The day on which old counters were last summed up.
    folded_day: Option<i64>,
    copy_backoff: Backoff,
    /// The segments of other replicas that have turned out not to fit into a hole.
    misfits: BTreeSet<HistoryFile>,
    /// When the next attempt to copy the history is due, monotonic ns.
    copy_due_ns: u64,
    /// Whether the operator prefers a gap to waiting for a copy.
    accepts_gaps: bool,
    /// Whether segments were lost, and it has not been checked yet whether the log can restore them.
    may_rebuild: bool,
    /// The time at which it was opened. Metrics do not count older records, which are being read again.
    opened_ms: i64,
}

impl Store {
    /// Opens the history of a partition. Corrupt files are quarantined, and their content is read from the log again.
    pub(crate) fn open(partition: PartitionId, history: History, gate: Arc<Gate>) -> Result<Self, Failure> {
        let files = history.settings.files(partition);
        files.create().and_then(|()| replication::finish_copy(&files, &gate)).map_err(Failure::of)?;
        let checked = if gate.take_suspicion() { recovery::quarantine(&files, &gate, false) } else { Ok(()) };
        match checked.and_then(|()| Self::try_open(partition, &history, &gate)) {
            Err(error) if is_corruption(&error) => {
                tracing::error!(partition = partition.get(), "the history is corrupt: {error}");
                recovery::quarantine(&files, &gate, !files.has_suspects()).map_err(Failure::of)?;
                Self::try_open(partition, &history, &gate)
            }
            opened => opened,
        }
        .context("cannot open the history")
    }

    fn try_open(partition: PartitionId, history: &History, gate: &Arc<Gate>) -> rusqlite::Result<Self> {
        let files = history.settings.files(partition);
        let open = |path: std::path::PathBuf| {
            let database = Database::open(&path, history.settings.sizes().page_bytes)?;
            database.set_prepared_statement_cache_capacity(128);
            database::limit_cache(&database, history.settings.buffer_bytes() / 2).map(|()| database)
        };
        let running = open(files.running())?;
        Marks::create(&running)?;
        let marks = Marks::read(&running)?;
        if marks.version > VERSION {
            return Err(io_error(format!("it has version {}, from a later release", marks.version)));
        }
        let definitions = open(files.definitions())?;
        let definitions_version: i64 =
            definitions.pragma_query_value(None, "user_version", |row| row.get(0))?;
        if definitions_version < marks.definitions_version
            || marks.version > 0 && !definitions.table_exists(None, "process")?
        {
            return Err(corruption("definitions.db is missing or outdated"));
        }
        definitions::create(&definitions)?;
        let mut store = Self {
            partition,
            history: history.clone(),
            gate: Arc::clone(gate),
            archive: Archive::default(),
            projector: Projector::new(partition, &history.settings),
            saved: Saved::default(),
            known_values: KnownValues::default(),
            erasures: Erasures::default(),
            checkpoints: Checkpoints::default(),
            schedule: Schedule::default(),
            job: None,
            grouping: None,
            visible: marks.place(),
            durable: marks.place(),
            files,
            running,
            definitions,
            marks,
            recount_from_ms: None,
            folded_day: None,
            copy_backoff: COPY_BACKOFF,
            copy_due_ns: 0,
            misfits: BTreeSet::new(),
            accepts_gaps: false,
            may_rebuild: false,
            opened_ms: history.clock.wall().ms(),
        };
        gate.erasure_position.store(store.durable.next_position - 1, Ordering::Release);
        store.schedule.idle_ns = store.now_ns();
        store.recover()?;
        Ok(store)
    }

    fn now_ns(&self) -> u64 {
        self.history.clock.monotonic_ns()
    }

    /// Converts an error. After corruption, the store checks its files when it is opened again. This includes the
    /// databases even if a segment is suspected, because the work on a segment also reads them.
    fn failed(&self, error: rusqlite::Error) -> Failure {
        if is_corruption(&error) {
            self.gate.suspect();
        }
        Failure::new("cannot write the history", error)
    }

    /// Applies the draft, and publishes everything.
    fn write(&mut self) -> rusqlite::Result<()> {
        self.write_with(Deletions::new())
    }

    fn write_with(&mut self, mut deletions: Deletions) -> rusqlite::Result<()> {
        let mut draft = self.projector.take_draft();
        if !draft.definitions.is_empty() {
            definitions::write(&self.definitions, &draft.definitions)?;
        }
        let erased = self.note_deletions(&draft, &mut deletions)?;
        let update = self.write_rows(&mut draft, &Arc::clone(&self.gate).recent(), erased.as_ref())?;
        if let Some(time_ms) = self.recount_from_ms.take() {
            Counts::forget_from(&self.running, time_ms)?;
        }
        draft.counts.write(&self.running)?;
        if !deletions.is_empty() {
            self.delete(deletions)?;
        }
        if self.marks.last_ms >= self.opened_ms || self.marks.clock_pinned.is_some() {
            self.gate.add_activity(&draft.activity);
        }
        self.publish_with(update)
    }

    /// The draft must be empty.
    fn publish_with(&mut self, update: Update) -> rusqlite::Result<()> {
        let (marks, budget) = (&mut self.marks, &self.projector.budget);
        (marks.budget_left, marks.budget_pace, marks.budget_as_of) =
            (Some(budget.left), budget.pace_left, budget.as_of_ms);
        (marks.key_max, self.visible) = (self.projector.key_max, marks.place());
        self.saved.note(&update);
        let position = self.visible.next_position;
        marks.rebuild_end.take_if(|end| *end <= self.visible.index as i64);
        marks.lost_at.take_if(|_| marks.gap_end == 0);
        let is_behind = position < self.gate.published_position.fetch_max(position, Ordering::Relaxed);
        let mut catalog = Catalog {
            is_rebuilding: is_behind || self.may_rebuild || marks.rebuild_end.is_some(),
            has_running: self.running.prepare_cached("SELECT 1 FROM main.now")?.exists([])?,
            databases: Some(Databases {
                running: self.running.commit()?,
                definitions: self.definitions.commit()?,
            }),
            marks: marks.clone(),
            segments: Arc::clone(&self.archive.segments),
            groups: Arc::clone(&self.archive.groups),
            tail: self.archive.tail.pages.clone(),
            erasures: self.erasures.pending(),
        };
        let mut published = self.gate.write();
        self.gate.recent_mut(&mut published).apply(update, self.now_ns());
        // The previous catalog is freed after the lock is released.
        std::mem::swap(&mut *published, &mut catalog);
        Ok(())
    }

    /// Deletes all running instances and the rows of `other_tables`. The draft and the tail must be empty.
    fn clear_running(&mut self, other_tables: &[&str]) -> rusqlite::Result<()> {
        let tables = ["age_slot", "now", "stuck", "list_item"].into_iter().chain(SAVED_TABLES);
        let tables = tables.chain(TABLES.iter().map(|table| table.name));
        for table in tables.chain(other_tables.iter().copied()) {
            self.running.execute(&format!("DELETE FROM main.{table}"), [])?;
        }
        (self.saved, self.checkpoints.is_wanted) = (Saved::default(), true);
        let removed = self.gate.recent().documents().map(|(key, _)| key).collect();
        self.publish_with(Update { removed, ..Update::default() })
    }

    /// Deletes an instance from the tables of the running ones.
    fn delete_instance(&self, key: i64) -> rusqlite::Result<()> {
        DELETIONS.iter().try_for_each(|sql| self.running.prepare_cached(sql)?.execute([key]).map(drop))
    }

    /// Must precede the projection of records, because a value that was stored without its mask would stay.
    fn apply_policy(&mut self) -> Result<(), Failure> {
        let policy = self.history.confirmed_policy()?;
        let mode = policy.mode.ok_or_else(|| Failure::from("the history was turned off"))?;
        if self.marks.place().index == 0 && [0, UNKNOWN].contains(&self.marks.archive_from) {
            self.marks.only_policy = policy.fingerprint();
        } else {
            self.marks.only_policy.take_if(|it| Some(*it) != policy.fingerprint());
        }
        self.projector.configure(mode, policy.masks, policy.removed_masks);
        Ok(())
    }

    /// Whether reading the log again stores everything that the intact segments have.
    fn can_reproduce_rows(&self) -> bool {
        self.history
            .confirmed_policy()
            .is_ok_and(|it| [None, self.marks.only_policy].contains(&it.fingerprint()))
    }

    fn project(&mut self, batch: &Batch) -> rusqlite::Result<()> {
        let (gate, mut recent) = (Arc::clone(&self.gate), None);
        self.checkpoints.delivered_ns = self.now_ns();
        for record in batch.records_where(Projector::wants) {
            let record = record.map_err(io_error)?;
            let time_ms = record.header.timestamp;
            if self.marks.archive_from == UNKNOWN {
                self.truncate_archive(record.header.position)?;
                (self.marks.archive_from, self.recount_from_ms) = (0, Some(time_ms));
            }
            if self.marks.known_since == Some(0) {
                self.marks.known_since = Some(time_ms);
            }
            (self.marks.last_ms, self.marks.idle_ms, self.schedule.idle_ns) =
                (time_ms, 0, self.checkpoints.delivered_ns);
            self.marks.check_rewrite(record.header.position, time_ms);
            self.checkpoints.event_bytes += record.body.len();
            let is_deletion = record.header.value_type == ValueType::HistoryDeletion
                && record.header.intent == HistoryDeletionIntent::Deleted.into();
            if is_deletion || record.header.value_type == ValueType::Purge {
                self.gate.erasure_position.store(record.header.position, Ordering::Release);
            }
            if record.header.value_type == ValueType::Purge {
                recent = None;
                self.purge()?;
            }
            self.take(&record, recent.get_or_insert_with(|| gate.recent()))?;
        }
        self.marks.set_place(batch.position());
        Ok(())
    }

    fn take(&mut self, record: &RecordView<'_>, recent: &Recent) -> rusqlite::Result<()> {
        if record.header.value_type == ValueType::Clock {
            let is_set = record.header.intent == ClockIntent::Pinned.into();
            let clock = ClockValue::take(record.body).ok().filter(|_| is_set);
            if clock.is_none() && self.marks.is_clock_controlled() {
                self.marks.controlled_until = Some(record.header.position);
            }
            self.marks.clock_pinned = clock.as_ref().filter(|it| it.offset == 0).map(|it| it.time);
            self.marks.clock_offset = clock.map(|it| it.offset);
        }
        let stored = Stored { connection: &self.running, recent, key_max: self.marks.key_max };
        self.projector.take(record, &stored)
    }

    /// Forgets the running instances. What the log still has replaces the archive from its first record on.
    fn reset(&mut self) -> rusqlite::Result<()> {
        self.write_tail()?;
        let mut marks = Marks::default();
        (marks.version, marks.archive_from) = (self.marks.version, UNKNOWN);
        marks.definitions_version = self.marks.definitions_version;
        (marks.sampled_until, marks.expired_until) = (self.marks.sampled_until, self.marks.expired_until);
        (marks.first_segment, marks.expired_position) =
            (self.marks.first_segment, self.marks.expired_position);
        let Marks { diverged_at, diverged_position, diverged_last_ms, .. } = self.marks;
        (marks.diverged_at, marks.diverged_position, marks.diverged_last_ms) =
            (diverged_at, diverged_position, diverged_last_ms);
        (self.marks, self.projector) = (marks, Projector::new(self.partition, &self.history.settings));
        self.clear_running(&[])?;
        self.persist()
    }

    /// Writes all blocks, applies retention and takes a checkpoint.
    fn write_everything(&mut self) -> rusqlite::Result<()> {
        self.write()?;
        self.write_tail()?;
        self.expire()?;
        (self.schedule.periodic_ns, self.schedule.slots_ns, self.erasures.due_ns) = (0, 0, 0);
        self.persist()
    }
}

impl Sink for Store {
    fn acknowledged(&self) -> SinkPosition {
        self.visible
    }

    fn persisted(&self) -> SinkPosition {
        self.durable
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.apply_policy()?;
        self.project(batch).and_then(|()| self.limit_memory()).map_err(|error| self.failed(error))
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.write_everything().map_err(|error| self.failed(error))
    }

    fn publish(&mut self) -> Result<(), Failure> {
        self.write().map_err(|error| self.failed(error))
    }

    fn maintain(&mut self) -> Result<bool, Failure> {
        self.step().map_err(|error| self.failed(error))
    }

    fn needs_flush(&self) -> bool {
        self.job.is_some() || !self.archive.tail.pages.is_empty() || self.has_undurable_changes()
    }

    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        if gap.record_count() > 0 {
            // After the loss of `open.db`, the archive has a part of the gap, or all of it.
            let first = gap.first_position.max(self.unarchived_from()).min(gap.last_position);
            let marks = &mut self.marks;
            // After a divergence, the archive still has what ended before the start of the log.
            let is_restart = marks.diverged_at.is_some() && marks.archive_from == UNKNOWN;
            if !(is_restart || self.accepts_gaps || self.history.was_off()) {
                marks.lost_at = Some(self.history.clock.wall().ms());
            }
            marks.add_hole(first, gap.last_position);
            (marks.gap_end, marks.known_since, marks.unsure_key) =
                (gap.last_position, Some(0), Some(marks.key_max));
            marks.resumed_index = Some(next.index as i64);
            self.expect_copy();
        }
        self.marks.set_place(next);
        self.flush()
    }

    fn restart(&mut self) -> Result<(), Failure> {
        let marks = &mut self.marks;
        if marks.last_ms > 0 {
            (marks.diverged_at, marks.diverged_position, marks.diverged_last_ms) = (
                Some(self.history.clock.wall().ms()),
                Some(marks.place().next_position),
                Some(marks.last_ms),
            );
        }
        self.reset().map_err(|error| self.failed(error))?;
        // The other log may be shorter.
        self.gate.published_position.store(0, Ordering::Relaxed);
        self.publish()
    }

    fn start_reading(&mut self, last_index: u64) {
        self.marks.rebuild_end = Some(last_index as i64).filter(|index| *index > 0);
    }

    fn needs_repair(&self) -> bool {
        self.has_suspects() || self.may_rebuild || self.is_copy_due()
    }

    fn is_recovering(&self) -> bool {
        self.gate.is_copying.load(Ordering::Acquire)
    }

    fn repair(&mut self, first_index: u64) -> bool {
        let may_rebuild = std::mem::take(&mut self.may_rebuild);
        if may_rebuild
            && first_index <= 1
            && self.can_reproduce_rows()
            && let Some(sampled_until) = self.marks.sampled_before_loss
        {
            tracing::warn!(partition = self.partition.get(), "rebuilding the history from the log");
            self.marks.sampled_until = sampled_until;
            if let Err(error) = self.reset() {
                tracing::warn!(partition = self.partition.get(), "{}", self.failed(error));
            }
            return true;
        }
        // The log cannot help, so searches report a loss from now on.
        if may_rebuild && self.publish().is_err() {
            return true;
        }
        // Opening checks the files.
        self.has_suspects() || (self.is_copy_due() && self.copy(first_index))
    }

    fn accept_gaps(&mut self, accepts: bool) {
        if std::mem::replace(&mut self.accepts_gaps, accepts) != accepts {
            self.expect_copy();
        }
    }

    fn needs_backfill(&self) -> bool {
        self.marks.unsure_key.is_some()
    }

    fn backfill(&mut self, state: &mut dyn BackfillSource) -> Result<(), Failure> {
        self.apply_policy()?;
        self.projector.extend_removed_masks();
        self.fill(state)
    }
}
