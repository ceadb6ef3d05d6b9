//! Migration of a job-worker user task to a user task that the engine manages.
//!
//! The new task keeps the candidates, dates, form and headers of the job. Its assignee and priority come from the target
//! element, and so does its form if the old one was embedded in the model. No task listener is called.

use tidemill_model::Element;
use tidemill_record::message_pack::{put_map_header, put_text};
use tidemill_record::{Document, JobKind, task_headers};

use super::user_tasks::{self, Assignment};
use super::{jobs, task_exclusions};
use crate::context::Context;
use crate::expression::user_task;
use crate::failure::Failure;
use crate::instance::Instance;

/// The prefix of the form key of an embedded form.
const EMBEDDED_FORM: &str = "camunda-forms:bpmn:";

/// Whether the engine manages a user task.
pub fn is_native(element: &Element) -> bool {
    element.user_task.as_ref().is_some_and(|task| task.native)
}

/// Replaces the job of a migrated element instance by a user task, if the migration changes its implementation. `source` is
/// the instance before the migration.
///
/// # Errors
/// A property of the target element cannot be evaluated.
pub(crate) fn convert(
    context: &mut Context<'_, '_, '_>,
    source: &Instance<'_>,
    instance: &Instance<'_>,
) -> Result<(), String> {
    if is_native(source.element) || !is_native(instance.element) || context.log.overflowed() {
        return Ok(());
    }
    let job_key = context.state.element(instance.key).expect("a migrated instance exists").job_key;
    // An element that is activating has no such job yet, and one that is completing has none any more.
    let Some(row) = context.state.job(job_key).filter(|row| row.job.job_kind == JobKind::BpmnElement) else {
        return Ok(());
    };
    let headers = row.job.custom_headers.0.to_vec();
    jobs::cancel_of(context, instance);
    create_task(context, source, instance, Document(&headers)).map_err(|failure| {
        format!(
            "active user task with id '{}' cannot become a Camunda user task: {}",
            source.element.id, failure.message
        )
    })
}

fn create_task(
    context: &mut Context<'_, '_, '_>,
    source: &Instance<'_>,
    instance: &Instance<'_>,
    headers: Document<'_>,
) -> Result<(), Failure> {
    let program =
        instance.definition.program(instance.element.index).user_task.as_ref().expect("a user task has one");
    let text = |name| task_headers::text(headers, name).map(str::to_owned);
    // The header is the key of a deployed form, unless it repeats the model's `formKey`.
    let static_form = source.element.user_task.as_ref().and_then(|task| task.form_key.as_deref());
    let (form_key, external_form) = match text(task_headers::FORM_KEY) {
        Some(form) if form.starts_with(EMBEDDED_FORM) => (
            user_tasks::evaluate_form_key(context, instance)?,
            user_tasks::evaluate_text(context, program.external_form.as_ref(), instance.key)?,
        ),
        Some(form) if static_form != Some(&*form) && form.parse::<i64>().is_ok() => (form.parse().ok(), None),
        form => (None, form),
    };
    let assignee = user_tasks::evaluate_text(context, program.assignee.as_ref(), instance.key)?;
    let assignment = Assignment {
        excluded_users: task_exclusions::at_creation(context, instance, assignee.as_ref())?,
        assignee,
        candidate_groups: Some(task_headers::list(headers, task_headers::CANDIDATE_GROUPS)),
        candidate_users: Some(task_headers::list(headers, task_headers::CANDIDATE_USERS)),
        due_date: text(task_headers::DUE_DATE),
        follow_up_date: text(task_headers::FOLLOW_UP_DATE),
        form_key,
    };
    let priority =
        program.priority.as_ref().map(|priority| user_task::priority(context, priority, instance.key));
    let priority = priority.transpose()?.unwrap_or(tidemill_record::value::UserTaskValue::default().priority);
    let own = || headers.entries().filter(|(name, _)| !name.starts_with(task_headers::PREFIX));
    let mut own_headers = Vec::new();
    put_map_header(&mut own_headers, own().count());
    for (name, value) in own() {
        put_text(&mut own_headers, name);
        own_headers.extend_from_slice(value);
    }
    let details = (external_form.as_deref().unwrap_or_default(), priority, Document(&own_headers));
    user_tasks::create(context, instance, &assignment, details, None);
    Ok(())
}
