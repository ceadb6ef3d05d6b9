//! Handles completions of a hub.

use tidemill_core::io::{Completion, Io, IoError, Outcome};

use super::drive::{CLOSE, CONNECT, RECEIVE, SEND, split};
use super::link::{Handshake, Role, Sending, State};
use super::relay::KIND_RELAYED;
use super::{PeerFrame, PeerHub};
use crate::frame::CONTROL_KIND_FIRST;
use crate::gatekeeper::KIND_INTRODUCTION;
use crate::hello::{KIND_KEEP_ALIVE, KIND_WELCOME, Welcome};
use crate::limits::{CONGESTION_NS, CONTACT_NODE_FIRST};

/// The meaning of a received frame.
enum Event {
    /// No complete frame is left.
    Empty,
    /// The frame was delivered to the caller or needs no action.
    Handled,
    Welcomed(Welcome),
    /// The welcome of a cluster with the same name and another id.
    OtherCluster(Welcome),
    /// An introduction, whose body was copied.
    Introduction,
    /// A frame to or from a relay with this partition, whose body was copied.
    Relayed(u32),
    /// The frame violates the protocol.
    Broken,
}

impl PeerHub {
    /// Handles a completion that the hub owns, and passes each received frame to `deliver`.
    ///
    /// # Panics
    /// On completions of other tenants.
    pub fn on_completion(
        &mut self,
        io: &mut dyn Io,
        completion: Completion,
        deliver: &mut dyn FnMut(PeerFrame<'_>),
    ) {
        assert!(self.owns(completion.token), "a completion of another tenant");
        let (slot, serial, operation) = split(completion.token);
        let link = self.links[usize::from(slot)].as_mut().expect("a link lives as long as its operations");
        assert_eq!(link.serial, serial, "a completion of an earlier link");
        match operation {
            CONNECT => {
                link.is_connecting = false;
                match completion.result {
                    Ok(_) if link.state == State::Connecting => self.send_hello(slot),
                    Ok(_) => {}
                    Err(_) => self.fail(slot),
                }
            }
            SEND => self.on_sent(slot, completion.result),
            RECEIVE => {
                link.is_receiving = false;
                let count = match completion.result {
                    Ok(Outcome::Bytes(count)) => count,
                    _ => 0,
                };
                let buffer = completion.buffer.expect("a receive gives its buffer back");
                self.counters.bytes_received += count as u64;
                if link.session.is_some() {
                    self.on_encrypted(slot, buffer, count, deliver);
                } else {
                    link.reader.give_back(buffer, count);
                    self.on_received(slot, count, deliver);
                }
            }
            CLOSE => link.is_close_done = true,
            other => panic!("operation {other} is none of ours"),
        }
        self.schedule(slot);
        let _ = io;
    }

    fn on_sent(&mut self, slot: u16, result: Result<Outcome, IoError>) {
        let link = self.links[usize::from(slot)].as_mut().expect("a sending link");
        link.sending_bytes = 0;
        match std::mem::replace(&mut link.sending, Sending::Nothing) {
            Sending::Chunk(buffer) => self.pool.give(buffer),
            Sending::Control => link.control.filled = 0,
            Sending::Encrypted => link.session.as_mut().expect("it sealed this").is_sent(),
            Sending::Nothing => panic!("a send that was not begun"),
        }
        if result.is_err() {
            self.fail(slot);
        }
    }

    fn on_received(&mut self, slot: u16, count: usize, deliver: &mut dyn FnMut(PeerFrame<'_>)) {
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        if link.state == State::Closing {
            return;
        }
        if count == 0 {
            self.fail(slot);
            return;
        }
        link.has_received = true;
        self.deliver_frames(slot, deliver);
    }

    /// Handles all complete frames; `false` when the link was closed.
    pub(super) fn deliver_frames(&mut self, slot: u16, deliver: &mut dyn FnMut(PeerFrame<'_>)) -> bool {
        loop {
            match self.next_event(slot, deliver) {
                Event::Empty => {
                    self.detect_congestion(slot);
                    return true;
                }
                Event::Handled => {}
                Event::Welcomed(welcome) => {
                    if !self.on_welcome(slot, welcome) {
                        return false;
                    }
                }
                Event::OtherCluster(welcome) => {
                    self.on_other_cluster(slot, &welcome);
                    return false;
                }
                Event::Introduction => {
                    if !self.on_introduction(slot) {
                        return false;
                    }
                }
                Event::Relayed(partition) if self.on_relayed(partition, deliver) => {}
                Event::Broken | Event::Relayed(_) => {
                    self.counters.corrupted += 1;
                    self.fail(slot);
                    return false;
                }
            }
        }
    }

    fn detect_congestion(&mut self, slot: u16) {
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        let next_ns = self.now_ns + CONGESTION_NS;
        if link.reader.waiting_bytes() == 0 || !matches!(link.role, Role::Inbound { .. }) {
            link.congested_at_ns = None;
        } else if *link.congested_at_ns.get_or_insert(next_ns) <= self.now_ns {
            link.congested_at_ns = Some(next_ns);
            if !self.congested.contains(&link.answered_by) {
                self.congested.push(link.answered_by);
            }
        }
    }

    fn next_event(&mut self, slot: u16, deliver: &mut dyn FnMut(PeerFrame<'_>)) -> Event {
        let link = self.links[usize::from(slot)].as_mut().expect("a receiving link");
        let frame = match link.reader.next_frame() {
            Ok(Some(frame)) => frame,
            Ok(None) => return Event::Empty,
            Err(_) => return Event::Broken,
        };
        let header = frame.header;
        if header.receiver != self.settings.node && header.receiver != 0 {
            return Event::Broken;
        }
        if link.state == State::Greeting && link.handshake == Handshake::Done {
            // The first frame must be a welcome.
            return match Welcome::decode(&frame) {
                Some(welcome) if welcome.cluster_id == self.settings.cluster_id => Event::Welcomed(welcome),
                Some(welcome) => Event::OtherCluster(welcome),
                None => Event::Broken,
            };
        }
        if header.sender != link.answered_by {
            return Event::Broken;
        }
        match header.kind {
            KIND_KEEP_ALIVE if frame.body.is_empty() => Event::Handled,
            KIND_INTRODUCTION => {
                frame.body.clone_into(&mut self.received);
                Event::Introduction
            }
            _ if link.handshake != Handshake::Done => Event::Broken,
            KIND_RELAYED => {
                frame.body.clone_into(&mut self.received);
                Event::Relayed(header.partition)
            }
            KIND_WELCOME => Event::Broken,
            kind if kind >= CONTROL_KIND_FIRST => Event::Broken,
            kind => {
                self.counters.frames_received += 1;
                let (from, partition) = (header.sender, header.partition);
                deliver(PeerFrame { from, partition, kind, body: frame.body });
                Event::Handled
            }
        }
    }

    /// Records the id of another cluster with the same name, and closes the connection.
    fn on_other_cluster(&mut self, slot: u16, welcome: &Welcome) {
        let link = self.links[usize::from(slot)].as_ref().expect("a greeting link");
        if welcome.node != 0
            && link.session.as_ref().is_none_or(|session| session.check_name(welcome.node).is_ok())
        {
            self.settings.discovery.record(welcome.node, welcome.cluster_id);
        }
        self.counters.wrong_node += 1;
        self.fail(slot);
    }

    /// Handles the welcome. Returns whether the connection stays open.
    fn on_welcome(&mut self, slot: u16, welcome: Welcome) -> bool {
        let link = self.links[usize::from(slot)].as_mut().expect("a greeting link");
        let Role::Outbound { node, .. } = link.role else { unreachable!("only ours are welcomed") };
        let is_right = if node >= CONTACT_NODE_FIRST {
            welcome.node != 0 && welcome.node != self.settings.node
        } else {
            welcome.node == node
        };
        if !is_right {
            self.counters.wrong_node += 1;
            self.fail(slot);
            return false;
        }
        if let Some(Err(error)) = link.session.as_ref().map(|session| session.check_name(welcome.node)) {
            self.reject_peer(slot, &error);
            return false;
        }
        if !self.is_readable_for(welcome.node, welcome.level) {
            self.fail(slot);
            return false;
        }
        let link = self.links[usize::from(slot)].as_mut().expect("a greeting link");
        (link.answered_by, link.incarnation) = (welcome.node, welcome.incarnation);
        if self.gatekeeper.is_some() {
            link.handshake = Handshake::AfterWelcome(welcome);
            return true;
        }
        self.establish(slot, &welcome)
    }

    /// Opens an outbound link. Returns `false` if it was merged into another one.
    pub(super) fn establish(&mut self, slot: u16, welcome: &Welcome) -> bool {
        let now_ns = self.now_ns;
        let link = self.links[usize::from(slot)].as_mut().expect("a greeting link");
        link.state = State::Open;
        link.attempts = 0;
        (link.last_received_ns, link.last_sent_ns) = (now_ns, now_ns);
        self.counters.connected += 1;
        self.on_answering_process(slot, welcome);
        self.on_shard_known(slot, welcome.shard);
        self.links[usize::from(slot)].as_ref().is_some_and(|link| link.state == State::Open)
    }
}
