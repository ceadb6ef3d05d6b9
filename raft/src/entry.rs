//! Entry metadata and the hard state. The contents of entries are stored in the journal.

use tidemill_core::ids::{Index, Term};

use crate::ids::Chain;

/// The type of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// An entry with records, or the empty entry that starts a term.
    Normal,
    /// A [`crate::ConfigurationChange`].
    Configuration,
}

/// An entry's index, identity and size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryMeta {
    /// The position in the log.
    pub index: Index,
    /// Term of the leader that wrote it.
    pub term: Term,
    /// The chain value of the previous entry.
    pub chain_before: Chain,
    /// The chain value of this entry.
    pub chain: Chain,
    /// The size in the journal, in bytes.
    pub length: u32,
    /// The entry type.
    pub kind: EntryKind,
}

/// Identifies an entry, such as the last one that a snapshot covers or the last committed one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EntryId {
    /// The position in the log.
    pub index: Index,
    /// The term in which the entry was written.
    pub term: Term,
    /// The entry's chain value.
    pub chain: Chain,
}

/// The term and vote, which must be durable before a vote or an acknowledgment is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HardState {
    /// The highest term seen.
    pub term: Term,
    /// The candidate that this replica voted for in `term`, or `NodeId::NONE`.
    pub vote: crate::ids::NodeId,
}
