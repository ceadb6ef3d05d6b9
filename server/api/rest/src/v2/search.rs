//! Serves the search routes that `tidemill_search` declares.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Uri;
use http::header::CONTENT_TYPE;
use serde::Serialize;
use tidemill_cluster::{DEFAULT_TOPIC, Topic};
use tidemill_core::ids::{Key, PartitionId};
use tidemill_dispatch::Reason;
use tidemill_dispatch::{RequestContext, topics};
use tidemill_identity::Permission;
use tidemill_record::task_pattern::TaskPattern;
use tidemill_search::{
    self as search, ENDPOINTS, Endpoint, Page, Request, Scope, Searcher, Store, TaskViewer, Visibility,
};

use super::Done;
use crate::blocking::Work;
use crate::extract::Context;
use crate::json_body::SearchBody;
use crate::openapi::{Describe, Description};
use crate::problem::{ApiResult, Problem};
use crate::state::{AppState, RestState};
use crate::{Routes, known_people, visibility};

const NO_HISTORY: &str = "The history is disabled on this broker; start it with --history=full";
const NO_AUDIT: &str =
    "The audit log requires authentication; start the broker with --auth=basic or --auth=oidc";

pub(super) fn routes(routes: &mut Routes) {
    for endpoint in ENDPOINTS.iter() {
        routes.tag = endpoint.tag;
        let (route, handler) = (format!("{} /v2/{}", endpoint.method, endpoint.path), move |a, b, c, d| {
            serve(endpoint, a, b, c, d)
        });
        let route = routes.add(&route, endpoint.requirement, handler, &endpoint.summary);
        if endpoint.method == "GET" {
            route.description().no_request();
        }
        super::search_schemas::describe(route, endpoint);
    }
}

/// The response to a search.
pub(super) struct Found(pub(super) Response);

impl Found {
    pub(super) fn json(value: &impl Serialize) -> Self {
        Self(Json(value).into_response())
    }
}

impl From<Page> for Found {
    fn from(page: Page) -> Self {
        Self::json(&page)
    }
}

impl From<search::Response> for Found {
    fn from(response: search::Response) -> Self {
        match response {
            search::Response::Page(page) => page.into(),
            search::Response::Json(json) => Self::json(&json),
            search::Response::Xml(text) => {
                Self(([(CONTENT_TYPE, "text/xml; charset=utf-8")], text).into_response())
            }
            search::Response::Empty => Self(Done.into_response()),
        }
    }
}

impl IntoResponse for Found {
    fn into_response(self) -> Response {
        self.0
    }
}

impl Describe for Found {
    fn describe(description: &mut Description) {
        Json::<serde_json::Value>::describe(description);
    }
}

/// The partitions that a search covers, and in which a batch operation finds its items: those of the named topic.
/// Without a name, those of the default topic, of the caller's tenants, and of the topics of `keys`.
pub(super) fn searched_partitions(context: &RequestContext, keys: &[i64]) -> ApiResult<Vec<PartitionId>> {
    if let Some(name) = &context.options.topic {
        return Ok(topics::partitions(&context.principal, Some(name))?);
    }
    let mut of_keys: Vec<PartitionId> =
        keys.iter().filter_map(|key| Key::from_raw(*key).partition()).collect();
    of_keys.sort_unstable();
    of_keys.dedup();
    let is_searched = |topic: &&Topic| {
        topic.name == DEFAULT_TOPIC
            || !topic.tenant.is_empty()
            || of_keys.iter().any(|partition| topic.contains(*partition))
    };
    Ok(topics::visible(&context.principal).iter().filter(is_searched).flat_map(Topic::partitions).collect())
}

/// The history, unless it is off.
pub(super) fn history(state: &RestState) -> ApiResult<Arc<dyn Searcher>> {
    state.history().ok_or_else(|| Problem::disabled(Reason::HistoryDisabled, NO_HISTORY))
}

/// The part of the history that the caller's permission for the route covers.
pub(super) fn history_scope(context: &RequestContext, request: &Request) -> ApiResult<Scope> {
    let principal = &context.principal;
    let visibility =
        principal.allowed_ids().zip(principal.caller()).map(|(ids, caller)| match ids.permission {
            Permission::DecisionRead => Visibility::Decisions(ids.patterns),
            Permission::TaskRead
            | Permission::TaskClaim
            | Permission::TaskComplete
            | Permission::TaskUpdate
                if ids.patterns.iter().any(|it| TaskPattern::parse(it).relation.is_some()) =>
            {
                let (name, groups) = (caller.name.clone(), caller.groups.clone());
                let of_topic = |topic: &Topic| {
                    let groups: Arc<[String]> = caller.candidate_groups(&topic.tenant).cloned().collect();
                    topic.partitions().map(move |partition| (partition, groups.clone()))
                };
                let groups_by_partition = topics::visible(principal).iter().flat_map(of_topic).collect();
                Visibility::Tasks(Arc::new(TaskViewer {
                    name,
                    groups,
                    groups_by_partition,
                    patterns: ids.patterns.to_vec(),
                }))
            }
            _ => Visibility::Processes(ids.patterns),
        });
    Ok(Scope {
        partitions: searched_partitions(context, &request.required_keys())?,
        visibility,
        tenants: None,
    })
}

/// Searches the history within the limits of the caller's permission for the route.
pub(super) async fn look_up(
    state: &RestState,
    context: &RequestContext,
    request: Request,
) -> ApiResult<search::Response> {
    let (searcher, scope) = (history(state)?, history_scope(context, &request)?);
    Ok(state.helpers.run(Work::of(&request), move || searcher.search(&request, &scope)).await??)
}

async fn serve(
    endpoint: &'static Endpoint,
    State(state): AppState,
    Context(context): Context,
    uri: Uri,
    SearchBody(body): SearchBody,
) -> ApiResult<Found> {
    let path = uri.path().strip_prefix("/v2/").expect("search routes are below it");
    let request = endpoint.request(path, uri.query().unwrap_or_default(), &body)?;
    let searcher = match endpoint.store {
        Store::History => history(&state)?,
        Store::Audit => state
            .backends
            .audit
            .clone()
            .ok_or_else(|| Problem::disabled(Reason::AuthenticationDisabled, NO_AUDIT))?,
    };
    let principal = &context.principal;
    let scope = match endpoint.store {
        Store::History => history_scope(&context, &request)?,
        // The audit log needs `system:read`, but also respects the limits of `process:read`.
        Store::Audit => Scope {
            partitions: Vec::new(),
            visibility: principal.readable_processes().map(|ids| Visibility::Processes(ids.patterns)),
            tenants: visibility::tenants(principal),
        },
    };
    if endpoint.path == "user-tasks/search" {
        known_people::remember(&state, principal.caller());
    }
    if endpoint.path != "jobs/search" {
        return Ok(state
            .helpers
            .run(Work::of(&request), move || searcher.search(&request, &scope).map(Found::from))
            .await??);
    }
    let mut response =
        state.helpers.run(Work::of(&request), move || searcher.search(&request, &scope)).await??;
    if let search::Response::Page(page) = &mut response {
        super::job_policies::add_holds(&context, page).await;
    }
    Ok(response.into())
}
