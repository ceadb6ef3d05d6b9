//! Posts export requests, and interprets the responses as OTLP/HTTP defines them
//! (<https://opentelemetry.io/docs/specs/otlp/#otlphttp>).

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use flate2::write::GzEncoder;
use http::{HeaderName, HeaderValue};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message;
use serde::Deserialize;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_outbound::HttpResponse;
use tidemill_sinks::Failure;

use crate::access::{Secret, SecretSource};
use crate::http::{Client, Endpoint, excerpt, retry_at_ms};
use crate::targets::Environment;

const PROTOBUF: &str = "application/x-protobuf";
/// The headers that the sink or its HTTP client sets.
const RESERVED_HEADERS: [&str; 5] =
    ["content-type", "content-encoding", "content-length", "transfer-encoding", "host"];
/// The length of a receiver's message in the dead-letter file, in characters.
const MESSAGE_LENGTH_MAX: usize = 500;

#[derive(Clone, Copy, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    #[default]
    None,
    Gzip,
}

/// The part of `google.rpc.Status` that explains an error response.
#[derive(Message)]
struct ErrorStatus {
    #[prost(string, tag = "2")]
    message: String,
}

/// A response after which the same request must not be sent again. Each string is the receiver's reason.
pub enum Outcome {
    Accepted,
    /// The receiver rejected this many spans, and accepted the others.
    PartlyRejected(usize, String),
    /// The request may be too large or have an invalid span, so a part of it may be accepted.
    Invalid(String),
}

/// An OTLP receiver, as it is configured. All partitions share it.
#[derive(Clone)]
pub struct Receiver {
    endpoint: Endpoint,
    headers: Vec<(HeaderName, Secret)>,
    compression: Compression,
    clock: Clock,
    /// The time in the last `Retry-After`, in epoch milliseconds, and the failure to report until then.
    throttling: Arc<Mutex<Option<(i64, Failure)>>>,
}

impl Receiver {
    /// Validates the setting `headers`.
    pub(crate) fn new(
        endpoint: Endpoint,
        headers: &BTreeMap<String, SecretSource>,
        compression: Compression,
        Environment { access, clock, .. }: &Environment,
    ) -> Result<Self, String> {
        let header = |(name, source): (&String, _)| match name.parse::<HeaderName>() {
            Ok(name) if RESERVED_HEADERS.contains(&name.as_str()) => {
                Err(format!("headers: {name} cannot be changed"))
            }
            Ok(name) => Ok((name, access.secret(source)?)),
            Err(_) => Err("headers: a key is not a valid HTTP header name".to_owned()),
        };
        let headers = headers.iter().map(header).collect::<Result<_, _>>()?;
        Ok(Self { endpoint, headers, compression, clock: clock.clone(), throttling: Arc::default() })
    }

    /// Reads the secrets and creates a client.
    pub fn connect(&self) -> Result<Sender, Failure> {
        let mut headers = vec![("content-type".to_owned(), PROTOBUF.to_owned())];
        if self.compression == Compression::Gzip {
            headers.push(("content-encoding".to_owned(), "gzip".to_owned()));
        }
        for (name, secret) in &self.headers {
            let value = secret.read()?;
            if value.parse::<HeaderValue>().is_err() {
                return Err(Failure::from(format!(
                    "{secret} must contain a single line for the header {name}"
                )));
            }
            headers.push((name.to_string(), value));
        }
        Ok(Sender { receiver: self.clone(), client: self.endpoint.client()?, headers })
    }
}

/// A connection to a receiver.
pub struct Sender {
    receiver: Receiver,
    client: Client,
    headers: Vec<(String, String)>,
}

impl Sender {
    /// Sends a request without spans, whose encoding is empty.
    pub fn test(&self) -> Result<String, Failure> {
        let response = self.post(&[])?;
        if !response.status.is_success() {
            return Err(self.client.failure(&response));
        }
        Ok(format!("{} accepted an empty export request", self.client.origin()))
    }

    /// Sends an encoded `ExportTraceServiceRequest`. A failure means that it should be retried.
    pub fn send(&self, request: &[u8]) -> Result<Outcome, Failure> {
        let now_ms = || self.receiver.clock.wall().ms();
        if let Some((_, failure)) =
            locked(&self.receiver.throttling).as_ref().filter(|(until_ms, _)| now_ms() < *until_ms)
        {
            return Err(failure.clone());
        }
        let response = self.post(request)?;
        match response.status.as_u16() {
            200..300 => Ok(success(&response)),
            400 | 413 | 422 | 500 => Ok(Outcome::Invalid(reason(&response))),
            // OTLP retries only 429, 502, 503 and 504. The remaining statuses point to a wrong URL or wrong credentials,
            // which would send every span to the dead-letter file, so the sink waits until they are corrected.
            _ => {
                let failure = self.client.failure(&response);
                if let Some(until_ms) = retry_at_ms(&response, now_ms()) {
                    *locked(&self.receiver.throttling) = Some((until_ms, failure.clone()));
                }
                Err(failure)
            }
        }
    }

    fn post(&self, request: &[u8]) -> Result<HttpResponse, Failure> {
        let body = match self.receiver.compression {
            Compression::None => Bytes::copy_from_slice(request),
            Compression::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
                Bytes::from(encoder.write_all(request).and_then(|()| encoder.finish()).map_err(Failure::of)?)
            }
        };
        let headers: Vec<_> =
            self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let path = if self.client.has_path() { "" } else { "/v1/traces" };
        let response = self.client.send(self.client.request("POST", path, &headers, body)?)?;
        // The user interfaces of tracing systems respond to any path with their start page.
        if response.status == 200 && !response.body.is_empty() && has_type(&response, "text/html") {
            return Err(Failure::from(format!(
                "{} responded with a web page; url must name an OTLP receiver",
                self.client.origin()
            )));
        }
        Ok(response)
    }
}

fn has_type(response: &HttpResponse, media_type: &str) -> bool {
    response
        .headers
        .get("content-type")
        .is_some_and(|value| value.as_bytes().starts_with(media_type.as_bytes()))
}

/// Some receivers respond with JSON or text, although the specification requires protobuf.
fn decode<M: Message + Default>(response: &HttpResponse) -> Option<M> {
    has_type(response, PROTOBUF).then(|| M::decode(&response.body[..]).ok()).flatten()
}

fn shortened(message: &str) -> String {
    message.chars().take(MESSAGE_LENGTH_MAX).collect()
}

fn success(response: &HttpResponse) -> Outcome {
    match decode::<ExportTraceServiceResponse>(response).and_then(|it| it.partial_success) {
        Some(partial) if partial.rejected_spans > 0 => Outcome::PartlyRejected(
            usize::try_from(partial.rejected_spans).unwrap_or(usize::MAX),
            format!("partial success: {}", shortened(&partial.error_message)),
        ),
        _ => Outcome::Accepted,
    }
}

fn reason(response: &HttpResponse) -> String {
    match decode::<ErrorStatus>(response) {
        Some(status) => format!("status {}: {}", response.status.as_u16(), shortened(&status.message)),
        None => excerpt(response),
    }
}
