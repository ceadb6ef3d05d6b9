//! In-memory log metadata: run-length encoded terms of all entries, and chain values and lengths of the recent ones.
//!
//! ```text
//!   base        ring_first                       durable   last
//!    ▼             ▼                                ▼        ▼
//!    ·─────────────█████████████████████████████████▓▓▓▓▓▓▓▓▓█
//!     terms only    terms, chains, lengths           being written
//! ```
//!
//! The runs are sorted by index and by term, start right after the base, and cover everything up to `last`. The ring
//! caches the last entries without gaps.

use std::collections::VecDeque;

use tidemill_core::ids::{Index, Term};

use crate::entry::{EntryId, EntryKind, EntryMeta};
use crate::ids::Chain;
use crate::limits::TERM_RUN_COUNT_MAX;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Slot {
    chain: Chain,
    length: u32,
    kind: EntryKind,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Run {
    pub(crate) first: Index,
    pub(crate) term: Term,
}

/// The metadata of the log, without the contents of its entries.
#[derive(Debug, Clone)]
pub struct Log {
    base: EntryId,
    pub(crate) runs: VecDeque<Run>,
    pub(crate) ring: VecDeque<Slot>,
    pub(crate) ring_capacity: usize,
    last: Index,
    pub(crate) durable: Index,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    /// Incremented by each truncation. A durability report from an earlier epoch may refer to replaced entries.
    pub(crate) epoch: u64,
}

impl Log {
    /// Creates an empty log after `base` that caches the chain values of the last `recent_entry_count` entries.
    pub fn new(base: EntryId, recent_entry_count: usize) -> Self {
        assert!(recent_entry_count >= 1, "the cache must hold at least one entry");
        Self {
            base,
            runs: VecDeque::with_capacity(64),
            ring: VecDeque::with_capacity(recent_entry_count),
            ring_capacity: recent_entry_count,
            last: base.index,
            durable: base.index,
            commit: base.index,
            applied: base.index,
            epoch: 0,
        }
    }

    /// Appends the next entry. Also used to rebuild the log at startup, from the first entry in the journal.
    pub fn push(&mut self, entry: &EntryMeta) {
        assert_eq!(entry.index, self.last.next(), "entries must be consecutive");
        assert!(entry.term >= self.last_term(), "terms must not decrease");
        if self.runs.back().is_none_or(|run| run.term != entry.term) {
            assert!(self.runs.len() < TERM_RUN_COUNT_MAX, "too many terms since the last compaction");
            self.runs.push_back(Run { first: entry.index, term: entry.term });
        }
        if self.ring.len() == self.ring_capacity {
            self.ring.pop_front();
        }
        self.ring.push_back(Slot { chain: entry.chain, length: entry.length, kind: entry.kind });
        self.last = entry.index;
    }

    /// Skips ahead to a later entry of the last entry's term. Only the term is known for the skipped entries. Used to
    /// rebuild the log at startup.
    pub fn push_distant(&mut self, entry: &EntryMeta) {
        assert!(entry.index > self.last, "entries must be in order");
        assert!(self.runs.back().is_some_and(|run| run.term == entry.term), "the term must not change");
        self.ring.clear();
        self.last = Index::new(entry.index.get() - 1);
        self.push(entry);
    }

    /// Removes all entries after `index`.
    pub(crate) fn truncate(&mut self, index: Index) {
        assert!(index >= self.commit, "cannot truncate committed entries: {index} < {}", self.commit);
        assert!(index < self.last, "nothing to truncate");
        let removed = self.last.distance_from(index) as usize;
        self.ring.truncate(self.ring.len().saturating_sub(removed));
        while self.runs.back().is_some_and(|run| run.first > index) {
            self.runs.pop_back();
        }
        self.last = index;
        self.durable = self.durable.min(index);
        self.epoch += 1;
    }

    /// Discards all entries and restarts the log after `base`, which is durable, committed and applied.
    pub(crate) fn restart(&mut self, base: EntryId) {
        let (capacity, epoch) = (self.ring_capacity, self.epoch + 1);
        assert!(base.index >= self.commit, "a snapshot must not lower the commit index");
        self.runs.clear();
        self.ring.clear();
        self.base = base;
        self.ring_capacity = capacity;
        self.last = base.index;
        (self.durable, self.commit, self.applied) = (base.index, base.index, base.index);
        self.epoch = epoch;
    }

    /// Discards the entries up to `base`, which a snapshot covers.
    pub(crate) fn compact(&mut self, base: EntryId) {
        assert!(base.index <= self.applied, "not applied yet: {} > {}", base.index, self.applied);
        assert!(base.index <= self.durable, "not durable yet: {} > {}", base.index, self.durable);
        while self.runs.len() > 1 && self.runs[1].first <= base.index.next() {
            self.runs.pop_front();
        }
        self.base = base;
        if base.index >= self.last {
            self.runs.clear();
        }
        if let Some(run) = self.runs.front_mut() {
            run.first = run.first.max(base.index.next());
        }
        let kept = self.last.distance_from(base.index) as usize;
        while self.ring.len() > kept {
            self.ring.pop_front();
        }
    }

    /// Replaces the entries up to `base`, including corrupt ones, with a snapshot that is durable and applied. Later
    /// entries are kept.
    pub(crate) fn cover(&mut self, base: EntryId) {
        assert!(self.applied < base.index && base.index <= self.last, "the snapshot is out of range");
        self.applied = base.index;
        (self.durable, self.commit) = (self.durable.max(base.index), self.commit.max(base.index));
        self.compact(base);
        if let Some(run) = self.runs.front_mut() {
            // A corrupt entry was given its predecessor's term, which may be lower than the snapshot's.
            run.term = run.term.max(base.term);
        }
    }

    /// The entry just before the first entry of the log, which is the last entry of a snapshot.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// The index of the last entry, durable or not.
    pub fn last(&self) -> Index {
        self.last
    }

    /// The term of the last entry.
    pub fn last_term(&self) -> Term {
        self.runs.back().map_or(self.base.term, |run| run.term)
    }

    /// The highest index known to be committed.
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// The highest index known to be durable on this replica.
    pub fn durable(&self) -> Index {
        self.durable
    }

    /// The highest index applied to the state machine.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The term of the entry at `index`, or `None` if it is before the base or after the last entry.
    pub fn term(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index < self.base.index || index > self.last {
            return None;
        }
        let at = self.runs.partition_point(|run| run.first <= index);
        Some(self.runs[at - 1].term)
    }

    fn slot(&self, index: Index) -> Option<&Slot> {
        let from_end = self.last.get().checked_sub(index.get())? as usize;
        self.ring.len().checked_sub(from_end + 1).map(|at| &self.ring[at])
    }

    /// The chain value at `index`, if it is cached.
    pub fn chain(&self, index: Index) -> Option<Chain> {
        if index == self.base.index { Some(self.base.chain) } else { self.slot(index).map(|slot| slot.chain) }
    }

    /// Replaces the placeholder metadata of a corrupt entry that has been repaired.
    pub(crate) fn repair(&mut self, entry: &EntryMeta) {
        let from_end = self.last.distance_from(entry.index) as usize;
        if let Some(at) = self.ring.len().checked_sub(from_end + 1) {
            self.ring[at] = Slot { chain: entry.chain, length: entry.length, kind: entry.kind };
        }
        self.set_term(entry.index, entry.term);
    }

    /// Sets the actual term of a repaired entry, which had been given its predecessor's term. The rest of its run gets
    /// the term too: if the term is higher than the run's, those entries must also be corrupt.
    fn set_term(&mut self, index: Index, term: Term) {
        let at = self.runs.partition_point(|run| run.first <= index) - 1;
        let run = self.runs[at];
        if run.term == term {
            return;
        }
        assert!(term > run.term, "terms must not decrease");
        match self.runs.get_mut(at + 1).filter(|next| next.term == term) {
            Some(next) => next.first = index,
            None => self.runs.insert(at + 1, Run { first: index, term }),
        }
        if run.first == index {
            self.runs.remove(at);
        }
    }

    /// The size in the journal of the entry at `index`, if it is cached.
    pub fn length(&self, index: Index) -> Option<u32> {
        self.slot(index).map(|slot| slot.length)
    }

    /// The last committed entry that is neither a configuration change nor as short as `empty_length`. An entry that is too
    /// old to tell counts as such an entry.
    pub fn last_committed_with_data(&self, empty_length: u32) -> Index {
        let has_data = |index: &Index| {
            self.slot(*index)
                .is_none_or(|slot| slot.kind != EntryKind::Configuration && slot.length > empty_length)
        };
        let base = self.base().index;
        (base.get() + 1..=self.commit.get()).rev().map(Index::new).find(has_data).unwrap_or(base)
    }

    /// Whether `(from, to]` may contain a configuration change. Any entry that is not cached may be one.
    pub(crate) fn may_change_configuration(&self, from: Index, to: Index) -> bool {
        self.first_change(from, to).is_some()
    }

    /// The first entry in `(from, to]` that may be a configuration change.
    pub(crate) fn first_change(&self, from: Index, to: Index) -> Option<Index> {
        let may_change =
            |index: &Index| self.slot(*index).is_none_or(|slot| slot.kind == EntryKind::Configuration);
        (from.get() + 1..=to.get()).map(Index::new).find(may_change)
    }

    /// The last uncommitted configuration change that is followed by another one.
    pub(crate) fn second_to_last_change(&self) -> Option<Index> {
        let is_change =
            |index: &Index| self.slot(*index).is_some_and(|slot| slot.kind == EntryKind::Configuration);
        let uncommitted = (self.commit.get() + 1..=self.last.get()).rev().map(Index::new);
        uncommitted.filter(is_change).nth(1)
    }

    /// Returns the highest index at or below `index` whose term is at most `term`, and that entry's term if it is
    /// known. This lets the leader backtrack over a conflict by whole terms instead of one entry per round trip.
    pub(crate) fn conflict_hint(&self, index: Index, term: Term) -> (Index, Option<Term>) {
        let mut index = index;
        while index > Index::ZERO {
            match self.term(index) {
                None => return (index, None),
                Some(ours) if ours <= term => return (index, Some(ours)),
                Some(_) if index == self.base.index => index = Index::new(index.get() - 1),
                Some(_) => {
                    let at = self.runs.partition_point(|run| run.first <= index);
                    index = Index::new(self.runs[at - 1].first.get() - 1);
                }
            }
        }
        (Index::ZERO, None)
    }

    /// Whether a log that ends at `(term, index)` is at least as up to date as this one.
    pub(crate) fn is_up_to_date(&self, term: Term, index: Index) -> bool {
        (term, index) >= (self.last_term(), self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(terms: &[u64]) -> Log {
        let base = EntryId { index: Index::new(10), term: Term::new(1), chain: Chain::new(1010) };
        let mut log = Log::new(base, 3);
        for (at, term) in terms.iter().enumerate() {
            let index = 11 + at as u64;
            log.push(&EntryMeta {
                index: Index::new(index),
                term: Term::new(*term),
                chain_before: Chain::new(1000 + index - 1),
                chain: Chain::new(1000 + index),
                length: index as u32,
                kind: EntryKind::Normal,
            });
        }
        log
    }

    #[test]
    fn knows_all_terms_and_recent_chains() {
        let mut log = log(&[1, 1, 3, 3, 6]);
        let term = |log: &Log, index| log.term(Index::new(index)).map(Term::get);
        let terms: Vec<_> = (9..=16).map(|index| term(&log, index)).collect();
        assert_eq!(terms, [None, Some(1), Some(1), Some(1), Some(3), Some(3), Some(6), None]);
        assert_eq!(log.chain(Index::new(12)), None);
        assert_eq!(log.chain(Index::new(13)), Some(Chain::new(1013)));
        assert_eq!(log.chain(Index::new(10)), Some(Chain::new(1010)));
        log.truncate(Index::new(13));
        assert_eq!(
            (log.last_term(), log.chain(log.last()), log.epoch),
            (Term::new(3), Some(Chain::new(1013)), 1)
        );
        log.truncate(Index::new(11));
        assert_eq!((log.last_term(), term(&log, 12)), (Term::new(1), None));
    }

    /// Regression test for simulator seed 104849.
    #[test]
    fn repair_restores_terms() {
        let mut log = log(&[1, 1, 1, 1, 6]);
        let entry = |index: u64, term| EntryMeta {
            index: Index::new(index),
            term: Term::new(term),
            chain_before: Chain::new(0),
            chain: Chain::new(index),
            length: 1,
            kind: EntryKind::Normal,
        };
        for (index, term) in [(14, 6), (13, 3), (12, 3), (11, 1)] {
            log.repair(&entry(index, term));
        }
        let terms: Vec<_> = (11..=15).map(|index| log.term(Index::new(index)).unwrap().get()).collect();
        assert_eq!(terms, [1, 3, 3, 6, 6]);
        assert_eq!(log.runs.len(), 3);
    }

    #[test]
    fn hints_jump_over_terms() {
        let log = log(&[1, 1, 3, 3, 6]);
        let check = |index, at_most, hint, term: Option<u64>| {
            let found = log.conflict_hint(Index::new(index), Term::new(at_most));
            assert_eq!(found, (Index::new(hint), term.map(Term::new)));
        };
        check(15, 6, 15, Some(6));
        check(15, 5, 14, Some(3));
        check(15, 2, 12, Some(1));
        check(15, 0, 9, None);
        check(20, 0, 20, None);
    }

    #[test]
    fn compaction_keeps_the_rest() {
        let mut log = log(&[1, 1, 3, 3, 6]);
        (log.durable, log.commit, log.applied) = (Index::new(15), Index::new(15), Index::new(15));
        log.compact(EntryId { index: Index::new(13), term: Term::new(3), chain: Chain::new(1013) });
        assert_eq!(log.term(Index::new(12)), None);
        assert_eq!(log.term(Index::new(13)), Some(Term::new(3)));
        assert_eq!(log.term(Index::new(14)), Some(Term::new(3)));
        log.compact(EntryId { index: Index::new(15), term: Term::new(6), chain: Chain::new(1015) });
        assert_eq!((log.last_term(), log.chain(log.last())), (Term::new(6), Some(Chain::new(1015))));
    }
}
