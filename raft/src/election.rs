//! Leader election, with pre-vote and check-quorum as in etcd/raft (Ongaro's thesis, sections 6.4.1 and 9.6). Replicas
//! with a higher rank number have longer election timeouts, which spreads leaders across the nodes.

use tidemill_core::ids::{Index, Term};

use crate::ids::NodeId;
use crate::message::{AppendReply, Body, Message};
use crate::output::{PendingEntry, Role};
use crate::quorum::{VoteResult, vote_result_jointly};
use crate::raft::{Health, Raft};

/// After this many failed elections, ranks are ignored, because the preferred replicas appear to be down.
const LEADERLESS_ELECTION_COUNT_MAX: u32 = 3;

/// How an election starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Campaign {
    PreElection,
    Election,
    Transfer,
}

impl Raft {
    /// Handles the term of a message. Returns `false` if the message needs no further processing.
    pub(crate) fn accept_term(&mut self, message: &Message) -> bool {
        let term = self.hard_state.term;
        if message.term == term {
            return true;
        }
        if message.term < term {
            self.on_lower_term(message);
            return false;
        }
        let is_disruptive = match message.body {
            Body::Vote { transfer, .. } => !transfer,
            Body::SuspectTailQuery { .. } => true,
            _ => false,
        };
        if is_disruptive && self.is_in_lease() {
            return false;
        }
        match message.body {
            // Neither a pre-vote request nor a granted pre-vote advances the term.
            Body::Vote { pre: true, .. } | Body::VoteReply { pre: true, rejected: false } => {}
            body => {
                let leader = if body.is_from_leader() { message.from } else { NodeId::NONE };
                self.become_follower(message.term, leader);
            }
        }
        true
    }

    fn on_lower_term(&mut self, message: &Message) {
        // The current leader sends nothing to a replica that was removed, so only a response can depose that one.
        let must_respond = self.options.check_quorum
            || self.options.pre_vote
            || !self.may_campaign()
            || !self.configuration.contains(message.from);
        match message.body {
            Body::Append(_) | Body::Heartbeat { .. } if must_respond => {
                // The sender may be stuck in an old term. Responding gives it the current term without an election.
                let body = Body::AppendReply(self.acknowledgement(Index::ZERO));
                self.reply(message.from, self.hard_state.term, body, Index::ZERO);
            }
            // Neither sender starts a term by itself, so it would repeat its request forever.
            Body::Vote { pre: true, .. } | Body::SuspectTailQuery { .. } => {
                let body = Body::VoteReply { pre: true, rejected: true };
                self.reply(message.from, self.hard_state.term, body, Index::ZERO);
            }
            _ => {}
        }
    }

    pub(crate) fn acknowledgement(&self, index: Index) -> AppendReply {
        AppendReply {
            index,
            rejected: false,
            hint_index: Index::ZERO,
            hint_term: Term::ZERO,
            losses: self.losses(),
        }
    }

    /// Whether the leader's lease is still valid, in which case vote requests are ignored.
    fn is_in_lease(&self) -> bool {
        self.options.check_quorum && self.has_recent_leader()
    }

    /// Whether a leader was heard from within the election timeout. On a non-voter, `leader` never expires.
    pub fn has_recent_leader(&self) -> bool {
        self.leader.is_some() && self.election_elapsed < self.options.election_ticks
    }

    pub(crate) fn tick_election(&mut self) {
        self.probe_generation();
        self.election_elapsed += 1;
        if self.election_elapsed < self.election_timeout {
            return;
        }
        self.commit_implied_changes();
        if self.may_campaign() {
            self.election_elapsed = 0;
            self.leaderless_elections = self.leaderless_elections.saturating_add(1);
            // A leader with a slow or full disk is better than none.
            let is_healthy = self.health == Health::Good && !self.defers_for_full_disk();
            if is_healthy || self.leaderless_elections > LEADERLESS_ELECTION_COUNT_MAX {
                self.campaign_now();
            }
        } else if self.configuration.is_voter(self.id) && self.may_have_lost_entries() {
            // Otherwise resetting the timer would make the failed leader look recent.
            (self.election_elapsed, self.leader) = (0, NodeId::NONE);
            self.query_suspect_tail();
        }
    }

    /// Starts an election, as if the timeout had passed.
    pub fn campaign(&mut self) {
        self.campaign_now();
        self.finish_input();
    }

    fn campaign_now(&mut self) {
        let how = if self.options.pre_vote { Campaign::PreElection } else { Campaign::Election };
        self.try_campaign(how);
    }

    /// Whether this replica is eligible to become leader.
    pub(crate) fn may_campaign(&self) -> bool {
        let counts = self.can_dismiss_suspect_tail() || !self.may_have_lost_entries();
        (counts && self.configuration.is_voter(self.id) || self.may_lead_without_vote())
            && !self.is_installing()
            && !self.has_corrupt_entries()
            && !self.health.is_silent()
    }

    /// Commits all configuration changes in the log except the last. A leader proposes a change only after applying the
    /// previous one, so these are committed even if no message has said so. A replica that did not apply them could be
    /// elected by an outdated configuration while the current one has another leader.
    fn commit_implied_changes(&mut self) {
        let settled = self.log.second_to_last_change().filter(|_| self.role != Role::Leader);
        if let Some(index) = settled.filter(|_| !self.has_corrupt_entries() && !self.is_installing()) {
            self.commit_to(index);
        }
    }

    pub(crate) fn try_campaign(&mut self, how: Campaign) {
        if self.role == Role::Leader || !self.may_campaign() {
            return;
        }
        self.commit_implied_changes();
        // Wait until all committed configuration changes are applied, so that the election uses the right voters.
        if self.log.may_change_configuration(self.log.applied, self.log.commit) {
            return;
        }
        self.dismiss_suspect_tail_alone();
        self.start_election(how);
    }

    fn start_election(&mut self, how: Campaign) {
        assert!(self.role != Role::Leader, "a leader must not campaign");
        let pre = how == Campaign::PreElection;
        let term = if pre {
            self.become_pre_candidate();
            self.hard_state.term.next()
        } else {
            self.become_candidate();
            self.hard_state.term
        };
        self.request_votes(term, how);
        if pre {
            // A pre-vote promises nothing, so nothing needs to be durable.
            self.record_vote(self.id, true);
        } else {
            self.own_vote = Some(self.hard_state_version);
            self.count_own_vote();
        }
    }

    pub(crate) fn request_votes(&mut self, term: Term, how: Campaign) {
        let body = Body::Vote {
            pre: how == Campaign::PreElection,
            transfer: how == Campaign::Transfer,
            last_index: self.log.last(),
            last_term: self.log.last_term(),
            commit: self.commit_id(),
        };
        for at in 0..self.progress.len() {
            let to = self.progress[at].id;
            // A survivor may be a learner whose promotion is not applied here.
            let survives = self.survivors().is_some_and(|survivors| survivors.contains(to));
            if to != self.id && (self.configuration.is_voter(to) || survives) {
                self.send_in_term(to, term, body);
            }
        }
    }

    /// Counts the candidate's vote for itself once that vote is durable.
    pub(crate) fn count_own_vote(&mut self) {
        if self.own_vote.is_some_and(|version| version <= self.hard_state_durable) {
            self.own_vote = None;
            assert!(self.role == Role::Candidate && self.hard_state.vote == self.id, "not a candidate");
            self.record_vote(self.id, true);
        }
    }

    pub(crate) fn on_vote(&mut self, message: &Message, pre: bool, last_term: Term, last_index: Index) {
        let vote = self.hard_state.vote;
        let can_vote = vote == message.from
            || (vote == NodeId::NONE && self.leader == NodeId::NONE)
            || (pre && message.term > self.hard_state.term);
        let trusted = self.may_vote() && self.is_safe_to_elect(last_term, last_index);
        if can_vote && trusted && self.log.is_up_to_date(last_term, last_index) {
            if !pre {
                self.election_elapsed = 0;
                self.set_hard_state(self.hard_state.term, message.from);
            }
            self.reply(message.from, message.term, Body::VoteReply { pre, rejected: false }, Index::ZERO);
        } else {
            if !self.has_recent_leader() && !self.log.is_up_to_date(last_term, last_index) {
                self.note_unserved_request();
            }
            if !pre {
                // Count this as a failed election, or candidates that cannot win might always time out first.
                self.leaderless_elections = self.leaderless_elections.saturating_add(1);
            } else if self.role != Role::Leader
                && !self.has_recent_leader()
                && !self.log.is_up_to_date(last_term, last_index)
            {
                // The leader is gone and the requester cannot win. This replica might, so it campaigns on the next
                // tick.
                self.election_elapsed = self.election_elapsed.max(self.election_timeout - 1);
            }
            let body = Body::VoteReply { pre, rejected: true };
            self.reply(message.from, self.hard_state.term, body, Index::ZERO);
        }
    }

    pub(crate) fn on_vote_reply(&mut self, from: NodeId, pre: bool, rejected: bool) {
        let expected = match self.role {
            Role::PreCandidate => pre,
            Role::Candidate => !pre,
            Role::Follower | Role::Leader => false,
        };
        if expected {
            self.record_vote(from, !rejected);
        }
    }

    fn record_vote(&mut self, from: NodeId, granted: bool) {
        match self.progress_index(from) {
            Some(at) if from != self.id || self.may_vote() => {
                self.progress[at].vote.get_or_insert(granted);
            }
            None if from != self.id => return,
            _ => {}
        }
        let votes = |id| self.progress_index(id).and_then(|at| self.progress[at].vote);
        let result = if self.all_survivors(|member| member.vote == Some(true)) {
            VoteResult::Won
        } else {
            vote_result_jointly(&self.configuration.voters, &self.configuration.outgoing, votes)
        };
        match result {
            VoteResult::Pending => {}
            VoteResult::Won if self.role == Role::PreCandidate => self.start_election(Campaign::Election),
            // There are enough votes, but this term is not yet durable here. After a crash this replica could win it
            // again and write different entries with the same index and term.
            VoteResult::Won if self.own_vote.is_some() => {}
            VoteResult::Won => self.become_leader(),
            VoteResult::Lost => self.become_follower(self.hard_state.term, NodeId::NONE),
        }
    }

    fn reset(&mut self, term: Term) {
        if term != self.hard_state.term {
            self.set_hard_state(term, NodeId::NONE);
        }
        self.leader = NodeId::NONE;
        self.recovery.diverged = None;
        self.own_vote = None;
        self.pending_entry = None;
        self.election_elapsed = 0;
        self.heartbeat_elapsed = 0;
        self.draw_election_timeout();
        self.transferee = NodeId::NONE;
        self.pending_configuration = Index::ZERO;
        self.uncommitted_bytes = 0;
        self.drop_reads();
        self.drop_streams();
        let (next, durable) = (self.log.last().next(), self.log.durable);
        for member in &mut self.progress {
            let matched = if member.id == self.id { durable } else { Index::ZERO };
            member.reset(matched, next);
        }
    }

    fn draw_election_timeout(&mut self) {
        let base = self.options.election_ticks;
        let jitter = self.random.below(u64::from(base)) as u32;
        let ranked = self.leaderless_elections < LEADERLESS_ELECTION_COUNT_MAX;
        let rank = if ranked { self.options.rank.saturating_mul(self.options.rank_ticks) } else { 0 };
        self.election_timeout = base.saturating_add(jitter).saturating_add(rank);
    }

    pub(crate) fn become_follower(&mut self, term: Term, leader: NodeId) {
        self.reset(term);
        self.role = Role::Follower;
        self.leader = leader;
    }

    fn become_pre_candidate(&mut self) {
        self.progress.iter_mut().for_each(|member| member.vote = None);
        self.own_vote = None;
        self.role = Role::PreCandidate;
        self.leader = NodeId::NONE;
    }

    fn become_candidate(&mut self) {
        self.reset(self.hard_state.term.next());
        self.set_hard_state(self.hard_state.term, self.id);
        self.role = Role::Candidate;
    }

    fn become_leader(&mut self) {
        assert!(self.role == Role::Candidate, "only a candidate can become leader");
        self.reset(self.hard_state.term);
        self.role = Role::Leader;
        self.leader = self.id;
        self.leaderless_elections = 0;
        if let Some(at) = self.progress_index(self.id) {
            self.progress[at].become_replicate();
            self.progress[at].recently_active = true;
        }
        // The log may contain unapplied configuration changes. No new change may be proposed until they are applied.
        self.pending_configuration = self.log.last();
        self.pending_entry = Some(PendingEntry::TermStart);
    }
}
