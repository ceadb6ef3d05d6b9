//! Feeds arbitrary frames to a server that responds to some requests. Checks that nothing panics, that the server sends
//! only complete frames, and that each write callback is invoked or dropped exactly once.
#![no_main]

use std::cell::Cell;
use std::rc::Rc;

use http::{HeaderMap, StatusCode};
use libfuzzer_sys::fuzz_target;
use tidemill_http2::{Connection, ErrorCode, Event, Limits, OnWritten, StreamId};

const LIMITS: Limits =
    Limits { stream_count_max: 5, stream_window_bytes: 500, header_bytes_max: 300, repeated_fields: &[] };

struct Counted(Rc<Cell<u32>>);

impl OnWritten for Counted {
    fn arrived(self) {}
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

fn respond(connection: &mut Connection<(), Counted>, stream: StreamId, choice: u8, open: &Rc<Cell<u32>>) {
    match choice % 8 {
        0 => connection.reset(stream, ErrorCode::Cancel),
        1 => connection.respond(stream, StatusCode::NOT_FOUND, &HeaderMap::new(), true),
        2 => connection.release(stream, usize::from(choice)),
        3 => connection.begin_close(),
        _ => {
            open.set(open.get() + 1);
            connection.respond(stream, StatusCode::OK, &HeaderMap::new(), false);
            connection.send(stream, &vec![choice; usize::from(choice) * 300], Some(Counted(open.clone())));
            if choice.is_multiple_of(2) {
                connection.finish(stream, &HeaderMap::new());
            }
        }
    }
}

/// Simulates a socket write, which may end in the middle of a frame.
fn drain(connection: &mut Connection<(), Counted>, sent: &mut Vec<u8>, byte_count: usize) {
    let byte_count = byte_count.min(connection.output().len());
    sent.extend_from_slice(&connection.output()[..byte_count]);
    connection.sent(byte_count);
}

fuzz_target!(|bytes: &[u8]| {
    let open = Rc::new(Cell::new(0));
    let mut connection: Connection<(), Counted> = Connection::new(LIMITS, |_| ());
    let (mut sent, mut rest) = (Vec::new(), bytes);
    let mut input = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    // Each step: frame type, flags, stream, length, and the server's action after the frame.
    while let Some(([kind, flags, stream, length, choice], payload)) = rest.split_first_chunk::<5>() {
        let payload = &payload[..payload.len().min(usize::from(*length))];
        rest = &rest[5 + payload.len()..];
        input.extend_from_slice(&[0, 0, payload.len() as u8, kind % 11, *flags, 0, 0, 0, stream % 16]);
        input.extend_from_slice(payload);
        loop {
            let Ok(received) = connection.receive(&input) else { return };
            let stream = received.event.map(|event| match event {
                Event::Request { stream, .. } | Event::Data { stream, .. } | Event::Cancelled { stream } => {
                    stream
                }
            });
            let byte_count = received.byte_count;
            if let Some(stream) = stream {
                respond(&mut connection, stream, *choice, &open);
            }
            if byte_count == 0 {
                break;
            }
            input.drain(..byte_count);
        }
        drain(&mut connection, &mut sent, usize::from(*choice) * 7);
    }
    drain(&mut connection, &mut sent, usize::MAX);
    while let Some([a, b, c, ..]) = sent.first_chunk::<9>() {
        let length = usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c);
        assert!(sent.len() >= 9 + length, "a frame is truncated");
        sent.drain(..9 + length);
    }
    assert!(sent.is_empty(), "a frame is truncated");
    drop(connection);
    assert_eq!(open.get(), 0, "a write callback was leaked");
});
