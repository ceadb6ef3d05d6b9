//! The route of the MCP server. Its tools send requests to the other routes, which check the caller's permissions.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use tidemill_core::metrics::Registry;
use tidemill_dispatch::auth::declare::*;
use tidemill_mcp::McpServer;

use crate::extract::body_bytes;
use crate::{HttpResponse, Route, Routes};

/// The server, and the router that its tools call.
struct Mcp {
    server: McpServer,
    api: Router,
}

/// The path of the route.
pub(crate) const PATH: &str = "/mcp/cluster";

pub(crate) fn routes(routes: &mut Routes) {
    routes
        .add_undocumented("POST /mcp/cluster", Authenticated, serve, "Send a message to the MCP server")
        .long_lived();
}

/// Derives the server's tools from the declared routes.
pub(crate) fn server(routes: &[Route], document: &serde_json::Value, registry: &Registry) -> McpServer {
    let operations: Vec<_> = routes.iter().map(|route| &route.operation).collect();
    McpServer::new(&operations, document, registry)
}

/// Enables the route. The router is passed as an extension, because in its own state it would form a reference cycle.
pub(crate) fn enable(api: Router, server: McpServer) -> Router {
    api.clone().layer(Extension(Arc::new(Mcp { server, api })))
}

async fn serve(request: Request) -> Response {
    let (mut head, body) = request.into_parts();
    let Some(mcp) = head.extensions.remove::<Arc<Mcp>>() else {
        return HttpResponse::error(404, "The MCP server is disabled; start the broker with --mcp")
            .because(tidemill_dispatch::Reason::FeatureDisabled)
            .into_response();
    };
    let request = Request::from_parts(head, body_bytes(body).await);
    mcp.server.serve(mcp.api.clone(), request).await
}
