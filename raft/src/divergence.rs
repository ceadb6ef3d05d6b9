//! Detects and resolves conflicts between the committed entries of a leader and a follower.
//!
//! Raft rules this out as long as disks retain acknowledged writes. It can happen when disks are restored from copies
//! taken at different times: a majority of older copies elects a leader, which writes new entries at indexes that only
//! the newest copy has.
//!
//! ```text
//! follower   compares each append with its committed entries
//!              match    ─▶ acknowledges them up to the last one that it could compare
//!              unknown  ─▶ reports its last committed entry, from which the leader resumes
//!              conflict ─▶ acknowledges nothing, and asks for the leader's last committed entry
//! follower   the leader has committed an entry of its own term at or after the conflict ─▶ outvoted: discards its log
//! leader     a majority of voters has committed entries that its log lacks ─▶ has one of them campaign
//! ```
//!
//! An outvoted replica rejoins with an empty log and amnesia, as if it had lost its disk.
//!
//! Only equal chain values prove that two entries are the same. Equal terms do not: the older copies may elect a leader
//! in a term that the newest copy has seen before, with another leader.
//!
//! # A healthy replica never discards acknowledged entries
//!
//! A replica discards its log only if a leader has committed a different entry at an index that is committed locally
//! too. As long as all disks retain acknowledged writes, at most one entry is ever committed at each index (Ongaro and
//! Ousterhout 2014, State Machine Safety), so this cannot happen. Delayed and duplicated messages make no difference:
//! within its term a leader only appends, and its commit index only grows.
//!
//! If it does happen, a disk has been rolled back, and a majority already has the other entries. This replica is not in
//! that majority, because it acknowledges only entries that it has compared. The group therefore loses no copy of the
//! log that it continues with. It had already lost the entries that only this replica has, whose files are kept.
//!
//! A single old copy can cause this if it forms a majority with a lagging replica. The driver prevents that where it
//! recognizes the copy ([`Raft::note_rollback`]).

use tidemill_core::ids::{Index, Term};

use crate::entry::{EntryId, EntryMeta};
use crate::ids::{Chain, NodeId};
use crate::message::{Append, Body, Message};
use crate::output::{Alarm, Role};
use crate::progress::ProgressState;
use crate::quorum::{VoteResult, vote_result_jointly};
use crate::raft::Raft;

/// The result of comparing the locally committed entries with those in a leader's message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// The logs match up to this index.
    Same(Index),
    /// The leader has a different entry at this index.
    Conflict(Index),
    /// The entries are too old to be compared.
    Unknown,
}

impl Append {
    /// The chain value at `previous_index`. Taken from the first entry if the leader no longer has it cached.
    pub(crate) fn known_previous_chain(&self, entries: &[EntryMeta]) -> Option<Chain> {
        self.previous_chain.or(entries.first().map(|entry| entry.chain_before))
    }
}

impl Raft {
    /// The index of a committed entry that conflicts with the leader's log, until a majority resolves the conflict.
    pub fn diverged_at(&self) -> Option<Index> {
        self.recovery.diverged
    }

    /// Compares the committed entries with an append whose `previous_index` is at most the commit index.
    pub(crate) fn compare_committed(&self, append: &Append, entries: &[EntryMeta]) -> Comparison {
        assert!(append.previous_index <= self.log.commit, "the append must overlap the committed entries");
        let previous = (append.previous_index, append.previous_term, append.known_previous_chain(entries));
        let sent = entries.iter().map(|entry| (entry.index, entry.term, Some(entry.chain)));
        let mut same = None;
        for (index, term, chain) in [previous].into_iter().chain(sent) {
            if index > self.log.commit {
                break;
            }
            match self.is_same(index, term, chain) {
                Some(true) => same = Some(index),
                Some(false) => return Comparison::Conflict(index),
                None => {}
            }
        }
        same.map_or(Comparison::Unknown, Comparison::Same)
    }

    /// Whether the local entry at `index` has this term and chain value. Returns `None` if that is unknown.
    pub(crate) fn is_same(&self, index: Index, term: Term, chain: Option<Chain>) -> Option<bool> {
        if self.skips_chain_check() {
            return Some(true);
        }
        if let (Some(own), Some(other)) = (self.known_chain(index), chain) {
            return Some(own == other);
        }
        // The actual terms of corrupt entries are unknown.
        let base = self.log.base();
        let own = self.log.term(index).filter(|_| !self.has_corrupt_entries());
        let is_later = index < base.index && term > base.term;
        (is_later || own.is_some_and(|own| own != term)).then_some(false)
    }

    /// Handles a conflict with the leader at the committed `index`. The leader's commit index decides the outcome.
    pub(crate) fn on_divergence(&mut self, leader: NodeId, index: Index) {
        assert!(
            leader == self.leader && index <= self.log.commit,
            "a divergence must involve the current leader and a committed entry"
        );
        if self.recovery.diverged.is_none() {
            self.output.alarms.push(Alarm::Diverged { from: leader, index });
        }
        self.recovery.diverged = Some(index);
        self.report_commit(leader);
    }

    /// Sends the last committed entry to the leader, which responds with its own.
    pub(crate) fn report_commit(&mut self, leader: NodeId) {
        self.send(leader, Body::SuspectTailQuery { applied: self.log.applied, commit: self.commit_id() });
    }

    /// Handles a peer's last committed entry. If the peer is the leader and has committed an entry that conflicts with
    /// a locally committed one, marks this replica as superseded and returns `true`.
    pub(crate) fn is_outvoted(&mut self, message: &Message, commit: EntryId) -> bool {
        let is_decided = message.from == self.leader
            && message.term == self.hard_state.term
            && commit.term == message.term
            && self.role == Role::Follower;
        if !is_decided {
            return false;
        }
        let EntryId { index, term, chain } = commit;
        let differs = index <= self.log.commit && self.is_same(index, term, Some(chain)) == Some(false);
        let seen = self.recovery.diverged.filter(|diverged| *diverged <= index);
        let Some(index) = seen.or(differs.then_some(index)) else { return false };
        self.mark_superseded(Alarm::Outvoted { index });
        true
    }

    /// On the leader: handles the last committed entry of a follower that could not use an append.
    pub(crate) fn on_commit_of_follower(&mut self, from: NodeId, commit: EntryId) {
        assert!(self.role == Role::Leader, "only a leader tracks its followers' commits");
        let Some(at) = self.progress_index(from).filter(|_| commit != EntryId::default()) else { return };
        let EntryId { index, term, chain } = commit;
        let is_missing = index > self.log.last() || self.is_same(index, term, Some(chain)) == Some(false);
        self.progress[at].has_conflicting_commit = is_missing;
        if is_missing {
            return self.yield_to_majority(from);
        }
        if self.progress[at].next > index {
            return;
        }
        if self.progress[at].state == ProgressState::Snapshot {
            self.abort_snapshot(at);
        }
        self.progress[at].probe_from(index.next());
        self.send_append(at, true);
    }

    /// If a majority has committed entries that are missing from this leader's log, the leader can never commit again.
    /// It then tells a member of that majority to campaign immediately.
    fn yield_to_majority(&mut self, requester: NodeId) {
        let votes = |id| {
            let member = &self.progress[self.progress_index(id)?];
            Some(member.has_conflicting_commit && !member.amnesiac)
        };
        let configuration = &self.configuration;
        let result = vote_result_jointly(&configuration.voters, &configuration.outgoing, votes);
        if result == VoteResult::Won {
            self.send(requester, Body::TimeoutNow);
        }
    }
}
