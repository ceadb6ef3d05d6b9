//! All peer connections of one shard, on the shard's `Io`.
//!
//! In each turn the caller sends any number of frames ([`PeerHub::send`]) and then calls [`PeerHub::submit`] once.
//! Completions that the hub [`PeerHub::owns`] go to [`PeerHub::on_completion`], which delivers received frames in
//! place. The hub never blocks and reads no clock.
//!
//! Frames that are queued during a send leave together in the next one.

mod complete;
mod deadlines;
mod drive;
mod encrypted;
mod introductions;
mod link;
mod peers;
mod queue;
mod relay;
mod settings;

pub use relay::Relay;
pub use settings::HubSettings;

use std::sync::Arc;

use tidemill_core::ids::BrokerId;
use tidemill_core::io::{Socket, Token};
use tidemill_core::level::{AgreedLevel, Level};
use tidemill_core::random::Random;

use crate::counters::HubCounters;
use crate::frame::{CONTROL_KIND_FIRST, FrameHeader};
use crate::gatekeeper::{Gatekeeper, HELLO_INTRODUCES};
use crate::hello::{Hello, Welcome};
use crate::inquiry::PROBE_LINK;
use crate::limits::{BODY_BYTES_MAX, LINK_COUNT_MAX};
use crate::tls::{PeerTls, Session};
use link::{Handshake, Link, Role, State};
use peers::Peer;
use queue::ChunkPool;

/// Minimum time between two log lines about brokers whose release is too old.
const RELEASE_WARNING_INTERVAL_NS: u64 = 60_000_000_000;

/// A frame from a peer, valid during the call. If its partition has moved, the caller forwards it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerFrame<'a> {
    /// Node id of the sender.
    pub from: u32,
    /// Target partition, or 0 for none.
    pub partition: u32,
    /// Kind of the frame.
    pub kind: u16,
    /// Its content.
    pub body: &'a [u8],
}

/// Why a frame was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The queue for this broker is full, or there are too many connections.
    #[error("the send queue for this broker is full")]
    Full,
    /// The broker's address is unknown.
    #[error("the broker's address is unknown")]
    Unknown,
    /// The body exceeds the maximum length.
    #[error("the frame is larger than {BODY_BYTES_MAX} bytes")]
    TooLarge,
}

/// Why a connection from the listener was rejected. Its socket is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AdoptError {
    /// The broker has adopted a cluster ID since the listener read the hello.
    #[error("the peer belongs to another cluster")]
    Cluster,
    /// The hub has too many connections.
    #[error("too many peer connections")]
    Full,
    /// The broker runs a release that cannot read what this one sends.
    #[error("the broker runs a release that is too old")]
    Release,
}

/// All peer connections of one shard.
pub struct PeerHub {
    settings: HubSettings,
    incarnation: u64,
    peers: Vec<Peer>,
    links: Vec<Option<Link>>,
    /// Links to handle at the next `submit`.
    dirty: Vec<u16>,
    /// Reused memory for the list of links.
    reused_list: Vec<u16>,
    /// The brokers for [`PeerHub::take_congested`], each at most once.
    congested: Vec<u32>,
    pool: ChunkPool,
    tls: Option<PeerTls>,
    gatekeeper: Option<Arc<dyn Gatekeeper>>,
    /// Whether any peer has a relay.
    has_relays: bool,
    /// The body of the last introduction or relayed frame.
    received: Vec<u8>,
    /// The formats that other brokers have to know.
    level: AgreedLevel,
    next_release_warning_ns: u64,
    random: Random,
    counters: HubCounters,
    now_ns: u64,
    /// No link has a timeout earlier than this.
    deadline_ns: u64,
    next_serial: u32,
}

impl PeerHub {
    /// A hub without peers.
    ///
    /// # Panics
    /// When the settings are inconsistent.
    pub fn new(settings: HubSettings) -> Self {
        settings.assert_sound();
        let incarnation = Random::new(settings.seed ^ u64::from(settings.node)).next_u64();
        Self {
            incarnation,
            peers: Vec::new(),
            links: Vec::new(),
            dirty: Vec::with_capacity(LINK_COUNT_MAX),
            reused_list: Vec::with_capacity(LINK_COUNT_MAX),
            congested: Vec::new(),
            pool: ChunkPool::new(),
            tls: None,
            gatekeeper: None,
            has_relays: false,
            received: Vec::new(),
            level: AgreedLevel::new(Level::OLDEST),
            next_release_warning_ns: 0,
            random: Random::new(incarnation ^ u64::from(settings.shard) << 48),
            counters: HubCounters::default(),
            now_ns: 0,
            deadline_ns: u64::MAX,
            next_serial: 0,
            settings,
        }
    }

    /// Enables TLS on all connections.
    pub fn with_tls(mut self, tls: Option<PeerTls>) -> Self {
        self.tls = tls;
        self
    }

    /// Refuses brokers that do not know the agreed formats.
    pub fn with_level(mut self, level: AgreedLevel) -> Self {
        self.level = level;
        self
    }

    /// Whether a broker with this level can read what is sent here. If not, that is logged from time to time.
    fn is_readable_for(&mut self, node: u32, level: u16) -> bool {
        let needed = self.level.get().needed_of_peers();
        if level >= u16::from(needed.number()) {
            return true;
        }
        if self.now_ns >= self.next_release_warning_ns {
            self.next_release_warning_ns = self.now_ns + RELEASE_WARNING_INTERVAL_NS;
            let broker = BrokerId::of_node(node).map(BrokerId::get);
            tracing::error!(
                broker,
                "refusing a broker that runs an older release: this cluster needs Tidemill {needed} or later; stop that broker, \
                 and start it with this release"
            );
        }
        false
    }

    /// Copies a frame into the queue of the broker's shard that owns `partition` (0: its first shard). The next
    /// [`PeerHub::submit`] sends it, or the end of the current send. If the connection is lost before that, so is the
    /// frame.
    ///
    /// # Panics
    /// When `kind` is reserved for the hub.
    pub fn send(&mut self, node: u32, partition: u32, kind: u16, parts: &[&[u8]]) -> Result<(), SendError> {
        assert!(kind < CONTROL_KIND_FIRST, "kind {kind:#x} is reserved for the hub");
        match self.relay_for(node) {
            Some(relay) => self.send_through(relay, (node, partition, kind), parts),
            None => self.enqueue(node, partition, kind, parts),
        }
    }

    /// Queues a frame for the direct connection.
    fn enqueue(&mut self, node: u32, partition: u32, kind: u16, parts: &[&[u8]]) -> Result<(), SendError> {
        let slot = self.route(node, partition)?;
        self.enqueue_on(slot, (node, partition, kind), parts)
    }

    fn enqueue_on(
        &mut self,
        slot: u16,
        (node, partition, kind): (u32, u32, u16),
        parts: &[&[u8]],
    ) -> Result<(), SendError> {
        let body_bytes: usize = parts.iter().map(|part| part.len()).sum();
        if body_bytes > BODY_BYTES_MAX {
            return Err(SendError::TooLarge);
        }
        let (sender, receiver) = (self.settings.node, peers::receiver(node));
        let header = FrameHeader { kind, partition, sender, receiver, length: body_bytes as u32 };
        let link = self.links[usize::from(slot)].as_mut().expect("a routed link");
        if !link.queue.push(&mut self.pool, header, parts, self.settings.queue_bytes_max) {
            self.counters.refused += 1;
            return Err(SendError::Full);
        }
        self.counters.frames_sent += 1;
        self.counters.bytes_sent += header.frame_bytes() as u64;
        if !link.is_sending() {
            self.schedule(slot);
        }
        Ok(())
    }

    /// Takes a connection from the listener, which has read the hello. It replaces an older one of the same sender.
    ///
    /// # Errors
    /// There are too many connections. The socket is closed.
    pub fn adopt(
        &mut self,
        socket: Socket,
        hello: &Hello,
        session: Option<Box<Session>>,
    ) -> Result<(), AdoptError> {
        assert_eq!(session.is_some(), self.tls.is_some(), "the listener and the hub agree on TLS");
        if hello.cluster_id != self.settings.cluster_id {
            return Err(AdoptError::Cluster);
        }
        if hello.link == PROBE_LINK || !self.is_readable_for(hello.node, hello.level) {
            return Err(AdoptError::Release);
        }
        let role = Role::Inbound { node: hello.node, shard: hello.shard, link: hello.link };
        let slot = self.add_link(role).ok_or(AdoptError::Full)?;
        let welcome = Welcome {
            cluster_id: self.settings.cluster_id,
            node: self.settings.node,
            receiver: hello.node,
            incarnation: self.incarnation,
            shard: self.settings.shard,
            shard_count: self.settings.shard_count,
            level: u16::from(Level::LATEST.number()),
        };
        let now_ns = self.now_ns;
        let link = self.links[usize::from(slot)].as_mut().expect("just added");
        (link.socket, link.session) = (Some(socket), session);
        (link.answered_by, link.incarnation) = (hello.node, hello.incarnation);
        link.state = State::Open;
        (link.last_received_ns, link.last_sent_ns, link.has_received) = (now_ns, now_ns, true);
        link.control.put(&welcome.encode());
        let introduces = hello.link & HELLO_INTRODUCES != 0;
        if introduces && self.gatekeeper.is_some() {
            link.handshake = Handshake::AfterHello;
        } else {
            self.on_caller_known(slot);
        }
        if introduces {
            self.send_first_introduction(slot);
        }
        self.counters.adopted += 1;
        self.schedule(slot);
        Ok(())
    }

    /// Changes the cluster ID. All connections are closed, and the outbound ones are made again.
    pub fn set_cluster_id(&mut self, cluster_id: u64) {
        if std::mem::replace(&mut self.settings.cluster_id, cluster_id) == cluster_id {
            return;
        }
        for slot in 0..self.links.len() {
            let Some(link) = &mut self.links[slot] else { continue };
            (link.attempts, link.until_ns) = (0, self.now_ns);
            if link.state == State::Waiting {
                self.schedule(slot as u16);
            } else {
                self.close(slot as u16);
            }
        }
    }

    /// Takes all connections that the listener has handed to this shard.
    pub fn adopt_all(&mut self, adoptions: &std::sync::mpsc::Receiver<crate::Adoption>) {
        for adoption in adoptions.try_iter().take(crate::limits::ADOPTION_COUNT_MAX) {
            // After an error the socket is closed, and the peer tries again later.
            let _ = self.adopt(adoption.socket, &adoption.hello, adoption.session);
        }
    }

    /// A broker whose data arrives steadily but more slowly than it is sent, so that its heartbeats are late. It is
    /// reported again every [`crate::limits::CONGESTION_NS`] while that lasts.
    pub fn take_congested(&mut self) -> Option<u32> {
        self.congested.pop()
    }

    /// Whether a completion belongs to this hub.
    pub fn owns(&self, token: Token) -> bool {
        token.tenant() == self.settings.tenant
    }

    /// The counters since the start.
    pub fn counters(&self) -> HubCounters {
        self.counters
    }

    /// The settings.
    pub fn settings(&self) -> &HubSettings {
        &self.settings
    }

    /// Number of queued bytes for a broker, over all its shards.
    pub fn waiting_bytes(&self, node: u32) -> usize {
        let links = self.links.iter().flatten().filter(|link| link.is_to(node));
        links.map(|link| link.queue.bytes() + link.sending_bytes).sum()
    }

    /// A counter of connection losses, which grows when frames from the broker may have been lost. `None` unless it
    /// [is connected](Self::is_connected).
    pub fn losses(&self, node: u32) -> Option<u64> {
        let peer = self.peers.binary_search_by_key(&node, |peer| peer.node).ok()?;
        self.is_connected(node).then(|| self.peers[peer].losses)
    }

    /// A counter that grows when frames to the broker may have been lost.
    pub fn send_failures(&self, node: u32) -> u64 {
        self.peers.binary_search_by_key(&node, |peer| peer.node).map_or(0, |at| self.peers[at].send_failures)
    }

    /// Whether frames can be sent to the broker, directly or through its relay.
    pub fn is_connected(&self, node: u32) -> bool {
        self.is_directly_connected(node) || self.relay_for(node).is_some()
    }

    /// Whether an outbound connection to the broker is established.
    pub fn is_directly_connected(&self, node: u32) -> bool {
        self.links.iter().flatten().any(|link| link.is_to(node) && link.state == State::Open)
    }

    /// Number of connections in all states and both directions.
    pub fn link_count(&self) -> usize {
        self.links.iter().flatten().count()
    }

    /// Closes all connections permanently. Call `submit` until [`PeerHub::link_count`] is 0.
    pub fn close_all(&mut self) {
        self.peers.clear();
        for slot in 0..self.links.len() {
            if let Some(link) = &mut self.links[slot] {
                link.is_removed = true;
                self.close(slot as u16);
            }
        }
    }

    /// Schedules a link for the next `submit`.
    fn schedule(&mut self, slot: u16) {
        let Some(link) = &mut self.links[usize::from(slot)] else { return };
        if !std::mem::replace(&mut link.is_dirty, true) {
            self.dirty.push(slot);
        }
    }

    fn add_link(&mut self, role: Role) -> Option<u16> {
        let slot = match self.links.iter().position(Option::is_none) {
            Some(free) => free,
            None if self.links.len() < LINK_COUNT_MAX => {
                self.links.push(None);
                self.links.len() - 1
            }
            None => return None,
        };
        self.next_serial = self.next_serial.wrapping_add(1);
        self.links[slot] = Some(Link::new(role, self.next_serial));
        u16::try_from(slot).ok()
    }
}
