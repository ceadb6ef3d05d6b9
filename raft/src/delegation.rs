//! Delegated snapshots: a leader asks a follower in the receiver's zone, the *source*, to send the snapshot.
//!
//! ```text
//! leader ─ DelegateSnapshot, with each heartbeat ─▶ source ─ chunks ─▶ receiver ─ acknowledgment ─▶ leader
//!        ◀─ DelegateReply: progress or failure ───┘
//! ```
//!
//! The source's newest snapshot is suitable if the leader's log continues it, and if the source has acknowledged its
//! last entry to this leader. The leader tries each source once and then sends its own snapshot. If the source is still
//! receiving a snapshot itself, the leader waits for it, so that one copy crosses to a zone that is being refilled.
//!
//! Requests and chunks carry the leader's term, so a transfer never outlasts that term or crosses generations.

use tidemill_core::ids::Index;

use crate::ids::NodeId;
use crate::message::Body;
use crate::output::{Role, SnapshotEvent};
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;

/// The leader and the source give up after this many election timeouts without a message from each other.
const SILENT_TIMEOUT_COUNT: u32 = 8;

/// The leader's state of a delegated snapshot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delegation {
    source: NodeId,
    /// The number of bytes that the receiver has received.
    pub(crate) received: u64,
    silent_ticks: u32,
}

/// The source's state of a delegated snapshot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Assignment {
    /// The snapshot must end at an entry in `first..=last`.
    first: Index,
    last: Index,
    pub(crate) has_failed: bool,
    silent_ticks: u32,
}

impl Progress {
    /// Whether the leader has asked another follower to send it a snapshot. The leader must keep its log meanwhile.
    pub fn has_delegated_snapshot(&self) -> bool {
        self.delegation.is_some()
    }

    /// Whether this replica is sending it a snapshot, or is about to.
    pub fn is_sent_snapshot(&self) -> bool {
        self.snapshot_requested || self.stream.is_some()
    }
}

impl Raft {
    /// Sets the zones of the nodes; equal numbers mean the same zone. All of them must know the messages of this module.
    pub fn set_zones(&mut self, zones: &[(NodeId, u32)]) {
        zones.clone_into(&mut self.zones);
    }

    fn zone_of(&self, id: NodeId) -> Option<u32> {
        self.zones.iter().find(|(node, _)| *node == id).map(|(_, zone)| *zone)
    }

    /// Chooses a source for the member at `at`, unless it has one. Returns `false` if the leader has to send the snapshot.
    pub(crate) fn delegate_snapshot(&mut self, at: usize) -> bool {
        let receiver = &self.progress[at];
        if receiver.delegation.is_some() {
            return true;
        }
        let zone = self.zone_of(receiver.id);
        if zone.is_none() || zone == self.zone_of(self.id) {
            return false;
        }
        let candidates = self.progress.iter().filter(|source| {
            source.id != receiver.id
                && self.zone_of(source.id) == zone
                && !receiver.failed_sources.contains(source.id)
                && (source.is_sent_snapshot() || self.can_be_source(source))
        });
        let source = candidates.max_by_key(|source| source.matched).map(|source| source.id);
        self.progress[at].delegation =
            source.map(|source| Delegation { source, received: 0, silent_ticks: 0 });
        source.is_some()
    }

    fn can_be_source(&self, member: &Progress) -> bool {
        member.state != ProgressState::Snapshot && member.matched >= self.log.base().index
    }

    pub(crate) fn tick_delegations(&mut self) {
        let ticks_max = self.options.election_ticks.saturating_mul(SILENT_TIMEOUT_COUNT);
        for at in 0..self.progress.len() {
            if let Some(assignment) = &mut self.progress[at].assignment {
                assignment.silent_ticks += 1;
                if assignment.silent_ticks > ticks_max {
                    self.end_assignment(at);
                }
            }
            let Some(mut delegation) = self.progress[at].delegation else { continue };
            match self.progress_index(delegation.source).map(|source| &self.progress[source]) {
                Some(source) if source.is_sent_snapshot() => delegation.silent_ticks = 0,
                Some(source) if self.can_be_source(source) && delegation.silent_ticks < ticks_max => {
                    delegation.silent_ticks += 1;
                    if self.heartbeat_elapsed >= self.options.heartbeat_ticks {
                        let (to, first, last) = (self.progress[at].id, self.log.base().index, source.matched);
                        self.send(delegation.source, Body::DelegateSnapshot { to, first, last });
                    }
                }
                _ => {
                    self.fail_delegation(at);
                    continue;
                }
            }
            self.progress[at].delegation = Some(delegation);
        }
    }

    /// Cancels the delegation. The next response of the receiver starts another attempt.
    pub(crate) fn fail_delegation(&mut self, at: usize) {
        let receiver = &mut self.progress[at];
        let Some(Delegation { source, .. }) = receiver.delegation.take() else { return };
        // If the set is full, the source is tried again.
        let _ = receiver.failed_sources.insert(source);
        let to = receiver.id;
        self.send(source, Body::DelegateSnapshot { to, first: Index::ZERO, last: Index::ZERO });
    }

    pub(crate) fn on_delegate_reply(&mut self, from: NodeId, to: NodeId, received: u64, failed: bool) {
        let Some(at) = self.progress_index(to) else { return };
        let Some(delegation) = self.progress[at].delegation.as_mut().filter(|it| it.source == from) else {
            return;
        };
        (delegation.received, delegation.silent_ticks) = (received, 0);
        if failed {
            self.fail_delegation(at);
        }
    }

    pub(crate) fn on_delegate_snapshot(&mut self, leader: NodeId, to: NodeId, first: Index, last: Index) {
        assert!(self.role == Role::Follower, "only a follower handles a leader's messages");
        // The entry that adds the receiver may not be applied here yet. The leader repeats its request.
        let Some(at) = self.progress_index(to).filter(|_| to != self.id) else { return };
        if last == Index::ZERO {
            return self.end_assignment(at);
        }
        let receiver = &mut self.progress[at];
        let failed = receiver.assignment.is_some_and(|assignment| assignment.has_failed);
        receiver.assignment = Some(Assignment { first, last, has_failed: failed, silent_ticks: 0 });
        if failed || receiver.stream.is_some() {
            let received = receiver.snapshot_bytes_received();
            self.send(leader, Body::DelegateReply { to, received, failed });
        } else if !std::mem::replace(&mut receiver.snapshot_requested, true) {
            self.output.snapshots.push(SnapshotEvent::Requested { to });
        }
    }

    /// Whether a snapshot that ends at `index` may be sent to the member at `at`.
    pub(crate) fn accept_for_assignment(&mut self, at: usize, index: Index) -> bool {
        let receiver = &mut self.progress[at];
        let Some(assignment) = &mut receiver.assignment else { return true };
        // A snapshot that is too new is offered again after the next request.
        assignment.has_failed |= index < assignment.first;
        receiver.snapshot_requested = (assignment.first..=assignment.last).contains(&index);
        receiver.snapshot_requested
    }

    fn end_assignment(&mut self, at: usize) {
        if self.progress[at].assignment.take().is_some() {
            self.abort_snapshot(at);
        }
    }
}
