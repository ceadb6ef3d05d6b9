//! The HTTP server of the webhook connector. Its clients are not trusted, so connections, sizes and times are bounded.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::EXPECT;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tidemill_core::ContextError;
use tidemill_core::metrics::Gauge;
use tidemill_identity::EndpointTls;
use tidemill_outbound::json_size::{CONTAINER_COUNT_MAX, JsonSize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::address::Address;
use super::body_memory::{BodyMemory, Reservation};
use super::handler::Handler;
use super::request::Received;
use super::response::Refusal;
use crate::ConnectorError::{Invalid, Listen};
use crate::limits::{
    WEBHOOK_BODY_TIMEOUT, WEBHOOK_BUFFERED_BYTES_MAX, WEBHOOK_BUSY_TIMEOUT, WEBHOOK_BYTES_PER_CONTAINER,
    WEBHOOK_CONNECTION_COUNT_MAX, WEBHOOK_CONNECTION_TIME_MAX, WEBHOOK_DISCARDED_BYTES_MAX,
    WEBHOOK_HEADER_BYTES_MAX, WEBHOOK_IDLE_TIMEOUT, WEBHOOK_PARSED_BYTES_MAX, WEBHOOK_PARSED_FACTOR,
};
use crate::{ConnectorError, Context};

/// The pause after an error of `accept`, such as a lack of file descriptors.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The minimal time between two warnings about requests, which senders could otherwise repeat at will.
const WARNING_INTERVAL_NS: u64 = 1_000_000_000;

/// The server, bound to its address.
pub struct Server {
    listener: TcpListener,
    shared: Arc<Shared>,
}

struct Shared {
    handler: Handler,
    tls: Option<Arc<EndpointTls>>,
    bodies: BodyMemory,
    next_warning_ns: AtomicU64,
    connections: Gauge,
}

impl Server {
    /// Binds the address. This must be called inside the runtime.
    pub(crate) fn bind(context: Arc<Context>) -> Result<Self, ConnectorError> {
        let config = &context.config.webhook;
        let tls = config.tls.clone().map(EndpointTls::start).transpose();
        let tls = tls.map_err(|error| {
            Invalid(format!("TLS for webhooks: {error}; see --webhook-tls-cert and --webhook-tls-key"))
        })?;
        let listener = listen(config.address).map_err(|error| {
            let place = format!("cannot listen for webhooks on {}", config.address);
            Listen(ContextError::worded(error, |it| format!("{place}: {it}; see --webhook-addr")))
        })?;
        let connections = context.registry.gauge(
            "tidemill_webhook_connections",
            "Open connections of webhook senders",
            &[],
        );
        let shared = Shared {
            handler: Handler::new(context),
            tls,
            bodies: BodyMemory::new(WEBHOOK_BUFFERED_BYTES_MAX),
            next_warning_ns: AtomicU64::new(0),
            connections,
        };
        Ok(Self { listener, shared: Arc::new(shared) })
    }

    /// The URL of the listening socket.
    pub fn url(&self) -> String {
        let config = &self.shared.handler.context.config.webhook;
        format!("{}://{}", config.scheme(), self.listener.local_addr().unwrap_or(config.address))
    }

    /// Serves until the connectors are stopped and the requests in progress have their responses.
    pub async fn run(self) {
        let Self { listener, shared } = self;
        let mut connections = JoinSet::new();
        loop {
            shared.connections.set(connections.len() as i64);
            tokio::select! {
                () = shared.handler.context.stopped() => break,
                Some(_) = connections.join_next() => {}
                accepted = listener.accept(), if connections.len() < WEBHOOK_CONNECTION_COUNT_MAX => match accepted {
                    Ok((stream, _)) => {
                        let is_busy = connections.len() >= WEBHOOK_CONNECTION_COUNT_MAX / 2;
                        connections.spawn(shared.clone().serve_socket(stream, is_busy));
                    }
                    Err(error) => {
                        shared.warn("", &format!("cannot accept a connection: {error}"));
                        sleep(ACCEPT_RETRY_PAUSE).await;
                    }
                },
            }
        }
        drop(listener);
        while connections.join_next().await.is_some() {}
    }
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket =
        if address.is_ipv4() { tokio::net::TcpSocket::new_v4()? } else { tokio::net::TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(WEBHOOK_CONNECTION_COUNT_MAX as u32)
}

impl Shared {
    async fn serve_socket(self: Arc<Self>, stream: TcpStream, is_busy: bool) {
        // If the socket is already closed, the first read reports it.
        let _ = stream.set_nodelay(true);
        let Some(tls) = &self.tls else { return self.serve_connection(stream, is_busy).await };
        match timeout(WEBHOOK_BUSY_TIMEOUT, tls.http().accept(stream)).await {
            Ok(Ok(stream)) => self.serve_connection(stream, is_busy).await,
            Ok(Err(error)) => tracing::debug!("the TLS handshake with a webhook sender failed: {error}"),
            Err(_) => tracing::debug!("the TLS handshake with a webhook sender timed out"),
        }
    }

    /// While the server is busy, a new connection serves only one request, so idle connections cannot use up the limit.
    async fn serve_connection(
        self: &Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        is_busy: bool,
    ) {
        let shared = self.clone();
        let service = service_fn(move |request| {
            let shared = shared.clone();
            async move { Ok::<_, Infallible>(shared.respond(request).await.map(Full::new)) }
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .keep_alive(!is_busy)
            .header_read_timeout(if is_busy { WEBHOOK_BUSY_TIMEOUT } else { WEBHOOK_IDLE_TIMEOUT })
            .max_buf_size(WEBHOOK_HEADER_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);
        // The limit on the age also ends the connections of clients that do not read their responses.
        tokio::select! {
            _ = connection.as_mut() => return,
            () = self.handler.context.stopped() => {}
            () = sleep(if is_busy { WEBHOOK_IDLE_TIMEOUT } else { WEBHOOK_CONNECTION_TIME_MAX }) => {}
        }
        connection.as_mut().graceful_shutdown();
        let _ = timeout(WEBHOOK_IDLE_TIMEOUT, connection).await;
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Bytes> {
        let path = request.uri().path().to_owned();
        let response = self.receive(request).await.unwrap_or_else(|refusal| {
            match &refusal.cause {
                Some(cause) => self.warn(&path, cause),
                None => {
                    tracing::debug!(path, status = refusal.status.as_u16(), "a webhook request was refused")
                }
            }
            refusal.into_response()
        });
        let (status, registry) = (response.status(), &self.handler.context.registry);
        let help = "Requests to the webhook connector, by the status of the response";
        registry.counter("tidemill_webhook_requests_total", help, &[("status", status.as_str())]).increment();
        response
    }

    async fn receive(&self, request: Request<Incoming>) -> Result<Response<Bytes>, Refusal> {
        let (parts, mut body) = request.into_parts();
        let read = async {
            let address = self.handler.admit(parts.uri.path())?;
            // Requests to unknown addresses must not use the memory for bodies.
            let listing = self.handler.look_up(&address).await?;
            let too_slow = |_| Refusal::new(StatusCode::REQUEST_TIMEOUT, "The body did not arrive in time");
            let content = timeout(WEBHOOK_BODY_TIMEOUT, self.read_body(&address, &mut body))
                .await
                .map_err(too_slow)??;
            Ok::<_, Refusal>((address, listing, content))
        };
        let read = read.await;
        match read {
            Ok((address, listing, (content, _reservation))) => {
                self.handler.handle(&address, &listing, &Received::new(parts, content)).await
            }
            Err(refusal) => {
                // Closing a connection with unread data resets it, and the client would not get the response.
                if !parts.headers.contains_key(EXPECT) {
                    let _ = timeout(WEBHOOK_BUSY_TIMEOUT, discard(&mut body)).await;
                }
                Err(refusal)
            }
        }
    }

    async fn read_body(
        &self,
        address: &Address,
        body: &mut Incoming,
    ) -> Result<(Bytes, Reservation<'_>), Refusal> {
        let limit = self.handler.context.config.webhook.body_bytes;
        let too_large =
            || Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, format!("The body is larger than {limit} bytes"));
        if body.size_hint().lower() > limit as u64 {
            return Err(too_large());
        }
        let (mut content, mut reservation) = (Vec::new(), self.bodies.reserve(address));
        while let Some(frame) = body.frame().await {
            let frame =
                frame.map_err(|error| Refusal::bad_request(format!("Cannot read the body: {error}")))?;
            let Some(data) = frame.data_ref() else { continue };
            if content.len() + data.len() > limit {
                return Err(too_large());
            }
            if !reservation.try_grow(data.len()) {
                return Err(Refusal::overloaded("Too many large requests are in progress"));
            }
            content.extend_from_slice(data);
        }
        let size = JsonSize::of(&content, &[]);
        let count_max = CONTAINER_COUNT_MAX.max(limit / WEBHOOK_BYTES_PER_CONTAINER);
        if size.container_count > count_max {
            let message = format!("The body has more than {count_max} JSON objects and arrays");
            return Err(Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, message));
        }
        let parsed_bytes = (WEBHOOK_PARSED_FACTOR * size.weight_bytes()).min(WEBHOOK_PARSED_BYTES_MAX);
        if parsed_bytes > content.len() && !reservation.try_grow(parsed_bytes - content.len()) {
            return Err(Refusal::overloaded("Too many large requests are in progress"));
        }
        Ok((content.into(), reservation))
    }

    fn warn(&self, path: &str, cause: &str) {
        let now_ns = self.handler.context.clock.monotonic_ns();
        let postpone = |due_ns| (due_ns <= now_ns).then_some(now_ns + WARNING_INTERVAL_NS);
        match self.next_warning_ns.try_update(Ordering::Relaxed, Ordering::Relaxed, postpone) {
            Ok(_) => tracing::warn!(path, "a webhook request failed: {cause}"),
            Err(_) => tracing::debug!(path, "a webhook request failed: {cause}"),
        }
    }
}

async fn discard(body: &mut Incoming) {
    let mut bytes = 0;
    while bytes < WEBHOOK_DISCARDED_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}
