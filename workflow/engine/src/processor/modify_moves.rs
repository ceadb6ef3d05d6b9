//! Expands the moves of a modification into activations and terminations.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::ListBuffer;
use tidemill_record::value::{
    ActivateInstruction, MoveInstruction, ProcessInstanceModificationValue, TerminateInstruction,
};

use crate::active_elements;
use crate::behavior::waiting_tokens::{self, WaitingTokens};
use crate::context::Context;
use crate::definition::Definition;
use crate::state::{ElementState, State};

/// All instructions of a modification.
#[derive(Default)]
pub struct Instructions {
    pub activations: ListBuffer,
    pub terminations: ListBuffer,
    /// The tokens at joins that end, by scope.
    pub tokens: BTreeMap<i64, BTreeSet<WaitingTokens>>,
}

impl Instructions {
    /// Adds the target of a move, if it has one.
    fn activate(&mut self, instruction: &MoveInstruction<'_>, ancestor_scope_key: i64) {
        if !instruction.target_element_id.is_empty() {
            self.activations.push(&ActivateInstruction {
                element_id: instruction.target_element_id,
                ancestor_scope_key,
                variable_instructions: instruction.variable_instructions,
                ..ActivateInstruction::default()
            });
        }
    }
}

/// Adds the activations and terminations of the moves. The tokens of an element that leave the same multi-instance body
/// merge into one, as they would when the body completes.
///
/// # Errors
/// An element that cannot be moved.
pub(crate) fn expand(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    value: &ProcessInstanceModificationValue<'_>,
) -> Result<Instructions, String> {
    let mut all = Instructions::default();
    let mut ended: BTreeSet<i64> =
        value.terminate_instructions.iter().map(|instruction| instruction.0).collect();
    value.activate_instructions.iter().for_each(|instruction| all.activations.push(&instruction));
    value.terminate_instructions.iter().for_each(|instruction| all.terminations.push(&instruction));
    let mut moved = Vec::new();
    for instruction in value.move_instructions.iter() {
        let keys = sources(context, definition, value.process_instance_key, &instruction)?;
        let id = instruction.source_element_id;
        let mut tokens = waiting_tokens::find(context.state, definition, value.process_instance_key, id);
        // An ancestor selects one of several scopes with such tokens.
        if tokens.iter().any(|(scope_key, _)| *scope_key == instruction.ancestor_scope_key) {
            tokens.retain(|(scope_key, _)| *scope_key == instruction.ancestor_scope_key);
        }
        if keys.is_empty() && tokens.is_empty() {
            return Err(format!(
                "it contains one or more move or terminate instructions with an element that has no active instance: '{id}'"
            ));
        }
        for (scope_key, tokens) in tokens {
            all.tokens.entry(scope_key).or_default().extend(tokens);
            all.activate(
                &instruction,
                ancestor_scope_key(context, definition, &instruction, Some(scope_key), &ended),
            );
        }
        moved.extend(keys.into_iter().filter(|key| ended.insert(*key)).map(|key| (key, instruction)));
    }
    let mut left_bodies: BTreeMap<(i64, &str), Vec<_>> = BTreeMap::new();
    for (key, instruction) in moved {
        all.terminations.push(&TerminateInstruction(key));
        if let Some(body) = left_body(context, definition, &instruction, key) {
            let earlier = left_bodies.entry((body, instruction.target_element_id)).or_default();
            let variables = instruction.variable_instructions;
            // Clients attach the variables of a whole modification to its first move only.
            if earlier.contains(&variables) || variables.is_empty() && !earlier.is_empty() {
                continue;
            }
            earlier.push(variables);
        }
        let scope_key = context.state.element(key).map(|row| row.flow_scope_key);
        all.activate(&instruction, ancestor_scope_key(context, definition, &instruction, scope_key, &ended));
    }
    Ok(all)
}

/// The outermost multi-instance body that a token leaves by a move. A move by element instance key has none: it asks for
/// one activation for this very token.
fn left_body(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    instruction: &MoveInstruction<'_>,
    source: i64,
) -> Option<i64> {
    if instruction.source_element_instance_key > 0 {
        return None;
    }
    let target = definition.process.find(instruction.target_element_id)?;
    let (mut key, mut body) = (context.state.element(source)?.flow_scope_key, None);
    while let Some(row) = context.state.element(key) {
        let index = ElementIndex(row.element_index as u32);
        if definition.process.scopes(target.index).any(|scope| scope.index == index) {
            break;
        }
        if definition.element(index).element_type == ElementType::MultiInstanceBody {
            body = Some(key);
        }
        key = row.flow_scope_key;
    }
    body
}

/// The element instances that end. Those inside of one that ends are not named.
fn sources(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    process_instance_key: i64,
    instruction: &MoveInstruction<'_>,
) -> Result<Vec<i64>, String> {
    if instruction.source_element_instance_key > 0 {
        return Ok(vec![instruction.source_element_instance_key]);
    }
    let id = instruction.source_element_id;
    if definition.process.find(id).is_none() {
        return Err(format!(
            "it contains one or more move or terminate instructions with an element that could not be found: '{id}'"
        ));
    }
    active_elements::find(context.state, definition, process_instance_key, |element| element == id)
}

/// The scope in which the target of a move is activated; 0 if that is left to the activation.
fn ancestor_scope_key(
    context: &Context<'_, '_, '_>,
    definition: &Definition,
    instruction: &MoveInstruction<'_>,
    source_scope: Option<i64>,
    ended: &BTreeSet<i64>,
) -> i64 {
    let Some(source_scope) = source_scope else { return instruction.ancestor_scope_key };
    if instruction.uses_source_scope {
        return source_scope;
    }
    let target = definition.process.find(instruction.target_element_id);
    let Some(target) = target.filter(|_| instruction.infers_ancestor_scope) else {
        return instruction.ancestor_scope_key;
    };
    let mut key = source_scope;
    while let Some(row) = context.state.element(key) {
        let index = ElementIndex(row.element_index as u32);
        if definition.process.scopes(target.index).any(|scope| scope.index == index) {
            return match key == source_scope {
                true => running_scope(context.state, definition, (key, index), target, ended),
                false => key,
            };
        }
        key = row.flow_scope_key;
    }
    instruction.ancestor_scope_key
}

/// The innermost scope of `target` that runs exactly once below `outer`. A token that moves into a running sub-process next
/// to it joins that sub-process instead of starting a second one.
fn running_scope(
    state: &State,
    definition: &Definition,
    (mut key, outer): (i64, ElementIndex),
    target: &Element,
    ended: &BTreeSet<i64>,
) -> i64 {
    let path: Vec<&Element> =
        definition.process.scopes(target.index).take_while(|scope| scope.index != outer).collect();
    for scope in
        path.into_iter().rev().take_while(|it| it.element_type != ElementType::AdHocSubProcessInnerInstance)
    {
        let mut running = state.children_of(key).filter(|child| {
            let row = state.element(*child).expect("indexed children exist");
            row.element_index == scope.index.0 as i32
                && row.element_state() == ElementState::Activated
                && !ended.contains(child)
        });
        let (Some(only), None) = (running.next(), running.next()) else { break };
        key = only;
    }
    key
}
