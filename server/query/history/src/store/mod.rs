//! Writes the history of one partition.
//!
//! A write commits three files, in this order:
//!
//! ```text
//! 1  definitions.db   deployed resources       writing them again has no effect
//! 2  the archive      ended instances          rows beyond the position of step 3 are removed at the next start
//! 3  open.db          running instances, counters, and the position in the log
//! ```
//!
//! A search that started between 2 and 3 would find an instance twice, so the [`Gate`] is closed for that time.
//!
//! A write for a waiting search does not sync the last two files. After a power failure, `open.db` can then be ahead of the
//! archive, so such a write also puts the ended instances into the [`redo`] log.

mod copying;
mod corruption;
mod definitions;
mod erasure;
mod filling;
pub(crate) mod marks;
mod migration;
mod placement;
mod purge;
pub(crate) mod redo;
mod retention;

use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};

use rusqlite::Connection;
use tidemill_core::background::Backoff;
use tidemill_core::ids::PartitionId;
use tidemill_core::level::Level;
use tidemill_record::value::{ClockValue, Value};
use tidemill_record::{ClockIntent, HistoryDeletionIntent, RecordView, ValueType};
use tidemill_sinks::{BackfillSource, Batch, Failure, Gap, Sink, SinkPosition};

use crate::archive::Archive;
use crate::counts::Counts;
use crate::database::{self, io_error};
use crate::draft::Stored;
use crate::files::Files;
use crate::gate::{Catalog, Gate};
use crate::limits::{ARCHIVE_SEGMENT_BYTES, SEGMENTS_PER_SHARE};
use crate::projector::Projector;
use crate::recent::{Recent, Update};
use crate::tables::{TABLES, Table, create_tables};
use crate::{History, list_items, replication};
use copying::COPY_BACKOFF;
use marks::{Marks, UNKNOWN, VERSION};
use redo::{REDO_TABLES, RecentLog};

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

/// The rollups that a flush builds while the log is idle. Otherwise it builds one.
const ROLLUPS_PER_IDLE_FLUSH: usize = 8;

/// When a write becomes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Durability {
    /// Before it returns.
    Synced,
    /// With the next synced write.
    Deferred,
}

/// The writer of a partition's history. After an error it must be dropped and opened again.
pub struct Store {
    partition: PartitionId,
    history: History,
    files: Files,
    gate: Arc<Gate>,
    running: Connection,
    definitions: Connection,
    archive: Archive,
    projector: Projector,
    /// The marks as of the last delivered batch.
    marks: Marks,
    recent_log: RecentLog,
    /// The position of the last write.
    visible: SinkPosition,
    /// The position of the last synced write.
    durable: SinkPosition,
    /// The counters from this time on are replaced, because the log is read again.
    recount_from_ms: Option<i64>,
    /// The day on which old counters were last summed up.
    folded_day: Option<i64>,
    copy_backoff: Backoff,
    /// When the next attempt to copy the history is due, monotonic ns.
    copy_due_ns: u64,
    /// Whether the operator prefers a gap to waiting for a copy.
    accepts_gaps: bool,
    /// When an incomplete erasure is repeated, monotonic ns.
    erasure_due_ns: Option<u64>,
    /// The time at which it was opened. Metrics do not count older records, which are being read again.
    opened_ms: i64,
}

impl Store {
    /// Opens the history of a partition. Corrupt files are quarantined, and their content is read from the log again.
    pub(crate) fn open(partition: PartitionId, history: History, gate: Arc<Gate>) -> Result<Self, Failure> {
        let files = history.settings.files(partition);
        files.create().and_then(|()| replication::finish_copy(&files, &gate)).map_err(Failure::of)?;
        let checked =
            if gate.take_suspicion() { corruption::quarantine(&files, &gate, false) } else { Ok(()) };
        match checked.and_then(|()| Self::try_open(partition, &history, &gate)) {
            Err(error) if database::is_corruption(&error) => {
                tracing::error!(partition = partition.get(), "the history is corrupt: {error}");
                corruption::quarantine(&files, &gate, true).map_err(Failure::of)?;
                Self::try_open(partition, &history, &gate)
            }
            opened => opened,
        }
        .map_err(|error| Failure(format!("cannot open the history: {error}")))
    }

    fn try_open(partition: PartitionId, history: &History, gate: &Arc<Gate>) -> rusqlite::Result<Self> {
        let files = history.settings.files(partition);
        let running = database::open(&files.running())?;
        Marks::create(&running)?;
        let marks = Marks::read(&running)?;
        if marks.version > VERSION {
            return Err(io_error(format!("it has version {}, from a later release", marks.version)));
        }
        let definitions = database::open(&files.definitions())?;
        definitions::create(&definitions)?;
        let cache_bytes = history.settings.buffer_bytes() / 2;
        database::limit_cache(&running, cache_bytes)?;
        database::defer_syncs(&running)?;
        database::limit_cache(&definitions, cache_bytes)?;
        let mut store = Self {
            partition,
            history: history.clone(),
            gate: Arc::clone(gate),
            archive: Archive::open(&files, marks.first_segment, cache_bytes)?,
            projector: Projector::new(partition, &history.settings),
            recent_log: RecentLog::default(),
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
            accepts_gaps: false,
            erasure_due_ns: None,
            opened_ms: history.clock.wall().ms(),
        };
        gate.erasure_position.store(store.durable.next_position - 1, Ordering::Release);
        store.recover()?;
        Ok(store)
    }

    /// Makes the files agree with each other.
    fn recover(&mut self) -> rusqlite::Result<()> {
        redo::create(&self.running)?;
        list_items::create(&self.running)?;
        let (recent_log, recent) = RecentLog::read(&self.running, self.history.clock.monotonic_ns())?;
        *self.gate.recent_mut(&mut self.gate.write()) = recent;
        self.recent_log = recent_log;
        let is_current = self.marks.version == VERSION;
        if is_current {
            self.recover_archive()?;
        } else {
            self.marks.archive_from = self.archive.last_position().map_or(0, |position| position + 1);
            self.migrate_archive()?;
        }
        self.running.execute_batch("BEGIN")?;
        Counts::create(&self.running)?;
        erasure::create(&self.running)?;
        if is_current || self.marks.version == 0 {
            create_tables(&self.running)
        } else {
            self.migrate_running()
        }?;
        self.marks.version = VERSION;
        self.note_missing_segments();
        let Marks { key_max, budget_left, budget_pace, budget_as_of, .. } = self.marks;
        self.projector.key_max = key_max;
        if let Some(left) = budget_left {
            self.projector.budget.restore(left, budget_pace, budget_as_of);
        }
        self.commit()?;
        self.files.sync().map_err(io_error)?;
        self.expect_copy();
        self.erase()
    }

    /// Removes the rows that `open.db` does not know yet, and restores those that a power failure has lost. Searches may be
    /// running, so acknowledged rows are never removed.
    fn recover_archive(&mut self) -> rusqlite::Result<()> {
        let unsynced = redo::read_archived(&self.running)?;
        self.archive.truncate(self.durable.next_position.max(self.marks.archive_from))?;
        self.gate.connections.close();
        if !unsynced.is_empty() {
            self.archive.request_sync()?;
        }
        let last = self.archive.last_position();
        for (position, document) in unsynced.into_iter().filter(|(position, _)| Some(*position) > last) {
            let segment_count = self.archive.segments().len();
            let evaluated_ms = document.decisions.first().map_or(0, |decision| decision.evaluated);
            let time_ms = document.instances.first().map_or(evaluated_ms, |instance| instance.ended);
            self.archive.append(&document, position, time_ms, self.segment_bytes())?;
            // Segments must become durable in order, because the next recovery continues after the last row.
            if self.archive.segments().len() > segment_count {
                self.archive.commit()?;
            }
        }
        Ok(())
    }

    /// Whether no broker can return to release 0.3, which would ignore the redo log and the items of lists.
    fn has_current_formats(&self) -> bool {
        self.history.cluster().is_none_or(|cluster| cluster.level() >= Level::RELEASE_0_4)
    }

    /// Writes the draft. Returns the durability that it got, which can be more than was requested.
    fn write(&mut self, requested: Durability) -> rusqlite::Result<Durability> {
        let mut draft = self.projector.take_draft();
        if !draft.definitions.is_empty() {
            definitions::write(&mut self.definitions, &draft.definitions)?;
        }
        self.running.execute_batch("BEGIN")?;
        let has_deletions = erasure::note(&self.running, &draft)?;
        let mut durability =
            if has_deletions || !self.has_current_formats() { Durability::Synced } else { requested };
        let update = self.write_rows(&mut draft, &Arc::clone(&self.gate).recent(), &mut durability)?;
        if let Some(time_ms) = self.recount_from_ms.take() {
            Counts::forget_from(&self.running, time_ms)?;
        }
        draft.counts.write(&self.running)?;
        self.commit_with(durability, update)?;
        if self.marks.last_ms >= self.opened_ms || self.marks.clock_pinned.is_some() {
            self.gate.add_activity(&draft.activity);
        }
        if durability == Durability::Synced {
            self.erase()?;
        }
        Ok(durability)
    }

    /// Durably commits the archive, and the open transaction of the running instances with the marks.
    fn commit(&mut self) -> rusqlite::Result<()> {
        self.commit_with(Durability::Synced, Update::default())
    }

    fn commit_with(&mut self, durability: Durability, update: Update) -> rusqlite::Result<()> {
        let (marks, budget) = (&mut self.marks, &self.projector.budget);
        (marks.budget_left, marks.budget_pace, marks.budget_as_of) =
            (Some(budget.left), budget.pace_left, budget.as_of_ms);
        marks.key_max = self.projector.key_max;
        marks.write(&self.running)?;
        let is_synced = durability == Durability::Synced;
        if is_synced {
            redo::clear_archived(&self.running)?;
        }
        self.archive.prepare()?;
        let has_running = self.running.prepare_cached("SELECT 1 FROM main.now")?.exists([])?;
        let mut catalog = self.gate.write();
        self.archive.commit()?;
        if is_synced {
            self.archive.sync()?;
        }
        self.running.execute_batch("COMMIT")?;
        self.gate.recent_mut(&mut catalog).apply(
            update,
            self.recent_log.last_number,
            self.history.clock.monotonic_ns(),
        );
        *catalog = Catalog {
            is_open: true,
            segments: self.archive.segments().to_vec(),
            complete_since_ms: marks.complete_since_ms(),
            is_incomplete: marks.unsure_key.is_some(),
            recorded_since_ms: marks.recorded_since_ms(),
            expired_position: marks.expired_position,
            has_running,
            pinned_ms: marks.clock_pinned,
            offset_ms: marks.clock_offset.unwrap_or(0),
        };
        drop(catalog);
        self.visible = marks.place();
        if is_synced {
            database::sync(&self.files.running())?;
            self.durable = self.visible;
        }
        Ok(())
    }

    /// Deletes all running instances and the rows of `other_tables`, and commits the open transaction.
    fn clear_running(&mut self, other_tables: &[&str]) -> rusqlite::Result<()> {
        let tables =
            TABLES.iter().map(|table| table.name).chain(["now", "stuck", "list_item"]).chain(REDO_TABLES);
        for table in tables.chain(other_tables.iter().copied()) {
            self.running.execute(&format!("DELETE FROM main.{table}"), [])?;
        }
        self.recent_log = RecentLog::default();
        let removed = self.gate.recent().documents().map(|(key, _)| key).collect();
        self.commit_with(Durability::Synced, Update { removed, ..Update::default() })
    }

    /// Release 0.3 would not delete a rollup together with an instance, and after a gap the targets may be missing.
    fn needs_rollups(&self) -> bool {
        self.archive.needs_rollups() && self.has_current_formats() && self.marks.unsure_key.is_none()
    }

    /// Searches work without rollups, so a failure does not stop the history. A search reports corrupt blocks itself.
    fn build_rollups(&mut self, count: usize) {
        for _ in 0..count {
            if self.needs_rollups()
                && let Err(error) = self.archive.build_rollup(&self.definitions)
            {
                tracing::warn!(
                    partition = self.partition.get(),
                    "cannot build a rollup, so analytics will be slower: {error}"
                );
            }
        }
    }

    fn segment_bytes(&self) -> u64 {
        (self.history.settings.share() / SEGMENTS_PER_SHARE)
            .clamp(ARCHIVE_SEGMENT_BYTES.0, ARCHIVE_SEGMENT_BYTES.1)
    }

    /// Deletes an instance from the tables of the running ones.
    fn delete_instance(&self, key: i64) -> rusqlite::Result<()> {
        DELETIONS.iter().try_for_each(|sql| self.running.prepare_cached(sql)?.execute([key]).map(drop))
    }

    fn project(&mut self, batch: &Batch) -> rusqlite::Result<()> {
        let (gate, mut recent) = (Arc::clone(&self.gate), None);
        for record in batch.records_where(Projector::wants) {
            let record = record.map_err(io_error)?;
            let time_ms = record.header.timestamp;
            if self.marks.archive_from == UNKNOWN {
                self.archive.truncate(record.header.position)?;
                self.gate.write().segments = self.archive.segments().to_vec();
                self.gate.connections.close();
                (self.marks.archive_from, self.recount_from_ms) = (0, Some(time_ms));
            }
            if self.marks.known_since == Some(0) {
                self.marks.known_since = Some(time_ms);
            }
            self.marks.last_ms = time_ms;
            let is_deletion = record.header.value_type == ValueType::HistoryDeletion
                && record.header.intent == HistoryDeletionIntent::Deleted.into();
            if is_deletion || record.header.value_type == ValueType::Purge {
                self.gate.erasure_position.store(record.header.position, Ordering::Release);
            }
            if record.header.value_type == ValueType::Clock {
                let is_set = record.header.intent == ClockIntent::Pinned.into();
                let clock = ClockValue::take(record.body).ok().filter(|_| is_set);
                self.marks.clock_pinned = clock.as_ref().filter(|it| it.offset == 0).map(|it| it.time);
                self.marks.clock_offset = clock.map(|it| it.offset);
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
        let stored = Stored { connection: &self.running, recent, key_max: self.marks.key_max };
        self.projector.take(record, &stored)
    }

    /// Forgets the running instances. What the log still has replaces the archive from its first record on.
    fn reset(&mut self) -> rusqlite::Result<()> {
        self.running.execute_batch("BEGIN")?;
        let mut marks = Marks::default();
        (marks.version, marks.archive_from) = (VERSION, UNKNOWN);
        (marks.sampled_until, marks.expired_until) = (self.marks.sampled_until, self.marks.expired_until);
        (marks.first_segment, marks.expired_position) =
            (self.marks.first_segment, self.marks.expired_position);
        (self.marks, self.projector) = (marks, Projector::new(self.partition, &self.history.settings));
        self.clear_running(&[])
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
        self.project(batch).map_err(|error| self.failed(&error))?;
        if self.projector.is_full(self.history.settings.buffer_bytes()) { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let is_idle = self.marks.place() == self.durable;
        self.write(Durability::Synced).and_then(|_| self.expire()).map_err(|error| self.failed(&error))?;
        self.build_rollups(if is_idle { ROLLUPS_PER_IDLE_FLUSH } else { 1 });
        Ok(())
    }

    fn publish(&mut self) -> Result<(), Failure> {
        let written = self.write(Durability::Deferred).and_then(|durability| match durability {
            Durability::Synced => self.expire(),
            Durability::Deferred => Ok(()),
        });
        written.map_err(|error| self.failed(&error))
    }

    fn needs_flush(&self) -> bool {
        self.visible != self.durable || self.is_eviction_due() || self.needs_rollups()
    }

    fn skip(&mut self, gap: Gap, next: SinkPosition) -> Result<(), Failure> {
        if gap.record_count() > 0 {
            let marks = &mut self.marks;
            (marks.gap_end, marks.known_since, marks.unsure_key) =
                (gap.last_position, Some(0), Some(marks.key_max));
            self.expect_copy();
        }
        self.marks.set_place(next);
        self.flush()
    }

    fn restart(&mut self) -> Result<(), Failure> {
        self.reset().map_err(|error| self.failed(&error))
    }

    fn needs_repair(&self) -> bool {
        self.gate.is_suspect() || self.is_copy_due() || self.is_erasure_due()
    }

    fn is_recovering(&self) -> bool {
        self.gate.is_copying.load(Ordering::Acquire)
    }

    fn repair(&mut self, first_index: u64) -> bool {
        self.gate.has_complete_log.store(first_index <= 1, Ordering::Release);
        if self.is_erasure_due()
            && let Err(error) = self.erase()
        {
            tracing::warn!(partition = self.partition.get(), "{}", self.failed(&error));
            return true;
        }
        // Opening checks the files.
        self.gate.is_suspect() || (self.is_copy_due() && self.copy(first_index))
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
        self.fill(state)
    }
}
