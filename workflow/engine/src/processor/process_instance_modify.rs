//! PROCESS_INSTANCE_MODIFICATION MODIFY: activates and terminates elements on request of a client, completely or not at
//! all.

use std::collections::BTreeSet;

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::value::{ActivateInstruction, ProcessInstanceModificationValue};
use tidemill_record::{List, ListBuffer, ProcessInstanceModificationIntent, RejectionType, ValueType};

use super::{decode, modify_checks, modify_moves};
use crate::behavior::listeners::{self, ListenerPhase};
use crate::behavior::variables::Owner;
use crate::behavior::{
    ad_hoc, events, incidents, jobs, removal, task_listeners, transitions, variables, waiting, waiting_tokens,
};
use crate::context::{Context, Outcome, Rejected};
use crate::definition::Definition;
use crate::instance::{Instance, with_instance};
use crate::state::{ElementRow, ElementState};

const IS_CALLED: &str = "the given instructions would terminate the instance. The instance was created by a call \
     activity in the parent process. To terminate this instance please modify the parent process instead.";

const IS_INTERRUPTED: &str = "it activates an element in a scope that an event sub-process is about to interrupt. Wait for \
     the canceling listeners of its user tasks, or terminate these tasks too.";

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: ProcessInstanceModificationValue<'_> = decode(context, body)?;
    let key = value.process_instance_key;
    let Some(row) = context.state.element(key).filter(|row| row.process_instance_key == key) else {
        let reason =
            format!("Expected to modify process instance but no process instance found with key '{key}'");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let root = Instance::from_row(&definition, key, &row);
    if let Some(error) = state_error(context, &row, &value) {
        return context.reject(RejectionType::InvalidState, &error_message(&definition, error), body);
    }
    let mut expanded = modify_moves::Instructions::default();
    let mut value = value;
    if !value.move_instructions.is_empty() {
        expanded = match modify_moves::expand(context, &definition, &value) {
            Ok(expanded) => expanded,
            Err(error) => {
                let reason = error_message(&definition, &error);
                return context.reject(RejectionType::InvalidArgument, &reason, body);
            }
        };
        value.activate_instructions = expanded.activations.as_list();
        value.terminate_instructions = expanded.terminations.as_list();
        value.move_instructions = List::EMPTY;
    }
    if let Err(error) = modify_checks::check(context, &definition, &value) {
        return context.reject(RejectionType::InvalidArgument, &error_message(&definition, &error), body);
    }
    let is_starting =
        row.element_state() == ElementState::Activating && !value.activate_instructions.is_empty();
    if is_starting {
        skip_start(context, &root);
    }
    let (mut activations, mut all_scopes) = (ListBuffer::default(), BTreeSet::new());
    for instruction in value.activate_instructions.iter() {
        if context.log.overflowed() {
            // The whole command will be rolled back.
            return Ok(());
        }
        let scopes = activate(context, &root, &instruction)?;
        let mut list = ListBuffer::default();
        scopes.iter().for_each(|key| list.push(key));
        activations.push(&ActivateInstruction { ancestor_scope_keys: list.as_list(), ..instruction });
        all_scopes.extend(scopes);
    }
    check_terminated_scopes(&definition, &value, &all_scopes)?;
    let mut unsubscribed = scopes_of_start_events(context, &definition, &value);
    unsubscribed.extend(is_starting.then_some(key));
    for (scope_key, tokens) in &expanded.tokens {
        let tokens = Vec::from_iter(tokens.iter().copied());
        with_instance(context, *scope_key, |context, scope| {
            waiting_tokens::write_events(context, scope, &tokens, transitions::flow_deleted)
        });
    }
    for key in expanded.tokens.keys().copied().filter(|key| !all_scopes.contains(key)) {
        if context.state.has_element(key) && context.state.is_scope_done(key) {
            removal::remove(context, key, &all_scopes)
                .map_err(|removal::IsCalled| roll_back(&definition, IS_CALLED))?;
        }
    }
    for instruction in value.terminate_instructions.iter() {
        removal::remove(context, instruction.0, &all_scopes)
            .map_err(|removal::IsCalled| roll_back(&definition, IS_CALLED))?;
    }
    for key in unsubscribed {
        if let Some(row) =
            context.state.element(key).filter(|row| row.element_state() == ElementState::Activated)
        {
            subscribe(context, &Instance::from_row(&definition, key, &row))?;
        }
    }
    if all_scopes.iter().any(|scope_key| awaits_interruption(context, *scope_key)) {
        return Err(roll_back(&definition, IS_INTERRUPTED));
    }
    let mut scope_keys = ListBuffer::default();
    all_scopes.iter().for_each(|key| scope_keys.push(key));
    let modified = ProcessInstanceModificationValue {
        activate_instructions: activations.as_list(),
        ancestor_scope_keys: scope_keys.as_list(),
        ..value
    };
    let intent = ProcessInstanceModificationIntent::Modified;
    let written = context.event(key, ValueType::ProcessInstanceModification, intent, &modified);
    context.respond(written);
    Ok(())
}

/// Why a process instance that is ending cannot be modified in this way. It can be terminated, and so can user tasks that
/// wait for `canceling` listeners, so that a listener that can never succeed does not block it forever.
fn state_error(
    context: &Context<'_, '_, '_>,
    row: &ElementRow,
    value: &ProcessInstanceModificationValue<'_>,
) -> Option<&'static str> {
    let error = match row.element_state() {
        ElementState::Activating | ElementState::Activated => return None,
        ElementState::Completing => "its elements have completed, and it waits for its end listeners.",
        ElementState::Terminating => {
            "it is being terminated. To skip the listeners that it waits for, terminate the process instance itself."
        }
    };
    let is_ending =
        |key| key == value.process_instance_key || task_listeners::is_canceling(context.state, key);
    let skips_listeners = value.activate_instructions.is_empty()
        && value.move_instructions.is_empty()
        && !value.terminate_instructions.is_empty()
        && value.terminate_instructions.iter().all(|instruction| is_ending(instruction.0));
    (!skips_listeners).then_some(error)
}

/// Activates a process instance without its remaining start listeners and its start event, as start instructions do.
fn skip_start(context: &mut Context<'_, '_, '_>, root: &Instance<'_>) {
    jobs::cancel_of(context, root);
    incidents::resolve_of(context, root);
    listeners::merge_variables(context, root, ListenerPhase::Start);
    if let Some(trigger) = events::take_start_trigger(context, root) {
        events::triggered(context, &root.into(), root.definition.key, &trigger);
        variables::merge_local(context, &root.into(), root.key, &trigger.variables);
    }
    transitions::activated(context, root);
}

/// The scopes whose start events are terminated. Their completion would have created the subscriptions of the scope.
fn scopes_of_start_events(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    value: &ProcessInstanceModificationValue<'_>,
) -> BTreeSet<i64> {
    let rows =
        value.terminate_instructions.iter().filter_map(|instruction| context.state.element(instruction.0));
    let is_start = |row: &ElementRow| {
        definition.element(ElementIndex(row.element_index as u32)).element_type == ElementType::StartEvent
    };
    rows.filter(is_start).map(|row| row.flow_scope_key).collect()
}

/// Whether an interrupting event sub-process may still wait for the `canceling` listeners in a scope. An activation would end
/// the interruption, and the event sub-process would never start.
fn awaits_interruption(context: &Context<'_, '_, '_>, scope_key: i64) -> bool {
    let state = &context.state;
    !state.task_transitions.is_empty()
        && state.child_from(scope_key, i64::MIN).is_some()
        && state
            .interrupting_sub_process(scope_key)
            .is_some_and(|element| !state.has_instance_of(scope_key, element))
}

/// Checks that no scope of an activated element is terminated by the same command. The instance would have no active
/// element then. Terminating the process instance itself is allowed.
fn check_terminated_scopes(
    definition: &Definition,
    value: &ProcessInstanceModificationValue<'_>,
    scopes: &BTreeSet<i64>,
) -> Outcome {
    let terminated = value.terminate_instructions.iter().map(|instruction| instruction.0);
    let terminated = terminated.filter(|key| scopes.contains(key) && *key != value.process_instance_key);
    let needed: Vec<String> = terminated.map(|key| format!("'{key}'")).collect();
    if needed.is_empty() {
        return Ok(());
    }
    let error = format!(
        "it contains one or more terminate instructions for flow scopes that are required by activate instructions: {}. \
         To begin in new flow scopes, please specify an ancestor element instance key around them for these activate \
         instructions.",
        needed.join(", ")
    );
    Err(roll_back(definition, &error))
}

fn error_message(definition: &Definition, error: &str) -> String {
    format!("Expected to modify instance of process '{}' but {error}", definition.process.id)
}

fn roll_back(definition: &Definition, error: &str) -> Rejected {
    Rejected::RollBack(RejectionType::InvalidArgument, error_message(definition, error))
}

/// Activates an element and its missing flow scopes. Returns the keys of all scopes.
fn activate(
    context: &mut Context<'_, '_, '_>,
    root: &Instance<'_>,
    instruction: &ActivateInstruction<'_>,
) -> Result<BTreeSet<i64>, Rejected> {
    let definition = root.definition;
    let element = definition.process.find(instruction.element_id).expect("checked before");
    let mut path: Vec<ElementIndex> =
        definition.process.scopes(element.index).map(|scope| scope.index).collect();
    path.reverse();
    let selected = selected_scopes(context, instruction.ancestor_scope_key);
    let (mut keys, mut scope) = (BTreeSet::from([root.key]), *root);
    set_variables(context, &scope, instruction);
    for index in path.into_iter().skip(1) {
        let found = match selected.iter().find(|(at, _)| *at == index) {
            Some((_, key)) => Some(*key),
            // Below the scope that the client has selected all scopes are new.
            None if !selected.is_empty() => None,
            None if index == element.scope && ad_hoc::starts_flow(definition, element) => None,
            None => only_child(context, &scope, index)?,
        };
        let inside = Instance { flow_scope_key: scope.key, ..scope.sibling(index, found.unwrap_or(-1)) };
        scope = match found {
            Some(_) => inside,
            None => open_scope(context, inside, instruction)?,
        };
        if found.is_some() {
            set_variables(context, &scope, instruction);
        }
        keys.insert(scope.key);
    }
    let activated =
        Instance { flow_scope_key: scope.key, ..scope.sibling(element.index, context.next_key()) };
    transitions::request_activation(context, &activated);
    set_variables(context, &activated, instruction);
    Ok(keys)
}

/// The scope that the client has selected and the scopes around it, by element.
fn selected_scopes(context: &Context<'_, '_, '_>, key: i64) -> Vec<(ElementIndex, i64)> {
    let (mut selected, mut key) = (Vec::new(), key);
    while let Some(row) = context.state.element(key) {
        selected.push((ElementIndex(row.element_index as u32), key));
        key = row.flow_scope_key;
    }
    selected
}

/// The only instance of a scope element in `scope`; `None` if there is none.
fn only_child(
    context: &Context<'_, '_, '_>,
    scope: &Instance<'_>,
    index: ElementIndex,
) -> Result<Option<i64>, Rejected> {
    let (mut found, mut from) = (None, i64::MIN);
    while let Some(key) = context.state.child_from(scope.key, from) {
        from = key + 1;
        let row = context.state.element(key).expect("indexed children exist");
        if row.element_index != index.0 as i32 || row.element_state() != ElementState::Activated {
            continue;
        }
        if found.replace(key).is_some() {
            let id = &scope.definition.element(index).id;
            let error = format!(
                "it contains one or more activate instructions for an element that has a flow scope with more than one \
                 active instance: '{id}'. Can't decide in which instance of the flow scope the element should be \
                 activated. Please specify an ancestor element instance key for this activate instruction."
            );
            return Err(roll_back(scope.definition, &error));
        }
    }
    Ok(found)
}

fn open_scope<'d>(
    context: &mut Context<'_, '_, '_>,
    scope: Instance<'d>,
    instruction: &ActivateInstruction<'_>,
) -> Result<Instance<'d>, Rejected> {
    let around = scope.definition.element(scope.element.scope);
    if [scope.element, around].iter().any(|it| it.element_type == ElementType::MultiInstanceBody) {
        let error = format!(
            "it contains one or more activate instructions that would result in the activation of multi-instance \
             element '{}', which is currently unsupported.",
            scope.element.id
        );
        return Err(roll_back(scope.definition, &error));
    }
    let scope = Instance { key: context.next_key(), ..scope };
    transitions::activating(context, &scope);
    ad_hoc::initialize(context, &scope);
    set_variables(context, &scope, instruction);
    transitions::activated(context, &scope);
    subscribe(context, &scope)?;
    Ok(scope)
}

fn subscribe(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) -> Outcome {
    waiting::subscribe(context, scope).map_err(|failure| {
        let (id, cause) = (&scope.element.id, failure.message);
        roll_back(scope.definition, &format!("cannot subscribe to catch event(s) of '{id}': {cause}"))
    })
}

/// Sets the variables of an instruction for this instance. Variables without an element id belong to the process
/// instance.
fn set_variables(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    instruction: &ActivateInstruction<'_>,
) {
    let owner = Owner::from(instance);
    let is_selected = |element: &Element, id: &str| {
        id == element.id.as_ref() || id.is_empty() && element.index == ElementIndex::PROCESS
    };
    for part in instruction.variable_instructions.iter() {
        if is_selected(instance.element, part.element_id) {
            variables::merge_local(context, &owner, instance.key, part.variables.0);
        }
    }
}
