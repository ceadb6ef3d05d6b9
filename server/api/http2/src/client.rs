//! The client's side of a connection, for calls: a request is known whole when it begins, and its answer may be endless.

use std::collections::HashMap;
use std::rc::Rc;

use bytes::{Buf, Bytes};
use http::{HeaderMap, StatusCode};

use crate::connection::{Block, Received, WINDOW_BYTES, WINDOW_BYTES_MAX};
use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHead, HEAD_BYTES, PAYLOAD_BYTES_MAX, PREFACE, flags, kind, number, setting};
use crate::hpack::{Decoder, KnownBlocks, Name, RequestEncoder};
use crate::output::Output;

/// Bytes of an answer that may be on their way.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Headers of an answer.
const BLOCK_BYTES_MAX: usize = 64 << 10;
/// Calls under way until the server says how many it takes.
const CALL_COUNT_MAX: usize = 100;

type Outcome<T> = Result<T, ConnectionError>;

/// How an answer ended.
#[derive(Clone, Debug)]
pub enum Ending {
    /// It is whole.
    Whole {
        /// That of its first headers.
        status: StatusCode,
        /// Its last ones.
        headers: Rc<HeaderMap>,
    },
    /// The server has given the call up.
    Reset,
}

/// Something that came from the server. `C` is what the owner has for a call.
#[derive(Debug)]
pub enum Answer<'i, C> {
    /// A part of the answer to a call.
    Part {
        /// Its number, for [`ClientConnection::cancel`].
        number: u32,
        /// The call.
        call: C,
        /// The next bytes of the body.
        data: &'i [u8],
        /// Nothing comes behind them.
        end: Option<Ending>,
    },
    /// The server goes away, and does nothing for these calls. The others are answered.
    Leaving {
        /// They can be made elsewhere.
        refused: Vec<C>,
    },
}

#[derive(Debug)]
struct Call<C> {
    owner: C,
    status: StatusCode,
    /// The rest of the request.
    unsent: Bytes,
    /// Bytes that the server takes beyond what it takes of each request at first. Below zero once something was sent.
    send_credit: i64,
    /// Bytes that came since the server last heard of the window.
    received_bytes: u32,
}

/// One connection, seen from the client.
#[derive(Debug)]
pub struct ClientConnection<C> {
    calls: HashMap<u32, Call<C>>,
    call_count_max: usize,
    next_number: u32,
    is_leaving: bool,
    encoder: RequestEncoder,
    decoder: Decoder,
    known_heads: KnownBlocks<(Option<StatusCode>, Rc<HeaderMap>)>,
    block: Option<Block>,
    output: Output<()>,
    send_window: i64,
    stream_window: i64,
    payload_bytes_max: usize,
}

impl<C: Clone> Default for ClientConnection<C> {
    fn default() -> Self {
        let mut output = Output::new();
        output.buffer().extend_from_slice(PREFACE);
        output.greet(&[(setting::PUSH, 0), (setting::STREAM_WINDOW, STREAM_WINDOW_BYTES)]);
        Self {
            calls: HashMap::new(),
            call_count_max: CALL_COUNT_MAX,
            next_number: 1,
            is_leaving: false,
            encoder: RequestEncoder::new(),
            decoder: Decoder::new(),
            known_heads: KnownBlocks::default(),
            block: None,
            output,
            send_window: i64::from(WINDOW_BYTES),
            stream_window: i64::from(WINDOW_BYTES),
            payload_bytes_max: PAYLOAD_BYTES_MAX,
        }
    }
}

impl<C: Clone> ClientConnection<C> {
    /// The bytes for the socket.
    pub fn output(&self) -> &[u8] {
        self.output.waiting()
    }

    /// The socket has taken so many bytes of the output.
    pub fn sent(&mut self, byte_count: usize) {
        self.output.advance(byte_count);
    }

    /// Whether another call may begin now.
    pub fn has_room(&self) -> bool {
        !self.is_over() && self.calls.len() < self.call_count_max
    }

    /// Whether no call can begin here any more.
    pub fn is_over(&self) -> bool {
        self.is_leaving || i64::from(self.next_number) > WINDOW_BYTES_MAX - 2
    }

    /// Calls without a whole answer.
    pub fn open_count(&self) -> usize {
        self.calls.len()
    }

    /// The connection is lost, and with it these calls.
    pub fn into_calls(self) -> impl Iterator<Item = C> {
        self.calls.into_values().map(|call| call.owner)
    }

    /// Begins a call. The fields are the whole head of the request, those with colons first.
    pub fn begin<'f>(&mut self, head: impl Iterator<Item = (&'f str, &'f str)>, body: &[u8], owner: C) {
        assert!(self.has_room() && !body.is_empty(), "the owner has looked");
        let number = self.next_number;
        self.next_number += 2;
        let encoder = &mut self.encoder;
        self.output.headers(number, false, |out| encoder.encode(head, out));
        let mut send_credit = 0;
        let sent = self.put_body(number, &mut send_credit, body);
        let unsent = Bytes::copy_from_slice(&body[sent..]);
        let call = Call { owner, status: StatusCode::OK, unsent, send_credit, received_bytes: 0 };
        assert!(self.calls.insert(number, call).is_none(), "a number is used once");
    }

    /// Nobody waits for the rest of an answer.
    pub fn cancel(&mut self, number: u32) {
        if self.calls.remove(&number).is_some() {
            self.reset(number);
        }
    }

    fn reset(&mut self, number: u32) {
        let code = ErrorCode::Cancel as u32;
        self.output.frame(kind::RESET_STREAM, 0, number, &code.to_be_bytes());
    }

    /// Sends as much of the rest of a request as the server takes. Returns how much that is.
    fn put_body(&mut self, number: u32, credit: &mut i64, body: &[u8]) -> usize {
        let window = self.send_window.min(self.stream_window + *credit).max(0);
        let length = body.len().min(window as usize);
        self.send_window -= length as i64;
        *credit -= length as i64;
        let mut parts = body[..length].chunks(self.payload_bytes_max).peekable();
        while let Some(part) = parts.next() {
            let is_end = length == body.len() && parts.peek().is_none();
            self.output.frame(kind::DATA, if is_end { flags::END_STREAM } else { 0 }, number, part);
        }
        length
    }

    /// The server takes more.
    fn flush(&mut self, number: u32) {
        let Some(call) = self.calls.get(&number).filter(|call| !call.unsent.is_empty()) else { return };
        let (mut unsent, mut credit) = (call.unsent.clone(), call.send_credit);
        unsent.advance(self.put_body(number, &mut credit, &unsent));
        let call = self.calls.get_mut(&number).expect("found just now");
        (call.unsent, call.send_credit) = (unsent, credit);
    }

    fn flush_all(&mut self) {
        let waiting = self.calls.iter().filter(|(_, call)| !call.unsent.is_empty());
        let waiting: Vec<u32> = waiting.map(|(number, _)| *number).collect();
        waiting.into_iter().for_each(|number| self.flush(number));
    }

    /// Takes the next frame from the beginning of `input`.
    ///
    /// # Errors
    /// The server breaks a rule. The connection is of no use any more.
    pub fn receive<'i>(&mut self, input: &'i [u8]) -> Outcome<Received<Answer<'i, C>>> {
        let Some((head, payload)) = FrameHead::split(input)? else {
            return Ok(Received { byte_count: 0, event: None });
        };
        let event = self.take(head, payload)?;
        Ok(Received { byte_count: HEAD_BYTES + payload.len(), event })
    }

    fn take<'i>(&mut self, head: FrameHead, payload: &'i [u8]) -> Outcome<Option<Answer<'i, C>>> {
        self.block.as_ref().map_or(Ok(()), |block| block.check_next(head))?;
        match head.kind {
            kind::DATA => return self.take_data(head, payload),
            kind::HEADERS => {
                let mut fragment = head.without_padding(payload)?;
                if head.has(flags::PRIORITY) {
                    fragment = fragment
                        .get(5..)
                        .ok_or(ConnectionError::size("truncated priority field in a HEADERS frame"))?;
                }
                return self.take_headers(head, fragment, head.has(flags::END_STREAM), Vec::new());
            }
            kind::CONTINUATION => {
                let unexpected = ConnectionError::protocol("unexpected CONTINUATION frame");
                let block = self.block.take().ok_or(unexpected)?;
                return self.take_headers(head, payload, block.is_end, block.bytes);
            }
            kind::RESET_STREAM => {
                let call = self.calls.remove(&head.stream);
                let part = |call: Call<C>| Answer::Part {
                    number: head.stream,
                    call: call.owner,
                    data: &[],
                    end: Some(Ending::Reset),
                };
                return Ok(call.map(part));
            }
            kind::GO_AWAY => {
                let last = number(payload).ok_or(ConnectionError::size("truncated GOAWAY frame"))?;
                self.is_leaving = true;
                let refused = self.calls.extract_if(|number, _| *number > last);
                return Ok(Some(Answer::Leaving { refused: refused.map(|(_, call)| call.owner).collect() }));
            }
            kind::WINDOW_UPDATE => self.take_window(head, payload)?,
            kind::SETTINGS if !head.has(flags::ACK) => self.take_settings(payload)?,
            kind::PING if !head.has(flags::ACK) => self.output.frame(kind::PING, flags::ACK, 0, payload),
            kind::PUSH_PROMISE => {
                return Err(ConnectionError::protocol("unexpected PUSH_PROMISE frame"));
            }
            _ => {}
        }
        Ok(None)
    }

    fn take_data<'i>(&mut self, head: FrameHead, payload: &'i [u8]) -> Outcome<Option<Answer<'i, C>>> {
        let length = payload.len() as u32;
        self.output.note_received(payload.len());
        let data = head.without_padding(payload)?;
        if head.has(flags::END_STREAM) {
            return Ok(self.end(head.stream, Rc::default(), data));
        }
        let Some(call) = self.calls.get_mut(&head.stream) else { return Ok(None) };
        call.received_bytes += length;
        if call.received_bytes >= STREAM_WINDOW_BYTES / 2 {
            let received = std::mem::take(&mut call.received_bytes);
            self.output.frame(kind::WINDOW_UPDATE, 0, head.stream, &received.to_be_bytes());
        }
        Ok(Some(Answer::Part { number: head.stream, call: call.owner.clone(), data, end: None }))
    }

    /// The answer to a call is whole.
    fn end<'i>(&mut self, number: u32, headers: Rc<HeaderMap>, data: &'i [u8]) -> Option<Answer<'i, C>> {
        let call = self.calls.remove(&number)?;
        if !call.unsent.is_empty() {
            self.reset(number);
        }
        let end = Some(Ending::Whole { status: call.status, headers });
        Some(Answer::Part { number, call: call.owner, data, end })
    }

    /// Takes a part of a block of headers, behind the parts that came before.
    fn take_headers<'i>(
        &mut self,
        head: FrameHead,
        part: &[u8],
        is_end: bool,
        mut bytes: Vec<u8>,
    ) -> Outcome<Option<Answer<'i, C>>> {
        if bytes.is_empty() && head.has(flags::END_HEADERS) {
            return self.take_block(head.stream, part, is_end);
        }
        bytes.extend_from_slice(part);
        if bytes.len() > BLOCK_BYTES_MAX {
            return Err(ConnectionError::size("the response headers are too large"));
        }
        if head.has(flags::END_HEADERS) {
            return self.take_block(head.stream, &bytes, is_end);
        }
        self.block = Some(Block { stream: head.stream, bytes, is_end, is_malformed: false });
        Ok(None)
    }

    fn take_block<'i>(&mut self, number: u32, block: &[u8], is_end: bool) -> Outcome<Option<Answer<'i, C>>> {
        let (status, headers) = self.read_block(block)?;
        if let (Some(call), Some(status)) = (self.calls.get_mut(&number), status) {
            call.status = status;
        }
        Ok(if is_end { self.end(number, headers, &[]) } else { None })
    }

    fn read_block(&mut self, block: &[u8]) -> Outcome<(Option<StatusCode>, Rc<HeaderMap>)> {
        let version = self.decoder.version();
        if let Some(known) = self.known_heads.find(version, block) {
            return Ok(known.clone());
        }
        let (mut status, mut headers) = (None, HeaderMap::new());
        let decoded = self.decoder.decode(block, |field| match &field.name {
            Name::Status => status = StatusCode::from_bytes(field.value.as_bytes()).ok(),
            // More than the map holds is of no interest.
            Name::Header(name) => _ = headers.try_append(name.clone(), field.value.clone()),
            _ => {}
        });
        decoded.map_err(|_| ConnectionError {
            code: ErrorCode::CompressionError,
            what: "cannot decode the response headers",
        })?;
        let head = (status, Rc::new(headers));
        if self.decoder.version() == version {
            self.known_heads.keep(version, block, head.clone());
        }
        Ok(head)
    }

    fn take_window(&mut self, head: FrameHead, payload: &[u8]) -> Outcome<()> {
        let more = number(payload).ok_or(ConnectionError::size("invalid length of a WINDOW_UPDATE frame"))?;
        if head.stream == 0 {
            self.send_window += i64::from(more);
            self.flush_all();
        } else if let Some(call) = self.calls.get_mut(&head.stream) {
            call.send_credit += i64::from(more);
            self.flush(head.stream);
        }
        Ok(())
    }

    fn take_settings(&mut self, payload: &[u8]) -> Outcome<()> {
        for [a, b, c, d, e, f] in payload.as_chunks::<6>().0 {
            let value = u32::from_be_bytes([*c, *d, *e, *f]);
            match u16::from_be_bytes([*a, *b]) {
                setting::TABLE_BYTES => self.encoder.limit_table(value as usize),
                setting::STREAM_COUNT => self.call_count_max = value as usize,
                setting::STREAM_WINDOW => self.stream_window = i64::from(value),
                setting::PAYLOAD_BYTES if value < PAYLOAD_BYTES_MAX as u32 => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_MAX_FRAME_SIZE"));
                }
                setting::PAYLOAD_BYTES => self.payload_bytes_max = value.min(WINDOW_BYTES) as usize,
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

    /// A client and a server without sockets between them.
    struct Pair {
        client: ClientConnection<u32>,
        server: Connection<String, ()>,
        /// What came to the client.
        told: Vec<String>,
    }

    impl Pair {
        fn new() -> Self {
            let read_head = |head: Head| format!("{} {} {}", head.method, head.uri, head.headers.len());
            let (client, server) = (ClientConnection::default(), Connection::new(LIMITS, read_head));
            let mut pair = Self { client, server, told: Vec::new() };
            assert!(pair.pass().is_empty());
            pair
        }

        fn begin(&mut self, call: u32, body: &[u8]) {
            self.client.begin(HEAD.into_iter(), body, call);
        }

        /// Lets bytes pass until there are none. Returns the requests that are whole, with the sizes of their bodies.
        fn pass(&mut self) -> Vec<(StreamId, usize)> {
            let (mut whole, mut lengths) = (Vec::new(), [0; 9]);
            while !self.client.output().is_empty() || !self.server.output().is_empty() {
                let (up, down) = (self.client.output().to_vec(), self.server.output().to_vec());
                self.client.sent(up.len());
                self.server.sent(down.len());
                let mut rest = &up[..];
                while !rest.is_empty() {
                    let received = self.server.receive(rest).expect("the client keeps the rules");
                    rest = &rest[received.byte_count..];
                    match received.event {
                        Some(Event::Request { head, .. }) => assert_eq!(*head, "POST /a/b 1"),
                        Some(Event::Data { stream, data, is_end }) => {
                            lengths[stream.slot()] += data.len();
                            self.server.release(stream, data.len());
                            if is_end {
                                whole.push((stream, std::mem::take(&mut lengths[stream.slot()])));
                            }
                        }
                        Some(Event::Cancelled { .. }) => self.told.push("cancelled".to_owned()),
                        None => {}
                    }
                }
                self.take(&down);
            }
            whole
        }

        fn take(&mut self, mut bytes: &[u8]) {
            while !bytes.is_empty() {
                let received = self.client.receive(bytes).expect("the server keeps the rules");
                bytes = &bytes[received.byte_count..];
                self.told.extend(received.event.map(|answer| match answer {
                    Answer::Part { call, data, end: None, .. } => format!("{call}: {}", data.len()),
                    Answer::Part { call, end: Some(Ending::Reset), .. } => format!("{call}: reset"),
                    Answer::Part { call, data, end: Some(Ending::Whole { status, headers }), .. } => {
                        format!("{call}: {} {status} {headers:?}", data.len())
                    }
                    Answer::Leaving { refused } => format!("leaving without {refused:?}"),
                }));
            }
        }

        fn answer(&mut self, stream: StreamId, byte_count: usize) {
            let trailers = REPEATED.iter().cloned().collect();
            self.server.respond(stream, StatusCode::OK, &HeaderMap::new(), false);
            self.server.send(stream, &vec![1; byte_count], None);
            self.server.finish(stream, &trailers);
        }
    }

    #[test]
    fn requests_and_answers_of_any_size_come_through() {
        let mut pair = Pair::new();
        for (call, length) in [(1, 5), (2, 300_000), (3, 1)] {
            pair.begin(call, &vec![1; length]);
        }
        assert!(!pair.client.has_room(), "the server takes three calls");
        let requests = pair.pass();
        let mut lengths: Vec<usize> = requests.iter().map(|(_, length)| *length).collect();
        lengths.sort_unstable();
        assert_eq!(lengths, [1, 5, 300_000]);
        // More than a window of the client, in total.
        for (stream, _) in requests {
            pair.answer(stream, 1_500_000);
        }
        pair.pass();
        let ends: Vec<&String> = pair.told.iter().filter(|told| told.contains("200 OK")).collect();
        assert!(
            ends.len() == 3 && ends.iter().all(|end| end.contains(r#"{"grpc-status": "0"}"#)),
            "{ends:?}"
        );
        let bytes = pair.told.iter().filter_map(|told| told.split_once(": ")?.1.parse::<usize>().ok());
        assert_eq!((bytes.sum::<usize>(), pair.client.open_count()), (4_500_000, 0));
    }

    #[test]
    fn heads_take_some_bytes_once() {
        let mut pair = Pair::new();
        let lengths = [1, 2, 3].map(|call| {
            pair.begin(call, &[0; 5]);
            let length = pair.client.output().len();
            let (stream, _) = pair.pass()[0];
            pair.answer(stream, 1);
            pair.pass();
            length
        });
        let frames = 2 * HEAD_BYTES + 5;
        assert!(lengths[0] > frames + 40 && lengths[1..] == [frames + HEAD.len(); 2], "{lengths:?}");
    }

    #[test]
    fn a_call_that_is_cancelled_ends_on_both_sides() {
        let mut pair = Pair::new();
        pair.begin(1, &[0; 5]);
        let (stream, _) = pair.pass()[0];
        pair.server.respond(stream, StatusCode::OK, &HeaderMap::new(), false);
        pair.server.send(stream, &[1; 7], None);
        pair.pass();
        pair.client.cancel(stream.number);
        pair.pass();
        assert_eq!(pair.told, ["1: 7", "cancelled"]);
        assert_eq!((pair.client.open_count(), pair.server.open_count()), (0, 0));
    }

    #[test]
    fn calls_that_end_early_are_told() {
        let mut pair = Pair::new();
        (1..=3).for_each(|call| pair.begin(call, &vec![1; if call == 3 { 100_000 } else { 1 }]));
        // The first bytes of the large request come, and it is refused before it is whole.
        let up = pair.client.output().to_vec();
        pair.client.sent(up.len());
        let (mut rest, mut streams) = (&up[..], Vec::new());
        while !rest.is_empty() {
            let received = pair.server.receive(rest).expect("the client keeps the rules");
            rest = &rest[received.byte_count..];
            if let Some(Event::Request { stream, .. }) = received.event {
                streams.push(stream);
            }
        }
        pair.server.reset(streams[0], ErrorCode::Cancel);
        pair.server.respond(streams[2], StatusCode::NOT_FOUND, &HeaderMap::new(), true);
        pair.server.begin_close();
        pair.pass();
        let told = ["1: reset", "3: 0 404 Not Found {}", "leaving without []", "leaving without []"];
        assert_eq!(pair.told, told);
        assert!(pair.client.is_over() && !pair.client.has_room());
        assert_eq!(pair.client.into_calls().collect::<Vec<u32>>(), [2]);
    }
}
