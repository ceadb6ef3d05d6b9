//! The parts of a task that are not in the history, for callers who may read only the task.

use std::collections::{BTreeSet, HashMap};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemill_dispatch::error::unreadable;
use tidemill_dispatch::{RequestContext, query_key};
use tidemill_search::{Request, Response};

use super::search::{history, history_scope};
use crate::blocking::Work;
use crate::extract::Context;
use crate::key::KeyOf;
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};

/// The number of variables that are searched for a reference to a document.
const REFERRING_VARIABLES_MAX: usize = 100;

/// Runs a lookup with the caller's limits, so a task that it may not read is not found.
async fn look_up(state: &RestState, context: &RequestContext, request: Request) -> ApiResult<Response> {
    let (searcher, scope) = (history(state)?, history_scope(context, &request)?);
    Ok(state.helpers.run(Work::Search, move || searcher.search(&request, &scope)).await??)
}

/// The engine's state of an instance.
#[derive(Deserialize)]
struct Instance {
    elements: Vec<Element>,
    variables: Vec<Variable>,
    incomplete: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element {
    element_instance_key: i64,
    flow_scope_key: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Variable {
    scope_key: i64,
    name: String,
}

/// The variables that exist in the scopes of a task, including those that the history leaves out.
#[derive(Serialize, utoipa::ToSchema)]
pub(super) struct VariableNames {
    /// `None` if the task has ended, or its instance is too large to be listed.
    names: Option<BTreeSet<String>>,
}

pub(super) async fn variable_names(
    State(state): AppState,
    KeyOf(key): KeyOf,
    Context(context): Context,
) -> ApiResult<Json<VariableNames>> {
    let request = Request::parse("GET", &format!("user-tasks/{key}"), "", b"")?;
    let Response::Json(task) = look_up(&state, &context, request).await? else {
        return Err(unreadable("it is not a task").into());
    };
    let task: Value = serde_json::from_str(task.get()).map_err(unreadable)?;
    let [instance, element] = ["processInstanceKey", "elementInstanceKey"]
        .map(|name| task[name].as_str().and_then(|key| key.parse().ok()).unwrap_or(0));
    let instance: Option<Instance> = query_key(&context.principal, "instance", instance).await?.parse()?;
    Ok(Json(VariableNames { names: instance.and_then(|instance| visible_names(instance, element)) }))
}

fn visible_names(instance: Instance, element: i64) -> Option<BTreeSet<String>> {
    let parents: HashMap<i64, i64> =
        instance.elements.iter().map(|it| (it.element_instance_key, it.flow_scope_key)).collect();
    if !parents.contains_key(&element) || instance.incomplete.iter().any(|list| list == "variables") {
        return None;
    }
    let scopes: Vec<i64> = std::iter::successors(Some(element), |key| parents.get(key).copied())
        .take(parents.len() + 1)
        .collect();
    Some(
        instance
            .variables
            .into_iter()
            .filter(|it| scopes.contains(&it.scope_key))
            .map(|it| it.name)
            .collect(),
    )
}

/// The content hash of a document to which a variable of the task refers. A clerk can write variables, so a reference without
/// the hash grants nothing: an ID can be guessed.
pub(super) async fn referenced_hash(
    state: &RestState,
    context: &RequestContext,
    task: i64,
    id: &str,
) -> ApiResult<String> {
    let body = json!({"filter": {"value": {"$like": "*camunda.document.type*"}}, "page": {"limit": REFERRING_VARIABLES_MAX}});
    let path = format!("user-tasks/{task}/effective-variables/search");
    let request = Request::parse("POST", &path, "truncateValues=false", body.to_string().as_bytes())?;
    let Response::Page(page) = look_up(state, context, request).await? else {
        return Err(unreadable("it is not a page").into());
    };
    let hash = page.items.iter().find_map(|item| {
        let variable: Value = serde_json::from_str(item.get()).ok()?;
        hash_in(&serde_json::from_str(variable["value"].as_str()?).ok()?, id)
    });
    hash.ok_or_else(|| {
        Problem::new(404, "NOT_FOUND", format!("No variable of the task refers to the document '{id:.100}'"))
    })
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
