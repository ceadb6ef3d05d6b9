//! The client of the broker's REST API.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The header that selects a topic.
pub(crate) const TOPIC_HEADER: &str = "tidemill-topic";

/// A response with any status, or the reason why there is none.
pub type TransportFuture<'a> =
    Pin<Box<dyn Future<Output = Result<Response<Bytes>, BrokerError>> + Send + 'a>>;

/// Carries requests to a broker, with the credentials that it needs.
pub trait Transport: Send + Sync {
    /// Sends a request whose URI is a path. Dropping the future cancels the request.
    fn send(&self, request: Request<Bytes>) -> TransportFuture<'_>;
}

/// A request to the broker that did not succeed.
#[derive(Clone, Debug)]
pub struct BrokerError {
    /// `None` if there was no response. The request may have taken effect nevertheless.
    pub status: Option<u16>,
    /// The title of the problem, such as `RESOURCE_EXHAUSTED`. It may be empty.
    pub title: String,
    /// The stable name of the cause. It may be empty.
    pub reason: String,
    /// The explanation.
    pub detail: String,
}

impl BrokerError {
    /// The request could not be sent, or its response was lost.
    pub fn without_response(detail: impl ToString) -> Self {
        Self { status: None, title: String::new(), reason: String::new(), detail: detail.to_string() }
    }

    /// Whether the same request may succeed later.
    pub fn is_transient(&self) -> bool {
        matches!(self.status, None | Some(429 | 502..=504))
    }
}

impl fmt::Display for BrokerError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            Some(status) => write!(out, "{} (status {status})", self.detail),
            None => out.write_str(&self.detail),
        }
    }
}

/// A topic of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its tenant; empty for the default tenant.
    pub tenant: String,
    /// The numbers of its partitions.
    pub partitions: Vec<u32>,
}

/// The client. Clones share the transport.
#[derive(Clone)]
pub struct Broker {
    transport: Arc<dyn Transport>,
    topic: Option<Arc<str>>,
}

impl Broker {
    /// A client for one topic, or for all topics that the credentials give access to.
    pub fn new(transport: Arc<dyn Transport>, topic: Option<&str>) -> Self {
        Self { transport, topic: topic.map(Arc::from) }
    }

    /// Whether this process runs the connectors of a topic.
    pub fn serves(&self, topic: &str) -> bool {
        self.topic.as_deref().is_none_or(|only| only == topic)
    }

    /// Sends a request whose URI is a path.
    ///
    /// # Errors
    /// There is no response, or its status is not a success.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, BrokerError> {
        let response = self.transport.send(request).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let problem: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        // Routes outside /v2 respond with one line of text.
        let line = std::str::from_utf8(response.body()).ok().and_then(|text| text.lines().next());
        let detail = problem["detail"].as_str().or(line.filter(|line| !line.starts_with(['<', '{'])));
        Err(BrokerError {
            status: Some(response.status().as_u16()),
            title: problem["title"].as_str().unwrap_or_default().to_owned(),
            reason: response
                .headers()
                .get("tidemill-reason")
                .and_then(|it| it.to_str().ok())
                .unwrap_or_default()
                .to_owned(),
            detail: detail.unwrap_or("the broker refused the request").to_owned(),
        })
    }

    /// Sends a request with an optional JSON body, and parses the response. An empty response counts as `null`.
    ///
    /// # Errors
    /// As for [`Self::send`], or the response has an unexpected format.
    pub async fn json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        topic: Option<&str>,
        body: Option<&Value>,
    ) -> Result<T, BrokerError> {
        self.json_with_headers(method, path, topic.map(|topic| (TOPIC_HEADER, topic)).as_slice(), body).await
    }

    /// Like [`Self::json`], with any headers.
    pub(crate) async fn json_with_headers<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<T, BrokerError> {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = match body {
            Some(body) => request
                .header(CONTENT_TYPE, "application/json")
                .body(serde_json::to_vec(body).expect("it is JSON").into()),
            None => request.body(Bytes::new()),
        };
        let request = request
            .map_err(|error| BrokerError { status: Some(400), ..BrokerError::without_response(error) })?;
        let body = self.send(request).await?.into_body();
        serde_json::from_slice(if body.is_empty() { b"null" } else { &body }).map_err(|error| {
            BrokerError::without_response(format!("cannot parse the broker's response: {error}"))
        })
    }

    /// The topics whose connectors this process runs.
    ///
    /// # Errors
    /// As for [`Self::json`], or the configured topic does not exist.
    pub async fn topics(&self) -> Result<Vec<Topic>, BrokerError> {
        #[derive(Deserialize)]
        struct Listing {
            topics: Vec<Topic>,
        }
        let Listing { mut topics } = self.json(Method::GET, "/topics", None, None).await?;
        topics.retain(|topic| self.serves(&topic.name));
        match &self.topic {
            Some(name) if topics.is_empty() => {
                let detail = format!("the topic '{name}' does not exist, or belongs to another tenant");
                Err(BrokerError {
                    status: Some(404),
                    title: "NOT_FOUND".to_owned(),
                    ..BrokerError::without_response(detail)
                })
            }
            _ => Ok(topics),
        }
    }
}
