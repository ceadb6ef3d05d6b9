//! Connections to a broker: the public gRPC endpoint for commands, the HTTP endpoint for everything else.

use std::io::BufRead;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::Client;
use tidemill_grpc::metadata::{HINTS_METADATA, TOPIC_METADATA};
use tidemill_grpc::proto::GatewayClient;
use tonic::metadata::MetadataValue;

use super::CliError;
use crate::login::Login;

/// Maximum number of entries in a list of a partition's state. A list of this length may be incomplete.
pub const STATE_ENTRIES_MAX: usize = 1_000;

/// Maximum time to wait for optional information.
const GLANCE_TIME_MAX: Duration = Duration::from_secs(2);

/// Address of the broker, and the output format.
#[derive(Args, Clone, Debug)]
pub struct Connection {
    /// gRPC address of the broker; the prefix https:// enables TLS
    #[arg(long, env = "TIDEMILL_ADDRESS", default_value = "127.0.0.1:26500", value_parser = BrokerAddress::parse_grpc)]
    pub address: BrokerAddress,
    /// HTTP address of the broker
    #[arg(
        long,
        env = "TIDEMILL_HTTP_ADDRESS",
        default_value = "127.0.0.1:9600",
        value_parser = BrokerAddress::parse_http
    )]
    pub http_address: BrokerAddress,
    /// The topic for deployments, new instances, messages and jobs. Keys are found without it, but not under the name
    /// of another topic [default: default]
    #[arg(long, env = "TIDEMILL_TOPIC", value_name = "NAME")]
    pub topic: Option<String>,
    /// Print JSON instead of tables
    #[arg(long)]
    pub json: bool,
    /// Credentials and trusted certificates.
    #[command(flatten)]
    pub login: Login,
}

/// Runs a future to completion.
pub fn block_on<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| CliError::Other(format!("cannot start a runtime: {error}")))?.block_on(work)
}

/// Wraps a request so that the gateway adds hints for people to its errors; see `tidemill_grpc::metadata`.
pub fn with_hints<T>(request: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert(HINTS_METADATA, MetadataValue::from_static("true"));
    request
}

/// The root cause of an error, because the messages of the library do not contain it.
fn causes(error: &dyn std::error::Error) -> String {
    let behind = std::iter::successors(error.source(), |error| error.source());
    behind.last().map_or_else(|| error.to_string(), ToString::to_string)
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
        CliError::Other(match address.is_tls() {
            false => format!("no broker answers at {address}; start one with `tidemill start`"),
            true => match causes(&error) {
                causes if causes.contains("InvalidContentType") => {
                    format!("the broker at {address} speaks without TLS: use http://")
                }
                causes => format!("no broker answers at {address} by TLS: {causes}; see --ca"),
            },
        })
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

impl Connection {
    /// An HTTP client that ignores proxies, as the gRPC client does: web proxies usually do not know the broker.
    fn agent(&self, time_max: Option<Duration>) -> Result<ureq::Agent, CliError> {
        let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None);
        let config = config.timeout_global(time_max);
        let config = if self.http_address.is_tls() {
            config.tls_config(self.login.http_tls().map_err(CliError::Other)?)
        } else {
            config
        };
        Ok(config.build().into())
    }

    /// Adds the `Authorization` header to an HTTP request.
    fn with_login<B>(&self, request: ureq::RequestBuilder<B>) -> Result<ureq::RequestBuilder<B>, CliError> {
        let header = self.login.authorization(&self.http_address).map_err(CliError::Other)?;
        Ok(header.into_iter().fold(request, |request, header| request.header("authorization", header)))
    }

    /// Connects to the gRPC endpoint.
    ///
    /// # Errors
    /// As for [`grpc_client`].
    pub async fn client(&self) -> Result<Client, CliError> {
        grpc_client(&self.address, self.topic.as_deref(), &self.login).await
    }

    /// The topic as another parameter of an HTTP query; empty without a topic.
    pub fn topic_query(&self) -> String {
        self.topic.as_ref().map_or(String::new(), |topic| format!("&topic={}", in_query(topic)))
    }

    fn get(&self, path: &str) -> Result<ureq::http::Response<ureq::Body>, CliError> {
        let request = self.agent(None)?.get(format!("{}{path}", self.http_address.url()));
        self.checked(self.with_login(request)?.call())
    }

    fn checked(
        &self,
        answer: Result<ureq::http::Response<ureq::Body>, ureq::Error>,
    ) -> Result<ureq::http::Response<ureq::Body>, CliError> {
        let answer = answer.map_err(|error| {
            CliError::Other(format!(
                "no broker answers HTTP at {}: {error}; see --http-address, which begins with https:// where the \
                 broker speaks TLS",
                self.http_address
            ))
        })?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        let text = answer.into_body().read_to_string().unwrap_or_default();
        Err(CliError::Answered { status: status.as_u16(), text: text.trim().to_owned() })
    }

    /// Sends an empty POST request and returns the JSON answer.
    ///
    /// # Errors
    /// No broker answers, the broker refuses the request, or the answer is not JSON.
    pub fn post_json(&self, path: &str) -> Result<Value, CliError> {
        let request = self.agent(None)?.post(format!("{}{path}", self.http_address.url()));
        let answer = self.with_login(request)?.send_empty();
        Self::json(self.checked(answer)?)
    }

    /// Sends a JSON document in a POST request and returns the JSON answer.
    ///
    /// # Errors
    /// No broker answers, the broker refuses the request, or the answer is not JSON.
    pub fn post_body(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        let request = self.agent(None)?.post(format!("{}{path}", self.http_address.url()));
        let request = self.with_login(request)?.header("content-type", "application/json");
        let request = self.topic.iter().fold(request, |request, topic| request.header(TOPIC_METADATA, topic));
        Self::json(self.checked(request.send(body.to_string()))?)
    }

    /// Sends a JSON document in a POST request that has no answer.
    ///
    /// # Errors
    /// No broker answers, or the broker refuses the request.
    pub fn post_command(&self, path: &str, body: &Value) -> Result<(), CliError> {
        let request = self.agent(None)?.post(format!("{}{path}", self.http_address.url()));
        let request = self.with_login(request)?.header("content-type", "application/json");
        self.checked(request.send(body.to_string())).map(drop)
    }

    /// Sends a DELETE request.
    ///
    /// # Errors
    /// No broker answers, or the broker refuses the request.
    pub fn delete(&self, path: &str) -> Result<(), CliError> {
        let request = self.agent(None)?.delete(format!("{}{path}", self.http_address.url()));
        self.checked(self.with_login(request)?.call()).map(drop)
    }

    /// Requests an optional JSON document. Returns `None` if it is not available soon.
    pub fn glance(&self, path: &str) -> Option<Value> {
        let request =
            self.agent(Some(GLANCE_TIME_MAX)).ok()?.get(format!("{}{path}", self.http_address.url()));
        let answer = self.with_login(request).ok()?.call().ok()?;
        serde_json::from_str(&answer.into_body().read_to_string().ok()?).ok()
    }

    /// Sends a GET request and returns the JSON answer.
    ///
    /// # Errors
    /// No broker answers, the broker refuses the request, or the answer is not JSON.
    pub fn get_json(&self, path: &str) -> Result<Value, CliError> {
        Self::json(self.get(path)?)
    }

    fn json(answer: ureq::http::Response<ureq::Body>) -> Result<Value, CliError> {
        let text = answer.into_body().with_config().limit(1 << 30).read_to_string();
        let text = text.map_err(|error| CliError::Other(format!("the answer broke off: {error}")))?;
        if text.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&text)
            .map_err(|error| CliError::Other(format!("the answer is no JSON: {error}")))
    }

    /// Sends a GET request and calls `each` with each line of the answer.
    ///
    /// # Errors
    /// No broker answers, the broker refuses the request, or the connection breaks.
    pub fn get_lines(&self, path: &str, mut each: impl FnMut(&str)) -> Result<(), CliError> {
        let body = self.get(path)?.into_body().into_reader();
        for line in std::io::BufReader::new(body).lines() {
            each(&line.map_err(|error| CliError::Other(format!("the answer broke off: {error}")))?);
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
