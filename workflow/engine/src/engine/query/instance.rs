//! Query of a process instance: its element instances, those of called processes, variables and incidents.

use std::fmt::Write;
use std::sync::Arc;

use tidemill_model::ElementIndex;
use tidemill_record::value::Value;
use tidemill_record::{KeyForm, PackedValue, escape_json, message_pack_to_json, put_key};

use super::QueryResult;
use super::entries::Entries;
use super::incidents::put_incident;
use crate::definition::{Definition, Definitions};
use crate::engine::Engine;
use crate::engine::in_flight::InFlight;
use crate::limits::{ANSWER_BYTES_MAX, ELEMENTS_SEARCHED_MAX, LISTED_MAX, VARIABLES_LISTED_MAX};
use crate::state::{ElementRow, JobRow, NumberRow, VariableRow};

/// The parts of an answer for elements and for incidents. Variables get the rest.
const ELEMENTS_BYTES_MAX: usize = ANSWER_BYTES_MAX / 2;
const INCIDENTS_BYTES_MAX: usize = ANSWER_BYTES_MAX / 4;
/// The part of an answer for the text after the variables, and for a variable that is too large.
const END_BYTES: usize = 256;

/// An element instance: its key and its row.
#[derive(Clone, Copy)]
pub(super) struct ElementEntry {
    pub(super) key: i64,
    pub(super) row: ElementRow,
}

/// The definitions for one answer. Definitions that are not cached are compiled for this answer only, so that queries
/// of old instances do not fill the cache.
pub(super) struct DefinitionLookup<'e> {
    engine: &'e Engine,
    compiled: Definitions,
}

impl DefinitionLookup<'_> {
    /// The definition of an element instance. Element instances in called processes have another definition than the
    /// requested instance.
    pub(super) fn of(&mut self, row: &ElementRow) -> Arc<Definition> {
        let key = row.process_definition_key;
        let found = self
            .engine
            .definitions
            .cached(&self.engine.state, key)
            .or_else(|| self.compiled.get(&self.engine.state, key));
        found.expect("the definition of an instance exists")
    }
}

impl Engine {
    pub(super) fn query_instance(&self, key: i64) -> QueryResult {
        let Some(asked) = self.state.element(key) else { return QueryResult::not_found() };
        let instance_key = asked.process_instance_key;
        let root =
            self.state.element(instance_key).expect("the process instance of an element instance exists");
        let mut definitions = DefinitionLookup { engine: self, compiled: Definitions::default() };
        let definition = definitions.of(&root);
        let is_banned = self.state.banned.contains(&instance_key);
        let state =
            if self.state.is_suspended(instance_key) { "SUSPENDED" } else { root.element_state().name() };
        let state = if is_banned { "SET_ASIDE" } else { state };

        let mut json = String::from("{");
        put_key("processInstanceKey", instance_key, &mut json);
        json.push_str(",\"bpmnProcessId\":");
        escape_json(&definition.process.id, &mut json);
        put(&mut json, format_args!(",\"version\":{}", definition.version));
        put_key("processDefinitionKey", definition.key, &mut json);
        put(&mut json, format_args!(",\"state\":\"{state}\",\"elements\":"));
        let descendants = self.descendants(ElementEntry { key: instance_key, row: root });
        let in_flight = InFlight::new(self, None);
        let mut elements = Entries::open(&mut json, LISTED_MAX, ELEMENTS_BYTES_MAX);
        let _ = descendants
            .iter()
            .all(|entry| elements.add(|out| self.put_element(&mut definitions, &in_flight, entry, out)));
        let (listed, has_all_elements) = (elements.count(), elements.finish());

        let mut incidents = String::new();
        let has_all_incidents = self.put_incidents_of(&descendants, &mut incidents);
        json.push_str(",\"variables\":");
        let scopes = descendants[..listed].iter().map(|entry| entry.key);
        let bytes_max = ANSWER_BYTES_MAX - incidents.len() - END_BYTES;
        let has_all_variables = self.put_variables(scopes, bytes_max, &mut json);
        put(&mut json, format_args!(",\"incidents\":{incidents}"));

        let lists = [
            ("elements", has_all_elements),
            ("variables", has_all_variables),
            ("incidents", has_all_incidents),
        ];
        let incomplete = lists.iter().filter(|(_, has_all)| !has_all).map(|(name, _)| *name);
        put(&mut json, format_args!(",\"incomplete\":{:?}}}", incomplete.collect::<Vec<_>>()));
        assert!(json.len() <= ANSWER_BYTES_MAX, "an answer is no larger than a message");
        QueryResult::complete(json)
    }

    pub(super) fn query_element(&self, key: i64) -> QueryResult {
        let Some(row) = self.state.element(key) else { return QueryResult::not_found() };
        let mut definitions = DefinitionLookup { engine: self, compiled: Definitions::default() };
        let mut json = String::new();
        self.put_element(&mut definitions, &InFlight::new(self, None), &ElementEntry { key, row }, &mut json);
        QueryResult::complete(json)
    }

    /// Writes the incidents of these element instances in the order of their keys. Returns false if the list is
    /// truncated.
    fn put_incidents_of(&self, descendants: &[ElementEntry], out: &mut String) -> bool {
        let of = |entry: &ElementEntry| self.incidents_of(entry.key, entry.row.job_key);
        let mut keys: Vec<i64> = descendants.iter().flat_map(of).collect();
        keys.sort_unstable();
        let mut entries = Entries::open(out, LISTED_MAX, INCIDENTS_BYTES_MAX);
        let _ = keys.iter().all(|key| entries.add(|out| put_incident(*key, &self.incident(*key), out)));
        entries.finish()
    }

    /// An element instance and its descendants. Scopes come before their children.
    fn descendants(&self, root: ElementEntry) -> Vec<ElementEntry> {
        let (mut found, mut open) = (Vec::new(), vec![root]);
        while let Some(entry) = open.pop().filter(|_| found.len() < ELEMENTS_SEARCHED_MAX) {
            found.push(entry);
            let first = open.len();
            let remaining_bytes = ELEMENTS_SEARCHED_MAX - found.len();
            open.extend(self.children(entry.key).take(remaining_bytes));
            open[first..].reverse();
        }
        found
    }

    /// The direct children of a scope. The child of a call activity is the called process instance.
    pub(super) fn children(&self, key: i64) -> impl Iterator<Item = ElementEntry> {
        self.state.children_of(key).map(|key| {
            let row = self.state.element(key).expect("an indexed element instance exists");
            ElementEntry { key, row }
        })
    }

    fn put_element(
        &self,
        definitions: &mut DefinitionLookup<'_>,
        in_flight: &InFlight,
        entry: &ElementEntry,
        out: &mut String,
    ) {
        let row = &entry.row;
        let definition = definitions.of(row);
        let index = ElementIndex(row.element_index as u32);
        let value = definition.value(index, row.process_instance_key, row.flow_scope_key);
        out.push('{');
        put_key("elementInstanceKey", entry.key, out);
        put_key("flowScopeKey", row.flow_scope_key, out);
        out.push_str(",\"elementId\":");
        escape_json(value.element_id, out);
        let (kind, state) = (value.bpmn_element_type.name(), row.element_state().name());
        put(out, format_args!(",\"bpmnElementType\":\"{kind}\",\"state\":\"{state}\",\"bpmnProcessId\":"));
        escape_json(value.bpmn_process_id, out);
        put_key("processInstanceKey", row.process_instance_key, out);
        if let Some(job) = self.state.job(row.job_key) {
            put_job(row.job_key, &job, out);
        }
        let task: Option<NumberRow> = self.state.user_task_of.row(&entry.key);
        if let Some(task) = task.and_then(|row| self.state.user_task(row.number)) {
            out.push_str(",\"userTask\":");
            task.print_keys(KeyForm::NumbersAndTexts, out);
        }
        out.push_str(",\"waitsFor\":");
        self.put_waits(definitions, in_flight, entry, out);
        out.push('}');
    }

    /// Writes the variables of these scopes. Returns false if the list is truncated. A variable that exceeds the answer
    /// is listed without its value.
    fn put_variables(&self, scopes: impl Iterator<Item = i64>, bytes_max: usize, out: &mut String) -> bool {
        let mut entries = Entries::open(out, VARIABLES_LISTED_MAX, bytes_max);
        let mut value = String::new();
        for (scope, row) in
            scopes.flat_map(|scope| self.state.local_variables(scope).map(move |row| (scope, row)))
        {
            value.clear();
            let current = self.state.value_of(scope, &row);
            let row = VariableRow { value: PackedValue(&current), ..row };
            // The JSON text of a value has at least a quarter of its MessagePack size. Larger values are not converted.
            let may_fit = row.value.0.len() / 4 < entries.remaining_bytes();
            if may_fit {
                message_pack_to_json(row.value.0, &mut value);
            }
            let is_truncated =
                !may_fit || value.len() + row.name.len() + END_BYTES > entries.remaining_bytes();
            let value = if is_truncated { "null" } else { &value };
            if !entries.add(|out| put_variable(scope, &row, value, is_truncated, out)) {
                break;
            }
        }
        entries.finish()
    }
}

fn put_variable(scope: i64, row: &VariableRow<'_>, value: &str, is_truncated: bool, out: &mut String) {
    out.push('{');
    put_key("scopeKey", scope, out);
    out.push_str(",\"name\":");
    escape_json(row.name, out);
    put(out, format_args!(",\"value\":{value}"));
    if is_truncated {
        put(out, format_args!(",\"isTruncated\":true,\"valueBytes\":{}", row.value.0.len()));
    }
    out.push('}');
}

fn put_job(key: i64, row: &JobRow<'_>, out: &mut String) {
    out.push_str(",\"job\":{");
    put_key("key", key, out);
    put(out, format_args!(",\"state\":\"{}\",\"type\":", row.job_state().name()));
    escape_json(row.job.job_type, out);
    put(out, format_args!(",\"retries\":{},\"worker\":", row.job.retries));
    escape_json(row.job.worker, out);
    put(out, format_args!(",\"deadline\":{}}}", row.job.deadline));
}

pub(super) fn put(out: &mut String, arguments: std::fmt::Arguments<'_>) {
    out.write_fmt(arguments).expect("writing to a String cannot fail");
}
