//! A client by hand: frames in, frames out.

use std::cell::RefCell;
use std::rc::Rc;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};

use crate::frame::{FrameHead, HEAD_BYTES, PREFACE, flags, kind};
use crate::{Connection, ErrorCode, Event, Head, Limits, OnWritten, StreamId};

static REPEATED: [(HeaderName, HeaderValue); 1] =
    [(http::header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"))];

const LIMITS: Limits = Limits {
    stream_count_max: 3,
    stream_window_bytes: 1_000,
    header_bytes_max: 2_000,
    repeated_fields: &REPEATED,
};

/// Notes what became of its data.
struct Letter(u32, Rc<RefCell<Vec<String>>>);

impl OnWritten for Letter {
    fn arrived(mut self) {
        self.1.borrow_mut().push(format!("{} arrived", self.0));
        self.0 = 0;
    }
}

impl Drop for Letter {
    fn drop(&mut self) {
        if self.0 > 0 {
            self.1.borrow_mut().push(format!("{} lost", self.0));
        }
    }
}

struct Client {
    connection: Connection<String, Letter>,
    letters: Rc<RefCell<Vec<String>>>,
}

/// What happened, in short; streams by their numbers.
type Told = Vec<String>;

impl Client {
    fn new() -> Self {
        let mut client = Self::silent();
        assert_eq!(client.send(PREFACE), Ok(vec![]));
        assert_eq!(client.frame(kind::SETTINGS, 0, 0, &[]), Ok(vec![]));
        client.read();
        client
    }

    fn silent() -> Self {
        let read_head = |head: Head| format!("{} {} {}", head.method, head.uri, head.headers.len());
        Self { connection: Connection::new(LIMITS, read_head), letters: Rc::default() }
    }

    fn send(&mut self, mut bytes: &[u8]) -> Result<Told, ErrorCode> {
        let mut told = Vec::new();
        while !bytes.is_empty() {
            let received = self.connection.receive(bytes).map_err(|error| error.code)?;
            if received.byte_count == 0 {
                break;
            }
            bytes = &bytes[received.byte_count..];
            told.extend(received.event.map(|event| match event {
                Event::Request { stream, head, is_end } => format!("{} {head} {is_end}", stream.number),
                Event::Data { stream, data, is_end } => {
                    format!("{} data {} {is_end}", stream.number, data.len())
                }
                Event::Cancelled { stream } => format!("{} cancelled", stream.number),
            }));
        }
        Ok(told)
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Result<Told, ErrorCode> {
        self.send(&frame(kind, flags, stream, payload))
    }

    /// Begins a request: `POST /a`, without a host.
    fn open(&mut self, stream: u32, flags: u8) -> Result<Told, ErrorCode> {
        self.frame(kind::HEADERS, flags::END_HEADERS | flags, stream, b"\x83\x86\x04\x02/a")
    }

    /// Frames from the server: kind, stream, length.
    fn read(&mut self) -> Vec<(u8, u32, usize)> {
        let mut frames = Vec::new();
        let mut output = self.connection.output().to_vec();
        self.connection.sent(output.len());
        while let Some(head) = FrameHead::read(&output) {
            frames.push((head.kind, head.stream, head.length));
            output.drain(..HEAD_BYTES + head.length);
        }
        assert!(output.is_empty(), "frames are whole");
        frames
    }

    fn id(&self, stream: u32) -> StreamId {
        self.connection.streams.find(stream).expect("it is open")
    }

    fn answer(&mut self, stream: u32, data: &[u8]) {
        let (id, letter) = (self.id(stream), Letter(stream, self.letters.clone()));
        self.connection.respond(id, StatusCode::OK, &HeaderMap::new(), false);
        self.connection.send(id, data, Some(letter));
        self.connection.finish(id, &HeaderMap::new());
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let head = FrameHead { length: payload.len(), kind, flags, stream };
    [&head.to_bytes(), payload].concat()
}

fn number(value: u32) -> [u8; 4] {
    value.to_be_bytes()
}

#[test]
fn a_request_is_answered_however_its_bytes_are_cut() {
    let whole = [
        PREFACE.to_vec(),
        frame(kind::SETTINGS, 0, 0, &[]),
        frame(kind::HEADERS, 0, 1, b"\x83\x86"),
        frame(kind::CONTINUATION, flags::END_HEADERS, 1, b"\x04\x02/a"),
        frame(kind::DATA, flags::END_STREAM, 1, b"hello"),
    ]
    .concat();
    for cut in 0..whole.len() {
        let mut client = Client::silent();
        let mut told = client.send(&whole[..cut]).unwrap();
        // The owner keeps what was not used.
        let mut used = 0;
        let mut counting = Client::silent();
        while let Ok(received) = counting.connection.receive(&whole[used..cut])
            && received.byte_count > 0
        {
            used += received.byte_count;
        }
        told.extend(client.send(&whole[used..]).unwrap());
        assert_eq!(told, ["1 POST /a 0 false", "1 data 5 true"], "cut at {cut}");
        client.read();
        client.answer(1, b"world");
        assert_eq!(client.read(), [(kind::HEADERS, 1, 1), (kind::DATA, 1, 5), (kind::DATA, 1, 0)]);
        assert_eq!(
            (client.connection.open_count(), &**client.letters.borrow()),
            (0, &["1 arrived".to_owned()][..])
        );
    }
}

#[test]
fn an_answer_waits_for_both_windows_of_its_client() {
    let mut client = Client::new();
    client.frame(kind::SETTINGS, 0, 0, &[&[0, 4][..], &number(10)].concat()).unwrap();
    client.open(1, flags::END_STREAM).unwrap();
    client.open(3, flags::END_STREAM).unwrap();
    client.read();
    client.answer(1, &[7; 25]);
    assert_eq!(client.read(), [(kind::HEADERS, 1, 1), (kind::DATA, 1, 10)]);
    assert!(!client.connection.is_drained(client.id(1)) && client.letters.borrow().is_empty());
    client.frame(kind::WINDOW_UPDATE, 0, 1, &number(10)).unwrap();
    assert_eq!(client.read(), [(kind::DATA, 1, 10)]);
    client.frame(kind::SETTINGS, 0, 0, &[&[0, 4][..], &number(100_000)].concat()).unwrap();
    assert_eq!(client.read()[1..], [(kind::DATA, 1, 5), (kind::DATA, 1, 0)]);
    assert_eq!(client.letters.take(), ["1 arrived"]);

    // Now the connection's window is the smaller one: 65,535 bytes, of which 25 are used.
    client.answer(3, &[7; 65_515]);
    let data: usize =
        client.read().iter().filter(|(kind, ..)| *kind == kind::DATA).map(|frame| frame.2).sum();
    assert_eq!((data, client.letters.borrow().len()), (65_510, 0));
    client.frame(kind::WINDOW_UPDATE, 0, 0, &number(4)).unwrap();
    client.frame(kind::WINDOW_UPDATE, 0, 0, &number(4)).unwrap();
    assert_eq!(client.read(), [(kind::DATA, 3, 4), (kind::DATA, 3, 1), (kind::DATA, 3, 0)]);
    assert_eq!(client.letters.take(), ["3 arrived"]);
}

#[test]
fn what_a_cancelled_request_has_not_got_is_lost() {
    let mut client = Client::new();
    for (stream, read_first) in [(1, true), (3, false)] {
        client.open(stream, flags::END_STREAM).unwrap();
        client.answer(stream, b"world");
        if read_first {
            client.read();
        }
        assert_eq!(client.frame(kind::RESET_STREAM, 0, stream, &number(8)), Ok(vec![]));
    }
    client.read();
    assert_eq!(client.letters.take(), ["1 arrived", "3 lost"]);
    client.open(5, 0).unwrap();
    assert_eq!(client.frame(kind::RESET_STREAM, 0, 5, &number(8)), Ok(vec!["5 cancelled".to_owned()]));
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
    assert_eq!(client.read(), [(kind::RESET_STREAM, 1, 4)]);
    // It was on its way.
    assert_eq!((client.frame(kind::DATA, 0, 1, &[0; 1]), client.read()), (Ok(vec![]), vec![]));
}

#[test]
fn a_client_takes_no_more_than_its_limits() {
    let mut client = Client::new();
    for stream in [1, 3, 5] {
        assert_eq!(client.open(stream, 0).unwrap().len(), 1);
    }
    client.read();
    assert_eq!((client.open(7, 0), client.read()), (Ok(vec![]), vec![(kind::RESET_STREAM, 7, 4)]));
    client.connection.reset(client.id(1), ErrorCode::Cancel);
    // Names and values that are too long together.
    let long = [&b"\x83\x86\x04\x02/a\x00\x01a\x7f\xd1\x0e"[..], &[b'a'; 2000]].concat();
    client.read();
    assert_eq!(client.frame(kind::HEADERS, flags::END_HEADERS, 9, &long), Ok(vec![]));
    assert_eq!(client.read()[0].0, kind::HEADERS);
    let endless = (0..100).map(|_| client.frame(kind::CONTINUATION, 0, 11, &[0; 1000]));
    assert_eq!(endless.last(), Some(Err(ErrorCode::ProtocolError)), "nothing had begun");
    let mut client = Client::new();
    client.frame(kind::HEADERS, 0, 1, &[]).unwrap();
    let ended = (0..100).map(|_| client.frame(kind::CONTINUATION, 0, 1, &[0; 1000])).find(Result::is_err);
    assert_eq!(ended, Some(Err(ErrorCode::EnhanceYourCalm)));
}

#[test]
fn what_breaks_a_rule_ends_the_stream_or_the_connection() {
    let self_made = |payload: &[u8]| frame(kind::HEADERS, flags::END_HEADERS, 1, payload);
    // Upper case, a header of HTTP/1, no path, a second path, a path behind a header, a length that is not kept.
    for block in [
        &b"\x83\x86\x04\x02/a\x00\x01A\x01a"[..],
        b"\x83\x86\x04\x02/a\x00\x0aconnection\x01a",
        b"\x83\x86",
        b"\x83\x86\x84\x84",
        b"\x83\x86\x00\x01a\x01a\x84",
        b"\x83\x86\x84\x0f\x0d\x01x",
    ] {
        let mut client = Client::new();
        assert_eq!(client.send(&self_made(block)), Ok(vec![]), "{block:?}");
        assert_eq!(client.read(), [(kind::RESET_STREAM, 1, 4)], "{block:?}");
        assert!(client.open(3, 0).is_ok());
    }
    for (bytes, code) in [
        (frame(kind::DATA, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::DATA, 0, 0, b""), ErrorCode::ProtocolError),
        (frame(kind::SETTINGS, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::SETTINGS, 0, 0, b"a"), ErrorCode::FrameSizeError),
        (frame(kind::PING, 0, 0, b"a"), ErrorCode::FrameSizeError),
        (frame(kind::WINDOW_UPDATE, 0, 0, &number(0)), ErrorCode::ProtocolError),
        (frame(kind::WINDOW_UPDATE, 0, 0, &number(u32::MAX)), ErrorCode::FlowControlError),
        (frame(kind::PUSH_PROMISE, 0, 1, b""), ErrorCode::ProtocolError),
        (frame(kind::HEADERS, flags::END_HEADERS, 2, b"\x83\x86\x84"), ErrorCode::ProtocolError),
        (self_made(b"\xff\xff\xff"), ErrorCode::CompressionError),
        (
            FrameHead { length: 16_385, kind: 99, flags: 0, stream: 0 }.to_bytes().to_vec(),
            ErrorCode::FrameSizeError,
        ),
    ] {
        let mut client = Client::new();
        assert_eq!(client.send(&bytes), Err(code), "{bytes:?}");
        assert_eq!(client.read(), [(kind::GO_AWAY, 0, 8)]);
    }
    assert_eq!(Client::silent().send(b"GET / HTTP/1.1\r\n\r\n"), Err(ErrorCode::ProtocolError));
    assert_eq!(Client::new().frame(99, 255, 1, b"abc"), Ok(vec![]), "later kinds are ignored");
}

#[test]
fn requests_under_way_are_served_when_the_server_closes() {
    let mut client = Client::new();
    client.open(1, flags::END_STREAM).unwrap();
    client.connection.begin_close();
    assert_eq!(client.read(), [(kind::GO_AWAY, 0, 8), (kind::PING, 0, 8)]);
    assert_eq!(client.open(3, flags::END_STREAM).unwrap().len(), 1, "it was on its way");
    client.frame(kind::PING, flags::ACK, 0, b"goodbye?").unwrap();
    assert_eq!(client.read(), [(kind::GO_AWAY, 0, 8)]);
    assert_eq!(
        (client.open(5, flags::END_STREAM), client.read()),
        (Ok(vec![]), vec![(kind::RESET_STREAM, 5, 4)])
    );
    for stream in [1, 3] {
        assert!(!client.connection.is_closed());
        client.answer(stream, b"");
    }
    assert!(client.connection.is_closed());
}

#[test]
fn heads_that_are_repeated_are_read_once() {
    let mut client = Client::new();
    // The path gets into the table.
    let first = b"\x83\x86\x44\x02/a";
    client.frame(kind::HEADERS, flags::END_HEADERS | flags::END_STREAM, 1, first).unwrap();
    for stream in [3, 5] {
        let told = client.frame(kind::HEADERS, flags::END_HEADERS, stream, b"\x83\x86\xbe").unwrap();
        assert_eq!(told, [format!("{stream} POST /a 0 false")]);
        client.connection.reset(client.id(stream), ErrorCode::Cancel);
    }
    let (known, version) = (&client.connection.known_heads, client.connection.decoder.version());
    assert!(known.find(version, b"\x83\x86\xbe").is_some() && known.find(version, first).is_none());
    // The same bytes mean another path behind a further one.
    client.connection.reset(client.id(1), ErrorCode::Cancel);
    client.frame(kind::HEADERS, flags::END_HEADERS, 7, b"\x83\x86\x44\x02/b").unwrap();
    let told = client.frame(kind::HEADERS, flags::END_HEADERS, 9, b"\x83\x86\xbe").unwrap();
    assert_eq!(told, ["9 POST /b 0 false"]);
}
