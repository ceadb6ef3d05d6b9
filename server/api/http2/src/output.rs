//! What waits for the socket.

use std::collections::VecDeque;

use crate::connection::{WINDOW_BYTES, WINDOW_BYTES_MAX, WINDOW_STEP_BYTES};
use crate::frame::{FrameHead, HEAD_BYTES, PAYLOAD_BYTES_MAX, flags, kind};

/// Goes along with data, and hears that the socket has taken it. Dropped without that, the data did not arrive.
pub trait OnWritten {
    /// The socket has taken the data.
    fn arrived(self);
}

impl OnWritten for () {
    fn arrived(self) {}
}

/// Room for the answers of a turn.
const FIRST_BYTES: usize = 4096;

#[derive(Debug)]
pub(crate) struct Output<P> {
    bytes: Vec<u8>,
    /// Of these, the socket has taken so many.
    taken: usize,
    /// Bytes that the socket has taken since the connection began, without those above.
    before: u64,
    /// Where the data of each ends, counted from the beginning of the connection, and the number of its stream.
    passengers: VecDeque<(u64, u32, P)>,
    /// Bytes that came since the peer last heard of the connection's window.
    received_bytes: u32,
}

impl<P: OnWritten> Output<P> {
    pub(crate) fn new() -> Self {
        Self { bytes: Vec::new(), taken: 0, before: 0, passengers: VecDeque::new(), received_bytes: 0 }
    }

    /// The buffer, to write behind its end.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        if self.bytes.capacity() == 0 {
            self.bytes.reserve(FIRST_BYTES);
        }
        &mut self.bytes
    }

    pub(crate) fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let buffer = self.buffer();
        let head = FrameHead { length: payload.len(), kind, flags, stream };
        buffer.extend_from_slice(&head.to_bytes());
        buffer.extend_from_slice(payload);
    }

    /// Tells the peer what we take, and that all streams together have the largest window.
    pub(crate) fn greet(&mut self, settings: &[(u16, u32)]) {
        let bytes = settings.iter().flat_map(|(name, value)| {
            let ([a, b], [c, d, e, f]) = (name.to_be_bytes(), value.to_be_bytes());
            [a, b, c, d, e, f]
        });
        self.frame(kind::SETTINGS, 0, 0, &bytes.collect::<Vec<u8>>());
        let more = WINDOW_BYTES_MAX as u32 - WINDOW_BYTES;
        self.frame(kind::WINDOW_UPDATE, 0, 0, &more.to_be_bytes());
    }

    /// So much data came, on any stream.
    pub(crate) fn note_received(&mut self, byte_count: usize) {
        self.received_bytes += byte_count as u32;
        if self.received_bytes >= WINDOW_STEP_BYTES {
            let received = std::mem::take(&mut self.received_bytes);
            self.frame(kind::WINDOW_UPDATE, 0, 0, &received.to_be_bytes());
        }
    }

    /// Headers, in as many frames as they need.
    pub(crate) fn headers(&mut self, stream: u32, is_end: bool, encode: impl FnOnce(&mut Vec<u8>)) {
        let out = self.buffer();
        let start = out.len();
        out.extend_from_slice(&[0; HEAD_BYTES]);
        encode(out);
        let length = out.len() - start - HEAD_BYTES;
        let end_stream = if is_end { flags::END_STREAM } else { 0 };
        if length <= PAYLOAD_BYTES_MAX {
            let head =
                FrameHead { length, kind: kind::HEADERS, flags: end_stream | flags::END_HEADERS, stream };
            out[start..start + HEAD_BYTES].copy_from_slice(&head.to_bytes());
            return;
        }
        let block = out.split_off(start + HEAD_BYTES);
        out.truncate(start);
        let (first, rest) = block.split_at(PAYLOAD_BYTES_MAX);
        self.frame(kind::HEADERS, end_stream, stream, first);
        let mut rest = rest.chunks(PAYLOAD_BYTES_MAX).peekable();
        while let Some(part) = rest.next() {
            let flags = if rest.peek().is_none() { flags::END_HEADERS } else { 0 };
            self.frame(kind::CONTINUATION, flags, stream, part);
        }
    }

    pub(crate) fn waiting(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    /// The passenger's data ends here.
    pub(crate) fn seat(&mut self, stream: u32, passenger: P) {
        self.passengers.push_back((self.before + self.bytes.len() as u64, stream, passenger));
    }

    /// The data of a stream is of no use any more.
    pub(crate) fn forget(&mut self, stream: u32) {
        self.passengers.retain(|(_, owner, _)| *owner != stream);
    }

    /// The socket has taken so many bytes. An empty output holds no memory: most connections are idle.
    pub(crate) fn advance(&mut self, count: usize) {
        self.taken += count;
        assert!(self.taken <= self.bytes.len(), "a socket takes what there is");
        let position = self.before + self.taken as u64;
        while let Some((_, _, passenger)) = self.passengers.pop_front_if(|(end, ..)| *end <= position) {
            passenger.arrived();
        }
        if self.taken == self.bytes.len() {
            self.before = position;
            self.taken = 0;
            self.bytes = Vec::new();
        } else if self.taken > self.bytes.len() / 2 {
            // On a slow link the output may never become empty.
            self.bytes.drain(..self.taken);
            (self.before, self.taken) = (position, 0);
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
            output.seat(1, &written_count);
            output.advance(1000);
            assert_eq!((output.waiting(), written_count.get()), (&[round as u8][..], round));
        }
        assert!(output.bytes.capacity() < 10_000, "{} bytes", output.bytes.capacity());
    }
}
