//! The settings of HTTP targets, and the certificates of all targets.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::Request;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::Value;
use tidemill_core::{Cause, ErrorContext};
use tidemill_outbound::{BlockingClient, ClientTls, HttpResponse, RequestOptions, Routing, Trust};
use tidemill_sinks::Failure;
use url::Url;

use crate::access::{Access, Secret, SecretSource};
use crate::limits::{REQUEST_TIMEOUT, RESPONSE_BYTES_MAX};

/// The length of a response body in an error message, in characters.
const EXCERPT_LENGTH: usize = 200;

/// Removes byte-order marks. Each would hide a section, and a concatenation of files has several.
fn pem(text: &str) -> Vec<u8> {
    text.replace('\u{FEFF}', "").into_bytes()
}

/// The certificates that a target's certificate is verified with: those in `ca_file`, or else the system's.
pub fn trust(ca_file: Option<&Path>) -> Result<Trust, Failure> {
    let Some(path) = ca_file else { return Ok(Trust::default()) };
    let read = || -> Result<Trust, Cause> {
        let bytes = std::fs::read(path)?;
        let text = tidemill_model::encoding::decode(&bytes).map_err(|_| "it is not a PEM file")?;
        let roots = CertificateDer::pem_slice_iter(&pem(&text)).collect::<Result<Vec<_>, _>>()?;
        if roots.is_empty() { Err("it contains no PEM certificate".into()) } else { Ok(Trust::only(roots)) }
    };
    read().context(format_args!("cannot read ca-file {}", path.display()))
}

/// TLS settings. `identity` has the files of a client's certificate chain and its key.
pub(crate) fn client_tls(trust: Trust, identity: Option<&(Secret, Secret)>) -> Result<ClientTls, String> {
    let tls = ClientTls::trusting(trust);
    let Some((chain_file, key_file)) = identity else { return Ok(tls) };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem(&chain_file.read()?)).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| format!("{chain_file} contains no PEM certificate"))?;
    let key = PrivateKeyDer::from_pem_slice(&pem(&key_file.read()?))
        .map_err(|_| format!("{key_file} contains no unencrypted private key in PEM format"))?;
    tls.with_identity(Some((chain, key)))
        .map_err(|error| format!("cannot use cert-file and key-file: {error}"))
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
pub(crate) fn parse_url(text: &str) -> Result<Url, String> {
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
    pub(crate) fn new(url: &Value, ca_file: Option<&Path>, access: &Access) -> Result<Self, String> {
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
            Address::Secret(secret) => secret.read().and_then(|text| parse_url(&text))?,
        };
        let tls = ClientTls::trusting(trust(self.ca_file.as_deref())?);
        let http = BlockingClient::new(Routing::Proxied, tls);
        Ok(Client { http: http.context("cannot create an HTTP client")?, url })
    }
}

/// A client of one server. It follows no redirects, because they would disclose the credentials.
pub struct Client {
    http: BlockingClient,
    url: Url,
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

    /// Builds a request. `path` is appended to the URL, unless it is empty.
    pub fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Request<Bytes>, Failure> {
        let url = match path {
            "" => self.url.to_string(),
            _ => format!("{}{path}", self.url.as_str().trim_end_matches('/')),
        };
        let request = Request::builder().method(method).uri(url);
        let request = headers.iter().fold(request, |it, (name, value)| it.header(*name, *value));
        request.body(body).context(format_args!("cannot build a request to {}", self.origin()))
    }

    /// Returns the response, whatever its status is.
    pub fn send(&self, request: Request<Bytes>) -> Result<HttpResponse, Failure> {
        self.http
            .send(request, &RequestOptions::within(REQUEST_TIMEOUT, RESPONSE_BYTES_MAX))
            .map_err(Failure::of)
    }

    /// Describes an unexpected status, for the log. The body is left out, because it may echo credentials or variables.
    pub fn failure(&self, response: &HttpResponse) -> Failure {
        Failure::from(format!("{} responded with status {}", self.origin(), response.status.as_u16()))
    }
}

/// The time in `Retry-After`, in epoch milliseconds.
pub fn retry_at_ms(response: &HttpResponse, now_ms: i64) -> Option<i64> {
    Some(now_ms + response.retry_after(now_ms)?.as_millis() as i64)
}

/// The status and the start of the body, for the dead-letter file.
pub fn excerpt(response: &HttpResponse) -> String {
    let text: String = String::from_utf8_lossy(&response.body).chars().take(EXCERPT_LENGTH).collect();
    format!("status {}: {text}", response.status.as_u16())
}
