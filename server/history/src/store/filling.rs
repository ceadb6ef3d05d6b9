//! Fills in what runs after a gap in the log.
//!
//! ```text
//! log   ──── seen ────┤ gap ├──── seen, but of old instances only in part ────┤ state ├──── seen
//!                     marks: unsure up to the highest key of before            fills in, and removes the marks
//! ```
//!
//! Until then searches say that the partition is incomplete. Instances that began behind the gap are known whole. All
//! others that run take the form that the state gives them; those that it does not have ended in the gap.

use std::collections::HashSet;

use rusqlite::params;
use tidemill_record::{RecordView, ValueType};
use tidemill_sinks::{Failure, Present};

use super::{Store, begin, commit, roll_back};
use crate::counts::Counts;
use crate::draft::Stored;
use crate::row::Row;
use crate::tables::*;

/// Instances up to this key may have changed in a gap.
const UNSURE: &str = "unsure_key";

impl Store {
    /// Notes that what runs is not known any more.
    pub(super) fn begin_gap(&mut self) -> rusqlite::Result<()> {
        let marked = "INSERT OR REPLACE INTO main.mark VALUES (?, ?)";
        self.running.execute(marked, params![UNSURE, self.stored_key_max])?;
        self.gate.set_incomplete(true);
        Ok(())
    }

    /// Whether what runs is not known.
    pub(super) fn is_in_gap(&self) -> rusqlite::Result<bool> {
        Ok(self.mark(UNSURE)?.is_some())
    }

    /// Takes what exists as of the last entry that was delivered.
    pub(super) fn fill(&mut self, state: &mut dyn Present) -> Result<(), Failure> {
        self.write().map_err(|error| self.failed(&error))?;
        let Some(unsure) = self.mark(UNSURE).map_err(|error| self.failed(&error))? else { return Ok(()) };
        let known = self.forget_unsure(unsure).map_err(|error| self.failed(&error))?;
        let mut deployed = Vec::new();
        let mut failed = None;
        state.deployed(&mut |record| self.take_one(record, &mut deployed, &mut failed));
        let mut count = 0_u64;
        for at in 0..state.instances().len() {
            let instance = state.instances()[at];
            if known.contains(&instance) {
                continue;
            }
            state.instance(instance, &mut |record| self.take_one(record, &mut Vec::new(), &mut failed))?;
            if let Some(error) = failed.take() {
                return Err(self.failed(&error));
            }
            count += 1;
            if self.projector.is_full() {
                self.write().map_err(|error| self.failed(&error))?;
            }
        }
        self.end_gap(&deployed).map_err(|error| self.failed(&error))?;
        self.gate.set_incomplete(false);
        tracing::info!(partition = self.partition, instances = count, "the history knows again what runs");
        Ok(())
    }

    fn take_one(&mut self, record: &[u8], deployed: &mut Vec<i64>, failed: &mut Option<rusqlite::Error>) {
        let (record, _) = RecordView::read(record).expect("the state is told in whole records");
        let is_deployed = matches!(
            record.header.value_type,
            ValueType::Process | ValueType::Decision | ValueType::DecisionRequirements | ValueType::Form
        );
        deployed.extend(is_deployed.then_some(record.header.key));
        let stored = Stored { connection: &self.running, key_max: self.stored_key_max };
        if let Err(error) = self.projector.take(&record, &stored) {
            failed.get_or_insert(error);
        }
    }

    /// Removes instances that may have changed in the gap; gives the others that run.
    fn forget_unsure(&self, unsure: i64) -> rusqlite::Result<HashSet<i64>> {
        const IS_KNOWN: &str = "started > 0 AND key > ?";
        begin(&self.running)?;
        let forgotten = (|| {
            for (table, owner) in super::OWNERS.iter().filter(|(table, _)| *table != Instance::TABLE) {
                let sql = format!(
                    "DELETE FROM main.{table} WHERE {owner} > 0 AND
                       {owner} NOT IN (SELECT key FROM main.instance WHERE {IS_KNOWN})"
                );
                self.running.execute(&sql, [unsure])?;
            }
            self.running.execute(&format!("DELETE FROM main.instance WHERE NOT ({IS_KNOWN})"), [unsure])?;
            // Starts by messages are told again.
            self.running.execute("DELETE FROM main.subscription WHERE instance = 0", [])?;
            let mut statement = self.running.prepare("SELECT key FROM main.instance")?;
            statement.query_map([], |row| row.get(0))?.collect()
        })();
        match forgotten {
            Ok(known) => commit(&self.running).map(|()| known),
            Err(error) => {
                roll_back(&self.running);
                Err(error)
            }
        }
    }

    /// Writes what was filled in, and what is deployed no more.
    fn end_gap(&mut self, deployed: &[i64]) -> rusqlite::Result<()> {
        let deployed: HashSet<i64> = deployed.iter().copied().collect();
        for table in [Process::TABLE, Decision::TABLE, Requirements::TABLE, Form::TABLE] {
            let mut statement =
                self.definitions.prepare(&format!("SELECT key FROM main.{table} WHERE state = 0"))?;
            let keys = statement.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<Vec<i64>>>()?;
            let gone = keys.into_iter().filter(|key| !deployed.contains(key));
            self.projector.draft.definitions.deleted.extend(gone);
        }
        self.write()?;
        Counts::recount_running(&self.running)?;
        self.running.execute("DELETE FROM main.mark WHERE name = ?", [UNSURE]).map(drop)
    }
}
