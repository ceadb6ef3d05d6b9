//! User tasks. These routes parse as leniently as Zeebe 8.6: unknown fields are ignored, numbers are coerced to strings, and
//! curl's default media type is accepted.

use crate::openapi::{Describe, Description};
use axum::extract::{FromRequest, Request};
use http::header::{CONTENT_TYPE, HeaderValue};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::commands::{ChangeUserTask, TaskCaller, UserTaskChanges, UserTaskStep};
use tidemill_dispatch::{RequestContext, call};
use utoipa::ToSchema;

use super::{Done, task_actions, task_content, task_history};
use crate::Routes;
use crate::extract::Context;
use crate::fields::{LenientText, Variables};
use crate::json_body::Optional;
use crate::key::KeyOf;
use crate::problem::{ApiResult, Problem};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "User task";
    routes.add("POST /v2/user-tasks/{userTaskKey}/completion", ById(TaskComplete), complete, "Complete a user task")
        .audit(AuditKind::new(EntityType::UserTask, Complete));
    routes.add("POST /v2/user-tasks/{userTaskKey}/assignment", ById(TaskClaim), assign, "Assign a user task")
        .audit(AuditKind::new(EntityType::UserTask, Assign));
    routes.add("DELETE /v2/user-tasks/{userTaskKey}/assignee", ById(TaskClaim), unassign, "Unassign a user task")
        .audit(AuditKind::new(EntityType::UserTask, Unassign));
    routes.add("PATCH /v2/user-tasks/{userTaskKey}", ById(TaskUpdate), update, "Update a user task")
        .audit(AuditKind::new(EntityType::UserTask, Update));
    routes.add("GET /v2/user-tasks/{userTaskKey}/actions", ById(TaskRead), task_actions::actions,
        "List the actions that the caller may take on a user task");
    routes.add("GET /v2/user-tasks/{userTaskKey}/assignees", ById(TaskRead), task_actions::assignees,
        "List the users who could work on a user task").description().query("search");
    routes.add("GET /v2/user-tasks/{userTaskKey}/history", ById(TaskRead), task_history::history,
        "Get the history of a user task");
    routes.add("GET /query/task-variables/{userTaskKey}", ById(TaskRead), task_content::variable_names,
        "List the names of the variables that an open task can see");
    // Clients of Zeebe 8.5 use these paths.
    routes.add_undocumented("POST /v1/user-tasks/{userTaskKey}/completion", ById(TaskComplete), complete,
        "Alias of the /v2 route").audit(AuditKind::new(EntityType::UserTask, Complete));
    routes.add_undocumented("POST /v1/user-tasks/{userTaskKey}/assignment", ById(TaskClaim), assign, "Alias of the /v2 route")
        .audit(AuditKind::new(EntityType::UserTask, Assign));
    routes.add_undocumented("DELETE /v1/user-tasks/{userTaskKey}/assignee", ById(TaskClaim), unassign,
        "Alias of the /v2 route").audit(AuditKind::new(EntityType::UserTask, Unassign));
    routes.add_undocumented("PATCH /v1/user-tasks/{userTaskKey}", ById(TaskUpdate), update, "Alias of the /v2 route")
        .audit(AuditKind::new(EntityType::UserTask, Update));
}

const NO_CHANGES: &str = "No update data provided. Provide at least an \"action\" or a non-null value for a supported \
     attribute in the \"changeset\".";
/// Zeebe's message for an unparsable body. The cause follows on the next line.
const UNREADABLE: &str = "Failed to read request";

/// An optional body.
struct TaskBody<T>(T);

impl<S: Send + Sync, T: DeserializeOwned + Default> FromRequest<S> for TaskBody<T> {
    type Rejection = Problem;

    async fn from_request(mut request: Request, state: &S) -> ApiResult<Self> {
        let media_type = request.headers().get(CONTENT_TYPE);
        if media_type.is_none_or(|name| name == "application/x-www-form-urlencoded") {
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        match Optional::from_request(request, state).await {
            Ok(Optional(body)) => Ok(Self(body)),
            Err(problem) if problem.status == 400 => {
                let cause = problem.detail.strip_prefix(UNREADABLE).unwrap_or(&problem.detail);
                let cause = cause.trim_start_matches([':', ' ']);
                Err(Problem::bad_request(format!("{UNREADABLE}\n{cause}")))
            }
            Err(problem) => Err(problem),
        }
    }
}

impl<T: ToSchema> Describe for TaskBody<T> {
    fn describe(description: &mut Description) {
        Optional::<T>::describe(description);
    }
}

pub(super) async fn act(
    key: i64,
    action: Option<String>,
    step: UserTaskStep,
    context: &RequestContext,
) -> ApiResult<Done> {
    let caller = TaskCaller::new(&context.principal, key, &step);
    call(ChangeUserTask { key, action: action.unwrap_or_default(), step, caller }, context).await?;
    Ok(Done)
}

/// The result of a user task.
#[derive(Debug, Default, Deserialize, ToSchema)]
struct TaskCompletion {
    #[serde(default)]
    variables: Variables,
    #[serde(default)]
    action: LenientText,
}

async fn complete(
    KeyOf(key): KeyOf,
    Context(context): Context,
    TaskBody(request): TaskBody<TaskCompletion>,
) -> ApiResult<Done> {
    let variables = Some(request.variables.0).filter(|text| !text.is_empty());
    let step = UserTaskStep::Complete(variables.unwrap_or_else(|| "{}".to_owned()));
    act(key, request.action.0, step, &context).await
}

/// The new assignee of a user task.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TaskAssignment {
    #[schema(required = true)]
    #[serde(default)]
    assignee: LenientText,
    /// If false, the request fails if the task already has an assignee. The default is true.
    allow_override: Option<bool>,
    #[serde(default)]
    action: LenientText,
}

async fn assign(
    KeyOf(key): KeyOf,
    Context(context): Context,
    TaskBody(request): TaskBody<TaskAssignment>,
) -> ApiResult<Done> {
    let (action, step) = assignment(request)?;
    act(key, action, step, &context).await
}

fn assignment(request: TaskAssignment) -> ApiResult<(Option<String>, UserTaskStep)> {
    let Some(assignee) = request.assignee.0.filter(|assignee| !assignee.trim().is_empty()) else {
        return Err(Problem::invalid("No assignee provided"));
    };
    let takes = request.allow_override.unwrap_or(true);
    let step = if takes { UserTaskStep::Assign(assignee) } else { UserTaskStep::Claim(assignee) };
    Ok((request.action.0.or_else(|| Some("assign".to_owned())), step))
}

async fn unassign(KeyOf(key): KeyOf, Context(context): Context) -> ApiResult<Done> {
    act(key, Some("unassign".to_owned()), UserTaskStep::Assign(String::new()), &context).await
}

/// The changes to a user task. `null` leaves a value unchanged; an empty string or list resets it.
#[derive(Debug, Default, Deserialize, ToSchema)]
struct TaskUpdate {
    changeset: Option<TaskChangeset>,
    #[serde(default)]
    action: LenientText,
}

#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TaskChangeset {
    candidate_groups: Option<Vec<String>>,
    candidate_users: Option<Vec<String>>,
    #[serde(default)]
    due_date: LenientText,
    #[serde(default)]
    follow_up_date: LenientText,
    #[schema(minimum = 0, maximum = 100)]
    priority: Option<i32>,
}

async fn update(
    KeyOf(key): KeyOf,
    Context(context): Context,
    TaskBody(request): TaskBody<TaskUpdate>,
) -> ApiResult<Done> {
    let action = request.action.0;
    let changes = changes(request.changeset.unwrap_or_default())?;
    if action.is_none() && changes == UserTaskChanges::default() {
        return Err(Problem::invalid(NO_CHANGES));
    }
    act(key, action, UserTaskStep::Update(changes), &context).await
}

fn changes(changes: TaskChangeset) -> ApiResult<UserTaskChanges> {
    let (due_date, follow_up_date) = (changes.due_date.0, changes.follow_up_date.0);
    let (candidate_groups, candidate_users) = (changes.candidate_groups, changes.candidate_users);
    let priority = changes.priority;
    let changes = UserTaskChanges { candidate_groups, candidate_users, due_date, follow_up_date, priority };
    changes.check()?;
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;

    async fn read<T: DeserializeOwned + Default>(body: &str) -> ApiResult<T> {
        let request = Request::new(Body::from(body.to_owned()));
        TaskBody::from_request(request, &()).await.map(|TaskBody(body)| body)
    }

    #[tokio::test]
    async fn bodies_are_read_as_by_zeebe() {
        let variables = r#"{"b":1.0, "a":[1e3]}"#;
        let body = format!(r#"{{"variables":{variables},"action":5,"other":1}}"#);
        let request: TaskCompletion = read(&body).await.unwrap();
        assert_eq!((request.variables.0.as_str(), request.action.0.as_deref()), (variables, Some("5")));
        assert_eq!(read::<TaskCompletion>(" ").await.unwrap().variables.0, "");
        for body in ["{", "[]", r#"{"action":{}}"#, r#"{"variables":1}"#, "1"] {
            let problem = read::<TaskCompletion>(body).await.unwrap_err();
            assert!(
                problem.status == 400 && problem.detail.starts_with("Failed to read request\n"),
                "{problem:?}"
            );
        }
    }

    #[tokio::test]
    async fn an_assignment_may_keep_the_current_assignee() {
        let check = async |body: &str, action: &str, step: UserTaskStep| {
            assert_eq!(assignment(read(body).await.unwrap()).unwrap(), (Some(action.to_owned()), step));
        };
        check(r#"{"assignee":"ann"}"#, "assign", UserTaskStep::Assign("ann".to_owned())).await;
        let body = r#"{"assignee":"ann","allowOverride":false,"action":"take"}"#;
        check(body, "take", UserTaskStep::Claim("ann".to_owned())).await;
        let problem = assignment(read(r#"{"assignee":" "}"#).await.unwrap()).unwrap_err();
        assert_eq!((problem.status, problem.detail.as_str()), (400, "No assignee provided"));
    }

    #[tokio::test]
    async fn invalid_changes_are_named() {
        let check = async |body: &str| changes(read(body).await.unwrap());
        let expected = UserTaskChanges { priority: Some(3), ..UserTaskChanges::default() };
        assert_eq!(check(r#"{"priority":3,"dueDate":null,"other":1}"#).await.unwrap(), expected);
        assert!(check(r#"{"dueDate":"soon"}"#).await.unwrap_err().detail.contains("'soon'"));
        assert!(check(r#"{"priority":101}"#).await.unwrap_err().detail.contains("[0,100]"));
    }
}
