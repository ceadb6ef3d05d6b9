//! The follower's side of log replication. Appends are matched against the log by term and chain value.

use tidemill_core::ids::{Index, Term};

use crate::divergence::Comparison;
use crate::entry::EntryMeta;
use crate::ids::NodeId;
use crate::message::{Append, AppendReply, Body};
use crate::options::SuspectTail;
use crate::output::{Alarm, LogOperation, Role};
use crate::raft::Raft;

impl Raft {
    pub(crate) fn on_append(&mut self, from: NodeId, append: &Append, entries: &[EntryMeta]) {
        if self.is_installing() {
            return;
        }
        if !self.is_consistent(append, entries) {
            self.output.alarms.push(Alarm::BrokenAppend { from });
            return;
        }
        self.repair_from_append(append, entries);
        if self.splits_corrupt_range(append) {
            return;
        }
        let commit = self.log.commit;
        if append.previous_index <= commit {
            match self.compare_committed(append, entries) {
                Comparison::Conflict(index) => return self.on_divergence(from, index),
                Comparison::Same(last) if append.previous_index < commit => {
                    self.recovery.diverged = None;
                    let body = Body::AppendReply(self.acknowledgement(last));
                    return self.reply(from, self.hard_state.term, body, last);
                }
                Comparison::Unknown if append.previous_index < commit => return self.report_commit(from),
                Comparison::Same(_) | Comparison::Unknown => {}
            }
        }
        self.recovery.diverged = None;
        match self.agreement(append, entries) {
            Agreement::Yes => self.accept(from, append, entries),
            Agreement::No => {
                self.reject_append(from, append.previous_index, append.previous_index, append.previous_term)
            }
            Agreement::Mismatch => {
                // This entry is not known to be committed, so the leader's log replaces it.
                let before = Index::new(append.previous_index.get() - 1);
                self.reject_append(from, append.previous_index, before, append.previous_term);
            }
        }
    }

    /// Whether the entries match the append's header: they are consecutive, their terms are valid, and their chain
    /// values link up.
    fn is_consistent(&self, append: &Append, entries: &[EntryMeta]) -> bool {
        if append.count != entries.len() as u64
            || append.previous_index.get().checked_add(append.count).is_none()
        {
            return false;
        }
        let mut last = (append.previous_index, append.previous_term);
        for entry in entries {
            if entry.index != last.0.next() || entry.term < last.1 || entry.term > self.hard_state.term {
                return false;
            }
            last = (entry.index, entry.term);
        }
        self.skips_chain_check() || chains_match(append, entries)
    }

    #[cfg(not(feature = "sabotage"))]
    pub(crate) fn skips_chain_check(&self) -> bool {
        false
    }

    #[cfg(feature = "sabotage")]
    pub(crate) fn skips_chain_check(&self) -> bool {
        self.options.sabotage == crate::options::Sabotage::DropChainCheck
    }

    fn agreement(&self, append: &Append, entries: &[EntryMeta]) -> Agreement {
        let index = append.previous_index;
        if self.log.term(index) != Some(append.previous_term) {
            return Agreement::No;
        }
        match (self.known_chain(index), append.known_previous_chain(entries)) {
            (Some(ours), Some(theirs)) if ours != theirs && !self.skips_chain_check() => Agreement::Mismatch,
            _ => Agreement::Yes,
        }
    }

    fn accept(&mut self, from: NodeId, append: &Append, entries: &[EntryMeta]) {
        let last = append.last_index();
        let new = entries.iter().position(|entry| !self.has(entry));
        if let Some(at) = new {
            let first = entries[at].index;
            assert!(first > self.log.commit, "committed entries were already compared");
            let first = self.start_of_conflict(first);
            if first <= self.log.last() {
                self.truncate(Index::new(first.get() - 1));
            }
            for entry in entries.iter().filter(|entry| entry.index >= first) {
                self.log.push(entry);
            }
            self.output.log.push(LogOperation::Store { first, last });
        }
        self.commit_to(append.commit.min(last));
        let body = Body::AppendReply(self.acknowledgement(last));
        self.reply(from, self.hard_state.term, body, last);
    }

    fn has(&self, entry: &EntryMeta) -> bool {
        let same_chain = self.known_chain(entry.index).is_none_or(|chain| chain == entry.chain);
        if self.is_corrupt_at(entry.index) {
            // The term of a corrupt entry is unknown. The append spans the whole range, so its last entry decides.
            return same_chain;
        }
        self.log.term(entry.index) == Some(entry.term) && (same_chain || self.skips_chain_check())
    }

    pub(crate) fn truncate(&mut self, last: Index) {
        self.log.truncate(last);
        self.replies.drop_after(last);
        self.drop_corrupt_ranges_after(last);
        self.output.log.push(LogOperation::Truncate { last });
    }

    fn reject_append(&mut self, from: NodeId, rejected: Index, hint_from: Index, term: Term) {
        let (hint_index, hint_term) = self.log.conflict_hint(hint_from.min(self.log.last()), term);
        let body = Body::AppendReply(AppendReply {
            index: rejected,
            rejected: true,
            hint_index,
            hint_term: hint_term.unwrap_or(Term::ZERO),
            losses: self.losses(),
        });
        self.reply(from, self.hard_state.term, body, Index::ZERO);
    }

    pub(crate) fn on_heartbeat(
        &mut self,
        from: NodeId,
        commit: Index,
        read_round: u64,
        (rejoin, rejoin_of): (Index, u64),
    ) {
        assert!(self.role == Role::Follower, "only a follower handles a leader's messages");
        if commit > self.log.last() && !self.is_installing() && !self.may_have_lost_entries() {
            // This replica acknowledged the entry but no longer has it, although no corruption was detected at startup.
            self.output.alarms.push(Alarm::TailLost { last: commit });
            self.note_suspect_tail(SuspectTail { last_term: self.hard_state.term, last_index: commit });
        }
        if !self.is_installing() {
            self.commit_to(commit.min(self.log.last()));
        }
        self.note_rejoin(rejoin, rejoin_of);
        let body = Body::HeartbeatReply { read_round, losses: self.losses() };
        self.send(from, body);
    }
}

enum Agreement {
    Yes,
    No,
    Mismatch,
}

fn chains_match(append: &Append, entries: &[EntryMeta]) -> bool {
    let mut before = append.previous_chain;
    for entry in entries {
        if before.is_some_and(|chain| chain != entry.chain_before) {
            return false;
        }
        before = Some(entry.chain);
    }
    append.last_chain.is_none() || before.is_none() || before == append.last_chain
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Boot, Chain, Configuration, EntryId, EntryKind, HardState, Log, MemberSet, Options};

    #[test]
    fn a_replica_can_lead_after_a_truncation_has_emptied_its_cache() {
        let entry = |index: u64, term: u64| EntryMeta {
            index: Index::new(index),
            term: Term::new(term),
            chain_before: Chain::new(index - 1),
            chain: Chain::new(index),
            length: 1,
            kind: EntryKind::Normal,
        };
        let mut log = Log::new(EntryId::default(), 2);
        (1..=5).for_each(|index| log.push(&entry(index, 1)));
        let hard_state = HardState { term: Term::new(1), vote: NodeId::NONE };
        let configuration = Configuration::of_voters(MemberSet::of(&[1]).unwrap());
        let mut raft = Raft::new(Options::new(NodeId::new(1)), Boot::new(hard_state, log, configuration));
        raft.truncate(Index::new(2));
        raft.campaign();
        raft.hard_state_durable(raft.hard_state_version);
        assert_eq!(raft.propose(&entry(3, 2)), Ok(()));
    }
}
