//! Triggering of element instances by events.

use tidemill_model::{ElementIndex, ElementType};
use tidemill_record::message_pack::{put_map_header, put_text};
use tidemill_record::value::ProcessEventValue;
use tidemill_record::{Document, ProcessEventIntent, ValueType};

use super::event_sub_processes;
use super::transitions;
use super::variables::{self, Owner};
use crate::applier::{self, Triggering};
use crate::buffers::Buffers;
use crate::context::Context;
use crate::instance::Instance;
use crate::state::{ElementRow, ElementState, State, Trigger};

/// A trigger of a scope, copied from the state.
#[derive(Debug)]
pub struct TakenTrigger {
    /// The key of the trigger.
    pub key: i64,
    /// The element to activate.
    pub element: ElementIndex,
    /// The variables of the event.
    pub variables: Vec<u8>,
}

/// The trigger that started a process instance. It is stored for the process definition.
pub fn take_start_trigger(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
) -> Option<TakenTrigger> {
    let trigger = context.state.start_trigger(instance.definition.key, instance.process_instance_key)?;
    Some(copy(context.buffers, trigger))
}

/// The oldest trigger of an element instance. It stays in the state until [`triggered`] removes it.
pub fn take_trigger(context: &mut Context<'_, '_, '_>, scope_key: i64) -> Option<TakenTrigger> {
    Some(copy(context.buffers, context.state.first_trigger(scope_key)?))
}

/// Like [`take_trigger`], for a boundary event. The results of the element's own job, script or listener are skipped.
pub fn take_boundary_trigger(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
) -> Option<TakenTrigger> {
    let is_boundary = |trigger: &Trigger<'_>| {
        instance.element.boundary_events.contains(&ElementIndex(trigger.row.element_index as u32))
    };
    let mut trigger = copy(context.buffers, context.state.triggers_of(instance.key).find(is_boundary)?);
    add_activity_variables(context.state, instance, &mut trigger);
    Some(trigger)
}

/// Adds the local variables of an activity that the output mappings of its boundary event read. The event's own take precedence.
fn add_activity_variables(state: &State, activity: &Instance<'_>, trigger: &mut TakenTrigger) {
    let Some(outputs) = &activity.definition.program(trigger.element).outputs else { return };
    let own = Document(&trigger.variables);
    let names: std::collections::BTreeSet<&str> =
        outputs.references().filter(|name| own.get(name).is_none()).collect();
    let locals: Vec<_> =
        names.into_iter().filter_map(|name| state.local_variable(activity.key, name)).collect();
    if locals.is_empty() {
        return;
    }
    let mut document = Vec::new();
    put_map_header(&mut document, own.entries().count() + locals.len());
    let locals = locals.iter().map(|row| (row.name, state.value_of(activity.key, row)));
    for (name, value) in own.entries().map(|(name, value)| (name, value.into())).chain(locals) {
        put_text(&mut document, name);
        document.extend_from_slice(&value);
    }
    trigger.variables = document;
}

/// Whether a boundary event has occurred before the result of an activity, and is about to terminate it.
#[inline]
pub fn is_interrupted(state: &State, activity: &Instance<'_>) -> bool {
    let events = &activity.element.boundary_events;
    !events.is_empty()
        && state
            .first_trigger(activity.key)
            .is_some_and(|first| events.contains(&ElementIndex(first.row.element_index as u32)))
}

fn copy(buffers: &mut Buffers, trigger: Trigger<'_>) -> TakenTrigger {
    TakenTrigger {
        key: trigger.key,
        element: ElementIndex(trigger.row.element_index as u32),
        variables: buffers.copy(trigger.row.variables.0),
    }
}

fn event_value<'a>(
    owner: &Owner<'a>,
    scope_key: i64,
    element: ElementIndex,
    variables: &'a [u8],
) -> ProcessEventValue<'a> {
    ProcessEventValue {
        scope_key,
        target_element_id: &owner.definition.element(element).id,
        variables: Document(variables),
        process_definition_key: owner.definition.key,
        process_instance_key: owner.process_instance_key,
        ..ProcessEventValue::default()
    }
}

/// Writes PROCESS_EVENT TRIGGERING, which stores a trigger for a scope.
pub fn triggering(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    scope_key: i64,
    element: ElementIndex,
    variables: &[u8],
) {
    let value = event_value(owner, scope_key, element, variables);
    let key = context.next_key();
    let event = Triggering {
        key,
        scope_key,
        definition: owner.definition,
        element_id: value.target_element_id,
        process_instance_key: owner.process_instance_key,
        variables: value.variables,
    };
    let apply = |state: &mut State| applier::add_trigger(state, &event);
    context.event_with(key, ValueType::ProcessEvent, ProcessEventIntent::Triggering, &value, apply);
}

/// Writes PROCESS_EVENT TRIGGERED, which removes the trigger.
pub fn triggered(
    context: &mut Context<'_, '_, '_>,
    owner: &Owner<'_>,
    scope_key: i64,
    trigger: &TakenTrigger,
) {
    let value = event_value(owner, scope_key, trigger.element, tidemill_record::message_pack::EMPTY_DOCUMENT);
    let apply = |state: &mut State| applier::remove_trigger(state, scope_key, trigger.key);
    context.event_with(trigger.key, ValueType::ProcessEvent, ProcessEventIntent::Triggered, &value, apply);
}

/// Activates a boundary event, or an event behind an event-based gateway, with its trigger.
pub fn activate_triggered_event(
    context: &mut Context<'_, '_, '_>,
    attached_to: &Instance<'_>,
    trigger: TakenTrigger,
) {
    triggered(context, &attached_to.into(), attached_to.key, &trigger);
    let key = context.next_key();
    activate_event(context, &attached_to.sibling(trigger.element, key), trigger);
}

/// Activates the start event of a scope with its trigger, which was stored for `waited_at`.
pub fn activate_triggered_start(
    context: &mut Context<'_, '_, '_>,
    scope: &Instance<'_>,
    waited_at: i64,
    trigger: TakenTrigger,
) {
    triggered(context, &scope.into(), waited_at, &trigger);
    let key = context.next_key();
    activate_event(
        context,
        &Instance { flow_scope_key: scope.key, ..scope.sibling(trigger.element, key) },
        trigger,
    );
}

/// Activates an event with the variables of its trigger and requests its completion.
fn activate_event(context: &mut Context<'_, '_, '_>, event: &Instance<'_>, trigger: TakenTrigger) {
    transitions::activating(context, event);
    transitions::activated(context, event);
    variables::merge_local(context, &event.into(), event.key, &trigger.variables);
    transitions::request_completion(context, event);
    context.buffers.give(trigger.variables);
}

/// Triggers an event of an element instance. The instance completes, is interrupted, or continues besides a
/// non-interrupting event.
pub fn trigger(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    target: ElementIndex,
    variables: &[u8],
) {
    triggering(context, &instance.into(), instance.key, target, variables);
    let element = instance.definition.element(target);
    if element.element_type == ElementType::StartEvent {
        event_sub_processes::trigger(context, instance, target);
    } else if element.id == instance.element.id
        || instance.element.element_type == ElementType::EventBasedGateway
    {
        transitions::request_completion(context, instance);
    } else if element.interrupting {
        transitions::request_termination(context, instance);
    } else {
        let taken = take_boundary_trigger(context, instance);
        if let Some(taken) = taken {
            activate_triggered_event(context, instance, taken);
        }
    }
}

/// Whether the flow scope of an element instance is about to terminate it. A boundary event that started in that scope would
/// miss the termination, and keep the scope active forever.
pub fn is_ended_by_scope(state: &State, row: &ElementRow) -> bool {
    state.element(row.flow_scope_key).is_some_and(|scope| {
        let is_interrupted = scope.interrupted_by >= 0 && scope.interrupted_by != row.element_index;
        is_interrupted || scope.element_state() == ElementState::Terminating
    })
}

/// Whether events can trigger an element instance: it is active, and no other event has ended it.
pub fn can_trigger(context: &Context<'_, '_, '_>, element_instance_key: i64) -> bool {
    is_triggerable(context.state, element_instance_key)
}

/// [`can_trigger`] outside of a command.
pub fn is_triggerable(state: &State, element_instance_key: i64) -> bool {
    let Some(row) = state.element(element_instance_key) else { return false };
    row.element_state() == ElementState::Activated
        && !is_ended_by_scope(state, &row)
        && state.first_trigger(element_instance_key).is_none_or(|_| {
            // During a suspension, the end of a called process waits for its turn among the events.
            state.first_deferral(row.process_instance_key).is_some()
                && state.has_only_call_result(element_instance_key)
        })
}
