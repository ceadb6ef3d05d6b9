//! Processes the frames that the server receives.

use std::rc::Rc;

use crate::connection::{
    Closing, Connection, Event, Handshake, PartialBlock, Received, WINDOW_BYTES, WINDOW_BYTES_MAX,
};
use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHeader, HEADER_BYTES, PREFACE, flags, kind, read_u31, setting};
use crate::head::{HeadBuilder, HeadError};
use crate::output::OnWritten;
use crate::stream::{Closed, Stream, StreamId};
use http::{HeaderMap, StatusCode};

/// Guards against SETTINGS floods. Normal clients send one or two such frames.
const SETTINGS_COUNT_MAX: u32 = 1_000;
/// An encoded header block that exceeds the header list limit by more than this factor is a connection error.
const BLOCK_RATIO_MAX: usize = 4;

type Fallible<T> = Result<T, ConnectionError>;
/// A parsed head and its `content-length`.
type ParsedHead<H> = Result<(Rc<H>, Option<u64>), HeadError>;
type Next<'i, H> = Fallible<Option<Event<'i, H>>>;

impl<H, P: OnWritten> Connection<H, P> {
    /// Processes the first frame of `input`.
    ///
    /// # Errors
    /// A connection error. The caller must write the remaining output and then close the connection.
    pub fn receive<'i>(&mut self, input: &'i [u8]) -> Fallible<Received<Event<'i, H>>> {
        self.next(input).map_err(|error| self.fail(error))
    }

    fn next<'i>(&mut self, input: &'i [u8]) -> Fallible<Received<Event<'i, H>>> {
        let incomplete = Received { byte_count: 0, event: None };
        if self.handshake == Handshake::Preface {
            let length = input.len().min(PREFACE.len());
            if input[..length] != PREFACE[..length] {
                return Err(ConnectionError::protocol("invalid HTTP/2 connection preface"));
            }
            if length < PREFACE.len() {
                return Ok(incomplete);
            }
            self.handshake = Handshake::Settings;
            return Ok(Received { byte_count: length, event: None });
        }
        let Some((header, payload)) = FrameHeader::split(input)? else { return Ok(incomplete) };
        let event = self.recv_frame(header, payload)?;
        Ok(Received { byte_count: HEADER_BYTES + header.length, event })
    }

    fn recv_frame<'i>(&mut self, header: FrameHeader, payload: &'i [u8]) -> Next<'i, H> {
        if self.handshake == Handshake::Settings {
            if header.kind != kind::SETTINGS || header.has(flags::ACK) {
                return Err(ConnectionError::protocol("the first frame must be a SETTINGS frame"));
            }
            self.handshake = Handshake::Done;
        }
        self.block.as_ref().map_or(Ok(()), |block| block.check_next(header))?;
        let needs_stream = !matches!(header.kind, kind::SETTINGS | kind::PING | kind::GOAWAY);
        if needs_stream == (header.stream == 0) && !matches!(header.kind, kind::WINDOW_UPDATE | 10..) {
            return Err(ConnectionError::protocol("invalid stream id for this frame type"));
        }
        match header.kind {
            kind::DATA => self.recv_data(header, payload),
            kind::HEADERS => self.recv_headers(header, payload),
            kind::CONTINUATION => self.recv_continuation(header, payload),
            kind::PRIORITY => self.recv_priority(header, payload),
            kind::RST_STREAM => self.recv_reset(header, payload),
            kind::WINDOW_UPDATE => self.recv_window_update(header, payload),
            kind::SETTINGS => self.recv_settings(header, payload).map(|()| None),
            kind::PING => self.recv_ping(header, payload).map(|()| None),
            kind::PUSH_PROMISE => {
                Err(ConnectionError::protocol("a client must not send PUSH_PROMISE frames"))
            }
            // Open streams are still served after a GOAWAY from the client. Unknown frame types must be ignored.
            _ => Ok(None),
        }
    }

    /// Resets a stream after a stream error, and notifies the caller.
    fn stream_error<'i>(&mut self, stream: StreamId, code: ErrorCode) -> Next<'i, H> {
        self.reset(stream, code);
        Ok(Some(Event::Cancelled { stream }))
    }

    fn recv_data<'i>(&mut self, header: FrameHeader, payload: &'i [u8]) -> Next<'i, H> {
        let length = payload.len() as u32;
        self.output.note_received(payload.len());
        let data = header.without_padding(payload)?;
        let Some(id) = self.streams.find(header.stream) else {
            return self.recv_closed(header).map(|()| None);
        };
        let stream = self.streams.get(id).expect("the stream is open");
        if stream.is_remote_closed {
            return self.stream_error(id, ErrorCode::StreamClosed);
        }
        stream.receive_window -= i64::from(length);
        if stream.receive_window < 0 {
            return self.stream_error(id, ErrorCode::FlowControlError);
        }
        let is_end = header.has(flags::END_STREAM);
        stream.is_remote_closed = is_end;
        if let Some(expected) = stream.expected {
            let left = expected.checked_sub(data.len() as u64);
            if left.is_none_or(|left| is_end && left > 0) {
                return self.stream_error(id, ErrorCode::ProtocolError);
            }
            stream.expected = left;
        }
        self.release(id, payload.len() - data.len());
        Ok(Some(Event::Data { stream: id, data, is_end }))
    }

    /// Handles a DATA frame on an idle or closed stream.
    fn recv_closed(&mut self, header: FrameHeader) -> Fallible<()> {
        if header.stream > self.last_stream {
            return Err(ConnectionError::protocol("received a frame on an idle stream"));
        }
        // If we closed the stream first, the frame may have been in flight, and is ignored.
        if self.streams.closed(header.stream) != Closed::ByUs {
            self.reset_number(header.stream, ErrorCode::StreamClosed);
        }
        Ok(())
    }

    fn recv_headers<'i>(&mut self, header: FrameHeader, payload: &[u8]) -> Next<'i, H> {
        let mut fragment = header.without_padding(payload)?;
        let mut is_malformed = false;
        if header.has(flags::PRIORITY) {
            let (priority, rest) = fragment
                .split_at_checked(5)
                .ok_or(ConnectionError::size("truncated priority field in a HEADERS frame"))?;
            is_malformed = read_u31(priority) == Some(header.stream);
            fragment = rest;
        }
        if header.stream.is_multiple_of(2) {
            return Err(ConnectionError::protocol("a client must use odd stream ids"));
        }
        let is_end = header.has(flags::END_STREAM);
        if header.has(flags::END_HEADERS) {
            return self.recv_block(header.stream, fragment, is_end, is_malformed);
        }
        self.block =
            Some(PartialBlock { stream: header.stream, bytes: fragment.to_vec(), is_end, is_malformed });
        Ok(None)
    }

    fn recv_continuation<'i>(&mut self, header: FrameHeader, payload: &[u8]) -> Next<'i, H> {
        let unexpected = ConnectionError::protocol("unexpected CONTINUATION frame");
        let mut block = self.block.take().ok_or(unexpected)?;
        block.bytes.extend_from_slice(payload);
        // Guards against CONTINUATION floods, including floods of empty frames.
        if block.bytes.len() > BLOCK_RATIO_MAX * self.limits.header_bytes_max
            || payload.is_empty() && !header.has(flags::END_HEADERS)
        {
            let what = "the request headers are too large";
            return Err(ConnectionError { code: ErrorCode::EnhanceYourCalm, what });
        }
        if !header.has(flags::END_HEADERS) {
            self.block = Some(block);
            return Ok(None);
        }
        self.recv_block(block.stream, &block.bytes, block.is_end, block.is_malformed)
    }

    /// Handles a complete header block: the headers of a new request, or trailers.
    fn recv_block<'i>(&mut self, number: u32, block: &[u8], is_end: bool, is_malformed: bool) -> Next<'i, H> {
        if number <= self.last_stream {
            return self.recv_trailers(number, block, is_end);
        }
        let head = self.parse_block(block)?;
        self.last_stream = number;
        let id = self.streams.insert(Stream {
            number,
            send_credit: 0,
            receive_window: i64::from(self.limits.stream_window_bytes),
            released: 0,
            expected: head.as_ref().ok().and_then(|(_, content_length)| *content_length),
            is_remote_closed: is_end,
            queue: Default::default(),
            is_queued: false,
        });
        let is_after_goaway = matches!(self.closing, Closing::Last(last) if number > last);
        if is_after_goaway || self.streams.len() > self.limits.stream_count_max as usize {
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

    fn parse_block(&mut self, block: &[u8]) -> Fallible<ParsedHead<H>> {
        let version = self.decoder.version();
        if let Some(cached) = self.head_cache.get(version, block) {
            return Ok(Ok(cached.clone()));
        }
        let head = self.decode(block)?.finish();
        let read = head.and_then(|head| Ok((head.content_length()?, Rc::new((self.parse_head)(head)))));
        Ok(read.map(|(content_length, head)| {
            // A block that modifies the dynamic table must be decoded every time, so it is not cached.
            if self.decoder.version() == version {
                self.head_cache.insert(version, block, (head.clone(), content_length));
            }
            (head, content_length)
        }))
    }

    fn decode(&mut self, block: &[u8]) -> Fallible<HeadBuilder> {
        let mut builder = HeadBuilder::new(self.limits.header_bytes_max);
        let decoded = self.decoder.decode(block, |field| builder.add(field));
        decoded.map(|()| builder).map_err(|_| ConnectionError {
            code: ErrorCode::CompressionError,
            what: "cannot decode the request headers",
        })
    }

    fn recv_trailers<'i>(&mut self, number: u32, block: &[u8], is_end: bool) -> Next<'i, H> {
        let trailers = self.decode(block)?.finish_trailers();
        let Some(id) = self.streams.find(number) else {
            return match self.streams.closed(number) {
                Closed::ByUs => Ok(None),
                Closed::ByClient => {
                    let what = "received HEADERS on a closed stream";
                    Err(ConnectionError { code: ErrorCode::StreamClosed, what })
                }
                Closed::Unknown => Err(ConnectionError::protocol("stream ids must increase")),
            };
        };
        let stream = self.streams.get(id).expect("the stream is open");
        if stream.is_remote_closed {
            return self.stream_error(id, ErrorCode::StreamClosed);
        }
        if trailers.is_err() || !is_end || stream.expected > Some(0) {
            return self.stream_error(id, ErrorCode::ProtocolError);
        }
        stream.is_remote_closed = true;
        Ok(Some(Event::Data { stream: id, data: &[], is_end: true }))
    }

    fn recv_priority<'i>(&mut self, header: FrameHeader, payload: &[u8]) -> Next<'i, H> {
        // Priorities are ignored, but the frame must still be valid.
        let code = match read_u31(payload) {
            _ if payload.len() != 5 => ErrorCode::FrameSizeError,
            Some(dependency) if dependency == header.stream => ErrorCode::ProtocolError,
            _ => return Ok(None),
        };
        match self.streams.find(header.stream) {
            Some(id) => self.stream_error(id, code),
            None => {
                self.reset_number(header.stream, code);
                Ok(None)
            }
        }
    }

    fn recv_reset<'i>(&mut self, header: FrameHeader, payload: &[u8]) -> Next<'i, H> {
        if payload.len() != 4 {
            return Err(ConnectionError::size("invalid length of a RST_STREAM frame"));
        }
        if header.stream > self.last_stream {
            return Err(ConnectionError::protocol("received RST_STREAM on an idle stream"));
        }
        // The client will discard the stream's data that is still in the output buffer.
        self.output.drop_callbacks(header.stream);
        let Some(id) = self.streams.find(header.stream) else { return Ok(None) };
        // The client sends no more frames on this stream.
        self.streams.get(id).expect("the stream is open").is_remote_closed = true;
        self.streams.remove(id);
        Ok(Some(Event::Cancelled { stream: id }))
    }

    fn recv_window_update<'i>(&mut self, header: FrameHeader, payload: &[u8]) -> Next<'i, H> {
        let delta = read_u31(payload).filter(|_| payload.len() == 4);
        let delta = i64::from(delta.ok_or(ConnectionError::size("invalid length of a WINDOW_UPDATE frame"))?);
        if header.stream == 0 {
            if delta == 0 {
                return Err(ConnectionError::protocol("the window increment must not be zero"));
            }
            self.send_window += delta;
            if self.send_window > WINDOW_BYTES_MAX {
                let what = "the connection window is too large";
                return Err(ConnectionError { code: ErrorCode::FlowControlError, what });
            }
            self.flush_blocked();
            return Ok(None);
        }
        if header.stream > self.last_stream {
            return Err(ConnectionError::protocol("received WINDOW_UPDATE on an idle stream"));
        }
        let Some(id) = self.streams.find(header.stream) else { return Ok(None) };
        let stream = self.streams.get(id).expect("the stream is open");
        stream.send_credit += delta;
        if delta == 0 {
            return self.stream_error(id, ErrorCode::ProtocolError);
        }
        if self.stream_window + stream.send_credit > WINDOW_BYTES_MAX {
            return self.stream_error(id, ErrorCode::FlowControlError);
        }
        self.flush(id);
        Ok(None)
    }

    fn recv_settings(&mut self, header: FrameHeader, payload: &[u8]) -> Fallible<()> {
        let (settings, rest) = payload.as_chunks::<6>();
        if !rest.is_empty() || header.has(flags::ACK) && !payload.is_empty() {
            return Err(ConnectionError::size("invalid length of a SETTINGS frame"));
        }
        if header.has(flags::ACK) {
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
                (setting::HEADER_TABLE_SIZE, _) => self.encoder.limit_table(value as usize),
                (setting::ENABLE_PUSH, 2..) => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_ENABLE_PUSH"));
                }
                (setting::INITIAL_WINDOW_SIZE, _) if i64::from(value) > WINDOW_BYTES_MAX => {
                    let what = "invalid SETTINGS_INITIAL_WINDOW_SIZE";
                    return Err(ConnectionError { code: ErrorCode::FlowControlError, what });
                }
                (setting::INITIAL_WINDOW_SIZE, _) => self.stream_window = i64::from(value),
                (setting::MAX_FRAME_SIZE, 16_384..=16_777_215) => {
                    self.payload_bytes_max = (value as usize).min(WINDOW_BYTES as usize)
                }
                (setting::MAX_FRAME_SIZE, _) => {
                    return Err(ConnectionError::protocol("invalid SETTINGS_MAX_FRAME_SIZE"));
                }
                _ => {}
            }
        }
        self.output.frame(kind::SETTINGS, flags::ACK, 0, &[]);
        if self.stream_window > window_before {
            self.streams.blocked().into_iter().for_each(|id| self.flush(id));
        }
        Ok(())
    }

    fn recv_ping(&mut self, header: FrameHeader, payload: &[u8]) -> Fallible<()> {
        if payload.len() != 8 {
            return Err(ConnectionError::size("invalid length of a PING frame"));
        }
        if header.has(flags::ACK) {
            self.recv_ping_ack(payload);
        } else {
            self.output.frame(kind::PING, flags::ACK, 0, payload);
        }
        Ok(())
    }
}
