//! The user task: a task that the engine manages, or a job.

use super::service_task;
use crate::behavior::{transitions, user_tasks, waiting};
use crate::context::Context;
use crate::instance::{Instance, StepResult};

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    if !instance.element.user_task.as_ref().is_some_and(|task| task.native) {
        return service_task::activate(context, instance);
    }
    let assignment = user_tasks::evaluate(context, instance)?;
    let (external_form, priority) = user_tasks::evaluate_form_and_priority(context, instance)?;
    waiting::subscribe(context, instance)?;
    user_tasks::create(context, instance, &assignment, (&external_form, priority));
    transitions::activated(context, instance);
    Ok(())
}
