//! The leader's side of log replication: proposals, appends with flow control, acknowledgments and commits.
//!
//! The leader writes its log while the followers write theirs. It counts itself only when its own write is durable
//! (Ongaro's thesis, section 10.2.1).

use thiserror::Error;
use tidemill_core::ids::{Index, Term};

use crate::configuration::{Change, ConfigurationChange};
use crate::entry::{EntryKind, EntryMeta};
use crate::ids::NodeId;
use crate::message::{Append, AppendReply, Body};
use crate::output::{PendingEntry, Role};
use crate::progress::ProgressState;
use crate::quorum::committed_jointly;
use crate::raft::Raft;

/// Why an entry cannot be proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// This replica is not the leader.
    #[error("this replica is not the leader; the leader is {leader}")]
    NotLeader {
        /// The leader, if it is known.
        leader: NodeId,
    },
    /// The empty entry that starts the term has not been appended yet.
    #[error("the first entry of term {term} is not in the log yet")]
    TermNotStarted {
        /// The current term.
        term: Term,
    },
    /// A leadership transfer is in progress.
    #[error("leadership is being transferred to {to}")]
    Transferring {
        /// The target of the transfer.
        to: NodeId,
    },
    /// The leader was removed from the group.
    #[error("this replica is no longer a member of the group")]
    Removed,
    /// Backpressure: too many entries or bytes are uncommitted.
    #[error("{entries} entries ({bytes} bytes) are waiting to be committed")]
    WindowFull {
        /// The number of uncommitted entries.
        entries: u64,
        /// The size of the uncommitted entries.
        bytes: u64,
    },
    /// An earlier configuration change may not have been applied yet.
    #[error("possible unapplied conf change at index {index} (applied to {applied})")]
    ChangePending {
        /// The highest index at which that change may be.
        index: Index,
        /// The applied index.
        applied: Index,
    },
    /// The joint configuration must be left first.
    #[error("must transition out of joint config first")]
    InJoint,
    /// There is no joint configuration to leave.
    #[error("not in joint state; refusing empty conf change")]
    NotInJoint,
    /// The change would promote a replica that has amnesia.
    #[error("replica {peer} lost its disk and cannot vote until it has rejoined as a learner")]
    PeerLostDisk {
        /// The replica.
        peer: NodeId,
    },
}

impl Raft {
    /// Checks that an entry of `length` bytes may be proposed now. Call it before appending to the journal.
    pub fn check_proposal(&self, length: u32) -> Result<(), ProposeError> {
        if self.role != Role::Leader || self.health.is_silent() {
            return Err(ProposeError::NotLeader { leader: self.leader });
        }
        if self.pending_entry == Some(PendingEntry::TermStart) {
            return Err(ProposeError::TermNotStarted { term: self.hard_state.term });
        }
        if self.progress_index(self.id).is_none() {
            return Err(ProposeError::Removed);
        }
        if self.transferee.is_some() {
            return Err(ProposeError::Transferring { to: self.transferee });
        }
        let entries = self.log.last().distance_from(self.log.commit);
        let bytes = self.uncommitted_bytes;
        let too_large = bytes > 0 && bytes + u64::from(length) > self.options.uncommitted_bytes_max;
        if entries >= self.options.uncommitted_entry_count_max || too_large {
            return Err(ProposeError::WindowFull { entries, bytes });
        }
        Ok(())
    }

    /// Checks that `change` may be proposed now, in an entry of `length` bytes.
    pub fn check_change(&self, change: &ConfigurationChange, length: u32) -> Result<(), ProposeError> {
        self.check_proposal(length)?;
        if self.pending_configuration > self.log.applied {
            let (index, applied) = (self.pending_configuration, self.log.applied);
            return Err(ProposeError::ChangePending { index, applied });
        }
        let leaves = change.steps().is_empty();
        if self.configuration.is_joint() && !leaves {
            return Err(ProposeError::InJoint);
        }
        if !self.configuration.is_joint() && leaves {
            return Err(ProposeError::NotInJoint);
        }
        for step in change.steps() {
            if let Change::Voter(peer) = *step
                && self.progress_index(peer).is_some_and(|at| self.progress[at].amnesiac)
            {
                return Err(ProposeError::PeerLostDisk { peer });
            }
        }
        Ok(())
    }

    /// Replicates `entry`, which the leader has appended to its journal and which need not be durable yet. Also used
    /// for the entry that starts a term ([`Raft::pending_entry`]).
    pub fn propose(&mut self, entry: &EntryMeta) -> Result<(), ProposeError> {
        if self.pending_entry == Some(PendingEntry::TermStart) {
            self.pending_entry = None;
        } else {
            self.check_proposal(entry.length)?;
        }
        self.append_own(entry);
        Ok(())
    }

    /// Like [`Raft::propose`], for an entry of kind [`EntryKind::Configuration`].
    pub fn propose_change(
        &mut self,
        entry: &EntryMeta,
        change: &ConfigurationChange,
    ) -> Result<(), ProposeError> {
        assert!(entry.kind == EntryKind::Configuration, "expected a configuration entry");
        if self.pending_entry == Some(PendingEntry::LeaveJoint) && change.leaves_joint() {
            self.pending_entry = None;
        } else {
            self.check_change(change, entry.length)?;
        }
        self.pending_configuration = entry.index;
        self.append_own(entry);
        Ok(())
    }

    fn append_own(&mut self, entry: &EntryMeta) {
        assert!(self.role == Role::Leader, "only a leader appends");
        assert!(entry.term == self.hard_state.term, "the entry must be in the leader's term");
        // The last entry is not cached after a long truncation.
        let last_chain = self.log.chain(self.log.last());
        assert!(
            last_chain.is_none_or(|chain| chain == entry.chain_before),
            "the entry must chain to the last one"
        );
        self.log.push(entry);
        self.uncommitted_bytes += u64::from(entry.length);
        if !self.options.batch_proposals {
            self.broadcast_append();
        }
        self.finish_input();
    }

    /// Sends batched proposals (`batch_proposals`) to the followers that the quorum needs. The other followers receive
    /// them through [`Raft::send_deferred`].
    pub fn replicate(&mut self) {
        if self.role != Role::Leader || self.health.is_silent() {
            return;
        }
        for at in 0..self.progress.len() {
            if self.progress[at].id != self.id {
                self.send_new(at);
            }
        }
        self.finish_input();
    }

    /// Sends new entries to the member at `at`, unless they can be deferred.
    fn send_new(&mut self, at: usize) {
        // Bounded by the window.
        while !self.is_deferrable(at) && self.send_append(at, false) {}
    }

    fn lacks_commit(&self, at: usize) -> bool {
        self.progress[at].can_bump_commit(self.log.commit)
    }

    /// Counts the leader's own write, which is durable up to `index`.
    pub(crate) fn acknowledge_own(&mut self, index: Index) {
        if self.progress_index(self.id).is_some() {
            self.on_append_reply(self.id, &self.acknowledgement(index));
        }
    }

    pub(crate) fn broadcast_append(&mut self) {
        for at in 0..self.progress.len() {
            if self.progress[at].id != self.id {
                self.send_append(at, true);
            }
        }
    }

    /// Sends an append to the member at `at`. Returns `false` if nothing was sent.
    pub(crate) fn send_append(&mut self, at: usize, even_if_empty: bool) -> bool {
        let member = &self.progress[at];
        if member.is_paused() {
            return false;
        }
        let previous_index = Index::new(member.next.get() - 1);
        let Some(previous_term) = self.log.term(previous_index) else {
            self.request_snapshot(at);
            return false;
        };
        let window_open = member.state != ProgressState::Replicate || !member.inflights.is_full();
        let (count, bytes) = if window_open { self.sendable(member.next) } else { (0, 0) };
        if count == 0 && !even_if_empty {
            return false;
        }
        let append = Append {
            previous_index,
            previous_term,
            previous_chain: self.known_chain(previous_index),
            count,
            last_chain: self.known_chain(Index::new(previous_index.get() + count)),
            commit: self.log.commit,
        };
        let to = member.id;
        self.send(to, Body::Append(append));
        let commit = self.log.commit;
        let member = &mut self.progress[at];
        member.sent_entries(count, bytes);
        member.sent_commit = commit;
        true
    }

    /// The count and size of the entries from `first` that fit into one append. Stops before a corrupt entry.
    pub(crate) fn sendable(&self, first: Index) -> (u64, u64) {
        let (mut count, mut bytes) = (0, 0);
        while count < self.options.append_entry_count_max {
            let index = Index::new(first.get() + count);
            if index > self.log.last() || self.is_corrupt_at(index) {
                break;
            }
            // The length of an old entry is no longer cached, so assume an average one.
            let length = self.log.length(index).map_or(4096, u64::from);
            if count > 0 && bytes + length > self.options.append_bytes_max {
                break;
            }
            (count, bytes) = (count + 1, bytes + length);
        }
        (count, bytes)
    }

    pub(crate) fn on_append_reply(&mut self, from: NodeId, reply: &AppendReply) {
        if self.role != Role::Leader {
            return;
        }
        let Some(at) = self.progress_index(from) else { return };
        if !self.note_losses(at, &reply.losses) {
            return;
        }
        if self.progress[at].amnesiac && reply.index > self.log.last() {
            return;
        }
        self.progress[at].recently_active |= !self.progress[at].amnesiac;
        // Otherwise a replica that is missing an entry would be sent only later ones, and never the missing one.
        let index = if reply.losses.tail { reply.index.min(reply.losses.last) } else { reply.index };
        if reply.rejected {
            self.on_rejected(at, reply);
        } else if index <= self.log.last() {
            self.on_acknowledged(at, index);
        }
    }

    fn on_rejected(&mut self, at: usize, reply: &AppendReply) {
        let hint = if reply.hint_term > Term::ZERO {
            self.log.conflict_hint(reply.hint_index, reply.hint_term).0
        } else {
            reply.hint_index
        };
        let member = &mut self.progress[at];
        if member.reject(reply.index, hint) {
            if member.state == ProgressState::Replicate {
                member.become_probe();
            }
            self.send_append(at, true);
        }
    }

    fn on_acknowledged(&mut self, at: usize, index: Index) {
        let base = self.log.base().index;
        let member = &mut self.progress[at];
        let id = member.id;
        let has_advanced = member.update(index);
        let ends_probe = member.matched == index && member.state == ProgressState::Probe;
        if !has_advanced && !ends_probe {
            return;
        }
        match member.state {
            ProgressState::Probe => member.become_replicate(),
            ProgressState::Snapshot if member.matched >= base => {
                member.become_probe();
                member.become_replicate();
                self.output.snapshots.push(crate::output::SnapshotEvent::Finished { to: id });
            }
            ProgressState::Snapshot => {}
            ProgressState::Replicate => {
                member.inflights.free_to(index);
                member.delegation.take_if(|_| index >= base);
            }
        }
        let has_committed = self.maybe_commit();
        if has_committed {
            self.announce_commit();
        } else if id != self.id && !self.options.defer_commits && self.lacks_commit(at) {
            self.send_append(at, true);
        }
        if id != self.id {
            // There may be room in the window now.
            self.send_new(at);
        }
        if id == self.transferee || has_committed && self.transfer_awaits_commit {
            self.maybe_finish_transfer();
        }
    }

    /// Starts the work that waited for the commit index to advance.
    pub(crate) fn announce_commit(&mut self) {
        self.transfer_if_nonvoter();
        self.release_early_reads();
        if !self.options.defer_commits {
            self.broadcast_append();
        }
    }

    /// Commits the entries that a quorum has made durable, if the last of them is of this term.
    pub(crate) fn maybe_commit(&mut self) -> bool {
        let index = Index::new(self.acknowledged_by_quorum());
        let own_term = self.log.term(index) == Some(self.hard_state.term);
        if index > self.log.commit && index <= self.log.last() && own_term {
            self.commit_to(index);
            self.choose_eager_followers();
            return true;
        }
        false
    }

    fn acknowledged_by_quorum(&self) -> u64 {
        #[cfg(feature = "sabotage")]
        if self.options.sabotage == crate::options::Sabotage::AcknowledgeBeforeQuorum {
            return self.log.durable.get();
        }
        let matched = |id| {
            let member = &self.progress[self.progress_index(id)?];
            (!member.amnesiac).then_some(member.matched.get())
        };
        self.committable(committed_jointly(&self.configuration.voters, &self.configuration.outgoing, matched))
    }

    pub(crate) fn commit_to(&mut self, index: Index) {
        if index <= self.log.commit {
            return;
        }
        assert!(index <= self.log.last(), "the commit index must be within the log");
        if self.role == Role::Leader {
            for committed in self.log.commit.get() + 1..=index.get() {
                let length = self.log.length(Index::new(committed)).unwrap_or(0);
                self.uncommitted_bytes = self.uncommitted_bytes.saturating_sub(u64::from(length));
            }
        }
        self.log.commit = index;
        self.output.commit = Some(index);
    }

    /// Reports that a message to `peer` could not be sent.
    pub fn unreachable(&mut self, peer: NodeId) {
        if self.role != Role::Leader {
            return;
        }
        if let Some(at) = self.progress_index(peer)
            && self.progress[at].state == ProgressState::Replicate
        {
            self.progress[at].become_probe();
        }
    }
}
