//! The buffered body of a request that tonic handles. The connection writes it and tonic reads it.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use hyper::body::{Body, Frame};
use tidemill_core::background::locked;

/// The body of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestData(Arc<Mutex<Parts>>);

#[derive(Debug, Default)]
struct Parts {
    parts: VecDeque<Bytes>,
    is_end: bool,
    /// Bytes that tonic has consumed, not yet reported to the connection.
    taken: usize,
    reader: Option<Waker>,
}

impl RequestData {
    fn parts(&self) -> MutexGuard<'_, Parts> {
        locked(&self.0)
    }

    /// Appends received data.
    pub(crate) fn push(&self, data: &[u8], is_end: bool) {
        let mut parts = self.parts();
        assert!(!parts.is_end, "data behind the end");
        if !data.is_empty() {
            parts.parts.push_back(Bytes::copy_from_slice(data));
        }
        parts.is_end = is_end;
        if let Some(reader) = parts.reader.take() {
            reader.wake();
        }
    }

    /// Bytes consumed since the last call.
    pub(crate) fn taken(&self) -> usize {
        std::mem::take(&mut self.parts().taken)
    }
}

impl Body for RequestData {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let mut parts = self.parts();
        if let Some(data) = parts.parts.pop_front() {
            parts.taken += data.len();
            return Poll::Ready(Some(Ok(Frame::data(data))));
        }
        if parts.is_end {
            return Poll::Ready(None);
        }
        parts.reader = Some(context.waker().clone());
        Poll::Pending
    }

    fn is_end_stream(&self) -> bool {
        let parts = self.parts();
        parts.is_end && parts.parts.is_empty()
    }
}
