//! The checks that every request passes before its handler.

mod body;
mod forwarded;
mod observer;
mod own_names;
mod resource_metadata;
mod same_site;

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::Method;
use tidemill_dispatch::auth::{BuiltinCaller, Client, Guard, Operation, Principal};
use tidemill_dispatch::thread_local;
use tidemill_identity::{Refusal, RefusalKind};
use tokio::task::JoinSet;

use crate::HttpResponse;
use crate::problem::Problem;
use crate::v2::is_api_path;
pub(crate) use body::{BodyBudget, buffer_body};
pub(crate) use forwarded::resolve_proxy;
pub(crate) use observer::{Observer, observe};
pub(crate) use own_names::OwnNames;
pub(crate) use resource_metadata::{ProtectedResource, publish_metadata};
pub(crate) use same_site::check_site;

/// Limit for the method and URI in the audit log.
const AUDIT_CHARACTERS_MAX: usize = 300;

/// The declaration of the route that a request matched.
#[derive(Debug)]
pub(crate) struct MatchedRoute {
    pub(crate) operation: Operation,
    pub(crate) metric_label: String,
}

/// The declarations by the path that the router reports.
#[derive(Clone)]
pub(crate) struct RouteTable(pub(crate) Arc<HashMap<String, Vec<Arc<MatchedRoute>>>>);

impl RouteTable {
    fn find(&self, request: &Request) -> Option<Arc<MatchedRoute>> {
        let method = if request.method() == Method::HEAD { &Method::GET } else { request.method() };
        let routes = self.0.get(request.extensions().get::<MatchedPath>()?.as_str())?;
        routes.iter().find(|route| route.operation.method == method).cloned()
    }
}

/// An error in the format of the request's path.
fn error(is_api: bool, status: u16, title: &'static str, detail: String) -> Response {
    if is_api {
        Problem::new(status, title, detail).into_response()
    } else {
        HttpResponse::error(status, detail).into_response()
    }
}

/// Admits a request, and passes the [`Principal`] to its handler.
pub(crate) async fn authorize(
    State(guard): State<Option<Guard>>,
    mut request: Request,
    next: Next,
) -> Response {
    let Some(guard) = guard else {
        request.extensions_mut().insert(Principal::unrestricted());
        return next.run(request).await;
    };
    let is_api = is_api_path(request.uri().path());
    admit(&guard, request, next).await.unwrap_or_else(|refusal| {
        let (status, title) = match refusal.kind() {
            RefusalKind::Unauthenticated => (401, "Unauthorized"),
            RefusalKind::Forbidden => (403, "FORBIDDEN"),
            RefusalKind::Unavailable => (503, "UNAVAILABLE"),
        };
        error(is_api, status, title, refusal.to_string())
    })
}

async fn admit(guard: &Guard, mut request: Request, next: Next) -> Result<Response, Refusal> {
    let client = request.extensions().get::<Client>().cloned().expect("each connection has its client");
    let Some(route) = request.extensions().get::<Arc<MatchedRoute>>().cloned() else {
        // Only a fallback can follow, and it needs no principal.
        guard.authenticate(request.headers(), &client).await?;
        return Ok(next.run(request).await);
    };
    let description: String =
        format!("{} {}", request.method(), request.uri()).chars().take(AUDIT_CHARACTERS_MAX).collect();
    let admission = match request.extensions_mut().remove::<BuiltinCaller>() {
        Some(caller) => guard.admit_builtin(&route.operation, &description, caller)?,
        None => guard.admit(&route.operation, &description, request.headers(), &client).await?,
    };
    request.extensions_mut().insert(admission.principal.clone());
    admission.serve(next.run(request), |response| Problem::status_of(response).to_string()).await
}

/// Runs a request in its own task, which ends with the connection. A panic fails only that request.
async fn catch_panic(request: Request, next: Next) -> Response {
    let is_api = is_api_path(request.uri().path());
    let mut task = JoinSet::new();
    task.spawn_local(next.run(request));
    task.join_next().await.expect("it was just spawned").unwrap_or_else(|panic| {
        tracing::error!("HTTP handler panicked: {panic}");
        thread_local::with(|requests| requests.metrics.http_failures.increment());
        error(
            is_api,
            500,
            "INTERNAL",
            "The request failed with an internal error; see the broker's log for details".into(),
        )
    })
}
