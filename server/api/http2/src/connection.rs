//! One connection.

use std::collections::VecDeque;
use std::rc::Rc;

use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHead, PAYLOAD_BYTES_MAX, kind, setting};
use crate::head::Head;
use crate::hpack::{Decoder, Encoder, KnownBlocks};
use crate::limits::Limits;
use crate::output::{OnWritten, Output};
use crate::stream::{StreamId, Streams};

/// What each side may send before it hears more, bytes: until it is agreed on otherwise.
pub(crate) const WINDOW_BYTES: u32 = 65_535;
/// The largest window that the protocol has.
pub(crate) const WINDOW_BYTES_MAX: i64 = (1 << 31) - 1;
/// A peer hears of the connection's window again when it has used so much.
pub(crate) const WINDOW_STEP_BYTES: u32 = 1 << 30;

/// Something that the owner of a connection has to do.
#[derive(Debug)]
pub enum Event<'i, H> {
    /// A request begins.
    Request {
        /// Its stream.
        stream: StreamId,
        /// What the owner made of its head.
        head: Rc<H>,
        /// Whether it has no body.
        is_end: bool,
    },
    /// A part of the body of a request.
    Data {
        /// Its stream.
        stream: StreamId,
        /// The bytes. Those that are not released count against the client's window.
        data: &'i [u8],
        /// Whether it is the last part.
        is_end: bool,
    },
    /// The client has given a request up, or broke a rule. The stream is closed.
    Cancelled {
        /// Its stream.
        stream: StreamId,
    },
}

/// What was made of some bytes.
#[derive(Debug)]
pub struct Received<E> {
    /// So many were used; 0: more are needed.
    pub byte_count: usize,
    /// What is to be done, if anything.
    pub event: Option<E>,
}

/// How far the beginning of a connection has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Greeting {
    Preface,
    Settings,
    Over,
}

/// How far the end of a connection has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Closing {
    No,
    /// The client was told. Requests that were under way are served.
    Told,
    /// No request above this number is served.
    Last(u32),
}

/// A block of headers that needs further frames.
#[derive(Debug)]
pub(crate) struct Block {
    pub(crate) stream: u32,
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_end: bool,
    pub(crate) is_malformed: bool,
}

impl Block {
    /// Nothing may come between its frames.
    pub(crate) fn check_next(&self, head: FrameHead) -> Result<(), ConnectionError> {
        if head.kind == kind::CONTINUATION && head.stream == self.stream {
            return Ok(());
        }
        Err(ConnectionError::protocol("expected a CONTINUATION frame"))
    }
}

/// One connection, seen from the server. `H` is what the owner makes of the head of a request, `P` goes along with data.
#[derive(Debug)]
pub struct Connection<H, P> {
    pub(crate) limits: Limits,
    pub(crate) read_head: fn(Head) -> H,
    /// What the owner makes of a head, and the length of the body if the client says it.
    pub(crate) known_heads: KnownBlocks<(Rc<H>, Option<u64>)>,
    pub(crate) decoder: Decoder,
    pub(crate) encoder: Encoder,
    pub(crate) streams: Streams<P>,
    pub(crate) output: Output<P>,
    pub(crate) greeting: Greeting,
    pub(crate) closing: Closing,
    pub(crate) block: Option<Block>,
    /// The largest number of a stream so far.
    pub(crate) last_stream: u32,
    /// Bytes that the client takes on all streams.
    pub(crate) send_window: i64,
    /// Bytes that it takes on each stream at first.
    pub(crate) stream_window: i64,
    /// The largest payload that it takes.
    pub(crate) payload_bytes_max: usize,
    /// Streams whose answers wait for the connection's window.
    pub(crate) line: VecDeque<StreamId>,
    /// Streams whose answers waited and are in the output now.
    pub(crate) drained: Vec<StreamId>,
    pub(crate) settings_count: u32,
}

impl<H, P: OnWritten> Connection<H, P> {
    /// A new connection. `read_head` is called once for each head that differs from those before.
    pub fn new(limits: Limits, read_head: fn(Head) -> H) -> Self {
        assert!(
            i64::from(limits.stream_window_bytes) <= WINDOW_BYTES_MAX,
            "the protocol has a largest window"
        );
        let mut output = Output::new();
        output.greet(&[
            (setting::STREAM_COUNT, limits.stream_count_max),
            (setting::STREAM_WINDOW, limits.stream_window_bytes),
            (setting::HEADER_BYTES, limits.header_bytes_max as u32),
        ]);
        Self {
            limits,
            read_head,
            known_heads: KnownBlocks::default(),
            decoder: Decoder::new(),
            encoder: Encoder::new(limits.repeated_fields),
            streams: Streams::new(),
            output,
            greeting: Greeting::Preface,
            closing: Closing::No,
            block: None,
            last_stream: 0,
            send_window: i64::from(WINDOW_BYTES),
            stream_window: i64::from(WINDOW_BYTES),
            payload_bytes_max: PAYLOAD_BYTES_MAX,
            line: VecDeque::new(),
            drained: Vec::new(),
            settings_count: 0,
        }
    }

    /// The bytes for the socket.
    pub fn output(&self) -> &[u8] {
        self.output.waiting()
    }

    /// The socket has taken so many bytes of the output.
    pub fn sent(&mut self, byte_count: usize) {
        self.output.advance(byte_count);
    }

    /// Requests that are not answered yet.
    pub fn open_count(&self) -> usize {
        self.streams.len()
    }

    /// Asks the client for a sign of life.
    pub fn ping(&mut self) {
        self.output.frame(kind::PING, 0, 0, b"anybody?");
    }

    /// Tells the client that it should go elsewhere. What is under way is answered.
    pub fn begin_close(&mut self) {
        if self.closing == Closing::No {
            self.closing = Closing::Told;
            self.go_away(WINDOW_BYTES_MAX as u32, ErrorCode::NoError);
            // Requests may be on their way. When this comes back, all that the client sent before it knew have come.
            self.output.frame(kind::PING, 0, 0, CLOSING_PING);
        }
    }

    /// Whether nothing is left to do after [`Self::begin_close`].
    pub fn is_closed(&self) -> bool {
        matches!(self.closing, Closing::Last(_)) && self.streams.len() == 0
    }

    pub(crate) fn pong(&mut self, payload: &[u8]) {
        if self.closing == Closing::Told && payload == CLOSING_PING {
            self.closing = Closing::Last(self.last_stream);
            self.go_away(self.last_stream, ErrorCode::NoError);
        }
    }

    fn go_away(&mut self, last_stream: u32, code: ErrorCode) {
        let mut payload = [0; 8];
        payload[..4].copy_from_slice(&last_stream.to_be_bytes());
        payload[4..].copy_from_slice(&(code as u32).to_be_bytes());
        self.output.frame(kind::GO_AWAY, 0, 0, &payload);
    }

    /// Ends the connection because of what the client does.
    pub fn give_up(&mut self, code: ErrorCode, what: &'static str) -> ConnectionError {
        self.fail(ConnectionError { code, what })
    }

    /// Tells the client why the connection ends.
    pub(crate) fn fail(&mut self, error: ConnectionError) -> ConnectionError {
        self.go_away(self.last_stream, error.code);
        error
    }
}

const CLOSING_PING: &[u8; 8] = b"goodbye?";
