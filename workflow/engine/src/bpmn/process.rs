//! The process as an element.

use tidemill_record::{Document, ErrorType};

use crate::behavior::{business_ids, calls, deletions, events, results, start_events, transitions};
use crate::bpmn;
use crate::context::Context;
use crate::failure::Failure;
use crate::instance::{Instance, StepResult, with_instance};
use crate::limits::RECORDS_IN_BATCH_MAX;
use crate::state::ElementState;

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    let trigger = events::take_start_trigger(context, instance);
    if let Some(trigger) = &trigger {
        check_variable_count(instance, Document(&trigger.variables))?;
    }
    transitions::activated(context, instance);
    match trigger {
        Some(trigger) => {
            events::activate_triggered_start(context, instance, instance.definition.key, trigger)
        }
        None => transitions::activate_start_event(context, instance),
    }
    Ok(())
}

/// If the activation did not fit into a log entry, it would be rolled back, and no instance would be left for an incident.
fn check_variable_count(instance: &Instance<'_>, variables: Document<'_>) -> StepResult {
    // The process and its start event write six records, and a subscription up to two.
    let count_max = RECORDS_IN_BATCH_MAX.saturating_sub(6 + 2 * instance.element.subscriptions.len());
    if variables.0.len() <= count_max || variables.entries().count() <= count_max {
        return Ok(());
    }
    let message = format!(
        "The event that starts this process instance has more than {count_max} variables. Cancel the instance, and send \
         the event again with its values in one object or list."
    );
    Err(Failure::new(ErrorType::IoMappingError, message))
}

pub fn complete(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    calls::expose_called_variables(context, instance);
    // The result is read before the variables are removed with the instance.
    let result = results::prepare(context, instance);
    let started_by = start_events::started_by(context, instance.key);
    let business_id = business_ids::held_by(context, instance.key);
    transitions::completed(context, instance);
    results::answer(context, instance, result);
    deletions::instance_ended(context, instance.definition.key);
    business_ids::release(context, business_id);
    start_events::instance_ended(context, started_by);
    let caller = instance.caller.element_instance_key;
    match context.state.element(caller).map(|row| row.element_state()) {
        // The call activity is terminating and waits for the end of this instance.
        Some(ElementState::Terminating) => with_instance(context, caller, bpmn::called_terminated),
        Some(_) => with_instance(context, caller, transitions::request_completion),
        None => {}
    }
    Ok(())
}
