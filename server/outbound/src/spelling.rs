//! Preserves the spelling of header names, which hyper normalizes. FEEL is case-sensitive, and so are some servers.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use tidemill_core::background::locked;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits::RESPONSE_HEADER_BYTES_MAX;

#[derive(Default)]
struct State {
    /// The names to respell in the request that is about to be written.
    names: Vec<String>,
    /// The part of that request's headers that has not been written yet.
    unwritten: Vec<u8>,
    /// The first bytes of the current response; `None` once its headers have been taken.
    received: Option<Vec<u8>>,
}

/// The spelling of the current request and response on a connection.
#[derive(Clone, Default)]
pub(crate) struct Spelling(Arc<Mutex<State>>);

/// Copies the request line and the headers at the start of `bytes`. Only the case changes, so the length stays the same.
fn respelled(bytes: &[u8], names: &[String]) -> Vec<u8> {
    let end = bytes.windows(4).position(|it| it == b"\r\n\r\n").unwrap_or(bytes.len());
    let mut copy = bytes[..end].to_vec();
    for line in copy.split_mut(|byte| *byte == b'\n').skip(1) {
        let name = line.split_mut(|byte| *byte == b':').next().unwrap_or_default();
        if let Some(spelled) = names.iter().find(|it| it.as_bytes().eq_ignore_ascii_case(name)) {
            name.copy_from_slice(spelled.as_bytes());
        }
    }
    copy
}

impl Spelling {
    fn lock(&self) -> MutexGuard<'_, State> {
        locked(&self.0)
    }

    /// Starts recording. Call it before a request is sent, with the names whose spelling it must keep.
    pub(crate) fn start(&self, names: &[String]) {
        *self.lock() = State { names: names.to_vec(), unwritten: Vec::new(), received: Some(Vec::new()) };
    }

    /// Stops recording, and returns the header names of the final response.
    pub(crate) fn take_names(&self) -> Vec<String> {
        let bytes = self.lock().received.take().unwrap_or_default();
        let mut lines = bytes.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end);
        while let Some(status_line) = lines.next() {
            let headers = lines.by_ref().take_while(|line| !line.is_empty());
            let names = headers.filter_map(|line| line.split(|byte| *byte == b':').next());
            let names = names.map(|name| String::from_utf8_lossy(name).into_owned()).collect();
            let is_interim = status_line.get("HTTP/1.1 ".len()) == Some(&b'1');
            if !is_interim {
                return names;
            }
        }
        Vec::new()
    }
}

/// A stream that applies and records a [`Spelling`].
pub(crate) struct Recorded<S>(pub(crate) S, pub(crate) Spelling);

impl<S: AsyncRead + Unpin> AsyncRead for Recorded<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.0).poll_read(context, buffer))?;
        if let Some(recorded) = self.1.lock().received.as_mut() {
            let new = &buffer.filled()[start..];
            recorded.extend_from_slice(&new[..new.len().min(RESPONSE_HEADER_BYTES_MAX - recorded.len())]);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Recorded<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    /// hyper passes all headers of a request in its first slice.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self(stream, spelling) = &mut *self;
        let (state, first) = (&mut *spelling.lock(), slices.first().map_or(&[][..], |slice| &**slice));
        if !state.names.is_empty() {
            state.unwritten = respelled(first, &std::mem::take(&mut state.names));
        }
        if state.unwritten.is_empty() {
            return Pin::new(stream).poll_write_vectored(context, slices);
        }
        let own = [&state.unwritten[..], &first[state.unwritten.len()..]].map(IoSlice::new);
        let all: Vec<IoSlice<'_>> = own.into_iter().chain(slices[1..].iter().copied()).collect();
        let count = ready!(Pin::new(stream).poll_write_vectored(context, &all))?;
        state.unwritten.drain(..count.min(state.unwritten.len()));
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interim_responses_and_the_body_are_skipped() {
        let spelling = Spelling::default();
        let bytes = b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\nHTTP/1.1 200 OK\r\nETag: b\nx-ID: c:d\r\n\r\nBody: e\r\n";
        spelling.lock().received = Some(bytes.to_vec());
        assert_eq!(spelling.take_names(), ["ETag", "x-ID"]);
    }
}
