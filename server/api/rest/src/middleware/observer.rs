//! Counts and times requests by route. Only declared routes become labels, so clients cannot create new series.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use tidemill_core::background::locked;
use tidemill_core::histogram::Histogram;
use tidemill_core::metrics::{Counter, Registry};
use tidemill_dispatch::thread_local;

use super::{MatchedRoute, RouteTable};

/// The metrics of the routes that have been requested, by method and label.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observer {
    registry: Registry,
    routes: Arc<Mutex<HashMap<(String, String), RouteMetrics>>>,
}

#[derive(Debug)]
struct RouteMetrics {
    seconds: Arc<Histogram>,
    by_status: HashMap<u16, Counter>,
}

impl Observer {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self { registry: registry.clone(), ..Self::default() }
    }

    fn record(&self, route: Option<&MatchedRoute>, status: u16, duration_ns: u64) {
        let (method, label) =
            route.map_or(("", "other"), |route| (route.operation.method.as_str(), &route.metric_label));
        let labels = [("method", method), ("route", label), ("status", &status.to_string())];
        let mut routes = locked(&self.routes);
        let metrics = routes.entry((method.to_owned(), label.to_owned())).or_insert_with(|| {
            let help = "Time from receiving the headers of an HTTP request to sending the response headers.";
            let seconds = self.registry.histogram("tidemill_http_request_seconds", help, &labels[..2]);
            RouteMetrics { seconds, by_status: HashMap::new() }
        });
        metrics.seconds.record(duration_ns);
        let counter =
            || self.registry.counter("tidemill_http_requests_total", "Completed HTTP requests.", &labels);
        metrics.by_status.entry(status).or_insert_with(counter).increment();
    }
}

/// Attaches the [`MatchedRoute`] to a request, completes its response, and records its metrics. These steps share one
/// layer, because each layer clones all inner layers for every request.
pub(crate) async fn observe(
    State((table, observer)): State<(RouteTable, Observer)>,
    mut request: Request,
    next: Next,
) -> Response {
    let (route, start_ns) = (table.find(&request), thread_local::now_ns());
    if let Some(route) = &route {
        request.extensions_mut().insert(route.clone());
    }
    let uri = request.uri().clone();
    let response = crate::problem::finish(uri.path(), super::catch_panic(request, next).await);
    observer.record(
        route.as_deref(),
        response.status().as_u16(),
        thread_local::now_ns().saturating_sub(start_ns),
    );
    response
}
