//! The users who must not work on a task, such as the requester or an earlier approver.
//!
//! The expression is evaluated at the creation, and again at each assignment and completion. The first result is stored in a
//! header, so that no later change of a variable lifts it.

use std::collections::BTreeSet;

use tidemill_feel::with_warnings;
use tidemill_model::{Element, ElementType, PropertyText};
use tidemill_record::message_pack::{NIL, Reader, items, put_array_header, put_text};
use tidemill_record::task_headers::{self, EXCLUDED_USERS};
use tidemill_record::value::UserTaskValue;
use tidemill_record::{Document, ErrorType, RejectionCause, RejectionType};

use super::user_task_migration::is_native;
use super::variables;
use crate::context::{Context, Rejection};
use crate::expression::{Property, user_task};
use crate::failure::Failure;
use crate::instance::Instance;
use crate::state::State;

/// The local variable of a [`voting_body`] that lists the users who have completed its tasks.
pub(super) const VOTERS: &str = "tidemillCompletedBy";

fn unenforceable(problem: &str) -> Failure {
    Failure::new(ErrorType::ExtractValueError, format!("Expected to enforce {EXCLUDED_USERS}, but {problem}"))
}

fn property<'d>(instance: &Instance<'d>) -> Option<&'d Property> {
    instance.definition.program(instance.element.index).user_task.as_ref()?.excluded_users.as_ref()
}

fn completer_variable(element: &Element) -> Option<&str> {
    task_headers::text(Document(&element.task_headers.message_pack), task_headers::COMPLETED_BY_VARIABLE)
        .filter(|_| is_native(element))
}

fn source(element: &Element) -> Option<&PropertyText> {
    element.user_task.as_ref()?.excluded_users.as_ref()
}

/// The multi-instance body whose iterations need different people for this task. Its variables cannot ensure that, because
/// an iteration adds to the output collection only when it ends.
fn voting_body(state: &State, instance: &Instance<'_>) -> Option<i64> {
    let (exclusion, name) = (source(instance.element)?, completer_variable(instance.element)?);
    let reads = |text: &PropertyText, name: &str| text.variable_names().any(|it| it == name);
    std::iter::successors(Some(instance.flow_scope_key), |key| state.parent_scope(*key)).find(|key| {
        let scope =
            state.element(*key).map(|row| Instance::from_row(instance.definition, *key, &row).element);
        let body = scope.filter(|it| it.element_type == ElementType::MultiInstanceBody);
        body.and_then(|it| it.multi_instance.as_ref()).is_some_and(|model| {
            let collects_name = model.output_element.as_ref().is_some_and(|it| reads(it, name));
            model.output_collection.as_deref().is_some_and(|it| reads(exclusion, it))
                || reads(exclusion, name) && (*key == instance.flow_scope_key || collects_name)
        })
    })
}

fn voters(state: &State, body_key: i64) -> Vec<String> {
    let Some(row) = state.local_variable(body_key, VOTERS) else { return Vec::new() };
    let list = state.value_of(body_key, &row);
    items(&list).into_iter().flatten().filter_map(|it| Reader::new(it).text()).map(str::to_owned).collect()
}

/// Excludes the user who has completed a task from its other iterations, if the model requires that.
pub fn note_completion(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, user: &str) {
    let Some(body_key) = voting_body(context.state, instance).filter(|_| !user.is_empty()) else { return };
    let (earlier, mut list) = (voters(context.state, body_key), Vec::new());
    put_array_header(&mut list, earlier.len() + 1);
    earlier.iter().map(String::as_str).chain([user]).for_each(|name| put_text(&mut list, name));
    variables::set(context, &instance.into(), body_key, VOTERS, &list);
}

/// The other tasks that record their users in a variable.
fn other_recorders<'d>(instance: &Instance<'d>, name: &str) -> impl Iterator<Item = &'d Element> {
    let (elements, own) = (instance.definition.process.elements.iter(), instance.element.index);
    elements.filter(move |it| it.index != own && completer_variable(it) == Some(name))
}

/// Whether a task sees a null in a scope to which none of the tasks that record this variable can write.
fn is_hidden(state: &State, instance: &Instance<'_>, name: &str) -> bool {
    let Some((scope_key, _)) = state.variable(instance.key, name).filter(|(_, row)| row.value.0 == NIL)
    else {
        return false;
    };
    let Some(scope) =
        state.element(scope_key).map(|row| Instance::from_row(instance.definition, scope_key, &row).element)
    else {
        return false;
    };
    let is_inside = |task: &Element| {
        let scopes =
            std::iter::successors(Some(task.scope), |index| Some(instance.definition.element(*index).scope));
        scopes.take(task.depth.into()).any(|it| it == scope.index)
    };
    other_recorders(instance, name).next().is_some() && !other_recorders(instance, name).any(is_inside)
}

/// The user in the variable with which exactly two tasks exclude each other's users. In a loop, that may be an approver of the
/// previous round, who is excluded only until the variable changes.
fn user_of_pair(state: &State, instance: &Instance<'_>) -> Option<String> {
    let name = completer_variable(instance.element)?;
    let reads = |task: &Element| source(task).is_some_and(|text| text.variable_names().any(|it| it == name));
    let [other] = Vec::from_iter(other_recorders(instance, name))[..] else { return None };
    let (_, row) = state.variable(instance.key, name).filter(|_| reads(other) && reads(instance.element))?;
    Reader::new(row.value.0).text().map(str::to_owned)
}

/// A slip with which the exclusion that was just evaluated would miss someone.
fn find_slip(context: &Context<'_, '_, '_>, instance: &Instance<'_>, users: &[String]) -> Option<String> {
    let text = source(instance.element)?;
    let completers =
        BTreeSet::from_iter(instance.definition.process.elements.iter().filter_map(completer_variable));
    if !text.is_expression() {
        let is_path = |name: &str| {
            let (variable, path) = name.split_once('.')?;
            let (scope, row) = context.state.variable(instance.key, variable)?;
            Document(&context.state.value_of(scope, &row)).get(path.split('.').next()?).map(drop)
        };
        let name = users.iter().find(|it| {
            completers.contains(it.as_str())
                || context.state.variable(instance.key, it).is_some()
                || is_path(it).is_some()
        })?;
        return Some(format!(
            "'{name:.100}' is a variable; start the value with '=', and put user names in quotes"
        ));
    }
    if let Some(name) = text.variable_names().find(|it| is_hidden(context.state, instance, it)) {
        return Some(format!(
            "a local null hides the variable '{name:.100}', in which another task records its user; remove that input mapping"
        ));
    }
    // A filter can remove the null of a misspelled variable.
    let warnings = with_warnings("", context.evaluator.warnings());
    let name = text.variable_names().find(|it| {
        !completers.contains(it) && warnings.contains(&format!("No variable found with name '{it}'"))
    })?;
    Some(format!("the variable '{name:.100}' does not exist, and no task records its user in it"))
}

fn evaluate(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
) -> Result<Option<Vec<String>>, Failure> {
    if let Some(problem) = instance.element.exclusion_problem() {
        return Err(unenforceable(problem));
    }
    property(instance).map(|it| user_task::excluded_users(context, it, instance.key)).transpose()
}

/// The excluded users of a new task; `None` if its model has no exclusion.
///
/// # Errors
/// The exclusion cannot be evaluated or enforced, or applies to the model's assignee.
pub fn at_creation(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    assignee: Option<&String>,
) -> Result<Option<Vec<String>>, Failure> {
    let Some(mut users) = evaluate(context, instance)? else { return Ok(None) };
    let slip = find_slip(context, instance, &users);
    if let Some(index) =
        user_of_pair(context.state, instance).and_then(|user| users.iter().position(|it| *it == user))
    {
        users.remove(index);
    }
    users.extend(voting_body(context.state, instance).into_iter().flat_map(|key| voters(context.state, key)));
    users.sort();
    users.dedup();
    let problem = if let Some(slip) = slip {
        slip
    } else if let Some(assignee) = assignee.filter(|it| users.contains(it)) {
        format!("the model assigns the task to the excluded user '{assignee:.100}'")
    } else {
        return Ok(Some(users));
    };
    Err(unenforceable(&problem))
}

/// Fails if one of these users is excluded, or if that cannot be determined.
pub fn check(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    task: &UserTaskValue<'_>,
    users: &[&str],
) -> Result<(), Rejection> {
    if users.iter().all(|it| it.is_empty()) {
        return Ok(());
    }
    let current = evaluate(context, instance)
        .map_err(|failure| Rejection::new(RejectionType::InvalidState, failure.message))?;
    let voters = voting_body(context.state, instance).map(|body_key| voters(context.state, body_key));
    let mut excluded = task_headers::list(task.custom_headers, EXCLUDED_USERS)
        .into_iter()
        .chain(current.into_iter().chain(voters).flatten());
    match excluded.find(|it| users.contains(&it.as_str())) {
        Some(user) => {
            let reason = format!("The task excludes this user: '{user:.100}'");
            Err(Rejection::new(RejectionType::Forbidden, reason).because(RejectionCause::UserExcluded))
        }
        None => Ok(()),
    }
}
