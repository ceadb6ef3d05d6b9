//! End events. An error end event throws its error on activation. A terminate end event terminates all other elements
//! in its scope.

use tidemill_model::EventType;
use tidemill_record::ErrorType;

use super::throw_event;
use crate::behavior::{catchers, errors, events, scopes, transitions, waiting};
use crate::context::Context;
use crate::expression;
use crate::failure::Failure;
use crate::instance::{Instance, StepResult};

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    if instance.element.event_type == EventType::Error {
        return throw_error(context, instance);
    }
    throw_event::activate(context, instance)
}

pub fn complete(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    if instance.element.event_type == EventType::Terminate {
        transitions::completed(context, instance);
        terminate_scope(context, instance.flow_scope_key);
        return Ok(());
    }
    transitions::completed(context, instance);
    transitions::take_outgoing_flows(context, instance);
    Ok(())
}

fn terminate_scope(context: &mut Context<'_, '_, '_>, scope_key: i64) {
    let row = context.state.element(scope_key).expect("the scope of a completing element exists");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let scope = Instance::from_row(&definition, scope_key, &row);
    if !scopes::terminate_children(context, &scope) {
        transitions::path_completed(context, scope_key);
    } else if !context.state.task_transitions.is_empty() {
        // A user task may already be waiting for its canceling listeners, and would keep the scope active meanwhile.
        waiting::unsubscribe_starts(context, &scope);
    }
}

/// Throws the error to the innermost event that catches it. An uncaught error creates an incident.
fn throw_error(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    let code = match &instance.definition.program(instance.element.index).error {
        Some(code) => expression::text(context, code, instance.key)?,
        None => "".into(),
    };
    let mut available = Vec::new();
    let found = catchers::find(context, EventType::Error, instance.key, &code, &mut available);
    let Some(catcher) = found else {
        let state = &*context.state;
        if state
            .ancestry(instance.key)
            .filter_map(|key| state.element(key))
            .any(|row| events::is_ended_by_scope(state, &row))
        {
            // An earlier event has interrupted a scope around this one, which is about to be terminated.
            transitions::activated(context, instance);
            return Ok(());
        }
        let message = errors::uncaught_message(&code, "", &available);
        return Err(Failure::new(ErrorType::UnhandledErrorEvent, message));
    };
    transitions::activated(context, instance);
    let row = context.state.element(catcher.scope_key).expect("the scope of a catching event exists");
    let scope = Instance::from_row(&catcher.definition, catcher.scope_key, &row);
    events::trigger(context, &scope, catcher.event, tidemill_record::message_pack::EMPTY_DOCUMENT);
    Ok(())
}
