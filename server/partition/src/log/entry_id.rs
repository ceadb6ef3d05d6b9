//! Conversions between the journal's and Raft's descriptions of an entry.

use tidemill_core::ids::{Index, Term};
use tidemill_journal::{ENTRY_HEADER_BYTES, EntryHeader, LogPosition};
use tidemill_raft::{Chain, EntryId, EntryKind, EntryMeta};

/// The last entry of a log that ends at `position`.
pub(crate) fn entry_id(position: LogPosition) -> EntryId {
    let chain = position.chain.expect("a snapshot knows its chain value");
    EntryId { index: Index::new(position.index), term: Term::new(position.term), chain: Chain::new(chain) }
}

/// Raft's metadata for an entry.
pub(crate) fn meta_of(header: &EntryHeader) -> EntryMeta {
    let bare = header.record_count == 0 && header.length as usize > ENTRY_HEADER_BYTES;
    EntryMeta {
        index: Index::new(header.index),
        term: Term::new(header.term),
        chain_before: Chain::new(header.chain_before),
        chain: Chain::new(header.checksum),
        length: header.length,
        kind: if bare { EntryKind::Configuration } else { EntryKind::Normal },
    }
}

/// The end position of a log whose last entry has this header.
pub(crate) fn log_position_after(header: &EntryHeader) -> LogPosition {
    LogPosition {
        index: header.index,
        chain: Some(header.checksum),
        term: header.term,
        next_position: header.next_position().expect("validated when the entry was appended"),
    }
}
