//! Measures two hubs over loopback, each on its own thread, and a ping-pong of blocking sockets for comparison:
//! `cargo run --release -p tidemill-net --example peer_speed [uring|portable]`
#![allow(clippy::print_stdout)]

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tidemill_core::io::{BackendChoice, Completion, Io, open_io};
use tidemill_core::time::Clock;
use tidemill_net::{Adoption, Handoff, HubSettings, ListenerSettings, ListenerThread, PeerHub};

const CLUSTER: u64 = 1;
const ROUND_COUNT: usize = 20_000;

struct Side {
    io: Box<dyn Io>,
    hub: PeerHub,
    adoptions: mpsc::Receiver<Adoption>,
    clock: Clock,
    completions: Vec<Completion>,
}

impl Side {
    /// One turn, with a sleep of up to `sleep` when nothing has happened.
    fn turn(&mut self, sleep: Duration, deliver: &mut dyn FnMut(u16, &[u8])) {
        self.hub.adopt_all(&self.adoptions);
        self.hub.submit(&mut *self.io, self.clock.monotonic_ns());
        self.io.wait(Some(sleep), &mut self.completions).expect("the backend works");
        for completion in self.completions.drain(..) {
            self.hub.on_completion(&mut *self.io, completion, &mut |frame| deliver(frame.kind, frame.body));
        }
    }
}

/// Creates a hub and its listener on the calling thread.
fn side(choice: BackendChoice, node: u32) -> (Side, ListenerThread) {
    let (io, _) = open_io(choice, 64).expect("a backend");
    let waker = io.waker();
    let (handoff, adoptions) = Handoff::new(move || waker.wake());
    let any = "127.0.0.1:0".parse().expect("an address");
    let peer_listener = ListenerThread::start(
        any,
        ListenerSettings::new(node, CLUSTER, 2),
        None,
        Box::new(|_| 0),
        vec![handoff],
        None,
    );
    let hub = PeerHub::new(HubSettings::new(node, 0, 1, CLUSTER, 1, u64::from(node)));
    (
        Side { io, hub, adoptions, clock: Clock::system(), completions: Vec::new() },
        peer_listener.expect("a free port"),
    )
}

fn percentiles(mut samples: Vec<Duration>) -> String {
    samples.sort();
    let at = |share: f64| samples[(samples.len() as f64 * share) as usize];
    format!("p50 {:?}, p99 {:?}", at(0.5), at(0.99))
}

fn bare(bytes: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    let echo = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        stream.set_nodelay(true).expect("a TCP socket");
        let mut buffer = vec![0; bytes];
        while stream.read_exact(&mut buffer).is_ok() {
            stream.write_all(&buffer).expect("it is taken");
        }
    });
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_nodelay(true).expect("a TCP socket");
    let mut buffer = vec![0; bytes];
    let samples = (0..ROUND_COUNT)
        .map(|_| {
            let began = Instant::now();
            stream.write_all(&buffer).expect("it is taken");
            stream.read_exact(&mut buffer).expect("it is answered");
            began.elapsed()
        })
        .collect();
    drop(stream);
    echo.join().expect("it ends");
    percentiles(samples)
}

fn main() {
    let choice = match std::env::args().nth(1).as_deref() {
        Some("portable") => BackendChoice::Portable,
        Some("uring") => BackendChoice::Uring,
        _ => BackendChoice::Auto,
    };
    let stop = Arc::new(AtomicBool::new(false));
    let (to_echo, from_main) = mpsc::channel();
    let (to_main, from_echo) = mpsc::channel();
    let stopped = Arc::clone(&stop);
    // Frames of kind 1 are echoed. Of those of kind 2, each thousandth is answered.
    let echo = std::thread::spawn(move || {
        let (mut side, peer_listener) = side(choice, 2);
        to_main.send(peer_listener.address()).expect("main waits");
        side.hub.set_peer(1, &[from_main.recv().expect("main tells")]);
        let mut bodies: Vec<Vec<u8>> = Vec::new();
        let mut counted = 0_u64;
        while !stopped.load(Ordering::Relaxed) {
            side.turn(Duration::from_millis(5), &mut |kind, body| {
                counted += u64::from(kind == 2);
                if kind == 1 || counted.is_multiple_of(1000) {
                    bodies.push(body.to_vec());
                }
            });
            for body in bodies.drain(..) {
                let _ = side.hub.send(1, 1, 1, &[&body]);
            }
        }
    });
    let (mut side, peer_listener) = side(choice, 1);
    to_echo.send(peer_listener.address()).expect("the other side waits");
    side.hub.set_peer(2, &[from_echo.recv().expect("the other side tells")]);
    let long = Duration::from_secs(1);
    for bytes in [64, 256, 4096] {
        let (body, mut samples) = (vec![1; bytes], Vec::new());
        while samples.len() < ROUND_COUNT {
            let (began, mut is_back) = (Instant::now(), false);
            side.hub.send(2, 1, 1, &[&body]).expect("room");
            while !is_back {
                side.turn(long, &mut |_, _| is_back = true);
            }
            samples.push(began.elapsed());
        }
        println!(
            "{} round trip {bytes} B: {}; bare sockets: {}",
            side.io.backend().name(),
            percentiles(samples),
            bare(bytes)
        );
    }
    for (bytes, count) in [(256, 2_000_000_u64), (4096, 300_000)] {
        let (body, began, mut sent, mut answered) = (vec![1; bytes], Instant::now(), 0, 0);
        let sends = side.hub.counters().sends;
        while answered < count / 1000 {
            for _ in 0..256 {
                if sent < count && sent < (answered + 8) * 1000 && side.hub.send(2, 1, 2, &[&body]).is_ok() {
                    sent += 1;
                }
            }
            let sleep = if sent < count && sent < (answered + 8) * 1000 { Duration::ZERO } else { long };
            side.turn(sleep, &mut |_, _| answered += 1);
        }
        let seconds = began.elapsed().as_secs_f64();
        let (rate, sends) = (count as f64 / seconds, side.hub.counters().sends - sends);
        println!(
            "one way {bytes} B: {rate:.0} frames/s, {:.0} MB/s, {:.0} frames a send",
            rate * bytes as f64 / 1e6,
            count as f64 / sends as f64
        );
    }
    stop.store(true, Ordering::Relaxed);
    echo.join().expect("it ends");
}
