//! Counts the instances that a source knows, but of which it has no records.

use std::collections::HashMap;

use serde_json::json;
use tidemill_analysis::replay::{Coverage, Recording};
use tidemill_record::value::{ProcessInstanceValue, ProcessValue, Value};
use tidemill_record::{RecordView, ValueType};

use crate::connection::Connection;
use crate::{CliError, output};

/// The ID of a process, or of a decision that clients can evaluate directly.
#[derive(Clone, Copy)]
pub enum Definition<'d> {
    Process(&'d str),
    Decision(&'d str),
}

impl<'d> Definition<'d> {
    pub fn id(self) -> &'d str {
        let (Self::Process(id) | Self::Decision(id)) = self;
        id
    }
}

/// What the reader of a source has seen.
#[derive(Default)]
pub struct Census {
    /// The times of the first and of the last record of each partition, epoch ms.
    pub periods: Vec<(i64, i64)>,
    /// In a broker's log: the first record of any partition, and the time from which no partition lacks records.
    log_start_ms: Option<i64>,
    complete_from_ms: Option<i64>,
    /// By process, the number of incomplete recordings.
    incomplete: HashMap<String, u64>,
    /// By process, the number of complete recordings that began before `complete_from_ms`.
    early: HashMap<String, u64>,
    /// In a backup: the process ID and the number of active instances of each definition.
    definitions: HashMap<i64, (String, u64)>,
}

impl Census {
    /// Notes the start of a partition's log. All of them precede the first recording.
    pub fn add_log_start(&mut self, time_ms: i64, is_compacted: bool) {
        self.log_start_ms = Some(self.log_start_ms.map_or(time_ms, |other| other.min(time_ms)));
        self.complete_from_ms = self.complete_from_ms.max(is_compacted.then_some(time_ms));
    }

    /// Whether a broker has removed records since a time.
    pub fn lacks_records(&self, since_ms: i64) -> bool {
        Some(since_ms) < self.complete_from_ms
    }

    /// Notes an event of the state before the records.
    pub fn add_state(&mut self, event: &RecordView<'_>) {
        match event.header.value_type {
            ValueType::Process => {
                let id = ProcessValue::take(event.body).map_or("", |it| it.bpmn_process_id);
                id.clone_into(&mut self.definitions.entry(event.header.key).or_default().0);
            }
            ValueType::ProcessInstance => {
                let key = ProcessInstanceValue::take(event.body).map_or(-1, |it| it.process_definition_key);
                self.definitions.entry(key).or_default().1 += 1;
            }
            _ => {}
        }
    }

    /// Notes a selected recording.
    pub fn add_recording(&mut self, recording: &Recording) {
        let counts = match recording.is_incomplete() {
            true => &mut self.incomplete,
            false if Some(recording.start_ms) < self.complete_from_ms => &mut self.early,
            false => return,
        };
        *counts.entry(recording.process_id.clone()).or_default() += 1;
    }

    /// The coverage of the instances of some definitions that have started since a time.
    pub fn coverage(
        &self,
        broker: Option<&Connection>,
        definitions: &[Definition<'_>],
        since_ms: i64,
    ) -> Coverage {
        let (starts, ends) = (self.periods.iter().map(|it| it.0), self.periods.iter().map(|it| it.1));
        let complete_from_ms = self.complete_from_ms.or(starts.clone().max());
        let mut coverage =
            Coverage { period: starts.min().zip(ends.max()), complete_from_ms, ..Coverage::default() };
        for definition in definitions.iter().filter(|_| Some(since_ms) < complete_from_ms) {
            let id = definition.id();
            let older = match broker {
                Some(connection) => self.count_in_history(connection, *definition, since_ms),
                None => Ok((self.definitions.values().filter(|it| it.0 == id).map(|it| it.1).sum(), false)),
            };
            match older {
                Ok((count, has_more)) => {
                    coverage.missing_count +=
                        count.saturating_sub(self.incomplete.get(id).copied().unwrap_or(0));
                    coverage.is_lower_bound |= has_more;
                }
                Err(error) => {
                    output::note(&output::escaped(&format!(
                        "cannot count the instances before the records: {error}"
                    )));
                    return Coverage {
                        missing_count: coverage.missing_count.max(1),
                        is_lower_bound: true,
                        ..coverage
                    };
                }
            }
        }
        coverage
    }

    /// The number of instances whose starts are not in the log, and whether there are more.
    fn count_in_history(
        &self,
        connection: &Connection,
        definition: Definition<'_>,
        since_ms: i64,
    ) -> Result<(u64, bool), CliError> {
        let Some((start_ms, complete_ms)) = self.log_start_ms.zip(self.complete_from_ms) else {
            return Ok((0, false));
        };
        let count = |from_ms: i64, to_ms: i64| {
            let [from, to] = [from_ms.max(0), to_ms]
                .map(|it| jiff::Timestamp::from_millisecond(it).unwrap_or_default().to_string());
            let (period, absent) = (json!({"$gte": from, "$lt": to}), json!({"$exists": false}));
            let (path, filter) = match definition {
                Definition::Process(id) => (
                    "/v2/process-instances/search",
                    json!({"processDefinitionId": id, "parentProcessInstanceKey": absent, "startDate": period}),
                ),
                Definition::Decision(id) => (
                    "/v2/decision-instances/search",
                    json!({"decisionDefinitionId": id, "processInstanceKey": absent, "evaluationDate": period}),
                ),
            };
            let request = json!({"filter": filter, "page": {"limit": 1}});
            let found: tidemill_api::Page<serde_json::Value> = connection.post_body(path, &request)?;
            Ok::<_, CliError>((found.page.total_items, found.page.has_more_total_items))
        };
        // The history counts only up to a limit, so the instances that are missing for certain are counted apart.
        let (before, between) = (count(since_ms, start_ms)?, count(since_ms.max(start_ms), complete_ms)?);
        Ok((
            before.0 + between.0.saturating_sub(self.early.get(definition.id()).copied().unwrap_or(0)),
            before.1 || between.1,
        ))
    }
}
