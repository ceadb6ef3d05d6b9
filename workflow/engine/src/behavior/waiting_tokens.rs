//! Tokens that wait at joining gateways. A modification can terminate them, and a migration moves each to the corresponding
//! sequence flow of the target definition.

use std::collections::BTreeSet;

use tidemill_model::{Element, ElementIndex, ElementType};

use super::migration::Plan;
use super::transitions;
use crate::context::Context;
use crate::definition::Definition;
use crate::instance::Instance;
use crate::limits::ELEMENTS_SEARCHED_MAX;
use crate::state::{NumberRow, State};

/// The tokens of a sequence flow that wait at its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitingTokens {
    flow: ElementIndex,
    count: i64,
}

/// The waiting tokens in a scope.
pub fn tokens_in_scope(state: &State, scope_key: i64) -> Vec<WaitingTokens> {
    let rows = state.taken_flows.range_from((scope_key, 0, 0));
    let rows = rows.take_while(|((scope, ..), _)| *scope == scope_key);
    let keys: Vec<(i64, u32, u32)> = rows.map(|(key, _)| key).collect();
    let waiting = keys.into_iter().map(|key| {
        let row: NumberRow = state.taken_flows.row(&key).expect("just listed");
        WaitingTokens { flow: ElementIndex(key.2), count: row.number }
    });
    waiting.collect()
}

/// The tokens of a process instance that wait at the gateway or on the sequence flow with this ID, by scope.
pub fn find(
    state: &State,
    definition: &Definition,
    process_instance_key: i64,
    id: &str,
) -> Vec<(i64, Vec<WaitingTokens>)> {
    let Some(element) = definition.process.find(id) else { return Vec::new() };
    let gateway = element.flow.as_ref().map_or(element, |flow| definition.element(flow.target));
    if !matches!(gateway.element_type, ElementType::ParallelGateway | ElementType::InclusiveGateway) {
        return Vec::new();
    }
    let is_own =
        |key: &i64| state.element(*key).is_some_and(|row| row.process_instance_key == process_instance_key);
    let scopes = state.subtree(process_instance_key).take(ELEMENTS_SEARCHED_MAX + 1).filter(is_own);
    let found = scopes.map(|scope_key| {
        let mut tokens = tokens_in_scope(state, scope_key);
        tokens.retain(|it| it.flow == element.index || element.incoming.contains(&it.flow));
        (scope_key, tokens)
    });
    found.filter(|(_, tokens)| !tokens.is_empty()).collect()
}

/// Puts a migrated token on its sequence flow. An exclusive gateway lets it pass.
pub fn arrive(context: &mut Context<'_, '_, '_>, flow: &Instance<'_>) {
    transitions::flow_taken(context, flow);
    let gateway = flow.definition.element(flow.definition.process.flow(flow.element.index).target);
    if gateway.element_type == ElementType::ExclusiveGateway {
        let gateway = flow.sibling(gateway.index, context.next_key());
        transitions::request_activation(context, &gateway);
    }
}

/// The total number of tokens.
pub fn count(waiting: &[WaitingTokens]) -> i64 {
    waiting.iter().map(|waiting| waiting.count).sum()
}

/// Maps waiting tokens to the sequence flows of the target scope.
///
/// # Errors
/// A sequence flow has no counterpart.
pub(crate) fn map_to_target(
    plan: &Plan<'_>,
    scope: &Element,
    waiting: &[WaitingTokens],
) -> Result<Vec<WaitingTokens>, String> {
    let mut used = BTreeSet::new();
    let moved = waiting.iter().map(|waiting| {
        let flow = plan.source.element(waiting.flow);
        let join = plan.source.element(plan.source.process.flow(waiting.flow).target);
        let target = target_join(plan, scope, join)?;
        let found = target_flow(plan, waiting.flow, target).filter(|flow| used.insert(*flow));
        let flow = found.ok_or_else(|| {
            format!(
                "sequence flow with id '{}' was taken to joining gateway with id '{}', and none of those into gateway \
                 with id '{}' takes its place. Please provide a mapping instruction for this sequence flow.",
                flow.id, join.id, target.id
            )
        })?;
        Ok(WaitingTokens { flow, ..*waiting })
    });
    moved.collect()
}

/// The gateway that the plan maps to, or the one with the same id.
fn target_join<'p>(plan: &'p Plan<'_>, scope: &Element, join: &Element) -> Result<&'p Element, String> {
    let id = plan.target_of(&join.id).unwrap_or(&join.id);
    // A gateway that waits for fewer tokens can replace one that was modeled wrongly.
    let types = [join.element_type, ElementType::InclusiveGateway, ElementType::ExclusiveGateway];
    let target = plan.target.process.find(id).filter(|target| types.contains(&target.element_type));
    let Some(target) = target.filter(|target| target.scope == scope.index) else {
        return Err(format!(
            "no mapping instruction defined for joining gateway with id '{}', where taken sequence flows wait, to a \
             gateway of the same type in the same flow scope.",
            join.id
        ));
    };
    if target.incoming.len() < join.incoming.len() {
        return Err(format!(
            "joining gateway with id '{}', where taken sequence flows wait, is mapped to gateway with id '{id}' that has \
             fewer incoming sequence flows.",
            join.id
        ));
    }
    Ok(target)
}

/// The flow that the plan maps to, the one with the same id, or the one with the corresponding source.
fn target_flow(plan: &Plan<'_>, flow: ElementIndex, join: &Element) -> Option<ElementIndex> {
    let id = &plan.source.element(flow).id;
    let find = |id: &str| join.incoming.iter().copied().find(|flow| *plan.target.element(*flow).id == *id);
    if let Some(named) = plan.target_of(id) {
        return find(named);
    }
    let origin = |definition: &Definition, flow: ElementIndex| {
        definition.element(definition.process.flow(flow).source).id.clone()
    };
    let from = origin(&plan.source, flow);
    let from = plan.target_of(&from).unwrap_or(&from);
    find(id).or_else(|| join.incoming.iter().copied().find(|flow| *origin(&plan.target, *flow) == *from))
}

/// Writes an event for each token with `write`, using the current definition of the scope.
pub fn write_events(
    context: &mut Context<'_, '_, '_>,
    scope: &Instance<'_>,
    waiting: &[WaitingTokens],
    write: fn(&mut Context<'_, '_, '_>, &Instance<'_>),
) {
    for waiting in waiting {
        for _ in 0..waiting.count {
            let flow =
                Instance { flow_scope_key: scope.key, ..scope.sibling(waiting.flow, context.next_key()) };
            write(context, &flow);
        }
    }
}
