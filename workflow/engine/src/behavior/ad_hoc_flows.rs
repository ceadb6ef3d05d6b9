//! How the inner flows of an ad-hoc sub-process relate to each other: each has its own result variables, and a parallel
//! gateway joins the tokens of several flows.

use tidemill_model::{Element, ElementIndex, ElementType};

use crate::definition::{AdHocProgram, Definition};
use crate::instance::Instance;
use crate::state::{ElementState, State, VariableRow};

/// The compiled sub-process of which a scope is an inner flow or an event sub-process.
pub fn program_around<'d>(
    state: &State,
    definition: &'d Definition,
    scope_key: i64,
) -> Option<&'d AdHocProgram> {
    let scope = definition.element(ElementIndex(state.element(scope_key)?.element_index as u32));
    definition.program(scope.scope).ad_hoc.as_deref()
}

/// Whether a result variable that an element writes also goes to the scopes around its flow. It does if one of them
/// defines the variable, unless the flow was started with one of its own.
pub fn is_result_shared(state: &State, flow_key: i64, name: &str) -> bool {
    let is_defined_outside =
        state.parent_scope(flow_key).is_some_and(|scope| state.variable(scope, name).is_some());
    is_defined_outside && !is_initial(state, flow_key, name)
}

/// Whether a flow was started with this variable. The keys of such variables follow that of the flow without a gap.
fn is_initial(state: &State, flow_key: i64, name: &str) -> bool {
    let Some(variable) = state.local_variable(flow_key, name) else { return false };
    let locals = state.variables.keys().range_from((flow_key, 0)).take_while(|(scope, _)| *scope == flow_key);
    let is_older = |id: &(i64, u128)| {
        state.variables.row::<VariableRow<'_>>(id).is_some_and(|row| row.key <= variable.key)
    };
    locals.filter(is_older).count() as i64 == variable.key - flow_key
}

/// The scope in which a token on `flow` waits at its target. If only several inner flows together can fire a parallel
/// gateway, that is the oldest one that waits there for such a token.
pub fn joining_scope(state: &State, source: &Instance<'_>, flow: ElementIndex) -> i64 {
    let (definition, own) = (source.definition, source.flow_scope_key);
    let gateway = definition.element(definition.process.flow(flow).target);
    if gateway.element_type != ElementType::ParallelGateway || !joins_several_flows(definition, gateway) {
        return own;
    }
    let sub_process = state.element(own).expect("flows are taken in an active scope").flow_scope_key;
    let has_token =
        |scope: i64, flow: ElementIndex| state.taken_flows.contains(&(scope, gateway.index.0, flow.0));
    let is_waiting = |scope: &i64| {
        gateway.incoming.iter().any(|other| has_token(*scope, *other))
            && !has_token(*scope, flow)
            && state.element(*scope).is_some_and(|row| row.element_state() == ElementState::Activated)
    };
    state.children_of(sub_process).find(is_waiting).unwrap_or(own)
}

/// Whether a gateway is in an ad-hoc sub-process, and no element that starts a flow reaches all of its incoming flows.
fn joins_several_flows(definition: &Definition, gateway: &Element) -> bool {
    let scope = definition.element(gateway.scope);
    if scope.element_type != ElementType::AdHocSubProcessInnerInstance || gateway.incoming.len() < 2 {
        return false;
    }
    let mut starts = scope.children.to_vec();
    starts.retain(|start| definition.element(*start).can_start_ad_hoc_flow());
    for flow in &gateway.incoming {
        let predecessors = definition.process.predecessors(gateway, std::iter::once(*flow));
        starts.retain(|start| predecessors.contains(*start));
    }
    starts.is_empty()
}
