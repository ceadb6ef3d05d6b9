//! Helpers for the declarations and handlers of this crate's routes.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

/// Binds a handler to the part of the broker that it works on.
pub(crate) fn bind<S: Send + Sync>(
    state: &Arc<S>,
    handler: fn(&Arc<S>, &AdminRequest) -> HttpResult,
) -> impl Fn(&AdminRequest) -> HttpResult + Send + Sync + use<S> {
    let state = Arc::clone(state);
    move |request| handler(&state, request)
}

/// Declares a route that needs `system:change` and is stored in the audit log as `operation`.
pub(crate) fn add_change(
    routes: &mut Routes,
    route: &str,
    operation: OperationType,
    handler: impl Fn(&AdminRequest) -> HttpResult + Send + Sync + 'static,
    summary: &str,
) {
    routes.add_blocking(route, Full(SystemChange), handler, summary).audit(AuditKind::admin(operation));
}

/// Parses the JSON body of a request.
pub(crate) fn body<T: DeserializeOwned>(request: &AdminRequest) -> Result<T, HttpResponse> {
    serde_json::from_slice(&request.body).map_err(|error| HttpResponse::error(400, error))
}
