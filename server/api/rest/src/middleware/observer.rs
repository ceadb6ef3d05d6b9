//! Counts and times requests by route. Only declared routes become labels, so clients cannot create new series.

use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use tidemill_core::histogram::Histogram;
use tidemill_core::metrics::{Counter, Registry};

use super::MatchedRoute;

#[derive(Debug)]
pub(crate) struct Observer {
    registry: Registry,
    /// For requests that match no route.
    other: RouteMetrics,
}

/// The series of one route, which its first requests register.
#[derive(Debug, Default)]
pub(crate) struct RouteMetrics {
    seconds: OnceLock<Arc<Histogram>>,
    by_status: RwLock<Vec<(u16, Counter)>>,
}

impl Observer {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self { registry: registry.clone(), other: RouteMetrics::default() }
    }

    pub(super) fn record(&self, route: Option<&MatchedRoute>, status: u16, duration_ns: u64) {
        let (method, label, metrics) = route.map_or(("", "other", &self.other), |route| {
            (route.operation.method.as_str(), &route.metric_label, &route.metrics)
        });
        let help = "Time from receiving the headers of an HTTP request to sending the response headers.";
        let register = || {
            self.registry.histogram(
                "tidemill_http_request_seconds",
                help,
                &[("method", method), ("route", label)],
            )
        };
        metrics.seconds.get_or_init(register).record(duration_ns);
        if let Some((_, counter)) =
            metrics.by_status.read().unwrap_or_else(PoisonError::into_inner).iter().find(|it| it.0 == status)
        {
            return counter.increment();
        }
        let labels = [("method", method), ("route", label), ("status", &status.to_string())];
        let counter =
            self.registry.counter("tidemill_http_requests_total", "Completed HTTP requests.", &labels);
        counter.increment();
        metrics.by_status.write().unwrap_or_else(PoisonError::into_inner).push((status, counter));
    }
}
