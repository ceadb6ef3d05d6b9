//! Console logins and the permissions of their users.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::Extension;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{CACHE_CONTROL, HeaderMap, HeaderValue, SET_COOKIE};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidemill_dispatch::auth::Client;
use tidemill_dispatch::topics;
use tidemill_identity::{LoginMethod, Permission, Permissions, Refusal, RefusalKind};

use super::code_login;
use super::session_store::Logout;
use super::sessions::{self, Sessions};
use super::ticket::CookieName;
use crate::extract::Caller;
use crate::extract::body_bytes;
use crate::problem::Problem;

/// Credentials: a name and password, or a token.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", untagged)]
enum Login {
    Password { name: String, password: String },
    Token { token: String },
}

/// The console's user and their permissions.
#[derive(Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct SessionResponse {
    /// `none`, `basic` or `oidc`.
    login: &'static str,
    /// Whether a browser can log in at the provider, by `/console/login`.
    has_provider: bool,
    /// `null` if authentication is disabled or the user is not logged in.
    name: Option<String>,
    /// The IDs and names by which tasks can be offered to the user's groups.
    groups: Vec<String>,
    /// For example `process:read`.
    permissions: Vec<&'static str>,
    /// The permissions that are restricted to specific processes, decisions or tasks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    limited_permissions: Vec<&'static str>,
    /// The topics of a user who lacks the default tenant, and whose commands must therefore name a topic.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    topics: Vec<String>,
    /// Present if the broker is a standby, for which the console has only one page.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_standby: bool,
    /// Present if the engine's clock can be changed, and the user has any permission.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_clock_controlled: bool,
}

pub(super) async fn session(
    Caller(principal): Caller,
    sessions: Option<Extension<Arc<Sessions>>>,
    is_standby: bool,
    is_clock_controlled: bool,
) -> Response {
    let identity = sessions.as_ref().map(|sessions| sessions.identity());
    let (caller, method) =
        (principal.caller(), identity.map_or(LoginMethod::None, |identity| identity.method()));
    let permissions = match (&caller, method) {
        (Some(caller), _) => caller.permissions.permissions(),
        (None, LoginMethod::None) => Permissions::all(),
        (None, _) => Permissions::NONE,
    };
    let is_limited = |it: &Permission| caller.is_some_and(|caller| caller.permissions.ids(*it).is_some());
    let needs_topic =
        !is_standby && caller.is_some_and(|it| !it.may_act_for(tidemill_record::DEFAULT_TENANT));
    let topics = if needs_topic { topics::visible(&principal) } else { Vec::new() };
    let session = SessionResponse {
        login: method.name(),
        has_provider: identity.is_some_and(|identity| identity.code_logins().is_some()),
        name: caller.as_ref().map(|caller| caller.name.clone()),
        groups: caller.iter().flat_map(|it| it.groups.iter().chain(it.group_names.keys())).cloned().collect(),
        permissions: permissions.iter().map(Permission::name).collect(),
        limited_permissions: permissions.iter().filter(is_limited).map(Permission::name).collect(),
        topics: topics.into_iter().map(|topic| topic.name).collect(),
        is_standby,
        is_clock_controlled: is_clock_controlled && permissions != Permissions::NONE,
    };
    ([(CACHE_CONTROL, "no-store")], Json(session)).into_response()
}

/// Parses a JSON body.
pub(super) async fn read<T: DeserializeOwned>(body: Body, expected: &str) -> Result<T, Problem> {
    let body = body_bytes(body).await;
    serde_json::from_slice(&body)
        .map_err(|_| Problem::new(400, "Bad Request", format!("Expected a JSON body of the form {expected}")))
}

/// The problem for a failed login.
pub(crate) fn refused(refusal: &Refusal) -> Problem {
    let (status, title, retry_seconds) = match (refusal, refusal.kind()) {
        (Refusal::TooManyFailedLogins { wait_s }, _) => (429, "Too Many Requests", Some(*wait_s)),
        (_, RefusalKind::Unavailable) => (503, "UNAVAILABLE", None),
        _ => (401, "Unauthorized", None),
    };
    Problem { retry_seconds, ..Problem::new(status, title, refusal.to_string()) }
}

pub(super) async fn log_in(
    Extension(sessions): Extension<Arc<Sessions>>,
    Extension(client): Extension<Client>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let login: Login = read(body, "{\"name\", \"password\"} or {\"token\"}").await?;
    let identity = sessions.identity();
    let verified = match login {
        Login::Password { name, password } => {
            identity.prove_password(&name, &password, client.address).await.map(sessions::Login::Password)
        }
        Login::Token { token } => {
            let token = token.trim().to_owned();
            let header = HeaderValue::from_str(&format!("Bearer {token}"))
                .map_err(|_| Problem::new(401, "Unauthorized", "The token contains invalid characters"))?;
            identity.verify(&client.credentials(Some(&header))).await.map(|_| sessions::Login::Token(token))
        }
    };
    let value = sessions.start(verified.map_err(|refusal| refused(&refusal))?).await;
    let cookie = CookieName::Session.set(&headers, &value, sessions.is_secure(&headers));
    Ok(([(SET_COOKIE, cookie)], StatusCode::NO_CONTENT).into_response())
}

/// For a login at an identity provider, returns the provider's logout URL.
pub(super) async fn log_out(Extension(sessions): Extension<Arc<Sessions>>, headers: HeaderMap) -> Response {
    let cookie = CookieName::Session.set(&headers, "", sessions.is_secure(&headers));
    let (logout, login) = sessions.end(&headers).await;
    let address = match login {
        Some(sessions::Login::Provider(login)) => code_login::end(sessions.identity(), login).await,
        _ => None,
    };
    let response = match (address, logout) {
        (_, Logout::Failed) => {
            let detail = "Partition 1 is unavailable, so the session stays valid until it expires";
            Problem::new(503, "UNAVAILABLE", detail).into_response()
        }
        (Some(address), _) => Json(address).into_response(),
        (None, Logout::Pending) => StatusCode::ACCEPTED.into_response(),
        (None, Logout::Complete) => StatusCode::NO_CONTENT.into_response(),
    };
    ([(SET_COOKIE, cookie)], response).into_response()
}
