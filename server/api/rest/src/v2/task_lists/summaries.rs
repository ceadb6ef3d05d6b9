//! Short values that tell the tasks of a list apart. They come from the history, so its masks apply.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tidemill_dispatch::RequestContext;
use tidemill_dispatch::error::unreadable;
use tidemill_identity::Permission::ProcessRead;
use tidemill_record::masks::MASKED_VALUE;
use tidemill_search::limits::SEARCH_PAGE_MAX;
use tidemill_search::{Request, Response};
use utoipa::ToSchema;

use super::{Access, find};
use crate::blocking::Work;
use crate::extract::Context;
use crate::json_body::Body;
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::v2::search::look_up;

const TASK_COUNT_MAX: usize = 50;
const VALUES_PER_TASK_MAX: usize = 20;
/// A longer text ends with an ellipsis.
const VALUE_CHARS_MAX: usize = 60;
/// The number of names in the path of a value.
const PATH_LENGTH_MAX: usize = 3;
/// The number of scopes between a task and its process that are read.
const SCOPE_DEPTH_MAX: usize = 8;

/// The tasks to summarize.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TaskSummaryRequest {
    /// For a job-based task, the key of its job.
    user_task_keys: Vec<Key>,
}

/// The summaries of the tasks that the caller may read.
#[derive(Default, Serialize, ToSchema)]
pub(super) struct TaskSummaries {
    items: Vec<TaskSummary>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct TaskSummary {
    user_task_key: Key,
    /// Inner scopes come first, and variables before the members of objects.
    values: Vec<TaskSummaryValue>,
}

#[derive(Serialize, ToSchema)]
struct TaskSummaryValue {
    path: Vec<String>,
    text: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Task {
    #[serde(alias = "jobKey")]
    user_task_key: Key,
    process_definition_id: String,
    process_instance_key: Key,
    element_instance_key: Key,
    completion_date: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Element {
    element_instance_key: Key,
    element_instance_scope_key: Option<Key>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Variable {
    scope_key: Key,
    name: String,
    value: String,
}

pub(super) async fn summaries(
    State(state): AppState,
    Context(context): Context,
    Body(request): Body<TaskSummaryRequest>,
) -> ApiResult<Json<TaskSummaries>> {
    if !(1..=TASK_COUNT_MAX).contains(&request.user_task_keys.len()) {
        return Err(Problem::invalid(format!("userTaskKeys must have between 1 and {TASK_COUNT_MAX} keys")));
    }
    let source = (&*state, &context);
    let tasks = readable_tasks(source, request.user_task_keys).await?;
    if tasks.is_empty() {
        return Ok(Json(TaskSummaries::default()));
    }
    let instances = Vec::from_iter(tasks.iter().map(|it| it.process_instance_key));
    let scopes = readable_scopes(source, &tasks, &instances).await?;
    // With this order, all tasks lose the same variables if there are too many.
    let body = json!({
        "filter": {"processInstanceKey": {"$in": instances}, "scopeKey": {"$in": scopes.concat()}, "isTruncated": false},
        "sort": [{"field": "name"}],
        "page": {"limit": SEARCH_PAGE_MAX},
    });
    let (variables, _) = find::<Variable>(source, Access::Unchecked, "variables", body).await?;
    let mut submitted = Vec::new();
    for (task, scopes) in tasks.iter().zip(&scopes) {
        let has_process_scope = scopes.contains(&task.process_instance_key);
        submitted.push(if has_process_scope {
            Vec::new()
        } else {
            submitted_values(source, task.user_task_key).await?
        });
    }
    let summarize = move || {
        let items = tasks.iter().zip(&scopes).zip(submitted).map(|((task, scopes), submitted)| {
            let mut names = BTreeSet::new();
            let visible =
                scopes.iter().flat_map(|scope| variables.iter().filter(move |it| it.scope_key == *scope));
            let effective =
                visible.filter(|it| names.insert(&it.name)).map(|it| (vec![it.name.clone()], &*it.value));
            let values = if submitted.is_empty() { short_values(effective.collect()) } else { submitted };
            TaskSummary { user_task_key: task.user_task_key, values }
        });
        TaskSummaries { items: items.collect() }
    };
    Ok(Json(state.helpers.run(Work::Search, summarize).await?))
}

async fn readable_tasks(source: (&RestState, &RequestContext), mut keys: Vec<Key>) -> ApiResult<Vec<Task>> {
    let page = json!({"limit": TASK_COUNT_MAX});
    let body = json!({"filter": {"userTaskKey": {"$in": keys}}, "page": page});
    let (mut tasks, _) = find::<Task>(source, Access::Route, "user-tasks", body).await?;
    keys.retain(|key| tasks.iter().all(|task| task.user_task_key != *key));
    if !keys.is_empty() && source.1.principal.caller().is_none_or(|it| it.permissions.contains(ProcessRead)) {
        let body = json!({"filter": {"jobKey": {"$in": keys}}, "page": page});
        tasks.extend(find::<Task>(source, Access::ReadableProcesses, "jobs", body).await?.0);
    }
    Ok(tasks)
}

/// The scopes of each task, innermost first.
async fn readable_scopes(
    source: (&RestState, &RequestContext),
    tasks: &[Task],
    instances: &[Key],
) -> ApiResult<Vec<Vec<Key>>> {
    let (mut parents, mut elements) =
        (HashMap::new(), Vec::from_iter(tasks.iter().map(|it| it.element_instance_key)));
    for _ in 0..SCOPE_DEPTH_MAX {
        let body =
            json!({"filter": {"elementInstanceKey": {"$in": elements}}, "page": {"limit": TASK_COUNT_MAX}});
        elements.clear();
        for element in find::<Element>(source, Access::Unchecked, "element-instances", body).await?.0 {
            if let Some(parent) = element.element_instance_scope_key.filter(|it| !instances.contains(it)) {
                parents.insert(element.element_instance_key.0, parent);
                elements.push(parent);
            }
        }
        if elements.is_empty() {
            break;
        }
    }
    let limits = source.1.principal.allowed_ids();
    let scopes = |task: &Task| {
        // Outer variables can change after a task has ended. Its assignee and its candidates must not read the new values.
        if task.completion_date.is_some()
            && limits.as_ref().is_some_and(|it| !it.contains(&task.process_definition_id))
        {
            return vec![task.element_instance_key];
        }
        let inner =
            std::iter::successors(Some(task.element_instance_key), |key| parents.get(&key.0).copied());
        inner.take(SCOPE_DEPTH_MAX + 1).chain([task.process_instance_key]).collect()
    };
    Ok(tasks.iter().map(scopes).collect())
}

/// The values that a finished task has shown or received.
async fn submitted_values(
    (state, context): (&RestState, &RequestContext),
    Key(key): Key,
) -> ApiResult<Vec<TaskSummaryValue>> {
    #[derive(Deserialize)]
    struct Entry {
        path: serde_json::Value,
        value: Option<Box<RawValue>>,
    }
    #[derive(Deserialize)]
    struct Submission {
        shown: Vec<Entry>,
        fields: Vec<Entry>,
    }
    let request = Request::parse("GET", &format!("user-tasks/{key}/submission"), "", b"")?;
    let Submission { shown, fields } = match look_up(state, context, request).await {
        Ok(Response::Json(json)) => serde_json::from_str(json.get()).map_err(unreadable)?,
        Err(problem) if problem.status != 404 => return Err(problem),
        _ => return Ok(Vec::new()),
    };
    // A submitted value replaces the shown one. Paths into lists are skipped.
    let entries = shown.iter().chain(&fields).filter_map(|it| {
        Some((Vec::<String>::deserialize(&it.path).ok()?, it.value.as_deref().map_or("null", RawValue::get)))
    });
    Ok(short_values(BTreeMap::from_iter(entries).into_iter().collect()))
}

/// The first texts and numbers in these JSON values, breadth-first. Numbers keep all their digits.
fn short_values(mut pending: VecDeque<(Vec<String>, &str)>) -> Vec<TaskSummaryValue> {
    let (mut values, mut paths) = (Vec::new(), BTreeSet::new());
    while values.len() < VALUES_PER_TASK_MAX
        && let Some((path, json)) = pending.pop_front()
    {
        let whole: String = match json.as_bytes().first() {
            _ if !paths.insert(path.clone()) => continue,
            Some(b'"') if json != MASKED_VALUE => serde_json::from_str(json).unwrap_or_default(),
            Some(b'-' | b'0'..=b'9') => json.to_owned(),
            Some(b'{') if path.len() < PATH_LENGTH_MAX => {
                let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
                if !members.contains_key("camunda.document.type") {
                    pending.extend(
                        members.into_iter().map(|(name, it)| ([&path[..], &[name]].concat(), it.get())),
                    );
                }
                continue;
            }
            _ => continue,
        };
        let mut characters = whole.trim().chars();
        let mut text: String = characters.by_ref().take(VALUE_CHARS_MAX).collect();
        text.extend(characters.next().map(|_| '…'));
        values.extend((!text.is_empty()).then_some(TaskSummaryValue { path, text }));
    }
    values
}
