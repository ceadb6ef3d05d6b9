//! Leadership transfer: to balance leaders, before a restart, and when the leader's disk is slow, full or has failed.

use tidemill_core::ids::Index;

use crate::election::Campaign;
use crate::ids::NodeId;
use crate::message::Body;
use crate::options::ReadMode;
use crate::output::Role;
use crate::progress::{Progress, ProgressState};
use crate::raft::{Health, Raft};

impl Raft {
    /// Whether a leadership transfer is in progress, during which proposals are refused.
    pub fn is_transferring(&self) -> bool {
        self.transferee.is_some()
    }

    /// On the leader, transfers leadership to `to`. On a follower, `to` must be this replica, which then asks the
    /// leader for a transfer, unless its disk is full and another voter's is not.
    pub fn transfer_leadership(&mut self, to: NodeId) {
        if self.role == Role::Leader {
            self.on_transfer(to);
        } else if self.leader.is_some() && to == self.id && !self.defers_for_full_disk() {
            self.send(self.leader, Body::TransferLeader);
        }
        self.finish_input();
    }

    /// Transfers leadership to the responsive voter with the longest log, for example before a shutdown. Returns
    /// `false` if this replica is not the leader, a transfer is already in progress, or there is no such voter.
    pub fn hand_over(&mut self) -> bool {
        if self.transferee.is_some() {
            return false;
        }
        let Some(transfer_candidate) = self.transfer_candidate() else { return false };
        self.on_transfer(transfer_candidate);
        self.finish_input();
        true
    }

    pub(crate) fn on_transfer(&mut self, to: NodeId) {
        if self.role != Role::Leader || to == self.id || self.transferee == to {
            return;
        }
        let Some(at) = self.progress_index(to) else { return };
        if self.progress[at].learner {
            return;
        }
        self.election_elapsed = 0;
        self.transferee = to;
        self.transfer_awaits_commit = self.options.commit_before_transfer;
        if self.progress[at].matched == self.log.last() {
            self.maybe_finish_transfer();
        } else {
            self.send_append(at, true);
        }
    }

    /// Tells the transferee to start an election, if it has the whole log and the leader waits for no commit.
    pub(crate) fn maybe_finish_transfer(&mut self) {
        self.transfer_awaits_commit &= self.log.commit < self.log.last();
        if !self.transfer_awaits_commit && self.is_transferee_up_to_date() {
            self.send(self.transferee, Body::TimeoutNow);
        }
    }

    /// Abandons the transfer. If only the commit is missing, it proceeds without it and gets another timeout.
    pub(crate) fn on_transfer_timeout(&mut self) {
        if std::mem::take(&mut self.transfer_awaits_commit) && self.is_transferee_up_to_date() {
            self.maybe_finish_transfer();
        } else {
            self.transferee = NodeId::NONE;
        }
    }

    fn is_transferee_up_to_date(&self) -> bool {
        self.is_transferring()
            && self
                .progress_index(self.transferee)
                .is_some_and(|at| self.progress[at].matched == self.log.last())
    }

    pub(crate) fn on_timeout_now(&mut self) {
        if self.role == Role::Follower {
            self.try_campaign(Campaign::Transfer);
        }
    }

    /// Forgets the leader, so that this replica can vote for another one immediately. For drivers that know that the
    /// leader's node is down.
    pub fn forget_leader(&mut self) {
        // Reads may rely on the leader's lease.
        if self.role == Role::Follower && self.options.read_mode != ReadMode::Lease {
            self.leader = NodeId::NONE;
        }
        self.finish_input();
    }

    /// Transfers leadership to a follower that has responded recently, has disk space, and has all entries up to
    /// `index`. For a leader with a slow or full disk, whose followers may have the same problem.
    pub fn transfer_to_follower_with(&mut self, index: Index) -> bool {
        let transfer_candidate = self
            .transfer_candidate()
            .and_then(|transfer_candidate| self.progress_index(transfer_candidate))
            .map(|at| &self.progress[at]);
        transfer_candidate.is_some_and(|transfer_candidate| {
            transfer_candidate.recently_active
                && transfer_candidate.matched >= index
                && !self.full_disks.contains(transfer_candidate.id)
        }) && self.hand_over()
    }

    /// Reports whether the disk is slow. A replica with a slow disk campaigns only if no other replica is elected. A
    /// leader does not step down; see [`Raft::transfer_to_follower_with`].
    pub fn disk_slow(&mut self, slow: bool) {
        if self.health.is_silent() {
            return;
        }
        self.health = if slow { Health::Slow } else { Health::Good };
    }

    /// Sets the members whose disks are full. They are the last choice in elections and transfers. This is a
    /// preference only, so the information may be stale.
    pub fn set_full_disks(&mut self, is_full: impl Fn(NodeId) -> bool) {
        self.full_disks = self.configuration.voters;
        for id in self.configuration.voters.iter().filter(|id| !is_full(*id)) {
            self.full_disks.remove(id);
        }
    }

    /// Whether this replica's disk is full and that of another voter is not.
    pub(crate) fn defers_for_full_disk(&self) -> bool {
        self.full_disks.contains(self.id) && self.full_disks.len() < self.configuration.voters.len()
    }

    /// Reports that a write or flush has failed, so durability can no longer be guaranteed. A leader asks a follower to
    /// take over. The replica then stops sending messages, and the process must exit.
    pub fn disk_failed(&mut self) {
        if let Some(transfer_candidate) = self.transfer_candidate() {
            self.send(transfer_candidate, Body::TimeoutNow);
        }
        self.become_follower(self.hard_state.term, NodeId::NONE);
        self.health = Health::Failed;
        self.finish_input();
    }

    /// The voter with the longest log among those that respond, preferring those with disk space.
    fn transfer_candidate(&self) -> Option<NodeId> {
        if self.role != Role::Leader {
            return None;
        }
        let eligible = self.progress.iter().filter(|member| {
            member.id != self.id
                && !member.learner
                && !member.amnesiac
                && member.state == ProgressState::Replicate
                && self.configuration.voters.contains(member.id)
        });
        let rank = |member: &&Progress| {
            let has_space = !self.full_disks.contains(member.id);
            (member.recently_active, has_space, member.matched, std::cmp::Reverse(member.id))
        };
        eligible.max_by_key(rank).map(|member| member.id)
    }
}
