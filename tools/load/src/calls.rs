//! Calls of the gateway's gRPC service: past the library over plain TCP, by the library with TLS or a login.

use http::uri::PathAndQuery;
use prost::Message;
use tidemill_grpc::InTopic;
use tidemill_grpc::metadata::{IDEMPOTENCY_METADATA, TOPIC_METADATA};
use tonic::client::Grpc;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::LoadError;
use super::direct::{DirectClient, DirectMessages};
use super::options::{Connector, LoadOptions};

/// HTTP/2 window of a connection. The library allows half of it for small unread frames. With the default, a few
/// hundred simultaneous answers would end the connection.
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// The methods that a load needs.
pub mod method {
    pub const CREATE: &str = "/gateway_protocol.Gateway/CreateProcessInstance";
    pub const CREATE_WITH_RESULT: &str = "/gateway_protocol.Gateway/CreateProcessInstanceWithResult";
    pub const STREAM_JOBS: &str = "/gateway_protocol.Gateway/StreamActivatedJobs";
    pub const ACTIVATE_JOBS: &str = "/gateway_protocol.Gateway/ActivateJobs";
    pub const PUBLISH_MESSAGE: &str = "/gateway_protocol.Gateway/PublishMessage";
    pub const COMPLETE_JOB: &str = "/gateway_protocol.Gateway/CompleteJob";
}

/// The channel of the library, with what goes along with each call.
pub type Library = InterceptedService<Channel, InTopic>;

/// A client with a connection of its own.
#[derive(Clone)]
pub enum Caller {
    Direct(DirectClient),
    Library(Box<Grpc<Library>>),
}

/// The messages that answer a call.
pub enum Messages<M> {
    Direct(DirectMessages),
    Library(Box<Streaming<M>>),
}

/// Connects by the library.
///
/// # Errors
/// The options do not fit together, or there is no token.
pub fn library(
    options: &LoadOptions,
    connector: &dyn Connector,
    number: usize,
) -> Result<Library, LoadError> {
    let address = &options.address[number % options.address.len()];
    let endpoint = connector.endpoint(address)?;
    let endpoint = endpoint.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    let topic = connector.in_topic(options.topic.as_deref(), address)?;
    Ok(InterceptedService::new(endpoint.connect_lazy(), topic))
}

impl Caller {
    /// The client with this number.
    ///
    /// # Errors
    /// The options do not fit together, or there is no token.
    pub fn connect(
        options: &LoadOptions,
        connector: &dyn Connector,
        number: usize,
    ) -> Result<Self, LoadError> {
        let address = &options.address[number % options.address.len()];
        let url = address.url();
        if let Some(place) = url.strip_prefix("http://")
            && connector.authorization(address)?.is_none()
        {
            let topic = options.topic.iter().map(|topic| (TOPIC_METADATA, topic.clone())).collect();
            return Ok(Self::Direct(DirectClient::new(place.trim_end_matches('/').to_owned(), topic)));
        }
        Ok(Self::Library(Box::new(Grpc::new(library(options, connector, number)?))))
    }

    /// Calls a method that answers with one message.
    ///
    /// # Errors
    /// What the gateway says, or that it does not answer.
    pub async fn ask<Q, M>(
        &mut self,
        method: &'static str,
        request: Q,
        idempotency_key: Option<String>,
    ) -> Result<M, Status>
    where
        Q: Message + 'static,
        M: Message + Default + 'static,
    {
        match self {
            Self::Direct(client) => client.ask(method, &request, idempotency_key).await,
            Self::Library(client) => {
                client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
                let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, M>::default());
                let mut request = Request::new(request);
                if let Some(key) = idempotency_key {
                    request.metadata_mut().insert(IDEMPOTENCY_METADATA, key.parse().expect("keys are ASCII"));
                }
                client.unary(request, path, codec).await.map(tonic::Response::into_inner)
            }
        }
    }

    /// Calls a method that answers with several messages.
    ///
    /// # Errors
    /// What the gateway says, or that it does not answer.
    pub async fn messages<Q, M>(&mut self, method: &'static str, request: Q) -> Result<Messages<M>, Status>
    where
        Q: Message + 'static,
        M: Message + Default + 'static,
    {
        match self {
            Self::Direct(client) => Ok(Messages::Direct(client.call(method, &request, None))),
            Self::Library(client) => {
                client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
                let (path, codec) = (PathAndQuery::from_static(method), ProstCodec::<Q, M>::default());
                let answer = client.server_streaming(Request::new(request), path, codec).await?;
                Ok(Messages::Library(Box::new(answer.into_inner())))
            }
        }
    }
}

impl<M: Message + Default> Messages<M> {
    /// The next one, `None` after the last.
    ///
    /// # Errors
    /// How the call ended.
    pub async fn next(&mut self) -> Result<Option<M>, Status> {
        match self {
            Self::Direct(messages) => messages.next().await,
            Self::Library(messages) => messages.message().await,
        }
    }
}
