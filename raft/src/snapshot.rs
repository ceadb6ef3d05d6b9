//! Chunked snapshot transfer to a replica that needs entries which the leader has compacted. The receiver responds with
//! the next offset that it expects and the sender resumes from there, so lost chunks are resent. A receiver that restarts
//! begins at offset 0. If a snapshot replaces corrupt entries, the receiver keeps the entries after it.
//!
//! A replica without a leader *borrows* a snapshot from any peer if none can repair its corrupt entries, because it may
//! be the only replica that can be elected. A snapshot contains only committed state, so any replica can send it. For
//! the same reason a leader can delegate the transfer to a follower (`delegation.rs`).

use tidemill_core::ids::Index;

use crate::configuration::Configuration;
use crate::entry::EntryId;
use crate::ids::NodeId;
use crate::message::{Body, SnapshotChunk};
use crate::output::{Role, SnapshotEvent};
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;

/// How often the sender retransmits from the last acknowledged byte, without progress, before it aborts.
const STALL_COUNT_MAX: u32 = 8;

/// The sender's state of a snapshot transfer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stream {
    pub(crate) last_included: EntryId,
    pub(crate) total: u64,
    pub(crate) sent: u64,
    pub(crate) arrived: u64,
    stalled_ticks: u32,
    stalls: u32,
    rewound: bool,
}

/// The receiver's state of a snapshot transfer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Incoming {
    last_included: EntryId,
    pub(crate) total: u64,
    pub(crate) received: u64,
    pub(crate) installing: bool,
    /// The ticks since the last chunk arrived. Counted only while the log has corrupt entries.
    quiet_ticks: u32,
}

impl Raft {
    pub(crate) fn is_installing(&self) -> bool {
        self.incoming.is_some_and(|incoming| incoming.installing)
    }

    /// Requests a snapshot for the member at `at`, unless the member is unresponsive.
    pub(crate) fn request_snapshot(&mut self, at: usize) {
        let member = &self.progress[at];
        if member.recently_active && !member.snapshot_requested && !self.delegate_snapshot(at) {
            let member = &mut self.progress[at];
            member.snapshot_requested = true;
            let to = member.id;
            self.output.snapshots.push(SnapshotEvent::Requested { to });
        }
    }

    /// Requests a snapshot for a leaderless peer that needs entries which this replica cannot provide.
    pub(crate) fn offer_snapshot_without_leader(&mut self, to: NodeId) {
        let Some(at) = self.progress_index(to).filter(|_| !self.has_recent_leader()) else { return };
        if !self.progress[at].snapshot_requested {
            self.progress[at].snapshot_requested = true;
            self.output.snapshots.push(SnapshotEvent::Requested { to });
        }
    }

    /// Starts sending `to` a snapshot of `total` bytes (at least one), which must be retained until the transfer
    /// finishes. Returns `false` if the snapshot is no longer needed.
    pub fn send_snapshot(&mut self, to: NodeId, last_included: EntryId, total: u64) -> bool {
        assert!(total >= 1 && last_included.index >= self.log.base().index, "empty or outdated snapshot");
        let Some(at) = self.progress_index(to) else { return false };
        if !self.progress[at].snapshot_requested || !self.accept_for_assignment(at, last_included.index) {
            return false;
        }
        let member = &mut self.progress[at];
        if self.role == Role::Leader && member.matched >= self.log.base().index {
            // A delayed acknowledgment arrived while the driver prepared the snapshot.
            member.snapshot_requested = false;
            return false;
        }
        member.become_snapshot(last_included.index);
        member.stream = Some(Stream {
            last_included,
            total,
            sent: 0,
            arrived: 0,
            stalled_ticks: 0,
            stalls: 0,
            rewound: false,
        });
        self.send_chunks(at);
        true
    }

    /// Reports that the snapshot for `to` cannot be sent.
    pub fn snapshot_unavailable(&mut self, to: NodeId) {
        if let Some(at) = self.progress_index(to) {
            self.abort_snapshot(at);
        }
    }

    pub(crate) fn abort_snapshot(&mut self, at: usize) {
        let member = &mut self.progress[at];
        if let Some(assignment) = &mut member.assignment {
            assignment.has_failed = true;
        }
        if member.state == ProgressState::Snapshot {
            member.pending_snapshot = Index::ZERO;
            member.become_probe();
            // Pause until the member responds, or it would be offered another snapshot immediately.
            member.paused = true;
            let to = member.id;
            self.output.snapshots.push(SnapshotEvent::Finished { to });
        }
        self.progress[at].snapshot_requested = false;
    }

    fn send_chunks(&mut self, at: usize) {
        let (chunk_bytes, count) = (self.options.snapshot_chunk_bytes, self.options.snapshot_chunk_count_max);
        let (to, sender_is_not_leader) = (self.progress[at].id, self.role != Role::Leader);
        let delegated = self.progress[at].assignment.is_some();
        while let Some(stream) = self.progress[at].stream.as_mut()
            && stream.sent < stream.total
            && stream.sent - stream.arrived < chunk_bytes.saturating_mul(count)
        {
            let length = chunk_bytes.min(stream.total - stream.sent);
            let (last_included, total, offset) = (stream.last_included, stream.total, stream.sent);
            stream.sent += length;
            self.send(
                to,
                Body::Snapshot(SnapshotChunk {
                    last_included,
                    offset,
                    length,
                    total,
                    sender_is_not_leader,
                    delegated,
                }),
            );
        }
    }

    pub(crate) fn on_snapshot_reply(
        &mut self,
        from: NodeId,
        index: Index,
        offset: u64,
        rejected: bool,
        sender_is_not_leader: bool,
    ) {
        let Some(at) =
            self.progress_index(from).filter(|_| sender_is_not_leader != (self.role == Role::Leader))
        else {
            return;
        };
        if rejected {
            self.fail_delegation(at);
        }
        let member = &mut self.progress[at];
        member.recently_active |= !sender_is_not_leader && (!member.amnesiac || member.learner);
        let Some(stream) = member.stream.as_mut().filter(|stream| stream.last_included.index == index) else {
            return;
        };
        // A borrowed snapshot is finished once all of it has arrived; no append response follows.
        if rejected || (sender_is_not_leader && member.assignment.is_none() && offset == stream.total) {
            self.abort_snapshot(at);
            return;
        }
        if offset > stream.total {
            return;
        }
        if offset > stream.arrived {
            // This may be more than was sent since the last rewind, or part of it may have arrived before a restart.
            (stream.arrived, stream.rewound) = (offset, false);
            stream.sent = stream.sent.max(offset);
            (stream.stalled_ticks, stream.stalls) = (0, 0);
        } else if offset < stream.arrived || !stream.rewound {
            // A chunk was lost, or the receiver has restarted.
            (stream.arrived, stream.sent, stream.rewound) = (offset, offset, true);
        }
        self.send_chunks(at);
    }

    pub(crate) fn tick_streams(&mut self) {
        self.tick_delegations();
        for at in 0..self.progress.len() {
            let Some(stream) = self.progress[at].stream.as_mut() else { continue };
            stream.stalled_ticks += 1;
            if stream.stalled_ticks < self.options.election_ticks {
                continue;
            }
            stream.stalled_ticks = 0;
            stream.stalls += 1;
            if stream.stalls > STALL_COUNT_MAX {
                self.abort_snapshot(at);
            } else if stream.arrived == stream.total {
                // The last response was lost, or the member is still installing. Resend the last chunk to find out.
                stream.sent = stream.total - stream.total.min(self.options.snapshot_chunk_bytes);
                stream.arrived = stream.sent;
                self.send_chunks(at);
            } else {
                stream.sent = stream.arrived;
                self.send_chunks(at);
            }
        }
    }

    pub(crate) fn drop_streams(&mut self) {
        for member in &self.progress {
            if member.stream.is_some() {
                self.output.snapshots.push(SnapshotEvent::Finished { to: member.id });
            }
        }
    }

    pub(crate) fn on_snapshot(&mut self, from: NodeId, chunk: &SnapshotChunk) {
        assert!(
            chunk.sender_is_not_leader || self.role == Role::Follower,
            "only a follower handles a leader's messages"
        );
        let (last_included, sender_is_not_leader) = (chunk.last_included, chunk.sender_is_not_leader);
        let is_valid = chunk.length >= 1
            && chunk.total >= 1
            && chunk.offset.checked_add(chunk.length).is_some_and(|end| end <= chunk.total);
        // A borrowed snapshot is only needed without a leader, a delegated one only with it, and a candidate needs none.
        let is_borrowed = sender_is_not_leader && !chunk.delegated;
        let is_late =
            sender_is_not_leader && (self.has_recent_leader() == is_borrowed || self.role != Role::Follower);
        if !is_valid || is_late {
            return;
        }
        if let Some(known) = self.incoming.filter(|known| known.installing) {
            if known.last_included == last_included {
                // The snapshot is complete and being installed. Responding keeps the sender waiting.
                self.reply_to_chunk(from, chunk, known.total, false);
            }
            return;
        }
        let is_entry_here = self.log.term(last_included.index) == Some(last_included.term)
            && !self.is_corrupt_at(last_included.index)
            && self.log.chain(last_included.index).is_none_or(|chain| chain == last_included.chain);
        if last_included.index > self.log.commit && is_entry_here {
            self.commit_to(last_included.index);
        }
        if !self.lacks_entries_up_to(last_included.index) {
            if is_borrowed {
                return self.reply_to_chunk(from, chunk, chunk.total, false);
            }
            let leader = self.leader;
            let EntryId { index, term, chain } = last_included;
            match self.is_same(index, term, Some(chain)) {
                Some(true) => {
                    let body = Body::AppendReply(self.acknowledgement(index));
                    self.reply(leader, self.hard_state.term, body, index);
                }
                Some(false) => self.on_divergence(leader, index),
                None => self.report_commit(leader),
            }
            return;
        }
        if is_borrowed && self.live_incoming_snapshot().is_some_and(|other| other != last_included) {
            return self.reply_to_chunk(from, chunk, 0, true);
        }
        let known =
            self.incoming.filter(|known| known.last_included == last_included && known.total == chunk.total);
        let mut incoming = known.unwrap_or(Incoming {
            last_included,
            total: chunk.total,
            received: 0,
            installing: false,
            quiet_ticks: 0,
        });
        if chunk.offset == incoming.received {
            incoming.received += chunk.length;
            incoming.quiet_ticks = 0;
            let (offset, length) = (chunk.offset, chunk.length);
            self.output.snapshots.push(SnapshotEvent::Write { index: last_included.index, offset, length });
        }
        if incoming.received == incoming.total {
            incoming.installing = true;
            self.output.snapshots.push(SnapshotEvent::Install { last_included });
        }
        self.incoming = Some(incoming);
        if self.is_installing()
            && incoming.total <= self.options.snapshot_chunk_bytes
            && !sender_is_not_leader
        {
            return; // With a single chunk, the acknowledgment after the installation is enough.
        }
        self.reply_to_chunk(from, chunk, incoming.received, false);
    }

    fn reply_to_chunk(&mut self, to: NodeId, chunk: &SnapshotChunk, offset: u64, rejected: bool) {
        let (index, sender_is_not_leader) = (chunk.last_included.index, chunk.sender_is_not_leader);
        self.send(to, Body::SnapshotReply { index, offset, rejected, sender_is_not_leader });
    }

    /// The last entry of the snapshot that is arriving, unless its sender seems to be gone.
    pub(crate) fn live_incoming_snapshot(&self) -> Option<EntryId> {
        let incoming = self.incoming.filter(|known| known.quiet_ticks < self.options.election_ticks)?;
        Some(incoming.last_included)
    }

    pub(crate) fn tick_incoming(&mut self) {
        if let Some(incoming) = &mut self.incoming {
            incoming.quiet_ticks = incoming.quiet_ticks.saturating_add(1);
        }
    }

    /// Reports that the snapshot is durable and applied, with `configuration` as of its last entry. The journal must
    /// keep its later entries if [`Raft::continues_after`] returned `true`, and must be empty otherwise.
    pub fn snapshot_installed(&mut self, last_included: EntryId, configuration: &Configuration) {
        let installing = self.incoming.take().filter(|incoming| incoming.installing);
        assert!(
            installing.is_some_and(|incoming| incoming.last_included == last_included),
            "this snapshot is not being installed"
        );
        assert!(
            self.lacks_entries_up_to(last_included.index),
            "entries must not be committed or repaired during an installation"
        );
        if self.continues_after(last_included) {
            self.log.cover(last_included);
            self.drop_corrupt_ranges_up_to(last_included.index);
        } else {
            self.log.restart(last_included);
            self.replies.drop_after(last_included.index);
            self.drop_corrupt_ranges_after(Index::ZERO);
        }
        let commit = self.log.commit;
        self.output.commit = Some(commit);
        self.replace_configuration(configuration);
        self.resolve_suspect_tail();
        self.maybe_end_amnesia();
        if self.leader.is_some() {
            let body = Body::AppendReply(self.acknowledgement(commit));
            self.reply(self.leader, self.hard_state.term, body, commit);
        }
        self.finish_input();
    }

    /// Reports that the incoming snapshot could not be written, verified or loaded. The sender aborts the transfer.
    pub fn snapshot_refused(&mut self) {
        let Some(incoming) = self.incoming.take() else { return };
        if self.leader.is_some() {
            let body = Body::SnapshotReply {
                index: incoming.last_included.index,
                offset: 0,
                rejected: true,
                sender_is_not_leader: false,
            };
            self.send(self.leader, body);
        }
    }
}

impl Progress {
    /// The number of bytes of the current snapshot transfer that the member has received.
    pub fn snapshot_bytes_received(&self) -> u64 {
        self.stream.map(|stream| stream.arrived).or(self.delegation.map(|it| it.received)).unwrap_or(0)
    }
}
