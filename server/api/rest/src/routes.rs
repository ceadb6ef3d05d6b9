//! Declares routes. A declaration has the method, path, permission, audit kind and handler.

use std::pin::Pin;
use std::sync::Arc;

use axum::extract::{RawPathParams, Request, State};
use axum::handler::Handler;
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use bytes::Bytes;
use http::Method;
use tidemill_dispatch::Reason;
use tidemill_dispatch::auth::Operation;
use tidemill_identity::Requirement;
use tidemill_identity::audit::AuditKind;
use utoipa::ToSchema;

use crate::blocking::Work;
use crate::extract::{Caller, body_bytes};
use crate::openapi::{Describe, DescribedHandler, Description};
use crate::state::{AppState, RestState};
use crate::{HttpResponse, HttpResult, QueryParams, Reply, visibility};

type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// Any handler. With one type for all routes, axum's services are compiled only once.
#[derive(Clone)]
struct ErasedHandler(Arc<dyn Fn(Request, Arc<RestState>) -> ResponseFuture + Send + Sync>);

impl Handler<(), Arc<RestState>> for ErasedHandler {
    type Future = ResponseFuture;

    fn call(self, request: Request, state: Arc<RestState>) -> ResponseFuture {
        (self.0)(request, state)
    }
}

/// A declared route.
pub struct Route {
    pub(crate) operation: Operation,
    pub(crate) summary: String,
    /// The value of the label `route` in metrics.
    pub(crate) metric_label: String,
    /// `None` if the route is not in the OpenAPI document.
    pub(crate) description: Option<Description>,
    pub(crate) handler: MethodRouter<Arc<RestState>>,
}

impl Route {
    /// Stores the route's requests in the audit log.
    pub fn audit(&mut self, kind: AuditKind) -> &mut Self {
        self.operation.audit = Some(kind);
        self
    }

    /// Checks the caller's credentials again while a request runs.
    pub(crate) fn long_lived(&mut self) -> &mut Self {
        self.operation.is_long_lived = true;
        self
    }

    /// Declares that the route changes nothing, although it needs the permission to.
    pub fn dry_run(&mut self) -> &mut Self {
        self.operation.is_dry_run = true;
        self
    }

    /// Replaces the label in metrics, which by default is the path with `{key}` for a key.
    pub(crate) fn metric_label(&mut self, label: impl Into<String>) -> &mut Self {
        self.metric_label = label.into();
        self
    }

    /// Documents the JSON response, if the handler's signature does not show it.
    pub fn returns<T: ToSchema>(&mut self) -> &mut Self {
        self.description().json_response::<T>(200);
        self
    }

    /// Documents the JSON request, if the handler's signature does not show it.
    pub fn accepts<T: ToSchema>(&mut self) -> &mut Self {
        <crate::json_body::Body<T> as Describe>::describe(self.description());
        self
    }

    /// Documents query parameters.
    pub fn query(&mut self, names: &[&str]) -> &mut Self {
        names.iter().for_each(|name| self.description().query(name));
        self
    }

    /// The route's entry in the OpenAPI document, for additions that its handler's signature does not show.
    pub(crate) fn description(&mut self) -> &mut Description {
        self.description.as_mut().expect("the route is documented")
    }
}

/// A list of routes.
#[derive(Default)]
pub struct Routes {
    pub(crate) all: Vec<Route>,
    /// The OpenAPI tag of the routes that are declared next.
    pub tag: &'static str,
    /// The reason why the broker serves no clients.
    pub(crate) unavailable: Option<&'static str>,
}

/// The request of a blocking route.
#[derive(Clone, Debug, Default)]
pub struct AdminRequest {
    /// The path parameter, decoded; empty if the route has none.
    pub parameter: String,
    /// The query string.
    pub query: QueryParams,
    /// The body.
    pub body: Bytes,
}

impl AdminRequest {
    /// Parses the body, which must be a JSON object. Serde would also read a struct from an array.
    ///
    /// # Errors
    /// Status 400 if it is not one, or does not match `T`.
    pub fn json<T: serde::de::DeserializeOwned>(&self) -> HttpResult<T> {
        let parsed = match self.body.trim_ascii_start().first() {
            Some(b'[') => Err(serde::de::Error::custom("expected an object")),
            _ => serde_json::from_slice(&self.body),
        };
        parsed.map_err(|error| {
            HttpResponse::error(400, format_args!("the request body is invalid: {error}"))
                .because(Reason::MalformedRequest)
        })
    }
}

impl Routes {
    /// A list for a broker without partitions. Only health, metrics and the console are added to it, and all other
    /// requests get the status 503 with this reason.
    pub fn without_clients(reason: &'static str) -> Self {
        Self { unavailable: Some(reason), ..Self::default() }
    }

    /// Declares a route. `route` is a method and a path, as in `GET /v2/topology`. The handler's signature
    /// determines the request and response in the OpenAPI document.
    pub(crate) fn add<H, T: 'static, A>(
        &mut self,
        route: &str,
        requirement: Requirement,
        handler: H,
        summary: &str,
    ) -> &mut Route
    where
        H: Handler<T, Arc<RestState>, Future = ResponseFuture> + DescribedHandler<A>,
    {
        let description = Some(H::description(self.tag));
        let route = self.add_undocumented(route, requirement, handler, summary);
        route.description = description;
        route
    }

    /// Declares a page, an alias or an unimplemented route, which the OpenAPI document omits.
    pub(crate) fn add_undocumented<T>(
        &mut self,
        route: &str,
        requirement: Requirement,
        handler: impl Handler<T, Arc<RestState>, Future = ResponseFuture>,
        summary: &str,
    ) -> &mut Route {
        let handler = ErasedHandler(Arc::new(move |request, state| handler.clone().call(request, state)));
        self.push(route, requirement, handler, summary)
    }

    fn push(
        &mut self,
        route: &str,
        requirement: Requirement,
        handler: ErasedHandler,
        summary: &str,
    ) -> &mut Route {
        let (method, path) = route.split_once(' ').expect("a route is a method and a path");
        let method: Method = method.parse().expect("the method is valid");
        let segments =
            path.split('/').map(|segment| if segment.ends_with("Key}") { "{key}" } else { segment });
        self.all.push(Route {
            handler: on(
                MethodFilter::try_from(method.clone()).expect("the method is a standard one"),
                handler,
            ),
            operation: Operation::new(method, path, requirement),
            summary: summary.to_owned(),
            metric_label: segments.collect::<Vec<_>>().join("/"),
            description: None,
        });
        self.all.last_mut().expect("it was just added")
    }

    /// Declares a route whose handler runs on a helper thread. `route` is a method and a path, as in `GET /cluster`. The
    /// JSON of a `GET` loses its entries about other tenants' partitions.
    pub fn add_blocking<R: Reply>(
        &mut self,
        route: &str,
        requirement: Requirement,
        handler: impl Fn(&AdminRequest) -> HttpResult<R> + Send + Sync + 'static,
        summary: &str,
    ) -> &mut Route {
        let handler = Arc::new(move |request: &AdminRequest| handler(request).map(R::into_http));
        let route = self.add_shared_blocking(route, requirement, handler, summary);
        R::describe(route);
        route
    }

    /// This is not generic, so that axum's and Tokio's code is compiled once for all blocking routes.
    fn add_shared_blocking(
        &mut self,
        route: &str,
        requirement: Requirement,
        handler: Arc<dyn Fn(&AdminRequest) -> HttpResult + Send + Sync>,
        summary: &str,
    ) -> &mut Route {
        let is_read = route.starts_with("GET ");
        let serve = move |State(state): AppState, Caller(principal), path: RawPathParams, query, body| async move {
            let body = body_bytes(body).await;
            let parameter = path.iter().next().map_or("", |(_, value)| value).to_owned();
            let mut response = state
                .helpers
                .run(Work::Admin, move || handler(&AdminRequest { parameter, query, body }))
                .await??;
            if is_read {
                response.body = visibility::filter_partition_lists(&principal, response.body);
            }
            HttpResult::Ok(response)
        };
        let description = Some(Description::new(self.tag, None));
        let route = self.add_undocumented(route, requirement, serve, summary);
        route.description = description;
        route
    }
}
