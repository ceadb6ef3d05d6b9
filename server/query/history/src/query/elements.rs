//! Looks up ended element instances by key, for exporters that did not see how they started.

use std::collections::HashMap;

use serde_json::json;
use tidemill_record::ErrorType;
use tidemill_search::SearchError;

use super::sql::Sql;
use crate::History;
use crate::archive::{Selection, Values};

/// The length at which the message of an [`ElementIncident`] is shortened, in characters.
const MESSAGE_LENGTH_MAX: usize = 1024;

/// `?1` lists the process instances and `?2` the element instances. The last column is null except for incidents.
const SUMMARIES: &str = "
    SELECT key, started, root, business_id, NULL FROM instance
    WHERE key IN (SELECT value FROM json_each(?2)) AND state IN (1, 2)
    UNION ALL
    SELECT key, started, ifnull((SELECT root FROM instance i WHERE i.key = e.instance), e.instance), '', NULL FROM element e
    WHERE key IN (SELECT value FROM json_each(?2)) AND state != 0
    UNION ALL
    SELECT element, created, key, message, error_type FROM incident
    WHERE instance IN (SELECT value FROM json_each(?1)) AND element IN (SELECT value FROM json_each(?2))";

/// The facts about an element instance that are not in the event that ends it. Unknown numbers are 0.
#[derive(Clone, Debug, Default)]
pub struct ElementSummary {
    /// The start, in epoch milliseconds.
    pub started: i64,
    /// The key of the root process instance.
    pub root: i64,
    /// The business ID, if the element is a process.
    pub business_id: Box<str>,
    /// The number of its incidents, including resolved ones.
    pub incident_count: u32,
    /// The latest of these incidents.
    pub last_incident: Option<Box<ElementIncident>>,
}

impl ElementSummary {
    /// Counts an incident. Incidents may be added in any order.
    pub fn add_incident(&mut self, incident: ElementIncident) {
        self.incident_count = self.incident_count.saturating_add(1);
        if self.last_incident.as_ref().is_none_or(|last| last.key < incident.key) {
            self.last_incident = Some(Box::new(incident));
        }
    }
}

/// An incident of an element instance.
#[derive(Clone, Debug)]
pub struct ElementIncident {
    /// The incident's key.
    pub key: i64,
    /// Its creation, in epoch milliseconds.
    pub created: i64,
    /// Its type.
    pub error_type: ErrorType,
    /// Its message, which ends with an ellipsis if it was shortened.
    pub message: Box<str>,
}

impl ElementIncident {
    /// Shortens a long message.
    pub fn new(key: i64, created: i64, error_type: ErrorType, message: &str) -> Self {
        let end = message.char_indices().nth(MESSAGE_LENGTH_MAX);
        let message = end.map_or_else(|| message.into(), |(end, _)| format!("{}…", &message[..end]).into());
        Self { key, created, error_type, message }
    }
}

impl History {
    /// Takes pairs of a process instance key and an element instance key. Returns the elements that have ended, by key.
    ///
    /// # Errors
    /// The search timed out, or the disk failed.
    pub fn ended_elements(&self, keys: &[(i64, i64)]) -> Result<HashMap<i64, ElementSummary>, SearchError> {
        let (instances, elements): (Vec<i64>, Vec<i64>) = keys.iter().copied().unzip();
        let sql =
            Sql::new(SUMMARIES, [json!(instances).to_string().into(), json!(elements).to_string().into()]);
        let selection = Selection::column("instance", "key", Values::of(instances));
        let mut found = HashMap::<i64, ElementSummary>::new();
        // A database has all rows of an instance, and returns the elements before the incidents.
        let take = |row: &rusqlite::Row<'_>| {
            let (element, time_ms, key, text) =
                (row.get(0)?, row.get(1)?, row.get(2)?, row.get::<_, Box<str>>(3)?);
            if let Some(number) = row.get(4)? {
                let error_type = ErrorType::from_number(number).unwrap_or(ErrorType::Unknown);
                let incident = ElementIncident::new(key, time_ms, error_type, &text);
                found.entry(element).and_modify(|summary| summary.add_incident(incident));
            } else {
                found.insert(
                    element,
                    ElementSummary { started: time_ms, root: key, business_id: text, ..Default::default() },
                );
            }
            Ok(true)
        };
        let sources = self.check_corruption(self.sources())?;
        // An outage of the external store must not delay another sink.
        sources.include_expired(false);
        self.check_corruption(sources.rows(|_, _| Ok(selection.clone()), &sql, take))?;
        Ok(found)
    }
}
