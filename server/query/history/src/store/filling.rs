//! Restores the running instances from a snapshot, after a gap in the log.
//!
//! ```text
//! log   ──── read ────┤ gap ├──── read, but older instances are incomplete ────┤ snapshot ├──── read
//! ```
//!
//! Until then, searches report the partition as incomplete. Instances that started after the gap are complete. All others
//! are replaced by what the snapshot has; those that it lacks have ended in the gap.

use std::collections::HashSet;

use tidemill_record::{RecordView, ValueType};
use tidemill_sinks::{BackfillSource, Failure};

use super::{Store, definitions};
use crate::counts::Counts;
use crate::recent::Recent;
use crate::row::Row;
use crate::tables::*;

impl Store {
    /// Takes the state as of the last delivered entry.
    pub(super) fn fill(&mut self, state: &mut dyn BackfillSource) -> Result<(), Failure> {
        self.write().map_err(|error| self.failed(error))?;
        let Some(unsure) = self.marks.unsure_key else { return Ok(()) };
        let known = self.forget_unsure(unsure).map_err(|error| self.failed(error))?;
        let mut deployed = Vec::new();
        let mut failed = None;
        state.deployed(&mut |record| self.take_one(record, &mut deployed, &mut failed));
        let mut count = 0_u64;
        for at in 0..state.instances().len() {
            let instance = state.instances()[at];
            let is_known = known.contains(&instance);
            state.instance(instance, &mut |record| {
                let is_needed = if is_known { self.may_have_missed(record) } else { Ok(true) };
                match is_needed {
                    Ok(true) => self.take_one(record, &mut Vec::new(), &mut failed),
                    Ok(false) => {}
                    Err(error) => failed = Some(error),
                }
            })?;
            if let Some(error) = failed.take() {
                return Err(self.failed(error));
            }
            count += u64::from(!is_known);
            self.limit_memory().map_err(|error| self.failed(error))?;
        }
        self.end_gap(&deployed).map_err(|error| self.failed(error))?;
        tracing::info!(
            partition = self.partition.get(),
            instances = count,
            "finished backfilling the history with all running instances"
        );
        Ok(())
    }

    /// An instance that was activated after the gap may have been created in it, with its variables, tags and business ID.
    fn may_have_missed(&self, record: &[u8]) -> rusqlite::Result<bool> {
        let (RecordView { header, .. }, _) = RecordView::read(record).expect("a backfill has whole records");
        if header.value_type != ValueType::Variable {
            return Ok(header.value_type == ValueType::ProcessInstanceCreation);
        }
        Ok(!self.running.prepare_cached("SELECT 1 FROM main.variable WHERE key = ?")?.exists([header.key])?)
    }

    fn take_one(&mut self, record: &[u8], deployed: &mut Vec<i64>, failed: &mut Option<rusqlite::Error>) {
        let (record, _) = RecordView::read(record).expect("a backfill has whole records");
        let is_deployed = matches!(
            record.header.value_type,
            ValueType::Process
                | ValueType::Decision
                | ValueType::DecisionRequirements
                | ValueType::Form
                | ValueType::Resource
        );
        deployed.extend(is_deployed.then_some(record.header.key));
        // No instance stays in memory after a gap.
        if let Err(error) = self.take(&record, &Recent::default()) {
            failed.get_or_insert(error);
        }
    }

    /// Removes the instances that may have changed in the gap, and returns the others.
    fn forget_unsure(&self, unsure: i64) -> rusqlite::Result<HashSet<i64>> {
        let is_known = "(state IN (1, 2) OR (started > 0 AND key > ?))";
        for Table { name, owner, .. } in TABLES.iter().filter(|table| table.name != Instance::TABLE) {
            // This includes the subscriptions of start events, which the snapshot has as well.
            let sql = format!(
                "DELETE FROM main.{name} WHERE {owner} NOT IN (SELECT key FROM main.instance WHERE {is_known})"
            );
            self.running.execute(&sql, [unsure])?;
        }
        self.running.execute(&format!("DELETE FROM main.instance WHERE NOT {is_known}"), [unsure])?;
        self.running
            .execute("DELETE FROM main.stuck WHERE key NOT IN (SELECT key FROM main.instance)", [])?;
        self.running.execute(
            "DELETE FROM main.list_item WHERE instance NOT IN (SELECT key FROM main.instance)",
            [],
        )?;
        self.running.prepare("SELECT key FROM main.instance")?.query_map([], |row| row.get(0))?.collect()
    }

    /// Writes what was filled in, and marks the resources that were deleted in the gap.
    fn end_gap(&mut self, deployed: &[i64]) -> rusqlite::Result<()> {
        let deployed: HashSet<i64> = deployed.iter().copied().collect();
        for table in definitions::TABLES {
            let mut statement =
                self.definitions.prepare(&format!("SELECT key FROM main.{table} WHERE state <> 1"))?;
            let keys = statement.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<Vec<i64>>>()?;
            self.projector
                .draft
                .definitions
                .deleted
                .extend(keys.into_iter().filter(|key| !deployed.contains(key)));
        }
        self.write()?;
        Counts::recount_running(&self.running)?;
        self.marks.unsure_key = None;
        // No record has come since the gap.
        if self.marks.known_since == Some(0) {
            self.marks.known_since = Some(self.history.clock.wall().ms());
        }
        self.persist()
    }
}
