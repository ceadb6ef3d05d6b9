//! Connections to a broker: the gRPC endpoint for commands, and the HTTP endpoint for everything else.

mod discovery;

pub use discovery::warn_of_mixed_addresses;

use std::io::{BufRead, Read};
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use http::request::Builder;
use http::{Method, Request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::Client;
use tidemill_grpc::metadata::{HINTS_METADATA, TOPIC_METADATA};
use tidemill_grpc::proto::GatewayClient;
use tidemill_outbound::{
    BlockingClient, ClientTls, HttpError, HttpErrorKind, HttpResponse, RequestOptions, Routing,
};
use tonic::Code;
use tonic::metadata::MetadataValue;

use super::CliError;
use crate::login::Login;

/// Heading of these options in `--help`.
pub const HEADING: &str = "Connection";

/// Maximum number of entries in a list of a partition's state. A list of this length may be incomplete.
pub const STATE_ENTRIES_MAX: usize = 1_000;

/// Timeout of a request for optional information.
const GLANCE_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout of a request that has none. Commands such as a backup can take hours.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// The size limit of a response that is read at once.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

/// The broker's address, the topic and the credentials.
#[derive(Args, Clone, Debug)]
pub struct Connection {
    /// Address of the broker, either HTTP or gRPC. Use https:// for TLS [default: 127.0.0.1:26500]
    ///
    /// The HTTP address, which is also the address of the web console, is enough for every command. If you specify the
    /// gRPC address, HTTP requests go to port 9600 on the same host.
    #[arg(long, env = "TIDEMILL_ADDRESS", value_parser = BrokerAddress::parse_grpc, help_heading = HEADING)]
    address: Option<BrokerAddress>,
    /// HTTP address of the broker, for setups in which it cannot be derived from --address. If both are set, --address
    /// must be the gRPC address
    #[arg(
        long,
        env = "TIDEMILL_HTTP_ADDRESS",
        value_name = "ADDRESS",
        value_parser = BrokerAddress::parse_http,
        hide_short_help = true,
        help_heading = HEADING
    )]
    http_address: Option<BrokerAddress>,
    /// Topic to use. A command that takes a key does not need this option, because the key determines the topic.
    /// Commands that are not limited to one topic refuse it [default: default]
    #[arg(long, env = "TIDEMILL_TOPIC", value_name = "NAME", help_heading = HEADING)]
    pub topic: Option<String>,
    #[command(flatten)]
    pub login: Login,
    /// The HTTP address, once it has been derived from `address`.
    #[arg(skip)]
    discovered_http: OnceLock<BrokerAddress>,
}

/// Runs a future to completion.
pub fn block_on<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(CliError::failed("cannot start the async runtime"))?.block_on(work)
}

/// Wraps a request so that the gateway adds hints for people to its errors; see `tidemill_grpc::metadata`.
pub fn with_hints<T>(request: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert(HINTS_METADATA, MetadataValue::from_static("true"));
    request
}

/// The root cause of an error, because the messages of the library do not contain it.
fn root_cause(error: &dyn std::error::Error) -> String {
    let sources = std::iter::successors(error.source(), |error| error.source());
    sources.last().map_or_else(|| error.to_string(), ToString::to_string)
}

/// Connects to a gRPC endpoint. The client sends the topic and the credentials with every call.
///
/// # Errors
/// The credentials cannot be used, or the broker cannot be reached.
pub async fn grpc_client(
    address: &BrokerAddress,
    topic: Option<&str>,
    login: &Login,
) -> Result<Client, CliError> {
    let endpoint = login.endpoint(address).map_err(CliError::Other)?;
    let channel = endpoint.connect().await.map_err(|error| {
        let message = match root_cause(&error) {
            cause if !address.is_tls() => format!(
                "cannot connect to a broker at {address}: {cause}; check --address, or start a broker with `tidemill dev`"
            ),
            cause if cause.contains("InvalidContentType") => {
                format!("the broker at {address} runs without TLS; use http:// instead")
            }
            cause => format!("cannot connect to a broker at {address} over TLS: {cause}; check --address and --ca"),
        };
        // Rustls reports a failed handshake as invalid data.
        let mut causes = std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
        let is_handshake = causes.any(|it| it.downcast_ref().map(std::io::Error::kind) == Some(std::io::ErrorKind::InvalidData));
        if is_handshake { CliError::Tls(message) } else { CliError::Coded(Code::Unavailable, message) }
    })?;
    let topic = login.in_topic(topic, address).map_err(CliError::Other)?;
    Ok(GatewayClient::with_interceptor(channel, topic).max_decoding_message_size(64 << 20))
}

/// Percent-encodes a text for the query of a URL.
pub fn in_query(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The body of a request.
struct Content<'a> {
    media_type: &'a str,
    bytes: Vec<u8>,
}

impl Content<'_> {
    /// A JSON document, or no body if the text is empty.
    fn json(text: String) -> Option<Self> {
        (!text.is_empty()).then(|| Self { media_type: "application/json", bytes: text.into() })
    }
}

fn request(method: Method, address: &BrokerAddress, path: &str) -> Builder {
    Request::builder().method(method).uri(format!("{}{path}", address.url()))
}

fn unreachable_http(address: &BrokerAddress, error: &HttpError) -> CliError {
    let advice = match error.kind {
        HttpErrorKind::Unreachable => "check that the broker is running, and that this is its HTTP address",
        HttpErrorKind::Timeout => "check that the broker is running and not overloaded",
        _ => "check the address, which must start with https:// if and only if the broker uses TLS",
    };
    let message = format!("the HTTP request to {address} failed: {error}; {advice}");
    match error.kind {
        HttpErrorKind::Unreachable | HttpErrorKind::Timeout => CliError::Coded(Code::Unavailable, message),
        _ => CliError::Tls(message),
    }
}

fn interrupted(error: impl std::fmt::Display) -> CliError {
    CliError::Coded(Code::Aborted, format!("the connection broke while reading the response: {error}"))
}

fn bytes_of(body: impl Read) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    body.take(RESPONSE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(interrupted)?;
    if bytes.len() > RESPONSE_BYTES_MAX {
        return Err(CliError::Other(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes")));
    }
    Ok(bytes)
}

/// Parses the body of a response. An empty body is `null`.
fn json_of<T: DeserializeOwned>(body: impl Read) -> Result<T, CliError> {
    let bytes = bytes_of(body)?;
    serde_json::from_slice(if bytes.is_empty() { b"null" } else { &bytes })
        .map_err(CliError::failed("the response does not have the expected format"))
}

fn text_of(body: &impl Serialize) -> String {
    serde_json::to_string(body).expect("requests are plain data")
}

/// The HTTP methods block, and may start a runtime to find the HTTP address. Do not call them from async code. All of them
/// fail if the broker cannot be reached or responds with an error.
impl Connection {
    /// A connection to the default topic of a broker whose addresses are both known.
    pub fn new(address: BrokerAddress, http_address: BrokerAddress, login: Login) -> Self {
        let (address, http_address) = (Some(address), Some(http_address));
        Self { address, http_address, topic: None, login, discovered_http: OnceLock::new() }
    }

    /// A connection to a broker of which one address is known.
    pub fn from_address(address: BrokerAddress, topic: Option<String>, login: Login) -> Self {
        Self { address: Some(address), http_address: None, topic, login, discovered_http: OnceLock::new() }
    }

    /// Connects to the gRPC endpoint.
    ///
    /// # Errors
    /// As for [`grpc_client`].
    pub async fn client(&self) -> Result<Client, CliError> {
        grpc_client(&self.grpc_address().await?, self.topic.as_deref(), &self.login).await
    }

    /// The broker's HTTP address.
    pub fn http_endpoint(&self) -> Result<BrokerAddress, CliError> {
        self.http_address(discovery::PROBE_TIMEOUT)
    }

    /// The topic as another parameter of an HTTP query; empty without a topic.
    pub fn topic_query(&self) -> String {
        self.topic.as_ref().map_or(String::new(), |topic| format!("&topic={}", in_query(topic)))
    }

    fn with_topic(&self, request: Builder) -> Builder {
        self.topic.iter().fold(request, |request, topic| request.header(TOPIC_METADATA, topic))
    }

    /// Sends a request, and returns the response with a reader of its body.
    fn exchange(
        &self,
        address: &BrokerAddress,
        request: Builder,
        body: Vec<u8>,
        timeout: Option<Duration>,
    ) -> Result<(HttpResponse, impl Read + use<>), CliError> {
        let tls =
            if address.is_tls() { self.login.tls().map_err(CliError::Other)? } else { ClientTls::default() };
        let client = BlockingClient::new(Routing::Direct, tls);
        let client = client.map_err(CliError::failed("cannot create an HTTP client"))?;
        let request = request
            .body(body.into())
            .map_err(|error| CliError::invalid(format!("cannot build the HTTP request: {error}")))?;
        let is_get = request.method() == Method::GET;
        let options = RequestOptions::within(timeout.unwrap_or(NO_TIMEOUT), RESPONSE_BYTES_MAX);
        client
            .stream(request, &RequestOptions { follows_redirects: is_get, ..options })
            .map_err(|error| unreachable_http(address, &error))
    }

    fn with_credentials(&self, address: &BrokerAddress, request: Builder) -> Result<Builder, CliError> {
        let authorization = self.login.authorization(address).map_err(CliError::Other)?;
        Ok(authorization.into_iter().fold(request, |request, it| request.header("authorization", it)))
    }

    /// Sends a request with the credentials, and returns the body of a successful response.
    fn send(
        &self,
        address: &BrokerAddress,
        request: Builder,
        content: Option<Content<'_>>,
        timeout: Option<Duration>,
    ) -> Result<impl Read + use<>, CliError> {
        let (request, body) = match content {
            Some(Content { media_type, bytes }) => (request.header("content-type", media_type), bytes),
            None => (request, Vec::new()),
        };
        let (response, body) =
            self.exchange(address, self.with_credentials(address, request)?, body, timeout)?;
        if response.status.is_success() {
            return Ok(body);
        }
        let body = bytes_of(body).unwrap_or_default();
        let reason =
            response.headers.get(tidemill_dispatch::REASON_HEADER).and_then(|value| value.to_str().ok());
        Err(CliError::with_reason(response.status.as_u16(), &String::from_utf8_lossy(&body), reason))
    }

    fn send_to_broker(
        &self,
        method: Method,
        path: &str,
        content: Option<Content<'_>>,
        timeout: Option<Duration>,
    ) -> Result<impl Read + use<>, CliError> {
        let address = self.http_address(timeout.unwrap_or(discovery::PROBE_TIMEOUT))?;
        self.send(&address, request(method, &address, path), content, timeout)
    }

    fn send_to_topic(
        &self,
        method: Method,
        path: &str,
        content: Option<Content<'_>>,
    ) -> Result<impl Read + use<>, CliError> {
        let address = self.http_endpoint()?;
        self.send(&address, self.with_topic(request(method, &address, path)), content, None)
    }

    /// Sends a POST request without a body, and returns the JSON response.
    pub fn post_json<T: DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        json_of(self.send_to_broker(Method::POST, path, None, None)?)
    }

    /// Sends a JSON document to the topic in a POST request, and returns the JSON response.
    pub fn post_body<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, CliError> {
        self.post_text(path, text_of(body))
    }

    /// Like [`Self::post_body`], for a document that is already serialized.
    pub fn post_text<T: DeserializeOwned>(&self, path: &str, body: String) -> Result<T, CliError> {
        self.post_bytes(path, "application/json", body.into_bytes())
    }

    /// Like [`Self::post_body`], for any media type.
    pub fn post_bytes<T: DeserializeOwned>(
        &self,
        path: &str,
        media_type: &str,
        bytes: Vec<u8>,
    ) -> Result<T, CliError> {
        json_of(self.send_to_topic(Method::POST, path, Some(Content { media_type, bytes }))?)
    }

    /// Sends a GET request to the topic, and returns the body of the response.
    pub fn get_bytes(&self, path: &str) -> Result<Vec<u8>, CliError> {
        bytes_of(self.send_to_topic(Method::GET, path, None)?)
    }

    /// Sends a GET request with a timeout, and returns the body of the response.
    pub fn get_bytes_within(&self, path: &str, timeout: Duration) -> Result<Vec<u8>, CliError> {
        bytes_of(self.send_to_broker(Method::GET, path, None, Some(timeout))?)
    }

    /// Sends a DELETE request to the topic.
    pub fn delete_in_topic(&self, path: &str) -> Result<(), CliError> {
        self.send_to_topic(Method::DELETE, path, None).map(drop)
    }

    /// Sends a request to the topic, with a JSON document unless `body` is empty. Returns the JSON response; null for none.
    pub fn request_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<T, CliError> {
        json_of(self.send_to_topic(method, path, Content::json(body))?)
    }

    /// Sends a JSON document in a POST request that does not depend on the topic and has no result.
    pub fn post_command(&self, path: &str, body: &impl Serialize) -> Result<(), CliError> {
        self.send_to_broker(Method::POST, path, Content::json(text_of(body)), None).map(drop)
    }

    /// Sends a JSON document in a PUT request, and returns the JSON response.
    pub fn put_body<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, CliError> {
        self.request_json(Method::PUT, path, text_of(body))
    }

    /// Sends a request with a timeout, and with a JSON document unless `body` is empty. Returns the JSON response.
    pub fn request_within<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: String,
        timeout: Duration,
    ) -> Result<T, CliError> {
        json_of(self.send_to_broker(method, path, Content::json(body), Some(timeout))?)
    }

    /// Sends a DELETE request.
    pub fn delete(&self, path: &str) -> Result<(), CliError> {
        self.send_to_broker(Method::DELETE, path, None, None).map(drop)
    }

    /// Requests an optional JSON document, whatever the status of the response. Returns `None` if there is no prompt
    /// response.
    pub fn glance<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let address = self.http_address(GLANCE_TIMEOUT).ok()?;
        let request = self.with_credentials(&address, request(Method::GET, &address, path)).ok()?;
        json_of(self.exchange(&address, request, Vec::new(), Some(GLANCE_TIMEOUT)).ok()?.1).ok()
    }

    /// Sends a GET request and returns the JSON response.
    pub fn get_json<T: DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        json_of(self.send_to_broker(Method::GET, path, None, None)?)
    }

    /// Sends a GET request and calls `each` with each line of the response.
    pub fn get_lines(&self, path: &str, mut each: impl FnMut(&str)) -> Result<(), CliError> {
        let body = self.send_to_broker(Method::GET, path, None, None)?;
        for line in std::io::BufReader::new(body).lines() {
            each(&line.map_err(interrupted)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A topic name can contain any characters, but must stay one value of the query.
    #[test]
    fn texts_stay_texts_in_queries() {
        assert_eq!(in_query("orders-1.a_b"), "orders-1.a_b");
        assert_eq!(in_query("a&from=1 #ü"), "a%26from%3D1%20%23%C3%BC");
    }
}
