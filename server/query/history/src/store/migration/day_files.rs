//! Migrates a history of release 0.2, which has the rows of ended instances in one file per day.
//!
//! The day files are copied into the archive. Then `open.db` gets its new columns, in the transaction that also sets the new
//! version. An interrupted migration starts again, and skips what the archive already has.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use tidemill_record::KEY_PARTITION_SHIFT;

use crate::archive::{Summary, Values};
use crate::counts::Counts;
use crate::database::{self, io_error};
use crate::document::Document;
use crate::draft::Ended;
use crate::row::{Row, default_of, existing_columns};
use crate::store::Store;
use crate::tables::*;
use crate::values;

/// Instances between two commits.
const INSTANCES_PER_COMMIT: usize = 20_000;

/// A statement that reads the rows of an instance from a day file, with all current columns.
fn selection(connection: &Connection, table: &Table) -> rusqlite::Result<String> {
    let existing = existing_columns(connection, table.name)?;
    if existing.is_empty() {
        return Ok("SELECT ? WHERE 0".to_owned());
    }
    let source = |(name, kind): &(&'static str, &str)| {
        if existing.iter().any(|it| it == name) { *name } else { default_of(kind) }
    };
    let sources: Vec<&str> = table.columns.iter().map(source).collect();
    Ok(format!("SELECT {} FROM {} WHERE {} = ?", sources.join(", "), table.name, table.owner))
}

impl Store {
    /// Copies the day files into the archive.
    pub(in crate::store) fn migrate_archive(&mut self) -> rusqlite::Result<()> {
        let is_repeated = !self.archive.segments.is_empty();
        for path in self.files.day_files().map_err(io_error)? {
            tracing::info!(partition = self.partition.get(), file = %path.display(), "migrating the history of release 0.2");
            if database::is_intact(&path)? {
                self.migrate_day(&path, is_repeated)?;
            } else {
                tracing::error!(partition = self.partition.get(), file = %path.display(), "quarantining a corrupt history file");
                database::quarantine(&path).map_err(io_error)?;
            }
        }
        Ok(())
    }

    fn migrate_day(&mut self, path: &Path, is_repeated: bool) -> rusqlite::Result<()> {
        let day = database::open_existing(path)?;
        if existing_columns(&day, Instance::TABLE)?.is_empty() {
            return Ok(());
        }
        let statements =
            TABLES.iter().map(|table| selection(&day, table)).collect::<rusqlite::Result<Vec<_>>>()?;
        let lists = [
            (Instance::TABLE, "SELECT key, ended FROM instance ORDER BY ended"),
            (
                DecisionInstance::TABLE,
                "SELECT key, evaluated FROM decision_instance WHERE instance = 0 ORDER BY key",
            ),
        ];
        for (table, sql) in lists {
            let mut statement = day.prepare(sql)?;
            let mut rows = statement
                .query_map([], |row| Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)?)))
                .map(Iterator::peekable)?;
            while rows.peek().is_some() {
                let batch = rows.by_ref().take(INSTANCES_PER_COMMIT).collect::<rusqlite::Result<Vec<_>>>()?;
                let mut existing = HashSet::new();
                if is_repeated {
                    let keys = Values::of(batch.iter().map(|(key, _)| *key));
                    existing.extend(self.archive.existing(
                        &self.files,
                        table_number(table).expect("a table of instances"),
                        keys,
                    )?);
                }
                for (key, _) in batch.into_iter().filter(|(key, _)| !existing.contains(key)) {
                    let mut document = Document::default();
                    if table == Instance::TABLE {
                        document.load(&day, &statements, key)?;
                    } else {
                        let sql = "SELECT * FROM decision_instance WHERE key = ?";
                        document
                            .decisions
                            .push(day.prepare_cached(sql)?.query_row([key], DecisionInstance::take)?);
                    }
                    document
                        .variables
                        .iter_mut()
                        .for_each(|variable| variable.hash = values::hash(&variable.value));
                    document.instances.iter_mut().for_each(|instance| instance.incidents = 0);
                    self.archive_instance(0, document)?;
                }
                self.write_tail()?;
            }
        }
        Ok(())
    }

    /// The instances and evaluations that the migration has archived already. Migrated rows have no position, so they stay
    /// when the log is read again.
    pub(in crate::store) fn migrated(&self, ended: &[Ended]) -> rusqlite::Result<HashSet<i64>> {
        let is_migrated = |segment: &&Arc<Summary>| segment.first_position() == Some(0);
        let times = self.archive.segments.iter().filter(is_migrated).filter_map(|segment| segment.times());
        let Some(until_ms) = times.map(|(_, last_ms)| last_ms).max() else { return Ok(HashSet::new()) };
        let old = || ended.iter().filter(|ended| ended.time_ms <= until_ms);
        let instances: Vec<i64> = old().map(|ended| ended.instance).collect();
        let decisions: Vec<i64> = old().flat_map(|ended| &ended.decisions).map(|row| row.key).collect();
        let mut found = HashSet::new();
        for (table, keys) in [(Instance::TABLE, instances), (DecisionInstance::TABLE, decisions)] {
            if !keys.is_empty() {
                let table = table_number(table).expect("a table of instances");
                found.extend(self.archive.existing(&self.files, table, Values::of(keys))?);
            }
        }
        Ok(found)
    }

    /// Upgrades the tables of running instances.
    pub(in crate::store) fn migrate_running(&mut self) -> rusqlite::Result<()> {
        let running = &self.running;
        running.execute_batch("DROP INDEX IF EXISTS main.variable_by_1")?;
        create_tables(running)?;
        running.create_scalar_function("value_hash", 1, FunctionFlags::SQLITE_UTF8, |call| {
            Ok(values::hash(&call.get::<String>(0)?))
        })?;
        let (partition, shift) = (self.partition, KEY_PARTITION_SHIFT);
        running.execute_batch(&format!(
            "UPDATE main.variable SET hash = value_hash(value);
             DELETE FROM main.subscription WHERE instance = 0 AND definition >> {shift} <> {partition};
             CREATE TABLE IF NOT EXISTS main.gap (first_position INTEGER PRIMARY KEY, last_position INTEGER NOT NULL) STRICT;"
        ))?;
        Counts::recount_running(running)?;
        self.marks.gap_end =
            running.query_row("SELECT ifnull(max(last_position), 0) FROM main.gap", [], |row| row.get(0))?;
        running.execute_batch("DROP TABLE main.gap")?;
        // Release 0.2 always sampled. Its budget has the time at which the last instance ended.
        self.marks.last_ms = self.marks.budget_as_of;
        self.marks.sampled_until = if self.marks.budget_as_of > 0 { self.marks.budget_as_of + 1 } else { 0 };
        // It also counted the keys of other partitions.
        let mut key_max = 0;
        for table in [
            Instance::TABLE,
            Element::TABLE,
            Variable::TABLE,
            Incident::TABLE,
            Job::TABLE,
            UserTask::TABLE,
            Subscription::TABLE,
        ] {
            key_max = running
                .query_row(&format!("SELECT ifnull(max(key), 0) FROM main.{table}"), [], |row| {
                    row.get::<_, i64>(0)
                })?
                .max(key_max);
        }
        self.marks.key_max = key_max;
        Ok(())
    }

    /// Removes the day files, which have been migrated.
    pub(in crate::store) fn remove_day_files(&self) -> io::Result<()> {
        self.files.day_files()?.iter().try_for_each(|path| database::remove(path))
    }
}
