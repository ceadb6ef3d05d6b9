//! Requests that a trusted reverse proxy has forwarded.

use axum::body::Body;
use http::Request;
use tidemill_dispatch::auth::Client;
use tidemill_dispatch::auth::TrustedProxies;

/// The `Host` header that the client has sent to the proxy.
#[derive(Clone)]
pub(super) struct OriginalHost(pub(super) String);

/// Replaces the proxy's address with that of its client, and records the original host.
pub(super) fn resolve_proxy(proxies: &TrustedProxies, request: &mut Request<Body>) {
    let peer = request.extensions_mut().remove::<Client>().expect("each connection has its client");
    if let Some(host) = proxies.original_host(peer.address, request.headers()).map(str::to_owned) {
        request.extensions_mut().insert(OriginalHost(host));
    }
    let client = peer.original(proxies, request.headers());
    request.extensions_mut().insert(client);
}
