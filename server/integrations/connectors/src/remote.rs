//! The transport to a broker in another process.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response};
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_outbound::{ClientTls, HttpClient, RequestOptions, Routing};

use crate::BrokerError;
use crate::broker::{Transport, TransportFuture};
use crate::limits::{BROKER_RESPONSE_TIMEOUT, CONNECTOR_RESPONSE_BYTES_MAX, IDLE_CONNECTION_COUNT_MAX};

/// How long an `Authorization` header is used before its source is called again.
const AUTHORIZATION_REUSE_NS: u64 = 1_000_000_000;

/// Returns the current `Authorization` header, if there are credentials. It may block to renew a token.
pub type AuthorizationSource = Arc<dyn Fn() -> Result<Option<String>, BrokerError> + Send + Sync>;

/// Sends requests to a broker's HTTP address.
pub struct RemoteTransport {
    base_url: String,
    http: HttpClient,
    source: AuthorizationSource,
    /// The latest header, and the time until which it is used.
    cached: Mutex<(Option<HeaderValue>, u64)>,
    clock: Clock,
}

impl RemoteTransport {
    /// `base_url` has no path.
    pub fn new(base_url: String, tls: ClientTls, source: AuthorizationSource, clock: Clock) -> Self {
        Self {
            base_url,
            http: HttpClient::new(Routing::Direct, tls, IDLE_CONNECTION_COUNT_MAX),
            source,
            cached: Mutex::default(),
            clock,
        }
    }

    async fn authorization(&self) -> Result<Option<HeaderValue>, BrokerError> {
        let now_ns = self.clock.monotonic_ns();
        let (header, until_ns) = locked(&self.cached).clone();
        if now_ns < until_ns {
            return Ok(header);
        }
        let source = self.source.clone();
        let text =
            tokio::task::spawn_blocking(move || source()).await.map_err(BrokerError::without_response)??;
        let header = text.map(HeaderValue::try_from).transpose();
        let header = header
            .map_err(|_| BrokerError::without_response("the credentials contain an invalid character"))?;
        *locked(&self.cached) = (header.clone(), now_ns + AUTHORIZATION_REUSE_NS);
        Ok(header)
    }
}

impl Transport for RemoteTransport {
    fn send(&self, mut request: Request<Bytes>) -> TransportFuture<'_> {
        Box::pin(async move {
            let url = format!("{}{}", self.base_url, request.uri());
            *request.uri_mut() = url
                .parse()
                .map_err(|error| BrokerError::without_response(format!("invalid URL: {error}")))?;
            if let Some(header) = self.authorization().await? {
                request.headers_mut().insert(AUTHORIZATION, header);
            }
            let options = RequestOptions {
                read_timeout: BROKER_RESPONSE_TIMEOUT,
                body_bytes_max: CONNECTOR_RESPONSE_BYTES_MAX,
                ..RequestOptions::default()
            };
            let received = self.http.send(request, &options).await;
            let received = received.map_err(|error| BrokerError::without_response(error.message))?;
            let mut response = Response::new(received.body);
            (*response.status_mut(), *response.headers_mut()) = (received.status, received.headers);
            Ok(response)
        })
    }
}
