//! The call activity waits for an instance of another process.

use crate::behavior::{business_ids, calls, incidents, scopes, transitions, waiting};
use crate::context::Context;
use crate::instance::{Instance, StepResult, with_instance};
use crate::limits::CALLERS_ENDED_PER_COMMAND;
use crate::state::ElementState;

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    let called = calls::find(context, instance)?;
    let business_id = business_ids::of_called(context, instance)?;
    waiting::subscribe(context, instance)?;
    transitions::activated(context, instance);
    calls::start(context, instance, &called, &business_id);
    Ok(())
}

/// Terminates the called process instance first.
pub fn terminate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    waiting::unsubscribe(context, instance);
    incidents::resolve_of(context, instance);
    match context.state.child_from(instance.key, i64::MIN) {
        Some(called) => with_instance(context, called, transitions::request_termination),
        None => transitions::finish_termination(context, instance),
    }
}

/// The called process instance was terminated. Calls nest so deeply that one command cannot end all callers, so a
/// continuation takes over at fixed depths. Shallow calls have the same records as in Zeebe.
pub fn called_terminated(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let row = context.state.element(instance.key).expect("the caller checked that the instance exists");
    if row.element_state() != ElementState::Terminating {
        return;
    }
    let depth = 1 + context.state.callers(instance.process_instance_key).count();
    if depth.is_multiple_of(CALLERS_ENDED_PER_COMMAND) {
        scopes::request_terminations(context, instance, instance.key);
    } else {
        transitions::finish_termination(context, instance);
    }
}
