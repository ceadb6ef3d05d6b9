//! The load generator's client of the REST API. Connections are reused, and carry one request at a time.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

use bytes::Bytes;
use http::request::Builder;
use http::{Method, Request, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tidemill_core::address::BrokerAddress;
use tidemill_grpc::InTopic;
use tidemill_grpc::metadata::IDEMPOTENCY_METADATA;
use tidemill_grpc::proto::gateway::{
    ActivateJobsRequest, CompleteJobRequest, CreateProcessInstanceRequest,
    CreateProcessInstanceWithResultRequest, PublishMessageRequest, Resource,
};
use tidemill_outbound::limits::HTTP_CALL_TIME_MAX;
use tidemill_outbound::{ClientTls, HttpClient, HttpResponse, RequestOptions, Routing};
use tonic::{Code, Status};

use super::LoadError;
use super::calls::{Job, JobVariables};
use super::options::Connector;

const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// More than the requests that any run has in flight, so that no connection is closed for lack of space.
const IDLE_COUNT_MAX: usize = 1 << 16;

/// A client of the REST API.
#[derive(Clone)]
pub struct RestClient {
    url: Rc<str>,
    headers: InTopic,
    http: Rc<HttpClient>,
}

#[derive(Deserialize)]
struct Jobs<'a> {
    #[serde(borrow)]
    jobs: Vec<JsonJob<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonJob<'a> {
    job_key: &'a str,
    process_instance_key: &'a str,
    element_id: String,
    variables: BTreeMap<&'a str, &'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Instance<'a> {
    process_instance_key: &'a str,
    variables: Option<&'a RawValue>,
}

fn broken(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Status> {
    serde_json::from_slice(if body.is_empty() { b"null" } else { body })
        .map_err(|error| Status::internal(error.to_string()))
}

/// The gRPC status that corresponds to an error response.
fn status_of(response: &HttpResponse) -> Status {
    let problem: Value = parse(&response.body).unwrap_or_default();
    let code = match response.status.as_u16() {
        400 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        409 => Code::FailedPrecondition,
        503 if problem["title"] == "RESOURCE_EXHAUSTED" => Code::ResourceExhausted,
        503 => Code::Unavailable,
        504 => Code::DeadlineExceeded,
        _ => Code::Unknown,
    };
    Status::new(code, problem["detail"].as_str().unwrap_or(&response.reason))
}

impl RestClient {
    /// A client for the address.
    ///
    /// # Errors
    /// The credentials or the certificates are invalid.
    pub fn of(
        address: &BrokerAddress,
        topic: Option<&str>,
        connector: &dyn Connector,
    ) -> Result<Self, LoadError> {
        let tls = if address.is_tls() { connector.tls()? } else { ClientTls::default() };
        Ok(Self::new(address, connector.in_topic(topic, address)?, tls))
    }

    pub(super) fn new(address: &BrokerAddress, headers: InTopic, tls: ClientTls) -> Self {
        Self {
            url: address.url().into(),
            headers,
            http: Rc::new(HttpClient::new(Routing::Direct, tls, IDLE_COUNT_MAX)),
        }
    }

    /// Sends a POST request.
    pub async fn ask(&self, path: &str, body: String) -> Result<Value, Status> {
        parse(&self.send(self.request(Method::POST, path), body).await?)
    }

    /// Sends a GET request.
    pub async fn get(&self, path: &str) -> Result<Value, Status> {
        parse(&self.send(self.request(Method::GET, path), String::new()).await?)
    }

    async fn send(&self, request: Builder, body: impl Into<Bytes>) -> Result<Bytes, Status> {
        let response = self.respond(request, body).await?;
        if response.status.is_success() { Ok(response.body) } else { Err(status_of(&response)) }
    }

    /// Sends a request, and returns the response whatever its status is.
    pub async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<(StatusCode, Value), Status> {
        let response = self.respond(self.request(method, path), body).await?;
        Ok((response.status, parse(&response.body)?))
    }

    fn request(&self, method: Method, path: &str) -> Builder {
        let request = Request::builder()
            .method(method)
            .uri([&self.url, path].concat())
            .header("content-type", "application/json");
        self.headers
            .metadata()
            .into_iter()
            .flatten()
            .fold(request, |request, (name, value)| request.header(name, value.as_bytes()))
    }

    async fn respond(&self, request: Builder, body: impl Into<Bytes>) -> Result<HttpResponse, Status> {
        let options = RequestOptions::within(HTTP_CALL_TIME_MAX, RESPONSE_BYTES_MAX);
        self.http.send(request.body(body.into()).map_err(broken)?, &options).await.map_err(broken)
    }

    /// Returns the IDs and keys of the deployed processes.
    pub async fn deploy(&self, resources: &[Resource]) -> Result<Vec<(String, i64)>, Status> {
        let (boundary, mut body) = (format!("tidemill-{:016x}", RandomState::new().hash_one(())), Vec::new());
        for Resource { name, content } in resources {
            let name = name.replace(['"', '\\', '\r', '\n'], "_");
            let head = format!(
                "--{boundary}\r\nContent-Disposition: form-data; name=\"resources\"; filename=\"{name}\"\r\n\r\n"
            );
            body.extend([head.as_bytes(), content, b"\r\n"].concat());
        }
        body.extend(format!("--{boundary}--\r\n").bytes());
        let mut request = self.request(Method::POST, "/v2/deployments");
        request.headers_mut().into_iter().for_each(|headers| drop(headers.remove("content-type")));
        let request = request.header("content-type", format!("multipart/form-data; boundary={boundary}"));
        let response: Value = parse(&self.send(request, body).await?)?;
        let processes = response["deployments"].as_array().into_iter().flatten().filter_map(|it| {
            let text = |name: &str| it["processDefinition"][name].as_str();
            Some((text("processDefinitionId")?.to_owned(), text("processDefinitionKey")?.parse().ok()?))
        });
        Ok(processes.collect())
    }

    /// See [`crate::calls::Caller::create`].
    pub async fn create(
        &self,
        request: CreateProcessInstanceWithResultRequest,
        idempotency_key: Option<String>,
    ) -> Result<(i64, String), Status> {
        let awaited = match request.request_timeout {
            0 => String::new(),
            ms => format!(
                r#","awaitCompletion":true,"requestTimeout":{ms},"fetchVariables":{}"#,
                json!(request.fetch_variables)
            ),
        };
        let CreateProcessInstanceRequest { process_definition_key: key, variables, .. } =
            request.request.unwrap_or_default();
        let mut request = self.request(Method::POST, "/v2/process-instances");
        if let Some(idempotency_key) = idempotency_key {
            request = request.header(IDEMPOTENCY_METADATA, idempotency_key);
        }
        let response = self
            .send(request, format!(r#"{{"processDefinitionKey":"{key}","variables":{variables}{awaited}}}"#))
            .await?;
        let instance: Instance<'_> = parse(&response)?;
        Ok((
            parse(instance.process_instance_key.as_bytes())?,
            instance.variables.map_or("", RawValue::get).to_owned(),
        ))
    }

    /// Polls once.
    pub async fn activate(
        &self,
        request: &ActivateJobsRequest,
        take: impl Fn(Job<'_>),
    ) -> Result<(), Status> {
        let body = json!({
            "type": request.r#type, "worker": request.worker, "timeout": request.timeout, "fetchVariable": request.fetch_variable,
            "maxJobsToActivate": request.max_jobs_to_activate, "requestTimeout": request.request_timeout,
        });
        let response = self.send(self.request(Method::POST, "/v2/jobs/activation"), body.to_string()).await?;
        for job in parse::<Jobs<'_>>(&response)?.jobs {
            take(Job {
                key: parse(job.job_key.as_bytes())?,
                process_instance_key: parse(job.process_instance_key.as_bytes())?,
                element_id: job.element_id,
                variables: JobVariables::Parsed(job.variables),
            });
        }
        Ok(())
    }

    pub async fn complete(
        &self,
        CompleteJobRequest { job_key, variables, .. }: &CompleteJobRequest,
    ) -> Result<(), Status> {
        let body =
            if variables.is_empty() { "{}".to_owned() } else { format!(r#"{{"variables":{variables}}}"#) };
        self.ask(&format!("/v2/jobs/{job_key}/completion"), body).await.map(drop)
    }

    pub async fn publish(&self, request: &PublishMessageRequest) -> Result<(), Status> {
        let body = json!({
            "name": request.name, "correlationKey": request.correlation_key, "timeToLive": request.time_to_live,
            "variables": parse::<Value>(request.variables.as_bytes())?,
        });
        self.ask("/v2/messages/publication", body.to_string()).await.map(drop)
    }
}
