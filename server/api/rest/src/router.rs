//! Builds the router and the permission table from the declared routes.

use std::collections::HashMap;
use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use http::{Method, Uri};
use serde_json::{Value, json};
use tidemill_core::metrics::Registry;
use tidemill_dispatch::auth::{Guard, Operation, Principal};
use tidemill_identity::Requirement;

use crate::blocking::Helpers;
use crate::console::Sessions;
use crate::middleware::{self, BodyBudget, Front, MatchedRoute, Observer, OwnNames, RouteTable};
use crate::problem::Problem;
use crate::state::RestState;
use crate::v2::documents::{DownloadBudget, upload_bytes_max};
use crate::{Backends, HttpResponse, RestConfig, Routes, admin, console, mcp, openapi, v2};

/// The routes of the metrics address, which has no authentication.
const SCRAPER_PATHS: [&str; 3] = ["/metrics", "/health", "/health/ready"];

/// The routers of a broker. Each request must have its [`Client`](tidemill_dispatch::auth::Client) as an extension.
pub struct Routers {
    /// All routes.
    pub all: Router,
    /// Only metrics and health.
    pub scrapers: Router,
    /// For the gRPC API, which has no access to the history.
    pub resource_history: tidemill_dispatch::ResourceHistory,
}

/// Builds the routers. `routes` has the broker's own routes.
///
/// # Panics
/// If two routes overlap, or a change has no audit kind.
pub fn routers(config: RestConfig, backends: Backends, mut routes: Routes, registry: &Registry) -> Routers {
    let RestConfig { identity, has_tls, console_hosts, trusted_proxies: proxies, .. } = &config;
    if routes.unavailable.is_some() {
        admin::probes::routes(&mut routes);
    } else {
        v2::routes(&mut routes);
        admin::routes(&mut routes);
        mcp::routes(&mut routes);
    }
    console::routes(&mut routes, identity.is_some(), config.is_clock_controlled);
    let document = openapi::document(&routes.all);
    let mcp_server = config.has_mcp.then(|| mcp::server(&routes.all, &document, registry));
    let openapi = document.to_string().into();
    let of_routes = routes.all.iter().map(|route| describe(&route.operation, Some(&route.summary)));
    let of_rpcs = config.rpcs.iter().map(|rpc| describe(rpc, None));
    let operations =
        json!({"routes": Value::from_iter(of_routes), "rpcs": Value::from_iter(of_rpcs)}).to_string().into();

    let (mut all, mut scrapers, mut table) = (Router::new(), Router::new(), HashMap::<_, Vec<_>>::new());
    for route in routes.all {
        let (operation, metric_label) = (route.operation, route.metric_label);
        operation.assert_audited();
        if SCRAPER_PATHS.contains(&operation.path.as_str()) {
            scrapers = scrapers.route(&operation.path, route.handler.clone());
        }
        all = all.route(&operation.path, route.handler);
        table.entry(operation.path.clone()).or_default().push(Arc::new(MatchedRoute {
            parameters: middleware::Parameters::of(&document, &operation),
            has_variables: middleware::has_variables(&document, &operation),
            operation,
            metric_label,
            metrics: Default::default(),
        }));
    }
    all = match routes.unavailable {
        Some(reason) => all.fallback(move || async move { Problem::new(503, "UNAVAILABLE", reason) }),
        None => all.fallback(not_found),
    };
    all = all.method_not_allowed_fallback(wrong_method);

    // The layer that is added last runs first.
    let upload_bytes =
        upload_bytes_max(backends.documents.as_ref().map_or(0, |documents| documents.document_bytes()));
    let budget = BodyBudget::new(config.memory_bytes, upload_bytes);
    let guard = identity.clone().map(|identity| Guard::new(identity, proxies.clone()));
    all = all.layer(from_fn_with_state(Arc::new((guard, budget)), middleware::authorize));
    if let Some(identity) = identity {
        let sessions = Arc::new(Sessions::new(identity.clone(), config.clock.clone(), *has_tls));
        all = all.layer(from_fn_with_state(sessions, console::resume_session));
    }
    if let Some(issuer) = identity.as_ref().and_then(|identity| identity.issuer()).filter(|_| config.has_mcp)
    {
        let resource = middleware::ProtectedResource { issuer: issuer.into(), has_tls: *has_tls };
        all = all.layer(from_fn_with_state(resource, middleware::publish_metadata));
    }
    let names = if identity.is_none() && !has_tls {
        OwnNames::of_machine(console_hosts)
    } else {
        OwnNames::any(console_hosts)
    };
    let front = Front {
        table: RouteTable(table),
        observer: Observer::new(registry),
        proxies: proxies.clone(),
        names,
    };
    let all = all.layer(from_fn_with_state(Arc::new(front), middleware::observe));
    let only_metrics = async || {
        HttpResponse::error(404, "not found; this address only serves /metrics, /health and /health/ready")
    };
    let scrapers = scrapers.fallback(only_metrics).method_not_allowed_fallback(only_metrics);
    let state = Arc::new(RestState {
        helpers: Helpers::new(config.memory_bytes, config.search_threads),
        downloads: DownloadBudget::new(config.memory_bytes),
        people_checks: Default::default(),
        config,
        backends,
        openapi,
        operations,
    });
    let all: Router = all.with_state(state.clone());
    Routers {
        resource_history: crate::v2::history_deletion::resource_history(state.clone()),
        all: if let Some(server) = mcp_server { mcp::enable(all, server) } else { all },
        scrapers: scrapers.layer(Extension(Principal::unrestricted())).with_state(state),
    }
}

/// One entry of the permission table.
fn describe(operation: &Operation, summary: Option<&str>) -> Value {
    let Operation { method, path, requirement, audit, is_long_lived, is_dry_run } = operation;
    json!({
        "method": method.as_str(), "path": path, "summary": summary,
        "isPublic": *requirement == Requirement::Public,
        "permission": requirement.permission().map(|permission| permission.root().name()),
        "narrowPermission": requirement.permission().filter(|it| it.parent().is_some()).map(|it| it.name()),
        "allowsLimitedRoles": matches!(requirement, Requirement::ById(_)),
        "isAudited": audit.is_some(), "isLongLived": is_long_lived, "isDryRun": is_dry_run,
    })
}

async fn not_found(method: Method, uri: Uri) -> Response {
    if v2::is_api_path(uri.path()) {
        return v2::no_route(&method, &uri).into_response();
    }
    v2::retired_route(&method, &uri)
        .map_or_else(|| admin::not_found().into_response(), Problem::into_response)
}

async fn wrong_method(method: Method) -> Problem {
    Problem::new(405, "Method Not Allowed", format!("Method '{method}' is not supported."))
}
