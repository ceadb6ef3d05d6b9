//! Embedded and event sub-processes. The termination of scopes is also used for processes and multi-instance bodies.

use crate::behavior::{
    business_ids, compensations, deletions, events, incidents, results, scopes, start_events, transitions,
    waiting,
};
use crate::bpmn;
use crate::context::Context;
use crate::instance::{Instance, StepResult, with_instance};

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    transitions::activated(context, instance);
    transitions::activate_start_event(context, instance);
    Ok(())
}

/// Terminates the children first. The scope ends with the last one.
pub fn terminate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    waiting::unsubscribe(context, instance);
    compensations::scope_terminating(context, instance);
    incidents::resolve_of(context, instance);
    if !scopes::terminate_children(context, instance) {
        terminated(context, instance);
    }
}

/// The last child of a terminating scope has ended.
fn terminated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    if instance.flow_scope_key >= 0 {
        return transitions::finish_termination(context, instance);
    }
    bpmn::continue_canceling(context, instance);
}

/// The elements and the cancel listeners of a terminating process instance have ended.
pub fn process_terminated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    end_process(context, instance, transitions::finish_termination);
    let caller = instance.caller.element_instance_key;
    if context.state.has_element(caller) {
        with_instance(context, caller, bpmn::called_terminated);
    }
}

/// Ends a terminated process instance: notifies a waiting client, and starts the next instance for a waiting message.
pub fn end_process(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    end: fn(&mut Context<'_, '_, '_>, &Instance<'_>),
) {
    if context.state.is_interrupted(instance.key) {
        // The client has asked for this end, so it gets a result.
        let result = results::prepare(context, instance);
        results::answer(context, instance, result);
    }
    results::cancel(context, instance);
    // An instance that ends during its start listeners has not used the event that started it.
    if let Some(trigger) = events::take_start_trigger(context, instance) {
        events::triggered(context, &instance.into(), instance.definition.key, &trigger);
    }
    let started_by = start_events::started_by(context, instance.key);
    let business_id = business_ids::held_by(context, instance.key);
    end(context, instance);
    deletions::instance_ended(context, instance.definition.key);
    business_ids::release(context, business_id);
    start_events::instance_ended(context, started_by);
}
