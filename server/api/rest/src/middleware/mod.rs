//! The checks that every request passes before its handler.

mod body;
mod forwarded;
mod observer;
mod own_names;
mod parameters;
mod resource_metadata;
mod same_site;

use std::collections::HashMap;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use axum::body::HttpBody;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::CONNECTION;
use http::{Method, Version};
use tidemill_dispatch::auth::{self, BuiltinCaller, Client, Guard, Operation, Principal, TrustedProxies};
use tidemill_dispatch::thread_local;
use tidemill_identity::{Refusal, RefusalKind, Requirement};

use crate::HttpResponse;
use crate::problem::Problem;
use crate::v2::is_api_path;
pub(crate) use body::{BodyBudget, has_variables};
pub(crate) use observer::Observer;
pub(crate) use own_names::OwnNames;
pub(crate) use parameters::Parameters;
pub(crate) use resource_metadata::{ProtectedResource, publish_metadata};

/// Limit for the method and URI in the audit log.
const AUDIT_CHARACTERS_MAX: usize = 300;

/// The declaration of the route that a request matched.
#[derive(Debug)]
pub(crate) struct MatchedRoute {
    pub(crate) operation: Operation,
    pub(crate) parameters: Option<Parameters>,
    /// See [`has_variables`].
    pub(crate) has_variables: bool,
    pub(crate) metric_label: String,
    pub(crate) metrics: observer::RouteMetrics,
}

/// The declarations by the path that the router reports.
pub(crate) struct RouteTable(pub(crate) HashMap<String, Vec<Arc<MatchedRoute>>>);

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

/// The state of the outermost layer.
pub(crate) struct Front {
    pub(crate) table: RouteTable,
    pub(crate) observer: Observer,
    pub(crate) proxies: TrustedProxies,
    pub(crate) names: OwnNames,
}

/// Attaches the [`MatchedRoute`] to a request, checks its origin, completes its response, and records its metrics. These steps
/// share one layer, because each layer clones all inner layers for every request.
pub(crate) async fn observe(State(front): State<Arc<Front>>, mut request: Request, next: Next) -> Response {
    let (route, uri, start_ns) = (front.table.find(&request), request.uri().clone(), thread_local::now_ns());
    if let Some(route) = &route {
        request.extensions_mut().insert(route.clone());
    }
    let wants_problems = crate::problem::is_requested(request.headers());
    let response = pin!(async {
        if !front.proxies.is_empty() {
            forwarded::resolve_proxy(&front.proxies, &mut request);
        }
        match same_site::violation(&front.names, &request) {
            None => next.run(request).await,
            Some(detail) => error(is_api_path(uri.path()), 403, "FORBIDDEN", detail),
        }
    });
    let response =
        crate::problem::finish(uri.path(), wants_problems, catch_panic(uri.path(), response).await);
    front.observer.record(
        route.as_deref(),
        response.status().as_u16(),
        thread_local::now_ns().saturating_sub(start_ns),
    );
    response
}

/// Admits a request, and passes the [`Principal`] and the complete body to its handler.
pub(crate) async fn authorize(
    State(state): State<Arc<(Option<Guard>, Arc<BodyBudget>)>>,
    mut request: Request,
    next: Next,
) -> Response {
    let (guard, budget) = &*state;
    let route = request.extensions().get::<Arc<MatchedRoute>>();
    let requirement = route.map_or(Requirement::Public, |it| it.operation.requirement);
    let access = match auth::try_access(requirement, || auth::is_proxied(request.headers())) {
        Some(decision) => decision,
        None => Box::pin(auth::access(requirement, auth::is_proxied(request.headers()))).await,
    };
    if guard.is_none() && access.is_ok() {
        request.extensions_mut().insert(Principal::unrestricted());
        return body::buffer_body(budget, request, next).await;
    }
    let is_api = is_api_path(request.uri().path());
    // The body of a refused request is not read, so the connection cannot be used again.
    let closes = request.version() == Version::HTTP_11 && !request.body().is_end_stream();
    let response = match access {
        Ok(()) => Box::pin(admit(guard.as_ref().expect("it is not open"), budget, request, next)).await,
        Err(refusal) => Err(refusal),
    };
    response.unwrap_or_else(|refusal| {
        let (status, title) = match refusal.kind() {
            RefusalKind::Unauthenticated => (401, "Unauthorized"),
            RefusalKind::Forbidden => (403, "FORBIDDEN"),
            RefusalKind::Unavailable => (503, "UNAVAILABLE"),
        };
        (closes.then_some([(CONNECTION, "close")]), error(is_api, status, title, refusal.to_string()))
            .into_response()
    })
}

async fn admit(
    guard: &Guard,
    budget: &BodyBudget,
    mut request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let client = request.extensions().get::<Client>().cloned().expect("each connection has its client");
    let Some(route) = request.extensions().get::<Arc<MatchedRoute>>().cloned() else {
        // Only a fallback can follow, and it needs no principal.
        guard.authenticate(request.headers(), &client).await?;
        return Ok(body::buffer_body(budget, request, next).await);
    };
    let description: String =
        format!("{} {}", request.method(), request.uri()).chars().take(AUDIT_CHARACTERS_MAX).collect();
    let admission = match request.extensions_mut().remove::<BuiltinCaller>() {
        Some(caller) => guard.admit_builtin(&route.operation, &description, caller)?,
        None => guard.admit(&route.operation, &description, request.headers(), &client).await?,
    };
    request.extensions_mut().insert(admission.principal.clone());
    admission
        .serve(body::buffer_body(budget, request, next), |response| Problem::status_of(response).to_string())
        .await
}

/// A panic fails only its request. The panic hook has logged the message.
async fn catch_panic(path: &str, mut response: Pin<&mut impl Future<Output = Response>>) -> Response {
    poll_fn(|context| {
        catch_unwind(AssertUnwindSafe(|| response.as_mut().poll(context))).unwrap_or_else(|_| {
            tracing::error!("HTTP handler panicked");
            thread_local::with(|requests| requests.metrics.http_failures.increment());
            let detail = "The request failed with an internal error; see the broker's log for details";
            Poll::Ready(error(is_api_path(path), 500, "INTERNAL", detail.into()))
        })
    })
    .await
}
