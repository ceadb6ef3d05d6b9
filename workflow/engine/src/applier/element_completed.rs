//! PROCESS_INSTANCE ELEMENT_COMPLETED: removes the element instance. A terminate end event interrupts its scope,
//! including tokens on sequence flows. A called process passes its variables to the call activity. A link throw event
//! sends a token to its catch event.

use tidemill_model::{ElementIndex, EventType};
use tidemill_record::{Document, List};

use super::element::{ElementEnd, remove_element, remove_tokens_at_joins};
use crate::definition::{Definition, Definitions};
use crate::instance::Instance;
use crate::state::{ElementRow, State, TriggerRow, VariableCollector};

pub fn apply(state: &mut State, definitions: &mut Definitions, instance: &Instance<'_>) {
    let (element, scope_key) = (instance.element, instance.flow_scope_key);
    if scope_key < 0 && instance.caller.element_instance_key >= 0 {
        pass_variables_to_caller(state, definitions, instance);
    }
    remove_element(state, instance, ElementEnd::Completed);
    if element.event_type != EventType::Terminate && element.link_target.is_none() {
        return;
    }
    let Some(scope) = state.element_mut(scope_key) else { return };
    if element.event_type == EventType::Terminate {
        (scope.interrupted_by, scope.active_flows) = (element.index.0 as i32, 0);
        remove_tokens_at_joins(state, instance.definition, scope_key);
    } else if scope.interrupted_by < 0 {
        scope.active_flows += 1;
    }
}

/// Stores the variables of a called process as a trigger of the call activity. The trigger has the activity's key.
fn pass_variables_to_caller(state: &mut State, definitions: &mut Definitions, instance: &Instance<'_>) {
    let caller_key = instance.caller.element_instance_key;
    let Some(caller) = state.element(caller_key) else { return };
    let definition = definitions.get(state, caller.process_definition_key);
    let definition = definition.expect("the definition of an instance exists");
    let mut variables = Vec::new();
    if is_variable_read_by_caller(&definition, &caller) {
        let found = &mut VariableCollector::preallocated();
        state.collect_variables(instance.key, List::EMPTY, true, found, &mut variables);
    }
    let document = if variables.is_empty() { Document::EMPTY } else { Document(&variables) };
    let row = TriggerRow {
        element_index: caller.element_index,
        variables: document,
        process_instance_key: caller.process_instance_key,
        starts: false,
    };
    state.triggers.put(&mut state.undo, (caller_key, caller_key), &row);
}

/// Whether the caller reads variables of the called process: all are propagated, or there are output mappings.
fn is_variable_read_by_caller(definition: &Definition, caller: &ElementRow) -> bool {
    let element = definition.element(ElementIndex(caller.element_index as u32));
    let all = element.called_element.as_ref().is_none_or(|called| called.propagate_all_child_variables);
    all || !element.outputs.is_empty()
}
