//! Predicts parallel joins at which a token would wait forever, even if it has not arrived there yet.

use std::collections::BTreeSet;

use tidemill_model::{Element, ElementIndex, ElementType};

use crate::behavior::waiting_tokens;
use crate::definition::Definition;
use crate::limits::PLAN_JOIN_STEPS_MAX;
use crate::state::{ElementState, State};

/// The joins in these scopes that tokens can reach through some incoming flows but not through all, each with the source of a
/// flow that no token can reach. Conditions are assumed to allow every path. The work is limited.
pub fn find<'d>(
    state: &State,
    definition: &'d Definition,
    scope_keys: impl Iterator<Item = i64>,
) -> Vec<(&'d Element, &'d Element)> {
    let (mut blocked, mut steps) = (Vec::new(), 0);
    for key in scope_keys {
        let Some(row) = state.element(key).filter(|row| row.process_definition_key == definition.key) else {
            continue;
        };
        let scope = definition.element(ElementIndex(row.element_index as u32));
        let is_join =
            |it: &&Element| it.element_type == ElementType::ParallelGateway && it.incoming.len() > 1;
        let joins: Vec<&Element> =
            scope.children.iter().map(|it| definition.element(*it)).filter(is_join).collect();
        steps += scope.children.len();
        if steps > PLAN_JOIN_STEPS_MAX {
            break;
        }
        // Clients can add tokens to an ad-hoc sub-process, and the position of a token on a sequence flow is unknown.
        let is_predictable = !joins.is_empty()
            && scope.element_type != ElementType::AdHocSubProcessInnerInstance
            && row.element_state() == ElementState::Activated
            && row.interrupted_by < 0
            && i64::from(row.active_flows)
                == waiting_tokens::count(&waiting_tokens::tokens_in_scope(state, key));
        if !is_predictable {
            continue;
        }
        let positions = token_positions(state, key);
        for join in joins {
            steps += join.incoming.len() * definition.process.elements.len();
            if steps > PLAN_JOIN_STEPS_MAX {
                return blocked;
            }
            let is_reachable = |flow: &ElementIndex| {
                let predecessors = definition.process.predecessors(join, std::iter::once(*flow));
                state.taken_flows.contains(&(key, join.index.0, flow.0))
                    || positions.iter().any(|at| predecessors.contains(*at))
            };
            let (reachable, missing): (Vec<ElementIndex>, Vec<ElementIndex>) =
                join.incoming.iter().copied().partition(is_reachable);
            if let Some(flow) = missing.first().filter(|_| !reachable.is_empty()) {
                blocked.push((join, definition.element(definition.process.flow(*flow).source)));
            }
        }
    }
    blocked
}

/// The joins and the sequence flows on which a token of these scopes waits, although another token can still arrive there.
pub fn surplus_tokens<'d>(
    state: &State,
    definition: &'d Definition,
    scope_keys: impl Iterator<Item = i64>,
) -> Vec<(&'d Element, &'d Element)> {
    let is_own =
        |key: &i64| state.element(*key).is_some_and(|row| row.process_definition_key == definition.key);
    let waiting =
        scope_keys.filter(is_own).flat_map(|key| state.waiting_flows(key).map(move |token| (key, token)));
    let surplus = waiting.take(PLAN_JOIN_STEPS_MAX / definition.process.elements.len()).filter(
        |(key, (join, flow))| {
            let predecessors =
                definition.process.predecessors(definition.element(*join), std::iter::once(*flow));
            token_positions(state, *key).into_iter().any(|at| predecessors.contains(at))
        },
    );
    surplus.map(|(_, (join, flow))| (definition.element(join), definition.element(flow))).collect()
}

/// The active elements of a scope, and the gateways at which its tokens wait.
fn token_positions(state: &State, key: i64) -> BTreeSet<ElementIndex> {
    let rows = state.children_of(key).filter_map(|child| state.element(child));
    let active = rows.map(|row| ElementIndex(row.element_index as u32));
    active.chain(state.waiting_flows(key).map(|(gateway, _)| gateway)).collect()
}
