//! The history of one partition: takes records, writes rows, keeps within its space.
//!
//! A write goes in this order, so that a crash at any moment is made good by reading the log again:
//!
//! ```text
//! 1  definitions.db   what was deployed            rows by key: a second time changes nothing
//! 2  DAY.db           instances that have ended    the same
//! 3  open.db          what runs, what left it, counts, budget and the place in the log: all or nothing
//! ```
//!
//! Searches that begin between 2 and 3 would find an instance twice: [`Gate`] keeps them out for that moment.

mod filling;
mod logs;

use std::collections::HashMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use rusqlite::{Connection, ErrorCode, OptionalExtension, params};
use tidemill_sinks::{Batch, Failure, Gap, Place, Present, Sink};

use crate::budget::{Budget, Level};
use crate::connections::Connections;
use crate::counts::Counts;
use crate::draft::{Definitions, Draft, Stored};
use crate::files::{Day, Files};
use crate::limits::HISTORY_SLICES_WRITTEN_MAX;
use crate::projector::{Fate, Projector};
use crate::row::Row;
use crate::settings::Settings;
use crate::tables::*;
use crate::with_instance_rows;
use logs::{Logs, sync};
use tidemill_search::rfc3339;

/// Memory for pages of a file that is written, KiB.
const CACHE_KIB: u32 = 16 << 10;

/// The mark of [`Gate::known_since_ms`].
const KNOWN_SINCE: &str = "known_since";

/// Between the searches of a partition and its store.
#[derive(Debug, Default)]
pub struct Gate {
    /// Held by searches while they begin, and by the store while an instance changes its file.
    files: RwLock<()>,
    /// A search has met a damaged file.
    is_suspect: AtomicBool,
    /// Time of the first record behind the last gap in the log, epoch ms; 0 without one.
    known_since_ms: AtomicI64,
    /// What runs is not all known, because the log has a gap.
    is_incomplete: AtomicBool,
    /// What searches read with.
    pub connections: Connections,
}

impl Gate {
    /// For a search, until it has begun to read every file.
    pub fn begin(&self) -> RwLockReadGuard<'_, ()> {
        self.files.read().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Has the store look at its files.
    pub fn suspect(&self) {
        self.is_suspect.store(true, Ordering::Release);
    }

    /// What was deployed or began before this time, epoch ms, may be missing; `None` where nothing is.
    pub fn known_since_ms(&self) -> Option<i64> {
        Some(self.known_since_ms.load(Ordering::Acquire)).filter(|since| *since > 0)
    }

    /// Whether searches may miss instances that run.
    pub fn is_incomplete(&self) -> bool {
        self.is_incomplete.load(Ordering::Acquire)
    }

    fn set_incomplete(&self, is_incomplete: bool) {
        self.is_incomplete.store(is_incomplete, Ordering::Release);
    }

    /// For who changes which files there are.
    pub fn close(&self) -> RwLockWriteGuard<'_, ()> {
        self.files.write().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

/// Whether counts of earlier readings of the log are still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Recount {
    /// No, or they belong to records that are gone.
    No,
    /// They are, and no record was read yet.
    Waits,
    /// They go, from this time on, epoch ms.
    From(i64),
}

/// The history of a partition, as its writer has it.
pub struct Store {
    partition: u32,
    files: Files,
    settings: Settings,
    gate: Arc<Gate>,
    running: Connection,
    /// Writes to the files of days, and reads what runs.
    ended: Connection,
    /// Write-ahead logs of these two.
    logs: [Logs; 2],
    definitions: Connection,
    projector: Projector,
    /// The place in the log that is durable, and that of the last batch.
    durable: Place,
    delivered: Place,
    /// The highest key of a record when rows were written last.
    stored_key_max: i64,
    /// Files of days that are attached for writing.
    attached: Vec<Day>,
    pruned: Option<Day>,
    /// The log is read again: its first record says from when on it is counted again.
    recount: Recount,
    /// Records are missing, and the first one behind them has not come yet.
    is_behind_gap: bool,
}

/// Opens a database as all of them are opened.
///
/// # Errors
/// It cannot be opened, or is none.
pub fn open(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(path)?;
    // A crash of the machine takes back the last writes together with their place: the log has them still.
    connection.execute_batch(&format!(
        "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA journal_size_limit = 8388608;
         PRAGMA cache_size = -{CACHE_KIB}; PRAGMA temp_store = MEMORY;",
    ))?;
    connection.set_prepared_statement_cache_capacity(128);
    Ok(connection)
}

macro_rules! instance_rows {
    ($($rows:ident: $row:ident),+) => {
        fn create_tables(connection: &Connection, database: &str) -> rusqlite::Result<()> {
            $($row::create(connection, database)?;)+
            Ok(())
        }

        /// Copies all of an instance from the running ones to `database`.
        fn copy(connection: &Connection, database: &str, instance: i64) -> rusqlite::Result<()> {
            $({
                let (table, owner) = ($row::TABLE, $row::OWNER);
                let sql = format!(
                    "INSERT OR REPLACE INTO {database}.{table} SELECT * FROM running.{table} WHERE {owner} = ?"
                );
                connection.prepare_cached(&sql)?.execute([instance])?;
            })+
            Ok(())
        }

        /// Removes all of an instance from the running ones.
        fn forget(connection: &Connection, instance: i64) -> rusqlite::Result<()> {
            $({
                let sql = format!("DELETE FROM main.{} WHERE {} = ?", $row::TABLE, $row::OWNER);
                connection.prepare_cached(&sql)?.execute([instance])?;
            })+
            Ok(())
        }

        /// Writes the rows of these instances that wait; `choose` also gets the table. Rows up to `key_max` may be
        /// there already.
        fn write(
            connection: &Connection,
            draft: &Draft,
            (database, key_max): (&str, i64),
            choose: &dyn Fn(i64, &'static str) -> bool,
        ) -> rusqlite::Result<()> {
            $({
                let mut replacing = connection.prepare_cached(&$row::insertion(database))?;
                // What replaces nothing needs no way back, which costs more than the row.
                let adding = $row::insertion(database).replacen(" OR REPLACE", "", 1);
                let mut adding = connection.prepare_cached(&adding)?;
                let rows = draft.$rows.0.values().filter(|row| choose(row.owner(), $row::TABLE));
                let mut rows: Vec<_> = rows.collect();
                // In their order they fill one page after the other.
                rows.sort_unstable_by_key(|row| row.key);
                for row in rows {
                    let is_there = row.key <= key_max
                        || match row.put(&mut adding) {
                            Err(error) if is_conflict(&error) => true,
                            added => added.map(|()| false)?,
                        };
                    if is_there {
                        row.put(&mut replacing)?;
                    }
                }
            })+
            Ok(())
        }

        /// The tables of instances.
        pub const INSTANCE_TABLES: &[&str] = &[$(<$row as Row>::TABLE),+];

        /// The same, each with the column that names the instance.
        pub const OWNERS: &[(&str, &str)] = &[$((<$row as Row>::TABLE, <$row as Row>::OWNER)),+];
    };
}
with_instance_rows!(instance_rows);

impl Store {
    /// Opens the history of a partition where it stopped. One that is damaged is put aside and begins anew.
    ///
    /// # Errors
    /// The disk does not give or take files.
    pub fn open(partition: u32, settings: Settings, gate: Arc<Gate>) -> Result<Self, Failure> {
        let files = Files::open(&settings.partition_folder(partition)).map_err(Failure::of)?;
        match Self::try_open(partition, &settings, &gate, &files) {
            Err(error) if is_damage(&error) => {
                tracing::error!(partition, "the history is damaged and begins anew from the log: {error}");
                gate.connections.close();
                if !is_sound(&files.definitions()) {
                    Files::put_aside(&files.definitions()).map_err(Failure::of)?;
                }
                Files::put_aside(&files.running()).map_err(Failure::of)?;
                Self::try_open(partition, &settings, &gate, &files).map_err(Failure::of)
            }
            opened => opened.map_err(Failure::of),
        }
    }

    fn try_open(
        partition: u32,
        settings: &Settings,
        gate: &Arc<Gate>,
        files: &Files,
    ) -> rusqlite::Result<Self> {
        let mut running = open(&files.running())?;
        create_tables(&running, "main")?;
        Counts::create(&running)?;
        running.execute_batch(
            "CREATE TABLE IF NOT EXISTS main.mark (name TEXT PRIMARY KEY, number INTEGER NOT NULL) STRICT;
             CREATE TABLE IF NOT EXISTS main.gap (first_position INTEGER PRIMARY KEY, last_position INTEGER NOT NULL)
               STRICT;",
        )?;
        let mut ended = Connection::open_in_memory()?;
        ended.execute("ATTACH ? AS running", [files.running().to_string_lossy()])?;
        ended.execute_batch("PRAGMA temp_store = MEMORY")?;
        ended.set_prepared_statement_cache_capacity(128);
        let logs = [Logs::watch(&mut running)?, Logs::watch(&mut ended)?];
        let definitions = open(&files.definitions())?;
        create_definitions(&definitions)?;
        let budget = Budget::new(settings.share());
        let projector = Projector::new(partition, settings.masks.clone(), settings.keeps_ended, budget);
        let mut store = Self {
            partition,
            files: files.clone(),
            settings: settings.clone(),
            gate: Arc::clone(gate),
            running,
            ended,
            logs,
            definitions,
            projector,
            durable: Place::START,
            delivered: Place::START,
            stored_key_max: 0,
            attached: Vec::new(),
            pruned: None,
            recount: Recount::No,
            is_behind_gap: false,
        };
        store.take_marks()?;
        store.gate.set_incomplete(store.is_in_gap()?);
        Ok(store)
    }

    fn mark(&self, name: &str) -> rusqlite::Result<Option<i64>> {
        let mut statement = self.running.prepare_cached("SELECT number FROM main.mark WHERE name = ?")?;
        statement.query_row([name], |row| row.get(0)).optional()
    }

    fn take_marks(&mut self) -> rusqlite::Result<()> {
        let form = self.mark("form")?;
        if form.is_some_and(|form| form < FORM) {
            upgrade(&self.running)?;
            for day in self.files.days().unwrap_or_default() {
                upgrade(&open(&self.files.day(day))?)?;
            }
            Counts::recount_running(&self.running)?;
            self.running.execute("UPDATE main.mark SET number = ? WHERE name = 'form'", [FORM])?;
        }
        if form.is_some_and(|form| form > FORM) {
            let found = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_NOTADB);
            return Err(rusqlite::Error::SqliteFailure(
                found,
                Some("it has the form of another version".into()),
            ));
        }
        if let Some(since_ms) = self.mark(KNOWN_SINCE)? {
            self.is_behind_gap = since_ms == 0;
            self.tell_known_since(since_ms);
        }
        if self.mark("recount")?.is_some() {
            self.recount = Recount::Waits;
        }
        if let (Some(index), Some(next_position)) = (self.mark("index")?, self.mark("next_position")?) {
            let chain = self.mark("chain")?.map(|chain| chain as u64);
            self.durable = Place { index: index as u64, next_position, chain };
            self.delivered = self.durable;
            let (left, as_of) = (self.mark("budget_left")?, self.mark("budget_as_of")?);
            let pace_left = self.mark("budget_pace")?.unwrap_or(0);
            self.projector.budget.restore(left.unwrap_or(0), pace_left, as_of.unwrap_or(0));
            self.stored_key_max = self.mark("key_max")?.unwrap_or(i64::MAX);
            self.projector.key_max = self.stored_key_max;
        }
        Ok(())
    }

    /// Notes that the log before this time was not seen whole; 0 where the time is not known yet.
    fn known_since(&self, time_ms: i64) -> rusqlite::Result<()> {
        self.tell_known_since(time_ms);
        let sql = "INSERT OR REPLACE INTO main.mark VALUES (?, ?)";
        self.running.execute(sql, params![KNOWN_SINCE, time_ms]).map(drop)
    }

    fn tell_known_since(&self, time_ms: i64) {
        self.gate.known_since_ms.store(time_ms, Ordering::Release);
        if time_ms > 0 {
            let (partition, since) = (self.partition, rfc3339(time_ms));
            tracing::warn!(
                partition,
                since,
                "the history has nothing that ended before this time: the log was gone already"
            );
        }
    }

    fn put_marks(&self) -> rusqlite::Result<()> {
        let place = self.delivered;
        let mut statement = self.running.prepare_cached("INSERT OR REPLACE INTO main.mark VALUES (?, ?)")?;
        let budget = &self.projector.budget;
        let marks = [
            ("form", FORM),
            ("index", place.index as i64),
            ("next_position", place.next_position),
            ("budget_left", budget.left),
            ("budget_pace", budget.pace_left),
            ("budget_as_of", budget.as_of_ms),
            ("key_max", self.projector.key_max),
        ];
        for (name, number) in marks {
            statement.execute(params![name, number])?;
        }
        match place.chain {
            Some(chain) => statement.execute(params!["chain", chain as i64]).map(drop),
            None => self.running.execute("DELETE FROM main.mark WHERE name = 'chain'", []).map(drop),
        }
    }

    /// Writes all that waits.
    fn write(&mut self) -> rusqlite::Result<()> {
        let stored = Stored { connection: &self.running, key_max: self.stored_key_max };
        self.projector.settle_all(&stored)?;
        if !self.projector.draft.definitions.is_empty() {
            write_definitions(&mut self.definitions, &mut self.projector.draft.definitions)?;
            sync(&self.files.definitions())?;
        }
        let days = self.days_of_ended();
        self.attach(&days)?;
        let gate = Arc::clone(&self.gate);
        begin(&self.ended)?;
        begin(&self.running)?;
        // All that takes time happens before searches have to wait.
        let prepared = self.write_ended(&days).and_then(|()| self.write_running());
        let committed = prepared.and_then(|()| {
            let _closed = gate.close();
            commit(&self.ended)?;
            commit(&self.running)
        });
        committed.inspect_err(|_| {
            roll_back(&self.ended);
            roll_back(&self.running);
        })?;
        if matches!(self.recount, Recount::From(_)) {
            self.recount = Recount::No;
        }
        self.durable = self.delivered;
        self.stored_key_max = self.projector.key_max;
        self.projector.clear();
        for day in days.keys() {
            sync(&self.files.day(*day))?;
        }
        let [running, ended] = &self.logs;
        running.shorten(&self.running)?;
        ended.shorten(&self.ended)
    }

    /// The days on which what waits has ended, each with the instances that go there.
    fn days_of_ended(&self) -> Days {
        let mut days = Days::new();
        for (instance, fate) in &self.projector.fates {
            if fate.level != Level::Counts {
                days.entry(Day::of(fate.ended)).or_default().insert(*instance, *fate);
            }
        }
        // Decisions that no instance has asked for have ended at once.
        for decision in self.lone_decisions() {
            days.entry(Day::of(decision.evaluated)).or_default();
        }
        days
    }

    fn lone_decisions(&self) -> impl Iterator<Item = &DecisionInstance> {
        let decisions = self.projector.draft.decisions.0.values();
        decisions.filter(|decision| decision.instance == 0 && self.settings.keeps_ended)
    }

    /// Attaches the files of these days, and lets go of others when there are many.
    fn attach(&mut self, days: &Days) -> rusqlite::Result<()> {
        let new: Vec<Day> = days.keys().filter(|day| !self.attached.contains(day)).copied().collect();
        if self.attached.len() + new.len() > HISTORY_SLICES_WRITTEN_MAX {
            self.ended.flush_prepared_statement_cache();
            for day in self.attached.extract_if(.., |day| !days.contains_key(day)) {
                let name = database(day);
                Logs::empty(&self.ended, &name);
                self.ended.execute_batch(&format!("DETACH {name}"))?;
            }
        }
        for day in new {
            let path = self.files.day(day);
            // So that it has the settings of all.
            drop(open(&path)?);
            let name = database(day);
            self.ended.execute(&format!("ATTACH ? AS {name}"), [path.to_string_lossy()])?;
            // A write of a second fits into the cache: else pages are written again and again.
            self.ended.execute_batch(&format!(
                "PRAGMA {name}.synchronous = NORMAL; PRAGMA {name}.cache_size = -{CACHE_KIB};"
            ))?;
            create_tables(&self.ended, &name)?;
            self.attached.push(day);
        }
        Ok(())
    }

    fn write_ended(&self, days: &Days) -> rusqlite::Result<()> {
        for (day, ended) in days {
            let name = database(*day);
            let mut kept = HashMap::new();
            for (instance, fate) in ended {
                // What is known only in part never takes the place of what was known whole.
                if fate.is_whole || !is_there_whole(&self.ended, &name, *instance)? {
                    kept.insert(*instance, fate.level);
                    if fate.level == Level::Full && *instance <= self.stored_key_max {
                        copy(&self.ended, &name, *instance)?;
                    }
                }
            }
            write(&self.ended, &self.projector.draft, (&name, 0), &|instance, table| {
                let level = kept.get(&instance);
                level.is_some_and(|level| *level == Level::Full || table == Instance::TABLE)
            })?;
            let mut statement = self.ended.prepare_cached(&DecisionInstance::insertion(&name))?;
            for decision in self.lone_decisions().filter(|decision| Day::of(decision.evaluated) == *day) {
                decision.put(&mut statement)?;
            }
        }
        Ok(())
    }

    fn write_running(&self) -> rusqlite::Result<()> {
        let Projector { fates, draft, .. } = &self.projector;
        for instance in fates.keys().filter(|instance| **instance <= self.stored_key_max) {
            forget(&self.running, *instance)?;
        }
        write(&self.running, draft, ("main", self.stored_key_max), &|instance, table| {
            !fates.contains_key(&instance) && (instance != 0 || table != DecisionInstance::TABLE)
        })?;
        if let Recount::From(time_ms) = self.recount {
            Counts::forget_from(&self.running, time_ms)?;
            self.running.execute("DELETE FROM main.mark WHERE name = 'recount'", [])?;
        }
        draft.counts.write(&self.running)?;
        self.put_marks()
    }

    /// Removes what is too old or too much: whole days, the oldest first, and never the newest.
    fn prune(&mut self) -> Result<(), Failure> {
        let now = Day::of(self.projector.budget.as_of_ms);
        let days = self.files.days().map_err(Failure::of)?;
        let oldest = now.minus(self.settings.days);
        let mut bytes = Files::byte_count(&self.files.running());
        for (at, day) in days.into_iter().enumerate() {
            let path = self.files.day(day);
            bytes += Files::byte_count(&path);
            let is_gone = day < oldest || (at > 0 && bytes > self.settings.share());
            if is_gone && !self.attached.contains(&day) {
                let _closed = self.gate.close();
                self.gate.connections.close();
                Files::remove(&path).map_err(Failure::of)?;
            }
        }
        if self.pruned != Some(now) {
            let days_ms = i64::from(self.settings.days) * 24 * 3600 * 1000;
            Counts::fold(&self.running, self.projector.budget.as_of_ms - days_ms).map_err(Failure::of)?;
            // These counts go wrong only while a gap in the log is not filled. With a million instances this takes seconds.
            if self.pruned.is_some() && self.gate.is_incomplete() {
                Counts::recount_running(&self.running).map_err(Failure::of)?;
            }
            self.pruned = Some(now);
        }
        Ok(())
    }

    /// Looks at all files. Where one is damaged the log is read again, as far as it reaches.
    fn put_damaged_aside(&mut self) -> Result<(), Failure> {
        let days = self.files.days().map_err(Failure::of)?.into_iter().map(|day| self.files.day(day));
        let all = days.chain([self.files.definitions(), self.files.running()]);
        let damaged: Vec<_> = all.filter(|path| !is_sound(path)).collect();
        if damaged.is_empty() {
            return Ok(());
        }
        if !damaged.contains(&self.files.running()) {
            self.restart()?;
        }
        self.gate.connections.close();
        for path in &damaged {
            Files::put_aside(path).map_err(Failure::of)?;
        }
        Err(Failure(format!(
            "{} damaged files of the history were put aside; it reads the log again",
            damaged.len()
        )))
    }

    /// Turns an error of the database into a failure. Damaged files are put aside: the next start reads the log again.
    fn failed(&self, error: &rusqlite::Error) -> Failure {
        if is_damage(error) {
            tracing::error!(partition = self.partition, "the history is damaged: {error}");
            self.gate.connections.close();
            let others =
                self.attached.iter().map(|day| self.files.day(*day)).chain([self.files.definitions()]);
            for path in others.filter(|path| !is_sound(path)).chain([self.files.running()]) {
                if let Err(error) = Files::put_aside(&path) {
                    return Failure(format!("a damaged file of the history cannot be put aside: {error}"));
                }
            }
        }
        Failure(format!("the history cannot be written: {error}"))
    }
}

impl Sink for Store {
    fn acknowledged(&self) -> Place {
        self.durable
    }

    fn deliver(&mut self, batch: &Batch) -> Result<(), Failure> {
        for record in batch.records_where(Projector::wants) {
            let record = record.map_err(Failure::of)?;
            if self.recount == Recount::Waits {
                self.recount = Recount::From(record.header.timestamp);
            }
            if std::mem::take(&mut self.is_behind_gap) {
                self.known_since(record.header.timestamp).map_err(|error| self.failed(&error))?;
            }
            let stored = Stored { connection: &self.running, key_max: self.stored_key_max };
            self.projector.take(&record, &stored).map_err(|error| self.failed(&error))?;
        }
        self.delivered = batch.place();
        if self.projector.is_full() {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        if self.gate.is_suspect.swap(false, Ordering::AcqRel) {
            self.put_damaged_aside()?;
        }
        self.write().map_err(|error| self.failed(&error))?;
        self.prune()
    }

    fn skip(&mut self, gap: Gap, next: Place) -> Result<(), Failure> {
        if gap.record_count() > 0 {
            let noted = self.running.execute(
                "INSERT OR REPLACE INTO main.gap VALUES (?, ?)",
                [gap.first_position, gap.last_position],
            );
            noted.and_then(|_| self.known_since(0)).map_err(|error| self.failed(&error))?;
            self.is_behind_gap = true;
            self.begin_gap().map_err(|error| self.failed(&error))?;
        }
        self.delivered = next;
        self.flush()?;
        Counts::recount_running(&self.running).map_err(Failure::of)
    }

    fn restart(&mut self) -> Result<(), Failure> {
        // Days stay: what the log still has is written there again.
        let tables = INSTANCE_TABLES.iter().chain(&["mark", "gap", "now"]);
        let sql: String = tables.map(|table| format!("DELETE FROM main.{table};")).collect();
        let marks = format!("INSERT INTO main.mark VALUES ('recount', 1), ('form', {FORM});");
        let emptied = self.running.execute_batch(&format!("BEGIN IMMEDIATE; {sql} {marks} COMMIT"));
        self.recount = Recount::Waits;
        self.is_behind_gap = false;
        self.gate.known_since_ms.store(0, Ordering::Release);
        emptied.map_err(|error| self.failed(&error))?;
        self.projector.clear();
        self.projector.budget = Budget::new(self.settings.share());
        (self.projector.key_max, self.stored_key_max) = (0, 0);
        (self.durable, self.delivered) = (Place::START, Place::START);
        self.gate.set_incomplete(false);
        Ok(())
    }

    fn lacks_state(&self) -> bool {
        self.gate.is_incomplete()
    }

    fn take_state(&mut self, state: &mut dyn Present) -> Result<(), Failure> {
        self.fill(state)
    }
}

/// Instances that ended, by the day.
type Days = HashMap<Day, HashMap<i64, Fate>>;

/// Gives a file of an earlier form the columns and indexes that searches count on.
fn upgrade(connection: &Connection) -> rusqlite::Result<()> {
    // Its columns were others.
    connection.execute("DROP INDEX IF EXISTS main.variable_by_1", [])?;
    for column in ["tags", "business_id"] {
        let sql = "SELECT EXISTS (SELECT 1 FROM pragma_table_info('instance') WHERE name = ?)";
        if !connection.query_row(sql, [column], |row| row.get(0))? {
            connection.execute(
                &format!("ALTER TABLE main.instance ADD COLUMN {column} TEXT NOT NULL DEFAULT ''"),
                [],
            )?;
        }
    }
    create_tables(connection, "main")
}

fn begin(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch("BEGIN")
}

fn commit(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch("COMMIT")
}

fn roll_back(connection: &Connection) {
    if !connection.is_autocommit()
        && let Err(error) = connection.execute_batch("ROLLBACK")
    {
        tracing::warn!("a write of the history cannot be taken back: {error}");
    }
}

/// Whether the file of a day has an instance whose beginning was seen.
fn is_there_whole(connection: &Connection, database: &str, instance: i64) -> rusqlite::Result<bool> {
    let sql = format!("SELECT EXISTS (SELECT 1 FROM {database}.instance WHERE key = ? AND started > 0)");
    connection.prepare_cached(&sql)?.query_row([instance], |row| row.get(0))
}

/// The name under which the file of a day is attached.
fn database(day: Day) -> String {
    format!("day_{}", day.number())
}

fn is_conflict(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation)
}

/// Whether an error means that a file is not what was written.
pub fn is_damage(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
}

/// Whether SQLite finds nothing wrong with a file.
pub fn is_sound(path: &Path) -> bool {
    let check = |connection: Connection| {
        connection.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0))
    };
    Connection::open(path).and_then(check).is_ok_and(|answer| answer == "ok")
}

fn create_definitions(connection: &Connection) -> rusqlite::Result<()> {
    Process::create(connection, "main")?;
    Decision::create(connection, "main")?;
    Requirements::create(connection, "main")?;
    Form::create(connection, "main")?;
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.element_name (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
           name TEXT NOT NULL, PRIMARY KEY (definition, element_id)) STRICT, WITHOUT ROWID",
    )
}

fn write_definitions(connection: &mut Connection, new: &mut Definitions) -> rusqlite::Result<()> {
    let transaction = connection.transaction()?;
    for (process, names) in &new.processes {
        put_all(&transaction, std::slice::from_ref(process))?;
        let mut statement =
            transaction.prepare_cached("INSERT OR IGNORE INTO main.element_name VALUES (?, ?, ?)")?;
        for (element_id, name) in names {
            statement.execute(params![process.key, element_id, name])?;
        }
    }
    put_all(&transaction, &new.decisions)?;
    put_all(&transaction, &new.requirements)?;
    put_all(&transaction, &new.forms)?;
    for key in &new.deleted {
        for table in [Process::TABLE, Decision::TABLE, Requirements::TABLE, Form::TABLE] {
            // Instances that ended may still be asked for: what they ran stays, marked.
            transaction.execute(&format!("UPDATE main.{table} SET state = 1 WHERE key = ?"), [key])?;
        }
    }
    transaction.commit()?;
    *new = Definitions::default();
    Ok(())
}

fn put_all<T: Row>(connection: &Connection, rows: &[T]) -> rusqlite::Result<()> {
    let mut statement = connection.prepare_cached(&T::insertion("main"))?;
    rows.iter().try_for_each(|row| row.put(&mut statement))
}
