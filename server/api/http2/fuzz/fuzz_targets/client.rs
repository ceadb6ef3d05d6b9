//! Feeds arbitrary frames to a client with open calls. Checks that nothing panics, that the client sends only complete
//! frames, and that each call ends exactly once.
#![no_main]

use libfuzzer_sys::fuzz_target;
use tidemill_http2::{ClientConnection, ClientEvent};

const HEAD: [(&str, &str); 2] = [(":method", "POST"), (":path", "/a")];

fuzz_target!(|bytes: &[u8]| {
    let mut client: ClientConnection<u32> = ClientConnection::default();
    let (mut open, mut sent, mut rest) = (Vec::new(), Vec::new(), bytes);
    let (mut input, mut started) = (Vec::new(), 0u32);
    // Each step: frame type, flags, stream, length, and the size of a call to start before the frame.
    while let Some(([kind, flags, stream, length, size], payload)) = rest.split_first_chunk::<5>() {
        if *size > 0 && client.has_capacity() {
            started += 1;
            open.push(started);
            client.begin(HEAD.into_iter(), &vec![*size; usize::from(*size) * 700], started);
        }
        let payload = &payload[..payload.len().min(usize::from(*length))];
        rest = &rest[5 + payload.len()..];
        input.extend_from_slice(&[0, 0, payload.len() as u8, kind % 11, *flags, 0, 0, 0, stream % 16]);
        input.extend_from_slice(payload);
        loop {
            let Ok(received) = client.receive(&input) else { return };
            let ended = match received.event {
                Some(ClientEvent::Part { call, end, .. }) => {
                    assert!(open.contains(&call), "received a response for a finished call");
                    if end.is_some() { vec![call] } else { Vec::new() }
                }
                Some(ClientEvent::GoAway { refused }) => refused,
                None => Vec::new(),
            };
            let before = open.len();
            open.retain(|call| !ended.contains(call));
            assert_eq!(before - open.len(), ended.len(), "a call ended twice");
            if received.byte_count == 0 {
                break;
            }
            input.drain(..received.byte_count);
        }
        sent.extend_from_slice(client.output());
        client.sent(client.output().len());
    }
    assert!(client.open_count() == open.len() && client.into_calls().all(|call| open.contains(&call)));
    let mut sent = &sent[24.min(sent.len())..];
    while let Some([a, b, c, ..]) = sent.first_chunk::<9>() {
        let length = usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c);
        assert!(sent.len() >= 9 + length, "a frame is truncated");
        sent = &sent[9 + length..];
    }
    assert!(sent.is_empty(), "a frame is truncated");
});
