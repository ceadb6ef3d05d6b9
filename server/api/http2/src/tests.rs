//! Tests the server side with hand-built frames.

use std::cell::RefCell;
use std::rc::Rc;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::frame::{FrameHeader, HEADER_BYTES, PREFACE, flags, kind};
use crate::{Connection, ErrorCode, Event, Head, Limits, OnWritten, StreamId};

static REPEATED: [(HeaderName, HeaderValue); 1] =
    [(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"))];

const LIMITS: Limits = Limits {
    stream_count_max: 3,
    stream_window_bytes: 1_000,
    header_bytes_max: 2_000,
    repeated_fields: &REPEATED,
};

/// A write callback that records whether it was invoked or dropped.
struct Callback(u32, Rc<RefCell<Vec<String>>>);

impl OnWritten for Callback {
    fn arrived(mut self) {
        self.1.borrow_mut().push(format!("{} written", self.0));
        self.0 = 0;
    }
}

impl Drop for Callback {
    fn drop(&mut self) {
        if self.0 > 0 {
            self.1.borrow_mut().push(format!("{} lost", self.0));
        }
    }
}

struct Client {
    connection: Connection<String, Callback>,
    outcomes: Rc<RefCell<Vec<String>>>,
}

/// Events as text, each starting with its stream identifier.
type Events = Vec<String>;

impl Client {
    fn new() -> Self {
        let mut client = Self::before_preface();
        assert_eq!(client.send(PREFACE), Ok(vec![]));
        assert_eq!(client.frame(kind::SETTINGS, 0, 0, &[]), Ok(vec![]));
        client.read();
        client
    }

    fn before_preface() -> Self {
        let parse_head = |head: Head| format!("{} {} {}", head.method, head.uri, head.headers.len());
        Self { connection: Connection::new(LIMITS, parse_head), outcomes: Rc::default() }
    }

    fn send(&mut self, mut bytes: &[u8]) -> Result<Events, ErrorCode> {
        let mut events = Vec::new();
        while !bytes.is_empty() {
            let received = self.connection.receive(bytes).map_err(|error| error.code)?;
            if received.byte_count == 0 {
                break;
            }
            bytes = &bytes[received.byte_count..];
            events.extend(received.event.map(|event| match event {
                Event::Request { stream, head, is_end } => format!("{} {head} {is_end}", stream.number),
                Event::Data { stream, data, is_end } => {
                    format!("{} data {} {is_end}", stream.number, data.len())
                }
                Event::Cancelled { stream } => format!("{} cancelled", stream.number),
            }));
        }
        Ok(events)
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Result<Events, ErrorCode> {
        self.send(&frame(kind, flags, stream, payload))
    }

    /// Opens a stream with `POST /a` and no authority.
    fn open(&mut self, stream: u32, flags: u8) -> Result<Events, ErrorCode> {
        self.frame(kind::HEADERS, flags::END_HEADERS | flags, stream, b"\x83\x86\x04\x02/a")
    }

    /// Drains the server's output, and returns the type, stream and length of each frame.
    fn read(&mut self) -> Vec<(u8, u32, usize)> {
        let mut frames = Vec::new();
        let mut output = self.connection.output().to_vec();
        self.connection.sent(output.len());
        while let Some(header) = FrameHeader::read(&output) {
            frames.push((header.kind, header.stream, header.length));
            output.drain(..HEADER_BYTES + header.length);
        }
        assert!(output.is_empty(), "the output ends with a partial frame");
        frames
    }

    fn id(&self, stream: u32) -> StreamId {
        self.connection.streams.find(stream).expect("the stream is open")
    }

    fn respond(&mut self, stream: u32, data: &[u8]) {
        let (id, callback) = (self.id(stream), Callback(stream, self.outcomes.clone()));
        self.connection.respond(id, StatusCode::OK, &HeaderMap::new(), false);
        self.connection.send(id, data, Some(callback));
        self.connection.finish(id, &HeaderMap::new());
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let header = FrameHeader { length: payload.len(), kind, flags, stream };
    [&header.to_bytes(), payload].concat()
}

fn be_bytes(value: u32) -> [u8; 4] {
    value.to_be_bytes()
}

#[test]
fn a_request_can_be_split_at_any_byte() {
    let input = [
        PREFACE.to_vec(),
        frame(kind::SETTINGS, 0, 0, &[]),
        frame(kind::HEADERS, 0, 1, b"\x83\x86"),
        frame(kind::CONTINUATION, flags::END_HEADERS, 1, b"\x04\x02/a"),
        frame(kind::DATA, flags::END_STREAM, 1, b"hello"),
    ]
    .concat();
    for cut in 0..input.len() {
        let mut client = Client::before_preface();
        let mut events = client.send(&input[..cut]).unwrap();
        // The caller passes unconsumed bytes in again.
        let mut used = 0;
        let mut counting = Client::before_preface();
        while let Ok(received) = counting.connection.receive(&input[used..cut])
            && received.byte_count > 0
        {
            used += received.byte_count;
        }
        events.extend(client.send(&input[used..]).unwrap());
        assert_eq!(events, ["1 POST /a 0 false", "1 data 5 true"], "cut at {cut}");
        client.read();
        client.respond(1, b"world");
        assert_eq!(client.read(), [(kind::HEADERS, 1, 1), (kind::DATA, 1, 5), (kind::DATA, 1, 0)]);
        assert_eq!(
            (client.connection.open_count(), &**client.outcomes.borrow()),
            (0, &["1 written".to_owned()][..])
        );
    }
}

#[test]
fn a_response_respects_the_stream_and_connection_windows() {
    let mut client = Client::new();
    client.frame(kind::SETTINGS, 0, 0, &[&[0, 4][..], &be_bytes(10)].concat()).unwrap();
    client.open(1, flags::END_STREAM).unwrap();
    client.open(3, flags::END_STREAM).unwrap();
    client.read();
    client.respond(1, &[7; 25]);
    assert_eq!(client.read(), [(kind::HEADERS, 1, 1), (kind::DATA, 1, 10)]);
    assert!(!client.connection.is_drained(client.id(1)) && client.outcomes.borrow().is_empty());
    client.frame(kind::WINDOW_UPDATE, 0, 1, &be_bytes(10)).unwrap();
    assert_eq!(client.read(), [(kind::DATA, 1, 10)]);
    client.frame(kind::SETTINGS, 0, 0, &[&[0, 4][..], &be_bytes(100_000)].concat()).unwrap();
    assert_eq!(client.read()[1..], [(kind::DATA, 1, 5), (kind::DATA, 1, 0)]);
    assert_eq!(client.outcomes.take(), ["1 written"]);

    // Now the connection's window is the smaller one: 65,535 bytes, of which 25 are used.
    client.respond(3, &[7; 65_515]);
    let data: usize =
        client.read().iter().filter(|(kind, ..)| *kind == kind::DATA).map(|frame| frame.2).sum();
    assert_eq!((data, client.outcomes.borrow().len()), (65_510, 0));
    client.frame(kind::WINDOW_UPDATE, 0, 0, &be_bytes(4)).unwrap();
    client.frame(kind::WINDOW_UPDATE, 0, 0, &be_bytes(4)).unwrap();
    assert_eq!(client.read(), [(kind::DATA, 3, 4), (kind::DATA, 3, 1), (kind::DATA, 3, 0)]);
    assert_eq!(client.outcomes.take(), ["3 written"]);
}

#[test]
fn reset_streams_do_not_accumulate_behind_an_exhausted_window() {
    let mut client = Client::new();
    client.frame(kind::SETTINGS, 0, 0, &[&[0, 4][..], &be_bytes(100_000)].concat()).unwrap();
    for stream in (1..100).step_by(2) {
        client.open(stream, flags::END_STREAM).unwrap();
        client.respond(stream, &[7; 70_000]);
        client.frame(kind::RST_STREAM, 0, stream, &be_bytes(8)).unwrap();
        client.read();
    }
    assert!((1..=6).contains(&client.connection.blocked.len()));
}

#[test]
fn a_reset_drops_the_callbacks_of_unwritten_data() {
    let mut client = Client::new();
    for (stream, read_first) in [(1, true), (3, false)] {
        client.open(stream, flags::END_STREAM).unwrap();
        client.respond(stream, b"world");
        if read_first {
            client.read();
        }
        assert_eq!(client.frame(kind::RST_STREAM, 0, stream, &be_bytes(8)), Ok(vec![]));
    }
    client.read();
    assert_eq!(client.outcomes.take(), ["1 written", "3 lost"]);
    client.open(5, 0).unwrap();
    assert_eq!(client.frame(kind::RST_STREAM, 0, 5, &be_bytes(8)), Ok(vec!["5 cancelled".to_owned()]));
}

#[test]
fn a_body_is_bounded_by_its_window() {
    let mut client = Client::new();
    client.open(1, 0).unwrap();
    client.read();
    assert_eq!(client.frame(kind::DATA, 0, 1, &[0; 600]).unwrap(), ["1 data 600 false"]);
    client.connection.release(client.id(1), 600);
    assert_eq!(client.read(), [(kind::WINDOW_UPDATE, 1, 4)]);
    assert_eq!(client.frame(kind::DATA, 0, 1, &[0; 1000]).unwrap(), ["1 data 1000 false"]);
    assert_eq!(client.frame(kind::DATA, 0, 1, &[0; 1]).unwrap(), ["1 cancelled"]);
    assert_eq!(client.read(), [(kind::RST_STREAM, 1, 4)]);
    // A frame that was in flight during the reset is ignored.
    assert_eq!((client.frame(kind::DATA, 0, 1, &[0; 1]), client.read()), (Ok(vec![]), vec![]));
}

#[test]
fn stream_and_header_limits_are_enforced() {
    let mut client = Client::new();
    for stream in [1, 3, 5] {
        assert_eq!(client.open(stream, 0).unwrap().len(), 1);
    }
    client.read();
    assert_eq!((client.open(7, 0), client.read()), (Ok(vec![]), vec![(kind::RST_STREAM, 7, 4)]));
    client.connection.reset(client.id(1), ErrorCode::Cancel);
    // The header list exceeds the size limit.
    let long = [&b"\x83\x86\x04\x02/a\x00\x01a\x7f\xd1\x0e"[..], &[b'a'; 2000]].concat();
    client.read();
    assert_eq!(client.frame(kind::HEADERS, flags::END_HEADERS, 9, &long), Ok(vec![]));
    assert_eq!(client.read()[0].0, kind::HEADERS);
    let endless = (0..100).map(|_| client.frame(kind::CONTINUATION, 0, 11, &[0; 1000]));
    assert_eq!(endless.last(), Some(Err(ErrorCode::ProtocolError)), "no header block was started");
    let mut client = Client::new();
    client.frame(kind::HEADERS, 0, 1, &[]).unwrap();
    let ended = (0..100).map(|_| client.frame(kind::CONTINUATION, 0, 1, &[0; 1000])).find(Result::is_err);
    assert_eq!(ended, Some(Err(ErrorCode::EnhanceYourCalm)));
}

#[test]
fn protocol_violations_cause_stream_or_connection_errors() {
    let headers_frame = |payload: &[u8]| frame(kind::HEADERS, flags::END_HEADERS, 1, payload);
    // Upper case, a connection-specific field, no path, two paths, a path after a regular field, a bad content-length.
    for block in [
        &b"\x83\x86\x04\x02/a\x00\x01A\x01a"[..],
        b"\x83\x86\x04\x02/a\x00\x0aconnection\x01a",
        b"\x83\x86",
        b"\x83\x86\x84\x84",
        b"\x83\x86\x00\x01a\x01a\x84",
        b"\x83\x86\x84\x0f\x0d\x01x",
    ] {
        let mut client = Client::new();
        assert_eq!(client.send(&headers_frame(block)), Ok(vec![]), "{block:?}");
        assert_eq!(client.read(), [(kind::RST_STREAM, 1, 4)], "{block:?}");
        assert!(client.open(3, 0).is_ok());
    }
    for (bytes, code) in [
        (frame(kind::DATA, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::DATA, 0, 0, b""), ErrorCode::ProtocolError),
        (frame(kind::SETTINGS, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::SETTINGS, 0, 0, b"a"), ErrorCode::FrameSizeError),
        (frame(kind::PING, 0, 0, b"a"), ErrorCode::FrameSizeError),
        (frame(kind::WINDOW_UPDATE, 0, 0, &be_bytes(0)), ErrorCode::ProtocolError),
        (frame(kind::WINDOW_UPDATE, 0, 0, &be_bytes(u32::MAX)), ErrorCode::FlowControlError),
        (frame(kind::PUSH_PROMISE, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::HEADERS, flags::END_HEADERS, 2, b"\x83\x86\x84"), ErrorCode::ProtocolError),
        (headers_frame(b"\xff\xff\xff"), ErrorCode::CompressionError),
        (
            FrameHeader { length: 16_385, kind: 99, flags: 0, stream: 0 }.to_bytes().to_vec(),
            ErrorCode::FrameSizeError,
        ),
    ] {
        let mut client = Client::new();
        assert_eq!(client.send(&bytes), Err(code), "{bytes:?}");
        assert_eq!(client.read(), [(kind::GOAWAY, 0, 8)]);
    }
    assert_eq!(Client::before_preface().send(b"GET / HTTP/1.1\r\n\r\n"), Err(ErrorCode::ProtocolError));
    assert_eq!(Client::new().frame(99, 255, 1, b"abc"), Ok(vec![]), "unknown frame types are ignored");
}

#[test]
fn graceful_shutdown_serves_requests_in_flight() {
    let mut client = Client::new();
    client.open(1, flags::END_STREAM).unwrap();
    client.connection.begin_close();
    assert_eq!(client.read(), [(kind::GOAWAY, 0, 8), (kind::PING, 0, 8)]);
    assert_eq!(client.open(3, flags::END_STREAM).unwrap().len(), 1, "it was already in flight");
    client.frame(kind::PING, flags::ACK, 0, b"goodbye?").unwrap();
    assert_eq!(client.read(), [(kind::GOAWAY, 0, 8)]);
    assert_eq!(
        (client.open(5, flags::END_STREAM), client.read()),
        (Ok(vec![]), vec![(kind::RST_STREAM, 5, 4)])
    );
    for stream in [1, 3] {
        assert!(!client.connection.is_closed());
        client.respond(stream, b"");
    }
    assert!(client.connection.is_closed());
}

#[test]
fn repeated_header_blocks_are_cached() {
    let mut client = Client::new();
    // This block adds the path to the dynamic table.
    let first = b"\x83\x86\x44\x02/a";
    client.frame(kind::HEADERS, flags::END_HEADERS | flags::END_STREAM, 1, first).unwrap();
    for stream in [3, 5] {
        let events = client.frame(kind::HEADERS, flags::END_HEADERS, stream, b"\x83\x86\xbe").unwrap();
        assert_eq!(events, [format!("{stream} POST /a 0 false")]);
        client.connection.reset(client.id(stream), ErrorCode::Cancel);
    }
    let (cache, version) = (&client.connection.head_cache, client.connection.decoder.version());
    assert!(cache.get(version, b"\x83\x86\xbe").is_some() && cache.get(version, first).is_none());
    // After another insertion, the same bytes refer to a different path.
    client.connection.reset(client.id(1), ErrorCode::Cancel);
    client.frame(kind::HEADERS, flags::END_HEADERS, 7, b"\x83\x86\x44\x02/b").unwrap();
    let events = client.frame(kind::HEADERS, flags::END_HEADERS, 9, b"\x83\x86\xbe").unwrap();
    assert_eq!(events, ["9 POST /b 0 false"]);
}
