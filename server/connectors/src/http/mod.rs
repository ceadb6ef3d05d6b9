//! The HTTP/1.1 client of connectors.
//!
//! It checks each address against the allowed destinations immediately before it connects to it, so the check also covers
//! redirects and names whose addresses change. It keeps the server's spelling of header names, because FEEL is case-sensitive.

mod budget;
mod connect;
mod pool;
mod private_key;
mod redirect;
mod spelling;
mod tls;

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::{Body, Incoming};
use hyper::ext::ReasonPhrase;
use rustls::ClientConfig;
use tidemill_core::time::Clock;
use tokio::time::timeout;
use url::{Position, Url};

use crate::destinations::{Destination, Destinations};
use crate::limits::{
    DESTINATION_LARGE_BODY_COUNT_MAX, HTTP_CALL_TIME_MAX, HTTP_TIMEOUT_DEFAULT, LARGE_BODY_COUNT_MAX,
    REDIRECT_COUNT_MAX, SMALL_BODY_BYTES_MAX,
};
pub(crate) use budget::BodyBudget;
use budget::BodyPermit;
use connect::{Connection, Dialer};
use pool::Pool;
pub use tls::ClientTls;
pub(crate) use tls::{TlsCache, TlsInput};

/// The options of one request.
#[derive(Clone, Debug)]
pub struct RequestOptions {
    /// The timeout for name resolution, the connection and the TLS handshake together.
    pub connect_timeout: Duration,
    /// The timeout for the response headers, and for each part of the body.
    pub read_timeout: Duration,
    /// Whether redirects are followed.
    pub follows_redirects: bool,
    /// The size limit of the response body.
    pub body_bytes_max: usize,
    /// Certificates that replace the defaults.
    pub tls: Option<ClientTls>,
}

impl Default for RequestOptions {
    fn default() -> Self {
        Self {
            connect_timeout: HTTP_TIMEOUT_DEFAULT,
            read_timeout: HTTP_TIMEOUT_DEFAULT,
            follows_redirects: false,
            body_bytes_max: SMALL_BODY_BYTES_MAX,
            tls: None,
        }
    }
}

/// A response with any status.
#[derive(Debug)]
pub struct HttpResponse {
    /// The status.
    pub status: StatusCode,
    /// The reason phrase.
    pub reason: String,
    /// The headers.
    pub headers: HeaderMap,
    /// The header names as the server wrote them.
    pub header_names: Vec<String>,
    /// The complete body.
    pub body: Bytes,
    /// Counts a large body for as long as this value exists.
    permit: Option<BodyPermit>,
    /// The server that responded.
    destination: Destination,
}

/// The reason why a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpErrorKind {
    /// The operator has not allowed the destination.
    NotAllowed,
    /// The connection timed out, was refused or broke.
    Connection,
    /// The TLS handshake failed.
    Tls,
    /// The URL or the response is not valid HTTP.
    Protocol,
    /// The response exceeds the size limit.
    TooLarge,
}

/// A request without a response.
#[derive(Clone, Debug)]
pub struct HttpError {
    /// The category.
    pub kind: HttpErrorKind,
    /// The explanation. It contains the host and port, but no other part of the URL.
    pub message: String,
}

impl HttpError {
    fn new(kind: HttpErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    fn timed_out(what: &str, destination: &Destination, time: Duration) -> Self {
        Self::new(
            HttpErrorKind::Connection,
            format!("{what} {destination} timed out after {} s", time.as_secs_f64()),
        )
    }

    fn of_hyper(error: &hyper::Error, destination: &Destination) -> Self {
        let causes = std::iter::successors(Some(error as &(dyn Error + 'static)), |&error| error.source());
        let cause = causes.last().unwrap_or(error);
        // With TLS 1.3, a server rejects a client certificate only after the client has finished the handshake.
        let inner = cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref);
        let kind = if inner.is_some_and(|inner| inner.is::<rustls::Error>()) {
            HttpErrorKind::Tls
        } else if error.is_parse() || error.is_user() {
            HttpErrorKind::Protocol
        } else {
            HttpErrorKind::Connection
        };
        Self::new(kind, format!("the request to {destination} failed: {cause}"))
    }
}

impl std::fmt::Display for HttpError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.message)
    }
}

/// A request that can be sent more than once.
struct Outgoing {
    method: Method,
    url: Url,
    headers: HeaderMap,
    body: Bytes,
    tls: Option<ClientTls>,
}

impl Outgoing {
    fn for_connection(&self, connection: &Connection) -> Result<Request<Full<Bytes>>, HttpError> {
        let invalid = || {
            HttpError::new(HttpErrorKind::Protocol, "the URL contains an invalid character or is too long")
        };
        let authority = &self.url[Position::BeforeHost..Position::AfterPort];
        let path = &self.url[Position::BeforePath..Position::AfterQuery];
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        let target =
            if connection.is_to_proxy { format!("http://{authority}{path}") } else { path.to_owned() };
        *request.uri_mut() = target.parse().map_err(|_| invalid())?;
        let headers = request.headers_mut();
        headers.insert(HOST, authority.parse().map_err(|_| invalid())?);
        headers.insert(USER_AGENT, HeaderValue::from_static(concat!("Tidemill/", env!("CARGO_PKG_VERSION"))));
        // Some servers refuse these methods without a length, which hyper omits for an empty body.
        if self.body.is_empty() && [Method::POST, Method::PUT, Method::PATCH].contains(&self.method) {
            headers.insert(http::header::CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        headers.extend(self.headers.clone());
        if let Some(credentials) = &connection.proxy_authorization {
            headers.insert(PROXY_AUTHORIZATION, credentials.clone());
        }
        Ok(request)
    }
}

/// The client, with its pool of idle connections.
pub struct HttpClient {
    dialer: Dialer,
    pool: Pool,
    large_bodies: BodyBudget,
}

impl HttpClient {
    /// A client that connects only to these destinations, and respects the proxy environment variables. It keeps at most
    /// `concurrency` idle connections.
    pub fn new(destinations: Destinations, concurrency: usize, clock: Clock) -> Self {
        Self::with_dialer(
            Dialer::restricted(destinations),
            Pool::new(concurrency, clock),
            DESTINATION_LARGE_BODY_COUNT_MAX,
        )
    }

    /// A client for the broker's address, which needs neither a rule nor a proxy.
    pub(crate) fn for_broker(tls: ClientConfig, clock: Clock) -> Self {
        Self::with_dialer(Dialer::direct(tls), Pool::new(usize::MAX, clock), LARGE_BODY_COUNT_MAX)
    }

    fn with_dialer(dialer: Dialer, pool: Pool, large_body_share: usize) -> Self {
        Self { dialer, pool, large_bodies: BodyBudget::new(large_body_share) }
    }

    /// Waits until the body of a response may grow beyond [`SMALL_BODY_BYTES_MAX`].
    pub(crate) async fn count_as_large(&self, response: &mut HttpResponse) {
        if response.permit.is_none() {
            response.permit = Some(self.large_bodies.acquire(&response.destination).await);
        }
    }

    /// Sends a request with an absolute URI, and reads the complete response.
    ///
    /// # Errors
    /// There is no response. An error status is not an error.
    pub async fn send(
        &self,
        request: Request<Bytes>,
        options: &RequestOptions,
    ) -> Result<HttpResponse, HttpError> {
        let (parts, body) = request.into_parts();
        let url = Url::parse(&parts.uri.to_string()).map_err(|error| {
            HttpError::new(HttpErrorKind::Protocol, format!("the URL is invalid: {error}"))
        })?;
        self.send_to(parts.method, url, parts.headers, body, options).await
    }

    /// Like [`Self::send`], for a URL that is already parsed.
    pub(crate) async fn send_to(
        &self,
        method: Method,
        url: Url,
        headers: HeaderMap,
        body: Bytes,
        options: &RequestOptions,
    ) -> Result<HttpResponse, HttpError> {
        let mut request = Outgoing { method, url, headers, body, tls: options.tls.clone() };
        let follow = async {
            for _ in 0..=REDIRECT_COUNT_MAX {
                let response = self.exchange(&request, options).await?;
                if !options.follows_redirects
                    || !redirect::follow(&mut request, response.status, &response.headers)?
                {
                    return Ok(response);
                }
            }
            let message = format!("the request was redirected more than {REDIRECT_COUNT_MAX} times");
            Err(HttpError::new(HttpErrorKind::Protocol, message))
        };
        timeout(HTTP_CALL_TIME_MAX, follow).await.unwrap_or_else(|_| {
            let message = format!("the request did not finish within {} s", HTTP_CALL_TIME_MAX.as_secs());
            Err(HttpError::new(HttpErrorKind::Connection, message))
        })
    }

    async fn exchange(
        &self,
        request: &Outgoing,
        options: &RequestOptions,
    ) -> Result<HttpResponse, HttpError> {
        let destination = Destination::of(&request.url).ok_or_else(|| {
            HttpError::new(HttpErrorKind::Protocol, "the URL must start with http:// or https://")
        })?;
        for value in request.headers.get_all(HOST) {
            self.dialer.check_host_header(&destination, value)?;
        }
        let key = (destination, request.tls.as_ref().map(|tls| tls.fingerprint));
        let destination = &key.0;
        let mut idle = self.pool.take(&key);
        let (connection, response) = loop {
            let is_reused = idle.is_some();
            let mut connection = match idle.take() {
                Some(connection) => connection,
                None => {
                    // The state of a TLS handshake is large. Boxing keeps it out of the future of every request.
                    let connect = Box::pin(self.dialer.connect(destination, request.tls.as_ref()));
                    timeout(options.connect_timeout, connect).await.map_err(|_| {
                        HttpError::timed_out("connecting to", destination, options.connect_timeout)
                    })??
                }
            };
            let message = request.for_connection(&connection)?;
            let sent = timeout(options.read_timeout, connection.send(message)).await;
            match sent.map_err(|_| HttpError::timed_out("waiting for", destination, options.read_timeout))? {
                Ok(response) => break (connection, response),
                // The server closed the idle connection. Repeating is safe if nothing was sent, or if it has no effect.
                Err((error, is_unsent))
                    if is_reused && (is_unsent || request.method.is_idempotent() && !error.is_parse()) => {}
                Err((error, _)) => return Err(HttpError::of_hyper(&error, destination)),
            }
        };
        let (parts, body) = response.into_parts();
        let header_names = connection.spelling.take_names();
        let (body, permit) = self.read_body(body, destination, options).await?;
        let destination = destination.clone();
        self.pool.put(key, connection);
        let reason = match parts.extensions.get::<ReasonPhrase>() {
            Some(phrase) => String::from_utf8_lossy(phrase.as_bytes()).into_owned(),
            None => parts.status.canonical_reason().unwrap_or_default().to_owned(),
        };
        Ok(HttpResponse {
            status: parts.status,
            reason,
            headers: parts.headers,
            header_names,
            body,
            permit,
            destination,
        })
    }

    async fn read_body(
        &self,
        mut body: Incoming,
        destination: &Destination,
        options: &RequestOptions,
    ) -> Result<(Bytes, Option<BodyPermit>), HttpError> {
        let (mut bytes, mut permit) = (Vec::new(), None);
        loop {
            let known_bytes = body.size_hint().lower().saturating_add(bytes.len() as u64);
            if known_bytes > options.body_bytes_max as u64 {
                let message =
                    format!("the response of {destination} is larger than {} bytes", options.body_bytes_max);
                return Err(HttpError::new(HttpErrorKind::TooLarge, message));
            }
            if bytes.len() > SMALL_BODY_BYTES_MAX && permit.is_none() {
                permit = Some(self.large_bodies.acquire(destination).await);
            }
            let frame = timeout(options.read_timeout, body.frame()).await;
            match frame
                .map_err(|_| HttpError::timed_out("reading from", destination, options.read_timeout))?
            {
                None => return Ok((bytes.into(), permit)),
                Some(Ok(frame)) => {
                    bytes.extend_from_slice(frame.data_ref().map_or(&[][..], |data| &data[..]))
                }
                Some(Err(error)) => return Err(HttpError::of_hyper(&error, destination)),
            }
        }
    }
}
