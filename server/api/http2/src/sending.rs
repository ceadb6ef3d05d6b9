//! Answers. What the client does not take yet waits with its stream.

use bytes::{Buf, Bytes};
use http::{HeaderMap, StatusCode};

use crate::connection::Connection;
use crate::error::ErrorCode;
use crate::frame::{flags, kind};
use crate::output::OnWritten;
use crate::stream::{Queued, StreamId};

impl<H, P: OnWritten> Connection<H, P> {
    /// Begins an answer; with `is_end` it has a head alone. Streams that are closed meanwhile are passed over here and below.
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

    /// Sends a part of the body.
    pub fn send(&mut self, stream: StreamId, mut data: &[u8], passenger: Option<P>) {
        let Some(open) = self.streams.get(stream) else { return };
        if open.queue.is_empty() {
            data = &data[self.put_data(stream, data)..];
            if data.is_empty() {
                passenger.into_iter().for_each(|passenger| self.output.seat(stream.number, passenger));
                return;
            }
        }
        let open = self.streams.get(stream).expect("it is open still");
        open.queue.push_back(Queued::Data { bytes: Bytes::copy_from_slice(data), passenger });
        self.join_line(stream);
    }

    /// Ends an answer, with headers behind the body if there are some.
    pub fn finish(&mut self, stream: StreamId, trailers: &HeaderMap) {
        let Some(open) = self.streams.get(stream) else { return };
        if open.queue.is_empty() {
            self.put_end(stream, trailers);
        } else {
            open.queue.push_back(Queued::End(Box::new(trailers.clone())));
        }
    }

    /// Ends a stream without an answer.
    pub fn reset(&mut self, stream: StreamId, code: ErrorCode) {
        if self.streams.remove(stream).is_some() {
            self.output.forget(stream.number);
            self.reset_number(stream.number, code);
        }
    }

    pub(crate) fn reset_number(&mut self, number: u32, code: ErrorCode) {
        self.output.frame(kind::RESET_STREAM, 0, number, &(code as u32).to_be_bytes());
    }

    /// Whether the client has taken what was sent so far, as far as its windows tell. An owner with more should wait for that.
    pub fn is_drained(&mut self, stream: StreamId) -> bool {
        self.streams.get(stream).is_none_or(|open| open.queue.is_empty())
    }

    /// A stream that was not drained and is now.
    pub fn next_drained(&mut self) -> Option<StreamId> {
        self.drained.pop()
    }

    /// The owner has room for so many more bytes of the request.
    pub fn release(&mut self, stream: StreamId, byte_count: usize) {
        let half = self.limits.stream_window_bytes / 2;
        let Some(open) = self.streams.get(stream) else { return };
        open.released += byte_count as u32;
        if open.released >= half && !open.is_request_whole {
            let released = std::mem::take(&mut open.released);
            open.receive_window += i64::from(released);
            self.output.frame(kind::WINDOW_UPDATE, 0, stream.number, &released.to_be_bytes());
        }
    }

    /// Puts as much data into the output as the client takes. Returns how much that is.
    fn put_data(&mut self, stream: StreamId, data: &[u8]) -> usize {
        let open = self.streams.get(stream).expect("the caller has looked");
        let window = self.send_window.min(self.stream_window + open.send_credit).max(0);
        let length = data.len().min(window as usize);
        open.send_credit -= length as i64;
        self.send_window -= length as i64;
        for part in data[..length].chunks(self.payload_bytes_max) {
            self.output.frame(kind::DATA, 0, stream.number, part);
        }
        length
    }

    fn put_end(&mut self, stream: StreamId, trailers: &HeaderMap) {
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

    /// The answer is complete.
    fn close(&mut self, stream: StreamId) {
        let ended = self.streams.remove(stream).expect("a stream is closed once");
        if !ended.is_request_whole {
            // The client need not send the rest.
            self.reset_number(stream.number, ErrorCode::NoError);
        }
    }

    /// A stream whose answer waits for the window of the connection gets in line. For its own window it waits alone.
    fn join_line(&mut self, stream: StreamId) {
        let stream_window = self.stream_window;
        let open = self.streams.get(stream).expect("the caller has looked");
        if stream_window + open.send_credit > 0 && !open.is_in_line {
            open.is_in_line = true;
            self.line.push_back(stream);
        }
    }

    /// The window of the connection has grown.
    pub(crate) fn flush_line(&mut self) {
        while self.send_window > 0
            && let Some(stream) = self.line.pop_front()
        {
            if let Some(open) = self.streams.get(stream) {
                open.is_in_line = false;
                self.flush(stream);
            }
        }
    }

    /// Sends what waits, as far as the client takes it.
    pub(crate) fn flush(&mut self, stream: StreamId) {
        loop {
            let Some(open) = self.streams.get(stream) else { return };
            match open.queue.pop_front() {
                None => return,
                Some(Queued::End(trailers)) => return self.put_end(stream, &trailers),
                Some(Queued::Data { mut bytes, passenger }) => {
                    bytes.advance(self.put_data(stream, &bytes));
                    let open = self.streams.get(stream).expect("it is open still");
                    if !bytes.is_empty() {
                        open.queue.push_front(Queued::Data { bytes, passenger });
                        return self.join_line(stream);
                    }
                    if open.queue.is_empty() {
                        self.drained.push(stream);
                    }
                    passenger.into_iter().for_each(|passenger| self.output.seat(stream.number, passenger));
                }
            }
        }
    }
}
