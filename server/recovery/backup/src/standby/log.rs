//! Copies the archived log of one partition into a mirror.

use std::cmp::Reverse;

use tidemill_core::ids::PartitionId;
use tidemill_journal::{EntryHeader, Identity, LogPosition, PACKED_HEADER_BYTES};

use super::Mirror;
use super::base::{Base, CatalogEntry, EntryId};
use super::mirror::local;
use crate::archive::{ClockError, Piece, TopicChange, decode, list_pieces_after};
use crate::content::StoredEntry;
use crate::key::hex;
use crate::restore_point::is_catalog_event;
use crate::{BackupError, Store};

/// The pieces that one update copies per partition and backup, so that all partitions advance together.
const PIECE_COUNT_MAX: usize = 8;

/// The log of one partition during one update.
pub(super) struct LogCopy<'a> {
    pub(super) source: &'a Store,
    pub(super) mirror: &'a Mirror,
    pub(super) identity: Identity,
    /// A later timestamp comes from a wrong clock.
    pub(super) plausible_ms: i64,
    pub(super) clock_errors: &'a [ClockError],
}

/// Why copying stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// No piece continues the log.
    End,
    /// The next update will probably find more.
    Unfinished,
}

impl LogCopy<'_> {
    /// Extends the log of all bases for which it ends at `from`.
    pub(super) fn extend(&self, bases: &mut [Base], mut from: EntryId) -> Result<Stop, BackupError> {
        let mut pieces = list_pieces_after(self.source, self.identity, from.index)?;
        // A restore prefers the same piece if several continue the log.
        pieces.sort_unstable_by_key(|piece| (Reverse((piece.to_ms, piece.last)), piece.first, piece.after));
        'next: for _ in 0..PIECE_COUNT_MAX {
            let at =
                LogPosition { index: from.index, chain: Some(from.chain), term: from.term, next_position: 1 };
            let mut stop = Ok(Stop::End);
            for piece in pieces.iter().filter(|piece| piece.may_continue(&at)) {
                match self.copy(piece, bases, from) {
                    Ok(None) => stop = Ok(Stop::Unfinished),
                    Ok(Some(end)) if end == from => {}
                    Ok(Some(end)) => {
                        from = end;
                        continue 'next;
                    }
                    // Another piece may have the same entries.
                    Err(error @ BackupError::Corrupt { .. }) => stop = Err(error),
                    Err(error) => return Err(error),
                }
            }
            return stop;
        }
        Ok(Stop::Unfinished)
    }

    /// Verifies and stores a piece if it continues the log. Returns the end of the log, or `None` if the primary has
    /// merged the piece into a longer one since the listing.
    fn copy(&self, piece: &Piece, bases: &mut [Base], from: EntryId) -> Result<Option<EntryId>, BackupError> {
        let name = piece.object();
        // The mirror may have it for an older backup. A corrupt copy is replaced.
        let (bytes, packed) = match self.mirror.store().get(&name) {
            Ok(Some(bytes)) => (bytes, None),
            _ => {
                let Some(packed) = self.source.read(&name)? else { return Ok(None) };
                self.mirror.count_download(packed.len());
                (self.source.unpack(&name, &packed)?, Some(packed))
            }
        };
        let entries = decode(piece, &bytes)?;
        let new = &entries[(from.index + 1 - piece.first) as usize..];
        if new[0].0.chain_before != from.chain {
            return Ok(Some(from));
        }
        let (catalog, topics) = self.catalog_changes(new);
        for topic in &topics {
            self.mirror.change(|store| store.put(&topic.object(self.identity.cluster), &[]))?;
        }
        if let Some(packed) = packed {
            self.mirror.change(|store| store.overwrite(&name, packed))?;
        }
        self.remove_parts_of(piece, &entries)?;

        let last = EntryId { index: piece.last, term: new[new.len() - 1].0.term, chain: piece.after };
        // The next entry may have the same time as the last one.
        let is_correct = |ms: &i64| {
            let mut errors = self.clock_errors.iter().filter(|error| error.partition == piece.partition());
            *ms <= self.plausible_ms && !errors.any(|error| error.affects(piece.last, *ms))
        };
        let last_ms = new.iter().rev().find_map(|(_, entry)| entry.time_ms());
        let covered_ms = last_ms.filter(is_correct).map_or(0, |ms| ms - 1);
        let new_bytes: usize = new.iter().map(|(_, entry)| PACKED_HEADER_BYTES + entry.payload.len()).sum();
        for base in bases {
            let reported_ms = base.point().time_ms;
            let end = base.ends.get_mut(&piece.partition()).filter(|end| end.entry == from);
            let Some(end) = end else { continue };
            (end.entry, end.covered_ms) = (last, end.covered_ms.max(covered_ms));
            base.log_bytes += new_bytes as u64;
            base.catalog.extend_from_slice(&catalog);
            topics.iter().for_each(|topic| base.change_topic(topic, reported_ms));
        }
        Ok(Some(last))
    }

    fn catalog_changes(
        &self,
        entries: &[(EntryHeader, StoredEntry<'_>)],
    ) -> (Vec<CatalogEntry>, Vec<TopicChange>) {
        let (mut catalog, mut topics) = (Vec::new(), Vec::new());
        for (_, entry) in entries.iter().filter(|_| self.identity.partition == PartitionId::CATALOG.get()) {
            let mut time_ms = None;
            entry.for_each_record(|record| {
                if is_catalog_event(record) {
                    time_ms = Some(record.header.timestamp);
                    topics.extend(TopicChange::of_record(record));
                }
            });
            catalog.extend(time_ms.map(|time_ms| CatalogEntry { time_ms, records: hex(entry.payload) }));
        }
        (catalog, topics)
    }

    /// Removes the local pieces that `piece` contains completely.
    fn remove_parts_of(
        &self,
        piece: &Piece,
        entries: &[(EntryHeader, StoredEntry<'_>)],
    ) -> Result<(), BackupError> {
        let is_part = |other: &&Piece| {
            *other != piece
                && piece.first <= other.first
                && other.last <= piece.last
                && entries[(other.last - piece.first) as usize].0.checksum == other.after
        };
        let stored = local(list_pieces_after(self.mirror.store(), self.identity, piece.first - 1))?;
        let parts: Vec<String> = stored.iter().filter(is_part).map(Piece::object).collect();
        if parts.is_empty() { Ok(()) } else { self.mirror.change(|store| store.remove_all(parts)) }
    }
}
