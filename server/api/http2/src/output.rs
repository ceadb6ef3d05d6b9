//! The output buffer of a connection.

use std::collections::VecDeque;

use crate::connection::{WINDOW_BYTES, WINDOW_BYTES_MAX, WINDOW_STEP_BYTES};
use crate::frame::{FrameHeader, HEADER_BYTES, PAYLOAD_BYTES_MAX, flags, kind};

/// A write callback. If it is dropped without being called, its data was not delivered.
pub trait OnWritten {
    /// Called when the socket has accepted all of the data.
    fn arrived(self);
}

impl OnWritten for () {
    fn arrived(self) {}
}

/// The initial capacity, sized for the responses of one iteration of the event loop.
const INITIAL_CAPACITY: usize = 4096;

#[derive(Debug)]
pub(crate) struct Output<P> {
    bytes: Vec<u8>,
    /// The length of the prefix of `bytes` that has been written to the socket.
    written: usize,
    /// The offset of `bytes[0]` in the connection's byte stream.
    offset: u64,
    /// Pending callbacks, each with the offset at which its data ends and its stream identifier.
    callbacks: VecDeque<(u64, u32, P)>,
    /// DATA bytes received since the last connection-level WINDOW_UPDATE.
    received_bytes: u32,
}

impl<P: OnWritten> Output<P> {
    pub(crate) fn new() -> Self {
        Self { bytes: Vec::new(), written: 0, offset: 0, callbacks: VecDeque::new(), received_bytes: 0 }
    }

    /// The buffer, for appending.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        if self.bytes.capacity() == 0 {
            self.bytes.reserve(INITIAL_CAPACITY);
        }
        &mut self.bytes
    }

    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let buffer = self.buffer();
        let header = FrameHeader { length: payload.len(), kind, flags, stream };
        buffer.extend_from_slice(&header.to_bytes());
        buffer.extend_from_slice(payload);
    }

    /// Writes the initial SETTINGS frame, and raises the connection's receive window to the maximum.
    pub(crate) fn write_settings(&mut self, settings: &[(u16, u32)]) {
        let bytes = settings.iter().flat_map(|(name, value)| {
            let ([a, b], [c, d, e, f]) = (name.to_be_bytes(), value.to_be_bytes());
            [a, b, c, d, e, f]
        });
        self.frame(kind::SETTINGS, 0, 0, &bytes.collect::<Vec<u8>>());
        let increment = WINDOW_BYTES_MAX as u32 - WINDOW_BYTES;
        self.frame(kind::WINDOW_UPDATE, 0, 0, &increment.to_be_bytes());
    }

    /// Counts received DATA bytes against the connection window, and replenishes it when needed.
    pub(crate) fn note_received(&mut self, byte_count: usize) {
        self.received_bytes += byte_count as u32;
        if self.received_bytes >= WINDOW_STEP_BYTES {
            let received = std::mem::take(&mut self.received_bytes);
            self.frame(kind::WINDOW_UPDATE, 0, 0, &received.to_be_bytes());
        }
    }

    /// Writes a header block as a HEADERS frame, followed by CONTINUATION frames if necessary.
    pub(crate) fn headers(&mut self, stream: u32, is_end: bool, encode: impl FnOnce(&mut Vec<u8>)) {
        let out = self.buffer();
        let start = out.len();
        out.extend_from_slice(&[0; HEADER_BYTES]);
        encode(out);
        let length = out.len() - start - HEADER_BYTES;
        let end_stream = if is_end { flags::END_STREAM } else { 0 };
        if length <= PAYLOAD_BYTES_MAX {
            let header =
                FrameHeader { length, kind: kind::HEADERS, flags: end_stream | flags::END_HEADERS, stream };
            out[start..start + HEADER_BYTES].copy_from_slice(&header.to_bytes());
            return;
        }
        let block = out.split_off(start + HEADER_BYTES);
        out.truncate(start);
        let (first, rest) = block.split_at(PAYLOAD_BYTES_MAX);
        self.frame(kind::HEADERS, end_stream, stream, first);
        let mut rest = rest.chunks(PAYLOAD_BYTES_MAX).peekable();
        while let Some(part) = rest.next() {
            let flags = if rest.peek().is_none() { flags::END_HEADERS } else { 0 };
            self.frame(kind::CONTINUATION, flags, stream, part);
        }
    }

    pub(crate) fn pending(&self) -> &[u8] {
        &self.bytes[self.written..]
    }

    /// Registers a callback that is invoked once everything in the buffer has been written.
    pub(crate) fn add_callback(&mut self, stream: u32, on_written: P) {
        self.callbacks.push_back((self.offset + self.bytes.len() as u64, stream, on_written));
    }

    /// Drops the callbacks of a stream that was reset.
    pub(crate) fn drop_callbacks(&mut self, stream: u32) {
        self.callbacks.retain(|(_, owner, _)| *owner != stream);
    }

    /// Marks `count` bytes as written. An empty buffer is freed, because most connections are idle.
    pub(crate) fn advance(&mut self, count: usize) {
        self.written += count;
        assert!(self.written <= self.bytes.len(), "advanced past the end of the buffer");
        let position = self.offset + self.written as u64;
        while let Some((_, _, on_written)) = self.callbacks.pop_front_if(|(end, ..)| *end <= position) {
            on_written.arrived();
        }
        if self.written == self.bytes.len() {
            self.offset = position;
            self.written = 0;
            self.bytes = Vec::new();
        } else if self.written > self.bytes.len() / 2 {
            // On a slow link the output may never become empty.
            self.bytes.drain(..self.written);
            (self.offset, self.written) = (position, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    impl OnWritten for &Cell<u32> {
        fn arrived(self) {
            self.set(self.get() + 1);
        }
    }

    #[test]
    fn an_output_that_never_becomes_empty_stays_small() {
        let written_count = Cell::new(0);
        let mut output = Output::new();
        output.buffer().push(0);
        for round in 0..1000 {
            output.buffer().extend([round as u8; 1000]);
            output.add_callback(1, &written_count);
            output.advance(1000);
            assert_eq!((output.pending(), written_count.get()), (&[round as u8][..], round));
        }
        assert!(output.bytes.capacity() < 10_000, "{} bytes", output.bytes.capacity());
    }
}
