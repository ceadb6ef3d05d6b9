//! Connections to a broker: the gRPC endpoint for commands, and the HTTP endpoint for everything else.

mod discovery;

pub use discovery::warn_of_mixed_addresses;

use std::io::{BufRead, ErrorKind};
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::Client;
use tidemill_grpc::metadata::{HINTS_METADATA, TOPIC_METADATA};
use tidemill_grpc::proto::GatewayClient;
use tonic::Code;
use tonic::metadata::MetadataValue;
use ureq::http::request::Builder;
use ureq::http::{Method, Request};

use super::CliError;
use crate::login::Login;

/// Heading of these options in `--help`.
pub const HEADING: &str = "Connection";

/// Maximum number of entries in a list of a partition's state. A list of this length may be incomplete.
pub const STATE_ENTRIES_MAX: usize = 1_000;

/// Timeout of a request for optional information.
const GLANCE_TIMEOUT: Duration = Duration::from_secs(2);

type Response = ureq::http::Response<ureq::Body>;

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
    /// Topic to use. A command that takes a key does not need this option, because the key determines the topic
    /// [default: default]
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
    runtime
        .map_err(|error| CliError::Other(format!("cannot start the async runtime: {error}")))?
        .block_on(work)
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
        CliError::Coded(Code::Unavailable, message)
    })?;
    let topic = login.in_topic(topic, address).map_err(CliError::Other)?;
    Ok(GatewayClient::with_interceptor(channel, topic).max_decoding_message_size(64 << 20))
}

/// Percent-encodes a text for the query of a URL.
pub fn in_query(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.push_str(&format!("%{byte:02X}"));
        }
    }
    encoded
}

fn request(method: Method, address: &BrokerAddress, path: &str) -> Builder {
    Request::builder().method(method).uri(format!("{}{path}", address.url()))
}

fn unreachable_http(address: &BrokerAddress, error: &ureq::Error) -> CliError {
    let advice = match error {
        ureq::Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
            "check that the broker is running, and that this is its HTTP address"
        }
        ureq::Error::Timeout(_) => "check that the broker is running and not overloaded",
        _ => "check the address, which must start with https:// if and only if the broker uses TLS",
    };
    let cause = if let ureq::Error::Io(error) = error { error.to_string() } else { error.to_string() };
    CliError::Coded(Code::Unavailable, format!("the HTTP request to {address} failed: {cause}; {advice}"))
}

fn successful(response: Response) -> Result<Response, CliError> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    Err(CliError::from_response(status.as_u16(), &response.into_body().read_to_string().unwrap_or_default()))
}

fn interrupted(error: impl std::fmt::Display) -> CliError {
    CliError::Coded(Code::Aborted, format!("the connection broke while reading the response: {error}"))
}

fn bytes_of(response: Response) -> Result<Vec<u8>, CliError> {
    response.into_body().with_config().limit(1 << 30).read_to_vec().map_err(interrupted)
}

/// Parses the body of a response. An empty body is `null`.
fn json_of(response: Response) -> Result<Value, CliError> {
    let text = response.into_body().with_config().limit(1 << 30).read_to_string().map_err(interrupted)?;
    if text.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(&text)
        .map_err(|error| CliError::Other(format!("the response is not valid JSON: {error}")))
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

    /// An HTTP client that ignores proxies, as the gRPC client does: web proxies usually do not know the broker.
    fn agent(&self, address: &BrokerAddress, timeout: Option<Duration>) -> Result<ureq::Agent, CliError> {
        let mut config =
            ureq::Agent::config_builder().http_status_as_error(false).proxy(None).timeout_global(timeout);
        if address.is_tls() {
            config = config.tls_config(self.login.http_tls().map_err(CliError::Other)?);
        }
        Ok(config.build().into())
    }

    /// Adds the credentials to a request and sends it.
    fn send(
        &self,
        address: &BrokerAddress,
        request: Builder,
        body: impl ureq::AsSendBody,
        timeout: Option<Duration>,
    ) -> Result<Response, CliError> {
        let agent = self.agent(address, timeout)?;
        let authorization = self.login.authorization(address).map_err(CliError::Other)?;
        let request =
            authorization.into_iter().fold(request, |request, it| request.header("authorization", it));
        let request = request.body(body).map_err(|error| {
            CliError::Coded(Code::InvalidArgument, format!("cannot build the HTTP request: {error}"))
        })?;
        successful(agent.run(request).map_err(|error| unreachable_http(address, &error))?)
    }

    fn send_empty(&self, method: Method, path: &str) -> Result<Response, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        self.send(&address, request(method, &address, path), (), None)
    }

    /// Sends a POST request without a body, and returns the JSON response.
    pub fn post_json(&self, path: &str) -> Result<Value, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        json_of(self.send(&address, request(Method::POST, &address, path), &[0u8; 0], None)?)
    }

    /// Sends a JSON document to the topic in a POST request, and returns the JSON response.
    pub fn post_body(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.post_text(path, body.to_string())
    }

    /// Like [`Self::post_body`], for a document that is already serialized.
    pub fn post_text(&self, path: &str, body: String) -> Result<Value, CliError> {
        self.post_bytes(path, "application/json", body.into_bytes())
    }

    /// Like [`Self::post_body`], for any media type.
    pub fn post_bytes(&self, path: &str, content_type: &str, body: Vec<u8>) -> Result<Value, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        let request = self.with_topic(request(Method::POST, &address, path));
        json_of(self.send(&address, request.header("content-type", content_type), body, None)?)
    }

    fn send_to_topic(&self, method: Method, path: &str) -> Result<Response, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        self.send(&address, self.with_topic(request(method, &address, path)), (), None)
    }

    /// Sends a GET request to the topic, and returns the body of the response.
    pub fn get_bytes(&self, path: &str) -> Result<Vec<u8>, CliError> {
        bytes_of(self.send_to_topic(Method::GET, path)?)
    }

    /// Sends a GET request with a timeout, and returns the body of the response.
    pub fn get_bytes_within(&self, path: &str, timeout: Duration) -> Result<Vec<u8>, CliError> {
        let address = self.http_address(timeout)?;
        bytes_of(self.send(&address, request(Method::GET, &address, path), (), Some(timeout))?)
    }

    /// Sends a DELETE request to the topic.
    pub fn delete_in_topic(&self, path: &str) -> Result<(), CliError> {
        self.send_to_topic(Method::DELETE, path).map(drop)
    }

    /// Sends a request to the topic, with a JSON document unless `body` is empty. Returns the JSON response; null for none.
    pub fn request_json(&self, method: Method, path: &str, body: String) -> Result<Value, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        let request = self.with_topic(request(method, &address, path));
        let response = match body.is_empty() {
            true => self.send(&address, request, (), None)?,
            false => self.send(&address, request.header("content-type", "application/json"), body, None)?,
        };
        if response.status() == 204 { Ok(Value::Null) } else { json_of(response) }
    }

    /// Sends a JSON document in a POST request that does not depend on the topic and has no result.
    pub fn post_command(&self, path: &str, body: &Value) -> Result<(), CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        let request = request(Method::POST, &address, path).header("content-type", "application/json");
        self.send(&address, request, body.to_string(), None).map(drop)
    }

    /// Sends a JSON document in a PUT request, and returns the JSON response.
    pub fn put_body(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        let address = self.http_address(discovery::PROBE_TIMEOUT)?;
        let request = self.with_topic(request(Method::PUT, &address, path));
        json_of(self.send(
            &address,
            request.header("content-type", "application/json"),
            body.to_string(),
            None,
        )?)
    }

    /// Sends a request with a timeout, and with a JSON document unless `body` is empty. Returns the JSON response.
    pub fn request_within(
        &self,
        method: Method,
        path: &str,
        body: String,
        timeout: Duration,
    ) -> Result<Value, CliError> {
        let address = self.http_address(timeout)?;
        let request = request(method, &address, path);
        json_of(match body.is_empty() {
            true => self.send(&address, request, (), Some(timeout)),
            false => {
                self.send(&address, request.header("content-type", "application/json"), body, Some(timeout))
            }
        }?)
    }

    /// Sends a DELETE request.
    pub fn delete(&self, path: &str) -> Result<(), CliError> {
        self.send_empty(Method::DELETE, path).map(drop)
    }

    /// Requests an optional JSON document, whatever the status of the response. Returns `None` if there is no prompt
    /// response.
    pub fn glance(&self, path: &str) -> Option<Value> {
        let address = self.http_address(GLANCE_TIMEOUT).ok()?;
        let request =
            self.agent(&address, Some(GLANCE_TIMEOUT)).ok()?.get(format!("{}{path}", address.url()));
        let authorization = self.login.authorization(&address).ok()?;
        let request =
            authorization.into_iter().fold(request, |request, it| request.header("authorization", it));
        json_of(request.call().ok()?).ok()
    }

    /// Sends a GET request and returns the JSON response.
    pub fn get_json(&self, path: &str) -> Result<Value, CliError> {
        json_of(self.send_empty(Method::GET, path)?)
    }

    /// Sends a GET request and calls `each` with each line of the response.
    pub fn get_lines(&self, path: &str, mut each: impl FnMut(&str)) -> Result<(), CliError> {
        let body = self.send_empty(Method::GET, path)?.into_body().into_reader();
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
