//! Execution listeners: jobs before an element starts and after it ended, one after the other. After the last one the
//! element continues. If the expression of a listener fails, all of them are called again, as in Zeebe.

use tidemill_model::ElementType;
use tidemill_record::value::JobValue;
use tidemill_record::{Document, JobKind, JobListenerEventType};

use super::variables::{self, Owner};
use super::{events, jobs};
use crate::context::Context;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::state::{ElementState, NumberRow};

/// The event of a listener.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ListenerPhase {
    /// Before the element starts; its inputs are set.
    Start,
    /// After the element's work; its outputs are set.
    End,
    /// Before a process instance is terminated; all of its elements have ended.
    Cancel,
}

/// Creates the job of the next listener. Returns false if all were called.
///
/// # Errors
/// Its type or its retries cannot be evaluated.
pub fn create_next_job(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    phase: ListenerPhase,
) -> Result<bool, Failure> {
    let program = instance.definition.program(instance.element.index);
    let listeners = match phase {
        ListenerPhase::Start => &program.start_listeners,
        ListenerPhase::End => &program.end_listeners,
        ListenerPhase::Cancel => &program.cancel_listeners,
    };
    if listeners.is_empty() {
        return Ok(false);
    }
    let called =
        context.state.listener_indexes.row(&instance.key).map_or(0, |NumberRow { number }| number as usize);
    let Some(listener) = listeners.get(called) else { return Ok(false) };
    let properties = jobs::evaluate(context, listener, instance.key)?;
    let element = instance.element;
    let (models, event) = match phase {
        ListenerPhase::Start if element.element_type == ElementType::MultiInstanceBody => {
            (&element.start_listeners, JobListenerEventType::BeforeAll)
        }
        ListenerPhase::Start => (&element.start_listeners, JobListenerEventType::Start),
        ListenerPhase::End => (&element.end_listeners, JobListenerEventType::End),
        ListenerPhase::Cancel => (&element.cancel_listeners, JobListenerEventType::Cancel),
    };
    let own = &models[called].headers;
    let merged = (!own.is_empty()).then(|| element.task_headers.with(own.pairs()));
    // Elements that are not read from the model have no encoded headers.
    let inherited =
        if element.task_headers.is_empty() { Document::EMPTY.0 } else { &*element.task_headers.message_pack };
    let job = JobValue {
        custom_headers: Document(merged.as_deref().unwrap_or(inherited)),
        job_kind: JobKind::ExecutionListener,
        job_listener_event_type: event,
        ..JobValue::default()
    };
    jobs::create(context, instance, listener, &properties, job);
    Ok(true)
}

/// Whether the incident of an element instance is that of a listener's expression, and not of a later step or of an event.
pub fn has_failed_expression(context: &mut Context<'_, '_, '_>, key: i64) -> bool {
    let Some(row) = context.state.element(key).filter(|row| row.job_key < 0) else { return false };
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let element = Instance::from_row(&definition, key, &row).element;
    let NumberRow { number: called } = context.state.listener_indexes.row(&key).unwrap_or_default();
    match row.element_state() {
        ElementState::Activating => (called as usize) < element.start_listeners.len(),
        ElementState::Completing => (called as usize) < element.end_listeners.len(),
        // Nothing can fail after task listeners or cancel listeners.
        ElementState::Activated | ElementState::Terminating => true,
    }
}

/// Merges the variables of a listener: into the element's scope before it starts. Afterwards, they update
/// the variables of the enclosing scopes, and new ones belong to the innermost of those.
pub fn merge_variables(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, phase: ListenerPhase) {
    if instance.element.element_type == ElementType::ParallelGateway {
        // A parallel gateway reads no variables and completes at once.
        return;
    }
    let Some(trigger) = events::take_trigger(context, instance.key) else { return };
    let is_inside = phase == ListenerPhase::Start || instance.flow_scope_key < 0;
    let owner = Owner::from(instance);
    if is_inside {
        variables::merge_local(context, &owner, instance.key, &trigger.variables);
    } else {
        variables::merge_visible(context, &owner, instance.flow_scope_key, &trigger.variables);
    }
    events::triggered(context, &owner, instance.key, &trigger);
    context.buffers.give(trigger.variables);
}
