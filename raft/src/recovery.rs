//! What a replica does after its disk has lost acknowledged entries (protocol-aware recovery, Alagappan et al., FAST
//! 2018).
//!
//! **Suspect tail**: entries at the end of the log are gone. They may have counted for a commit, so the replica acts as
//! if it still had them: it votes only for a log that holds them too, and does not campaign. This ends in one of three
//! ways:
//!
//! - A leader has sent entries until the durable log is as good as what was lost.
//! - Other replicas prove, in a later term than that of the lost entries, that they never had them. An entry is
//!   committed only when a quorum has it, and a replica that lacks it is no part of that quorum.
//! - All voters have answered, and none has the entries, though some may have lost entries themselves. That happens
//!   when a power loss tears the same write on two disks. No wait brings the entries back, so the replica reports the
//!   loss and goes on. A group of one voter does so at once.
//!
//! **Amnesia**: everything is gone, terms and votes included. Neither votes nor acknowledgements of the replica count.
//! The group makes it a learner. It may become a voter again when it has applied an entry E that its leader proposed
//! *after* hearing of the loss, and that was committed without its acknowledgement, while it was a learner.
//!
//! That keeps one leader a term. Suppose that replica B voted for X in term t with its lost disk, and that leader L of
//! term u lets it rejoin with entry E:
//!
//! - *t < u*: B has reached term u, and never votes in term t again.
//! - *t = u*: L has won term t. B stores L as its vote before it counts.
//! - *t > u*: a majority without B has E. Any majority for X would need one of its replicas, and that one refuses: X
//!   was in term t already when E was written, and never got it.
//!
//! Acknowledgements of the lost disk do not count once the leader knows of the loss. Each disk has a number, which
//! every answer carries, and a leader lets one disk rejoin, not the next one.
//!
//! **Old copy**: an old copy in place of a lost disk has the earlier number and shows no loss. The leader knows of a
//! later disk, waits for that one, and ignores the copy. So a replica has amnesia when several heartbeats in a row let
//! another one of its disks rejoin. It loses nothing by that: the leader counts no answer of this disk.

use tidemill_core::ids::{Index, Term};

use crate::entry::EntryId;
use crate::ids::NodeId;
use crate::limits::DAMAGE_COUNT_MAX;
use crate::log::Log;
use crate::member_set::{MEMBER_COUNT_MAX, MemberSet};
use crate::message::{Body, Losses, Message};
use crate::options::{Damage, SuspectTail};
use crate::output::{Alarm, Role};
use crate::progress::Progress;
use crate::quorum::committed_jointly;
use crate::raft::Raft;

/// So many heartbeats in a row have to name another disk. A single one may be late.
const OTHER_DISK_COUNT: u32 = 8;

/// What another replica has, as its answer to a question about lost entries says.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Nack {
    pub(crate) peer: NodeId,
    pub(crate) last: Index,
    pub(crate) last_term: Term,
    /// It may have had more.
    pub(crate) may_have_lost: bool,
    /// A change of the group that is not applied here: from this entry on the group may be another one.
    pub(crate) unapplied_change: Option<Index>,
}

/// What this replica has lost, and how far its recovery is.
#[derive(Debug)]
pub(crate) struct Recovery {
    pub(crate) suspect_tail: Option<SuspectTail>,
    /// Answers of other replicas, in a later term than that of the lost entries.
    pub(crate) nacks: Vec<Nack>,
    pub(crate) damages: Vec<Damage>,
    pub(crate) repair_ticks: u32,
    pub(crate) repair_peer: usize,
    /// Replicas outside the known configuration that have sent a message since the damage was found.
    pub(crate) unknown_peers: MemberSet,
    /// Requests for damaged entries since one of them came.
    pub(crate) repair_request_count: usize,
    /// A committed entry that is another one in the leader's log.
    pub(crate) diverged: Option<Index>,
    /// Requests of other replicas that no leader has served.
    pub(crate) unserved_request_count: u32,
    amnesia: bool,
    incarnation: u64,
    rejoin: Index,
    /// Heartbeats in a row that name another disk of this replica.
    other_disk_count: u32,
}

impl Recovery {
    pub(crate) fn new(
        suspect_tail: Option<SuspectTail>,
        damages: &[Damage],
        (amnesia, incarnation): (bool, u64),
        log: &Log,
    ) -> Self {
        assert!(damages.len() <= DAMAGE_COUNT_MAX, "more damage than can be repaired entry by entry");
        assert!(
            damages.iter().all(|damage| damage.first <= damage.last && damage.last < log.last()),
            "damage lies before an intact entry; at the end of the log it is a suspect tail"
        );
        let suspect_tail = suspect_tail.filter(|suspect_tail| {
            (suspect_tail.last_term, suspect_tail.last_index) > (log.last_term(), log.last())
        });
        let mut own = Vec::with_capacity(DAMAGE_COUNT_MAX);
        own.extend_from_slice(damages);
        Self {
            suspect_tail,
            nacks: Vec::with_capacity(2 * MEMBER_COUNT_MAX),
            damages: own,
            repair_ticks: 0,
            repair_peer: 0,
            unknown_peers: MemberSet::EMPTY,
            repair_request_count: 0,
            diverged: None,
            unserved_request_count: 0,
            amnesia,
            incarnation,
            rejoin: Index::ZERO,
            other_disk_count: 0,
        }
    }
}

impl Raft {
    /// What this replica lost at the end of its log, and has not got back.
    pub fn suspect_tail(&self) -> Option<SuspectTail> {
        self.recovery.suspect_tail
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

    /// Whether a candidate whose log ends there holds all that was lost here.
    pub(crate) fn is_safe_to_elect(&self, last_term: Term, last_index: Index) -> bool {
        let lost =
            self.recovery.suspect_tail.map(|suspect_tail| (suspect_tail.last_term, suspect_tail.last_index));
        lost.is_none_or(|lost| (last_term, last_index) >= lost)
    }

    pub(crate) fn losses(&self) -> Losses {
        let (amnesia, incarnation) = (self.recovery.amnesia, self.recovery.incarnation);
        let gone = self.first_irreparable();
        let tail = self.recovery.suspect_tail.is_some() || amnesia || gone.is_some();
        let last = gone.map_or(self.log.last(), |first| Index::new(first.get() - 1));
        Losses { tail, amnesia, incarnation, last }
    }

    pub(crate) fn note_suspect_tail(&mut self, suspect_tail: SuspectTail) {
        let both = self.with_suspect_tail(suspect_tail);
        if self.recovery.suspect_tail != Some(both) {
            self.recovery.nacks.clear();
            self.recovery.suspect_tail = Some(both);
        }
    }

    /// The known suspect tail together with `other`.
    pub(crate) fn with_suspect_tail(&self, other: SuspectTail) -> SuspectTail {
        self.recovery.suspect_tail.map_or(other, |known| known.and(other))
    }

    /// Forgets the suspect tail when the durable log is as good as what was lost.
    pub(crate) fn resolve_suspect_tail(&mut self) {
        let Some(suspect_tail) = self.recovery.suspect_tail else { return };
        let durable = self.log.durable;
        let term = self.log.term(durable).expect("the durable end lies within the log");
        if (term, durable) >= (suspect_tail.last_term, suspect_tail.last_index) {
            self.recovery.suspect_tail = None;
            self.recovery.nacks.clear();
        }
    }

    /// In a group of one voter no other replica can have what was lost.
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
            let last = self.recovery.suspect_tail.take().expect("it is overruled").last_index;
            self.output.alarms.push(Alarm::SuspectTailDismissed { last });
        }
    }

    /// Asks the others for lost entries, instead of an election, which this replica must not start.
    pub(crate) fn query_suspect_tail(&mut self) {
        let Some(suspect_tail) = self.recovery.suspect_tail else { return };
        if self.hard_state.term <= suspect_tail.last_term {
            // A replica that answers in this term takes no more entries from the leader of the lost ones.
            self.become_follower(suspect_tail.last_term.next(), NodeId::NONE);
        }
        let query = Body::SuspectTailQuery { applied: self.log.applied, commit: self.commit_id() };
        // After a membership change a learner may be a voter. The change itself may be among the lost entries, so that
        // only the logs of the others show it.
        let may_regroup = self.log.first_change(self.log.applied, self.log.last()).is_some()
            || self.recovery.nacks.iter().any(|nack| nack.unapplied_change.is_some());
        for at in 0..self.progress.len() {
            let to = self.progress[at].id;
            if to != self.id && (may_regroup || self.configuration.is_voter(to)) {
                self.send(to, query);
            }
        }
    }

    pub(crate) fn commit_id(&self) -> EntryId {
        let index = self.log.commit;
        let known = self.log.term(index).zip(self.known_chain(index));
        known.map_or(EntryId::default(), |(term, chain)| EntryId { index, term, chain })
    }

    /// Another replica knows that this entry is committed. Changes of the group before it can be applied then. They
    /// decide which replicas have to be asked, and which may lead.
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

    /// The last lost entry that may be committed, according to all answers: its term and index.
    fn possibly_committed(&mut self, suspect_tail: SuspectTail) -> Option<(Term, Index)> {
        let (nacks, configuration) = (&self.recovery.nacks, &self.configuration);
        let nack_of = |id: NodeId| nacks.iter().find(|nack| nack.peer == id);
        let possible = |id| {
            let missing_from = nack_of(id).filter(|nack| !nack.may_have_lost).map(|nack| nack.last.get());
            let own = (id == self.id).then_some(suspect_tail.last_index.get());
            Some(own.or(missing_from).unwrap_or(u64::MAX))
        };
        let committed = committed_jointly(&configuration.voters, &configuration.outgoing, possible);
        // Behind a change that may be committed, other quorums count. Their members are not known here, unless the
        // change can only be the end of a joint configuration, which adds no member.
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
        let voters = configuration.voters.iter().chain(configuration.outgoing.iter());
        let mut others = voters.filter(|id| *id != self.id);
        let all_answered = others.all(|id| nack_of(id).is_some());
        if !all_answered || !is_group_known && !self.has_asked_all() {
            return Some((suspect_tail.last_term, last_index));
        }
        let may_be_alone = change.is_some() && configuration.voters.as_slice() == [self.id];
        if is_group_known && !may_be_alone && nacks.iter().all(|nack| !nack.may_have_lost) {
            // One of the others has every committed entry, so the term is at most that of their last entries.
            let of_others = nacks.iter().map(|nack| nack.last_term).max();
            return Some((
                of_others.map_or(suspect_tail.last_term, |term| term.min(suspect_tail.last_term)),
                last_index,
            ));
        }
        // No replica has more than this.
        let kept = nacks.iter().map(|nack| (nack.last_term, nack.last)).max();
        let kept = kept.unwrap_or_default().max((self.log.last_term(), self.log.last()));
        if kept >= (suspect_tail.last_term, last_index) {
            return Some((suspect_tail.last_term, last_index));
        }
        self.output.alarms.push(Alarm::SuspectTailDismissed { last: last_index });
        Some(kept)
    }

    /// The leader's side: entries that a replica has lost no longer count as acknowledged. `false` when the answer came
    /// from an earlier disk, or from before the replica had rejoined.
    pub(crate) fn note_losses(&mut self, at: usize, losses: &Losses) -> bool {
        let last = self.log.last();
        let member = &mut self.progress[at];
        let is_known = losses.incarnation > 0 && losses.incarnation == member.incarnation;
        if losses.amnesia && !member.amnesiac && is_known {
            // The message is late: after another loss the disk would have another number.
            return false;
        }
        if !losses.amnesia && member.incarnation == 0 {
            member.incarnation = losses.incarnation;
        }
        if member.amnesiac && !losses.amnesia {
            if member.incarnation != losses.incarnation {
                return false;
            }
            // It has rejoined.
            (member.amnesiac, member.rejoin_from) = (false, Index::ZERO);
        }
        let forgot = losses.amnesia && !(member.amnesiac && member.incarnation == losses.incarnation);
        if forgot {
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
            // A learner is no part of the quorum, but it may get a snapshot when it answers.
            member.recently_active = member.learner;
        }
        if losses.tail && !forgot {
            member.regress(losses.last);
        }
        // A failover entry may have been waiting only for this member, and no other acknowledgment will follow.
        if forgot && self.maybe_commit() {
            self.announce_commit();
            if self.transfer_awaits_commit {
                self.maybe_finish_transfer();
            }
        }
        true
    }

    /// What a heartbeat tells a member that lost its disk: which entry it has to apply before it counts again, and with
    /// which disk. Zero before the member is a learner and the entry is applied here.
    pub(crate) fn rejoin_of(&self, member: &Progress) -> (Index, u64) {
        let learns = member.amnesiac && self.configuration.learners.contains(member.id);
        let may = learns && self.log.applied >= member.rejoin_from;
        if may { (member.rejoin_from, member.incarnation) } else { (Index::ZERO, 0) }
    }

    pub(crate) fn note_rejoin(&mut self, rejoin: Index, of: u64) {
        let is_of_other = rejoin > Index::ZERO && of != self.recovery.incarnation;
        self.recovery.other_disk_count = if is_of_other { self.recovery.other_disk_count + 1 } else { 0 };
        if self.recovery.other_disk_count >= OTHER_DISK_COUNT && !self.recovery.amnesia {
            self.recovery.amnesia = true;
            self.output.alarms.push(Alarm::DiskOutdated);
        }
        if self.recovery.amnesia && rejoin > Index::ZERO && of == self.recovery.incarnation {
            self.recovery.rejoin = rejoin;
            if !self.hard_state.vote.is_some() {
                // The lost disk may have voted in this term, which its leader has won.
                self.set_hard_state(self.hard_state.term, self.leader);
            }
            self.settle_amnesia();
        }
    }

    pub(crate) fn settle_amnesia(&mut self) {
        let rejoin = self.recovery.rejoin;
        let applied = rejoin > Index::ZERO && self.log.applied >= rejoin;
        if self.recovery.amnesia && applied && self.configuration.learners.contains(self.id) {
            self.recovery.amnesia = false;
        }
    }

    /// A replica that started with amnesia has learned that it is a founder of its group and has never voted. It takes
    /// part from now on. The replica that should lead campaigns soon.
    pub fn found(&mut self) {
        assert!(self.recovery.amnesia && self.hard_state == Default::default(), "it has said nothing so far");
        assert!(self.log.last() == Index::ZERO && self.configuration.is_voter(self.id), "a founder");
        self.recovery.amnesia = false;
        self.generation_probe_ticks = 0;
        self.become_follower(self.hard_state.term, NodeId::NONE);
        if self.options.rank == 0 {
            // By then the others know that they are founders.
            self.election_elapsed = self.election_timeout.saturating_sub(self.options.heartbeat_ticks + 1);
        }
        self.settle();
    }
}
