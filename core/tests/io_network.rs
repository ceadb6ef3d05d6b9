//! Conformance tests for all backends of `Io`: network operations.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::io::sim::{SimDisk, SimNetwork, SimTime};
use tidemill_core::io::{
    AlignedBuffer, Completion, Io, Operation, Outcome, PortableIo, Socket, Token, WriteBuffer, probe,
};
use tidemill_core::platform::{IS_PORTABLE, open_uring};

/// Runs a check on each backend, with an address to listen on.
fn on_each(check: impl Fn(&mut dyn Io, SocketAddr)) {
    let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    for seed in 0..20 {
        let time = SimTime::new();
        let network = SimNetwork::new(seed, time.clone());
        let node = Ipv4Addr::new(10, 0, 0, 1);
        let mut io = SimDisk::with_time(seed, time).io_on(&network, node.into(), 8);
        check(&mut io, SocketAddr::from((node, 0)));
        assert_eq!(io.in_flight(), 0, "the check left operations");
    }
    let mut io = PortableIo::new(8).expect("threads");
    check(&mut io, loopback);
    check(&mut PortableIo::for_network(8).expect("an eventfd"), loopback);
    assert_eq!(io.in_flight(), 0, "the check left operations");
    if probe().uring.is_ok() {
        let mut io = open_uring(8).expect("probed");
        check(&mut *io, loopback);
        assert_eq!(io.in_flight(), 0, "the check left operations");
    } else if !IS_PORTABLE {
        tidemill_testkit::skip("io_uring is not available");
    }
}

fn some(io: &mut dyn Io, count: usize) -> Vec<Completion> {
    let mut completions = Vec::new();
    while completions.len() < count {
        io.wait(Some(Duration::from_secs(20)), &mut completions).expect("the backend works");
    }
    completions
}

/// Waits for exactly `count` completions and sorts them by token.
fn reap(io: &mut dyn Io, count: usize) -> Vec<Completion> {
    let mut completions = some(io, count);
    assert_eq!(completions.len(), count, "more completions than operations: {completions:?}");
    completions.sort_by_key(|completion| completion.token);
    completions
}

fn submit(io: &mut dyn Io, token: u64, operation: Operation) {
    assert!(io.submit(Token(token), operation).is_ok(), "room for one");
}

fn receive(socket: &Socket, bytes: usize) -> Operation {
    let buffer = AlignedBuffer::new(bytes);
    Operation::Receive { socket: socket.clone(), range: 0..buffer.len(), buffer }
}

fn send(socket: &Socket, buffer: &WriteBuffer, range: std::ops::Range<usize>) -> Operation {
    Operation::Send { socket: socket.clone(), buffer: Arc::clone(buffer), range }
}

/// A connection: (connecting end, accepted end, listener).
fn pair(io: &mut dyn Io, address: SocketAddr) -> (Socket, Socket, Socket) {
    let listener = io.listen(address).expect("an address to listen on");
    assert_ne!(listener.address().port(), 0, "the port is told");
    let socket = io.socket(listener.address()).expect("a socket");
    submit(io, 1, Operation::Accept { listener: listener.clone() });
    submit(io, 2, Operation::Connect { socket: socket.clone() });
    let mut completions = reap(io, 2);
    assert!(matches!(completions[1].result, Ok(Outcome::Done)), "{completions:?}");
    let Ok(Outcome::Accepted(accepted)) = completions.remove(0).result else { panic!("not accepted") };
    (socket, accepted, listener)
}

fn pattern(bytes: usize) -> WriteBuffer {
    let mut buffer = AlignedBuffer::new(bytes);
    buffer.iter_mut().enumerate().for_each(|(at, byte)| *byte = (at * 7 + at / 251) as u8);
    Arc::new(buffer)
}

#[test]
fn bytes_arrive_in_order_both_ways() {
    on_each(|io, address| {
        let (one, other, _listener) = pair(io, address);
        let content = pattern(2 << 20);
        for (from, to) in [(&one, &other), (&other, &one)] {
            submit(io, 1, send(from, &content, 100..content.len()));
            let mut received = Vec::new();
            let mut is_sent = false;
            submit(io, 2, receive(to, 64 * 1024));
            while !is_sent || received.len() < content.len() - 100 {
                for completion in some(io, 1) {
                    match (completion.token.0, completion.result, completion.buffer) {
                        (1, Ok(Outcome::Bytes(count)), None) => {
                            assert_eq!(count, content.len() - 100);
                            is_sent = true;
                        }
                        (2, Ok(Outcome::Bytes(count)), Some(buffer)) => {
                            assert!(count > 0, "the stream ended");
                            received.extend_from_slice(&buffer[..count]);
                            if received.len() < content.len() - 100 {
                                submit(io, 2, receive(to, 64 * 1024));
                            }
                        }
                        (token, result, _) => panic!("{token}: {result:?}"),
                    }
                }
            }
            assert!(received[..] == content[100..], "the bytes changed on their way");
            assert_eq!(Arc::strong_count(&content), 1, "the backend let go of the buffer");
        }
    });
}

#[test]
fn a_receive_fills_its_range_only() {
    on_each(|io, address| {
        let (one, other, _listener) = pair(io, address);
        submit(io, 1, send(&one, &pattern(4096), 0..50));
        let (mut buffer, mut done) = (AlignedBuffer::new(4096), 10);
        buffer.fill(0xEE);
        reap(io, 1);
        while done < 30 {
            submit(io, 2, Operation::Receive { socket: other.clone(), buffer, range: done..30 });
            let completion = reap(io, 1).remove(0);
            let Ok(Outcome::Bytes(count)) = completion.result else { panic!("{completion:?}") };
            buffer = completion.buffer.expect("a receive gives its buffer back");
            done += count;
        }
        assert!(buffer[..10].iter().chain(&buffer[30..]).all(|byte| *byte == 0xEE));
        assert_eq!(buffer[10..30], pattern(4096)[..20]);
    });
}

#[test]
fn closing_completes_what_waits_and_ends_the_other_side() {
    on_each(|io, address| {
        let (one, other, listener) = pair(io, address);
        submit(io, 3, receive(&one, 4096));
        submit(io, 4, Operation::Accept { listener: listener.clone() });
        let mut completions = Vec::new();
        io.poll(&mut completions).expect("the backend works");
        assert!(completions.is_empty(), "nothing was sent: {completions:?}");
        submit(io, 5, Operation::Close { socket: one.clone() });
        submit(io, 6, Operation::Close { socket: listener });
        submit(io, 7, receive(&other, 4096));
        let completions = reap(io, 5);
        assert!(completions[0].buffer.is_some(), "the buffer comes back");
        assert!(!matches!(completions[0].result, Ok(Outcome::Bytes(1..))), "{completions:?}");
        assert!(completions[1].result.is_err(), "{completions:?}");
        assert!(completions[2].result.is_ok() && completions[3].result.is_ok(), "{completions:?}");
        assert!(matches!(completions[4].result, Ok(Outcome::Bytes(0))), "{completions:?}");
    });
}

#[test]
fn dropping_the_last_clone_ends_the_stream() {
    on_each(|io, address| {
        let (one, other, _listener) = pair(io, address);
        drop(one);
        submit(io, 1, receive(&other, 4096));
        assert!(matches!(reap(io, 1)[0].result, Ok(Outcome::Bytes(0))));
    });
}

#[test]
fn a_send_without_a_receiver_waits_and_can_be_cancelled() {
    on_each(|io, address| {
        let (one, _other, _listener) = pair(io, address);
        let content = Arc::new(AlignedBuffer::new(16 << 20));
        submit(io, 1, send(&one, &content, 0..content.len()));
        let mut completions = Vec::new();
        for _ in 0..20 {
            io.wait(Some(Duration::from_millis(1)), &mut completions).expect("the backend works");
        }
        assert!(completions.is_empty(), "no socket has room for the data: {completions:?}");
        submit(io, 2, Operation::Close { socket: one });
        let completions = reap(io, 2);
        assert!(completions[0].result.is_err() && completions[1].result.is_ok(), "{completions:?}");
        assert_eq!(Arc::strong_count(&content), 1, "the backend let go of the buffer");
    });
}

#[test]
fn a_connection_without_a_listener_is_refused() {
    on_each(|io, address| {
        let listener = io.listen(address).expect("an address to listen on");
        let address = listener.address();
        submit(io, 1, Operation::Close { socket: listener });
        assert!(reap(io, 1)[0].result.is_ok());
        let socket = io.socket(address).expect("a socket");
        submit(io, 2, Operation::Connect { socket });
        let error = reap(io, 1).remove(0).result.map(drop).expect_err("no listener has this address");
        assert_eq!(error.errno, libc::ECONNREFUSED, "{error}");
        assert!(error.to_string().contains(&address.to_string()), "{error}");
    });
}

#[test]
fn an_address_has_one_listener() {
    on_each(|io, address| {
        let listener = io.listen(address).expect("an address to listen on");
        let error = io.listen(listener.address()).expect_err("it is taken");
        assert_eq!(error.errno, libc::EADDRINUSE, "{error}");
    });
}

#[test]
fn an_io_can_be_dropped_with_operations_in_flight() {
    for _ in 0..3 {
        let loopback = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut backends: Vec<Box<dyn Io>> = vec![Box::new(PortableIo::new(8).expect("threads"))];
        if probe().uring.is_ok() {
            backends.push(open_uring(8).expect("probed"));
        }
        for mut io in backends {
            let (one, _other, listener) = pair(&mut *io, loopback);
            submit(&mut *io, 1, receive(&one, 4096));
            submit(&mut *io, 2, Operation::Accept { listener });
            io.poll(&mut Vec::new()).expect("the backend works");
        }
    }
}
