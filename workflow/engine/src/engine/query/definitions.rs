//! Queries of deployed resources, and of the messages, signals and jobs that they declare.

use tidemill_record::json_size;
use tidemill_record::pattern::matches;
use tidemill_record::query::response::{Awaited, InputMapping, Json, Known, Receivers, printed};
use tidemill_record::query::{EventKind, FindReceivers};
use tidemill_record::value::{ProcessValue, ResourceValue, Value};

use crate::behavior::global_listeners;
use crate::behavior::submissions;
use crate::definition::{Definition, Definitions};
use crate::engine::Engine;
use crate::instance::Instance;
use crate::limits::{ANSWER_BYTES_MAX, COMPILED_FOR_ANSWER_BYTES};
use crate::state::texts_hash;
use crate::table::text_hash_wide;

/// The bytes of a resource's content in one response.
const CONTENT_BYTES_MAX: usize = 48 * 1024;

impl Engine {
    pub(super) fn query_message(&self, name: &str, correlation_key: &str) -> Awaited {
        let (name_and_key_hash, name_hash) = (texts_hash(&[name, correlation_key]), text_hash_wide(name));
        let instance = self.state.subscriptions_by_name.first_from((name_and_key_hash, i64::MIN));
        let start = self.state.message_starts_by_name.first_from((name_hash, i64::MIN));
        let is_awaited = instance.is_some_and(|(hash, _)| hash == name_and_key_hash)
            || start.is_some_and(|(hash, _)| hash == name_hash);
        Awaited { is_awaited }
    }

    /// Whether there are jobs of a type, or a process or global listener that can create them.
    pub(super) fn query_job_type(&self, job_type: &str, from: i64) -> (Known, Option<i64>) {
        let configured = global_listeners::configured(&self.config);
        let mut listeners = configured.iter().chain(global_listeners::from_api(&self.state, configured));
        let mut is_known = listeners.any(|listener| listener.job_type == job_type)
            || self.state.activatable_from(text_hash_wide(job_type), i64::MIN).is_some();
        let mut next = None;
        if !is_known {
            next = self.scan_definitions(from, |definition| {
                is_known = definition.may_have_jobs(job_type);
                is_known
            });
        }
        (Known { is_known }, next)
    }

    pub(super) fn query_receivers(&self, query: &FindReceivers<'_>, from: i64) -> (Receivers, Option<i64>) {
        let mut receivers = Receivers::default();
        let next = self.scan_definitions(from, |definition| {
            if definition.may_take(query.kind == EventKind::Signal, query.name) {
                let has_others =
                    !query.patterns.iter().any(|pattern| matches(pattern, &definition.process.id));
                receivers = Receivers { is_taken: true, has_others };
            }
            receivers.has_others
        });
        (receivers, next)
    }

    /// Calls `is_done` with each definition from an index on, until it returns true. Only a limited number of definitions is
    /// compiled per response, so this may return the index at which the next query continues.
    fn scan_definitions(&self, from: i64, mut is_done: impl FnMut(&Definition) -> bool) -> Option<i64> {
        let (mut compiled, mut compiled_bytes) = (Definitions::default(), 0);
        for (index, key, row) in self.state.processes.rows_from(u32::try_from(from).unwrap_or(0)) {
            if compiled_bytes >= COMPILED_FOR_ANSWER_BYTES {
                return Some(index.into());
            }
            let definition = self.definitions.cached(&self.state, key).or_else(|| {
                compiled_bytes += ProcessValue::take(row).map_or(0, |process| process.resource.len());
                compiled.get(&self.state, key)
            });
            if definition.is_some_and(|definition| is_done(&definition)) {
                break;
            }
        }
        None
    }

    /// Connectors need the input mappings to tell the text of a model from data.
    pub(super) fn query_inputs(&self, job_key: i64) -> Option<Option<Vec<InputMapping>>> {
        let job = self.state.job(job_key)?.job;
        let key = job.process_definition_key;
        let definition = self
            .definitions
            .cached(&self.state, key)
            .or_else(|| Definitions::default().get(&self.state, key))?;
        // A multi-instance activity and its body have the same ID.
        let elements = definition.process.elements.iter().filter(|element| *element.id == *job.element_id);
        let inputs = elements.flat_map(|element| element.inputs.iter()).map(|input| InputMapping {
            target: input.target.to_string(),
            source: input.source.as_ref().map_or("", |source| &**source.source()).into(),
        });
        Some(Some(inputs.collect::<Vec<_>>()).filter(|inputs| json_size(inputs) < ANSWER_BYTES_MAX))
    }

    pub(super) fn query_mapped_variables(&self, key: i64) -> Option<Vec<String>> {
        let row = self.state.element(key)?;
        let (state, process) = (&self.state, row.process_definition_key);
        let definition =
            self.definitions.cached(state, process).or_else(|| Definitions::default().get(state, process))?;
        let task = Instance::from_row(&definition, key, &row);
        let read = task.element.outputs.iter().flat_map(|it| &it.source).flat_map(|it| it.variable_names());
        let names = read.filter(|name| submissions::stays_local(&task, name)).map(str::to_owned);
        (!task.element.outputs.is_empty()).then(|| names.collect())
    }

    /// Resources are read from the state, so that a worker finds what its job links to even if the history lags or is off.
    pub(super) fn query_resource(&self, key: i64, from: i64) -> Option<(Json, Option<i64>)> {
        let value = self.state.resource(key)?;
        let start = usize::try_from(from).unwrap_or(0).min(value.resource.len());
        let end = value.resource.len().min(start + CONTENT_BYTES_MAX);
        let part = printed(|out| ResourceValue { resource: &value.resource[start..end], ..value }.print(out));
        Some((part, (end < value.resource.len()).then_some(end as i64)))
    }
}
