//! Known brokers, and which connection leads to which partition.

use std::net::SocketAddr;

use super::link::{Handshake, Link, Role, State};
use super::{PeerHub, Relay, SendError};
use crate::hello::Welcome;
use crate::limits::{ADDRESS_COUNT_MAX, CONTACT_NODE_FIRST, PEER_COUNT_MAX, UNRESOLVED_COUNT_MAX};

/// A broker with known addresses.
pub(super) struct Peer {
    pub(super) node: u32,
    pub(super) addresses: Vec<SocketAddr>,
    /// Index of the next address to try.
    pub(super) address_at: usize,
    /// Pairs of partition and link, sorted.
    pub(super) routes: Vec<(u32, u16)>,
    /// For a contact point: the broker that has answered.
    pub(super) answered_by: Option<u32>,
    /// Incarnation and number of shards of the process that answered last.
    pub(super) process: Option<(u64, u16)>,
    /// How often the last inbound connection of one of its shards ended.
    pub(super) losses: u64,
    /// See [`PeerHub::send_failures`].
    pub(super) send_failures: u64,
    pub(super) relay: Option<Relay>,
}

/// The receiver in frames for `node`; 0 for a contact point, whose broker is unknown.
pub(super) fn receiver(node: u32) -> u32 {
    if node >= CONTACT_NODE_FIRST { 0 } else { node }
}

impl PeerHub {
    /// Sets the addresses of a broker, which are tried in turn. Numbers from [`CONTACT_NODE_FIRST`] on are contact
    /// points: any broker may answer there, and [`PeerHub::contact`] returns which one. Established connections are
    /// kept.
    ///
    /// Returns `false` and changes nothing when there are too many brokers or addresses, or no address.
    pub fn set_peer(&mut self, node: u32, addresses: &[SocketAddr]) -> bool {
        assert!(node != 0 && node != self.settings.node, "a peer is another broker");
        if addresses.is_empty() || addresses.len() > ADDRESS_COUNT_MAX {
            return false;
        }
        match self.peers.binary_search_by_key(&node, |peer| peer.node) {
            Ok(at) if self.peers[at].addresses == addresses => return true,
            Ok(at) => {
                self.peers[at].addresses = addresses.to_vec();
                self.peers[at].address_at = 0;
            }
            Err(_) if self.peers.len() >= PEER_COUNT_MAX => return false,
            Err(at) => {
                let peer = Peer {
                    node,
                    addresses: addresses.to_vec(),
                    address_at: 0,
                    routes: Vec::new(),
                    answered_by: None,
                    process: None,
                    losses: 0,
                    send_failures: 0,
                    relay: None,
                };
                self.peers.insert(at, peer);
            }
        }
        // Try a new address at once.
        for slot in 0..self.links.len() {
            if let Some(link) = self.links[slot].as_mut().filter(|link| link.is_to(node))
                && link.state == State::Waiting
            {
                (link.attempts, link.until_ns) = (0, self.now_ns);
                self.schedule(slot as u16);
            }
        }
        true
    }

    /// The broker that has answered at a contact point.
    pub fn contact(&self, node: u32) -> Option<u32> {
        self.peers.iter().find(|peer| peer.node == node)?.answered_by
    }

    /// Identifies the connection for a partition. Partitions on the same shard of the broker share one. `None` while
    /// the shard is unknown.
    pub fn lane(&self, node: u32, partition: u32) -> Option<u16> {
        let at = self.peers.binary_search_by_key(&node, |peer| peer.node).ok()?;
        let routes = &self.peers[at].routes;
        let (_, slot) = routes[routes.binary_search_by_key(&partition, |route| route.0).ok()?];
        let link = self.links[usize::from(slot)].as_ref().expect("a routed link");
        link.shard_there().map(|_| slot)
    }

    pub(super) fn peer_mut(&mut self, node: u32) -> Option<&mut Peer> {
        let at = self.peers.binary_search_by_key(&node, |peer| peer.node).ok()?;
        Some(&mut self.peers[at])
    }

    /// The link for a partition. Creates one when none is known.
    pub(super) fn route(&mut self, node: u32, partition: u32) -> Result<u16, SendError> {
        let at = self.peers.binary_search_by_key(&node, |peer| peer.node).map_err(|_| SendError::Unknown)?;
        let found = self.peers[at].routes.binary_search_by_key(&partition, |route| route.0);
        let place = match found {
            Ok(place) => return Ok(self.peers[at].routes[place].1),
            Err(place) => place,
        };
        let unresolved = self.links.iter().flatten();
        let unresolved = unresolved.filter(|link| link.is_to(node) && link.shard_there().is_none()).count();
        if unresolved >= UNRESOLVED_COUNT_MAX {
            self.counters.refused += 1;
            return Err(SendError::Full);
        }
        let Some(slot) = self.add_link(Role::Outbound { node, partition, shard: None }) else {
            self.counters.refused += 1;
            return Err(SendError::Full);
        };
        self.peers[at].routes.insert(place, (partition, slot));
        self.schedule(slot);
        Ok(slot)
    }

    /// A process of the broker has connected to this hub, so the hub reconnects at once. If it is a new process, frames
    /// that were queued for the previous one are dropped now. Later the queue could also contain answers for the new
    /// one.
    pub(super) fn on_peer_process(&mut self, node: u32, incarnation: u64) {
        let mut is_new = false;
        for slot in 0..self.links.len() {
            let Some(link) = self.links[slot].as_mut().filter(|link| link.is_to(node)) else { continue };
            if link.process.take_if(|known| known.0 != incarnation).is_some() {
                is_new = true;
                self.counters.dropped_bytes += link.queue.clear(&mut self.pool) as u64;
                let Role::Outbound { shard, .. } = &mut link.role else { unreachable!("it is ours") };
                *shard = None;
                if link.state == State::Open {
                    // The end of the previous process was not noticed yet.
                    self.fail(slot as u16);
                }
            }
            let link = self.links[slot].as_mut().expect("just looked at");
            (link.attempts, link.until_ns) = match link.state {
                State::Waiting | State::Closing => (0, self.now_ns),
                _ => (link.attempts, link.until_ns),
            };
            self.schedule(slot as u16);
        }
        if is_new {
            self.reset_routes(node);
        }
    }

    /// Forgets which shards own the broker's partitions. Each connection then serves only the partition in its hello.
    fn reset_routes(&mut self, node: u32) {
        let links = self.links.iter().enumerate();
        let mut routes: Vec<(u32, u16)> = links
            .filter_map(|(slot, link)| match link.as_ref().filter(|link| link.is_to(node))?.role {
                Role::Outbound { partition, .. } => Some((partition, slot as u16)),
                Role::Inbound { .. } => None,
            })
            .collect();
        routes.sort_unstable();
        routes.dedup_by_key(|route| route.0);
        if let Some(peer) = self.peer_mut(node) {
            (peer.process, peer.routes) = (None, routes);
        }
    }

    /// Handles the end of an inbound connection. Frames in transit are lost, unless the peer's shard has another
    /// connection.
    pub(super) fn on_inbound_end(&mut self, node: u32, shard: u16) {
        let is_same = |link: &Link| match link.role {
            Role::Inbound { node: from, shard: of, .. } => (from, of) == (node, shard),
            Role::Outbound { .. } => false,
        };
        let is_open = |link: &Link| link.state == State::Open && link.handshake == Handshake::Done;
        let has_other = self.links.iter().flatten().any(|link| is_same(link) && is_open(link));
        if !has_other {
            self.on_relay_failure(node);
        }
        if let Some(peer) = self.peer_mut(node).filter(|_| !has_other) {
            peer.losses += 1;
        }
    }

    /// Records the process that has answered. After a restart its partitions may be on other shards, so all routes are
    /// resolved again.
    pub(super) fn on_answering_process(&mut self, slot: u16, welcome: &Welcome) {
        let process = (welcome.incarnation, welcome.shard_count);
        let link = self.links[usize::from(slot)].as_mut().expect("a link that was welcomed");
        let Role::Outbound { node, partition, .. } = link.role else { return };
        if link.process.replace(process).is_some_and(|before| before != process) {
            // The queued frames were meant for the shards of the previous process.
            self.counters.dropped_bytes += link.queue.clear(&mut self.pool) as u64;
        }
        let Some(peer) = self.peer_mut(node) else { return };
        peer.answered_by = Some(welcome.node);
        if peer.process.replace(process).is_some_and(|before| before != process) {
            peer.routes.clear();
            peer.routes.push((partition, slot));
        }
    }

    /// Handles the peer's shard in a welcome. If there is another connection to the same shard, the two are merged.
    pub(super) fn on_shard_known(&mut self, slot: u16, shard_there: u16) {
        let at = usize::from(slot);
        let link = self.links[at].as_mut().expect("a link that was welcomed");
        let Role::Outbound { node, shard, partition } = &mut link.role else { return };
        let has_moved = shard.replace(shard_there).is_some_and(|before| before != shard_there);
        let (node, partition) = (*node, *partition);
        if has_moved && let Some(peer) = self.peer_mut(node) {
            // The peer has learned of the partition in the hello. The others on this link remain on the earlier shard.
            peer.routes.retain(|route| route.1 != slot || route.0 == partition);
        }
        let is_duplicate = |other: usize| {
            other != at
                && self.links[other]
                    .as_ref()
                    .is_some_and(|link| link.is_to(node) && link.shard_there() == Some(shard_there))
        };
        let Some(duplicate) = (0..self.links.len()).find(|other| is_duplicate(*other)) else { return };
        // Keep the established connection, or the older one of two.
        let duplicate_works = self.links[duplicate].as_ref().is_some_and(|link| link.state == State::Open);
        let (stays, goes) = if duplicate_works { (duplicate, at) } else { (at, duplicate) };
        let leaving = self.links[goes].as_mut().expect("looked at");
        let (mut going, process) = (std::mem::take(&mut leaving.queue), leaving.process);
        let staying = self.links[stays].as_mut().expect("looked at");
        let fits = staying.queue.bytes() + going.bytes() <= self.settings.queue_bytes_max;
        if fits && staying.process == process {
            staying.queue.append(&mut going);
        } else {
            self.counters.dropped_bytes += going.clear(&mut self.pool) as u64;
            self.peers.iter_mut().for_each(|peer| peer.send_failures += 1);
        }
        if let Some(peer) = self.peer_mut(node) {
            let routes = peer.routes.iter_mut().filter(|route| usize::from(route.1) == goes);
            routes.for_each(|route| route.1 = stays as u16);
        }
        self.links[goes].as_mut().expect("looked at").is_removed = true;
        self.counters.joined += 1;
        self.close(goes as u16);
        self.schedule(stays as u16);
    }
}
