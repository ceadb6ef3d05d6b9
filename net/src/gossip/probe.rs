//! Failure detection. Each interval one member is pinged, and each round all members, in random order.

use super::machine::{Gossip, INDIRECT_COUNT, PROBE_INTERVAL_MS, PROBE_TIMEOUT_MS, shuffle};
use super::member::{Member, MemberState};
use super::message::{Body, Destination, Update};

/// A ping that was not yet answered.
#[derive(Debug)]
pub(super) struct Probe {
    target: u32,
    sequence: u32,
    sent_ms: u64,
    is_indirect: bool,
}

impl Probe {
    pub(super) fn deadline_ms(&self) -> u64 {
        let wait_ms = if self.is_indirect { PROBE_INTERVAL_MS } else { PROBE_TIMEOUT_MS };
        self.sent_ms + wait_ms
    }
}

impl Gossip {
    pub(super) fn drive_probe(&mut self) {
        if let Some(probe) = &mut self.probe {
            if self.now_ms < probe.deadline_ms() {
                return;
            }
            let (target, sequence) = (probe.target, probe.sequence);
            if !probe.is_indirect {
                probe.is_indirect = true;
                return self.request_pings(target, sequence);
            }
            self.probe = None;
            self.suspect(target);
        }
        if self.now_ms >= self.next_probe_ms {
            // After a long sleep of the driver, missed probes are not repeated.
            self.next_probe_ms = self.now_ms + PROBE_INTERVAL_MS;
            self.start_probe();
        }
    }

    fn start_probe(&mut self) {
        let Some(target) = self.next_target() else { return };
        self.sequence = self.sequence.wrapping_add(1);
        let (sequence, asked_by) = (self.sequence, self.node());
        self.probe = Some(Probe { target, sequence, sent_ms: self.now_ms, is_indirect: false });
        self.send(Destination::Node(target), Body::Ping { sequence, asked_by });
    }

    fn next_target(&mut self) -> Option<u32> {
        let reachable =
            |node: &u32| self.members.get(node).is_some_and(|entry| entry.member.state.is_reachable());
        while let Some(node) = self.round.pop() {
            if reachable(&node) {
                return Some(node);
            }
        }
        self.round = self.others(|member| member.state.is_reachable());
        shuffle(&mut self.random, &mut self.round);
        self.round.pop()
    }

    fn request_pings(&mut self, target: u32, sequence: u32) {
        let mut others = self.others(|member| member.state == MemberState::Alive && member.node != target);
        shuffle(&mut self.random, &mut others);
        for other in others.into_iter().take(INDIRECT_COUNT) {
            self.send(Destination::Node(other), Body::PingRequest { target, sequence });
        }
    }

    fn suspect(&mut self, target: u32) {
        let Some(entry) = self.members.get(&target) else { return };
        let suspect = Member { state: MemberState::Suspect, ..entry.member.clone() };
        self.merge(Update::Member(suspect));
    }

    /// The member is alive, but the connection to it is congested. A late acknowledgment is no reason to suspect it.
    pub fn note_congestion(&mut self, node: u32) {
        self.probe.take_if(|probe| probe.target == node);
    }

    pub(super) fn on_ack(&mut self, sequence: u32, asked_by: u32, about: u32) {
        if asked_by != self.node() {
            // Another member has requested this ping.
            if self.members.contains_key(&asked_by) {
                self.send(Destination::Node(asked_by), Body::Ack { sequence, asked_by, about });
            }
            return;
        }
        let awaited = |probe: &Probe| probe.sequence == sequence && probe.target == about;
        if self.probe.as_ref().is_some_and(awaited) {
            self.probe = None;
        }
    }
}
