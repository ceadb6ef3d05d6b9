//! The web console: its files, and the sessions of its users.

mod code_login;
mod login;
mod session_store;
mod sessions;
mod ticket;

use axum::body::Body;
use axum::response::{IntoResponse, Redirect, Response};
use http::Uri;
use http::header::{ACCEPT_ENCODING, HeaderMap, HeaderName, IF_NONE_MATCH};
use tidemill_dispatch::auth::declare::*;

use crate::{HttpResponse, Routes, admin};
pub(crate) use login::refused;
pub(crate) use sessions::{Sessions, resume_session};

/// The files are the same for everybody. The data in the console comes from the other routes.
pub(crate) fn routes(routes: &mut Routes, has_auth: bool, is_clock_controlled: bool) {
    let is_standby = routes.unavailable.is_some();
    routes.add_undocumented("GET /", Public, file, "Open the console");
    routes.add_undocumented("GET /console/{name}", Public, file, "Get a static file of the console");
    routes.tag = "Console";
    routes
        .add(
            "GET /console/session",
            Public,
            move |caller, sessions| login::session(caller, sessions, is_standby, is_clock_controlled),
            "Get the current console session",
        )
        .returns::<login::SessionResponse>();
    for path in ["operate", "operate/processes", "operate/processes/{key}", "tasklist", "tasklist/{key}"] {
        routes.add_undocumented(
            &format!("GET /{path}"),
            Public,
            redirect,
            "Open the corresponding page of the console",
        );
    }
    if has_auth {
        routes.add_undocumented("POST /console/session", Public, login::log_in, "Log in");
        routes.add_undocumented("POST /console/logout", Public, login::log_out, "Log out");
        routes.add_undocumented(
            "POST /console/login",
            Public,
            code_login::start,
            "Start a login with the identity provider",
        );
        routes.add_undocumented(
            "GET /console/callback",
            Public,
            code_login::callback,
            "Complete a login with the identity provider",
        );
    }
}

/// Camunda Modeler links to Operate and Tasklist. The location is relative, because a proxy may have removed a prefix.
async fn redirect(uri: Uri) -> Response {
    let segments: Vec<&str> = uri.path().split('/').skip(1).collect();
    let page = if segments[0] == "tasklist" { "tasks" } else { "instances" };
    let key = segments
        .last()
        .and_then(|key| key.parse::<u64>().ok())
        .map(|key| format!("/{key}"))
        .unwrap_or_default();
    Redirect::temporary(&format!("./{}#/{page}{key}", "../".repeat(segments.len() - 1))).into_response()
}

async fn file(uri: Uri, headers: HeaderMap) -> Result<Response, HttpResponse> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("");
    let request = tidemill_console::Request {
        path: uri.path(),
        accept_encoding: text(ACCEPT_ENCODING),
        if_none_match: text(IF_NONE_MATCH),
    };
    let file = tidemill_console::answer(&request).ok_or_else(admin::not_found)?;
    let response = file
        .headers
        .into_iter()
        .fold(Response::builder(), |response, (name, value)| response.header(name, value));
    Ok(response.status(file.status).body(Body::from(file.body)).expect("the console's headers are valid"))
}
