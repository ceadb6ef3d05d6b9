//! Frames that come from the client.

use std::rc::Rc;

use crate::connection::{
    Block, Closing, Connection, Event, Greeting, Received, WINDOW_BYTES, WINDOW_BYTES_MAX,
};
use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHead, HEAD_BYTES, PREFACE, flags, kind, number, setting};
use crate::head::{HeadBuilder, HeadError};
use crate::output::OnWritten;
use crate::stream::{Ended, Stream, StreamId};
use http::{HeaderMap, StatusCode};

/// Clients change their settings once or twice.
const SETTINGS_COUNT_MAX: u32 = 1_000;
/// A block may be so many times longer than its headers may be. Beyond that the connection ends.
const BLOCK_RATIO_MAX: usize = 4;

type Outcome<T> = Result<T, ConnectionError>;
/// What the owner makes of a head, and the length of the body if the client says it.
type ReadHead<H> = Result<(Rc<H>, Option<u64>), HeadError>;
type Next<'i, H> = Outcome<Option<Event<'i, H>>>;

impl<H, P: OnWritten> Connection<H, P> {
    /// Takes the next frame from the beginning of `input`.
    ///
    /// # Errors
    /// The connection is over as soon as the output was sent.
    pub fn receive<'i>(&mut self, input: &'i [u8]) -> Outcome<Received<Event<'i, H>>> {
        self.next(input).map_err(|error| self.fail(error))
    }

    fn next<'i>(&mut self, input: &'i [u8]) -> Outcome<Received<Event<'i, H>>> {
        let unfinished = Received { byte_count: 0, event: None };
        if self.greeting == Greeting::Preface {
            let length = input.len().min(PREFACE.len());
            if input[..length] != PREFACE[..length] {
                return Err(ConnectionError::protocol("invalid HTTP/2 connection preface"));
            }
            if length < PREFACE.len() {
                return Ok(unfinished);
            }
            self.greeting = Greeting::Settings;
            return Ok(Received { byte_count: length, event: None });
        }
        let Some((head, payload)) = FrameHead::split(input)? else { return Ok(unfinished) };
        let event = self.take(head, payload)?;
        Ok(Received { byte_count: HEAD_BYTES + head.length, event })
    }

    fn take<'i>(&mut self, head: FrameHead, payload: &'i [u8]) -> Next<'i, H> {
        if self.greeting == Greeting::Settings {
            if head.kind != kind::SETTINGS || head.has(flags::ACK) {
                return Err(ConnectionError::protocol("the first frame must be a SETTINGS frame"));
            }
            self.greeting = Greeting::Over;
        }
        self.block.as_ref().map_or(Ok(()), |block| block.check_next(head))?;
        let is_of_stream = !matches!(head.kind, kind::SETTINGS | kind::PING | kind::GO_AWAY);
        if is_of_stream == (head.stream == 0) && !matches!(head.kind, kind::WINDOW_UPDATE | 10..) {
            return Err(ConnectionError::protocol("invalid stream id for this frame type"));
        }
        match head.kind {
            kind::DATA => self.take_data(head, payload),
            kind::HEADERS => self.take_headers(head, payload),
            kind::CONTINUATION => self.take_continuation(head, payload),
            kind::PRIORITY => self.take_priority(head, payload),
            kind::RESET_STREAM => self.take_reset(head, payload),
            kind::WINDOW_UPDATE => self.take_window(head, payload),
            kind::SETTINGS => self.take_settings(head, payload).map(|()| None),
            kind::PING => self.take_ping(head, payload).map(|()| None),
            kind::PUSH_PROMISE => {
                Err(ConnectionError::protocol("a client must not send PUSH_PROMISE frames"))
            }
            // The client goes away; it hears its answers all the same. Later kinds are to be ignored.
            _ => Ok(None),
        }
    }

    /// Ends a stream because of its client.
    fn refuse<'i>(&mut self, stream: StreamId, code: ErrorCode) -> Next<'i, H> {
        self.reset(stream, code);
        Ok(Some(Event::Cancelled { stream }))
    }

    fn take_data<'i>(&mut self, head: FrameHead, payload: &'i [u8]) -> Next<'i, H> {
        let length = payload.len() as u32;
        self.output.note_received(payload.len());
        let data = head.without_padding(payload)?;
        let Some(id) = self.streams.find(head.stream) else { return self.take_late(head).map(|()| None) };
        let stream = self.streams.get(id).expect("found just now");
        if stream.is_request_whole {
            return self.refuse(id, ErrorCode::StreamClosed);
        }
        stream.receive_window -= i64::from(length);
        if stream.receive_window < 0 {
            return self.refuse(id, ErrorCode::FlowControlError);
        }
        let is_end = head.has(flags::END_STREAM);
        stream.is_request_whole = is_end;
        if let Some(expected) = stream.expected {
            let left = expected.checked_sub(data.len() as u64);
            if left.is_none_or(|left| is_end && left > 0) {
                return self.refuse(id, ErrorCode::ProtocolError);
            }
            stream.expected = left;
        }
        self.release(id, payload.len() - data.len());
        Ok(Some(Event::Data { stream: id, data, is_end }))
    }

    /// Takes a frame of a stream that is not open.
    fn take_late(&mut self, head: FrameHead) -> Outcome<()> {
        if head.stream > self.last_stream {
            return Err(ConnectionError::protocol("received a frame on an idle stream"));
        }
        // Without an answer, if the client could not know.
        if self.streams.ended(head.stream) != Ended::ByUs {
            self.reset_number(head.stream, ErrorCode::StreamClosed);
        }
        Ok(())
    }

    fn take_headers<'i>(&mut self, head: FrameHead, payload: &[u8]) -> Next<'i, H> {
        let mut fragment = head.without_padding(payload)?;
        let mut is_malformed = false;
        if head.has(flags::PRIORITY) {
            let (priority, rest) = fragment
                .split_at_checked(5)
                .ok_or(ConnectionError::size("truncated priority field in a HEADERS frame"))?;
            is_malformed = number(priority) == Some(head.stream);
            fragment = rest;
        }
        if head.stream.is_multiple_of(2) {
            return Err(ConnectionError::protocol("a client must use odd stream ids"));
        }
        let is_end = head.has(flags::END_STREAM);
        if head.has(flags::END_HEADERS) {
            return self.take_block(head.stream, fragment, is_end, is_malformed);
        }
        self.block = Some(Block { stream: head.stream, bytes: fragment.to_vec(), is_end, is_malformed });
        Ok(None)
    }

    fn take_continuation<'i>(&mut self, head: FrameHead, payload: &[u8]) -> Next<'i, H> {
        let unexpected = ConnectionError::protocol("unexpected CONTINUATION frame");
        let mut block = self.block.take().ok_or(unexpected)?;
        block.bytes.extend_from_slice(payload);
        // Each frame costs something, the empty ones as well.
        if block.bytes.len() > BLOCK_RATIO_MAX * self.limits.header_bytes_max
            || payload.is_empty() && !head.has(flags::END_HEADERS)
        {
            let what = "the request headers are too large";
            return Err(ConnectionError { code: ErrorCode::EnhanceYourCalm, what });
        }
        if !head.has(flags::END_HEADERS) {
            self.block = Some(block);
            return Ok(None);
        }
        self.take_block(block.stream, &block.bytes, block.is_end, block.is_malformed)
    }

    /// Takes the headers of a request, or those at its end.
    fn take_block<'i>(&mut self, number: u32, block: &[u8], is_end: bool, is_malformed: bool) -> Next<'i, H> {
        if number <= self.last_stream {
            return self.take_trailers(number, block, is_end);
        }
        let head = self.read_block(block)?;
        self.last_stream = number;
        let id = self.streams.insert(Stream {
            number,
            send_credit: 0,
            receive_window: i64::from(self.limits.stream_window_bytes),
            released: 0,
            expected: head.as_ref().ok().and_then(|(_, content_length)| *content_length),
            is_request_whole: is_end,
            queue: Default::default(),
            is_in_line: false,
        });
        let is_late = matches!(self.closing, Closing::Last(last) if number > last);
        if is_late || self.streams.len() > self.limits.stream_count_max as usize {
            self.reset(id, ErrorCode::RefusedStream);
            return Ok(None);
        }
        match head {
            Ok((_, content_length)) if is_malformed || is_end && content_length > Some(0) => {
                self.reset(id, ErrorCode::ProtocolError);
                Ok(None)
            }
            Ok((head, _)) => Ok(Some(Event::Request { stream: id, head, is_end })),
            Err(HeadError::TooLarge) => {
                self.respond(id, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, &HeaderMap::new(), true);
                Ok(None)
            }
            Err(HeadError::Malformed) => {
                self.reset(id, ErrorCode::ProtocolError);
                Ok(None)
            }
        }
    }

    fn read_block(&mut self, block: &[u8]) -> Outcome<ReadHead<H>> {
        let version = self.decoder.version();
        if let Some(known) = self.known_heads.find(version, block) {
            return Ok(Ok(known.clone()));
        }
        let head = self.decode(block)?.finish();
        let read = head.and_then(|head| Ok((head.content_length()?, Rc::new((self.read_head)(head)))));
        Ok(read.map(|(content_length, head)| {
            // A block that has changed the table means something else the next time.
            if self.decoder.version() == version {
                self.known_heads.keep(version, block, (head.clone(), content_length));
            }
            (head, content_length)
        }))
    }

    fn decode(&mut self, block: &[u8]) -> Outcome<HeadBuilder> {
        let mut builder = HeadBuilder::new(self.limits.header_bytes_max);
        let decoded = self.decoder.decode(block, |field| builder.add(field));
        decoded.map(|()| builder).map_err(|_| ConnectionError {
            code: ErrorCode::CompressionError,
            what: "cannot decode the request headers",
        })
    }

    fn take_trailers<'i>(&mut self, number: u32, block: &[u8], is_end: bool) -> Next<'i, H> {
        let trailers = self.decode(block)?.finish_trailers();
        let Some(id) = self.streams.find(number) else {
            return match self.streams.ended(number) {
                Ended::ByUs => Ok(None),
                Ended::ByClient => {
                    let what = "received HEADERS on a closed stream";
                    Err(ConnectionError { code: ErrorCode::StreamClosed, what })
                }
                Ended::Unknown => Err(ConnectionError::protocol("stream ids must increase")),
            };
        };
        let stream = self.streams.get(id).expect("found just now");
        if stream.is_request_whole {
            return self.refuse(id, ErrorCode::StreamClosed);
        }
        if trailers.is_err() || !is_end || stream.expected > Some(0) {
            return self.refuse(id, ErrorCode::ProtocolError);
        }
        stream.is_request_whole = true;
        Ok(Some(Event::Data { stream: id, data: &[], is_end: true }))
    }

    fn take_priority<'i>(&mut self, head: FrameHead, payload: &[u8]) -> Next<'i, H> {
        // Everything is equally urgent here. The frame has to be right all the same.
        let code = match number(payload) {
            _ if payload.len() != 5 => ErrorCode::FrameSizeError,
            Some(dependency) if dependency == head.stream => ErrorCode::ProtocolError,
            _ => return Ok(None),
        };
        match self.streams.find(head.stream) {
            Some(id) => self.refuse(id, code),
            None => {
                self.reset_number(head.stream, code);
                Ok(None)
            }
        }
    }

    fn take_reset<'i>(&mut self, head: FrameHead, payload: &[u8]) -> Next<'i, H> {
        if payload.len() != 4 {
            return Err(ConnectionError::size("invalid length of a RST_STREAM frame"));
        }
        if head.stream > self.last_stream {
            return Err(ConnectionError::protocol("received RST_STREAM on an idle stream"));
        }
        // What is in the output still will be ignored.
        self.output.forget(head.stream);
        let Some(id) = self.streams.find(head.stream) else { return Ok(None) };
        // Its client sends nothing more.
        self.streams.get(id).expect("found just now").is_request_whole = true;
        self.streams.remove(id);
        Ok(Some(Event::Cancelled { stream: id }))
    }

    fn take_window<'i>(&mut self, head: FrameHead, payload: &[u8]) -> Next<'i, H> {
        let more = number(payload).filter(|_| payload.len() == 4);
        let more = i64::from(more.ok_or(ConnectionError::size("invalid length of a WINDOW_UPDATE frame"))?);
        if head.stream == 0 {
            if more == 0 {
                return Err(ConnectionError::protocol("the window increment must not be zero"));
            }
            self.send_window += more;
            if self.send_window > WINDOW_BYTES_MAX {
                let what = "the connection window is too large";
                return Err(ConnectionError { code: ErrorCode::FlowControlError, what });
            }
            self.flush_line();
            return Ok(None);
        }
        if head.stream > self.last_stream {
            return Err(ConnectionError::protocol("received WINDOW_UPDATE on an idle stream"));
        }
        let Some(id) = self.streams.find(head.stream) else { return Ok(None) };
        let stream = self.streams.get(id).expect("found just now");
        stream.send_credit += more;
        if more == 0 {
            return self.refuse(id, ErrorCode::ProtocolError);
        }
        if self.stream_window + stream.send_credit > WINDOW_BYTES_MAX {
            return self.refuse(id, ErrorCode::FlowControlError);
        }
        self.flush(id);
        Ok(None)
    }

    fn take_settings(&mut self, head: FrameHead, payload: &[u8]) -> Outcome<()> {
        let (settings, rest) = payload.as_chunks::<6>();
        if !rest.is_empty() || head.has(flags::ACK) && !payload.is_empty() {
            return Err(ConnectionError::size("invalid length of a SETTINGS frame"));
        }
        if head.has(flags::ACK) {
            return Ok(());
        }
        self.settings_count += 1;
        if self.settings_count > SETTINGS_COUNT_MAX {
            let what = "too many SETTINGS frames";
            return Err(ConnectionError { code: ErrorCode::EnhanceYourCalm, what });
        }
        let window_before = self.stream_window;
        for [a, b, c, d, e, f] in settings {
            let value = u32::from_be_bytes([*c, *d, *e, *f]);
            match (u16::from_be_bytes([*a, *b]), value) {
                (setting::TABLE_BYTES, _) => self.encoder.limit_table(value as usize),
                (setting::PUSH, 2..) => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_ENABLE_PUSH"));
                }
                (setting::STREAM_WINDOW, _) if i64::from(value) > WINDOW_BYTES_MAX => {
                    let what = "invalid SETTINGS_INITIAL_WINDOW_SIZE";
                    return Err(ConnectionError { code: ErrorCode::FlowControlError, what });
                }
                (setting::STREAM_WINDOW, _) => self.stream_window = i64::from(value),
                (setting::PAYLOAD_BYTES, 16_384..=16_777_215) => {
                    self.payload_bytes_max = (value as usize).min(WINDOW_BYTES as usize)
                }
                (setting::PAYLOAD_BYTES, _) => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_MAX_FRAME_SIZE"));
                }
                _ => {}
            }
        }
        self.output.frame(kind::SETTINGS, flags::ACK, 0, &[]);
        if self.stream_window > window_before {
            self.streams.waiting().into_iter().for_each(|id| self.flush(id));
        }
        Ok(())
    }

    fn take_ping(&mut self, head: FrameHead, payload: &[u8]) -> Outcome<()> {
        if payload.len() != 8 {
            return Err(ConnectionError::size("invalid length of a PING frame"));
        }
        if head.has(flags::ACK) {
            self.pong(payload);
        } else {
            self.output.frame(kind::PING, flags::ACK, 0, payload);
        }
        Ok(())
    }
}
