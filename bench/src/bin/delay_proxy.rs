//! `delay-proxy MILLISECONDS LISTEN=TARGET...`: a TCP proxy that delays all bytes by a fixed time in both directions.
//! Bytes of one direction keep their order. The brokers of a cluster advertise the addresses at which the proxy
//! listens.
//!
//! It prints `ready` when it listens at all addresses, and runs until it is killed. At most 64 MiB are in flight per
//! direction. Then the proxy stops reading, like a long link with full buffers.
#![allow(clippy::print_stdout, clippy::print_stderr)]

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

/// Maximum number of bytes in flight in one direction of a connection.
const IN_FLIGHT_BYTES_MAX: usize = 64 << 20;
const READ_BYTES: usize = 64 << 10;
/// Maximum number of open connections.
const CONNECTION_COUNT_MAX: usize = 1024;

struct InFlight {
    bytes: Mutex<usize>,
    decreased: Condvar,
}

impl InFlight {
    fn add(&self, count: usize) {
        let mut bytes = self.bytes.lock().expect("no thread panics while it holds the lock");
        while *bytes > IN_FLIGHT_BYTES_MAX {
            bytes = self.decreased.wait(bytes).expect("no thread panics while it holds the lock");
        }
        *bytes += count;
    }

    fn remove(&self, count: usize) {
        *self.bytes.lock().expect("no thread panics while it holds the lock") -= count;
        self.decreased.notify_one();
    }
}

fn read(mut from: TcpStream, parts: &Sender<(Instant, Vec<u8>)>, in_flight: &InFlight, delay: Duration) {
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(count) = from.read(&mut buffer) {
        let part = (Instant::now() + delay, buffer[..count].to_vec());
        in_flight.add(count);
        // An empty part marks the end of the connection, which is delayed as well.
        if parts.send(part).is_err() || count == 0 {
            return;
        }
    }
}

fn write(mut to: TcpStream, parts: &Receiver<(Instant, Vec<u8>)>, in_flight: &InFlight) {
    for (due, part) in parts {
        let now = Instant::now();
        if due > now {
            std::thread::sleep(due - now);
        }
        in_flight.remove(part.len());
        if part.is_empty() || to.write_all(&part).is_err() {
            break;
        }
    }
    // The other direction notices the end of the connection.
    let _ = to.shutdown(Shutdown::Both);
}

fn forward(from: TcpStream, to: TcpStream, delay: Duration, alive: &Arc<AtomicUsize>) {
    let (sender, parts) = channel();
    let in_flight = Arc::new(InFlight { bytes: Mutex::new(0), decreased: Condvar::new() });
    let (alive, other) = (alive.clone(), in_flight.clone());
    std::thread::spawn(move || read(from, &sender, &other, delay));
    std::thread::spawn(move || {
        write(to, &parts, &in_flight);
        alive.fetch_sub(1, Ordering::Relaxed);
    });
}

fn connect(
    client: TcpStream,
    target: SocketAddr,
    delay: Duration,
    alive: &Arc<AtomicUsize>,
) -> std::io::Result<()> {
    let server = TcpStream::connect(target)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (client_too, server_too) = (client.try_clone()?, server.try_clone()?);
    alive.fetch_add(2, Ordering::Relaxed);
    forward(client, server, delay, alive);
    forward(server_too, client_too, delay, alive);
    Ok(())
}

fn serve(listener: &TcpListener, target: SocketAddr, delay: Duration, alive: &Arc<AtomicUsize>) {
    for client in listener.incoming() {
        let full = alive.load(Ordering::Relaxed) >= 2 * CONNECTION_COUNT_MAX;
        // If the target does not accept the connection, the proxy closes the client's connection.
        if let (Ok(client), false) = (client, full) {
            let _ = connect(client, target, delay, alive);
        }
    }
}

fn start() -> Result<(), String> {
    let mut words = std::env::args().skip(1);
    let usage = "usage: delay-proxy MILLISECONDS LISTEN=TARGET...";
    let delay = words.next().and_then(|word| word.parse().ok()).map(Duration::from_millis).ok_or(usage)?;
    let alive = Arc::new(AtomicUsize::new(0));
    let mut threads = Vec::new();
    for word in words {
        let (listen, target) = word.split_once('=').ok_or(usage)?;
        let target: SocketAddr = target.parse().map_err(|error| format!("{target}: {error}"))?;
        let listener =
            TcpListener::bind(listen).map_err(|error| format!("cannot listen on {listen}: {error}"))?;
        let alive = alive.clone();
        threads.push(std::thread::spawn(move || serve(&listener, target, delay, &alive)));
    }
    println!("ready");
    for thread in threads {
        thread.join().map_err(|_| "a listener thread panicked".to_owned())?;
    }
    Ok(())
}

fn main() -> ExitCode {
    match start() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("delay-proxy: {error}");
            ExitCode::FAILURE
        }
    }
}
