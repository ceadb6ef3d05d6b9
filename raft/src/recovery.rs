//! Recovery after a disk has lost acknowledged entries (protocol-aware recovery, Alagappan et al., FAST 2018).
//!
//! **Suspect tail**: entries at the end of the log are lost. They may have counted toward a commit, so the replica acts
//! as if it still had them: it votes only for candidates whose logs would include them, and it does not campaign. This
//! ends in one of three ways:
//!
//! - A leader replicates entries until the durable log is at least as up to date as the lost one.
//! - Other replicas confirm, in a later term than that of the lost entries, that they never had them. An entry is
//!   committed only if a quorum has it, and those replicas cannot be part of that quorum.
//! - All voters have responded and none has the entries, although some may have lost entries themselves. This happens
//!   when a power loss tears the same write on two disks. Waiting cannot bring the entries back, so the replica reports
//!   the loss and continues. The only voter of a group does so immediately.
//!
//! **Amnesia**: everything is lost, including the term and vote. The replica's votes and acknowledgments do not count,
//! and the group demotes it to a learner. It may be promoted again once it has applied an entry E that its leader
//! proposed *after* learning of the loss, and that was committed without its acknowledgment, while it was a learner.
//!
//! This preserves one leader per term. Suppose that replica B voted for X in term t before it lost its disk, and that
//! leader L of term u lets it rejoin with entry E:
//!
//! - *t < u*: B has reached term u, and never votes in term t again.
//! - *t = u*: L has won term t. B stores L as its vote before it rejoins.
//! - *t > u*: a majority without B has E. Any majority for X would include one of those replicas, which denies its
//!   vote: X was already in term t when E was written, and never received it.
//!
//! Acknowledgments from the lost disk do not count once the leader knows of the loss. Each disk has an *incarnation*
//! number, which responses carry, and the leader's permission to rejoin applies to one incarnation only.
//!
//! **Old copy**: a lost disk that is restored from an old copy has an earlier incarnation and shows no loss. The leader
//! waits for the later incarnation and ignores the copy. A replica therefore assumes amnesia if several consecutive
//! heartbeats invite another incarnation to rejoin. This costs nothing, as the leader ignores its responses anyway.
//!
//! **Rollback**: the driver may learn in another way that the disk is an old copy. It has then lost an unknown number of entries
//! and votes, which is a suspect tail without an end, in a term above any that the group has reached. Unlike amnesia, this
//! lets a group whose disks were all rolled back continue with the newest of them.

use tidemill_core::ids::{Index, Term};

use crate::entry::EntryId;
use crate::generation::terms_in_generation;
use crate::ids::NodeId;
use crate::limits::CORRUPT_RANGE_COUNT_MAX;
use crate::log::Log;
use crate::member_set::{MEMBER_COUNT_MAX, MemberSet};
use crate::message::{Body, Losses, Message};
use crate::options::{CorruptRange, SuspectTail};
use crate::output::{Alarm, Role};
use crate::progress::Progress;
use crate::quorum::committed_jointly;
use crate::raft::Raft;

/// The number of consecutive heartbeats that must name another incarnation. A single one may just be delayed.
const MISMATCH_COUNT_MAX: u32 = 8;

/// The end of a suspect tail whose length is unknown.
pub(crate) const UNKNOWN_END: Index = Index::new(1 << 62);
/// The number of elections that may have happened without the knowledge of the peer which has detected a rollback.
const ROLLBACK_TERM_MARGIN: u64 = 10_000;
/// The terms that a replica skips when it gives up a tail without an end. Every leader that it elects sees this gap.
const LOSS_TERM_GAP: u64 = 1_000_000;

/// A peer's response to a query about lost entries, which shows where its log ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Nack {
    pub(crate) peer: NodeId,
    pub(crate) last: Index,
    pub(crate) last_term: Term,
    /// The peer has lost data too, so its log may have been longer.
    pub(crate) may_have_lost: bool,
    /// The peer's first possible configuration change that is not applied here. Later entries may have another quorum.
    pub(crate) unapplied_change: Option<Index>,
}

/// This replica's data loss and the progress of its recovery.
#[derive(Debug)]
pub(crate) struct Recovery {
    pub(crate) suspect_tail: Option<SuspectTail>,
    /// The latest response of each peer, from a later term than that of the lost entries.
    pub(crate) nacks: Vec<Nack>,
    pub(crate) corrupt_ranges: Vec<CorruptRange>,
    pub(crate) repair_ticks: u32,
    pub(crate) repair_peer: usize,
    /// Replicas outside the known configuration that have sent a message since the corruption was found.
    pub(crate) unknown_peers: MemberSet,
    /// The number of repair requests since an entry was last repaired.
    pub(crate) repair_request_count: usize,
    /// The index of a committed entry that conflicts with the leader's log.
    pub(crate) diverged: Option<Index>,
    /// The number of requests from peers that no leader has served. See `nonvoter_leader.rs`.
    pub(crate) unserved_request_count: u32,
    amnesia: bool,
    incarnation: u64,
    rejoin: Index,
    /// The number of consecutive heartbeats that named another incarnation of this replica.
    mismatch_count: u32,
}

impl Recovery {
    pub(crate) fn new(
        suspect_tail: Option<SuspectTail>,
        corrupt_ranges: &[CorruptRange],
        (amnesia, incarnation): (bool, u64),
        log: &Log,
    ) -> Self {
        assert!(corrupt_ranges.len() <= CORRUPT_RANGE_COUNT_MAX, "too many corrupt ranges to repair");
        assert!(
            corrupt_ranges.iter().all(|corrupt| corrupt.first <= corrupt.last && corrupt.last < log.last()),
            "a corrupt range must be followed by an intact entry; otherwise it is a suspect tail"
        );
        let suspect_tail = suspect_tail.filter(|suspect_tail| {
            (suspect_tail.last_term, suspect_tail.last_index) > (log.last_term(), log.last())
        });
        let mut own = Vec::with_capacity(CORRUPT_RANGE_COUNT_MAX);
        own.extend_from_slice(corrupt_ranges);
        Self {
            suspect_tail,
            nacks: Vec::with_capacity(2 * MEMBER_COUNT_MAX),
            corrupt_ranges: own,
            repair_ticks: 0,
            repair_peer: 0,
            unknown_peers: MemberSet::EMPTY,
            repair_request_count: 0,
            diverged: None,
            unserved_request_count: 0,
            amnesia,
            incarnation,
            rejoin: Index::ZERO,
            mismatch_count: 0,
        }
    }
}

impl Raft {
    /// The entries that were lost from the end of the log and have not been recovered.
    pub fn suspect_tail(&self) -> Option<SuspectTail> {
        self.recovery.suspect_tail
    }

    /// Reports that the disk is an old copy. `term_count` is the highest [`terms_in_generation`] that a peer knows. The term
    /// advances beyond it, so that no lost vote is cast again, and the next leader's first entry resolves the suspect tail.
    pub fn note_rollback(&mut self, term_count: u64) {
        if self.health.is_silent() {
            return;
        }
        let term = self.hard_state.term;
        let last_term = Term::new(
            term.get() + term_count.saturating_sub(terms_in_generation(term)) + ROLLBACK_TERM_MARGIN,
        );
        self.become_follower(last_term.next(), NodeId::NONE);
        self.note_suspect_tail(SuspectTail::endless(last_term));
        self.finish_input();
    }

    fn dismiss(&mut self, last: Index) {
        if last == UNKNOWN_END {
            self.output.alarms.push(Alarm::RollbackAccepted);
            self.become_follower(Term::new(self.hard_state.term.get() + LOSS_TERM_GAP), NodeId::NONE);
        } else {
            self.output.alarms.push(Alarm::SuspectTailDismissed { last });
        }
    }

    /// Whether the group has continued without an intact majority, and has committed no entry with data since. See
    /// [`Log::last_committed_with_data`].
    pub fn follows_loss(&self, empty_length: u32) -> bool {
        let term = self.hard_state.term;
        terms_in_generation(term) >= LOSS_TERM_GAP && {
            let last = self.log.term(self.log.last_committed_with_data(empty_length)).unwrap_or(Term::ZERO);
            term.get().saturating_sub(last.get()) >= LOSS_TERM_GAP
        }
    }

    /// Whether this replica lost its disk and has not rejoined.
    pub fn is_amnesiac(&self) -> bool {
        self.recovery.amnesia
    }

    pub(crate) fn may_have_lost_entries(&self) -> bool {
        self.recovery.suspect_tail.is_some() || self.recovery.amnesia
    }

    pub(crate) fn may_vote(&self) -> bool {
        !self.recovery.amnesia
    }

    /// Whether a candidate with this last entry is at least as up to date as the suspect tail.
    pub(crate) fn is_safe_to_elect(&self, last_term: Term, last_index: Index) -> bool {
        let lost =
            self.recovery.suspect_tail.map(|suspect_tail| (suspect_tail.last_term, suspect_tail.last_index));
        lost.is_none_or(|lost| (last_term, last_index) >= lost)
    }

    pub(crate) fn losses(&self) -> Losses {
        let (amnesia, incarnation) = (self.recovery.amnesia, self.recovery.incarnation);
        let irreparable = self.first_irreparable();
        let tail = self.recovery.suspect_tail.is_some() || amnesia || irreparable.is_some();
        let last = irreparable.map_or(self.log.last(), |first| Index::new(first.get() - 1));
        Losses { tail, amnesia, incarnation, last }
    }

    pub(crate) fn note_suspect_tail(&mut self, suspect_tail: SuspectTail) {
        let both = self.with_suspect_tail(suspect_tail);
        if self.recovery.suspect_tail != Some(both) {
            self.recovery.nacks.clear();
            self.recovery.suspect_tail = Some(both);
        }
    }

    /// Merges `other` with the current suspect tail.
    pub(crate) fn with_suspect_tail(&self, other: SuspectTail) -> SuspectTail {
        self.recovery.suspect_tail.map_or(other, |known| known.and(other))
    }

    /// Clears the suspect tail once the durable log is at least as up to date.
    pub(crate) fn resolve_suspect_tail(&mut self) {
        let Some(suspect_tail) = self.recovery.suspect_tail else { return };
        let durable = self.log.durable;
        let term = self.log.term(durable).expect("the durable index is within the log");
        if (term, durable) >= (suspect_tail.last_term, suspect_tail.last_index) {
            self.recovery.suspect_tail = None;
            self.recovery.nacks.clear();
        }
    }

    /// Whether this replica has a suspect tail and is the only voter, so that there is no other copy to wait for.
    pub(crate) fn can_dismiss_suspect_tail(&self) -> bool {
        let configuration = &self.configuration;
        let alone = configuration.voters.len() == 1 && !configuration.is_joint();
        alone
            && configuration.voters.contains(self.id)
            && self.recovery.suspect_tail.is_some()
            && !self.recovery.amnesia
    }

    pub(crate) fn dismiss_suspect_tail_alone(&mut self) {
        if self.can_dismiss_suspect_tail() {
            let last = self.recovery.suspect_tail.take().expect("checked above").last_index;
            self.dismiss(last);
        }
    }

    /// Queries the peers about the lost entries. This replaces the election that this replica must not start.
    pub(crate) fn query_suspect_tail(&mut self) {
        let Some(suspect_tail) = self.recovery.suspect_tail else { return };
        if self.hard_state.term <= suspect_tail.last_term {
            // A peer that responds in this term accepts no more entries from the leader that wrote the lost ones.
            self.become_follower(suspect_tail.last_term.next(), NodeId::NONE);
        }
        let query = Body::SuspectTailQuery { applied: self.log.applied, commit: self.commit_id() };
        // After a membership change a learner may be a voter. The change itself may be among the lost entries, so that
        // only the logs of the others show it.
        let may_be_reconfigured = self.log.first_change(self.log.applied, self.log.last()).is_some()
            || self.recovery.nacks.iter().any(|nack| nack.unapplied_change.is_some());
        for at in 0..self.progress.len() {
            let to = self.progress[at].id;
            if to != self.id && (may_be_reconfigured || self.configuration.is_voter(to)) {
                self.send(to, query);
            }
        }
    }

    pub(crate) fn commit_id(&self) -> EntryId {
        let index = self.log.commit;
        let known = self.log.term(index).zip(self.known_chain(index));
        known.map_or(EntryId::default(), |(term, chain)| EntryId { index, term, chain })
    }

    /// Advances the commit index to an entry that a peer knows to be committed. Earlier configuration changes can then
    /// be applied, which determines the replicas to query and those that may lead.
    pub(crate) fn learn_commit(&mut self, from: NodeId, commit: EntryId) {
        let agrees = self.log.term(commit.index) == Some(commit.term)
            && self.known_chain(commit.index) == Some(commit.chain);
        if agrees && self.role != Role::Leader && self.configuration.contains(from) {
            self.commit_to(commit.index);
        }
    }

    pub(crate) fn on_suspect_tail_query(&mut self, from: NodeId, applied: Index, known: EntryId) {
        if self.is_installing() {
            return;
        }
        if self.role == Role::Leader {
            self.on_commit_of_follower(from, known);
        } else {
            self.note_unserved_request();
        }
        self.learn_commit(from, known);
        let (last, last_term, commit) = (self.log.last(), self.log.last_term(), self.commit_id());
        let (may_have_lost, unapplied_change) =
            (self.may_have_lost_entries(), self.log.first_change(applied, last));
        let body = Body::SuspectTailReply { last, last_term, commit, may_have_lost, unapplied_change };
        self.reply(from, self.hard_state.term, body, Index::ZERO);
    }

    pub(crate) fn on_suspect_tail_reply(&mut self, message: &Message, nack: Nack, commit: EntryId) {
        if self.is_outvoted(message, commit) {
            return;
        }
        let Some(suspect_tail) = self.recovery.suspect_tail else { return };
        self.learn_commit(message.from, commit);
        if message.term <= suspect_tail.last_term || self.progress_index(message.from).is_none() {
            return;
        }
        self.recovery.nacks.retain(|known| known.peer != nack.peer);
        self.recovery.nacks.push(nack);
        let own = (self.log.last_term(), self.log.last());
        let possible = self.possibly_committed(suspect_tail).filter(|possible| *possible > own);
        self.recovery.suspect_tail =
            possible.map(|(last_term, last_index)| SuspectTail { last_term, last_index });
        if possible.is_none() {
            self.recovery.nacks.clear();
        }
    }

    /// The term and index of the last lost entry that may be committed, given the responses so far.
    fn possibly_committed(&mut self, suspect_tail: SuspectTail) -> Option<(Term, Index)> {
        let (nacks, configuration) = (&self.recovery.nacks, &self.configuration);
        let nack_of = |id: NodeId| nacks.iter().find(|nack| nack.peer == id);
        let possible = |id| {
            let missing_from = nack_of(id).filter(|nack| !nack.may_have_lost).map(|nack| nack.last.get());
            let own = (id == self.id).then_some(suspect_tail.last_index.get());
            Some(own.or(missing_from).unwrap_or(u64::MAX))
        };
        let committed = committed_jointly(&configuration.voters, &configuration.outgoing, possible);
        // Entries after a possibly committed configuration change have a different quorum. Its members are unknown
        // here, unless the change can only be leaving a joint configuration, which adds no member.
        let changes = nacks
            .iter()
            .filter_map(|nack| nack.unapplied_change)
            .chain(self.log.first_change(self.log.applied, self.log.last()));
        let change = changes.min().filter(|change| change.get() <= committed);
        let (committed, is_group_known) = match change {
            None => (committed, true),
            Some(change) if self.only_leaves_joint(change) => {
                (committed_jointly(&configuration.voters, &MemberSet::default(), possible), true)
            }
            Some(_) => (u64::MAX, false),
        };
        if committed <= self.log.last().get() {
            return None;
        }
        let last_index = suspect_tail.last_index.min(Index::new(committed));
        let all_responded = (configuration.voters.iter().chain(configuration.outgoing.iter()))
            .all(|id| id == self.id || nack_of(id).is_some());
        if !all_responded || !is_group_known && !self.has_all_responses() {
            return Some((suspect_tail.last_term, last_index));
        }
        let may_be_alone = change.is_some() && configuration.voters.as_slice() == [self.id];
        if is_group_known && !may_be_alone && nacks.iter().all(|nack| !nack.may_have_lost) {
            // One of the others has every committed entry, so the term is at most that of their last entries.
            let peer_term = nacks.iter().map(|nack| nack.last_term).max();
            return Some((
                peer_term.map_or(suspect_tail.last_term, |term| term.min(suspect_tail.last_term)),
                last_index,
            ));
        }
        // The most up-to-date log that any replica still has.
        let best_log = nacks.iter().map(|nack| (nack.last_term, nack.last)).max();
        let best_log = best_log.unwrap_or_default().max((self.log.last_term(), self.log.last()));
        if best_log >= (suspect_tail.last_term, last_index) {
            return Some((suspect_tail.last_term, last_index));
        }
        self.dismiss(last_index);
        Some(best_log)
    }

    /// On the leader: withdraws the acknowledgments of entries that a member has lost. Returns `false` if the response
    /// is stale, because it is from an earlier incarnation or from before the member rejoined.
    pub(crate) fn note_losses(&mut self, at: usize, losses: &Losses) -> bool {
        let last = self.log.last();
        let member = &mut self.progress[at];
        let is_known = losses.incarnation > 0 && losses.incarnation == member.incarnation;
        if losses.amnesia && !member.amnesiac && is_known {
            // The message is stale: a second disk loss would have changed the incarnation.
            return false;
        }
        if !losses.amnesia && member.incarnation == 0 {
            member.incarnation = losses.incarnation;
        }
        if member.amnesiac && !losses.amnesia {
            if member.incarnation != losses.incarnation {
                return false;
            }
            // The member has rejoined.
            (member.amnesiac, member.rejoin_from) = (false, Index::ZERO);
        }
        let is_new_loss = losses.amnesia && !(member.amnesiac && member.incarnation == losses.incarnation);
        if is_new_loss {
            (member.amnesiac, member.incarnation, member.rejoin_from) =
                (true, losses.incarnation, last.next());
            member.forget(losses.last.min(last));
            if !member.learner {
                let peer = member.id;
                self.output.alarms.push(Alarm::PeerLostDisk { peer });
            }
        }
        let member = &mut self.progress[at];
        if losses.amnesia {
            // A learner does not affect check-quorum, and must count as active to be sent a snapshot.
            member.recently_active = member.learner;
        }
        if losses.tail && !is_new_loss {
            member.regress(losses.last);
        }
        // A failover entry may have been waiting only for this member, and no other acknowledgment will follow.
        if is_new_loss && self.maybe_commit() {
            self.announce_commit();
            if self.transfer_awaits_commit {
                self.maybe_finish_transfer();
            }
        }
        true
    }

    /// The heartbeat fields for a member with amnesia: the index that it must apply to rejoin, and its incarnation.
    /// Both are zero until the member is a learner and the leader has applied that index.
    pub(crate) fn rejoin_of(&self, member: &Progress) -> (Index, u64) {
        let is_learner = member.amnesiac && self.configuration.learners.contains(member.id);
        let can_rejoin = is_learner && self.log.applied >= member.rejoin_from;
        if can_rejoin { (member.rejoin_from, member.incarnation) } else { (Index::ZERO, 0) }
    }

    pub(crate) fn note_rejoin(&mut self, rejoin: Index, of: u64) {
        let is_other = rejoin > Index::ZERO && of != self.recovery.incarnation;
        self.recovery.mismatch_count = if is_other { self.recovery.mismatch_count + 1 } else { 0 };
        if self.recovery.mismatch_count >= MISMATCH_COUNT_MAX && !self.recovery.amnesia {
            self.recovery.amnesia = true;
            self.output.alarms.push(Alarm::DiskOutdated);
        }
        if self.recovery.amnesia && rejoin > Index::ZERO && of == self.recovery.incarnation {
            self.recovery.rejoin = rejoin;
            if !self.hard_state.vote.is_some() {
                // The replica may have voted in this term with its lost disk. Record the winner so it cannot revote.
                self.set_hard_state(self.hard_state.term, self.leader);
            }
            self.maybe_end_amnesia();
        }
    }

    pub(crate) fn maybe_end_amnesia(&mut self) {
        let rejoin = self.recovery.rejoin;
        let applied = rejoin > Index::ZERO && self.log.applied >= rejoin;
        if self.recovery.amnesia && applied && self.configuration.learners.contains(self.id) {
            self.recovery.amnesia = false;
        }
    }

    /// Ends the amnesia of a replica that turns out to be an initial member of a new group, and so has never voted. The
    /// preferred leader campaigns shortly afterward.
    pub fn bootstrap(&mut self) {
        assert!(self.recovery.amnesia && self.hard_state == Default::default(), "the replica must be new");
        assert!(
            self.log.last() == Index::ZERO && self.configuration.is_voter(self.id),
            "not an initial voter"
        );
        self.recovery.amnesia = false;
        self.generation_probe_ticks = 0;
        self.become_follower(self.hard_state.term, NodeId::NONE);
        if self.options.rank == 0 {
            // Leave the other initial members one heartbeat interval to bootstrap.
            self.election_elapsed = self.election_timeout.saturating_sub(self.options.heartbeat_ticks + 1);
        }
        self.finish_input();
    }
}
