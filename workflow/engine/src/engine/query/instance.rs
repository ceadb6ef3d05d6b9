//! Query of a process instance: its element instances, those of called processes, variables and incidents.

use std::sync::Arc;

use tidemill_model::ElementIndex;
use tidemill_record::query::response::{Element, Instance, Job, Variable, printed};
use tidemill_record::value::Value;
use tidemill_record::{KeyForm, json_size};

use super::entries::Entries;
use super::to_json;
use crate::definition::{Definition, Definitions};
use crate::engine::Engine;
use crate::engine::in_flight::InFlight;
use crate::limits::{ANSWER_BYTES_MAX, ELEMENTS_SEARCHED_MAX, LISTED_MAX, VARIABLES_LISTED_MAX};
use crate::state::{ElementRow, NumberRow};

/// The shares of a response for elements and for incidents. Variables get the rest.
const ELEMENTS_BYTES_MAX: usize = ANSWER_BYTES_MAX / 2;
const INCIDENTS_BYTES_MAX: usize = ANSWER_BYTES_MAX / 4;
/// Reserved for the text after the variables, and for a variable that is too large.
const END_BYTES: usize = 256;

/// An element instance: its key and its row.
#[derive(Clone, Copy)]
pub(super) struct ElementEntry {
    pub(super) key: i64,
    pub(super) row: ElementRow,
}

/// The definitions for one response. Those that are not cached are compiled for this response only, so that queries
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
    pub(super) fn query_instance(&self, key: i64) -> Option<Instance> {
        let key = self.state.element(key)?.process_instance_key;
        let row = self.state.element(key).expect("the process instance of an element instance exists");
        let mut definitions = DefinitionLookup { engine: self, compiled: Definitions::default() };
        let definition = definitions.of(&row);
        let state = if self.state.is_suspended(key) { "SUSPENDED" } else { row.element_state().name() };
        let state = if self.state.banned.contains(&key) { "SET_ASIDE" } else { state };

        let (descendants, in_flight) = (self.descendants(ElementEntry { key, row }), InFlight::new(self));
        let elements =
            descendants.iter().map(|entry| self.listed_element(&mut definitions, &in_flight, entry));
        let elements = Entries::new(LISTED_MAX, ELEMENTS_BYTES_MAX).with(elements);
        let mut keys: Vec<i64> =
            descendants.iter().flat_map(|it| self.incidents_of(it.key, it.row.job_key)).collect();
        keys.sort_unstable();
        let incidents = Entries::new(LISTED_MAX, INCIDENTS_BYTES_MAX)
            .with(keys.iter().map(|key| self.listed_incident(*key)));
        let mut instance = Instance {
            process_instance_key: key,
            bpmn_process_id: definition.process.id.to_string(),
            version: definition.version.into(),
            process_definition_key: definition.key,
            state: state.into(),
            elements: elements.items,
            incidents: incidents.items,
            ..Instance::default()
        };

        let variables =
            self.listed_variables(&instance.elements, ANSWER_BYTES_MAX - json_size(&instance) - END_BYTES);
        instance.variables = variables.items;
        let lists = [
            ("elements", elements.is_complete),
            ("variables", variables.is_complete),
            ("incidents", incidents.is_complete),
        ];
        instance.incomplete =
            lists.iter().filter(|(_, is_complete)| !is_complete).map(|(name, _)| name.to_string()).collect();
        Some(instance)
    }

    pub(super) fn query_element(&self, key: i64) -> Option<Element> {
        let entry = ElementEntry { key, row: self.state.element(key)? };
        let mut definitions = DefinitionLookup { engine: self, compiled: Definitions::default() };
        Some(self.listed_element(&mut definitions, &InFlight::new(self), &entry))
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

    fn listed_element(
        &self,
        definitions: &mut DefinitionLookup<'_>,
        in_flight: &InFlight,
        entry: &ElementEntry,
    ) -> Element {
        let row = &entry.row;
        let definition = definitions.of(row);
        let value = definition.value(
            ElementIndex(row.element_index as u32),
            row.process_instance_key,
            row.flow_scope_key,
        );
        let task = self
            .state
            .user_task_of
            .row(&entry.key)
            .and_then(|NumberRow { number }| self.state.user_task(number));
        Element {
            element_instance_key: entry.key,
            flow_scope_key: row.flow_scope_key,
            element_id: value.element_id.into(),
            bpmn_element_type: value.bpmn_element_type.name().into(),
            state: row.element_state().name().into(),
            bpmn_process_id: value.bpmn_process_id.into(),
            process_instance_key: row.process_instance_key,
            job: self.state.job(row.job_key).map(|it| Job {
                key: row.job_key,
                state: it.job_state().name().into(),
                r#type: it.job.job_type.into(),
                retries: it.job.retries,
                worker: it.job.worker.into(),
                deadline: it.job.deadline,
            }),
            user_task: task.map(|task| printed(|out| task.print_keys(KeyForm::NumbersAndTexts, out))),
            waits_for: self.waits(definitions, in_flight, entry),
        }
    }

    /// A variable that does not fit into the response is listed without its value.
    fn listed_variables(&self, scopes: &[Element], bytes_max: usize) -> Entries<Variable> {
        let mut entries = Entries::new(VARIABLES_LISTED_MAX, bytes_max);
        let scopes = scopes.iter().map(|scope| scope.element_instance_key);
        for (scope_key, row) in
            scopes.flat_map(|scope| self.state.local_variables(scope).map(move |row| (scope, row)))
        {
            let packed = self.state.value_of(scope_key, &row);
            // The JSON text of a value has at least a quarter of its MessagePack size. Larger values are not converted.
            let value = (packed.len() / 4 < entries.remaining_bytes).then(|| to_json(&packed));
            let value =
                value.filter(|json| json.get().len() + row.name.len() + END_BYTES <= entries.remaining_bytes);
            let (is_truncated, value_bytes) = (value.is_none(), value.is_none().then_some(packed.len()));
            if !entries.add(Variable {
                scope_key,
                name: row.name.into(),
                value: value.unwrap_or_default(),
                is_truncated,
                value_bytes,
            }) {
                break;
            }
        }
        entries
    }
}
