//! Connects `object_store` with the broker's HTTP client.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderValue, Method};
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{
    ClientConfigKey, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpService,
};
use object_store::{ClientOptions, CredentialProvider};
use tidemill_outbound::{self as outbound, ClientTls, RequestOptions, Routing};

use crate::DOWNLOAD_BYTES_MAX;

type WeakCredentials = Weak<dyn CredentialProvider<Credential = AwsCredential>>;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the response to an empty request. It leaves time to retry on a connection that was silently dropped.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// An upload gets another second for this many bytes.
const UPLOAD_BYTES_PER_SECOND: usize = 128 << 10;
/// The timeout of one attempt, including its content.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
const IDLE_COUNT_MAX: usize = 32;

/// Creates HTTP clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connector {
    /// The credentials and the region of a client for S3. They exist only once that is built.
    pub(crate) s3: Arc<OnceLock<(WeakCredentials, String)>>,
}

struct Service {
    connector: Connector,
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
        Ok(HttpClient::new(Service { connector: self.clone(), client, is_plain_allowed }))
    }
}

impl Connector {
    /// Adds `Content-MD5` to an upload to S3, which a bucket with Object Lock requires. `object_store` can only send the newer
    /// checksums, which not all compatible services accept. The signature must cover the header, so it is made again.
    async fn with_checksum(&self, mut parts: Parts, body: &Bytes) -> object_store::Result<Parts> {
        let is_upload = parts.method == Method::PUT && parts.headers.contains_key(AUTHORIZATION);
        let s3 = self
            .s3
            .get()
            .filter(|_| is_upload)
            .and_then(|(provider, region)| Some((provider.upgrade()?, region)));
        let Some((provider, region)) = s3 else { return Ok(parts) };
        let checksum =
            HeaderValue::try_from(STANDARD.encode(Md5::digest(body))).expect("Base64 is valid in a header");
        parts.headers.insert("content-md5", checksum);
        let (mut request, credential) =
            (HttpRequest::from_parts(parts, body.clone().into()), provider.get_credential().await?);
        AwsAuthorizer::new(&credential, "s3", region).try_authorize(&mut request, None)?;
        Ok(request.into_parts().0)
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
        let parts = self.connector.with_checksum(parts, &body).await;
        let parts = parts.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        let options = RequestOptions {
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: RESPONSE_TIMEOUT
                + Duration::from_secs((body.len() / UPLOAD_BYTES_PER_SECOND) as u64),
            decompresses: false,
            ..RequestOptions::within(REQUEST_TIMEOUT, DOWNLOAD_BYTES_MAX)
        };
        let received =
            self.client.send(http::Request::from_parts(parts, body), &options).await.map_err(classify)?;
        // S3 reports an upload that has stalled like an invalid request.
        if received.status == 400
            && String::from_utf8_lossy(&received.body).contains("<Code>RequestTimeout</Code>")
        {
            return Err(HttpError::new(
                HttpErrorKind::Request,
                std::io::Error::other("the service reports RequestTimeout"),
            ));
        }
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
