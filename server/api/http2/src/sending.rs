//! Sends responses. Data that exceeds a flow-control window is queued on its stream.

use bytes::{Buf, Bytes};
use http::{HeaderMap, StatusCode};

use crate::connection::Connection;
use crate::error::ErrorCode;
use crate::frame::{flags, kind};
use crate::output::OnWritten;
use crate::stream::{Queued, StreamId};

impl<H, P: OnWritten> Connection<H, P> {
    /// Sends the response headers; `is_end` means no body. Like all sending methods, it ignores closed streams.
    pub fn respond(&mut self, stream: StreamId, status: StatusCode, headers: &HeaderMap, is_end: bool) {
        if self.streams.get(stream).is_none() {
            return;
        }
        let encoder = &mut self.encoder;
        self.output.headers(stream.number, is_end, |out| {
            encoder.status(status, out);
            encoder.headers(headers, out);
        });
        if is_end {
            self.close(stream);
        }
    }

    /// Sends a chunk of the body. `on_written` is invoked once the socket has accepted all of it.
    pub fn send(&mut self, stream: StreamId, mut data: &[u8], on_written: Option<P>) {
        let Some(open) = self.streams.get(stream) else { return };
        if open.queue.is_empty() {
            data = &data[self.write_data(stream, data)..];
            if data.is_empty() {
                on_written.into_iter().for_each(|it| self.output.add_callback(stream.number, it));
                return;
            }
        }
        let open = self.streams.get(stream).expect("the stream is open");
        open.queue.push_back(Queued::Data { bytes: Bytes::copy_from_slice(data), on_written });
        self.queue_for_window(stream);
    }

    /// Ends a response, with trailers unless `trailers` is empty.
    pub fn finish(&mut self, stream: StreamId, trailers: &HeaderMap) {
        let Some(open) = self.streams.get(stream) else { return };
        if open.queue.is_empty() {
            self.write_end(stream, trailers);
        } else {
            open.queue.push_back(Queued::End(Box::new(trailers.clone())));
        }
    }

    /// Aborts a stream with RST_STREAM.
    pub fn reset(&mut self, stream: StreamId, code: ErrorCode) {
        if self.streams.remove(stream).is_some() {
            self.output.drop_callbacks(stream.number);
            self.reset_number(stream.number, code);
        }
    }

    pub(crate) fn reset_number(&mut self, number: u32, code: ErrorCode) {
        self.output.frame(kind::RST_STREAM, 0, number, &(code as u32).to_be_bytes());
    }

    /// Whether no data of the stream is blocked by flow control. For backpressure, wait for this before sending more.
    pub fn is_drained(&mut self, stream: StreamId) -> bool {
        self.streams.get(stream).is_none_or(|open| open.queue.is_empty())
    }

    /// Returns a previously blocked stream that has been drained.
    pub fn next_drained(&mut self) -> Option<StreamId> {
        self.drained.pop()
    }

    /// Returns `byte_count` bytes to the stream's receive window. Updates are batched up to half of the window.
    pub fn release(&mut self, stream: StreamId, byte_count: usize) {
        let half = self.limits.stream_window_bytes / 2;
        let Some(open) = self.streams.get(stream) else { return };
        open.released += byte_count as u32;
        if open.released >= half && !open.is_remote_closed {
            let released = std::mem::take(&mut open.released);
            open.receive_window += i64::from(released);
            self.output.frame(kind::WINDOW_UPDATE, 0, stream.number, &released.to_be_bytes());
        }
    }

    /// Writes as much data as the send windows allow, and returns the number of bytes written.
    fn write_data(&mut self, stream: StreamId, data: &[u8]) -> usize {
        let open = self.streams.get(stream).expect("the stream is open");
        let window = self.send_window.min(self.stream_window + open.send_credit).max(0);
        let length = data.len().min(window as usize);
        open.send_credit -= length as i64;
        self.send_window -= length as i64;
        for part in data[..length].chunks(self.payload_bytes_max) {
            self.output.frame(kind::DATA, 0, stream.number, part);
        }
        length
    }

    fn write_end(&mut self, stream: StreamId, trailers: &HeaderMap) {
        if trailers.is_empty() {
            self.output.frame(kind::DATA, flags::END_STREAM, stream.number, &[]);
        } else {
            let encoder = &mut self.encoder;
            self.output.headers(stream.number, true, |out| {
                encoder.begin(out);
                encoder.headers(trailers, out);
            });
        }
        self.close(stream);
    }

    /// Closes a stream whose response is complete.
    fn close(&mut self, stream: StreamId) {
        let closed = self.streams.remove(stream).expect("a stream is closed once");
        if !closed.is_remote_closed {
            // The client need not send the rest of the request (RFC 9113, section 8.1).
            self.reset_number(stream.number, ErrorCode::NoError);
        }
    }

    /// Queues a blocked stream for the connection window, unless its own window is exhausted.
    fn queue_for_window(&mut self, stream: StreamId) {
        let stream_window = self.stream_window;
        let open = self.streams.get(stream).expect("the stream is open");
        if stream_window + open.send_credit > 0 && !open.is_queued {
            open.is_queued = true;
            // A stream that was reset stays queued until the window grows, which a client can prevent.
            if self.blocked.len() >= 2 * self.limits.stream_count_max as usize {
                self.blocked.retain(|queued| self.streams.get(*queued).is_some());
            }
            self.blocked.push_back(stream);
        }
    }

    /// Resumes blocked streams after the connection window has grown.
    pub(crate) fn flush_blocked(&mut self) {
        while self.send_window > 0
            && let Some(stream) = self.blocked.pop_front()
        {
            if let Some(open) = self.streams.get(stream) {
                open.is_queued = false;
                self.flush(stream);
            }
        }
    }

    /// Sends as much of the stream's queue as the windows allow.
    pub(crate) fn flush(&mut self, stream: StreamId) {
        loop {
            let Some(open) = self.streams.get(stream) else { return };
            match open.queue.pop_front() {
                None => return,
                Some(Queued::End(trailers)) => return self.write_end(stream, &trailers),
                Some(Queued::Data { mut bytes, on_written }) => {
                    bytes.advance(self.write_data(stream, &bytes));
                    let open = self.streams.get(stream).expect("the stream is open");
                    if !bytes.is_empty() {
                        open.queue.push_front(Queued::Data { bytes, on_written });
                        return self.queue_for_window(stream);
                    }
                    if open.queue.is_empty() {
                        self.drained.push(stream);
                    }
                    on_written.into_iter().for_each(|it| self.output.add_callback(stream.number, it));
                }
            }
        }
    }
}
