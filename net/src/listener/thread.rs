//! The thread of the peer listener.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use tidemill_core::background;
use tidemill_core::io::{BackendError, Io, IoError, PortableIo, Socket, Waker};
use tidemill_core::time::Clock;

use super::{Handoff, ListenerSettings, PeerListener, Responder, ShardOf};
use crate::counters::ListenerCounters;
use crate::limits::PENDING_HELLO_COUNT_MAX;
use crate::tls::PeerTls;

/// Maximum sleep, in case the wake of a stop is lost.
const SLEEP_NS_MAX: u64 = 1_000_000_000;

/// Why the peer port cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ListenerError {
    /// The address is in use or not local.
    #[error("peer port: {0}")]
    Listen(#[from] IoError),
    /// The kernel provides no file descriptor.
    #[error("peer port: {0}")]
    Backend(#[from] BackendError),
    /// The kernel provides no thread.
    #[error("peer port: {0}")]
    Thread(#[from] std::io::Error),
}

/// A running listener. Dropping it closes the port.
pub struct ListenerThread {
    address: SocketAddr,
    stop: Arc<AtomicBool>,
    waker: Waker,
    thread: Option<JoinHandle<()>>,
    counters: Arc<ListenerCounters>,
}

impl ListenerThread {
    /// Binds the port and starts the thread (`tm-peers`).
    ///
    /// # Errors
    /// The port is not available, or the kernel provides no descriptor or thread.
    pub fn start(
        address: SocketAddr,
        settings: ListenerSettings,
        tls: Option<PeerTls>,
        shard_of: ShardOf,
        handoffs: Vec<Handoff>,
        responder: Option<Responder>,
    ) -> Result<Self, ListenerError> {
        let mut io = PortableIo::for_network(3 * PENDING_HELLO_COUNT_MAX + 2)?;
        let listener: Socket = io.listen(address)?;
        let address = listener.address();
        let (waker, stop) = (io.waker(), Arc::new(AtomicBool::new(false)));
        let peer_listener =
            PeerListener::new(settings, listener, shard_of, handoffs).with_tls(tls).with_responder(responder);
        let counters = peer_listener.counters();
        let stopped = Arc::clone(&stop);
        let thread = background::spawn("tm-peers", move || run(peer_listener, io, &stopped))?;
        Ok(Self { address, stop, waker, thread: Some(thread), counters })
    }

    /// The bound address, with the actual port when port 0 was requested.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The counters since the start.
    pub fn counters(&self) -> &ListenerCounters {
        &self.counters
    }
}

impl Drop for ListenerThread {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.waker.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(mut peer_listener: PeerListener, mut io: PortableIo, stop: &AtomicBool) {
    let clock = Clock::system();
    let mut completions = Vec::new();
    loop {
        if stop.load(Ordering::Acquire) {
            peer_listener.stop();
        }
        let now_ns = clock.monotonic_ns();
        peer_listener.submit(&mut io, now_ns);
        if stop.load(Ordering::Acquire) && peer_listener.is_idle() {
            return;
        }
        let until_ns = peer_listener.next_deadline_ns().unwrap_or(u64::MAX);
        let sleep_ns = until_ns.saturating_sub(now_ns).clamp(1, SLEEP_NS_MAX);
        // After an error no connection is accepted any more, but the broker continues with the existing ones.
        if io.wait(Some(Duration::from_nanos(sleep_ns)), &mut completions).is_err() {
            return;
        }
        completions.drain(..).for_each(|completion| peer_listener.on_completion(completion));
    }
}
