//! Global task listeners, which apply to the user tasks of all processes and tenants.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::Path;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemill_api::workflow::GlobalListenerResponse;
use tidemill_dispatch::auth::declare::*;
use tidemill_dispatch::error::excerpt;
use tidemill_dispatch::global_listeners::{self, GlobalListener};
use tidemill_dispatch::{RequestContext, topics};
use tidemill_record::GlobalListenerIntent as Intent;
use tidemill_search::schema::{choice, flag, integer, text};
use tidemill_search::{Entity, Query, memory};
use utoipa::ToSchema;

use super::search::Found;
use super::{Created, Done};
use crate::Routes;
use crate::extract::Context;
use crate::json_body::{Body, SearchBody};
use crate::problem::{ApiResult, Problem};

#[rustfmt::skip]
pub(super) fn routes(routes: &mut Routes) {
    routes.tag = "Global listener";
    routes.add("POST /v2/global-task-listeners", Full(ProcessDeploy), create, "Create a global task listener")
        .audit(AuditKind::new(EntityType::Resource, Create));
    routes.add("POST /v2/global-task-listeners/search", Full(ProcessRead), search, "Search global task listeners")
        .returns_page::<GlobalListenerResponse>();
    routes.add("GET /v2/global-task-listeners/{id}", Full(ProcessRead), get, "Get a global task listener");
    routes.add("PUT /v2/global-task-listeners/{id}", Full(ProcessDeploy), update, "Update a global task listener")
        .audit(AuditKind::new(EntityType::Resource, Update));
    routes.add("DELETE /v2/global-task-listeners/{id}", Full(ProcessDeploy), delete, "Delete a global task listener")
        .audit(AuditKind::new(EntityType::Resource, Delete));
}

const EVENT_CONDITIONS_MAX: usize = 16;

const LISTENERS: Entity = Entity::with_fields(&[
    text("id", "id").required(),
    text("type", "type").required(),
    integer("retries", "retries"),
    integer("priority", "priority"),
    flag("afterNonGlobal", "afterNonGlobal"),
    choice("source", "source", &[(1, "API"), (2, "CONFIGURATION")]),
]);

/// One entry of a listener's `eventTypes`.
const EVENT_TYPES: Entity = Entity::with_fields(&[choice(
    "eventTypes",
    "eventType",
    &[(1, "all"), (2, "assigning"), (3, "canceling"), (4, "completing"), (5, "creating"), (6, "updating")],
)]);

/// The definition of a global task listener.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct GlobalListenerRequest {
    /// Required for a new listener. In an update, it must be missing or match the path.
    id: Option<String>,
    #[schema(required = true)]
    r#type: Option<String>,
    /// `creating`, `assigning`, `updating`, `completing`, `canceling` or `all`.
    #[schema(required = true)]
    event_types: Option<Vec<String>>,
    #[schema(minimum = 1)]
    retries: Option<i32>,
    after_non_global: Option<bool>,
    #[schema(minimum = 0, maximum = 100)]
    priority: Option<i32>,
}

impl GlobalListenerRequest {
    fn into_listener(self, id: String) -> GlobalListener {
        let listener =
            GlobalListener::new(id, self.r#type.unwrap_or_default(), self.event_types.unwrap_or_default());
        GlobalListener {
            retries: self.retries.unwrap_or(listener.retries),
            after_non_global: self.after_non_global.unwrap_or(listener.after_non_global),
            priority: self.priority.unwrap_or(listener.priority),
            ..listener
        }
    }
}

fn response(listener: GlobalListener, source: &str) -> GlobalListenerResponse {
    let GlobalListener { id, job_type, retries, event_types, after_non_global, priority } = listener;
    GlobalListenerResponse {
        id,
        r#type: job_type,
        event_types,
        retries,
        after_non_global,
        priority,
        source: source.to_owned(),
    }
}

async fn change(
    intent: Intent,
    listener: GlobalListener,
    context: &RequestContext,
) -> ApiResult<GlobalListenerResponse> {
    context.principal.audit(|target| target.name = Some(excerpt(&listener.id).to_string()));
    if !topics::all().iter().all(|topic| context.principal.may_act_for(&topic.tenant)) {
        let detail =
            "Global task listeners apply to all tenants, so changing them requires access to all of them";
        return Err(Problem::new(403, "FORBIDDEN", detail));
    }
    global_listeners::change(intent, listener.clone(), context).await?;
    Ok(response(listener, "API"))
}

async fn create(
    Context(context): Context,
    Body(request): Body<GlobalListenerRequest>,
) -> ApiResult<Created<GlobalListenerResponse>> {
    let id = request.id.clone().unwrap_or_default();
    // The URL of such a listener would mean something else, so it could never be deleted.
    if [".", "..", "search"].contains(&id.as_str()) {
        return Err(Problem::invalid(format!("The id '{id}' is reserved.")));
    }
    change(Intent::Create, request.into_listener(id), &context).await.map(Created)
}

async fn update(
    Path(id): Path<String>,
    Context(context): Context,
    Body(request): Body<GlobalListenerRequest>,
) -> ApiResult<Json<GlobalListenerResponse>> {
    if request.id.as_ref().is_some_and(|other| *other != id) {
        return Err(Problem::invalid("The id of a global task listener cannot be changed."));
    }
    change(Intent::Update, request.into_listener(id), &context).await.map(Json)
}

async fn delete(Path(id): Path<String>, Context(context): Context) -> ApiResult<Done> {
    change(Intent::Delete, GlobalListener { id, ..GlobalListener::default() }, &context).await?;
    Ok(Done)
}

/// The listeners in the order in which they run. All topics have the same ones.
async fn all(context: &RequestContext) -> ApiResult<Vec<GlobalListenerResponse>> {
    let topic = match &context.options.topic {
        Some(name) => Some(topics::named(&context.principal, name)?),
        None => topics::visible(&context.principal).into_iter().next(),
    };
    let Some(topic) = topic else { return Ok(Vec::new()) };
    let found = global_listeners::read(&context.principal, &topic).await?;
    let mut stored = found.stored.listeners;
    stored.retain(|listener| found.configured.iter().all(|other| other.id != listener.id));
    let configured = found.configured.into_iter().map(|listener| response(listener, "CONFIGURATION"));
    let mut all: Vec<_> =
        configured.chain(stored.into_iter().map(|listener| response(listener, "API"))).collect();
    all.sort_by_cached_key(|listener| {
        (listener.after_non_global, Reverse(listener.priority), listener.id.clone())
    });
    Ok(all)
}

async fn get(Path(id): Path<String>, Context(context): Context) -> ApiResult<Json<GlobalListenerResponse>> {
    let found = all(&context).await?.into_iter().find(|listener| listener.id == id);
    let missing = || {
        Problem::new(404, "NOT_FOUND", format!("Global task listener with id '{}' not found", excerpt(&id)))
    };
    found.map(Json).ok_or_else(missing)
}

async fn search(Context(context): Context, SearchBody(body): SearchBody) -> ApiResult<Found> {
    let (query, event_filters) = parse_search(&body)?;
    let has_events = |listener: &GlobalListenerResponse| {
        event_filters.iter().all(|query| {
            listener
                .event_types
                .iter()
                .any(|name| memory::holds(&query.filter, &json!({ "eventType": name })))
        })
    };
    let listeners = all(&context).await?;
    let items = (0..)
        .zip(&listeners)
        .filter(|(_, listener)| has_events(listener))
        .map(|(key, listener)| (key, json!(listener)));
    Ok(memory::page(&query, items.filter(|(_, item)| memory::holds(&query.filter, item))).into())
}

/// Splits off `filter.eventTypes`, a list of conditions that must each hold for one of a listener's event types.
fn parse_search(body: &[u8]) -> ApiResult<(Query, Vec<Query>)> {
    let mut request: Value = serde_json::from_slice(body).unwrap_or_default();
    let filter = request.get_mut("filter").and_then(Value::as_object_mut);
    let conditions = match filter.and_then(|filter| filter.remove("eventTypes")) {
        None => return Ok((Query::parse(&LISTENERS, body)?, Vec::new())),
        Some(Value::Null) => Vec::new(),
        Some(Value::Array(conditions)) if conditions.len() <= EVENT_CONDITIONS_MAX => conditions,
        Some(_) => {
            let detail =
                format!("filter.eventTypes must be a list of at most {EVENT_CONDITIONS_MAX} conditions.");
            return Err(Problem::invalid(detail));
        }
    };
    let mut event_filters = Vec::new();
    for condition in conditions {
        let request = json!({"filter": {"eventTypes": condition}});
        event_filters.push(Query::parse(&EVENT_TYPES, request.to_string().as_bytes())?);
    }
    Ok((Query::parse(&LISTENERS, request.to_string().as_bytes())?, event_filters))
}
