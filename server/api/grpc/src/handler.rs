//! Adapts a typed handler to both paths that a call can take.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, TryFutureExt};
use http::Method;
use prost::Message;
use tidemill_cluster::topology::TopologySource;
use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_dispatch::auth::{AuthRecheck, Operation};
use tidemill_dispatch::{ApiError, ErrorCode, JobStream, OpenStreams, RequestContext};
use tidemill_identity::Requirement;
use tidemill_identity::audit::AuditKind;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::Service;
use tonic::server::Grpc;
use tonic::{Request, Response, Status};

use crate::codec::LimitedCodec;
use crate::framing::encoded_message;
use crate::request_body::RequestBody;
use crate::request_data::RequestData;
use crate::status::status;

/// The state that handlers share.
pub(crate) struct Shared {
    /// `None` without an HTTP API.
    pub(crate) resource_history: Option<tidemill_dispatch::ResourceHistory>,
    pub(crate) topology: Arc<dyn TopologySource>,
    pub(crate) open_streams: Arc<OpenStreams>,
}

/// The arguments of a handler apart from the request message.
pub(crate) struct Call {
    pub(crate) context: RequestContext,
    pub(crate) shared: std::rc::Rc<Shared>,
}

pub(crate) type Reply<T> = Result<Response<T>, ApiError>;
pub(crate) type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;
pub(crate) type FastResult = Result<FastResponse, Status>;
type FastHandler = Box<dyn Fn(&[u8], Call) -> LocalFuture<FastResult> + Send + Sync>;
type TonicHandler =
    Box<dyn Fn(http::Request<RequestData>, Call) -> LocalFuture<http::Response<Body>> + Send + Sync>;

/// A response of the fast path.
pub(crate) enum FastResponse {
    /// One message with its prefix.
    Message(Response<Vec<u8>>),
    /// Jobs, for as long as the caller is authorized.
    Jobs(Box<JobStream>, Option<AuthRecheck>),
}

/// An RPC with its handler.
pub(crate) struct Rpc {
    pub(crate) operation: Operation,
    /// Takes the bytes of one uncompressed message. `None` if the RPC has no fast path.
    pub(crate) fast: Option<FastHandler>,
    pub(crate) tonic: TonicHandler,
    /// Whether its messages have jobs, whose delivery must be tracked.
    pub(crate) returns_jobs: bool,
}

impl Rpc {
    /// An RPC with one response. `name` is its path without the first slash.
    pub(crate) fn unary<Q, A, F>(
        name: &str,
        requirement: Requirement,
        handler: impl Fn(Q, Call) -> F + Copy + Send + Sync + 'static,
    ) -> Self
    where
        Q: Message + Default + 'static,
        A: Message + 'static,
        F: Future<Output = Reply<A>> + 'static,
    {
        let tonic = move |request: http::Request<RequestData>, call| -> LocalFuture<_> {
            Box::pin(
                async move { server().unary(Once(Some(call), handler), request.map(RequestBody::new)).await },
            )
        };
        Self::new(name, requirement, Box::new(tonic)).with_fast_path(move |request: Q, call| async move {
            Ok(FastResponse::Message(
                handler(request, call).await?.map(|response| encoded_message(&response)),
            ))
        })
    }

    /// An RPC with a stream of responses.
    pub(crate) fn streaming<Q, A, S, F>(
        name: &str,
        requirement: Requirement,
        handler: impl Fn(Q, Call) -> F + Copy + Send + Sync + 'static,
    ) -> Self
    where
        Q: Message + Default + 'static,
        A: Message + 'static,
        S: Stream<Item = Result<A, Status>> + Send + 'static,
        F: Future<Output = Reply<S>> + 'static,
    {
        let tonic = move |request: http::Request<RequestData>, call| -> LocalFuture<_> {
            Box::pin(async move {
                server().server_streaming(Once(Some(call), handler), request.map(RequestBody::new)).await
            })
        };
        Self::new(name, requirement, Box::new(tonic))
    }

    fn new(name: &str, requirement: Requirement, tonic: TonicHandler) -> Self {
        let operation = Operation::new(Method::POST, format!("/{name}"), requirement);
        Self { operation, fast: None, tonic, returns_jobs: false }
    }

    pub(crate) fn with_fast_path<Q, F>(self, handler: impl Fn(Q, Call) -> F + Send + Sync + 'static) -> Self
    where
        Q: Message + Default,
        F: Future<Output = Result<FastResponse, ApiError>> + 'static,
    {
        let fast = move |message: &[u8], call| -> LocalFuture<FastResult> {
            match Q::decode(message) {
                Ok(request) => Box::pin(handler(request, call).map_err(status)),
                // tonic also reports a decoding error as INTERNAL.
                Err(error) => failed(status(ApiError::new(ErrorCode::Internal, error.to_string()))),
            }
        };
        Self { fast: Some(Box::new(fast)), ..self }
    }

    pub(crate) fn audit(mut self, kind: AuditKind) -> Self {
        self.operation.audit = Some(kind);
        self
    }

    pub(crate) fn long_lived(mut self) -> Self {
        self.operation.is_long_lived = true;
        self
    }

    pub(crate) fn returns_jobs(self) -> Self {
        Self { returns_jobs: true, ..self.long_lived() }
    }
}

/// A call that fails at once.
pub(crate) fn failed(status: Status) -> LocalFuture<FastResult> {
    Box::pin(std::future::ready(Err(status)))
}

fn server<A: Message + 'static, Q: Message + Default + 'static>() -> Grpc<LimitedCodec<A, Q>> {
    // Node's SDK compresses its requests. The limit applies to the decompressed message.
    Grpc::new(LimitedCodec(PhantomData))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .accept_compressed(CompressionEncoding::Gzip)
}

/// A handler as the service that tonic calls once.
struct Once<H>(Option<Call>, H);

impl<Q, A, F: Future<Output = Reply<A>> + 'static, H: Fn(Q, Call) -> F> Service<Request<Q>> for Once<H> {
    type Response = Response<A>;
    type Error = Status;
    type Future = LocalFuture<Result<Response<A>, Status>>;

    fn poll_ready(&mut self, _: &mut std::task::Context<'_>) -> std::task::Poll<Result<(), Status>> {
        std::task::Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Q>) -> Self::Future {
        Box::pin(self.1(request.into_inner(), self.0.take().expect("tonic calls it once")).map_err(status))
    }
}
