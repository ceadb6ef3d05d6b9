//! Routes for operators, monitors and tests, outside Camunda's API. The broker adds its own, such as `/cluster`.

mod idle;
pub(crate) mod masking;
pub(crate) mod probes;
pub(crate) mod purge;
pub(crate) mod records;
mod state;
mod topics;
mod webhooks;

use axum::Json;
use axum::extract::State;
use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use serde_json::Value;
use tidemill_dispatch::auth::declare::*;
use tidemill_identity::audit;

use crate::extract::Caller;
use crate::openapi::JSON;
use crate::state::AppState;
use crate::{HttpResponse, Routes, visibility};

pub(crate) fn routes(routes: &mut Routes) {
    probes::routes(routes);
    routes.tag = "Management";
    idle::routes(routes);
    purge::routes(routes);
    records::routes(routes);
    state::routes(routes);
    topics::routes(routes);
    webhooks::routes(routes);
    routes.add("GET /audit", Full(SystemRead), recent_changes, "List recent changes on this broker");
    let operations =
        async |State(state): AppState| ([(CONTENT_TYPE, JSON)], state.operations.clone()).into_response();
    routes
        .add("GET /operations", Authenticated, operations, "List all routes and RPCs with their permissions")
        .returns::<Value>();
}

pub(crate) fn not_found() -> HttpResponse {
    HttpResponse::error(404, "not found; see /health, /metrics, /records and /query/...")
        .because(tidemill_dispatch::Reason::UnknownRoute)
}

tidemill_core::responses! {
    #![serde(rename_all = "camelCase")]
    /// Changes are recorded only if authentication is enabled.
    RecentChanges { is_recorded: bool, changes: Vec<Value> }
}

async fn recent_changes(Caller(principal): Caller) -> Json<RecentChanges> {
    let (tenants, processes) = (visibility::tenants(&principal), principal.readable_processes());
    let changes = audit::recent(|tenant, process| {
        tenants.as_ref().is_none_or(|tenants| tenants.iter().any(|own| own == tenant))
            && processes.as_ref().is_none_or(|ids| ids.contains(process))
    });
    Json(RecentChanges { is_recorded: principal.is_auth_enabled(), changes })
}
