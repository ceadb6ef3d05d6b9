//! Connects `object_store` with the broker's HTTP client.

use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{
    ClientConfigKey, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpService,
};
use tidemill_outbound::{self as outbound, ClientTls, RequestOptions, Routing};

use crate::DOWNLOAD_BYTES_MAX;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the response to an empty request. It leaves time to retry on a connection that was silently dropped.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// An upload gets another second for this many bytes.
const UPLOAD_BYTES_PER_SECOND: usize = 128 << 10;
/// The timeout of one attempt, including its content.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
const IDLE_COUNT_MAX: usize = 32;

/// Creates HTTP clients.
#[derive(Debug)]
pub(crate) struct Connector;

struct Service {
    client: outbound::HttpClient,
    is_plain_allowed: bool,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Service")
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let is_plain_allowed =
            options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() == Some("true");
        let client = outbound::HttpClient::new(Routing::Proxied, ClientTls::default(), IDLE_COUNT_MAX);
        Ok(HttpClient::new(Service { client, is_plain_allowed }))
    }
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (parts, body) = request.into_parts();
        if parts.uri.scheme_str() != Some("https") && !self.is_plain_allowed {
            let error = std::io::Error::other(
                "requests without TLS need an http:// address in the endpoint's variable",
            );
            return Err(HttpError::new(HttpErrorKind::Unknown, error));
        }
        let body = body.collect().await?.to_bytes();
        let options = RequestOptions {
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: RESPONSE_TIMEOUT
                + Duration::from_secs((body.len() / UPLOAD_BYTES_PER_SECOND) as u64),
            decompresses: false,
            ..RequestOptions::within(REQUEST_TIMEOUT, DOWNLOAD_BYTES_MAX)
        };
        let received =
            self.client.send(http::Request::from_parts(parts, body), &options).await.map_err(classify)?;
        let mut response = HttpResponse::new(received.body.into());
        (*response.status_mut(), *response.headers_mut()) = (received.status, received.headers);
        Ok(response)
    }
}

/// Decides whether `object_store` retries after a transport error.
///
/// It retries `Request` errors for every method, `Timeout` and `Interrupted` only for requests that it considers idempotent,
/// and `Unknown` never. All our requests are safe to repeat, including deletes and conditional puts (see `Objects::create`).
fn classify(error: outbound::HttpError) -> HttpError {
    use outbound::HttpErrorKind::{Connection, Timeout, Unreachable};
    let is_transient = matches!(error.kind, Connection | Timeout | Unreachable);
    HttpError::new(if is_transient { HttpErrorKind::Request } else { HttpErrorKind::Unknown }, error)
}
