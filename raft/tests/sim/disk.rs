//! The simulated disk contents and network messages.

use tidemill_core::ids::{Index, Term};
use tidemill_raft::message::Message;
use tidemill_raft::{
    Chain, Configuration, ConfigurationChange, CorruptRange, EntryId, EntryKind, EntryMeta, HardState,
    SuspectTail,
};

use super::rng::mix;

/// An entry with its payload.
#[derive(Debug, Clone, Copy)]
pub struct Entry {
    pub meta: EntryMeta,
    pub payload: u64,
    pub change: Option<ConfigurationChange>,
    pub damaged: bool,
}

impl Entry {
    /// Creates an entry that is chained to `before`.
    pub fn sealed(
        index: Index,
        term: Term,
        before: Chain,
        payload: u64,
        change: Option<ConfigurationChange>,
    ) -> Self {
        let chain = Chain::new(mix(before.get() ^ mix(index.get() ^ mix(term.get() ^ mix(payload)))));
        let kind = if change.is_some() { EntryKind::Configuration } else { EntryKind::Normal };
        let meta = EntryMeta { index, term, chain_before: before, chain, length: 100, kind };
        Self { meta, payload, change, damaged: false }
    }
}

/// The state at an index.
#[derive(Debug, Clone, Copy)]
pub struct Snapshot {
    pub last_included: EntryId,
    pub configuration: Configuration,
    pub digest: u64,
}

/// A message with its payload.
#[derive(Debug, Clone)]
pub struct Envelope {
    pub message: Message,
    pub entries: Vec<Entry>,
    pub snapshot: Option<Snapshot>,
}

/// The state that survives a crash.
#[derive(Debug, Clone)]
pub struct Disk {
    pub hard_state: HardState,
    pub commit: Index,
    /// The indexes of the last two applied configuration changes.
    pub changes: (Index, Index),
    pub journal: Vec<Entry>,
    pub snapshot: Snapshot,
    pub suspect_tail: Option<SuspectTail>,
}

/// The corrupt ranges that startup would find. The entry after a range provides the chain value of its last entry.
pub fn damages_of(journal: &[Entry]) -> Vec<CorruptRange> {
    let mut corrupt_ranges: Vec<CorruptRange> = Vec::new();
    for pair in journal.windows(2).filter(|pair| pair[0].damaged) {
        let last = pair[0].meta.index;
        match corrupt_ranges.last_mut().filter(|corrupt| corrupt.last.next() == last) {
            Some(corrupt) => corrupt.last = last,
            None => corrupt_ranges.push(CorruptRange { first: last, last, chain_of_last: Chain::default() }),
        }
        corrupt_ranges.last_mut().expect("the list is not empty").chain_of_last = pair[1].meta.chain_before;
    }
    corrupt_ranges
}
