//! Termination of element instances by a client, at once and with all of their children.

use std::collections::BTreeSet;

use super::{ad_hoc, compensations, incidents, jobs, multi_instance, transitions, user_tasks, waiting};
use crate::bpmn;
use crate::context::Context;
use crate::instance::{Instance, with_instance};
use crate::limits::{CHILDREN_IN_TERMINATE_BATCH, ELEMENTS_SEARCHED_MAX};
use crate::state::{ElementRow, ElementState};

/// The process instance was called by another one and cannot be terminated from inside.
#[derive(Debug)]
pub struct IsCalled;

/// Terminates an instance and each enclosing scope that becomes empty, except for those in `needed`. Ignores instances
/// that have already ended.
///
/// Without `needed` scopes, no token moves elsewhere. A sequential multi-instance activity then continues with its next
/// item, and an ad-hoc sub-process that decides about its own end stays active.
///
/// # Errors
/// A called process instance would end.
pub fn remove(context: &mut Context<'_, '_, '_>, key: i64, needed: &BTreeSet<i64>) -> Result<(), IsCalled> {
    let mut key = key;
    while let Some(row) = context.state.element(key) {
        if row.flow_scope_key < 0 && row.element_state() == ElementState::Terminating && row.child_count == 0
        {
            with_instance(context, key, bpmn::skip_cancel_listeners);
            break;
        }
        if row.flow_scope_key < 0 && row.parent_element_instance_key >= 0 {
            return Err(IsCalled);
        }
        // The last instance deletes its definition if that is being deleted.
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let instance = Instance::from_row(&definition, key, &row);
        let is_awaited =
            row.element_state() == ElementState::Terminating && is_termination_awaited(context, key, &row);
        terminate_with_children(context, key);
        if is_awaited {
            transitions::path_terminated(context, row.flow_scope_key);
            break;
        }
        if instance.element.is_for_compensation {
            compensations::handler_terminated(context, &instance);
        }
        key = row.flow_scope_key;
        let scope =
            context.state.element(key).filter(|scope| scope.element_state() == ElementState::Activated);
        let Some(scope) = scope.filter(|_| !needed.contains(&key) && context.state.is_scope_done(key)) else {
            break;
        };
        let scope = Instance::from_row(&definition, key, &scope);
        if needed.is_empty()
            && (multi_instance::skip_item(context, &scope) || ad_hoc::skip_flow(context, &scope))
        {
            break;
        }
    }
    Ok(())
}

/// Skips the listeners that have an incident and hold up the termination of a process instance. Returns false if there
/// are none among the first [`ELEMENTS_SEARCHED_MAX`] element instances.
pub fn skip_failed_listeners(context: &mut Context<'_, '_, '_>, process_instance_key: i64) -> bool {
    let state = &*context.state;
    let (mut waiting, mut failed) = (vec![process_instance_key], Vec::new());
    for _ in 0..ELEMENTS_SEARCHED_MAX {
        let Some(key) = waiting.pop() else { break };
        let row = state.element(key).expect("indexed children exist");
        let has_incident =
            state.element_incidents.contains(&key) || state.job_incidents.contains(&row.job_key);
        if has_incident && row.element_state() == ElementState::Terminating && row.child_count == 0 {
            failed.push((key, row.flow_scope_key < 0));
        }
        waiting.extend(state.children_of(key).take(ELEMENTS_SEARCHED_MAX.saturating_sub(waiting.len())));
    }
    for (key, is_process) in failed.iter().copied().take(CHILDREN_IN_TERMINATE_BATCH) {
        if is_process {
            with_instance(context, key, bpmn::skip_cancel_listeners);
        } else {
            with_instance(context, key, skip_listeners);
            with_instance(context, key, transitions::terminate_leaf);
        }
    }
    !failed.is_empty()
}

/// Whether the scope continues when this terminating instance has ended, for example after its `canceling` listeners. This is
/// not the case if a boundary event interrupted the instance, because the removal discards that event.
fn is_termination_awaited(context: &Context<'_, '_, '_>, key: i64, row: &ElementRow) -> bool {
    context.state.element(row.flow_scope_key).is_some_and(|scope| {
        scope.element_state() != ElementState::Activated
            || scope.interrupted_by >= 0
            || context.state.first_trigger(key).is_none()
    })
}

/// Terminates an instance with its children: first TERMINATING from the outside in, then TERMINATED in reverse order.
fn terminate_with_children(context: &mut Context<'_, '_, '_>, key: i64) {
    let (mut waiting, mut ending) = (vec![key], Vec::new());
    let was_terminating =
        context.state.element(key).is_some_and(|row| row.element_state() == ElementState::Terminating);
    while let Some(key) = waiting.pop() {
        let row = context.state.element(key).expect("indexed children exist");
        if row.element_state() != ElementState::Terminating {
            with_instance(context, key, begin_termination);
        } else {
            with_instance(context, key, skip_listeners);
        }
        let mut from = i64::MIN;
        while let Some(child) = context.state.child_from(key, from) {
            waiting.push(child);
            from = child + 1;
        }
        ending.push(key);
    }
    for key in ending.into_iter().rev() {
        if was_terminating {
            with_instance(context, key, bpmn::terminate_at_once);
            continue;
        }
        with_instance(context, key, |context, instance| {
            // Called instances cannot wait for their cancel listeners, because their callers end in this command.
            match instance.caller.element_instance_key < 0 && !instance.element.cancel_listeners.is_empty() {
                true => bpmn::continue_canceling(context, instance),
                false => bpmn::terminate_at_once(context, instance),
            }
        });
    }
}

/// Ends the listeners that a terminating instance waits for.
fn skip_listeners(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    jobs::cancel_of(context, instance);
    user_tasks::cancel_of(context, instance);
    incidents::resolve_of(context, instance);
}

fn begin_termination(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    transitions::terminating(context, instance);
    jobs::cancel_of(context, instance);
    user_tasks::cancel_of(context, instance);
    waiting::unsubscribe(context, instance);
    if instance.element.element_type.is_scope() {
        compensations::delete_in_scope(context, instance);
    }
    compensations::throw_event_terminated(context, instance);
    incidents::resolve_of(context, instance);
}
