//! Tells a client what its user may do with a task, by applying the partition's rules to the task in the history.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::commands::TaskCaller;
use tidemill_identity::Permission::{self, TaskClaim, TaskComplete, TaskUpdate};
use tidemill_identity::access::Directory;
use tidemill_identity::{Caller, LoginMethod};
use tidemill_record::task_pattern::{is_permitted, may_overwrite_variables};
use tidemill_record::value::UserTaskValue;
use utoipa::ToSchema;

use super::task_content::find_task;
use super::task_lists::check_parameters;
use super::task_lists::people::{Assignment, Person, Roles};
use crate::QueryParams;
use crate::blocking::Work;
use crate::extract::Context;
use crate::key::KeyOf;
use crate::known_people::{self, KnownPerson};
use crate::problem::{ApiResult, Problem};
use crate::state::AppState;

/// The number of users in a list of assignees.
const ASSIGNEE_COUNT_MAX: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Task {
    state: String,
    #[serde(default)]
    is_suspended: bool,
    #[serde(flatten)]
    assignment: Assignment,
}

fn may(caller: Option<&Caller>, permission: Permission, task: &UserTaskValue<'_>) -> bool {
    TaskCaller::with_permission(caller, permission, task.tenant_id)
        .is_some_and(|it| is_permitted(task, &it.command(), false))
}

fn permitted_actions(task: &Task, caller: Option<&Caller>) -> Vec<&'static str> {
    let actions = task.assignment.with_value(|task| {
        let completer = TaskCaller::with_permission(caller, TaskComplete, task.tenant_id);
        [
            ("claim", task.assignee.is_empty() && may(caller, TaskClaim, &task)),
            ("assign", may(caller, TaskUpdate, &task)),
            ("unassign", !task.assignee.is_empty() && may(caller, TaskClaim, &task)),
            ("update", may(caller, TaskUpdate, &task)),
            ("complete", may(caller, TaskComplete, &task)),
            ("overwriteVariables", completer.is_some_and(|it| may_overwrite_variables(&task, &it.command()))),
        ]
    });
    actions
        .into_iter()
        .filter_map(|(name, is_permitted)| (is_permitted && task.state == "CREATED").then_some(name))
        .collect()
}

/// The actions that the caller may take on a task.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TaskActions {
    /// Any of `claim`, `assign`, `unassign`, `update`, `complete` and `overwriteVariables`.
    actions: Vec<&'static str>,
    /// Whether the task's instance is suspended, which prevents all actions.
    is_suspended: bool,
    /// Whether the task excludes the caller, who can then neither claim nor complete it.
    is_excluded: bool,
}

pub(super) async fn actions(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Json<TaskActions>> {
    let task = find_task::<Task>(&state, &context, key).await?;
    let (caller, is_suspended) = (context.principal.caller(), task.is_suspended);
    let is_excluded = caller.is_some_and(|it| task.assignment.excluded_users.contains(&it.name));
    let mut actions = if is_suspended { Vec::new() } else { permitted_actions(&task, caller) };
    actions.retain(|action| !is_excluded || ["assign", "unassign", "update"].contains(action));
    Ok(Json(TaskActions { actions, is_suspended, is_excluded }))
}

/// The users who could read and complete a task if it were assigned to them. Candidates come first.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TaskAssignees {
    items: Vec<TaskAssignee>,
    has_more: bool,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TaskAssignee {
    username: String,
    name: Option<String>,
    is_candidate: bool,
}

pub(super) async fn assignees(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
    query: QueryParams,
) -> ApiResult<Json<TaskAssignees>> {
    check_parameters(&query, &["search"])?;
    let task = find_task::<Task>(&state, &context, key).await?;
    if !permitted_actions(&task, context.principal.caller()).contains(&"assign") {
        return Err(Problem::new(
            403,
            "FORBIDDEN",
            "Listing assignees requires the permission task:update for an open task",
        ));
    }
    let known = match &state.config.identity {
        None => Some(Vec::new()),
        Some(identity) if identity.method() == LoginMethod::Oidc => {
            let people = known_people::all(identity, state.config.clock.wall().ms()).await;
            Some(people.map_err(|error| Problem::new(503, "UNAVAILABLE", error.to_string()))?)
        }
        Some(_) => None,
    };
    let directory = context.principal.directory().unwrap_or_default();
    let search = query.text("search").unwrap_or_default().trim().to_lowercase();
    let find = move || find_assignees(&directory, known.as_deref(), &task.assignment, &search);
    Ok(Json(state.helpers.run(Work::Search, find).await?))
}

/// `known` is `None` if the directory has all users.
fn find_assignees(
    directory: &Directory,
    known: Option<&[KnownPerson]>,
    task: &Assignment,
    search: &str,
) -> TaskAssignees {
    let (roles, entries) = (Roles::of(directory), &directory.file().users);
    // For each name, whether it is a candidate, and whether it is certainly a person rather than an application.
    let mut able = BTreeMap::<&str, (bool, bool)>::new();
    task.with_value(|value| {
        // `tenant:all` does not count, because a tenant must not learn the names of the cluster's administrators.
        let users = entries
            .keys()
            .filter_map(|name| directory.named(name))
            .filter(|it| it.tenants.contains(&task.tenant_id));
        let people = users.map(|it| Person::of(it, &task.tenant_id)).filter(|it| it.can_be_assignee(&value));
        able.extend(people.map(|it| (it.name, (it.is_candidate(task), false))));
        let Some(known) = known else { return };
        able.extend(task.candidate_users.iter().map(|name| (name.as_str(), (true, true))));
        for entry in known {
            let person = roles.person(&entry.name, &entry.groups, &entry.roles);
            if entry.tenants.as_ref().is_none_or(|it| it.contains(&task.tenant_id))
                && person.can_be_assignee(&value)
            {
                able.insert(&entry.name, (person.is_candidate(task), true));
            }
        }
    });
    let mut able = Vec::from_iter(able.into_iter().filter(|(name, _)| !task.excluded_users.contains(*name)));
    able.sort_by_key(|(_, rank)| std::cmp::Reverse(*rank));
    let mut matching = able.into_iter().filter_map(|(username, (is_candidate, _))| {
        // A task can name a user of another tenant.
        let is_of_tenant = directory.named(username).is_some_and(|it| it.tenants.contains(&task.tenant_id));
        let name = entries.get(username).filter(|_| is_of_tenant).and_then(|it| it.name.clone());
        let is_match =
            name.as_deref().into_iter().chain([username]).any(|it| it.to_lowercase().contains(search));
        is_match.then(|| TaskAssignee { username: username.to_owned(), name, is_candidate })
    });
    TaskAssignees {
        items: matching.by_ref().take(ASSIGNEE_COUNT_MAX).collect(),
        has_more: matching.next().is_some(),
    }
}
