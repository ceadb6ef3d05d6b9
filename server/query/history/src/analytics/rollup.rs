//! Rollups: the precomputed figures of a *run* of blocks, and of a closed segment as a whole.
//!
//! They are rows of a segment's table `rollup`, with zlib-compressed JSON:
//!
//! | `subject` | `definition` | `data` |
//! |---|---|---|
//! | `complete` | 0 | `null`. The row shows that the run has a rollup. |
//! | `figures` | its key | A [`Rollup`] |
//! | `=` and the name of a variable | its key | Its [`Groups`] |
//!
//! A rollup is derived data. The transaction that changes a block deletes the rollups that cover it, and searches read the
//! blocks until they are built again.

use std::collections::BTreeSet;
use std::ops::Range;

use rusqlite::{Connection, OptionalExtension, params};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidemill_search::analytics::{Figures, Groups};

use super::{Collected, Collector, Grouping};
use crate::archive::{RUN_BITS, Segment, compress, decompress};
use crate::database::corruption;
use crate::limits::ROLLUP_VARIABLES_MAX;

/// The run that stands for the whole segment.
pub const WHOLE: i64 = -1;
const COMPLETE: &str = "complete";
const FIGURES: &str = "figures";

/// The figures of one definition.
#[derive(Default, Serialize, Deserialize)]
pub struct Rollup {
    pub figures: Figures,
    /// The variables that have groups.
    pub variables: BTreeSet<String>,
    /// Whether instances may have other variables too.
    pub has_more_variables: bool,
}

impl Rollup {
    /// Whether it is known which instances have which value of a variable.
    pub fn covers(&self, variable: &str) -> bool {
        !self.has_more_variables || self.variables.contains(variable)
    }
}

/// The blocks of a run.
pub fn blocks_of(run: i64) -> Range<i64> {
    run << RUN_BITS..(run + 1) << RUN_BITS
}

/// The rollups of a segment.
#[derive(Clone, Copy)]
pub struct Rollups<'c>(pub &'c Connection);

impl Rollups<'_> {
    /// Creates the table, unless it exists. Segments of release 0.3 do not have it.
    pub fn create(self) -> rusqlite::Result<()> {
        self.0.execute_batch(
            "CREATE TABLE IF NOT EXISTS main.rollup (run INTEGER NOT NULL, subject TEXT NOT NULL,
               definition INTEGER NOT NULL, data BLOB NOT NULL, PRIMARY KEY (run, subject, definition)) STRICT",
        )
    }

    /// Deletes the rollups that cover a block.
    pub fn invalidate(self, block: i64) -> rusqlite::Result<()> {
        let mut statement = self.0.prepare_cached("DELETE FROM main.rollup WHERE run IN (?, ?)")?;
        statement.execute([WHOLE, block >> RUN_BITS]).map(drop)
    }

    /// The definitions that have instances in a run; `None` if the run has no rollup.
    pub fn definitions(self, run: i64) -> rusqlite::Result<Option<Vec<i64>>> {
        let sql = "SELECT 1 FROM main.sqlite_schema WHERE name = 'rollup'";
        if !self.0.prepare_cached(sql)?.exists([])? {
            return Ok(None);
        }
        let mut statement =
            self.0.prepare_cached("SELECT definition FROM main.rollup WHERE run = ? AND subject = ?")?;
        if !statement.exists(params![run, COMPLETE])? {
            return Ok(None);
        }
        statement.query_map(params![run, FIGURES], |row| row.get(0).map(Some))?.collect()
    }

    pub fn figures(self, run: i64, definition: i64) -> rusqlite::Result<Rollup> {
        self.get(run, FIGURES, definition)
    }

    pub fn groups(self, run: i64, definition: i64, variable: &str) -> rusqlite::Result<Groups> {
        self.get(run, &format!("={variable}"), definition)
    }

    fn get<T: DeserializeOwned + Default>(
        self,
        run: i64,
        subject: &str,
        definition: i64,
    ) -> rusqlite::Result<T> {
        let sql = "SELECT data FROM main.rollup WHERE run = ? AND subject = ? AND definition = ?";
        let value = self.0.prepare_cached(sql)?.query_row(params![run, subject, definition], decode);
        value.optional().map(Option::unwrap_or_default)
    }

    fn put(self, run: i64, subject: &str, definition: i64, value: &impl Serialize) -> rusqlite::Result<()> {
        let data = compress(&serde_json::to_vec(value).expect("figures are plain data"));
        let mut statement = self.0.prepare_cached("INSERT INTO main.rollup VALUES (?, ?, ?, ?)")?;
        statement.execute(params![run, subject, definition, data]).map(drop)
    }

    /// Builds the first missing rollup, and returns whether there was one. The last run of an open segment gets none.
    pub fn build_next(self, is_closed: bool, definitions: &Connection) -> rusqlite::Result<bool> {
        let runs = 0..(Segment(self.0).last_block()? >> RUN_BITS) + i64::from(is_closed);
        for run in runs.clone().chain((is_closed && runs.end > 1).then_some(WHOLE)) {
            if self.definitions(run)?.is_none() {
                let transaction = self.0.unchecked_transaction()?;
                self.create()?;
                if run == WHOLE { self.merge_runs(runs) } else { self.build_run(run, definitions) }?;
                self.put(run, COMPLETE, 0, &())?;
                return transaction.commit().map(|()| true);
            }
        }
        Ok(false)
    }

    fn build_run(self, run: i64, definitions: &Connection) -> rusqlite::Result<()> {
        let mut collector = Collector::new(definitions, i64::MIN..i64::MAX, Grouping::All);
        blocks_of(run).try_for_each(|number| collector.add_block(Segment(self.0).block(number), |_| true))?;
        for (definition, Collected { figures, groups, has_more_variables }) in collector.collected {
            groups
                .iter()
                .try_for_each(|(name, groups)| self.put(run, &format!("={name}"), definition, groups))?;
            let variables = groups.into_keys().collect();
            self.put(run, FIGURES, definition, &Rollup { figures, variables, has_more_variables })?;
        }
        Ok(())
    }

    /// Only one definition and one variable are in memory at a time.
    fn merge_runs(self, runs: Range<i64>) -> rusqlite::Result<()> {
        let mut definitions = BTreeSet::new();
        for run in runs.clone() {
            definitions.extend(self.definitions(run)?.expect("the runs are built first"));
        }
        for definition in definitions {
            let mut whole = Rollup::default();
            for run in runs.clone() {
                let part = self.figures(run, definition)?;
                whole.figures.add(&part.figures);
                let names = whole.variables.union(&part.variables);
                let mut covered = names.filter(|name| whole.covers(name) && part.covers(name)).cloned();
                let variables = covered.by_ref().take(ROLLUP_VARIABLES_MAX).collect();
                whole.has_more_variables |= covered.next().is_some() || part.has_more_variables;
                whole.variables = variables;
            }
            for name in &whole.variables {
                let mut groups = Groups::default();
                for run in runs.clone() {
                    if !groups.has_overflowed {
                        groups.add(&self.groups(run, definition, name)?);
                    }
                }
                self.put(WHOLE, &format!("={name}"), definition, &groups)?;
            }
            self.put(WHOLE, FIGURES, definition, &whole)?;
        }
        Ok(())
    }

    /// Deletes all rollups if one is corrupt. SQLite's own check does not cover their content.
    pub fn discard_corrupt(self) -> rusqlite::Result<()> {
        self.create()?;
        let mut statement = self.0.prepare("SELECT data FROM main.rollup")?;
        if statement.query_map([], decode::<serde::de::IgnoredAny>)?.any(|row| row.is_err()) {
            self.0.execute_batch("DELETE FROM main.rollup")?;
        }
        Ok(())
    }
}

fn decode<T: DeserializeOwned>(row: &rusqlite::Row<'_>) -> rusqlite::Result<T> {
    serde_json::from_slice(&decompress(row.get_ref(0)?.as_blob().map_err(corruption)?)?).map_err(corruption)
}
