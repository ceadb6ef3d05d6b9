//! The exchange of introductions; see [`crate::gatekeeper`].

use std::sync::Arc;

use super::link::{Handshake, Role, State};
use super::queue::SendQueue;
use super::{PeerHub, SendError};
use crate::frame::FrameHeader;
use crate::gatekeeper::{Gatekeeper, KIND_INTRODUCTION};

impl PeerHub {
    /// Exchanges introductions with the brokers that support them.
    pub fn with_gatekeeper(mut self, gatekeeper: Arc<dyn Gatekeeper>) -> Self {
        self.gatekeeper = Some(gatekeeper);
        self
    }

    /// The brokers to which an outbound connection is established, and which have introduced themselves on it.
    pub fn introduced(&self) -> impl Iterator<Item = u32> {
        self.peers
            .iter()
            .map(|peer| peer.node)
            .filter(|node| self.links.iter().flatten().any(|link| link.is_to(*node) && link.lease.is_some()))
    }

    /// Repeats the introduction to the first shard of an [introduced](Self::introduced) or relayed broker.
    ///
    /// # Errors
    /// As for [`PeerHub::send`].
    pub fn introduce(&mut self, node: u32) -> Result<(), SendError> {
        let gatekeeper = self.gatekeeper.as_ref().ok_or(SendError::Unknown)?;
        let body = gatekeeper.introduce(node);
        if let Some(relay) = self.relay_for(node) {
            return self.send_through(relay, (node, 0, KIND_INTRODUCTION), &[&body]);
        }
        let slot = self.route(node, 0)?;
        // A new connection starts with a current one.
        match self.links[usize::from(slot)].as_ref().is_some_and(|link| link.lease.is_some()) {
            true => self.enqueue(node, 0, KIND_INTRODUCTION, &[&body]),
            false => Ok(()),
        }
    }

    fn introduction(&self, slot: u16) -> (FrameHeader, Vec<u8>) {
        let link = self.links[usize::from(slot)].as_ref().expect("a connected link");
        let (sender, receiver) = (self.settings.node, link.answered_by);
        let body = self.gatekeeper.as_ref().map(|it| it.introduce(receiver)).unwrap_or_default();
        let length = body.len() as u32;
        (FrameHeader { kind: KIND_INTRODUCTION, partition: 0, sender, receiver, length }, body)
    }

    /// Ends the connection with a refused peer. One that has not connected itself has not seen an introduction yet, and may
    /// know no address at which to ask, so it gets one first. Returns whether the connection stays open for that.
    fn refuse(&mut self, slot: u16) -> bool {
        self.counters.fenced += 1;
        let link = self.links[usize::from(slot)].as_ref().expect("a receiving link");
        if !matches!(link.handshake, Handshake::AfterWelcome(_)) || link.control.filled > 0 {
            self.fail(slot);
            return false;
        }
        let (header, body) = self.introduction(slot);
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        link.control.put(&[&header.encode(&body)[..], &body].concat());
        link.handshake = Handshake::Refused;
        self.schedule(slot);
        true
    }

    /// Queues an introduction ahead of all other frames of a link. It is empty if there is no gatekeeper.
    pub(super) fn send_first_introduction(&mut self, slot: u16) {
        let (header, body) = self.introduction(slot);
        let link = self.links[usize::from(slot)].as_mut().expect("an open link");
        let mut queue = SendQueue::default();
        queue.push(&mut self.pool, header, &[&body], usize::MAX);
        queue.append(&mut link.queue);
        link.queue = queue;
        self.schedule(slot);
    }

    /// Handles the introduction in `self.received`. Returns whether the connection stays open.
    pub(super) fn on_introduction(&mut self, slot: u16) -> bool {
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        let Some(gatekeeper) = &self.gatekeeper else { return true };
        let lease = (link.handshake != Handshake::Refused)
            .then(|| gatekeeper.admit(link.answered_by, link.incarnation, &self.received));
        let Some(lease) = lease.flatten() else { return self.refuse(slot) };
        link.lease = Some(lease);
        match std::mem::replace(&mut link.handshake, Handshake::Done) {
            Handshake::Done => true,
            Handshake::Refused => unreachable!("it has no lease"),
            Handshake::AfterHello => {
                self.on_caller_known(slot);
                true
            }
            Handshake::AfterWelcome(welcome) => {
                let is_open = self.establish(slot, &welcome);
                if is_open {
                    self.send_first_introduction(slot);
                }
                is_open
            }
        }
    }

    /// Lets an inbound connection replace an older one of the same sender. A refused process must not get this far, or it
    /// would disconnect the one that holds its node ID.
    pub(super) fn on_caller_known(&mut self, slot: u16) {
        let link = self.links[usize::from(slot)].as_ref().expect("an inbound link");
        let (role, node, incarnation) = (link.role, link.answered_by, link.incarnation);
        assert!(matches!(role, Role::Inbound { .. }), "only inbound links have a caller");
        for other in (0..self.links.len()).filter(|other| *other != usize::from(slot)) {
            if self.links[other]
                .as_ref()
                .is_some_and(|link| link.role == role && link.state != State::Closing)
            {
                self.counters.replaced += 1;
                // Frames in transit on the older connection are lost.
                self.peer_mut(node).into_iter().for_each(|peer| peer.losses += 1);
                self.close(other as u16);
            }
        }
        self.on_peer_process(node, incarnation);
    }
}
