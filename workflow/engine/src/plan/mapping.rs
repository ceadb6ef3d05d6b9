//! Completes the mapping of a migration by element ID.
//!
//! Only what the instance currently uses is mapped. An event is mapped only where the processor accepts that, so that a
//! removed or moved event is dropped and does not prevent the migration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::value::{MappingInstruction, MigrationRequestValue};
use tidemill_record::{AutoMapping, List, ListBuffer};

use crate::behavior::compensations;
use crate::definition::{Definition, Definitions};
use crate::limits::ELEMENTS_SEARCHED_MAX;
use crate::state::State;

/// The mapping for one process instance.
#[derive(Debug, Default)]
pub struct Mapping {
    instructions: ListBuffer,
    /// Active elements without a mapping, and gateways with waiting tokens that are missing from the target.
    pub unmapped_elements: BTreeSet<Arc<str>>,
    /// Catch events and compensation events without a mapping.
    pub unmapped_events: BTreeSet<Arc<str>>,
}

impl Mapping {
    /// Adds the automatic mappings to the explicit ones. An invalid request is left for the processor to reject.
    pub fn new(state: &State, definitions: &mut Definitions, request: &MigrationRequestValue<'_>) -> Self {
        let mut mapping = Self::default();
        mapping.instructions.extend(request.mapping_instructions.iter());
        let key = request.process_instance_key;
        let root =
            state.element(key).filter(|row| row.process_instance_key == key && !state.banned.contains(&key));
        let Some(source) = root.and_then(|row| definitions.get(state, row.process_definition_key)) else {
            return mapping;
        };
        let Some(target) = definitions.get(state, request.target_process_definition_key) else {
            return mapping;
        };
        let explicit: BTreeMap<&str, &str> = request
            .mapping_instructions
            .iter()
            .map(|it| (it.source_element_id, it.target_element_id))
            .collect();
        let mut mapper = Mapper {
            source: &source,
            target: &target,
            mode: request.auto_mapping,
            explicit_targets: explicit.values().copied().collect(),
            mapped: explicit,
            mapping,
        };
        let (active, joins) = elements_in_use(state, key);
        active.iter().for_each(|index| mapper.map_element(source.element(*index)));
        active.iter().for_each(|index| mapper.map_events(source.element(*index)));
        joins.iter().for_each(|index| mapper.check_join(source.element(*index)));
        let compensable: BTreeSet<&str> =
            state.compensations_of(key).map(|(_, it)| it.compensable_activity_id).collect();
        compensable
            .into_iter()
            .filter_map(|id| source.process.find(id))
            .for_each(|it| mapper.map_compensation(it));
        mapper.mapping
    }

    /// The explicit instructions, followed by the automatic ones.
    pub fn instructions(&self) -> List<'_, MappingInstruction<'_>> {
        self.instructions.as_list()
    }
}

/// The active elements of an instance, and the gateways at which its tokens wait. An instance with more element instances
/// than are searched is too large for one migration.
fn elements_in_use(state: &State, key: i64) -> (BTreeSet<ElementIndex>, BTreeSet<ElementIndex>) {
    let (mut active, mut joins, mut open) = (BTreeSet::new(), BTreeSet::new(), vec![key]);
    let mut remaining = ELEMENTS_SEARCHED_MAX;
    while let Some(scope) = open.pop() {
        let Some(row) = state.element(scope).filter(|row| row.process_instance_key == key) else { continue };
        active.insert(ElementIndex(row.element_index as u32));
        joins.extend(state.waiting_flows(scope).map(|(gateway, _)| gateway));
        let count = open.len();
        open.extend(state.children_of(scope).take(remaining));
        remaining -= open.len() - count;
    }
    (active, joins)
}

struct Mapper<'a> {
    source: &'a Definition,
    target: &'a Definition,
    mode: AutoMapping,
    mapped: BTreeMap<&'a str, &'a str>,
    explicit_targets: BTreeSet<&'a str>,
    mapping: Mapping,
}

impl<'a> Mapper<'a> {
    /// Maps an element to the same ID if that is allowed. Returns whether the element has a mapping.
    fn map_if(&mut self, element: &'a Element, is_allowed: bool) -> bool {
        let id = &*element.id;
        if is_allowed && self.mode != AutoMapping::None && !self.mapped.contains_key(id) {
            self.mapped.insert(id, id);
            self.mapping
                .instructions
                .push(&MappingInstruction { source_element_id: id, target_element_id: id });
        }
        self.mapped.contains_key(id)
    }

    /// The element with the mapped ID, or else with the same one, if it has the same type.
    fn counterpart(&self, element: &Element) -> Option<&'a Element> {
        if element.index == ElementIndex::PROCESS {
            return Some(self.target.process.root());
        }
        let id = self.mapped.get(&*element.id).copied().unwrap_or(&element.id);
        self.target.process.find_typed(id, element.element_type)
    }

    fn map_element(&mut self, element: &'a Element) {
        // The processor maps these by itself.
        if matches!(element.element_type, ElementType::Process | ElementType::AdHocSubProcessInnerInstance) {
            return;
        }
        if !self.map_if(element, self.counterpart(element).is_some()) {
            self.mapping.unmapped_elements.insert(element.id.clone());
        }
    }

    /// Maps the events of an active element. This includes those that have already occurred, so that they do not occur again.
    fn map_events(&mut self, owner: &'a Element) {
        let (source, target) = (self.source, self.target);
        let candidates = self.counterpart(owner).map_or(&[][..], |it| &*it.subscriptions);
        for event in owner.subscriptions.iter().filter(|it| **it != owner.index).map(|it| source.element(*it))
        {
            let same = candidates.iter().map(|it| target.element(*it)).find(|it| it.id == event.id);
            let same = same.filter(|it| it.event_type == event.event_type);
            // An element cannot close and reopen its subscription to one message name in the same migration.
            let is_retained = same.is_some_and(|same| {
                self.mode == AutoMapping::ElementsAndEvents
                    || event
                        .message
                        .as_ref()
                        .zip(same.message.as_ref())
                        .is_some_and(|(a, b)| a.name.source() == b.name.source())
            });
            self.map_event(event, is_retained);
        }
    }

    fn map_event(&mut self, event: &'a Element, is_allowed: bool) {
        if !self.map_if(event, is_allowed && !self.explicit_targets.contains(&*event.id)) {
            self.mapping.unmapped_events.insert(event.id.clone());
        }
    }

    /// The processor moves waiting tokens to the gateway with the same ID by itself.
    fn check_join(&mut self, join: &'a Element) {
        if !self.mapped.contains_key(&*join.id) && self.counterpart(join).is_none() {
            self.mapping.unmapped_elements.insert(join.id.clone());
        }
    }

    /// Maps the compensation events of a completed activity. They are never reset, because nothing would subscribe again.
    fn map_compensation(&mut self, activity: &'a Element) {
        let (source, target) = (self.source, self.target);
        let same = self.counterpart(activity).filter(|same| self.has_same_scopes(activity, same));
        for (event, _) in compensations::handlers(source, activity) {
            let exists = same
                .is_some_and(|same| compensations::handlers(target, same).any(|(it, _)| it.id == event.id));
            self.map_event(event, exists);
        }
    }

    fn has_same_scopes(&self, source: &Element, target: &Element) -> bool {
        let mut scopes =
            self.source.process.scopes(source.index).zip(self.target.process.scopes(target.index));
        source.depth == target.depth
            && scopes.all(|(from, to)| {
                from.element_type == ElementType::AdHocSubProcessInnerInstance
                    || self.counterpart(from).is_some_and(|it| it.index == to.index)
            })
    }
}
