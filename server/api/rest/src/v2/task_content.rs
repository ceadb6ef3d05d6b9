//! The parts of a task that are not in the history, for callers who may read only the task.

use std::collections::{BTreeSet, HashMap};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemill_dispatch::error::unreadable;
use tidemill_dispatch::{RequestContext, query_key, topics};
use tidemill_identity::Permission;
use tidemill_identity::audit::Location;
use tidemill_record::query::response::Instance;
use tidemill_record::query::{GetInstance, GetLocation, GetMappedVariables};
use tidemill_search::{Request, Response};

use super::search::look_up;
use crate::extract::Context;
use crate::key::{Key, KeyOf};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};

/// The number of variables that are read at a time in the search for a reference to a document.
const REFERRING_VARIABLES_PER_PAGE: usize = 100;
/// The number of these pages after which the search fails.
const REFERRING_PAGE_COUNT_MAX: usize = 100;

/// A user task as the history has it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Task {
    pub(super) state: String,
    pub(super) creation_date: Option<String>,
    pub(super) completion_date: Option<String>,
    pub(super) custom_headers: Value,
    process_instance_key: Key,
    pub(super) element_instance_key: Key,
}

/// Fails with 404 unless the caller may read the task.
pub(super) async fn find_task<T: serde::de::DeserializeOwned>(
    state: &RestState,
    context: &RequestContext,
    key: i64,
) -> ApiResult<T> {
    match look_up(state, context, Request::parse("GET", &format!("user-tasks/{key}"), "", b"")?).await? {
        Response::Json(task) => Ok(serde_json::from_str(task.get()).map_err(unreadable)?),
        _ => Err(unreadable("it is not a task").into()),
    }
}

/// The variables that exist in the scopes of a task, including those that the history leaves out.
#[derive(Default, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct VariableNames {
    /// `None` if the task has ended, or its instance is too large to be listed.
    names: Option<BTreeSet<String>>,
    /// The scopes, innermost first; `None` if the task has ended or is not among the listed elements.
    scope_keys: Option<Vec<Key>>,
    /// The variables that reach the process through the task's output mappings; `None` if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    mapped: Option<Vec<String>>,
}

pub(super) async fn variable_names(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Json<VariableNames>> {
    let (instance, element) = match find_task::<Task>(&state, &context, key).await {
        Ok(task) => (task.process_instance_key.0, task.element_instance_key.0),
        Err(problem) if problem.status == 404 => {
            let job = readable_job(&context, key).await?.ok_or(problem)?;
            (job.process_instance_key, job.element_instance_key)
        }
        Err(problem) => return Err(problem),
    };
    let instance = query_key(&context.principal, &GetInstance { key: instance }).await?.parse()?;
    let mapped = query_key(&context.principal, &GetMappedVariables { key: element }).await?.parse()?;
    Ok(Json(VariableNames {
        mapped,
        ..instance.map(|instance| visible_names(instance, element)).unwrap_or_default()
    }))
}

/// The location of a job-based task, for a caller who may read its process.
async fn readable_job(context: &RequestContext, key: i64) -> ApiResult<Option<Location>> {
    let principal = &context.principal;
    let is_reader =
        principal.caller().is_none_or(|caller| caller.permissions.contains(Permission::ProcessRead));
    if !is_reader || topics::of_key(principal, key).is_none() {
        return Ok(None);
    }
    let location = query_key(principal, &GetLocation { key }).await?.parse()?;
    let is_readable = |id: &str| principal.readable_processes().is_none_or(|ids| ids.contains(id));
    Ok(location.filter(|it| it.job_key == key && is_readable(&it.process_definition_id)))
}

fn visible_names(instance: Instance, element: i64) -> VariableNames {
    let parents: HashMap<i64, i64> =
        instance.elements.iter().map(|it| (it.element_instance_key, it.flow_scope_key)).collect();
    let outwards = std::iter::successors(Some(element), |key| parents.get(key).copied());
    let scopes: Vec<Key> =
        outwards.take(parents.len()).filter(|key| parents.contains_key(key)).map(Key).collect();
    if scopes.is_empty() {
        return VariableNames::default();
    }
    let is_complete = !instance.incomplete.iter().any(|list| list == "variables");
    let visible = instance.variables.into_iter().filter(|it| scopes.contains(&Key(it.scope_key)));
    VariableNames {
        names: is_complete.then(|| visible.map(|it| it.name).collect()),
        scope_keys: Some(scopes),
        mapped: None,
    }
}

/// The content hash of a document to which the variables or the submission of the task refer. A clerk can write those, so a
/// reference without the hash grants nothing: an ID can be guessed.
pub(super) async fn referenced_hash(
    state: &RestState,
    context: &RequestContext,
    task: i64,
    id: &str,
) -> ApiResult<String> {
    // An error also occurs in the search below.
    let request = Request::parse("GET", &format!("user-tasks/{task}/submission"), "", b"")?;
    if let Ok(Response::Json(submission)) = look_up(state, context, request).await
        && let Some(hash) = serde_json::from_str(submission.get()).ok().and_then(|it| hash_in(&it, id))
    {
        return Ok(hash);
    }
    let filter = json!({"value": {"$like": "*camunda.document.type*"}});
    let mut body = json!({"filter": filter, "page": {"limit": REFERRING_VARIABLES_PER_PAGE}});
    let path = format!("user-tasks/{task}/effective-variables/search");
    for _ in 0..REFERRING_PAGE_COUNT_MAX {
        let request = Request::parse("POST", &path, "truncateValues=false", body.to_string().as_bytes())?;
        let Response::Page(page) = look_up(state, context, request).await? else {
            return Err(unreadable("it is not a page").into());
        };
        let hash = page.items.iter().find_map(|item| {
            let variable: Value = serde_json::from_str(item.get()).ok()?;
            hash_in(&serde_json::from_str(variable["value"].as_str()?).ok()?, id)
        });
        if hash.is_some() || (page.items.len() < REFERRING_VARIABLES_PER_PAGE && !page.page.is_truncated) {
            return hash.ok_or_else(|| {
                Problem::new(
                    404,
                    "NOT_FOUND",
                    format!("No variable of the task refers to the document '{id:.100}'"),
                )
            });
        }
        body["page"]["after"] = json!(page.page.end_cursor);
    }
    let count = REFERRING_PAGE_COUNT_MAX * REFERRING_VARIABLES_PER_PAGE;
    Err(Problem::invalid(format!(
        "At most {count} variables with references to documents are searched, and the task has more"
    )))
}

fn hash_in(value: &Value, id: &str) -> Option<String> {
    match value {
        Value::Object(members)
            if members.contains_key("camunda.document.type") && value["documentId"] == id =>
        {
            value["contentHash"].as_str().filter(|hash| !hash.is_empty()).map(str::to_owned)
        }
        Value::Object(members) => members.values().find_map(|member| hash_in(member, id)),
        Value::Array(items) => items.iter().find_map(|item| hash_in(item, id)),
        _ => None,
    }
}
