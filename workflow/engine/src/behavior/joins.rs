//! Inclusive gateways with several incoming flows. Tokens wait at such a gateway until one has arrived by each flow, or
//! until no active element can reach the remaining flows. The gateway is then activated once for all of its tokens.
//!
//! The latter can become true when another element ends. Therefore the engine checks, after each command, the scopes
//! with such gateways in which tokens moved.

use tidemill_model::graph::Predecessors;
use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::value::{ProcessInstanceValue, Value};
use tidemill_record::{ProcessInstanceIntent, ValueType};

use super::transitions;
use crate::backlog::Subject;
use crate::context::Context;
use crate::definition::Definition;
use crate::instance::Instance;
use crate::state::{ElementRow, ElementState, NumberRow, State};

/// Records that tokens moved in the scope of an element instance, if the scope has such gateways.
pub fn record_change(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let scope = instance.definition.element(instance.element.scope);
    if !scope.inclusive_joins.is_empty() && !context.changed_scopes.contains(&instance.flow_scope_key) {
        context.changed_scopes.push(instance.flow_scope_key);
    }
}

/// Activates the gateways that no longer need to wait after the current command.
pub fn activate_ready_joins(context: &mut Context<'_, '_, '_>) {
    while let Some(scope_key) = context.changed_scopes.pop() {
        let is_active = |row: &ElementRow| {
            row.element_state() == ElementState::Activated && row.interrupted_by < 0 && row.active_flows > 0
        };
        let Some(row) = context.state.element(scope_key).filter(is_active) else { continue };
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let scope = Instance::from_row(&definition, scope_key, &row);
        for join in ready_joins(context, &definition, scope_key) {
            // Without a key the gateway consumes the waiting tokens when it is activated.
            let join = Instance { flow_scope_key: scope_key, ..scope.sibling(join, -1) };
            transitions::request_activation(context, &join);
        }
    }
}

/// A gateway with tokens that no active element can reach. It may still have to wait for other gateways.
struct ReadyJoin {
    index: ElementIndex,
    /// The elements from which further tokens could arrive.
    predecessors: Predecessors,
}

/// The gateways of a scope that can be activated and for which no command was written yet.
pub fn ready_joins(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    scope_key: i64,
) -> Vec<ElementIndex> {
    let Some(row) = context.state.element(scope_key) else { return Vec::new() };
    let joins = &definition.element(ElementIndex(row.element_index as u32)).inclusive_joins;
    let is_taken = |join: &Element, flow: ElementIndex| is_taken(context.state, scope_key, join, flow);
    let with_tokens = |index: &&ElementIndex| {
        let join = definition.element(**index);
        join.incoming.iter().any(|flow| is_taken(join, *flow))
    };
    let waiting: Vec<ElementIndex> = joins.iter().filter(with_tokens).copied().collect();
    if waiting.is_empty() {
        return Vec::new();
    }
    let mut active = active_elements(context.state, scope_key);
    if context.state.first_deferral(row.process_instance_key).is_some()
        && has_moving_tokens(context.state, scope_key)
    {
        // The tokens may belong to deferred commands. Processing those checks the scope again.
        return Vec::new();
    }
    let arriving_at = elements_being_activated(context, definition, scope_key);
    active.extend(&arriving_at);
    let ready = waiting.into_iter().filter(|index| !arriving_at.contains(index)).filter_map(|index| {
        let join = definition.element(index);
        let missing = join.incoming.iter().copied().filter(|flow| !is_taken(join, *flow));
        let predecessors = definition.process.predecessors(join, missing);
        let waits = active.iter().any(|at| predecessors.contains(*at));
        (!waits).then_some(ReadyJoin { index, predecessors })
    });
    let ready: Vec<ReadyJoin> = ready.collect();
    let is_first = |join: &&ReadyJoin| !ready.iter().any(|other| join.predecessors.contains(other.index));
    let first: Vec<ElementIndex> = ready.iter().filter(is_first).map(|join| join.index).collect();
    if first.is_empty() {
        // The gateways wait for each other, so the first one is activated.
        return ready.first().map(|join| join.index).into_iter().collect();
    }
    first
}

/// Whether a token from this flow waits at the gateway.
fn is_taken(state: &State, scope_key: i64, gateway: &Element, flow: ElementIndex) -> bool {
    state.taken_flows.contains(&(scope_key, gateway.index.0, flow.0))
}

fn active_elements(state: &State, scope_key: i64) -> Vec<ElementIndex> {
    let mut elements = Vec::new();
    for child in state.children_of(scope_key) {
        let row = state.element(child).expect("indexed children exist");
        let index = ElementIndex(row.element_index as u32);
        if elements.last() != Some(&index) {
            elements.push(index);
        }
    }
    elements
}

/// Whether the scope has tokens that do not wait at a gateway.
fn has_moving_tokens(state: &State, scope_key: i64) -> bool {
    let waiting = state.taken_flows.range_from((scope_key, 0, 0)).take_while(|(key, _)| key.0 == scope_key);
    let waiting = waiting.map(|(_, row)| NumberRow::take(row).expect("rows contain valid values").number);
    state.element(scope_key).is_some_and(|row| i64::from(row.active_flows) > waiting.sum())
}

/// The elements of a scope for which an unprocessed command to activate them exists.
fn elements_being_activated(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    scope_key: i64,
) -> Vec<ElementIndex> {
    let positions = context.backlog.positions_of(Subject { key: scope_key, terminates: false });
    let left_over = positions.filter_map(|position| context.state.pending_command(position));
    let queued = context.queue.iter().filter_map(|follow_up| context.log.view(follow_up.written));
    let arriving = queued.chain(left_over).filter_map(|record| {
        let header = &record.header;
        let is_arrival = header.value_type == ValueType::ProcessInstance
            && header.intent == ProcessInstanceIntent::ActivateElement.into();
        let value = is_arrival.then(|| ProcessInstanceValue::take(record.body).ok()).flatten()?;
        let is_here = value.flow_scope_key == scope_key && value.process_definition_key == definition.key;
        let element = definition.element(is_here.then(|| definition.find(&value)).flatten()?);
        // A token that waits for others at a parallel gateway does not move on its own.
        let waits = element.element_type == ElementType::ParallelGateway
            && element.incoming.iter().any(|flow| !is_taken(context.state, scope_key, element, *flow));
        (!waits).then_some(element.index)
    });
    arriving.collect()
}
