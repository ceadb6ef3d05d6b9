//! Deletes instances, evaluations and resources on request, and removes their bytes from the disk.
//!
//! A deletion takes effect at once in memory and in the databases. Searches hide its rows in the segments until a *pass* has
//! rewritten those, one at a time. Meanwhile it is in the table `deletion`, so that a restart repeats it. The table
//! `erased_resource` remembers deleted definitions, because an instance that started during the deletion ends later.

use std::collections::BTreeSet;
use std::sync::Arc;

use rusqlite::{Connection, Result};
use tidemill_record::HistoryDeletionType;

use super::{SECOND_NS, Store, definitions};
use crate::archive::{Erasure, Selection, Summary, Values};
use crate::database::io_error;
use crate::draft::Draft;

const INSTANCE: i64 = HistoryDeletionType::ProcessInstance as i64;
const EVALUATION: i64 = HistoryDeletionType::DecisionInstance as i64;
const RESOURCE: i64 = HistoryDeletionType::Resource as i64;
/// A job searches this many segments, and rewrites at most one.
const SEARCHED_SEGMENTS_MAX: usize = 256;
/// The pause after a pass is this multiple of its duration, within these limits. Frequent deletions then share their rewrites.
const PAUSE_FACTOR: u64 = 10;
const PAUSE_NS: (u64, u64) = (SECOND_NS, 30 * SECOND_NS);

/// Kinds and keys.
pub type Deletions = BTreeSet<(i64, i64)>;

/// The deletions whose rows the segments may still have.
#[derive(Default)]
pub struct Erasures {
    waiting: Option<(Deletions, Arc<Erasure>)>,
    pass: Option<Pass>,
    /// When the next pass may start, monotonic ns.
    pub due_ns: u64,
}

struct Pass {
    deletions: Deletions,
    erasure: Arc<Erasure>,
    next_segment: i64,
    started_ns: u64,
}

impl Erasures {
    pub fn pending(&self) -> Vec<Arc<Erasure>> {
        self.waiting
            .iter()
            .map(|(_, erasure)| erasure)
            .chain(self.pass.iter().map(|pass| &pass.erasure))
            .cloned()
            .collect()
    }

    pub fn waiting_count(&self) -> usize {
        self.waiting.as_ref().map_or(0, |(deletions, _)| deletions.len())
    }
}

/// Creates the tables, unless they exist. Only release 0.4 uses `is_repeated`.
pub(super) fn create(connection: &Connection) -> Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.deletion (kind INTEGER NOT NULL, key INTEGER NOT NULL,
           is_repeated INTEGER NOT NULL DEFAULT 0, PRIMARY KEY (kind, key)) STRICT, WITHOUT ROWID;
         CREATE TABLE IF NOT EXISTS main.erased_resource (key INTEGER PRIMARY KEY) STRICT",
    )
}

/// The deletions that were not finished.
pub(super) fn read(connection: &Connection) -> Result<Deletions> {
    connection
        .prepare("SELECT kind, key FROM main.deletion")?
        .query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect()
}

fn keys_of(deletions: &Deletions, kind: i64) -> impl Iterator<Item = i64> {
    deletions.range((kind, i64::MIN)..=(kind, i64::MAX)).map(|(_, key)| *key)
}

/// The keys that a statement returns for each deleted resource.
fn of_resources(connection: &Connection, sql: &str, deletions: &Deletions) -> Result<Vec<i64>> {
    let (mut statement, mut keys) = (connection.prepare_cached(sql)?, Vec::new());
    for resource in keys_of(deletions, RESOURCE) {
        statement
            .query_map([resource], |row| row.get(0).map(|key| keys.push(key)))?
            .collect::<Result<()>>()?;
    }
    Ok(keys)
}

fn erasure_of(deletions: &Deletions, definitions: &Connection) -> Result<(Erasure, Vec<i64>)> {
    let decisions =
        of_resources(definitions, "SELECT key FROM main.erased_decision WHERE requirements = ?", deletions)?;
    let any = |table, columns: [(&str, Vec<i64>); 2]| {
        let used = columns.into_iter().filter(|(_, keys)| !keys.is_empty());
        Selection::Any(
            used.map(|(column, keys)| Selection::column(table, column, Values::of(keys))).collect(),
        )
    };
    let [instances, evaluations, resources] =
        [INSTANCE, EVALUATION, RESOURCE].map(|kind| Vec::from_iter(keys_of(deletions, kind)));
    let erasure = Erasure {
        changes_figures: !instances.is_empty(),
        instances: any("instance", [("key", instances), ("definition", resources)]),
        rows: any("decision_instance", [("evaluation", evaluations), ("decision", decisions.clone())]),
    };
    Ok((erasure, decisions))
}

impl Store {
    /// Adds the deletions that a draft causes, stores them, and deletes their resources. Returns the decisions to erase, if any.
    pub(super) fn note_deletions(
        &self,
        draft: &Draft,
        deletions: &mut Deletions,
    ) -> Result<Option<Selection>> {
        deletions.extend(draft.deletions.iter().map(|(kind, key)| (*kind as i64, *key)));
        let ended = draft.instances.0.values().filter(|instance| !instance.is_running());
        for definition in BTreeSet::from_iter(ended.map(|instance| instance.definition)) {
            if self
                .running
                .prepare_cached("SELECT 1 FROM main.erased_resource WHERE key = ?")?
                .exists([definition])?
            {
                deletions.insert((RESOURCE, definition));
            }
        }
        if deletions.is_empty() {
            return Ok(None);
        }
        for deletion @ (kind, key) in deletions.iter() {
            self.running
                .prepare_cached("INSERT OR IGNORE INTO main.deletion (kind, key) VALUES (?, ?)")?
                .execute(*deletion)?;
            if *kind == RESOURCE {
                self.running.execute("INSERT OR IGNORE INTO main.erased_resource VALUES (?)", [key])?;
                definitions::erase(&self.definitions, &[*key])?;
            }
        }
        Ok(Some(erasure_of(deletions, &self.definitions)?.0.rows).filter(|rows| !rows.tables().is_empty()))
    }

    /// Executes noted deletions everywhere but in the segments. No recent instance may have their decisions.
    pub(super) fn delete(&mut self, mut deletions: Deletions) -> Result<()> {
        let (erasure, decisions) = erasure_of(&deletions, &self.definitions)?;
        let large = of_resources(
            &self.running,
            "SELECT key FROM main.instance WHERE definition = ? AND state IN (1, 2)",
            &deletions,
        )?;
        keys_of(&deletions, INSTANCE).chain(large).try_for_each(|key| self.delete_instance(key))?;
        let [evaluations, resources] =
            [EVALUATION, RESOURCE].map(|kind| Vec::from_iter(keys_of(&deletions, kind)));
        for (rows, keys) in [
            ("decision_instance WHERE evaluation", &evaluations),
            ("decision_instance WHERE decision", &decisions),
            ("count WHERE definition", &resources),
            ("subscription WHERE instance = 0 AND definition", &resources),
        ] {
            let mut statement = self.running.prepare_cached(&format!("DELETE FROM main.{rows} = ?"))?;
            keys.iter().try_for_each(|key| statement.execute([key]).map(drop))?;
        }
        if let Some(first) = self.archive.tail.erase(&erasure).first() {
            self.saved.tail_position = self.saved.tail_position.min(first - 1);
        }
        deletions.append(&mut self.erasures.waiting.take().map(|(earlier, _)| earlier).unwrap_or_default());
        let (erasure, _) = erasure_of(&deletions, &self.definitions)?;
        self.erasures.waiting = Some((deletions, Arc::new(erasure)));
        Ok(())
    }

    /// Starts the next job of a pass, if one is due.
    pub(super) fn start_erasure(&mut self) -> Result<bool> {
        let (started_ns, state) = (self.now_ns(), &mut self.erasures);
        if state.pass.is_none() && started_ns >= state.due_ns {
            state.pass = state.waiting.take().map(|(deletions, erasure)| Pass {
                deletions,
                erasure,
                next_segment: 0,
                started_ns,
            });
        }
        let Some(Pass { erasure, next_segment, .. }) = &self.erasures.pass else { return Ok(false) };
        let affected = self
            .archive
            .segments
            .iter()
            .filter(|it| it.number >= *next_segment && erasure.overlaps(&it.bounds));
        let (segments, erasure, writer) = (
            Vec::from_iter(affected.take(SEARCHED_SEGMENTS_MAX).cloned()),
            Arc::clone(erasure),
            self.writer()?,
        );
        let erase = move || {
            let (files, mut last) = (&writer.files, None);
            for summary in segments {
                let new = files.watch(&summary.path(files), writer.erase(&summary, &erasure))?;
                if new.fingerprint() != summary.fingerprint() {
                    return Ok(Some((summary.number, Some(new))));
                }
                last = Some((summary.number, None));
            }
            files.remove_damaged().and_then(|()| files.remove_incoming()).map_err(io_error)?;
            Ok(last)
        };
        self.start_job(erase, Self::continue_pass).map(|()| true)
    }

    /// Takes the last segment that a job has searched, with its replacement.
    fn continue_pass(&mut self, last: Option<(i64, Option<Summary>)>) -> Result<()> {
        let pass = self.erasures.pass.take().expect("a pass is running");
        if let Some((number, replacement)) = last {
            self.erasures.pass = Some(Pass { next_segment: number + 1, ..pass });
            if let Some(summary) = replacement {
                if self.archive.groups.iter().filter(|group| group.numbers.contains(&number)).count() > 1 {
                    self.delay_large_groups();
                }
                self.known_values = Default::default();
                self.archive.put(summary);
            }
            return Ok(());
        }
        let is_repeated =
            |deletion| self.erasures.waiting.as_ref().is_some_and(|(waiting, _)| waiting.contains(deletion));
        for deletion in pass.deletions.iter().filter(|deletion| !is_repeated(*deletion)) {
            self.running
                .prepare_cached("DELETE FROM main.deletion WHERE kind = ? AND key = ?")?
                .execute(*deletion)?;
        }
        self.erasures.due_ns =
            self.now_ns() + (PAUSE_FACTOR * (self.now_ns() - pass.started_ns)).clamp(PAUSE_NS.0, PAUSE_NS.1);
        self.checkpoints.is_wanted = true;
        self.remove_day_files().map_err(io_error)
    }
}
