//! Serves the connections of one gateway thread.

use std::time::Duration;

use tidemill_dispatch::auth::Client;
use tidemill_grpc::Services;
use tidemill_identity::tls;
use tokio::net::TcpStream;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::endpoint::{Accepted, Permit};
use crate::http_connection::serve_http;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Becomes true when the gateway shuts down.
pub(crate) type Shutdown = watch::Receiver<bool>;

pub(crate) async fn shutdown_requested(mut shutdown: Shutdown) {
    // An error means that the handle was dropped, which also shuts the gateway down.
    let _ = shutdown.wait_for(|is_down| *is_down).await;
}

/// Runs a task for each connection. After a shutdown, returns when the last task has ended.
pub(crate) async fn serve_connections(
    mut inbox: UnboundedReceiver<Accepted>,
    services: Services,
    shutdown: Shutdown,
) {
    let mut tasks = JoinSet::new();
    while let Some(Accepted { stream, address, permit }) = inbox.recv().await {
        while tasks.try_join_next().is_some() {}
        // If the socket is already closed, the first read reports it.
        let _ = stream.set_nodelay(true);
        let (client, shutdown) = (Client { address, certificate: None }, shutdown.clone());
        match (TcpStream::from_std(stream), permit.endpoint.router.clone()) {
            (Ok(stream), Some(router)) => {
                _ = tasks.spawn_local(serve_http(stream, client, router, permit, shutdown))
            }
            (Ok(stream), None) => {
                _ = tasks.spawn_local(serve_grpc(stream, client, services.clone(), permit, shutdown))
            }
            (Err(error), _) => tracing::warn!(%error, "cannot register a client connection"),
        }
    }
    while tasks.join_next().await.is_some() {}
}

async fn serve_grpc(
    stream: TcpStream,
    mut client: Client,
    services: Services,
    permit: Permit,
    shutdown: Shutdown,
) {
    let shutdown = shutdown_requested(shutdown);
    let Some(tls) = &permit.endpoint.tls else {
        return tidemill_grpc::serve(stream, services, client, shutdown).await;
    };
    if let Some(stream) = handshake(tls.grpc(), stream, &mut client).await {
        tidemill_grpc::serve(stream, services, client, shutdown).await;
    }
}

/// Performs the TLS handshake and records the client's certificate. Returns `None` if it fails or times out.
pub(crate) async fn handshake(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    client: &mut Client,
) -> Option<TlsStream<TcpStream>> {
    let result = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await.ok()?;
    let stream = result
        .inspect_err(|error| tracing::debug!(address = %client.address, "TLS handshake failed: {error}"))
        .ok()?;
    client.certificate = tls::client_name(stream.get_ref().1);
    Some(stream)
}
