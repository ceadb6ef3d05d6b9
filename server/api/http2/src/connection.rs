//! The server side of a connection: its state, its events and graceful shutdown.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHeader, PAYLOAD_BYTES_MAX, kind, setting};
use crate::head::Head;
use crate::hpack::{BlockCache, Decoder, Encoder};
use crate::limits::Limits;
use crate::output::{OnWritten, Output};
use crate::stream::{StreamId, Streams};

/// The initial flow-control window of a connection or a stream (RFC 9113, section 6.9.2).
pub(crate) const WINDOW_BYTES: u32 = 65_535;
/// The maximum flow-control window.
pub(crate) const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// A connection-level WINDOW_UPDATE is sent each time this many bytes have been received.
pub(crate) const WINDOW_STEP_BYTES: u32 = 1 << 30;

/// An event that the caller must handle.
#[derive(Debug)]
pub enum Event<'i, H> {
    /// The headers of a new request.
    Request {
        /// The request's stream.
        stream: StreamId,
        /// The head, as parsed by the caller.
        head: Rc<H>,
        /// Whether the request has no body.
        is_end: bool,
    },
    /// A chunk of a request body.
    Data {
        /// The request's stream.
        stream: StreamId,
        /// The data, which counts against the stream's receive window until it is [released](Connection::release).
        data: &'i [u8],
        /// Whether this is the last chunk.
        is_end: bool,
    },
    /// The client reset the stream or caused a stream error. The stream is closed.
    Cancelled {
        /// The request's stream.
        stream: StreamId,
    },
}

/// The result of processing input.
#[derive(Debug)]
pub struct Received<E> {
    /// The number of bytes consumed; 0 if more input is needed.
    pub byte_count: usize,
    /// The resulting event, if any.
    pub event: Option<E>,
}

/// The part of the client's connection preface that is expected next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Handshake {
    Preface,
    Settings,
    Done,
}

/// The phase of a graceful shutdown (RFC 9113, section 6.8).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Closing {
    No,
    /// The first GOAWAY was sent. Requests that are already in flight are still accepted.
    Announced,
    /// The final GOAWAY was sent with this last stream identifier. Higher streams are refused.
    Last(u32),
}

/// An incomplete header block, which awaits CONTINUATION frames.
#[derive(Debug)]
pub(crate) struct PartialBlock {
    pub(crate) stream: u32,
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_end: bool,
    pub(crate) is_malformed: bool,
}

impl PartialBlock {
    /// Checks that the next frame continues this block. No other frame may be interleaved.
    pub(crate) fn check_next(&self, header: FrameHeader) -> Result<(), ConnectionError> {
        if header.kind == kind::CONTINUATION && header.stream == self.stream {
            return Ok(());
        }
        Err(ConnectionError::protocol("expected a CONTINUATION frame"))
    }
}

/// The server side of a connection. `H` is the caller's parsed form of a request head, and `P` is its write callback.
#[derive(Debug)]
pub struct Connection<H, P> {
    pub(crate) limits: Limits,
    pub(crate) parse_head: fn(Head) -> H,
    /// Cached parsed heads, each with its `content-length`.
    pub(crate) head_cache: BlockCache<(Rc<H>, Option<u64>)>,
    pub(crate) decoder: Decoder,
    pub(crate) encoder: Encoder,
    pub(crate) streams: Streams<P>,
    pub(crate) output: Output<P>,
    pub(crate) handshake: Handshake,
    pub(crate) closing: Closing,
    pub(crate) block: Option<PartialBlock>,
    /// The highest stream identifier that the client has used.
    pub(crate) last_stream: u32,
    /// The connection-level send window.
    pub(crate) send_window: i64,
    /// The client's SETTINGS_INITIAL_WINDOW_SIZE.
    pub(crate) stream_window: i64,
    /// The client's SETTINGS_MAX_FRAME_SIZE, capped at [`WINDOW_BYTES`].
    pub(crate) payload_bytes_max: usize,
    /// Streams that are blocked on the connection window, in FIFO order.
    pub(crate) blocked: VecDeque<StreamId>,
    /// Previously blocked streams whose queued data is now in the output buffer.
    pub(crate) drained: Vec<StreamId>,
    pub(crate) settings_count: u32,
}

impl<H, P: OnWritten> Connection<H, P> {
    /// Creates a connection. `parse_head` is called for each request head that is not in the cache.
    pub fn new(limits: Limits, parse_head: fn(Head) -> H) -> Self {
        assert!(
            i64::from(limits.stream_window_bytes) <= WINDOW_BYTES_MAX,
            "the stream window exceeds the protocol's maximum"
        );
        let mut output = Output::new();
        output.write_settings(&[
            (setting::MAX_CONCURRENT_STREAMS, limits.stream_count_max),
            (setting::INITIAL_WINDOW_SIZE, limits.stream_window_bytes),
            (setting::MAX_HEADER_LIST_SIZE, limits.header_bytes_max as u32),
        ]);
        Self {
            limits,
            parse_head,
            head_cache: BlockCache::default(),
            decoder: Decoder::new(),
            encoder: Encoder::new(limits.repeated_fields),
            streams: Streams::new(),
            output,
            handshake: Handshake::Preface,
            closing: Closing::No,
            block: None,
            last_stream: 0,
            send_window: i64::from(WINDOW_BYTES),
            stream_window: i64::from(WINDOW_BYTES),
            payload_bytes_max: PAYLOAD_BYTES_MAX,
            blocked: VecDeque::new(),
            drained: Vec::new(),
            settings_count: 0,
        }
    }

    /// The bytes that are waiting to be written to the socket.
    pub fn output(&self) -> &[u8] {
        self.output.pending()
    }

    /// Marks `byte_count` bytes of the output as written.
    pub fn sent(&mut self, byte_count: usize) {
        self.output.advance(byte_count);
    }

    /// The number of open streams.
    pub fn open_count(&self) -> usize {
        self.streams.len()
    }

    /// Sends a keepalive PING.
    pub fn ping(&mut self) {
        self.output.frame(kind::PING, 0, 0, b"anybody?");
    }

    /// Starts a graceful shutdown by sending GOAWAY. Requests in flight are still served.
    pub fn begin_close(&mut self) {
        if self.closing == Closing::No {
            self.closing = Closing::Announced;
            self.go_away(WINDOW_BYTES_MAX as u32, ErrorCode::NoError);
            // The ACK of this PING arrives after all requests that the client sent before it saw the GOAWAY.
            self.output.frame(kind::PING, 0, 0, CLOSING_PING);
        }
    }

    /// Whether the shutdown that [`Self::begin_close`] started is complete.
    pub fn is_closed(&self) -> bool {
        matches!(self.closing, Closing::Last(_)) && self.streams.len() == 0
    }

    pub(crate) fn recv_ping_ack(&mut self, payload: &[u8]) {
        if self.closing == Closing::Announced && payload == CLOSING_PING {
            self.closing = Closing::Last(self.last_stream);
            self.go_away(self.last_stream, ErrorCode::NoError);
        }
    }

    fn go_away(&mut self, last_stream: u32, code: ErrorCode) {
        let mut payload = [0; 8];
        payload[..4].copy_from_slice(&last_stream.to_be_bytes());
        payload[4..].copy_from_slice(&(code as u32).to_be_bytes());
        self.output.frame(kind::GOAWAY, 0, 0, &payload);
    }

    /// Sends GOAWAY for a connection error that the caller has detected.
    pub fn abort(&mut self, code: ErrorCode, what: &'static str) -> ConnectionError {
        self.fail(ConnectionError { code, what })
    }

    /// Sends GOAWAY with the error's code.
    pub(crate) fn fail(&mut self, error: ConnectionError) -> ConnectionError {
        self.go_away(self.last_stream, error.code);
        error
    }
}

const CLOSING_PING: &[u8; 8] = b"goodbye?";
