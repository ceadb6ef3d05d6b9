//! Deletes instances, evaluations and resources on request, and overwrites them on disk.
//!
//! A deletion is noted in the table `deletion`, in the transaction that acknowledges its record. It is executed directly
//! afterwards, and again after a crash. The table `erased_resource` remembers deleted definitions, because an instance
//! that started during the deletion ends later.

use std::collections::BTreeSet;
use std::sync::Arc;

use rusqlite::{Connection, params};
use tidemill_record::HistoryDeletionType;

use super::{Durability, Store, definitions};
use crate::archive::{Erasure, Selection, Values};
use crate::database::{self, io_error};
use crate::draft::Draft;
use crate::recent::Update;

/// The delay before an erasure is repeated, if a reader has kept old pages.
const REPEAT_NS: u64 = 250_000_000;

/// Creates the table, unless it exists.
pub(super) fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.deletion (kind INTEGER NOT NULL, key INTEGER NOT NULL,
           is_repeated INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (kind, key)) STRICT, WITHOUT ROWID;
         CREATE TABLE IF NOT EXISTS main.erased_resource (key INTEGER PRIMARY KEY) STRICT",
    )
}

/// Notes the deletions that a draft causes, and returns whether there are any. It must be called in a transaction.
pub(super) fn note(connection: &Connection, draft: &Draft) -> rusqlite::Result<bool> {
    let resource = HistoryDeletionType::Resource;
    for (kind, key) in &draft.deletions {
        let sql = "INSERT OR IGNORE INTO main.deletion (kind, key) VALUES (?, ?)";
        connection.prepare_cached(sql)?.execute(params![*kind as i64, key])?;
        if *kind == resource {
            connection.execute("INSERT OR IGNORE INTO main.erased_resource VALUES (?)", [key])?;
        }
    }
    let ended = draft.instances.0.values().filter(|instance| !instance.is_running());
    let sql = "INSERT OR IGNORE INTO main.deletion (kind, key) SELECT ?, key FROM main.erased_resource WHERE key = ?";
    let mut definitions = BTreeSet::new();
    for instance in ended.filter(|instance| definitions.insert(instance.definition)) {
        connection.prepare_cached(sql)?.execute(params![resource as i64, instance.definition])?;
    }
    connection.prepare_cached("SELECT 1 FROM main.deletion")?.exists([])
}

fn keys(connection: &Connection, sql: &str, parameter: i64) -> rusqlite::Result<Vec<i64>> {
    connection.prepare_cached(sql)?.query_map([parameter], |row| row.get(0))?.collect()
}

impl Store {
    pub(super) fn is_erasure_due(&self) -> bool {
        self.erasure_due_ns.is_some_and(|due_ns| self.history.clock.monotonic_ns() >= due_ns)
    }

    /// Executes the noted deletions. Nothing may wait to be written.
    pub(super) fn erase(&mut self) -> rusqlite::Result<()> {
        let sql = "SELECT max(is_repeated) FROM main.deletion";
        let Some(is_repeated) = self.running.prepare_cached(sql)?.query_row([], |row| row.get(0))? else {
            return Ok(());
        };
        self.remove_day_files(i64::MIN).and_then(|()| self.files.remove_damaged()).map_err(io_error)?;
        let noted = |kind| keys(&self.running, "SELECT key FROM main.deletion WHERE kind = ?", kind as i64);
        let mut instances = noted(HistoryDeletionType::ProcessInstance)?;
        let (evaluations, resources) =
            (noted(HistoryDeletionType::DecisionInstance)?, noted(HistoryDeletionType::Resource)?);
        let mut decisions = Vec::new();
        for resource in &resources {
            decisions.extend(keys(
                &self.definitions,
                "SELECT key FROM main.decision WHERE requirements = ?",
                *resource,
            )?);
            instances.extend(keys(
                &self.running,
                "SELECT key FROM main.instance WHERE definition = ? AND state IN (1, 2)",
                *resource,
            )?);
        }

        let any = |table, columns: [(&str, &[i64]); 2]| {
            Selection::Any(
                columns
                    .map(|(column, keys)| Selection::column(table, column, Values::of(keys.iter().copied())))
                    .into(),
            )
        };
        let of_instances =
            Erasure::Instances(any("instance", [("key", &instances), ("definition", &resources)]));
        let with_decisions =
            any("decision_instance", [("evaluation", &evaluations), ("decision", &decisions)]);
        let of_decisions = Erasure::Rows(with_decisions.clone());
        let mut is_complete =
            self.archive.erase(&of_instances, is_repeated)? & self.archive.erase(&of_decisions, false)?;

        self.running.execute_batch("BEGIN")?;
        let is_new =
            self.running.execute("UPDATE main.deletion SET is_repeated = 1 WHERE is_repeated = 0", [])? > 0;
        // The redo log still has the rows of instances that have ended recently.
        let is_logged = !evaluations.is_empty()
            || instances.iter().max().is_some_and(|key| self.recent_log.may_have(*key));
        // More instances of a deleted resource may have ended since the first attempt.
        let update = if (is_new && is_logged) || !resources.is_empty() {
            self.rewrite_recent(&with_decisions, &Arc::clone(&self.gate).recent())?
        } else {
            Update::default()
        };
        instances.iter().try_for_each(|key| self.delete_instance(*key))?;
        let rows = [
            ("decision_instance", "evaluation", &evaluations),
            ("decision_instance", "decision", &decisions),
        ];
        for (table, column, keys) in rows.into_iter().chain([("count", "definition", &resources)]) {
            let mut statement =
                self.running.prepare_cached(&format!("DELETE FROM main.{table} WHERE {column} = ?"))?;
            keys.iter().try_for_each(|key| statement.execute([key]).map(drop))?;
        }
        for resource in &resources {
            self.running
                .execute("DELETE FROM main.subscription WHERE instance = 0 AND definition = ?", [resource])?;
        }
        self.commit_with(Durability::Synced, update)?;
        is_complete &= database::empty_log(&self.running)?;
        if !resources.is_empty() {
            definitions::erase(&mut self.definitions, &resources)?;
            is_complete &= database::empty_log(&self.definitions)?;
        }
        self.erasure_due_ns = (!is_complete).then(|| self.history.clock.monotonic_ns() + REPEAT_NS);
        if is_complete { self.running.execute_batch("DELETE FROM main.deletion") } else { Ok(()) }
    }
}
