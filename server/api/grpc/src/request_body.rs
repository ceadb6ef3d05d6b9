//! Request bodies, with a timeout for clients that stall after the headers. A large request stays unread in its connection
//! until it is admitted (`requests::large_requests` in `tidemill-dispatch`).

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use tidemill_core::limits::{MESSAGE_BYTES_MAX, SMALL_REQUEST_BYTES};
use tidemill_dispatch::error::exhausted;
use tidemill_dispatch::{ApiError, ErrorCode, thread_local};
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::Status;

use crate::framing::GRPC_PREFIX_BYTES;
use crate::status::status;

/// Timeout for receiving a request, counted from its first stall. Requests are at most 4 MiB, and job streams and long polls
/// also send theirs at once.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);
/// How long an admitted large request may stall while others are queued behind it.
const LARGE_REQUEST_PAUSE_MAX: Duration = Duration::from_secs(5);
/// The assumed expansion of a compressed request. Few texts exceed it.
const COMPRESSION_RATIO: usize = 16;

/// A small request that arrives complete needs neither a timer nor admission.
pub(crate) struct RequestBody<B> {
    inner: B,
    /// The deadline, set at the first stall.
    latest: Option<Instant>,
    alarm: Option<Pin<Box<Sleep>>>,
    head: [u8; GRPC_PREFIX_BYTES],
    /// Bytes received, including the prefix.
    byte_count: usize,
    /// Its entry among the large requests, if it is one.
    large: Option<i64>,
    is_admitted: bool,
}

impl<B> RequestBody<B> {
    pub(crate) fn new(inner: B) -> Self {
        Self {
            inner,
            latest: None,
            alarm: None,
            head: [0; GRPC_PREFIX_BYTES],
            byte_count: 0,
            large: None,
            is_admitted: false,
        }
    }

    /// Counts received data. The prefix has the message size.
    fn note(&mut self, data: &[u8]) -> Result<(), Status> {
        let before = self.byte_count;
        self.byte_count += data.len();
        if before >= GRPC_PREFIX_BYTES {
            return Ok(());
        }
        let count = data.len().min(GRPC_PREFIX_BYTES - before);
        self.head[before..before + count].copy_from_slice(&data[..count]);
        if before + count < GRPC_PREFIX_BYTES {
            return Ok(());
        }
        let weight = if self.head[0] == 0 { 1 } else { COMPRESSION_RATIO };
        let byte_count = self.message_bytes() * weight;
        // The decoder refuses an oversized message as soon as it reads the prefix.
        if byte_count <= SMALL_REQUEST_BYTES || self.message_bytes() > MESSAGE_BYTES_MAX {
            return Ok(());
        }
        let byte_count = byte_count.min(MESSAGE_BYTES_MAX);
        self.large = thread_local::with(|requests| requests.large_requests.enter(byte_count));
        match self.large {
            Some(_) => Ok(()),
            None => Err(status(exhausted("Too many large requests are queued; try again later"))),
        }
    }

    /// Ready when the client has timed out.
    fn poll_alarm(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        let Self { alarm, latest, is_admitted, .. } = self;
        let alarm = alarm.get_or_insert_with(|| {
            let now = Instant::now();
            let latest = *latest.get_or_insert(now + REQUEST_TIME_MAX);
            let pause_end = if *is_admitted { now + LARGE_REQUEST_PAUSE_MAX } else { latest };
            Box::pin(sleep_until(latest.min(pause_end)))
        });
        ready!(alarm.as_mut().poll(context));
        let text = if latest.is_some_and(|latest| Instant::now() < latest) {
            format!("no request data was received for {} s", LARGE_REQUEST_PAUSE_MAX.as_secs())
        } else {
            format!("the request was not fully received within {} s", REQUEST_TIME_MAX.as_secs())
        };
        Poll::Ready(status(ApiError::new(ErrorCode::DeadlineExceeded, text)))
    }

    fn message_bytes(&self) -> usize {
        let [_, length @ ..] = self.head;
        u32::from_be_bytes(length) as usize
    }
}

impl<B: Body<Data = Bytes, Error: Into<tonic::codegen::StdError>> + Unpin> Body for RequestBody<B> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(large) = self.large.filter(|_| !self.is_admitted) {
            let admitted = thread_local::with(|requests| requests.poll_large_request(large, context));
            if let Err(error) = ready!(admitted) {
                return Poll::Ready(Some(Err(crate::status::status(error))));
            }
            // Time in the queue does not count against the client.
            (self.is_admitted, self.latest, self.alarm) = (true, None, None);
        }
        if let Poll::Ready(frame) = Pin::new(&mut self.inner).poll_frame(context) {
            let frame = frame.map(|frame| frame.map_err(|error| Status::from_error(error.into())));
            if let Some(Ok(frame)) = &frame
                && let Some(data) = frame.data_ref()
                && let Err(status) = self.note(data)
            {
                return Poll::Ready(Some(Err(status)));
            }
            if self.is_admitted {
                // Data resets the stall timer.
                self.alarm = None;
            }
            return Poll::Ready(frame);
        }
        self.poll_alarm(context).map(|status| Some(Err(status)))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

impl<B> Drop for RequestBody<B> {
    fn drop(&mut self) {
        let Some(large) = self.large else { return };
        let is_complete = self.byte_count >= GRPC_PREFIX_BYTES + self.message_bytes();
        thread_local::try_with(|requests| {
            if is_complete {
                requests.large_requests.hand_over(large);
            } else {
                requests.large_requests.leave(large);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{BodyExt, Full};
    use std::convert::Infallible;

    /// A client that sends nothing more.
    struct Silent;

    impl Body for Silent {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Pending
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_client_times_out() {
        let outcome = RequestBody::new(Silent).collect().await;
        let status = outcome.expect_err("nothing came");
        assert_eq!(status.code(), tonic::Code::DeadlineExceeded);
        assert!(status.message().contains("not fully received within 30 s"), "{status}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_request_loses_its_admission() {
        let mut body = RequestBody::new(Silent);
        body.is_admitted = true;
        let status = body.collect().await.expect_err("nothing came");
        assert_eq!(status.code(), tonic::Code::DeadlineExceeded);
        assert!(status.message().contains("no request data was received for 5 s"), "{status}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_complete_request_needs_no_timer() {
        let mut body = RequestBody::new(Full::new(Bytes::from_static(b"hello")));
        let frame = body.frame().await.expect("a frame").expect("no error");
        assert_eq!(frame.into_data().expect("data"), "hello");
        assert!(body.alarm.is_none());
    }
}
