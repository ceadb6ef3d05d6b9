//! Connections of HTTP clients.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidemill_dispatch::auth::Client;
use tidemill_identity::EndpointTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;

use crate::connection::{ConnectionLimit, Shutdown, accept, handshake, shutdown_requested};
use crate::idle::{Activity, IdleConnections};

/// How long a connection may be idle, including the time for the headers of the next request. A proxy that sends a
/// request on a connection that is just being closed reports 502, so this exceeds the idle timeouts of common proxies:
/// 60 s for nginx and AWS load balancers, 90 s for Traefik, 600 s for Google Cloud load balancers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// How long a connection that has to close may stay without a request, for example with incomplete headers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a client may leave a response unread before its connection is closed.
const UNREAD_TIME_MAX: Duration = Duration::from_secs(60);

/// The HTTP service of one address.
pub(crate) struct HttpService {
    pub(crate) router: Router,
    pub(crate) limit: ConnectionLimit,
    pub(crate) tls: Option<Arc<EndpointTls>>,
}

/// Serves until the gateway has shut down and all connections are closed.
pub(crate) async fn serve_http(
    listener: TcpListener,
    HttpService { router, limit, tls }: HttpService,
    shutdown: Shutdown,
) {
    let idle = Rc::new(IdleConnections::default());
    accept(listener, limit.clone(), shutdown.clone(), |stream, mut client| {
        let (router, shutdown, acceptor) =
            (router.clone(), shutdown.clone(), tls.as_ref().map(|tls| tls.http()));
        if limit.is_nearly_reached() {
            idle.close_longest();
        }
        let activity = Rc::new(Activity::new(idle.clone()));
        tidemill_core::platform::limit_unread_time(&stream, UNREAD_TIME_MAX);
        async move {
            let service = |client| ClientService { router, client, activity: activity.clone() };
            let Some(acceptor) = acceptor else {
                return serve_connection(stream, service(client), &activity, shutdown).await;
            };
            if let Some(stream) = handshake(acceptor, stream, &mut client).await {
                serve_connection(stream, service(client), &activity, shutdown).await;
            }
        }
    })
    .await;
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

    /// Simulated seconds until the server closes a connection on which the client has sent `bytes`.
    async fn seconds_until_closed(bytes: &[u8], is_evicted: bool) -> u64 {
        let (mut client, server) = duplex(1024);
        client.write_all(bytes).await.unwrap();
        let (idle, (_running, shutdown)) = (Rc::new(IdleConnections::default()), watch::channel(false));
        let (activity, start) = (Activity::new(idle.clone()), Instant::now());
        let service = service_fn(|_| std::future::ready(Ok(Response::default())));
        let evict = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if is_evicted {
                idle.close_longest();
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
