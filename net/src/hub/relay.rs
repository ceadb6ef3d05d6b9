//! Sends frames through a third broker while there is no direct connection.
//!
//! ```text
//!   body:   0 origin u32   4 target u32   8 incarnation of the origin u64   16 kind u16   18 body
//! ```
//!
//! The caller chooses the relay. Frames go to its first shard, which passes them on only over a direct connection, so they
//! take at most two hops. The origin keeps trying to connect, and stops relaying as soon as it succeeds.

use super::{PeerFrame, PeerHub, SendError};
use crate::frame::CONTROL_KIND_FIRST;
use crate::gatekeeper::KIND_INTRODUCTION;

/// Kind of a frame to or from a relay.
pub(super) const KIND_RELAYED: u16 = CONTROL_KIND_FIRST + 6;
const ENVELOPE_BYTES: usize = 18;
/// Maximum number of parts of a body.
const PART_COUNT_MAX: usize = 7;

/// A broker that has a connection to another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Relay {
    /// Its node ID.
    pub node: u32,
    /// Changes when it may have lost frames between this broker and the target.
    pub failures: u64,
}

impl PeerHub {
    /// Sets the relay for a broker with known addresses.
    pub fn set_relay(&mut self, node: u32, relay: Option<Relay>) {
        let is_direct = self.is_directly_connected(node);
        let Some(peer) = self.peer_mut(node).filter(|peer| peer.relay != relay) else { return };
        if std::mem::replace(&mut peer.relay, relay).is_some() && !is_direct {
            peer.losses += 1;
            peer.send_failures += 1;
        }
        self.has_relays = self.peers.iter().any(|peer| peer.relay.is_some());
        // This link detects that the direct path works again.
        let _ = self.route(node, 0);
    }

    /// The broker that currently carries the frames for `node`, unless they go directly.
    pub(super) fn relay_for(&self, node: u32) -> Option<u32> {
        if !self.has_relays {
            return None;
        }
        let relay = self.peers[self.peers.binary_search_by_key(&node, |peer| peer.node).ok()?].relay?;
        (!self.is_directly_connected(node) && self.is_directly_connected(relay.node)).then_some(relay.node)
    }

    /// A connection with `relay` has ended, and may have carried the frames of other brokers.
    pub(super) fn on_relay_failure(&mut self, relay: u32) {
        for at in 0..self.peers.len() {
            let node = self.peers[at].node;
            if self.peers[at].relay.is_some_and(|it| it.node == relay) && !self.is_directly_connected(node) {
                self.peers[at].losses += 1;
                self.peers[at].send_failures += 1;
            }
        }
    }

    pub(super) fn send_through(
        &mut self,
        relay: u32,
        (target, partition, kind): (u32, u32, u16),
        parts: &[&[u8]],
    ) -> Result<(), SendError> {
        let mut envelope = [0; ENVELOPE_BYTES];
        envelope[0..4].copy_from_slice(&self.settings.node.to_le_bytes());
        envelope[4..8].copy_from_slice(&target.to_le_bytes());
        envelope[8..16].copy_from_slice(&self.incarnation.to_le_bytes());
        envelope[16..18].copy_from_slice(&kind.to_le_bytes());
        let mut all: [&[u8]; 1 + PART_COUNT_MAX] = [&envelope; 1 + PART_COUNT_MAX];
        all[1..=parts.len()].copy_from_slice(parts);
        let slot = self.route(relay, 0)?;
        self.enqueue_on(slot, (relay, partition, KIND_RELAYED), &all[..=parts.len()])
    }

    /// Delivers or passes on the frame in `self.received`. Returns `false` if it is invalid.
    pub(super) fn on_relayed(&mut self, partition: u32, deliver: &mut dyn FnMut(PeerFrame<'_>)) -> bool {
        let Some((envelope, body)) = self.received.split_first_chunk::<ENVELOPE_BYTES>() else {
            return false;
        };
        let word = |at: usize| u32::from_le_bytes(envelope[at..at + 4].try_into().expect("four bytes"));
        let (from, target, kind) = (word(0), word(4), u16::from_le_bytes([envelope[16], envelope[17]]));
        let incarnation = u64::from_le_bytes(envelope[8..16].try_into().expect("eight bytes"));
        if from == 0 || from == self.settings.node || kind >= CONTROL_KIND_FIRST && kind != KIND_INTRODUCTION
        {
            return false;
        }
        if target != self.settings.node {
            self.pass_on(target, partition);
        } else if kind == KIND_INTRODUCTION {
            let is_refused =
                self.gatekeeper.as_ref().is_some_and(|it| it.admit(from, incarnation, body).is_none());
            self.counters.fenced += u64::from(is_refused);
        } else if self.gatekeeper.as_ref().is_none_or(|it| it.is_admitted(from, incarnation)) {
            self.counters.frames_received += 1;
            deliver(PeerFrame { from, partition, kind, body });
        }
        true
    }

    fn pass_on(&mut self, target: u32, partition: u32) {
        let bytes = std::mem::take(&mut self.received);
        match self.enqueue(target, partition, KIND_RELAYED, &[&bytes]) {
            Ok(()) => self.counters.relayed += 1,
            Err(_) => self.peer_mut(target).into_iter().for_each(|peer| peer.send_failures += 1),
        }
        self.received = bytes;
    }
}
