//! The client side of a connection. Each request body is complete up front, while responses may stream indefinitely.

use std::collections::HashMap;
use std::rc::Rc;

use bytes::{Buf, Bytes};
use http::{HeaderMap, StatusCode};

use crate::connection::{PartialBlock, Received, WINDOW_BYTES, WINDOW_BYTES_MAX};
use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHeader, HEADER_BYTES, PAYLOAD_BYTES_MAX, PREFACE, flags, kind, read_u31, setting};
use crate::hpack::{BlockCache, Decoder, Name, RequestEncoder};
use crate::output::Output;

/// The receive window of each stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
/// The maximum size of an encoded header block in a response.
const BLOCK_BYTES_MAX: usize = 64 << 10;
/// The limit on concurrent streams until the server sends SETTINGS_MAX_CONCURRENT_STREAMS.
const CALL_COUNT_MAX: usize = 100;

type Fallible<T> = Result<T, ConnectionError>;

/// How a response ended.
#[derive(Clone, Debug)]
pub enum ResponseEnd {
    /// The response is complete.
    Complete {
        /// The status from the response headers.
        status: StatusCode,
        /// The header block that ended the stream, usually trailers. Empty if a DATA frame ended it.
        headers: Rc<HeaderMap>,
    },
    /// The server reset the stream.
    Reset,
}

/// An event from the server. `C` is the caller's context for a call.
#[derive(Debug)]
pub enum ClientEvent<'i, C> {
    /// A chunk of a response.
    Part {
        /// The stream identifier, for [`ClientConnection::cancel`].
        number: u32,
        /// The call's context.
        call: C,
        /// The next bytes of the body.
        data: &'i [u8],
        /// Set if this is the last chunk.
        end: Option<ResponseEnd>,
    },
    /// The server sent GOAWAY. It still responds to the calls that it has accepted.
    GoAway {
        /// The calls that the server did not process. They are safe to retry on another connection.
        refused: Vec<C>,
    },
}

#[derive(Debug)]
struct Call<C> {
    context: C,
    status: StatusCode,
    /// The part of the request body that is blocked by flow control.
    unsent: Bytes,
    /// The send window minus the server's initial window size. Sending data can make it negative.
    send_credit: i64,
    /// DATA bytes received since the last WINDOW_UPDATE for this stream.
    received_bytes: u32,
}

/// The client side of a connection.
#[derive(Debug)]
pub struct ClientConnection<C> {
    calls: HashMap<u32, Call<C>>,
    call_count_max: usize,
    next_number: u32,
    is_going_away: bool,
    encoder: RequestEncoder,
    decoder: Decoder,
    head_cache: BlockCache<(Option<StatusCode>, Rc<HeaderMap>)>,
    block: Option<PartialBlock>,
    output: Output<()>,
    send_window: i64,
    stream_window: i64,
    payload_bytes_max: usize,
}

impl<C: Clone> Default for ClientConnection<C> {
    fn default() -> Self {
        let mut output = Output::new();
        output.buffer().extend_from_slice(PREFACE);
        output.write_settings(&[(setting::ENABLE_PUSH, 0), (setting::INITIAL_WINDOW_SIZE, STREAM_WINDOW)]);
        Self {
            calls: HashMap::new(),
            call_count_max: CALL_COUNT_MAX,
            next_number: 1,
            is_going_away: false,
            encoder: RequestEncoder::new(),
            decoder: Decoder::new(),
            head_cache: BlockCache::default(),
            block: None,
            output,
            send_window: i64::from(WINDOW_BYTES),
            stream_window: i64::from(WINDOW_BYTES),
            payload_bytes_max: PAYLOAD_BYTES_MAX,
        }
    }
}

impl<C: Clone> ClientConnection<C> {
    /// The bytes that are waiting to be written to the socket.
    pub fn output(&self) -> &[u8] {
        self.output.pending()
    }

    /// Marks `byte_count` bytes of the output as written.
    pub fn sent(&mut self, byte_count: usize) {
        self.output.advance(byte_count);
    }

    /// Whether another call can be started now.
    pub fn has_capacity(&self) -> bool {
        !self.is_draining() && self.calls.len() < self.call_count_max
    }

    /// Whether new calls need a new connection, because the server sent GOAWAY or the stream identifiers ran out.
    pub fn is_draining(&self) -> bool {
        self.is_going_away || i64::from(self.next_number) > WINDOW_BYTES_MAX - 2
    }

    /// The number of calls whose response is incomplete.
    pub fn open_count(&self) -> usize {
        self.calls.len()
    }

    /// Consumes a failed connection, and returns its unfinished calls.
    pub fn into_calls(self) -> impl Iterator<Item = C> {
        self.calls.into_values().map(|call| call.context)
    }

    /// Starts a call. `head` yields all header fields of the request, with the pseudo-headers first.
    pub fn begin<'f>(&mut self, head: impl Iterator<Item = (&'f str, &'f str)>, body: &[u8], context: C) {
        assert!(self.has_capacity() && !body.is_empty(), "a call needs a free stream and a body");
        let number = self.next_number;
        self.next_number += 2;
        let encoder = &mut self.encoder;
        self.output.headers(number, false, |out| encoder.encode(head, out));
        let mut send_credit = 0;
        let sent = self.write_body(number, &mut send_credit, body);
        let unsent = Bytes::copy_from_slice(&body[sent..]);
        let call = Call { context, status: StatusCode::OK, unsent, send_credit, received_bytes: 0 };
        assert!(self.calls.insert(number, call).is_none(), "stream ids are never reused");
    }

    /// Cancels a call with RST_STREAM.
    pub fn cancel(&mut self, number: u32) {
        if self.calls.remove(&number).is_some() {
            self.reset(number);
        }
    }

    fn reset(&mut self, number: u32) {
        let code = ErrorCode::Cancel as u32;
        self.output.frame(kind::RST_STREAM, 0, number, &code.to_be_bytes());
    }

    /// Writes as much of the remaining body as the send windows allow, and returns the number of bytes written.
    fn write_body(&mut self, number: u32, credit: &mut i64, body: &[u8]) -> usize {
        let window = self.send_window.min(self.stream_window + *credit).max(0);
        let length = body.len().min(window as usize);
        self.send_window -= length as i64;
        *credit -= length as i64;
        let mut chunks = body[..length].chunks(self.payload_bytes_max).peekable();
        while let Some(chunk) = chunks.next() {
            let is_end = length == body.len() && chunks.peek().is_none();
            self.output.frame(kind::DATA, if is_end { flags::END_STREAM } else { 0 }, number, chunk);
        }
        length
    }

    /// Resumes a blocked request after a send window has grown.
    fn flush(&mut self, number: u32) {
        let Some(call) = self.calls.get(&number).filter(|call| !call.unsent.is_empty()) else { return };
        let (mut unsent, mut credit) = (call.unsent.clone(), call.send_credit);
        unsent.advance(self.write_body(number, &mut credit, &unsent));
        let call = self.calls.get_mut(&number).expect("the stream is open");
        (call.unsent, call.send_credit) = (unsent, credit);
    }

    fn flush_all(&mut self) {
        let blocked = self.calls.iter().filter(|(_, call)| !call.unsent.is_empty());
        let blocked: Vec<u32> = blocked.map(|(number, _)| *number).collect();
        blocked.into_iter().for_each(|number| self.flush(number));
    }

    /// Processes the first frame of `input`.
    ///
    /// # Errors
    /// The server violated the protocol. The connection must be closed.
    pub fn receive<'i>(&mut self, input: &'i [u8]) -> Fallible<Received<ClientEvent<'i, C>>> {
        let Some((header, payload)) = FrameHeader::split(input)? else {
            return Ok(Received { byte_count: 0, event: None });
        };
        let event = self.recv_frame(header, payload)?;
        Ok(Received { byte_count: HEADER_BYTES + payload.len(), event })
    }

    fn recv_frame<'i>(
        &mut self,
        header: FrameHeader,
        payload: &'i [u8],
    ) -> Fallible<Option<ClientEvent<'i, C>>> {
        self.block.as_ref().map_or(Ok(()), |block| block.check_next(header))?;
        match header.kind {
            kind::DATA => return self.recv_data(header, payload),
            kind::HEADERS => {
                let mut fragment = header.without_padding(payload)?;
                if header.has(flags::PRIORITY) {
                    fragment = fragment
                        .get(5..)
                        .ok_or(ConnectionError::size("truncated priority field in a HEADERS frame"))?;
                }
                return self.recv_headers(header, fragment, header.has(flags::END_STREAM), Vec::new());
            }
            kind::CONTINUATION => {
                let unexpected = ConnectionError::protocol("unexpected CONTINUATION frame");
                let block = self.block.take().ok_or(unexpected)?;
                return self.recv_headers(header, payload, block.is_end, block.bytes);
            }
            kind::RST_STREAM => {
                let call = self.calls.remove(&header.stream);
                let chunk = |call: Call<C>| ClientEvent::Part {
                    number: header.stream,
                    call: call.context,
                    data: &[],
                    end: Some(ResponseEnd::Reset),
                };
                return Ok(call.map(chunk));
            }
            kind::GOAWAY => {
                let last = read_u31(payload).ok_or(ConnectionError::size("truncated GOAWAY frame"))?;
                self.is_going_away = true;
                let refused = self.calls.extract_if(|number, _| *number > last).map(|(_, call)| call.context);
                return Ok(Some(ClientEvent::GoAway { refused: refused.collect() }));
            }
            kind::WINDOW_UPDATE => self.recv_window_update(header, payload)?,
            kind::SETTINGS if !header.has(flags::ACK) => self.recv_settings(payload)?,
            kind::PING if !header.has(flags::ACK) => self.output.frame(kind::PING, flags::ACK, 0, payload),
            kind::PUSH_PROMISE => {
                return Err(ConnectionError::protocol("unexpected PUSH_PROMISE frame"));
            }
            _ => {}
        }
        Ok(None)
    }

    fn recv_data<'i>(
        &mut self,
        header: FrameHeader,
        payload: &'i [u8],
    ) -> Fallible<Option<ClientEvent<'i, C>>> {
        let length = payload.len() as u32;
        self.output.note_received(payload.len());
        let data = header.without_padding(payload)?;
        if header.has(flags::END_STREAM) {
            return Ok(self.end(header.stream, Rc::default(), data));
        }
        let Some(call) = self.calls.get_mut(&header.stream) else { return Ok(None) };
        call.received_bytes += length;
        if call.received_bytes >= STREAM_WINDOW / 2 {
            let received = std::mem::take(&mut call.received_bytes);
            self.output.frame(kind::WINDOW_UPDATE, 0, header.stream, &received.to_be_bytes());
        }
        Ok(Some(ClientEvent::Part { number: header.stream, call: call.context.clone(), data, end: None }))
    }

    /// Finishes a call whose response is complete.
    fn end<'i>(&mut self, number: u32, headers: Rc<HeaderMap>, data: &'i [u8]) -> Option<ClientEvent<'i, C>> {
        let call = self.calls.remove(&number)?;
        if !call.unsent.is_empty() {
            self.reset(number);
        }
        let end = Some(ResponseEnd::Complete { status: call.status, headers });
        Some(ClientEvent::Part { number, call: call.context, data, end })
    }

    /// Handles a header block fragment. `bytes` holds the preceding fragments.
    fn recv_headers<'i>(
        &mut self,
        header: FrameHeader,
        fragment: &[u8],
        is_end: bool,
        mut bytes: Vec<u8>,
    ) -> Fallible<Option<ClientEvent<'i, C>>> {
        if bytes.is_empty() && header.has(flags::END_HEADERS) {
            return self.recv_block(header.stream, fragment, is_end);
        }
        bytes.extend_from_slice(fragment);
        if bytes.len() > BLOCK_BYTES_MAX {
            return Err(ConnectionError::size("the response headers are too large"));
        }
        if header.has(flags::END_HEADERS) {
            return self.recv_block(header.stream, &bytes, is_end);
        }
        self.block = Some(PartialBlock { stream: header.stream, bytes, is_end, is_malformed: false });
        Ok(None)
    }

    fn recv_block<'i>(
        &mut self,
        number: u32,
        block: &[u8],
        is_end: bool,
    ) -> Fallible<Option<ClientEvent<'i, C>>> {
        let (status, headers) = self.parse_block(block)?;
        if let (Some(call), Some(status)) = (self.calls.get_mut(&number), status) {
            call.status = status;
        }
        Ok(if is_end { self.end(number, headers, &[]) } else { None })
    }

    fn parse_block(&mut self, block: &[u8]) -> Fallible<(Option<StatusCode>, Rc<HeaderMap>)> {
        let version = self.decoder.version();
        if let Some(cached) = self.head_cache.get(version, block) {
            return Ok(cached.clone());
        }
        let (mut status, mut headers) = (None, HeaderMap::new());
        let decoded = self.decoder.decode(block, |field| match &field.name {
            Name::Status => status = StatusCode::from_bytes(field.value.as_bytes()).ok(),
            // Fields beyond the map's maximum size are dropped.
            Name::Header(name) => _ = headers.try_append(name.clone(), field.value.clone()),
            _ => {}
        });
        decoded.map_err(|_| ConnectionError {
            code: ErrorCode::CompressionError,
            what: "cannot decode the response headers",
        })?;
        let head = (status, Rc::new(headers));
        if self.decoder.version() == version {
            self.head_cache.insert(version, block, head.clone());
        }
        Ok(head)
    }

    fn recv_window_update(&mut self, header: FrameHeader, payload: &[u8]) -> Fallible<()> {
        let delta =
            read_u31(payload).ok_or(ConnectionError::size("invalid length of a WINDOW_UPDATE frame"))?;
        if header.stream == 0 {
            self.send_window += i64::from(delta);
            self.flush_all();
        } else if let Some(call) = self.calls.get_mut(&header.stream) {
            call.send_credit += i64::from(delta);
            self.flush(header.stream);
        }
        Ok(())
    }

    fn recv_settings(&mut self, payload: &[u8]) -> Fallible<()> {
        for [a, b, c, d, e, f] in payload.as_chunks::<6>().0 {
            let value = u32::from_be_bytes([*c, *d, *e, *f]);
            match u16::from_be_bytes([*a, *b]) {
                setting::HEADER_TABLE_SIZE => self.encoder.limit_table(value as usize),
                setting::MAX_CONCURRENT_STREAMS => self.call_count_max = value as usize,
                setting::INITIAL_WINDOW_SIZE => self.stream_window = i64::from(value),
                setting::MAX_FRAME_SIZE if value < PAYLOAD_BYTES_MAX as u32 => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_MAX_FRAME_SIZE"));
                }
                setting::MAX_FRAME_SIZE => self.payload_bytes_max = value.min(WINDOW_BYTES) as usize,
                _ => {}
            }
        }
        self.output.frame(kind::SETTINGS, flags::ACK, 0, &[]);
        self.flush_all();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;
    use crate::{Connection, Event, Head, Limits, StreamId};

    static REPEATED: [(HeaderName, HeaderValue); 1] =
        [(HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))];
    const LIMITS: Limits = Limits {
        stream_count_max: 3,
        stream_window_bytes: 1_000,
        header_bytes_max: 2_000,
        repeated_fields: &REPEATED,
    };
    const HEAD: [(&str, &str); 4] =
        [(":method", "POST"), (":scheme", "http"), (":path", "/a/b"), ("te", "trailers")];

    /// A client and a server that are connected in memory.
    struct Pair {
        client: ClientConnection<u32>,
        server: Connection<String, ()>,
        /// The client's events and the cancellations that the server saw, as text.
        events: Vec<String>,
    }

    impl Pair {
        fn new() -> Self {
            let parse_head = |head: Head| format!("{} {} {}", head.method, head.uri, head.headers.len());
            let (client, server) = (ClientConnection::default(), Connection::new(LIMITS, parse_head));
            let mut pair = Self { client, server, events: Vec::new() };
            assert!(pair.exchange().is_empty());
            pair
        }

        fn begin(&mut self, call: u32, body: &[u8]) {
            self.client.begin(HEAD.into_iter(), body, call);
        }

        /// Exchanges bytes until both sides are idle. Returns the complete requests with their body sizes.
        fn exchange(&mut self) -> Vec<(StreamId, usize)> {
            let (mut complete, mut lengths) = (Vec::new(), [0; 9]);
            while !self.client.output().is_empty() || !self.server.output().is_empty() {
                let (up, down) = (self.client.output().to_vec(), self.server.output().to_vec());
                self.client.sent(up.len());
                self.server.sent(down.len());
                let mut rest = &up[..];
                while !rest.is_empty() {
                    let received = self.server.receive(rest).expect("the client follows the protocol");
                    rest = &rest[received.byte_count..];
                    match received.event {
                        Some(Event::Request { head, .. }) => assert_eq!(*head, "POST /a/b 1"),
                        Some(Event::Data { stream, data, is_end }) => {
                            lengths[stream.slot()] += data.len();
                            self.server.release(stream, data.len());
                            if is_end {
                                complete.push((stream, std::mem::take(&mut lengths[stream.slot()])));
                            }
                        }
                        Some(Event::Cancelled { .. }) => self.events.push("cancelled".to_owned()),
                        None => {}
                    }
                }
                self.deliver(&down);
            }
            complete
        }

        fn deliver(&mut self, mut bytes: &[u8]) {
            while !bytes.is_empty() {
                let received = self.client.receive(bytes).expect("the server follows the protocol");
                bytes = &bytes[received.byte_count..];
                self.events.extend(received.event.map(|event| match event {
                    ClientEvent::Part { call, data, end: None, .. } => format!("{call}: {}", data.len()),
                    ClientEvent::Part { call, end: Some(ResponseEnd::Reset), .. } => format!("{call}: reset"),
                    ClientEvent::Part {
                        call,
                        data,
                        end: Some(ResponseEnd::Complete { status, headers }),
                        ..
                    } => {
                        format!("{call}: {} {status} {headers:?}", data.len())
                    }
                    ClientEvent::GoAway { refused } => format!("leaving without {refused:?}"),
                }));
            }
        }

        fn respond(&mut self, stream: StreamId, byte_count: usize) {
            let trailers = REPEATED.iter().cloned().collect();
            self.server.respond(stream, StatusCode::OK, &HeaderMap::new(), false);
            self.server.send(stream, &vec![1; byte_count], None);
            self.server.finish(stream, &trailers);
        }
    }

    #[test]
    fn requests_and_responses_of_any_size_are_delivered() {
        let mut pair = Pair::new();
        for (call, length) in [(1, 5), (2, 300_000), (3, 1)] {
            pair.begin(call, &vec![1; length]);
        }
        assert!(!pair.client.has_capacity(), "the server allows three concurrent streams");
        let requests = pair.exchange();
        let mut lengths: Vec<usize> = requests.iter().map(|(_, length)| *length).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [1, 5, 300_000]);
        // Each response exceeds the client's stream window.
        for (stream, _) in requests {
            pair.respond(stream, 1_500_000);
        }
        pair.exchange();
        let ends: Vec<&String> = pair.events.iter().filter(|event| event.contains("200 OK")).collect();
        assert!(
            ends.len() == 3 && ends.iter().all(|end| end.contains(r#"{"grpc-status": "0"}"#)),
            "{ends:?}"
        );
        let bytes = pair.events.iter().filter_map(|event| event.split_once(": ")?.1.parse::<usize>().ok());
        assert_eq!((bytes.sum::<usize>(), pair.client.open_count()), (4_500_000, 0));
    }

    #[test]
    fn repeated_header_fields_are_indexed() {
        let mut pair = Pair::new();
        let lengths = [1, 2, 3].map(|call| {
            pair.begin(call, &[0; 5]);
            let length = pair.client.output().len();
            let (stream, _) = pair.exchange()[0];
            pair.respond(stream, 1);
            pair.exchange();
            length
        });
        let frames = 2 * HEADER_BYTES + 5;
        assert!(lengths[0] > frames + 40 && lengths[1..] == [frames + HEAD.len(); 2], "{lengths:?}");
    }

    #[test]
    fn a_call_that_is_cancelled_ends_on_both_sides() {
        let mut pair = Pair::new();
        pair.begin(1, &[0; 5]);
        let (stream, _) = pair.exchange()[0];
        pair.server.respond(stream, StatusCode::OK, &HeaderMap::new(), false);
        pair.server.send(stream, &[1; 7], None);
        pair.exchange();
        pair.client.cancel(stream.number);
        pair.exchange();
        assert_eq!(pair.events, ["1: 7", "cancelled"]);
        assert_eq!((pair.client.open_count(), pair.server.open_count()), (0, 0));
    }

    #[test]
    fn calls_that_end_early_are_reported() {
        let mut pair = Pair::new();
        (1..=3).for_each(|call| pair.begin(call, &vec![1; if call == 3 { 100_000 } else { 1 }]));
        // The server receives the start of the large request, and responds before the request is complete.
        let up = pair.client.output().to_vec();
        pair.client.sent(up.len());
        let (mut rest, mut streams) = (&up[..], Vec::new());
        while !rest.is_empty() {
            let received = pair.server.receive(rest).expect("the client follows the protocol");
            rest = &rest[received.byte_count..];
            if let Some(Event::Request { stream, .. }) = received.event {
                streams.push(stream);
            }
        }
        pair.server.reset(streams[0], ErrorCode::Cancel);
        pair.server.respond(streams[2], StatusCode::NOT_FOUND, &HeaderMap::new(), true);
        pair.server.begin_close();
        pair.exchange();
        let expected = ["1: reset", "3: 0 404 Not Found {}", "leaving without []", "leaving without []"];
        assert_eq!(pair.events, expected);
        assert!(pair.client.is_draining() && !pair.client.has_capacity());
        assert_eq!(pair.client.into_calls().collect::<Vec<u32>>(), [2]);
    }
}
