//! Helpers for the declarations and handlers of this crate's routes.

use std::sync::Arc;

use tidemill_dispatch::auth::declare::*;
use tidemill_rest::{AdminRequest, HttpResult, Reply, Route, Routes};

/// Binds a handler to the part of the broker that it works on.
pub(crate) fn bind<S: Send + Sync, R>(
    state: &Arc<S>,
    handler: fn(&Arc<S>, &AdminRequest) -> HttpResult<R>,
) -> impl Fn(&AdminRequest) -> HttpResult<R> + Send + Sync + use<S, R> {
    let state = Arc::clone(state);
    move |request| handler(&state, request)
}

/// Declares a route that needs `system:change` and is stored in the audit log as `operation`.
pub(crate) fn add_change<'r, R: Reply>(
    routes: &'r mut Routes,
    route: &str,
    operation: OperationType,
    handler: impl Fn(&AdminRequest) -> HttpResult<R> + Send + Sync + 'static,
    summary: &str,
) -> &'r mut Route {
    routes.add_blocking(route, Full(SystemChange), handler, summary).audit(AuditKind::admin(operation))
}
