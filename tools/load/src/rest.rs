//! The load generator's client of the REST API. Connections are reused, and carry one request at a time.

use std::rc::Rc;

use http::request::Builder;
use http::{Method, Request, StatusCode};
use serde_json::{Value, json};
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::metadata::IDEMPOTENCY_METADATA;
use tidemill_outbound::limits::HTTP_CALL_TIME_MAX;
use tidemill_outbound::{ClientTls, HttpClient, RequestOptions, Routing};
use tonic::Status;

use super::LoadError;
use super::options::Connector;

const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// More than the requests that any run has in flight, so that no connection is closed for lack of space.
const IDLE_COUNT_MAX: usize = 1 << 16;

/// A client of the REST API.
#[derive(Clone)]
pub struct RestClient {
    address: BrokerAddress,
    authorization: Option<String>,
    http: Rc<HttpClient>,
}

/// A job as this tool needs it.
pub struct Job {
    pub key: i64,
    pub process_instance_key: i64,
}

fn broken(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

/// Keys are texts.
fn key(value: &Value, name: &str) -> Result<i64, Status> {
    let key = value[name].as_str().and_then(|text| text.parse().ok());
    key.ok_or_else(|| Status::internal(format!("{name} is missing from the response {value}")))
}

impl RestClient {
    /// A client for the address.
    ///
    /// # Errors
    /// It cannot speak TLS, or the login is incomplete.
    pub fn of(address: &BrokerAddress, connector: &dyn Connector) -> Result<Self, LoadError> {
        if address.is_tls() {
            return Err(LoadError::Option(
                "--rest and --verify-history require an http:// address; TLS is not supported".into(),
            ));
        }
        let authorization = connector.authorization(address)?;
        Ok(Self::new(address.clone(), authorization))
    }

    pub(super) fn new(address: BrokerAddress, authorization: Option<String>) -> Self {
        let http = Rc::new(HttpClient::new(Routing::Direct, ClientTls::default(), IDLE_COUNT_MAX));
        Self { address, authorization, http }
    }

    /// Sends a POST request.
    pub async fn ask(&self, path: &str, body: String) -> Result<Value, Status> {
        self.send(self.request(Method::POST, path), body).await
    }

    /// Sends a GET request.
    pub async fn get(&self, path: &str) -> Result<Value, Status> {
        self.send(self.request(Method::GET, path), String::new()).await
    }

    async fn send(&self, request: Builder, body: String) -> Result<Value, Status> {
        let (status, response) = self.respond(request, body).await?;
        if status.is_success() { Ok(response) } else { Err(broken(&response["detail"])) }
    }

    /// Sends a request, and returns the response whatever its status is.
    pub async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<(StatusCode, Value), Status> {
        self.respond(self.request(method, path), body).await
    }

    fn request(&self, method: Method, path: &str) -> Builder {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.address.url()));
        let mut request = request.header("content-type", "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization);
        }
        request
    }

    async fn respond(&self, request: Builder, body: String) -> Result<(StatusCode, Value), Status> {
        let options = RequestOptions::within(HTTP_CALL_TIME_MAX, RESPONSE_BYTES_MAX);
        let response =
            self.http.send(request.body(body.into()).map_err(broken)?, &options).await.map_err(broken)?;
        let json = serde_json::from_slice(if response.body.is_empty() { b"null" } else { &response.body });
        Ok((response.status, json.map_err(broken)?))
    }

    /// Creates an instance, and waits for its end unless that is not wanted. `variables` is a JSON object.
    pub async fn create(
        &self,
        definition_key: i64,
        variables: &str,
        result_ms: Option<i64>,
        idempotency_key: Option<String>,
    ) -> Result<i64, Status> {
        let awaited = result_ms.map_or(String::new(), |timeout_ms| {
            format!(r#","awaitCompletion":true,"requestTimeout":{timeout_ms},"fetchVariables":["bench_id"]"#)
        });
        let body =
            format!(r#"{{"processDefinitionKey":"{definition_key}","variables":{variables}{awaited}}}"#);
        let mut request = self.request(Method::POST, "/v2/process-instances");
        if let Some(idempotency_key) = idempotency_key {
            request = request.header(IDEMPOTENCY_METADATA, idempotency_key);
        }
        key(&self.send(request, body).await?, "processInstanceKey")
    }

    /// Waits for jobs.
    pub async fn activate(
        &self,
        job_type: &str,
        timeout_ms: i64,
        count_max: i32,
    ) -> Result<Vec<Job>, Status> {
        let wanted = json!({
            "type": job_type, "worker": "load", "timeout": timeout_ms, "maxJobsToActivate": count_max,
            "requestTimeout": 5_000, "fetchVariable": ["bench_id"],
        });
        let answer = self.ask("/v2/jobs/activation", wanted.to_string()).await?;
        let jobs = answer["jobs"].as_array().map_or(&[][..], Vec::as_slice);
        let job =
            |job| Ok(Job { key: key(job, "jobKey")?, process_instance_key: key(job, "processInstanceKey")? });
        jobs.iter().map(job).collect()
    }

    /// Completes a job.
    pub async fn complete(&self, job_key: i64) -> Result<(), Status> {
        self.ask(&format!("/v2/jobs/{job_key}/completion"), "{}".to_owned()).await.map(drop)
    }
}
