//! Connections with TLS: encryption between the frames and the socket.

use std::ops::Range;

use tidemill_core::ids::BrokerId;
use tidemill_core::io::{AlignedBuffer, WriteBuffer};

use super::link::{Link, Sending, State};
use super::queue::ChunkPool;
use super::{PeerFrame, PeerHub};
use crate::limits::CONTACT_NODE_FIRST;
use crate::tls::SessionError;

impl Link {
    /// The next encrypted bytes to send: remaining ones, then a control frame, then queued frames.
    pub(super) fn encrypt(&mut self, pool: &mut ChunkPool) -> Option<(WriteBuffer, Range<usize>)> {
        let session = self.session.as_mut().expect("a link with TLS");
        if !session.has_encrypted() && !session.is_handshaking() {
            if self.control.filled > 0 {
                session.write(&self.control.buffer[..self.control.filled]);
                self.control.filled = 0;
            } else if self.state == State::Open
                && let Some(chunk) = self.queue.pop()
            {
                session.write(&chunk.buffer[..chunk.filled]);
                pool.give(chunk.buffer);
            }
        }
        let (buffer, count) = session.next_encrypted()?;
        self.sending = Sending::Encrypted;
        Some((buffer, 0..count))
    }
}

impl PeerHub {
    /// Handles received encrypted bytes, and passes the frames in them to `deliver`.
    pub(super) fn on_encrypted(
        &mut self,
        slot: u16,
        buffer: AlignedBuffer,
        count: usize,
        deliver: &mut dyn FnMut(PeerFrame<'_>),
    ) {
        let mut bytes = &buffer[..count];
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        link.has_received |= count > 0;
        if count == 0 {
            self.fail(slot);
        }
        while !bytes.is_empty() && self.decrypt(slot, &mut bytes, deliver) {}
        let link = self.links[usize::from(slot)].as_mut().expect("it closes later");
        link.session.as_mut().expect("until it is closed").give_buffer_back(buffer);
    }

    /// Decrypts a part of `bytes`; `false` when the link was closed.
    fn decrypt(&mut self, slot: u16, bytes: &mut &[u8], deliver: &mut dyn FnMut(PeerFrame<'_>)) -> bool {
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        if link.state == State::Closing {
            return false;
        }
        let session = link.session.as_mut().expect("a link with TLS");
        if let Err(error) = session.decrypt_from(bytes) {
            self.reject_peer(slot, &error);
            return false;
        }
        loop {
            let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
            let session = link.session.as_mut().expect("a link with TLS");
            if link.reader.fill(|room| session.read(room)) == 0 {
                return true;
            }
            if !self.deliver_frames(slot, deliver) {
                return false;
            }
        }
    }

    /// Closes a link whose certificate was rejected. The attempts repeat, so only some of them are logged.
    pub(super) fn reject_peer(&mut self, slot: u16, error: &SessionError) {
        self.counters.untrusted += 1;
        let link = self.links[usize::from(slot)].as_ref().expect("a live link");
        let at = self.peers.iter().find(|peer| peer.node == link.node());
        let address = at.map(|peer| peer.addresses[peer.address_at % peer.addresses.len()]);
        // The number of a contact point is meaningless to users.
        let broker = Some(link.node()).filter(|node| *node < CONTACT_NODE_FIRST).and_then(BrokerId::of_node);
        if link.attempts == 0 || link.attempts.is_power_of_two() {
            tracing::warn!(
                broker = broker.map(BrokerId::get),
                ?address,
                "cannot establish a trusted connection to another broker: {error}"
            );
        }
        self.fail(slot);
    }
}
