//! Queries of element instances and their event triggers.

use tidemill_model::ElementIndex;
use tidemill_record::List;
use tidemill_record::value::Value;

use super::{ElementRow, ElementState, FormerProcessesRow, LabelsRow, State, TriggerRow};
use crate::limits::CALL_DEPTH_MAX;

/// An event trigger of a scope.
#[derive(Clone, Copy, Debug)]
pub struct Trigger<'a> {
    /// The key of the event.
    pub key: i64,
    /// The row of the trigger.
    pub row: TriggerRow<'a>,
}

impl ElementRow {
    /// The state of the element instance.
    pub fn element_state(&self) -> ElementState {
        ElementState::of(self.state)
    }

    /// The key of the flow scope, or of the call activity for a called process instance; -1 for a root.
    pub fn parent_key(&self) -> i64 {
        if self.flow_scope_key >= 0 { self.flow_scope_key } else { self.parent_element_instance_key }
    }

    /// Sets the next state of the element instance's life cycle.
    pub fn set_state(&mut self, element_state: ElementState) {
        assert!(self.state < element_state as i32, "an element instance never returns to an earlier state");
        self.state = element_state as i32;
    }
}

impl State {
    /// What a client calls a process instance.
    pub fn labels_of(&self, process_instance_key: i64) -> LabelsRow<'_> {
        if self.labels.is_empty() {
            return LabelsRow::default();
        }
        self.labels.row(&process_instance_key).unwrap_or_default()
    }

    /// The process ids that an instance had before its migrations.
    pub fn former_process_ids(&self, process_instance_key: i64) -> List<'_, &str> {
        if self.former_processes.is_empty() {
            return List::EMPTY;
        }
        self.former_processes.row::<FormerProcessesRow<'_>>(&process_instance_key).unwrap_or_default().ids
    }

    /// An element instance.
    #[inline]
    pub fn element(&self, key: i64) -> Option<ElementRow> {
        // The scope of a process has the key -1.
        if key < 0 { None } else { self.changed_elements.get(&self.elements, &key) }
    }

    /// The process instances that have called this one, from its direct caller to the root.
    pub fn callers(&self, process_instance_key: i64) -> impl Iterator<Item = i64> {
        let caller =
            |key: &i64| Some(self.element(*key)?.parent_process_instance_key).filter(|key| *key >= 0);
        std::iter::successors(caller(&process_instance_key), caller).take(CALL_DEPTH_MAX)
    }

    /// Whether an element instance exists.
    pub fn has_element(&self, key: i64) -> bool {
        key >= 0 && self.changed_elements.contains(&self.elements, &key)
    }

    /// An element instance, to change it.
    pub fn element_mut(&mut self, key: i64) -> Option<&mut ElementRow> {
        if key < 0 {
            return None;
        }
        self.changed_elements.get_mut(&mut self.elements, &mut self.undo, key)
    }

    /// Adds an element instance.
    pub fn insert_element(&mut self, key: i64, row: ElementRow) {
        assert!(key >= 0 && !self.has_element(key), "element instance {key} is activated once");
        self.changed_elements.set(&mut self.elements, &mut self.undo, key, Some(row));
    }

    /// Removes an element instance.
    pub fn remove_element(&mut self, key: i64) {
        assert!(self.has_element(key), "element instance {key} ends once");
        self.changed_elements.set(&mut self.elements, &mut self.undo, key, None);
    }

    /// Whether a scope has no active children and no taken sequence flows.
    pub fn is_scope_done(&self, key: i64) -> bool {
        let row = self.element(key).expect("the scope of an active element is active");
        row.child_count == 0 && row.active_flows == 0
    }

    /// The first child of a scope from the key `from` on.
    pub fn child_from(&self, scope_key: i64, from: i64) -> Option<i64> {
        self.children
            .first_from((scope_key, from))
            .filter(|(scope, _)| *scope == scope_key)
            .map(|(_, child)| child)
    }

    /// The keys of a scope's children, in ascending order. To change the state while iterating, use [`Self::child_from`].
    pub fn children_of(&self, scope_key: i64) -> impl Iterator<Item = i64> {
        let children = self.children.range_from((scope_key, i64::MIN));
        children.take_while(move |(scope, _)| *scope == scope_key).map(|(_, child)| child)
    }

    /// An element instance and all scopes and callers around it, from the inside out.
    pub fn ancestry(&self, key: i64) -> impl Iterator<Item = i64> {
        std::iter::successors(Some(key), |key| Some(self.element(*key)?.parent_key()).filter(|key| *key >= 0))
    }

    /// An element instance and everything inside it, including called instances. Parents come before their children.
    pub fn subtree(&self, top: i64) -> impl Iterator<Item = i64> {
        std::iter::successors(Some(top), move |&key| {
            let next_sibling = |key: i64| self.child_from(self.element(key)?.parent_key(), key + 1);
            self.child_from(key, i64::MIN)
                .or_else(|| self.ancestry(key).take_while(|key| *key != top).find_map(next_sibling))
        })
    }

    /// The due dates and keys of an element instance's timers, except for failed and deferred ones.
    pub fn scheduled_timers(&self, owner: i64) -> impl Iterator<Item = (i64, i64)> {
        let keys = std::iter::successors(self.timer_of_from(owner, i64::MIN), move |key| {
            self.timer_of_from(owner, key + 1)
        });
        keys.filter_map(|key| Some((self.timer(key)?.due_date, key)))
            .filter(|timer| self.due_timers.contains(timer))
    }

    /// The gateway and the incoming flow for each flow on which tokens of a scope wait to be joined.
    pub fn waiting_flows(&self, scope_key: i64) -> impl Iterator<Item = (ElementIndex, ElementIndex)> {
        let keys = self.taken_flows.keys().range_from((scope_key, 0, 0));
        keys.take_while(move |(scope, ..)| *scope == scope_key)
            .map(|(_, gateway, flow)| (ElementIndex(gateway), ElementIndex(flow)))
    }

    /// Whether a scope has an instance of this element.
    pub fn has_instance_of(&self, scope_key: i64, element: ElementIndex) -> bool {
        self.children_of(scope_key)
            .any(|child| self.element(child).is_some_and(|row| row.element_index == element.0 as i32))
    }

    /// The event that started a process instance, stored with its process definition.
    pub fn start_trigger(
        &self,
        process_definition_key: i64,
        process_instance_key: i64,
    ) -> Option<Trigger<'_>> {
        let rows = self.triggers.range_from((process_definition_key, i64::MIN));
        let mut rows =
            rows.take_while(|((scope, _), _)| *scope == process_definition_key).map(|((_, key), bytes)| {
                Trigger { key, row: TriggerRow::take(bytes).expect("rows contain valid values") }
            });
        rows.find(|trigger| trigger.row.process_instance_key == process_instance_key)
    }

    /// The event triggers of a scope, the oldest first.
    pub fn triggers_of(&self, scope_key: i64) -> impl Iterator<Item = Trigger<'_>> {
        let keys = self.triggers.keys().range_from((scope_key, i64::MIN));
        let keys = keys.take_while(move |(scope, _)| *scope == scope_key);
        keys.map(|key| Trigger {
            key: key.1,
            row: self.triggers.row(&key).expect("an ordered key has a row"),
        })
    }

    /// The oldest event trigger that does not start an event sub-process.
    pub fn first_trigger(&self, scope_key: i64) -> Option<Trigger<'_>> {
        self.triggers_of(scope_key).find(|trigger| !trigger.row.starts)
    }

    /// Whether a scope has no trigger other than the result of a called process, which has the key of its activity.
    pub fn has_only_call_result(&self, scope_key: i64) -> bool {
        self.triggers_of(scope_key).all(|trigger| trigger.row.starts || trigger.key == scope_key)
    }

    /// The oldest event trigger of this start event of an event sub-process.
    pub fn start_of_sub_process(&self, scope_key: i64, start: i32) -> Option<Trigger<'_>> {
        self.triggers_of(scope_key).find(|trigger| trigger.row.starts && trigger.row.element_index == start)
    }

    /// The event sub-process that has interrupted a scope and is not active yet.
    pub fn interrupting_sub_process(&self, scope_key: i64) -> Option<ElementIndex> {
        let row = self.element(scope_key).filter(|row| row.interrupted_by >= 0)?;
        self.triggers_of(scope_key)
            .any(|trigger| trigger.row.starts)
            .then_some(ElementIndex(row.interrupted_by as u32))
    }
}
