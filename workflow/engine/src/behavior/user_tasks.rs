//! User tasks, which the engine manages or which job workers execute. For the latter the properties are job headers.

use tidemill_record::value::UserTaskValue;
use tidemill_record::{Document, ListBuffer, UserTaskIntent as Intent, ValueType, escape_json};

use super::forms;
use crate::context::Context;
use crate::expression::{self, user_task};
use crate::failure::Failure;
use crate::instance::Instance;
use crate::state::NumberRow;

/// The evaluated assignment, schedule and form of a user task. `None` for properties that the model does not define.
#[derive(Debug)]
pub struct Assignment {
    assignee: Option<String>,
    candidate_groups: Option<Vec<String>>,
    candidate_users: Option<Vec<String>>,
    due_date: Option<String>,
    follow_up_date: Option<String>,
    form_key: Option<i64>,
}

/// Evaluates the assignment, in the same order as Zeebe.
///
/// # Errors
/// A property has a value of another type, or the form does not exist.
pub fn evaluate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> Result<Assignment, Failure> {
    let program = instance.definition.program(instance.element.index);
    let program = program.user_task.as_ref().expect("a user task has one");
    let task = instance.element.user_task.as_ref().expect("compiled from it");
    let key = instance.key;
    let assignee = match &program.assignee {
        Some(assignee) => Some(expression::text(context, assignee, key)?.into_owned()),
        None => None,
    };
    let groups = program.candidate_groups.as_ref();
    let candidate_groups = groups.map(|groups| user_task::string_list(context, groups, key)).transpose()?;
    let users = program.candidate_users.as_ref();
    let candidate_users = users.map(|users| user_task::string_list(context, users, key)).transpose()?;
    let due = program.due_date.as_ref();
    let due_date = due.map(|date| user_task::date_time(context, date, key)).transpose()?.flatten();
    let follow_up = program.follow_up_date.as_ref();
    let follow_up_date =
        follow_up.map(|date| user_task::date_time(context, date, key)).transpose()?.flatten();
    let form_key = match &program.form_id {
        Some(id) => {
            let id = expression::text(context, id, key)?;
            Some(forms::find_by_binding(context, &id, &task.form_binding, instance.definition.key)?)
        }
        None => None,
    };
    Ok(Assignment { assignee, candidate_groups, candidate_users, due_date, follow_up_date, form_key })
}

/// The headers of a user task's job: the task headers, and headers for assignment, schedule and form. Names and order
/// are those of Zeebe 8.6.
pub fn headers(instance: &Instance<'_>, assignment: Assignment) -> Vec<u8> {
    let form_key = assignment.form_key.map(|key| key.to_string());
    let static_key = instance.element.user_task.as_ref().and_then(|task| task.form_key.as_deref());
    let headers = [
        ("io.camunda.zeebe:formKey", form_key.or_else(|| static_key.map(str::to_owned))),
        ("io.camunda.zeebe:assignee", assignment.assignee),
        ("io.camunda.zeebe:candidateGroups", assignment.candidate_groups.as_deref().map(json)),
        ("io.camunda.zeebe:candidateUsers", assignment.candidate_users.as_deref().map(json)),
        ("io.camunda.zeebe:dueDate", assignment.due_date),
        ("io.camunda.zeebe:followUpDate", assignment.follow_up_date),
    ];
    let headers: Vec<_> = headers.into_iter().filter_map(|(name, text)| Some((name, text?))).collect();
    instance.element.task_headers.with(&headers)
}

fn json(names: &[String]) -> String {
    let mut json = String::from("[");
    for name in names {
        if json.len() > 1 {
            json.push(',');
        }
        escape_json(name, &mut json);
    }
    json.push(']');
    json
}

/// Evaluates the external form and the priority of a user task.
///
/// # Errors
/// A property has a value of another type.
pub fn evaluate_form_and_priority(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
) -> Result<(String, i32), Failure> {
    let program = instance.definition.program(instance.element.index);
    let program = program.user_task.as_ref().expect("a user task has one");
    let external_form = match &program.external_form {
        Some(form) => expression::text(context, form, instance.key)?.into_owned(),
        None => String::new(),
    };
    let priority = match &program.priority {
        Some(priority) => user_task::priority(context, priority, instance.key)?,
        None => UserTaskValue::default().priority,
    };
    Ok((external_form, priority))
}

/// Writes USER_TASK CREATING and CREATED.
pub fn create(
    context: &mut Context<'_, '_, '_>,
    instance: &Instance<'_>,
    assignment: &Assignment,
    (external_form, priority): (&str, i32),
) {
    let list = |names: &Option<Vec<String>>| {
        let mut list = ListBuffer::default();
        names.iter().flatten().for_each(|name| list.push(&name.as_str()));
        list
    };
    let (groups, users) = (list(&assignment.candidate_groups), list(&assignment.candidate_users));
    let key = context.next_key();
    let value = UserTaskValue {
        user_task_key: key,
        assignee: assignment.assignee.as_deref().unwrap_or_default(),
        candidate_groups: groups.as_list(),
        candidate_users: users.as_list(),
        due_date: assignment.due_date.as_deref().unwrap_or_default(),
        follow_up_date: assignment.follow_up_date.as_deref().unwrap_or_default(),
        form_key: assignment.form_key.unwrap_or(-1),
        external_form_reference: external_form,
        custom_headers: Document(&instance.element.task_headers.message_pack),
        priority,
        creation_timestamp: context.now_ms(),
        bpmn_process_id: &instance.definition.process.id,
        process_definition_version: instance.definition.version,
        process_definition_key: instance.definition.key,
        process_instance_key: instance.process_instance_key,
        element_id: &instance.element.id,
        element_instance_key: instance.key,
        ..UserTaskValue::default()
    };
    context.event(key, ValueType::UserTask, Intent::Creating, &value);
    context.event(key, ValueType::UserTask, Intent::Created, &value);
}

/// The key of an element instance's user task.
fn key_of(context: &Context<'_, '_, '_>, element_instance_key: i64) -> Option<i64> {
    if context.state.user_task_of.is_empty() {
        return None;
    }
    context.state.user_task_of.row(&element_instance_key).map(|NumberRow { number }| number)
}

/// Writes USER_TASK CANCELING and CANCELED for the user task of an element instance that ends.
pub fn cancel_of(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let Some(key) = key_of(context, instance.key) else { return };
    for intent in [Intent::Canceling, Intent::Canceled] {
        let task = context.state.user_task(key).expect("a user task exists until it is cancelled");
        let written = context.log.event(key, ValueType::UserTask, intent, &task);
        context.apply(written);
    }
}

/// Writes USER_TASK MIGRATED for the user task of a migrated element instance.
pub fn migrate_of(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let Some(key) = key_of(context, instance.key) else { return };
    let task = UserTaskValue {
        bpmn_process_id: &instance.definition.process.id,
        process_definition_version: instance.definition.version,
        process_definition_key: instance.definition.key,
        element_id: &instance.element.id,
        ..context.state.user_task(key).expect("the user task of an instance exists")
    };
    let written = context.log.event(key, ValueType::UserTask, Intent::Migrated, &task);
    context.apply(written);
}
