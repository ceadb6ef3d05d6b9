//! Admits a call and runs its handler.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderValue, Request, Response};
use tidemill_cluster::topology::TopologySource;
use tidemill_dispatch::auth::{self, AuthRecheck, Client, Guard, Principal};
use tidemill_dispatch::error::exhausted;
use tidemill_dispatch::{ApiError, ErrorCode, OpenStreams, RequestContext};
use tidemill_dispatch::{REASON_HEADER, Reason};
use tonic::Status;
use tonic::body::Body;

use crate::call_headers::CallHeaders;
use crate::framing::GRPC_PREFIX_BYTES;
use crate::handler::{Call, FastResponse, FastResult, LocalFuture, Rpc, Shared, failed};
use crate::request_data::RequestData;
use crate::response_body::ResponseBody;
use crate::status::status;

/// Limit for the open calls of one gateway thread, including polls and streams. Each may use some kilobytes.
const OPEN_CALL_COUNT_MAX: usize = 16_384;

/// The gRPC services of one gateway thread.
#[derive(Clone)]
pub struct Services {
    open_count: Rc<Cell<usize>>,
    shared: Rc<Shared>,
    guard: Option<Guard>,
}

impl Services {
    /// `guard` is `None` if authentication is disabled.
    pub fn new(
        topology: Arc<dyn TopologySource>,
        open_streams: Arc<OpenStreams>,
        resource_history: Option<tidemill_dispatch::ResourceHistory>,
        guard: Option<Guard>,
    ) -> Self {
        Self {
            open_count: Rc::default(),
            shared: Rc::new(Shared { resource_history, topology, open_streams }),
            guard,
        }
    }
}

/// The services for the client of one connection.
#[derive(Clone)]
pub(crate) struct ClientServices {
    pub(crate) services: Services,
    pub(crate) client: Client,
}

/// Counts a call while it is open.
pub(crate) struct OpenCall(Rc<Cell<usize>>);

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}

impl ClientServices {
    /// Counts a new call. Returns a status too if the call must be refused.
    pub(crate) fn open_call(&self) -> (OpenCall, Option<Status>) {
        let count = &self.services.open_count;
        count.update(|count| count + 1);
        let refusal = || status(exhausted("Too many calls are open on this gateway thread; try again later"));
        (OpenCall(count.clone()), (count.get() > OPEN_CALL_COUNT_MAX).then(refusal))
    }

    /// Starts a call on the fast path, if its body qualifies.
    pub(crate) fn fast(&self, headers: &Rc<CallHeaders>, body: &[u8]) -> Option<LocalFuture<FastResult>> {
        let rpc = headers.rpc.filter(|_| headers.is_fast(body))?;
        let (handler, message) = (rpc.fast.as_ref()?, &body[GRPC_PREFIX_BYTES..]);
        if self.services.guard.is_none()
            && auth::try_access(rpc.operation.requirement, || headers.is_proxied) == Some(Ok(()))
        {
            return Some(
                self.call(headers, Principal::unrestricted())
                    .map_or_else(failed, |call| handler(message, call)),
            );
        }
        let (this, headers, message) = (self.clone(), headers.clone(), message.to_vec());
        Some(Box::pin(async move {
            let outcome = |result: &FastResult| result.as_ref().err().map(Status::code);
            match this.admitted(rpc, &headers, move |call| handler(&message, call), outcome).await? {
                (Ok(FastResponse::Jobs(jobs, _)), recheck) => Ok(FastResponse::Jobs(jobs, recheck)),
                (result, _) => result,
            }
        }))
    }

    /// Starts a call whose messages tonic decodes and encodes.
    pub(crate) fn tonic(
        &self,
        headers: &Rc<CallHeaders>,
        body: RequestData,
    ) -> LocalFuture<Response<ResponseBody>> {
        let (this, headers) = (self.clone(), headers.clone());
        Box::pin(async move {
            let result = this.tonic_response(&headers, body).await;
            let (mut response, recheck) = result.unwrap_or_else(|status| (status.into_http(), None));
            // tonic reports a message over the limit as OUT_OF_RANGE. Clients of Zeebe expect RESOURCE_EXHAUSTED.
            if let Some(code) = response.headers_mut().get_mut("grpc-status").filter(|code| **code == "11") {
                *code = HeaderValue::from_static("8");
                response
                    .headers_mut()
                    .insert(REASON_HEADER, HeaderValue::from_static(Reason::TooLarge.name()));
            }
            let has_jobs = headers.rpc.is_some_and(|rpc| rpc.returns_jobs);
            response.map(|body| ResponseBody::new(body, has_jobs, recheck))
        })
    }

    async fn tonic_response(
        &self,
        headers: &CallHeaders,
        body: RequestData,
    ) -> Result<(Response<Body>, Option<AuthRecheck>), Status> {
        let Some(rpc) = headers.rpc else {
            if let Some(guard) = &self.services.guard {
                guard.authenticate(&headers.head.headers, &self.client).await.map_err(status)?;
            }
            let message = format!("unknown RPC {:.200}", headers.head.uri.path());
            return Err(status(ApiError::new(ErrorCode::Unimplemented, message)));
        };
        let mut request = Request::new(body);
        request.headers_mut().clone_from(&headers.head.headers);
        // A failure is in the response's headers; success follows in its trailers.
        let outcome = |response: &Response<Body>| {
            Status::from_header_map(response.headers()).map(|status| status.code())
        };
        self.admitted(rpc, headers, |call| (rpc.tonic)(request, call), outcome).await
    }

    /// Runs a handler if the caller is authorized. `failure` extracts the error code for the audit log.
    async fn admitted<T>(
        &self,
        rpc: &Rpc,
        headers: &CallHeaders,
        handler: impl FnOnce(Call) -> LocalFuture<T>,
        failure: impl FnOnce(&T) -> Option<tonic::Code>,
    ) -> Result<(T, Option<AuthRecheck>), Status> {
        auth::access(rpc.operation.requirement, headers.is_proxied).await.map_err(status)?;
        let Some(guard) = &self.services.guard else {
            return Ok((handler(self.call(headers, Principal::unrestricted())?).await, None));
        };
        let admission =
            guard.admit(&rpc.operation, &rpc.operation.path, &headers.head.headers, &self.client).await;
        let admission = admission.map_err(status)?;
        let (call, recheck) = (self.call(headers, admission.principal.clone()), admission.recheck.clone());
        let outcome = |result: &Result<T, Status>| {
            let code = result.as_ref().map_or_else(|status| Some(status.code()), failure);
            code.map_or_else(|| "done".to_owned(), |code| code.to_string())
        };
        let served = admission.serve(async { Ok(handler(call?).await) }, outcome).await;
        Ok((served.map_err(status)??, recheck))
    }

    fn call(&self, headers: &CallHeaders, principal: Principal) -> Result<Call, Status> {
        let options = headers.options.clone().map_err(status)?;
        Ok(Call { context: RequestContext { principal, options }, shared: self.services.shared.clone() })
    }
}
