//! Starts the next operation of a link: connect, send, receive or close.

use std::sync::Arc;

use tidemill_core::io::{Io, Operation, Token};
use tidemill_core::level::Level;

use super::PeerHub;
use super::link::{Handshake, Link, Role, Sending, State};
use crate::gatekeeper::HELLO_INTRODUCES;
use crate::hello::Hello;
use crate::hub::peers::receiver;
use crate::limits::BACK_OFF_NS_MIN;

/// Kinds of operations in a token.
pub(super) const CONNECT: u64 = 1;
pub(super) const SEND: u64 = 2;
pub(super) const RECEIVE: u64 = 3;
pub(super) const CLOSE: u64 = 4;

/// `operation | slot << 4 | serial << 20`
pub(super) fn token(tenant: u8, slot: u16, serial: u32, operation: u64) -> Token {
    Token::new(tenant, operation | u64::from(slot) << 4 | u64::from(serial) << 20)
}

/// Slot, serial number and operation of a token.
pub(super) fn split(token: Token) -> (u16, u32, u64) {
    let local = token.local();
    ((local >> 4) as u16, (local >> 20) as u32, local & 15)
}

impl PeerHub {
    /// Starts queued operations, and handles timeouts at `now_ns`. Call this once per turn and after completions.
    pub fn submit(&mut self, io: &mut dyn Io, now_ns: u64) {
        self.advance_time(now_ns);
        // Links that find no capacity in `io` are scheduled again for the next turn.
        let mut dirty = std::mem::replace(&mut self.dirty, std::mem::take(&mut self.reused_list));
        for slot in dirty.drain(..) {
            let Some(link) = self.links[usize::from(slot)].as_mut() else { continue };
            link.is_dirty = false;
            self.drive(slot, io);
        }
        self.reused_list = dirty;
    }

    fn drive(&mut self, slot: u16, io: &mut dyn Io) {
        let now_ns = self.now_ns;
        let Some(link) = self.links[usize::from(slot)].as_mut() else { return };
        let has_room = match link.state {
            State::Waiting if link.is_removed => {
                self.links[usize::from(slot)] = None;
                return;
            }
            State::Waiting if now_ns >= link.until_ns => self.connect(slot, io),
            State::Waiting | State::Connecting => true,
            State::Greeting | State::Open => self.start_transfers(slot, io),
            State::Closing => self.finish_close(slot, io),
        };
        if !has_room {
            self.schedule(slot);
        }
        if let Some(link) = &self.links[usize::from(slot)] {
            self.deadline_ns = self.deadline_ns.min(self.link_deadline_ns(link));
        }
    }

    /// Starts to connect. Like the functions below, it returns `false` when `io` has no capacity.
    fn connect(&mut self, slot: u16, io: &mut dyn Io) -> bool {
        let (tenant, connect_ns_max) = (self.settings.tenant, self.settings.connect_ns_max);
        let until_ns = self.now_ns + connect_ns_max;
        let node = self.links[usize::from(slot)].as_ref().expect("a waiting link").node();
        let Some(peer) = self.peer_mut(node) else { return true };
        let address = peer.addresses[peer.address_at % peer.addresses.len()];
        let socket = io.socket(address);
        let link = self.links[usize::from(slot)].as_mut().expect("a waiting link");
        let Ok(socket) = socket else {
            self.fail(slot);
            return true;
        };
        let operation = Operation::Connect { socket: socket.clone() };
        if io.submit(token(tenant, slot, link.serial, CONNECT), operation).is_err() {
            return false;
        }
        link.socket = Some(socket);
        link.session = self.tls.as_ref().map(|tls| Box::new(tls.connect()));
        link.is_connecting = true;
        link.state = State::Connecting;
        link.until_ns = until_ns;
        true
    }

    /// Sends the hello on a new outbound connection.
    pub(super) fn send_hello(&mut self, slot: u16) {
        let link = self.links[usize::from(slot)].as_mut().expect("a connecting link");
        let Role::Outbound { node, partition, .. } = link.role else { unreachable!("only ours connect") };
        let hello = Hello {
            cluster_id: self.settings.cluster_id,
            node: self.settings.node,
            receiver: receiver(node),
            partition,
            incarnation: self.incarnation,
            shard: self.settings.shard,
            level: u16::from(Level::LATEST.number()),
            link: u32::from(slot) | if self.gatekeeper.is_some() { HELLO_INTRODUCES } else { 0 },
            name_id: self.settings.discovery.name_id(),
        };
        link.control.put(&hello.encode());
        link.state = State::Greeting;
        self.schedule(slot);
    }

    fn start_transfers(&mut self, slot: u16, io: &mut dyn Io) -> bool {
        let (tenant, now_ns) = (self.settings.tenant, self.now_ns);
        let link = self.links[usize::from(slot)].as_mut().expect("a live link");
        let socket = link.socket.clone().expect("a live link has a socket");
        if !link.is_receiving {
            let (buffer, range) = link.take_receive_buffer();
            let operation = Operation::Receive { socket: socket.clone(), buffer, range };
            match io.submit(token(tenant, slot, link.serial, RECEIVE), operation) {
                Ok(()) => link.is_receiving = true,
                Err(Operation::Receive { buffer, .. }) => {
                    link.return_receive_buffer(buffer);
                    return false;
                }
                Err(other) => unreachable!("{} came back for a receive", other.name()),
            }
        }
        if link.is_sending() {
            return true;
        }
        let (buffer, range) = if link.session.is_some() {
            let Some(sealed) = link.encrypt(&mut self.pool) else { return true };
            sealed
        } else if link.control.filled > 0 {
            link.sending = Sending::Control;
            (Arc::clone(&link.control.buffer), 0..link.control.filled)
        } else if link.state == State::Open
            && let Some(chunk) = link.queue.pop()
        {
            link.sending = Sending::Chunk(Arc::clone(&chunk.buffer));
            (chunk.buffer, 0..chunk.filled)
        } else {
            return true;
        };
        link.sending_bytes = range.len();
        link.last_sent_ns = now_ns;
        self.counters.sends += 1;
        let operation = Operation::Send { socket, buffer, range };
        if io.submit(token(tenant, slot, link.serial, SEND), operation).is_ok() {
            return true;
        }
        self.counters.sends -= 1;
        Self::put_back(link);
        false
    }

    /// Puts a chunk back to the front of the queue after `io` had no capacity for it.
    fn put_back(link: &mut Link) {
        let filled = std::mem::take(&mut link.sending_bytes);
        if let Sending::Chunk(buffer) = std::mem::replace(&mut link.sending, Sending::Nothing) {
            link.queue.put_back(buffer, filled);
        }
    }

    /// Closes the socket. When all operations are complete, the link is removed or waits to reconnect.
    fn finish_close(&mut self, slot: u16, io: &mut dyn Io) -> bool {
        let tenant = self.settings.tenant;
        let link = self.links[usize::from(slot)].as_mut().expect("a closing link");
        if let Some(socket) = &link.socket
            && !link.is_close_submitted
        {
            let operation = Operation::Close { socket: socket.clone() };
            if io.submit(token(tenant, slot, link.serial, CLOSE), operation).is_err() {
                return false;
            }
            link.is_close_submitted = true;
        }
        if link.is_busy() {
            return true;
        }
        self.counters.dropped_bytes += link.queue.clear(&mut self.pool) as u64;
        self.peers.iter_mut().filter(|peer| link.is_to(peer.node)).for_each(|peer| peer.send_failures += 1);
        (link.socket, link.session) = (None, None);
        (link.is_close_submitted, link.is_close_done) = (false, false);
        link.control.filled = 0;
        link.reader.clear();
        if link.is_removed || matches!(link.role, Role::Inbound { .. }) {
            self.links[usize::from(slot)] = None;
        } else {
            link.state = State::Waiting;
        }
        true
    }

    /// Closes a link. Its queue is dropped when all operations are complete.
    pub(super) fn close(&mut self, slot: u16) {
        let Some(link) = &mut self.links[usize::from(slot)] else { return };
        let was_open = std::mem::replace(&mut link.state, State::Closing) == State::Open;
        let was_admitted = std::mem::replace(&mut link.handshake, Handshake::Done) == Handshake::Done;
        let (role, is_removed) = (link.role, link.is_removed);
        link.lease = None;
        self.schedule(slot);
        match role {
            _ if !was_open || !was_admitted => {}
            Role::Inbound { node, shard, .. } => self.on_inbound_end(node, shard),
            Role::Outbound { node, .. } if !is_removed => self.on_relay_failure(node),
            Role::Outbound { .. } => {}
        }
    }

    /// Handles the failure of a link: closes it, and schedules a reconnect of an outbound link with exponential
    /// back-off.
    pub(super) fn fail(&mut self, slot: u16) {
        let Some(link) = self.links[usize::from(slot)].as_mut() else { return };
        match link.state {
            State::Closing => return,
            _ if matches!(link.role, Role::Inbound { .. }) => self.counters.ended += 1,
            State::Open => self.counters.lost += 1,
            _ => self.counters.connect_failures += 1,
        }
        let doubled = BACK_OFF_NS_MIN.saturating_mul(1 << link.attempts.min(20));
        let most_ns = doubled.min(self.settings.back_off_ns_max);
        link.attempts = link.attempts.saturating_add(1);
        // Random jitter between half and all of the delay prevents simultaneous reconnects.
        let wait_ns = most_ns / 2 + self.random.below(most_ns / 2 + 1);
        link.until_ns = self.now_ns + wait_ns;
        let node = link.node();
        self.close(slot);
        if let Some(peer) = self.peer_mut(node) {
            peer.address_at = peer.address_at.wrapping_add(1);
        }
    }
}
