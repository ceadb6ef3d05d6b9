//! The HTTP client and the TLS settings that targets share.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use serde_json::Value;
use tidemill_sinks::Failure;
use ureq::http::{HeaderMap, Request};
use url::Url;

use crate::access::{Access, Secret, SecretSource};
use crate::limits::{REQUEST_TIMEOUT, RESPONSE_BYTES_MAX, RETRY_AFTER_MAX};

/// The length of a response body in an error message, in characters.
const EXCERPT_LENGTH: usize = 200;

/// The certificates that a target's certificate is verified with: those in `ca_file`, or else the system's.
pub fn root_certificates(ca_file: Option<&Path>) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let Some(path) = ca_file else { return Ok(rustls_native_certs::load_native_certs().certs) };
    let failed =
        |reason: &dyn std::fmt::Display| Failure(format!("cannot read ca-file {}: {reason}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| failed(&error))?;
    let text = tidemill_model::encoding::decode(&bytes).map_err(|_| failed(&"it is not a PEM file"))?;
    let roots = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    let roots = roots.map_err(|error| failed(&error))?;
    if roots.is_empty() { Err(failed(&"it contains no PEM certificate")) } else { Ok(roots) }
}

/// Starts a TLS client configuration that trusts these certificates.
pub fn tls_builder(
    certificates: Vec<CertificateDer<'static>>,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Failure> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder.with_safe_default_protocol_versions().map_err(Failure::of)?.with_root_certificates(roots))
}

/// The setting `url`, which is a secret itself if it contains a token.
#[derive(Clone)]
enum Address {
    Plain(Url),
    Secret(Secret),
}

/// An HTTP server, as it is configured.
#[derive(Clone)]
pub struct Endpoint {
    address: Address,
    ca_file: Option<PathBuf>,
}

/// The error does not quote the URL, which may contain a secret.
fn parse_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("url is invalid: {error}"))?;
    if !["http", "https"].contains(&url.scheme()) {
        return Err("url must start with http:// or https://".to_owned());
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err("url must not contain credentials; read them from a file or the environment".to_owned());
    }
    Ok(url)
}

impl Endpoint {
    /// Validates the settings `url` and `ca-file`.
    pub fn new(url: &Value, ca_file: Option<&Path>, access: &Access) -> Result<Self, String> {
        let address = match url {
            Value::String(text) => Address::Plain(parse_url(text)?),
            _ => Address::Secret(
                access.secret(&SecretSource::from_value(url).map_err(|error| format!("url: {error}"))?)?,
            ),
        };
        Ok(Self { address, ca_file: ca_file.map(|path| access.path(path)).transpose()? })
    }

    /// Creates a client. It keeps its connection open between requests.
    pub fn client(&self) -> Result<Client, Failure> {
        let url = match &self.address {
            Address::Plain(url) => url.clone(),
            Address::Secret(secret) => secret.read().and_then(|text| parse_url(&text)).map_err(Failure)?,
        };
        let roots = root_certificates(self.ca_file.as_deref())?;
        let tls = ureq::tls::TlsConfig::builder()
            .root_certs(roots.iter().map(|root| ureq::tls::Certificate::from_der(root).to_owned()).into())
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .build();
        // A redirect would disclose the credentials.
        let agent = tidemill_proxy::agent(|| {
            let config = ureq::Agent::config_builder().tls_config(tls.clone()).max_redirects(0);
            config.http_status_as_error(false).timeout_global(Some(REQUEST_TIMEOUT))
        });
        Ok(Client { agent, url })
    }
}

/// A client of one server.
pub struct Client {
    agent: ureq::Agent,
    url: Url,
}

/// A response with any status.
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Client {
    /// The scheme, host and port. Messages show nothing else of the URL.
    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Whether the URL has a path or a query.
    pub fn has_path(&self) -> bool {
        self.url.path() != "/" || self.url.query().is_some()
    }

    /// Sends a request. `path` is appended to the URL, unless it is empty.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Response, Failure> {
        let url = match path {
            "" => self.url.to_string(),
            _ => format!("{}{path}", self.url.as_str().trim_end_matches('/')),
        };
        let failed = |error: ureq::Error| match error {
            ureq::Error::BadUri(_) => Failure("url is invalid".to_owned()),
            error => Failure(format!("the request to {} failed: {error}", self.origin())),
        };
        let request = headers
            .iter()
            .fold(Request::builder().method(method).uri(url), |it, (name, value)| it.header(*name, *value));
        let (head, body) = self
            .agent
            .run(request.body(body).map_err(|error| failed(error.into()))?)
            .map_err(failed)?
            .into_parts();
        let body = body.into_with_config().limit(RESPONSE_BYTES_MAX).read_to_vec().map_err(failed)?;
        Ok(Response { status: head.status.as_u16(), headers: head.headers, body })
    }

    /// Describes an unexpected status, for the log. The body is left out, because it may echo credentials or variables.
    pub fn failure(&self, response: &Response) -> Failure {
        Failure(format!("{} responded with status {}", self.origin(), response.status))
    }
}

impl Response {
    /// The time in `Retry-After`, which is a number of seconds or a date.
    pub fn retry_at_ms(&self, now_ms: i64) -> Option<i64> {
        let text = self.headers.get("retry-after")?.to_str().ok()?;
        let date =
            || Some(jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?.as_millisecond());
        let time_ms =
            text.parse::<u32>().ok().map(|seconds| now_ms + i64::from(seconds) * 1000).or_else(date)?;
        Some(time_ms.min(now_ms + RETRY_AFTER_MAX.as_millis() as i64))
    }

    /// The status and the start of the body, for the dead-letter file.
    pub fn excerpt(&self) -> String {
        let text: String = String::from_utf8_lossy(&self.body).chars().take(EXCERPT_LENGTH).collect();
        format!("status {}: {text}", self.status)
    }
}
