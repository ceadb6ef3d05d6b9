//! Functions that several appliers of element instances use.

use tidemill_model::ElementIndex;

use super::element_activating::consume_all_tokens;
use super::message_start;
use super::variable_item::remove_items;
use crate::definition::Definition;
use crate::instance::Instance;
use crate::state::{ElementState, MultiInstanceRow, NumberRow, State};

/// Sets the next state of the element instance's life cycle.
pub fn set_element_state(state: &mut State, key: i64, element_state: ElementState) {
    state.element_mut(key).expect("the element instance of an event exists").set_state(element_state);
}

/// Removes an element instance with its variables, and updates the enclosing scope.
pub fn remove_element(state: &mut State, instance: &Instance<'_>, end: ElementEnd) {
    let (key, scope_key) = (instance.key, instance.flow_scope_key);
    state.remove_element(key);
    super::dead_end::clear(state, key);
    remove_variables(state, key);
    remove_items(state, key, None);
    remove_taken_flows(state, key);
    remove_triggers(state, key);
    remove_from_loop(state, key, scope_key, end);
    reset_listener_count(state, key);
    if instance.element.multi_instance.is_some() {
        state.input_collections.remove(&mut state.undo, &key);
        state.frozen_collections.remove(&mut state.undo, &key);
    }
    if instance.element.ad_hoc.is_some() || instance.element.multi_instance.is_some() {
        state.fulfilled_scopes.remove(&mut state.undo, key);
    }
    if scope_key < 0 {
        count_instance(state, instance.definition.key, -1);
        message_start::instance_ended(state, key);
        if !state.business_ids.is_empty() {
            super::business_id::unindex(state, &instance.definition.process.id, key);
        }
        super::suspension::instance_ended(state, key);
        super::runtime_instruction::instance_ended(state, key);
        if !state.former_processes.is_empty() {
            state.former_processes.remove(&mut state.undo, &key);
        }
        if !state.labels.is_empty() {
            state.labels.remove(&mut state.undo, &key);
        }
    }
    let parent_key = if scope_key < 0 { instance.caller.element_instance_key } else { scope_key };
    if let Some(parent) = state.element_mut(parent_key) {
        parent.child_count -= 1;
        assert!(parent.child_count >= 0, "a scope counts its children");
        assert!(state.children.remove(&mut state.undo, (parent_key, key)), "a child is indexed");
    }
}

/// How an element instance ended.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ElementEnd {
    /// It completed.
    Completed,
    /// It was terminated.
    Terminated,
}

/// Counts an ended instance of a multi-instance activity at its body.
fn remove_from_loop(state: &mut State, key: i64, scope_key: i64, end: ElementEnd) {
    if state.multi_instances.is_empty() {
        return;
    }
    let Some(row): Option<MultiInstanceRow> = state.multi_instances.row(&key) else { return };
    state.multi_instances.remove(&mut state.undo, &key);
    if row.counter > 0 {
        let mut counts: MultiInstanceRow = state.multi_instances.row(&scope_key).unwrap_or_default();
        match end {
            ElementEnd::Completed => counts.completed += 1,
            ElementEnd::Terminated => counts.terminated += 1,
        }
        state.multi_instances.put(&mut state.undo, scope_key, &counts);
    }
}

/// Resets the count of called execution listeners, so that the next one is the first.
pub fn reset_listener_count(state: &mut State, key: i64) {
    if !state.listener_indexes.is_empty() {
        state.listener_indexes.remove(&mut state.undo, &key);
    }
}

/// Changes the number of running instances of a process definition.
pub fn count_instance(state: &mut State, process_definition_key: i64, change: i64) {
    let NumberRow { number } = state.running.row(&process_definition_key).unwrap_or_default();
    let number = number + change;
    assert!(number >= 0, "instances of process {process_definition_key} end once");
    if number == 0 {
        state.running.remove(&mut state.undo, &process_definition_key);
    } else {
        state.running.put(&mut state.undo, process_definition_key, &NumberRow { number });
    }
}

fn remove_variables(state: &mut State, scope_key: i64) {
    while let Some(key) = state.variables.keys().first_from(&(scope_key, 0)).filter(|key| key.0 == scope_key)
    {
        state.variables.remove(&mut state.undo, &key);
    }
}

fn remove_taken_flows(state: &mut State, scope_key: i64) {
    while let Some(key) =
        state.taken_flows.keys().first_from(&(scope_key, 0, 0)).filter(|key| key.0 == scope_key)
    {
        state.taken_flows.remove(&mut state.undo, &key);
    }
}

/// Removes all tokens that wait at inclusive gateways of an interrupted scope. Otherwise they would continue there
/// later.
pub fn remove_tokens_at_joins(state: &mut State, definition: &Definition, scope_key: i64) {
    let row = state.element(scope_key).expect("an interrupted scope exists");
    let scope = definition.element(ElementIndex(row.element_index as u32));
    for join in &scope.inclusive_joins {
        consume_all_tokens(state, scope_key, definition.element(*join));
    }
}

/// Removes the triggers of an element instance. A trigger that takes effect after its end was read before.
fn remove_triggers(state: &mut State, scope_key: i64) {
    let first = |state: &State| state.triggers.keys().first_from(&(scope_key, i64::MIN));
    while let Some(key) = first(state).filter(|key| key.0 == scope_key) {
        state.triggers.remove(&mut state.undo, &key);
    }
}
