//! The peer port: accepts connections, reads the hello, and hands the socket to the shard that owns the hello's
//! partition.
//!
//! [`PeerListener`] runs on any `Io`. The simulator drives it directly, and a broker runs it in a [`ListenerThread`],
//! so that unknown clients cost the shards nothing.
//!
//! Bounds: the number of connections without a hello ([`PENDING_HELLO_COUNT_MAX`]; others wait in the kernel), the time
//! until the hello ([`HELLO_NS_MAX`]), and the length that is read before it.

mod pending;
mod thread;

pub use thread::{ListenerError, ListenerThread};

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use tidemill_core::io::{AlignedBuffer, Completion, Io, Operation, Outcome, Socket, Token};

use crate::counters::ListenerCounters;
use crate::discovery::Discovery;
use crate::hello::{Hello, HelloError, Welcome};
use crate::inquiry::{self, Inquiry};
use crate::limits::{ADOPTION_COUNT_MAX, HELLO_NS_MAX, PENDING_HELLO_COUNT_MAX};
use crate::tls::{PeerTls, Session};
use pending::{Pending, Progress};

const ACCEPT: u64 = 1;
const RECEIVE: u64 = 2;
const CLOSE: u64 = 3;
const SEND: u64 = 4;
/// Delay after a failed accept, e.g. when no descriptor is free.
const ACCEPT_PAUSE_NS: u64 = 100_000_000;
/// Minimum time between two warnings about rejected connections.
const WARNING_INTERVAL_NS: u64 = 1_000_000_000;

/// A connection that is handed to its shard.
#[derive(Debug)]
pub struct Adoption {
    /// The socket. Everything after the hello is still to be received.
    pub socket: Socket,
    /// The hello.
    pub hello: Hello,
    /// The TLS session, if TLS is enabled.
    pub session: Option<Box<Session>>,
}

/// The listener's channel to one shard.
pub struct Handoff {
    adoptions: SyncSender<Adoption>,
    wake: Box<dyn Fn() + Send>,
}

impl Handoff {
    /// A channel to a shard that `wake` wakes. The shard passes the receiver to [`crate::PeerHub::adopt_all`] in each
    /// turn.
    pub fn new(wake: impl Fn() + Send + 'static) -> (Self, Receiver<Adoption>) {
        let (adoptions, receiver) = sync_channel(ADOPTION_COUNT_MAX);
        (Self { adoptions, wake: Box::new(wake) }, receiver)
    }
}

/// Identity and bounds of a listener.
#[derive(Debug, Clone)]
pub struct ListenerSettings {
    /// Node id of this broker.
    pub node: u32,
    /// Id of the cluster.
    pub cluster_id: u64,
    /// Receives the id of another cluster with the same name.
    pub discovery: Discovery,
    /// The tenant in the tokens of the listener's operations.
    pub tenant: u8,
    /// Maximum time until a hello.
    pub hello_ns_max: u64,
}

impl ListenerSettings {
    /// The default bounds.
    pub fn new(node: u32, cluster_id: u64, tenant: u8) -> Self {
        Self { node, cluster_id, discovery: Discovery::default(), tenant, hello_ns_max: HELLO_NS_MAX }
    }
}

/// Returns the shard that owns a partition, also for partition 0.
pub type ShardOf = Box<dyn Fn(u32) -> u16 + Send>;

/// Returns the body of the response to an inquiry. It must not block.
pub type Responder = Box<dyn Fn(&Inquiry) -> Vec<u8> + Send>;

/// The listener of the peer port.
pub struct PeerListener {
    settings: ListenerSettings,
    listener: Socket,
    tls: Option<PeerTls>,
    responder: Option<Responder>,
    next_warning_ns: u64,
    shard_of: ShardOf,
    handoffs: Vec<Handoff>,
    pending: Vec<Option<Pending>>,
    is_accepting: bool,
    pause_until_ns: u64,
    is_stopped: bool,
    is_listener_closed: bool,
    counters: Arc<ListenerCounters>,
    now_ns: u64,
}

impl PeerListener {
    /// Creates a listener on a socket of the `Io` that will drive it, with one handoff for each shard.
    pub fn new(
        settings: ListenerSettings,
        listener: Socket,
        shard_of: ShardOf,
        handoffs: Vec<Handoff>,
    ) -> Self {
        assert!(!handoffs.is_empty(), "a broker has shards");
        Self {
            settings,
            listener,
            tls: None,
            responder: None,
            next_warning_ns: 0,
            shard_of,
            handoffs,
            pending: (0..PENDING_HELLO_COUNT_MAX).map(|_| None).collect(),
            is_accepting: false,
            pause_until_ns: 0,
            is_stopped: false,
            is_listener_closed: false,
            counters: Arc::default(),
            now_ns: 0,
        }
    }

    /// Enables TLS on all connections.
    pub fn with_tls(mut self, tls: Option<PeerTls>) -> Self {
        self.tls = tls;
        self
    }

    /// Responds to inquiries. Otherwise, their connections are closed.
    pub fn with_responder(mut self, responder: Option<Responder>) -> Self {
        self.responder = responder;
        self
    }

    /// The counters since the start.
    pub fn counters(&self) -> Arc<ListenerCounters> {
        Arc::clone(&self.counters)
    }

    /// Whether a completion belongs to this listener.
    pub fn owns(&self, token: Token) -> bool {
        token.tenant() == self.settings.tenant
    }

    /// Stops accepting, and closes connections that were not yet handed over.
    pub fn stop(&mut self) {
        self.is_stopped = true;
        self.pending.iter_mut().flatten().for_each(|pending| pending.is_closing = true);
    }

    /// Whether no operation is in flight.
    pub fn is_idle(&self) -> bool {
        !self.is_accepting && self.pending.iter().all(Option::is_none)
    }

    /// The latest time for the next call of [`PeerListener::submit`].
    pub fn next_deadline_ns(&self) -> Option<u64> {
        let waiting = self.pending.iter().flatten().filter(|pending| !pending.is_closing);
        let pause_ns = (!self.is_accepting && !self.is_stopped).then_some(self.pause_until_ns);
        waiting.map(|pending| pending.until_ns).chain(pause_ns.filter(|at_ns| *at_ns > self.now_ns)).min()
    }

    /// Starts operations, and closes connections after their timeout. Call this once per turn and after completions.
    pub fn submit(&mut self, io: &mut dyn Io, now_ns: u64) {
        self.now_ns = self.now_ns.max(now_ns);
        self.accept(io);
        for slot in 0..self.pending.len() {
            self.drive(slot, io);
        }
    }

    fn token(&self, slot: usize, operation: u64) -> Token {
        Token::new(self.settings.tenant, operation | (slot as u64) << 4)
    }

    fn accept(&mut self, io: &mut dyn Io) {
        if self.is_stopped {
            if !self.is_listener_closed {
                let operation = Operation::Close { socket: self.listener.clone() };
                self.is_listener_closed = io.submit(self.token(0, CLOSE), operation).is_ok();
            }
            return;
        }
        let has_room = self.pending.iter().any(Option::is_none);
        if self.is_accepting || !has_room || self.now_ns < self.pause_until_ns {
            return;
        }
        let operation = Operation::Accept { listener: self.listener.clone() };
        self.is_accepting = io.submit(self.token(0, ACCEPT), operation).is_ok();
    }

    fn drive(&mut self, slot: usize, io: &mut dyn Io) {
        let tokens = [self.token(slot, RECEIVE), self.token(slot, SEND), self.token(slot + 1, CLOSE)];
        let Some(pending) = self.pending[slot].as_mut() else { return };
        if !pending.is_closing && self.now_ns >= pending.until_ns {
            ListenerCounters::add(&self.counters.late);
            pending.is_closing = true;
        }
        pending.drive(io, self.now_ns, tokens);
        if pending.is_over() {
            self.pending[slot] = None;
        }
    }

    /// Handles a completion that the listener owns.
    ///
    /// # Panics
    /// On completions of other tenants.
    pub fn on_completion(&mut self, completion: Completion) {
        assert!(self.owns(completion.token), "a completion of another tenant");
        let (slot, operation) = ((completion.token.local() >> 4) as usize, completion.token.local() & 15);
        match (operation, completion.result) {
            (ACCEPT, Ok(Outcome::Accepted(socket))) => {
                self.is_accepting = false;
                self.admit(socket);
            }
            (ACCEPT, _) => {
                self.is_accepting = false;
                self.pause_until_ns = self.now_ns + ACCEPT_PAUSE_NS;
            }
            (RECEIVE, result) => {
                let count = match result {
                    Ok(Outcome::Bytes(count)) => count,
                    _ => 0,
                };
                self.on_received(slot, completion.buffer.expect("a receive gives its buffer back"), count);
            }
            // The listening socket.
            (CLOSE, _) if slot == 0 => {}
            (CLOSE, _) => {
                let pending =
                    self.pending[slot - 1].as_mut().expect("a slot lives as long as its operations");
                pending.operations -= 1;
                if pending.is_over() {
                    self.pending[slot - 1] = None;
                }
            }
            (SEND, result) => {
                let pending = self.pending[slot].as_mut().expect("a slot lives as long as its operations");
                if let Some(hello) = pending.on_sent(result.is_ok()) {
                    self.finish(slot, hello);
                }
            }
            (other, _) => panic!("operation {other} is none of ours"),
        }
    }

    fn admit(&mut self, socket: Socket) {
        ListenerCounters::add(&self.counters.accepted);
        if self.is_stopped {
            return;
        }
        let free = self.pending.iter().position(Option::is_none).expect("accepted only with room");
        let session = self.tls.as_ref().map(|tls| Box::new(tls.accept()));
        self.pending[free] = Some(Pending::new(socket, session, self.now_ns + self.settings.hello_ns_max));
    }

    fn on_received(&mut self, slot: usize, buffer: AlignedBuffer, count: usize) {
        let pending = self.pending[slot].as_mut().expect("a slot lives as long as its operations");
        let cluster_id = self.settings.discovery.adopted().unwrap_or(self.settings.cluster_id);
        match pending.on_received(buffer, count, (self.settings.node, cluster_id, &self.settings.discovery)) {
            Progress::More => {}
            Progress::Hello(hello) => self.finish(slot, hello),
            Progress::Inquiry(inquiry) => {
                if let Some(body) = self.responder.as_ref().map(|respond| respond(&inquiry)) {
                    pending.send_before_close(&inquiry::encode_response(&body));
                }
            }
            Progress::Bad(HelloError::Tag { tag, caller }) if pending.is_from(caller) => {
                self.settings.discovery.record(caller, tag);
                ListenerCounters::add(&self.counters.bad_hello);
            }
            Progress::Gone => ListenerCounters::add(&self.counters.bad_hello),
            Progress::Bad(error) => {
                if let HelloError::Cluster { theirs, ours, caller, name_id } = error
                    && self.settings.discovery.matches(name_id)
                    && pending.is_from(caller)
                {
                    self.settings.discovery.record(caller, theirs);
                    // No shard takes the connection, so the other fields have no meaning.
                    let welcome = Welcome {
                        cluster_id: ours,
                        node: self.settings.node,
                        receiver: caller,
                        incarnation: 0,
                        shard: 0,
                        shard_count: 0,
                        level: 0,
                    };
                    pending.send_before_close(&welcome.encode());
                } else {
                    // The broker reports discovered clusters itself, because they are normal while it joins one.
                    self.warn(slot, &error);
                }
                ListenerCounters::add(&self.counters.bad_hello);
            }
            Progress::Untrusted(error) => {
                ListenerCounters::add(&self.counters.untrusted);
                self.warn(slot, &error);
            }
        }
    }

    /// Hands a connection to its shard after the hello.
    fn finish(&mut self, slot: usize, hello: Hello) {
        let Pending { socket, session, .. } = self.pending[slot].take().expect("just looked at");
        self.hand_over(Adoption { socket, hello, session });
    }

    /// Logs why a connection was rejected, at most once per second.
    fn warn(&mut self, slot: usize, error: &dyn std::error::Error) {
        if self.now_ns < self.next_warning_ns {
            return;
        }
        self.next_warning_ns = self.now_ns + WARNING_INTERVAL_NS;
        let address = self.pending[slot].as_ref().map(|pending| pending.socket.address());
        tracing::warn!(?address, "refused a connection on the peer port: {error}");
    }

    fn hand_over(&mut self, adoption: Adoption) {
        let shard = usize::from((self.shard_of)(adoption.hello.partition));
        assert!(shard < self.handoffs.len(), "partition {} on shard {shard}", adoption.hello.partition);
        let handoff = &self.handoffs[shard];
        match handoff.adoptions.try_send(adoption) {
            Ok(()) => {
                ListenerCounters::add(&self.counters.handed_over);
                (handoff.wake)();
            }
            // The shard's queue is full or the shard has ended. The socket is closed, and the peer tries again.
            Err(_) => ListenerCounters::add(&self.counters.refused),
        }
    }
}
