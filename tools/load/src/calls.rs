//! The calls of creators and workers, over gRPC or REST. Both take the messages of the gRPC API.

use std::collections::BTreeMap;

use prost::Message;
use serde_json::value::RawValue;
use tidemill_grpc::proto::gateway::{
    ActivateJobsRequest, ActivateJobsResponse, ActivatedJob, CompleteJobRequest, CompleteJobResponse,
    CreateProcessInstanceResponse, CreateProcessInstanceWithResultRequest,
    CreateProcessInstanceWithResultResponse, PublishMessageRequest, PublishMessageResponse,
    StreamActivatedJobsRequest,
};
use tonic::Status;

use crate::direct::{DirectClient, DirectMessages};
use crate::rest::RestClient;
use crate::{Connector, LoadError, LoadOptions};

const CREATE: &str = "/gateway_protocol.Gateway/CreateProcessInstance";
const CREATE_WITH_RESULT: &str = "/gateway_protocol.Gateway/CreateProcessInstanceWithResult";
const STREAM_JOBS: &str = "/gateway_protocol.Gateway/StreamActivatedJobs";
const ACTIVATE_JOBS: &str = "/gateway_protocol.Gateway/ActivateJobs";
const PUBLISH_MESSAGE: &str = "/gateway_protocol.Gateway/PublishMessage";
const COMPLETE_JOB: &str = "/gateway_protocol.Gateway/CompleteJob";

/// The fields of a job that workers read.
pub struct Job<'a> {
    pub key: i64,
    pub process_instance_key: i64,
    pub element_id: String,
    pub variables: JobVariables<'a>,
}

/// With either protocol, a worker parses the variables once.
pub enum JobVariables<'a> {
    Text(&'a str),
    Parsed(BTreeMap<&'a str, &'a RawValue>),
}

fn pass_job(
    ActivatedJob { key, process_instance_key, element_id, variables, .. }: ActivatedJob,
    take: impl Fn(Job<'_>),
) {
    take(Job { key, process_instance_key, element_id, variables: JobVariables::Text(&variables) });
}

/// A client. Its clones share its connections.
#[derive(Clone)]
pub enum Caller {
    Grpc(DirectClient),
    Rest(RestClient),
}

impl Caller {
    /// The client with this number.
    ///
    /// # Errors
    /// The credentials or the certificates are invalid.
    pub fn connect(
        options: &LoadOptions,
        connector: &dyn Connector,
        number: usize,
    ) -> Result<Self, LoadError> {
        let topic = options.topic.as_deref();
        match &options.rest {
            Some(address) => RestClient::of(address, topic, connector).map(Self::Rest),
            None => DirectClient::new(&options.address[number % options.address.len()], topic, connector)
                .map(Self::Grpc),
        }
    }

    /// Creates an instance, and waits for its result unless the timeout is 0. Returns its key and the fetched variables.
    pub async fn create(
        &self,
        request: CreateProcessInstanceWithResultRequest,
        key: Option<String>,
    ) -> Result<(i64, String), Status> {
        match self {
            Self::Rest(client) => Box::pin(client.create(request, key)).await,
            Self::Grpc(client) if request.request_timeout == 0 => {
                let response: CreateProcessInstanceResponse =
                    client.ask(CREATE, &request.request.unwrap_or_default(), key).await?;
                Ok((response.process_instance_key, String::new()))
            }
            Self::Grpc(client) => {
                let response: CreateProcessInstanceWithResultResponse =
                    client.ask(CREATE_WITH_RESULT, &request, key).await?;
                Ok((response.process_instance_key, response.variables))
            }
        }
    }

    /// Polls once.
    pub async fn activate(
        &self,
        request: &ActivateJobsRequest,
        take: impl Fn(Job<'_>),
    ) -> Result<(), Status> {
        match self {
            Self::Rest(client) => client.activate(request, take).await,
            Self::Grpc(client) => {
                each(client.call(ACTIVATE_JOBS, request, None), |batch: ActivateJobsResponse| {
                    batch.jobs.into_iter().for_each(|job| pass_job(job, &take))
                })
                .await
            }
        }
    }

    pub async fn complete(&self, request: &CompleteJobRequest) -> Result<(), Status> {
        match self {
            Self::Rest(client) => Box::pin(client.complete(request)).await,
            Self::Grpc(client) => {
                client.ask::<CompleteJobResponse>(COMPLETE_JOB, request, None).await.map(drop)
            }
        }
    }

    pub async fn publish(&self, request: &PublishMessageRequest) -> Result<(), Status> {
        match self {
            Self::Rest(client) => Box::pin(client.publish(request)).await,
            Self::Grpc(client) => {
                client.ask::<PublishMessageResponse>(PUBLISH_MESSAGE, request, None).await.map(drop)
            }
        }
    }
}

/// Reads a job stream until it ends.
pub async fn stream_jobs(
    client: &DirectClient,
    request: &StreamActivatedJobsRequest,
    take: impl Fn(Job<'_>),
) -> Result<(), Status> {
    each(client.call(STREAM_JOBS, request, None), |job| pass_job(job, &take)).await
}

async fn each<M: Message + Default>(mut messages: DirectMessages, take: impl Fn(M)) -> Result<(), Status> {
    while let Some(message) = messages.next().await? {
        take(message);
    }
    Ok(())
}
