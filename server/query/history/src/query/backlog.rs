//! Summarizes the running instances of each definition, for the metrics.

use std::collections::BTreeMap;

use serde_json::json;
use tidemill_record::BpmnElementType;
use tidemill_search::SearchError;

use super::sources::View;
use super::sql::Sql;
use crate::History;
use crate::analytics::elapsed_ms;
use crate::tables::{BODY, state};

const USER_TASK: i64 = BpmnElementType::UserTask as i64;

/// The running instances of a definition.
#[derive(Debug, Default)]
pub struct Backlog {
    pub process_id: String,
    pub running: i64,
    pub overdue: i64,
    /// The age of the oldest open user task; 0 without one.
    pub oldest_task_ms: i64,
}

impl History {
    /// The backlogs of the given definitions, and of all that have running instances. One partition must be selected.
    pub(crate) fn backlogs(
        &self,
        definitions: impl Iterator<Item = i64>,
    ) -> Result<BTreeMap<i64, Backlog>, SearchError> {
        let sources = self.check_corruption(self.sources())?;
        self.check_corruption(
            sources.0.first().map_or(Ok(BTreeMap::new()), |view| view.backlogs(definitions)),
        )
    }
}

impl View {
    fn backlogs(
        &self,
        definitions: impl Iterator<Item = i64>,
    ) -> Result<BTreeMap<i64, Backlog>, SearchError> {
        let mut backlogs = BTreeMap::new();
        let sql = "SELECT key, process_id, ifnull((SELECT running FROM now WHERE definition = key AND element_id = ''), 0)
                   FROM d.process WHERE key IN (SELECT definition FROM now UNION SELECT value FROM json_each(?))";
        self.running.rows(
            &Sql::new(sql, [json!(Vec::from_iter(definitions)).to_string().into()]),
            |row| {
                backlogs.insert(
                    row.get(0)?,
                    Backlog { process_id: row.get(1)?, running: row.get(2)?, ..Backlog::default() },
                );
                Ok(true)
            },
        )?;
        for (definition, count) in self.overdue_counts(backlogs.keys().copied())? {
            backlogs.entry(definition).or_default().overdue = count;
        }
        let mut add_task = |definition: i64, started_ms: i64| {
            if let Some((backlog, age_ms)) =
                backlogs.get_mut(&definition).zip(elapsed_ms(started_ms, self.running.now_ms))
            {
                backlog.oldest_task_ms = backlog.oldest_task_ms.max(age_ms);
            }
        };
        let sql = format!(
            "SELECT definition, ifnull((SELECT iif(element_type = {USER_TASK}, started, 0) FROM element e
               WHERE e.definition = n.definition AND e.element_id = n.element_id AND state = 0 AND element_type <> {BODY}
                 AND started > 0 ORDER BY started LIMIT 1), 0) FROM now n"
        );
        self.running.rows(&Sql::new(sql, []), |row| {
            add_task(row.get(0)?, row.get(1)?);
            Ok(true)
        })?;
        let elements = self.recent_documents().flat_map(|document| &document.elements);
        for task in elements.filter(|it| it.state == state::ACTIVE && it.element_type == USER_TASK) {
            add_task(task.definition, task.started);
        }
        Ok(backlogs)
    }
}
