//! The body of a tonic response. Chunks with jobs report to the pending requests whether they were written.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::Body;
use tidemill_dispatch::auth::AuthRecheck;
use tidemill_dispatch::{ChunkJobs, thread_local};
use tidemill_http2::OnWritten;
use tidemill_identity::Refusal;
use tonic::Status;

use crate::handler::LocalFuture;
use crate::status::status;

pub(crate) struct ResponseBody {
    inner: tonic::body::Body,
    /// Whether the call returns jobs. Other calls skip the access to the pending requests.
    has_jobs: bool,
    /// Completes when the caller of a long-lived RPC is no longer authorized.
    revoked: Option<LocalFuture<Refusal>>,
}

/// A part of the body.
pub(crate) enum Part {
    Data(Bytes, Option<JobsInFlight>),
    Trailers(HeaderMap),
}

/// Jobs in flight to the client. They are yielded if dropped before they are written.
#[derive(Debug)]
pub(crate) struct JobsInFlight(Option<ChunkJobs>);

impl ResponseBody {
    pub(crate) fn new(inner: tonic::body::Body, has_jobs: bool, recheck: Option<AuthRecheck>) -> Self {
        Self {
            inner,
            has_jobs,
            revoked: recheck.map(|recheck| Box::pin(recheck.revoked()) as LocalFuture<_>),
        }
    }

    /// Whether the response has only headers.
    pub(crate) fn is_end(&self) -> bool {
        self.inner.is_end_stream()
    }

    pub(crate) fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Part, Status>>> {
        // This comes first, because a busy stream always has a message.
        if let Some(Poll::Ready(refusal)) =
            self.revoked.as_mut().map(|revoked| revoked.as_mut().poll(context))
        {
            let mut trailers = HeaderMap::new();
            return Poll::Ready(Some(
                status(refusal).add_header(&mut trailers).map(|()| Part::Trailers(trailers)),
            ));
        }
        let mut poll = || Pin::new(&mut self.inner).poll_frame(context);
        // Without data, the jobs are yielded.
        let (polled, jobs) = if self.has_jobs { JobsInFlight::of(poll) } else { (poll(), None) };
        let Some(frame) = ready!(polled) else { return Poll::Ready(None) };
        Poll::Ready(Some(frame.map(|frame| match frame.into_data() {
            Ok(bytes) => Part::Data(bytes, jobs),
            Err(frame) => Part::Trailers(frame.into_trailers().unwrap_or_default()),
        })))
    }
}

impl JobsInFlight {
    /// Runs `take` and returns the jobs that it staged.
    pub(crate) fn of<T>(take: impl FnOnce() -> T) -> (T, Option<Self>) {
        // Jobs that another call has staged and not sent are in no chunk.
        thread_local::with(|requests| requests.deliveries.forget_staged());
        let taken = take();
        let jobs = thread_local::with(|requests| requests.deliveries.take_staged());
        (taken, jobs.map(|jobs| Self(Some(jobs))))
    }
}

impl OnWritten for JobsInFlight {
    fn arrived(mut self) {
        if let Some(jobs) = self.0.take() {
            thread_local::with(|requests| requests.chunk_ended(&jobs, true));
        }
    }
}

impl Drop for JobsInFlight {
    fn drop(&mut self) {
        if let Some(jobs) = self.0.take() {
            thread_local::try_with(|requests| requests.chunk_ended(&jobs, false));
        }
    }
}
