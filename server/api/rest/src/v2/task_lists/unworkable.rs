//! Finds the open tasks that nobody can work on. If only an identity provider knows the answer, a task is not reported.

use std::collections::HashMap;

use axum::extract::State;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidemill_dispatch::error::unreadable;
use tidemill_identity::Permission::TaskUpdate;
use tidemill_identity::access::Directory;
use tidemill_identity::{Caller, LoginMethod};
use tidemill_record::value::UserTaskValue;
use tidemill_search::PageInfo;

use super::people::{Assignment, Person, Roles};
use super::{Access, check_parameters, find, with_next_cursor};
use crate::QueryParams;
use crate::blocking::Work;
use crate::extract::Context;
use crate::problem::ApiResult;
use crate::state::AppState;
use crate::v2::search::Found;

/// The number of tasks that one request checks.
const CHECKED_COUNT_MAX: usize = 1_000;

#[derive(Clone, Copy, Serialize, utoipa::ToSchema)]
#[schema(as = UnworkableReason)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum Reason {
    NoAssignment,
    UnknownAssignee,
    AssigneeNotPermitted,
    NoCandidate,
    AllExcluded,
}

#[derive(Serialize)]
struct Item {
    #[serde(flatten)]
    task: Value,
    #[serde(flatten)]
    added: Unworkable,
}

/// The fields that are added to a task.
#[derive(Serialize, utoipa::ToSchema)]
pub(super) struct Unworkable {
    reason: Reason,
}

pub(super) async fn unworkable(
    State(state): AppState,
    Context(context): Context,
    query: QueryParams,
) -> ApiResult<Found> {
    check_parameters(&query, &["after"])?;
    let Some(identity) = state.config.identity.clone() else {
        return Ok(Found::json(&json!({"items": [], "checkedCount": 0, "page": PageInfo::default()})));
    };
    let body = json!({
        "filter": {"state": "CREATED"},
        "sort": [{"field": "creationDate"}],
        "page": {"limit": CHECKED_COUNT_MAX, "after": query.text("after")},
    });
    let (tasks, page) = find::<Box<RawValue>>((&state, &context), Access::Route, "user-tasks", body).await?;
    let check = move || -> serde_json::Result<Found> {
        let directory = identity.directory();
        let mut staff = Staff::new(&directory, identity.method() == LoginMethod::Basic);
        let (mut reasons, mut items) = (HashMap::<Assignment, _>::new(), Vec::new());
        for task in &tasks {
            let known = reasons.entry(serde_json::from_str(task.get())?);
            if let Some(reason) =
                known.or_insert_with_key(|it| it.with_value(|value| staff.reason(it, &value)))
            {
                let task: Value = serde_json::from_str(task.get())?;
                items.push(Item { task, added: Unworkable { reason: *reason } });
            }
        }
        let page = with_next_cursor(page, tasks.len() == CHECKED_COUNT_MAX);
        Ok(Found::json(&json!({"items": items, "checkedCount": tasks.len(), "page": page})))
    };
    Ok(state.helpers.run(Work::Search, check).await?.map_err(unreadable)?)
}

struct Staff<'d> {
    directory: &'d Directory,
    roles: Roles,
    /// Whether the directory has all users, and all their groups and roles.
    is_complete: bool,
    users: Vec<&'d Caller>,
    members: HashMap<&'d str, Vec<&'d Caller>>,
    /// See [`Self::pool`]. The key is a tenant and a process.
    pools: HashMap<(String, String), Vec<&'d str>>,
}

impl<'d> Staff<'d> {
    fn new(directory: &'d Directory, is_complete: bool) -> Self {
        let users = Vec::from_iter(
            directory.file().users.keys().filter_map(|name| directory.named(name)).map(|it| &**it),
        );
        let mut members = HashMap::<_, Vec<_>>::new();
        for user in &users {
            user.groups
                .iter()
                .chain(user.group_names.keys())
                .for_each(|group| members.entry(group.as_str()).or_default().push(*user));
        }
        Self { directory, roles: Roles::of(directory), is_complete, users, members, pools: HashMap::new() }
    }

    fn reason(&mut self, task: &Assignment, value: &UserTaskValue<'_>) -> Option<Reason> {
        if let Some(name) = &task.assignee {
            return match self.directory.named(name) {
                _ if task.excluded_users.contains(name) => Some(Reason::AllExcluded),
                _ if !self.is_complete => None,
                None => Some(Reason::UnknownAssignee),
                Some(user)
                    if user.may_act_for(&task.tenant_id)
                        && Person::of(user, &task.tenant_id).can_be_assignee(value) =>
                {
                    None
                }
                Some(_) => Some(Reason::AssigneeNotPermitted),
            };
        }
        let reason = self.reason_of_candidates(task, value)?;
        self.pool(task).iter().all(|name| task.excluded_users.contains(*name)).then_some(reason)
    }

    fn reason_of_candidates(&self, task: &Assignment, value: &UserTaskValue<'_>) -> Option<Reason> {
        let Assignment { candidate_groups: groups, candidate_users: users, excluded_users, .. } = task;
        if groups.is_empty() && users.is_empty() {
            return Some(Reason::NoAssignment);
        }
        if !self.is_complete {
            return (groups.is_empty() && users.is_subset(excluded_users)).then_some(Reason::AllExcluded);
        }
        let named = users.iter().filter_map(|name| self.directory.named(name)).map(|it| &**it);
        let members = groups.iter().filter_map(|group| self.members.get(group.as_str())).flatten().copied();
        let mut able = named
            .chain(members)
            .filter(|it| {
                let person = Person::of(it, &task.tenant_id);
                it.may_act_for(&task.tenant_id) && person.is_candidate(task) && person.can_take(value)
            })
            .peekable();
        let reason = if able.peek().is_some() { Reason::AllExcluded } else { Reason::NoCandidate };
        able.all(|it| excluded_users.contains(&it.name)).then_some(reason)
    }

    /// The users whose role is to take any task of the process. Those who may also reassign any of them are supervisors, and
    /// do not count. The members of an identity provider's groups have a placeholder.
    fn pool(&mut self, task: &Assignment) -> &[&'d str] {
        const ANY_MEMBER: &str = " ";
        let (tenant, process) = (&task.tenant_id, &task.process_definition_id);
        self.pools.entry((tenant.clone(), process.clone())).or_insert_with(|| {
            let any_task = UserTaskValue { bpmn_process_id: process, ..UserTaskValue::default() };
            let works = |person: Person<'_>| person.can_take(&any_task) && !person.has(TaskUpdate, &any_task);
            let file = self.directory.file();
            let groups = file.groups.values().map(|it| (&it.roles, &it.tenants));
            let mut grants = groups.chain(file.claims.iter().map(|it| (&it.roles, &it.tenants)));
            let has_members = !self.is_complete
                && grants.any(|(roles, tenants)| {
                    tenants.as_ref().is_none_or(|ids| ids.iter().any(|id| id == tenant || id == "*"))
                        && works(self.roles.person(ANY_MEMBER, &[], roles))
                });
            let users = self
                .users
                .iter()
                .copied()
                .filter(|it| it.may_act_for(tenant) && works(Person::of(it, tenant)));
            users.map(|it| it.name.as_str()).chain(has_members.then_some(ANY_MEMBER)).collect()
        })
    }
}
