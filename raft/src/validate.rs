//! Checks the invariants of a replica's state, like openraft's `RaftState::validate`. Properties that span replicas or
//! steps, such as one leader per term, are checked by the simulators.

use tidemill_core::ids::Index;
use tidemill_core::invariant::{Violation, ensure};

use crate::configuration::Configuration;
use crate::limits::{CORRUPT_RANGE_COUNT_MAX, READ_COUNT_MAX, REPLY_COUNT_MAX};
use crate::output::{PendingEntry, Role};
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;

impl Raft {
    /// Checks the invariants of this replica's state. They hold between any two calls of its public methods.
    ///
    /// It visits each member and each corrupt range, but no entries or queued messages, and allocates only on failure.
    pub fn validate(&self) -> Result<(), Violation> {
        self.validate_basics()?;
        self.validate_log()?;
        self.validate_role()?;
        validate_members(&self.configuration, &self.progress)?;
        self.progress.iter().try_for_each(|member| self.validate_progress(member))?;
        self.validate_recovery()?;
        self.validate_queues()
    }

    /// The few comparisons that also run in production, after each input.
    pub(crate) fn validate_basics(&self) -> Result<(), Violation> {
        let log = &self.log;
        ensure!(log.applied <= log.commit, log.applied, log.commit);
        // Neither of `commit` and `durable` bounds the other: a quorum need not include this replica.
        ensure!(log.commit <= log.last(), log.commit, log.last());
        ensure!(log.durable <= log.last(), log.durable, log.last());
        ensure!((self.role == Role::Leader) == (self.leader == self.id), self.role, self.leader);
        Ok(())
    }

    fn validate_log(&self) -> Result<(), Violation> {
        let (log, base) = (&self.log, self.log.base());
        ensure!(base.index <= log.applied, base, log.applied);
        ensure!(base.index <= log.durable, base, log.durable);
        let entry_count = log.last().distance_from(base.index);
        ensure!(log.ring.len() as u64 <= entry_count, log.ring.len(), entry_count);
        ensure!(log.ring.len() <= log.ring_capacity, log.ring.len(), log.ring_capacity);
        ensure!(log.runs.is_empty() == (entry_count == 0), log.runs.len(), entry_count);
        if let (Some(first), Some(last)) = (log.runs.front(), log.runs.back()) {
            ensure!(first.first == base.index.next() && first.term >= base.term, first, base);
            ensure!(last.first <= log.last(), last, log.last());
            // This does not hold for the base: a borrowed snapshot arrives without a term.
            ensure!(last.term <= self.hard_state.term, last, self.hard_state);
        }
        Ok(())
    }

    fn validate_role(&self) -> Result<(), Violation> {
        let (role, hard_state) = (self.role, self.hard_state);
        let (version, durable_version) = (self.hard_state_version, self.hard_state_durable);
        ensure!(durable_version <= version, durable_version, version);
        ensure!(self.reported == Some(self.leadership()), self.reported, self.leadership());
        if matches!(role, Role::PreCandidate | Role::Candidate) {
            ensure!(!self.leader.is_some(), role, self.leader);
        }
        if matches!(role, Role::Candidate | Role::Leader) {
            ensure!(hard_state.vote == self.id, role, hard_state);
        }
        let awaits_own_vote = role == Role::Candidate && durable_version < version;
        ensure!(self.own_vote == awaits_own_vote.then_some(version), self.own_vote, role, version);
        if role != Role::Follower {
            // It need not be a voter: see `nonvoter_leader.rs`.
            ensure!(!self.health.is_silent(), role, self.health);
            ensure!(!self.is_installing(), role);
            ensure!(!self.has_corrupt_entries(), role, self.corrupt_ranges());
            ensure!(self.suspect_tail().is_none(), role, self.suspect_tail());
            ensure!(!self.is_amnesiac() || self.may_lead_without_vote(), role);
        }
        let (pending_entry, pending, transferee) =
            (self.pending_entry, self.pending_configuration, self.transferee);
        if role != Role::Leader {
            ensure!(pending_entry.is_none() && !transferee.is_some(), role, pending_entry, transferee);
            ensure!(pending == Index::ZERO, role, pending);
            ensure!(self.uncommitted_bytes == 0, role, self.uncommitted_bytes);
            return Ok(());
        }
        let (log, configuration) = (&self.log, &self.configuration);
        ensure!(durable_version == version, durable_version, version);
        ensure!(
            pending_entry == Some(PendingEntry::TermStart) || log.last_term() == hard_state.term,
            log.last_term()
        );
        ensure!(pending_entry != Some(PendingEntry::LeaveJoint) || configuration.auto_leave, configuration);
        ensure!(pending <= log.last().next(), pending, log.last());
        ensure!(transferee != self.id);
        if transferee.is_some() && configuration.is_voter(self.id) {
            ensure!(configuration.is_voter(transferee), transferee, configuration);
        }
        Ok(())
    }

    fn validate_progress(&self, member: &Progress) -> Result<(), Violation> {
        let (role, log) = (self.role, &self.log);
        let (is_leader, is_snapshot) = (role == Role::Leader, member.state == ProgressState::Snapshot);
        ensure!(member.matched < member.next, member);
        ensure!(member.stream.is_some() == is_snapshot, member);
        let snapshot_index = member.stream.map_or(Index::ZERO, |stream| stream.last_included.index);
        ensure!(member.pending_snapshot == snapshot_index, member);
        ensure!(member.stream.is_none_or(|it| it.arrived <= it.sent && it.sent <= it.total), member);
        let appends = &member.inflights.appends;
        ensure!(appends.len() <= self.options.inflight_count_max, member);
        if let (Some((oldest, _)), Some((newest, _))) = (appends.front(), appends.back()) {
            ensure!(member.state == ProgressState::Replicate, member);
            ensure!(member.matched < *oldest && *newest < member.next, member);
        }
        ensure!(member.amnesiac == (member.rejoin_from > Index::ZERO), member);
        ensure!(member.vote.is_none() || matches!(role, Role::PreCandidate | Role::Candidate), role, member);
        if is_leader {
            ensure!(member.matched <= log.last() && member.next <= log.last().next(), member, log.last());
            ensure!(member.id != self.id || member.matched <= log.durable, member, log.durable);
            ensure!(member.rejoin_from <= log.last().next(), member, log.last());
            ensure!(member.assignment.is_none(), member);
        } else {
            // Any replica can send a snapshot, but only a leader replicates entries.
            ensure!(member.state != ProgressState::Replicate, role, member);
            ensure!(member.delegation.is_none() && !member.amnesiac, role, member);
        }
        Ok(())
    }

    fn validate_recovery(&self) -> Result<(), Violation> {
        let log = &self.log;
        ensure!(self.corrupt_ranges().len() <= CORRUPT_RANGE_COUNT_MAX, self.corrupt_ranges().len());
        for range in self.corrupt_ranges() {
            // A corrupt entry cannot be applied, and corruption at the end of the log is a suspect tail.
            ensure!(log.applied < range.first && range.first <= range.last, range, log.applied);
            ensure!(range.last < log.last(), range, log.last());
        }
        if let Some(index) = self.diverged_at() {
            ensure!(index <= log.commit, index, log.commit);
        }
        if let Some(incoming) = self.incoming {
            ensure!(incoming.received <= incoming.total, incoming);
            ensure!(incoming.installing == (incoming.received == incoming.total), incoming);
        }
        ensure!(self.survivors().is_none_or(|survivors| survivors.contains(self.id)), self.survivors());
        Ok(())
    }

    fn validate_queues(&self) -> Result<(), Violation> {
        let (replies, reads) = (&self.replies.waiting, &self.reads);
        ensure!(replies.len() <= REPLY_COUNT_MAX, replies.len());
        if let Some(newest) = replies.back() {
            // Otherwise it would wait for a write that never happens.
            ensure!(newest.version <= self.hard_state_version, newest, self.hard_state_version);
            ensure!(newest.log <= self.log.last(), newest, self.log.last());
        }
        ensure!(reads.waiting.len() <= READ_COUNT_MAX, reads.waiting.len());
        ensure!(reads.confirmed <= reads.round, reads.confirmed, reads.round);
        ensure!(self.role == Role::Leader || reads.waiting.is_empty() && reads.round == 0, self.role, reads);
        Ok(())
    }
}

/// Checks that `configuration` is well formed, and that `progress` lists exactly its members, in order.
pub(crate) fn validate_members(
    configuration: &Configuration,
    progress: &[Progress],
) -> Result<(), Violation> {
    // There may be no voters: a new replica can start with an empty configuration.
    let Configuration { voters, outgoing, learners, learners_next, auto_leave } = configuration;
    ensure!(configuration.is_joint() || !auto_leave, configuration);
    ensure!(learners.iter().all(|id| !configuration.is_voter(id)), configuration);
    ensure!(learners_next.iter().all(|id| outgoing.contains(id) && !voters.contains(id)), configuration);
    ensure!(progress.is_sorted_by(|one, other| one.id < other.id), progress);
    let member_count =
        voters.len() + learners.len() + outgoing.iter().filter(|id| !voters.contains(*id)).count();
    ensure!(progress.len() == member_count, progress.len(), configuration);
    for member in progress {
        ensure!(configuration.contains(member.id), member.id, configuration);
        ensure!(member.learner == learners.contains(member.id), member.id, configuration);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::Term;

    use super::*;
    use crate::message::{Body, Message};
    use crate::{
        Boot, Chain, CorruptRange, EntryId, EntryKind, EntryMeta, HardState, Log, MemberSet, NodeId, Options,
    };

    /// Replica 1 as the leader of three in term 1, with one entry that is not durable yet.
    fn leader() -> Raft {
        let (id, term) = (NodeId::new(1), Term::new(1));
        let configuration = Configuration::of_voters(MemberSet::of(&[1, 2, 3]).unwrap());
        let boot = Boot::new(HardState::default(), Log::new(EntryId::default(), 8), configuration);
        let mut raft = Raft::new(Options { pre_vote: false, ..Options::new(id) }, boot);
        raft.campaign();
        raft.hard_state_durable(raft.hard_state_version);
        let body = Body::VoteReply { pre: false, rejected: false };
        raft.step(&Message { from: NodeId::new(2), to: id, term, body }, &[]);
        let (chain_before, chain, kind) = (Chain::new(0), Chain::new(1), EntryKind::Normal);
        raft.propose(&EntryMeta { index: Index::FIRST, term, chain_before, chain, length: 1, kind }).unwrap();
        raft
    }

    #[test]
    fn corrupt_fields_are_reported() {
        assert_eq!(leader().validate(), Ok(()));
        let check = |expected: &str, corrupt: fn(&mut Raft)| {
            let mut raft = leader();
            corrupt(&mut raft);
            let Violation(message) = raft.validate().expect_err(expected);
            assert!(message.starts_with(expected), "expected {expected}, found {message}");
        };
        check("log.applied <= log.commit", |raft| raft.log.applied = Index::FIRST);
        check("log.commit <= log.last()", |raft| raft.log.commit = Index::new(2));
        check("last.term <= self.hard_state.term", |raft| raft.hard_state.term = Term::ZERO);
        check("hard_state.vote == self.id", |raft| raft.hard_state.vote = NodeId::new(2));
        check("configuration.is_voter(transferee)", |raft| raft.transferee = NodeId::new(4));
        check("progress.len() == member_count", |raft| raft.progress.truncate(2));
        check("member.learner ==", |raft| raft.progress[1].learner = true);
        check("member.matched < member.next", |raft| raft.progress[1].matched = Index::FIRST);
        check("member.matched <= log.last()", |raft| raft.progress[1].next = Index::new(3));
        check("reads.confirmed <= reads.round", |raft| raft.reads.confirmed = 1);
        check("!self.has_corrupt_entries()", |raft| {
            let index = Index::FIRST;
            raft.recovery.corrupt_ranges.push(CorruptRange {
                first: index,
                last: index,
                chain_of_last: Chain::new(1),
            });
        });
    }
}
