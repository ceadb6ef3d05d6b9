//! Connections of HTTP clients.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidemill_dispatch::auth::Client;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::connection::{Shutdown, handshake, shutdown_requested};
use crate::endpoint::Permit;
use crate::idle::Activity;

/// How long a connection may be idle, including the time for the headers of the next request. A proxy that sends a
/// request on a connection that is just being closed reports 502, so this exceeds the idle timeouts of common proxies:
/// 60 s for nginx and AWS load balancers, 90 s for Traefik, 600 s for Google Cloud load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// How long a connection that has to close may stay without a request, for example with incomplete headers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a client may leave a response unread before its connection is closed.
const UNREAD_TIME_MAX: Duration = Duration::from_secs(60);

/// Serves one connection.
pub(crate) async fn serve_http(
    stream: TcpStream,
    mut client: Client,
    router: Router,
    permit: Permit,
    shutdown: Shutdown,
) {
    let activity = Rc::new(Activity::new(permit.connections().idle.clone()));
    tidemill_core::platform::limit_unread_time(&stream, UNREAD_TIME_MAX);
    let service = |client| ClientService { router, client, activity: activity.clone() };
    let Some(tls) = &permit.endpoint.tls else {
        return serve_connection(stream, service(client), &activity, shutdown).await;
    };
    if let Some(stream) = handshake(tls.http(), stream, &mut client).await {
        serve_connection(stream, service(client), &activity, shutdown).await;
    }
}

/// The service for one connection.
struct ClientService {
    router: Router,
    client: Client,
    activity: Rc<Activity>,
}

impl Service<Request<Incoming>> for ClientService {
    type Response = Response;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response, Infallible>>>>;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        request.extensions_mut().insert(self.client.clone());
        let activity = self.activity.clone();
        activity.begin_request();
        let response = tower_service::Service::call(&mut self.router.clone(), request);
        Box::pin(async move {
            let response = response.await;
            activity.end_request();
            response
        })
    }
}

async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    service: impl Service<Request<Incoming>, Response = Response, Error = Infallible>,
    activity: &Activity,
    shutdown: Shutdown,
) {
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    tokio::select! {
        _ = connection.as_mut() => return,
        () = shutdown_requested(shutdown) => {}
        () = activity.evicted() => {}
    }
    connection.as_mut().graceful_shutdown();
    while tokio::time::timeout(CLOSE_TIMEOUT, connection.as_mut()).await.is_err() && !activity.is_idle() {}
}

#[cfg(test)]
mod tests {
    use hyper::service::service_fn;
    use tokio::io::{AsyncWriteExt, duplex};
    use tokio::sync::watch;
    use tokio::time::Instant;

    use super::*;
    use crate::idle::IdleConnections;

    /// Simulated seconds until the server closes a connection on which the client has sent `bytes`.
    async fn seconds_until_closed(bytes: &[u8], is_evicted: bool) -> u64 {
        let (mut client, server) = duplex(1024);
        client.write_all(bytes).await.unwrap();
        let (idle, (_running, shutdown)) =
            (std::sync::Arc::new(IdleConnections::default()), watch::channel(false));
        let (activity, start) = (Activity::new(idle.clone()), Instant::now());
        let service = service_fn(|_| std::future::ready(Ok(Response::default())));
        let evict = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if is_evicted {
                IdleConnections::close_longest([&*idle].into_iter());
            }
        };
        tokio::join!(serve_connection(server, service, &activity, shutdown), evict);
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_outlasts_those_of_proxies() {
        let seconds = seconds_until_closed(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n", false).await;
        assert!((601..700).contains(&seconds), "{seconds} s");
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_headers_do_not_delay_an_eviction_for_long() {
        assert!(seconds_until_closed(b"GET / HTTP/1.1\r\nho", true).await <= 61);
    }
}
