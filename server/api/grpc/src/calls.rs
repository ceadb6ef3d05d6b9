//! Runs the calls of one connection and writes their responses.

use std::rc::Rc;
use std::task::{Context, Poll};

use http::{HeaderMap, StatusCode};
use tidemill_dispatch::JobStream;
use tidemill_http2::{Connection, ErrorCode, StreamId};
use tidemill_identity::Refusal;
use tonic::{Response, Status};

use crate::call_headers::CallHeaders;
use crate::framing::{RESPONSE_FIELDS, put_prefix, response_field};
use crate::handler::{FastResponse, FastResult, LocalFuture};
use crate::request_data::RequestData;
use crate::request_headers::NotGrpc;
use crate::response_body::{JobsInFlight, Part, ResponseBody};
use crate::service::ClientServices;
use crate::status::{deadline_passed, status};

pub(crate) type CallConnection = Connection<CallHeaders, JobsInFlight>;

/// Output size above which calls and clients wait for the socket.
pub(crate) const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// Jobs are batched up to this size.
const CHUNK_BYTES: usize = 16 * 1024;

/// The state of a call.
pub(crate) enum Work {
    /// The request is incomplete. Holds the bytes received so far.
    Reading(Rc<CallHeaders>, Vec<u8>),
    /// A call on the fast path.
    Fast(LocalFuture<FastResult>),
    /// A job stream, for as long as its caller is authorized.
    Jobs(Box<JobStream>, Option<LocalFuture<Refusal>>),
    /// tonic is handling the call.
    Tonic(LocalFuture<http::Response<ResponseBody>>, RequestData),
    /// tonic is streaming the response.
    Responding(ResponseBody, RequestData),
    /// The request gets an HTTP error.
    NotGrpc(NotGrpc),
}

/// The result of polling a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Next {
    /// Pending until woken.
    Wait,
    /// The output buffer is full.
    OutputFull,
    /// The response is complete.
    End,
}

/// Headers shared by all fast-path responses.
pub(crate) struct ResponseHeaders {
    message: HeaderMap,
    success: HeaderMap,
}

impl Default for ResponseHeaders {
    fn default() -> Self {
        Self { message: response_field(0), success: response_field(1) }
    }
}

impl Work {
    /// Passes a request to tonic with the body received so far, unless it is not a gRPC call.
    pub(crate) fn through_tonic(
        head: &Rc<CallHeaders>,
        services: &ClientServices,
        data: &[u8],
        is_end: bool,
    ) -> Self {
        if let Some(not_grpc) = head.not_grpc {
            return Self::NotGrpc(not_grpc);
        }
        let body = RequestData::default();
        body.push(data, is_end);
        Self::Tonic(services.tonic(head, body.clone()), body)
    }

    /// Appends request data.
    pub(crate) fn push(&self, data: &[u8], is_end: bool) {
        match self {
            Self::Tonic(_, body) | Self::Responding(_, body) => body.push(data, is_end),
            _ => unreachable!("only the library reads a request in parts"),
        }
    }

    /// Ends a call whose deadline has passed. As on cancellation, unsent jobs are yielded.
    pub(crate) fn expire(self, stream: StreamId, connection: &mut CallConnection) {
        if !matches!(self, Self::Jobs(..) | Self::Responding(..)) {
            respond_with(deadline_passed(), stream, connection);
        } else if connection.is_drained(stream) {
            end_with(&deadline_passed(), stream, connection);
        } else {
            // Trailers would wait behind data that the client does not read.
            connection.reset(stream, ErrorCode::Cancel);
        }
    }

    /// Advances the call.
    pub(crate) fn poll(
        &mut self,
        stream: StreamId,
        connection: &mut CallConnection,
        headers: &ResponseHeaders,
        context: &mut Context<'_>,
    ) -> Next {
        loop {
            let next = match self {
                Self::Reading(..) => Next::Wait,
                Self::Fast(work) => match work.as_mut().poll(context) {
                    Poll::Pending => Next::Wait,
                    Poll::Ready(Ok(FastResponse::Jobs(jobs, recheck))) => {
                        connection.respond(stream, StatusCode::OK, &headers.message, false);
                        let end = recheck.map(|recheck| Box::pin(recheck.revoked()) as LocalFuture<_>);
                        *self = Self::Jobs(jobs, end);
                        continue;
                    }
                    Poll::Ready(Ok(FastResponse::Message(answer))) => {
                        send_message(answer, stream, connection, headers);
                        Next::End
                    }
                    Poll::Ready(Err(status)) => {
                        respond_with(status, stream, connection);
                        Next::End
                    }
                },
                Self::Jobs(jobs, end) => send_jobs(jobs, end, stream, connection, context),
                Self::Tonic(call, body) => {
                    let polled = call.as_mut().poll(context);
                    connection.release(stream, body.taken());
                    let Poll::Ready(response) = polled else { return Next::Wait };
                    let (head, reply) = response.into_parts();
                    let is_end = reply.is_end();
                    connection.respond(stream, head.status, &head.headers, is_end);
                    if is_end {
                        return Next::End;
                    }
                    *self = Self::Responding(reply, body.clone());
                    continue;
                }
                Self::Responding(reply, body) => {
                    let next = send_reply(reply, stream, connection, context);
                    connection.release(stream, body.taken());
                    next
                }
                Self::NotGrpc(error) => {
                    connection.respond(stream, error.status, &error.headers(), false);
                    connection.send(stream, error.body.as_bytes(), None);
                    connection.finish(stream, &HeaderMap::new());
                    Next::End
                }
            };
            return next;
        }
    }
}

fn send_message(
    answer: Response<Vec<u8>>,
    stream: StreamId,
    connection: &mut CallConnection,
    headers: &ResponseHeaders,
) {
    let (metadata, message, _) = answer.into_parts();
    if metadata.is_empty() {
        connection.respond(stream, StatusCode::OK, &headers.message, false);
    } else {
        let mut head = metadata.into_headers();
        let (name, value) = RESPONSE_FIELDS[0].clone();
        head.insert(name, value);
        connection.respond(stream, StatusCode::OK, &head, false);
    }
    connection.send(stream, &message, None);
    connection.finish(stream, &headers.success);
}

/// Sends tonic's response until it is pending or meets backpressure.
fn send_reply(
    reply: &mut ResponseBody,
    stream: StreamId,
    connection: &mut CallConnection,
    context: &mut Context<'_>,
) -> Next {
    loop {
        if !connection.is_drained(stream) {
            return Next::Wait;
        }
        if connection.output().len() >= OUTPUT_BYTES_MAX {
            return Next::OutputFull;
        }
        match reply.poll_part(context) {
            Poll::Pending => return Next::Wait,
            Poll::Ready(None) => {
                connection.finish(stream, &HeaderMap::new());
                return Next::End;
            }
            Poll::Ready(Some(Err(error))) => {
                tracing::debug!(%error, "response ended prematurely");
                connection.reset(stream, ErrorCode::InternalError);
                return Next::End;
            }
            Poll::Ready(Some(Ok(Part::Data(bytes, jobs)))) => connection.send(stream, &bytes, jobs),
            Poll::Ready(Some(Ok(Part::Trailers(trailers)))) => {
                connection.finish(stream, &trailers);
                return Next::End;
            }
        }
    }
}

/// Sends the available jobs, subject to backpressure.
fn send_jobs(
    jobs: &mut JobStream,
    end: &mut Option<LocalFuture<Refusal>>,
    stream: StreamId,
    connection: &mut CallConnection,
    context: &mut Context<'_>,
) -> Next {
    // Check this first, because a busy stream always has jobs.
    if let Some(Poll::Ready(refusal)) = end.as_mut().map(|end| end.as_mut().poll(context)) {
        return end_with(&status(refusal), stream, connection);
    }
    loop {
        if !connection.is_drained(stream) {
            return Next::Wait;
        }
        if connection.output().len() >= OUTPUT_BYTES_MAX {
            return Next::OutputFull;
        }
        let mut bytes = Vec::new();
        let (last, taken) = JobsInFlight::of(|| {
            loop {
                match jobs.poll_job(context) {
                    Poll::Ready(Some(Ok(job))) => {
                        put_prefix(job.message.len(), &mut bytes);
                        bytes.extend_from_slice(&job.message);
                        if bytes.len() >= CHUNK_BYTES {
                            return None;
                        }
                    }
                    last => return Some(last),
                }
            }
        });
        if !bytes.is_empty() {
            connection.send(stream, &bytes, taken);
        }
        match last {
            None => {}
            Some(Poll::Ready(Some(Err(error)))) => return end_with(&status(error), stream, connection),
            Some(Poll::Ready(_)) => {
                connection.finish(stream, &response_field(1));
                return Next::End;
            }
            Some(Poll::Pending) => return Next::Wait,
        }
    }
}

/// Sends a response that consists of a status only.
fn respond_with(status: Status, stream: StreamId, connection: &mut CallConnection) {
    let (head, ()) = status.into_http().into_parts();
    connection.respond(stream, head.status, &head.headers, true);
}

/// Ends a started response with trailers.
fn end_with(status: &Status, stream: StreamId, connection: &mut CallConnection) -> Next {
    let mut trailers = HeaderMap::new();
    // The status text is always valid in a header.
    let _ = status.add_header(&mut trailers);
    connection.finish(stream, &trailers);
    Next::End
}
