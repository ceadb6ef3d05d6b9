//! The leader's timers: heartbeats and check-quorum.

use crate::ids::NodeId;
use crate::limits::CONGESTED_TIMEOUT_COUNT_MAX;
use crate::message::{Body, Losses};
use crate::output::Role;
use crate::progress::ProgressState;
use crate::quorum::{VoteResult, vote_result_jointly};
use crate::raft::Raft;

impl Raft {
    pub(crate) fn tick_leader(&mut self) {
        self.heartbeat_elapsed += 1;
        self.election_elapsed += 1;
        if self.election_elapsed >= self.options.election_ticks {
            self.election_elapsed = 0;
            if self.options.check_quorum {
                self.check_quorum();
            }
            if self.role != Role::Leader {
                return;
            }
            self.on_transfer_timeout();
        }
        self.tick_streams();
        if self.heartbeat_elapsed >= self.options.heartbeat_ticks {
            self.heartbeat_elapsed = 0;
            self.broadcast_heartbeat();
        }
    }

    /// Reports that `peer` is alive, but that its heartbeats or responses are queued behind other data.
    /// A leader counts the peer as active. The peer's followers postpone their election, but only for a limited time,
    /// because the peer may have stopped leading.
    pub fn note_congestion(&mut self, peer: NodeId) {
        if self.role == Role::Leader {
            if let Some(at) = self.progress_index(peer) {
                self.progress[at].recently_active |= !self.progress[at].amnesiac;
            }
        } else if peer == self.leader
            && self.congested_ticks < CONGESTED_TIMEOUT_COUNT_MAX * self.options.election_ticks
        {
            self.congested_ticks += std::mem::take(&mut self.election_elapsed);
        }
    }

    fn check_quorum(&mut self) {
        let active = |id| Some(id == self.id || self.progress[self.progress_index(id)?].recently_active);
        let result = vote_result_jointly(&self.configuration.voters, &self.configuration.outgoing, active);
        if result != VoteResult::Won && !self.all_survivors(|it| it.id == self.id || it.recently_active) {
            self.become_follower(self.hard_state.term, NodeId::NONE);
        }
        for member in &mut self.progress {
            member.recently_active &= member.id == self.id;
        }
    }

    pub(crate) fn broadcast_heartbeat(&mut self) {
        assert!(self.role == Role::Leader, "only a leader sends heartbeats");
        let read_round = self.reads.pending_round();
        for at in 0..self.progress.len() {
            let member = &self.progress[at];
            let to = member.id;
            if to == self.id {
                continue;
            }
            let commit = self.log.commit.min(member.matched);
            let (rejoin, rejoin_of) = self.rejoin_of(member);
            self.progress[at].sent_commit = commit;
            self.send(to, Body::Heartbeat { commit, read_round, rejoin, rejoin_of });
        }
    }

    pub(crate) fn on_heartbeat_reply(&mut self, from: NodeId, read_round: u64, losses: Losses) {
        if self.role != Role::Leader {
            return;
        }
        let Some(at) = self.progress_index(from) else { return };
        let (member, base) = (&mut self.progress[at], self.log.base().index);
        let is_refilled = member.amnesiac && losses.amnesia && member.incarnation == losses.incarnation;
        if is_refilled && losses.last < base && base <= member.matched {
            // Heartbeats are batched, so the acknowledgment of a snapshot can overtake this response. Probe before
            // sending another snapshot. The member counts in no quorum, and its rejection would report a real loss.
            if member.state == ProgressState::Replicate {
                member.become_probe();
            }
        } else if !self.note_losses(at, &losses) {
            return;
        }
        let member = &mut self.progress[at];
        member.recently_active |= !member.amnesiac;
        member.paused = false;
        member.read_round = member.read_round.max(read_round);
        if member.matched < self.log.last() || member.state == ProgressState::Probe {
            self.send_append(at, true);
        }
        self.confirm_reads();
    }
}
