//! Tells MCP clients where to get a token (RFC 9728).

use std::sync::Arc;

use axum::Json;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, HOST, WWW_AUTHENTICATE};
use http::uri::{Authority, PathAndQuery};
use http::{HeaderValue, Method, StatusCode};
use serde_json::json;

use super::forwarded::OriginalHost;

const RESOURCE_PATH: &str = "/mcp/cluster";
const METADATA_PATH: &str = "/.well-known/oauth-protected-resource/mcp/cluster";

/// The MCP server of a broker that accepts tokens.
#[derive(Clone)]
pub(crate) struct ProtectedResource {
    pub(crate) issuer: Arc<str>,
    pub(crate) has_tls: bool,
}

/// The broker's URL as the client has used it. A client that forges these headers misleads only itself.
fn base_url(request: &Request, has_tls: bool) -> Option<String> {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let host = request
        .extensions()
        .get::<OriginalHost>()
        .map(|host| host.0.as_str())
        .or_else(|| header(HOST.as_str()));
    let host: Authority =
        host.map_or_else(|| request.uri().authority().cloned(), |host| host.parse().ok())?;
    let prefix = header("x-forwarded-prefix").filter(|it| it.starts_with('/') && !it.contains(['"', '\\']));
    let prefix = prefix.and_then(|it| it.parse::<PathAndQuery>().ok());
    let scheme = if has_tls || header("x-forwarded-proto") == Some("https") { "https" } else { "http" };
    Some(format!("{scheme}://{host}{}", prefix.as_ref().map_or("", |it| it.path().trim_end_matches('/'))))
}

/// Serves the metadata without authentication, and refers to it when the MCP server refuses a request.
pub(crate) async fn publish_metadata(
    State(resource): State<ProtectedResource>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let Some(base) = [RESOURCE_PATH, METADATA_PATH]
        .contains(&path)
        .then(|| base_url(&request, resource.has_tls))
        .flatten()
    else {
        return next.run(request).await;
    };
    if path == METADATA_PATH && request.method() == Method::GET {
        let metadata = json!({
            "resource": format!("{base}{RESOURCE_PATH}"),
            "resource_name": "Tidemill",
            "authorization_servers": [&*resource.issuer],
            "bearer_methods_supported": ["header"],
        });
        return ([(CACHE_CONTROL, "no-store")], Json(metadata)).into_response();
    }
    let mut response = next.run(request).await;
    if response.status() == StatusCode::UNAUTHORIZED
        && let Ok(challenge) =
            HeaderValue::try_from(format!("Bearer resource_metadata=\"{base}{METADATA_PATH}\""))
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
    }
    response
}
