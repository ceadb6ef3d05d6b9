//! PROCESS_EVENT: stores or removes a trigger of a scope.

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::Document;
use tidemill_record::value::ProcessEventValue;

use super::ApplierContext;
use super::element::remove_tokens_at_joins;
use crate::definition::Definition;
use crate::state::{State, TriggerRow};

/// An event that triggers an element.
#[derive(Clone, Copy, Debug)]
pub struct Triggering<'a> {
    /// The key of the event.
    pub key: i64,
    /// The waiting element instance, or the process definition for a start event.
    pub scope_key: i64,
    /// The definition of the element.
    pub definition: &'a Definition,
    /// BPMN id of the element.
    pub element_id: &'a str,
    /// The process instance.
    pub process_instance_key: i64,
    /// The variables of the event.
    pub variables: Document<'a>,
}

/// TRIGGERING
pub fn apply_triggering(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessEventValue<'_> = context.value();
    let definition = context.definitions.get(context.state, value.process_definition_key);
    let event = Triggering {
        key: context.key(),
        scope_key: value.scope_key,
        definition: &definition.expect("the definition of an event exists"),
        element_id: value.target_element_id,
        process_instance_key: value.process_instance_key,
        variables: value.variables,
    };
    add_trigger(context.state, &event);
}

/// TRIGGERING, version 2: the stored trigger of an event sub-process gets its start event in another definition.
pub fn apply_migrated(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, ProcessEventValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    let definition = context
        .definitions
        .get(state, value.process_definition_key)
        .expect("the definition of an event exists");
    let start =
        definition.process.find(value.target_element_id).expect("events trigger elements of the process");
    assert!(state.triggers.contains(&(value.scope_key, key)), "trigger {key} exists when it is migrated");
    let row = TriggerRow {
        element_index: start.index.0 as i32,
        variables: value.variables,
        process_instance_key: value.process_instance_key,
        starts: true,
    };
    state.triggers.put(&mut state.undo, (value.scope_key, key), &row);
}

/// Stores the trigger of an event.
pub fn add_trigger(state: &mut State, event: &Triggering<'_>) {
    let Triggering { scope_key, definition, .. } = *event;
    // Of a multi-instance activity this is the body, whichever of both the event triggers.
    let element = definition.process.find(event.element_id).expect("events trigger elements of the process");
    let element_index = element.index.0 as i32;
    let sub_process = definition.element(element.scope);
    let starts = element.element_type == ElementType::StartEvent
        && sub_process.element_type == ElementType::EventSubProcess
        // Variables from a listener of the start event belong to its existing instance.
        && state.element(scope_key).is_none_or(|row| row.element_index != element_index);
    let row = TriggerRow {
        element_index,
        variables: event.variables,
        process_instance_key: event.process_instance_key,
        starts,
    };
    state.triggers.put(&mut state.undo, (scope_key, event.key), &row);
    if starts {
        activate_sub_process(state, scope_key, element, sub_process.index);
        if element.interrupting {
            remove_tokens_at_joins(state, definition, scope_key);
        }
    }
}

/// Counts the event sub-process as an active token of its scope. An interrupting one is the only token from now on.
fn activate_sub_process(state: &mut State, scope_key: i64, start: &Element, sub_process: ElementIndex) {
    let scope = state.element_mut(scope_key).expect("an event sub-process starts in an active scope");
    if start.interrupting {
        (scope.interrupted_by, scope.active_flows) = (sub_process.0 as i32, 1);
    } else {
        scope.active_flows += 1;
    }
}

/// TRIGGERED
pub fn apply_triggered(context: &mut ApplierContext<'_, '_>) {
    let value: ProcessEventValue<'_> = context.value();
    remove_trigger(context.state, value.scope_key, context.key());
}

/// Removes the trigger of an event. If the scope ended before, it was removed with it.
pub fn remove_trigger(state: &mut State, scope_key: i64, key: i64) {
    state.triggers.remove(&mut state.undo, &(scope_key, key));
}
