//! The rule that decides, before a replica's first vote, what its vote counts for.
//!
//! | Finding | With other voters | As the only voter |
//! |---|---|---|
//! | The hard state, or the whole log, is lost | Amnesia | It stops if the hard state shows entries. |
//! | The log was once longer | A suspect tail without an end | It stops. |
//! | The last write is torn | A suspect tail up to the end of that write | It continues, because a crash explains this. |
//!
//! Evidence of a longer log shows only that something is missing. The replica may have acknowledged any number of later
//! entries, so it treats this like an old copy of its disk, which only its peers can recognize.

use tidemill_core::ids::{Index, Term};
use tidemill_journal::{RecoveryReport, SegmentMark};
use tidemill_raft::{HardState, NodeId, SuspectTail};

use crate::consensus::hard_state_file::{Found, StoredState};
use crate::membership::replica_state::{ReplicaState, ReplicaStatus};
use crate::{ConsensusSettings, EmptyReplica, is_removed};

/// The state of a replica's files at startup.
#[derive(Clone, Copy)]
pub(super) struct Findings<'a> {
    pub(super) found: &'a Found,
    pub(super) report: &'a RecoveryReport,
    /// The index of the loaded snapshot; 0 for none.
    pub(super) snapshot: u64,
    /// The term of the last entry.
    pub(super) last_term: u64,
    /// A term in which the replica, as the only voter, is known to have committed an entry; 0 for none.
    pub(super) committed_term: u64,
}

impl Findings<'_> {
    fn last(self) -> Index {
        Index::new(self.report.last_index.max(self.snapshot))
    }

    fn known(self) -> StoredState {
        if let Found::State(known) = *self.found { known } else { StoredState::default() }
    }

    /// The newest segment that the replica has acknowledged entries of, if that is gone. A snapshot may have replaced it.
    fn lost_segment(self) -> Option<SegmentMark> {
        let marked = self.known().segment;
        let is_gone = self.report.newest.generation < marked.generation && self.snapshot <= marked.base_index;
        (is_gone && !is_removed("ignore-lost-segment")).then_some(marked)
    }

    /// The evidence that the log of a member was once longer.
    pub(super) fn loss(self) -> Option<String> {
        let (StoredState { committed, status, .. }, last) = (self.known(), self.last());
        // The broker may have stored a term just before the first entry of that term became durable.
        let term = self.last_term.max(self.known().state.term.get());
        if last > Index::ZERO && term < self.committed_term && status.state != ReplicaState::Forced {
            Some(format!(
                "it ends in term {}, but this broker has topics from term {}",
                self.last_term, self.committed_term
            ))
        } else if status.state != ReplicaState::Member || !matches!(self.found, Found::State(_)) {
            None
        } else if let Some(segment) = self.lost_segment() {
            Some(format!("its file {} is missing or has no entries", segment.file_name()))
        } else if self.report.is_cut_short && !is_removed("ignore-short-segment") {
            Some(format!("its file {} is truncated", self.report.newest.file_name()))
        } else if committed > last && !is_removed("ignore-commit-index") {
            Some(format!("it ends at entry {last}, but {committed} were committed"))
        } else {
            None
        }
    }

    /// The hard state with which the replica starts. It must be durable before anything is appended to the log.
    pub(super) fn verdict(self, consensus: &ConsensusSettings) -> StoredState {
        let mut state = self.known();
        let term = state.state.term;
        let mut lost = self.report.maybe_acknowledged.map(|torn| SuspectTail {
            last_term: torn.last_term.map_or(term, Term::new),
            last_index: Index::new(torn.last_index),
        });
        state.status = self.status(consensus);
        if self.loss().is_some() && state.status.state == ReplicaState::Member && !consensus.is_alone() {
            // Only an entry of a later term resolves such a tail, so the group has to start one.
            lost = Some(SuspectTail::endless(term));
            state.state = HardState { term: term.next(), vote: NodeId::NONE };
            // The lost segment may have replaced the entries at the end of the previous one.
            let intact = self.lost_segment().map_or(self.last(), |it| Index::new(it.base_index));
            state.committed = state.committed.min(self.last()).min(intact);
            state.settled = state.settled.min(state.committed);
        }
        let suspect_tail = lost.into_iter().chain(state.suspect_tail).reduce(SuspectTail::and);
        StoredState { suspect_tail, segment: self.report.newest, ..state }
    }

    fn status(self, consensus: &ConsensusSettings) -> ReplicaStatus {
        let (found, last, disk) = (self.found, self.last(), consensus.new_incarnation());
        let amnesiac = ReplicaStatus::new(ReplicaState::Amnesiac, disk);
        let initial_members = &consensus.initial_members.voters;
        match found {
            Found::State(vote) if vote.status.state == ReplicaState::Forced && last > Index::ZERO => {
                vote.status
            }
            _ if consensus.is_alone() => ReplicaStatus::new(ReplicaState::Member, disk),
            Found::Lost => amnesiac,
            Found::Absent | Found::Nothing
                if last > Index::ZERO || consensus.has_moved || !initial_members.contains(consensus.node) =>
            {
                amnesiac
            }
            Found::Absent | Found::Nothing => match consensus.if_empty {
                EmptyReplica::Bootstraps => ReplicaStatus::new(ReplicaState::Member, disk),
                EmptyReplica::Joins => amnesiac,
            },
            // The log is empty, but it had committed entries when the hard state was written.
            Found::State(vote) if last == Index::ZERO && vote.committed > Index::ZERO => amnesiac,
            Found::State(vote) => {
                // The leader may consider it rejoined although that never became durable here. A new incarnation tells the
                // leader that it has to rejoin again.
                let forgets = matches!(vote.status.state, ReplicaState::Fresh | ReplicaState::Amnesiac);
                if forgets { amnesiac } else { vote.status }
            }
        }
    }
}
