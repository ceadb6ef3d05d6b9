//! Decides whether a user task may complete, and with which variables.

use tidemill_record::Document;
use tidemill_record::task_headers::{self, COMPLETED_BY_VARIABLE};
use tidemill_record::value::UserTaskValue;

use super::submissions::{self, LimitedInput};
use super::variables::{self, Writer};
use super::{events, task_exclusions, transitions};
use crate::context::{Context, Rejection};
use crate::instance::Instance;

/// The variables for the name of the completing user. After a migration, the task and its element can name different ones.
fn completer_variables<'v>(instance: &Instance<'v>, task: &UserTaskValue<'v>) -> Vec<&'v str> {
    let headers = [task.custom_headers, Document(&instance.element.task_headers.message_pack)];
    let mut names =
        Vec::from_iter(headers.into_iter().filter_map(|it| task_headers::text(it, COMPLETED_BY_VARIABLE)));
    names.retain(|name| !name.is_empty());
    names.dedup();
    names
}

fn completer<'v>(task: &UserTaskValue<'v>) -> Option<&'v str> {
    Some(task.completed_by).filter(|name| !name.is_empty())
}

/// Checks a completion against the current state, and returns its variables if they are not those of `task`. It is called
/// again after task listeners, because the variables can change while those run.
pub fn evaluate(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    task: &UserTaskValue<'_>,
) -> Result<Option<Vec<u8>>, Rejection> {
    // An application may complete the task on behalf of its assignee.
    task_exclusions::check(context, instance, task, &[task.completed_by, task.assignee])?;
    let (replaced, mut result) = (&completer_variables(instance, task), None);
    if !task.submission.is_empty() {
        result = Some(submissions::merge(context.state, instance.key, task.submission)?);
    }
    if task.is_limited {
        let variables = result.as_deref().map_or(task.variables, Document);
        result = Some(
            LimitedInput { variables, form_key: task.form_key, task: Some(instance), replaced }
                .check(context)?,
        );
    }
    // The client cannot forge these variables, because they are replaced.
    for name in replaced {
        result = Some(result.as_deref().map_or(task.variables, Document).with_text(name, completer(task)));
    }
    Ok(result)
}

/// Completes the element instance of a completed user task.
pub fn complete_element(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    task: &UserTaskValue<'_>,
) {
    events::triggering(context, &instance.into(), instance.key, instance.element.index, task.variables.0);
    transitions::request_completion(context, instance);
    task_exclusions::note_completion(context, instance, task.completed_by);
    // An exclusion needs the name at once, whatever the output mappings and the local variables do with it.
    for name in completer_variables(instance, task) {
        if is_discarded(instance, name) || is_read_by_exclusion(instance, name) {
            let document = Document::EMPTY.with_text(name, completer(task));
            variables::merge(context, &instance.into(), Writer::Element, instance.flow_scope_key, &document);
        }
    }
}

/// Whether the task has output mappings, and none of them renames or sets the variable.
fn is_discarded(instance: &Instance<'_>, name: &str) -> bool {
    let outputs = &instance.element.outputs;
    !outputs.is_empty()
        && !outputs.iter().any(|it| {
            it.target.split('.').next() == Some(name)
                || it.source.as_ref().and_then(|it| it.expression()).map(str::trim) == Some(name)
        })
}

fn is_read_by_exclusion(instance: &Instance<'_>, name: &str) -> bool {
    let tasks = instance.definition.process.elements.iter().flat_map(|it| &it.user_task);
    tasks.flat_map(|it| &it.excluded_users).any(|it| it.variable_names().any(|read| read == name))
}
