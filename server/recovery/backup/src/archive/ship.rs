//! Uploads the log of one partition to the archive.
//!
//! Each round uploads the new entries as one piece. A piece as long as its predecessors is merged with them, like the
//! carry in a binary counter. This leaves few pieces, and uploads each entry only a few times.

use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, JournalHandle, ReadError, chain_start};

use super::Piece;
use super::reach::Archive;
use super::topic_change::TopicChange;
use crate::content::{StoredEntry, put_entry};
use crate::limits::{BASE_COUNT_MAX, LOG_PIECE_BYTES_MAX};
use crate::manifest::Complete;
use crate::overview::{complete_backups, is_creating};
use crate::{BackupError, BackupId, Progress, Store};

/// A cluster's backups and archived log, as read from the store.
#[derive(Debug)]
pub struct StoreContents {
    cluster_id: u64,
    /// The most recent backups, newest first. The log after each of them is needed.
    bases: Vec<(BackupId, Complete)>,
    /// When the newest of them was taken, epoch ms.
    pub newest_ms: Option<i64>,
    /// Whether a backup is in progress. It may become the first base.
    pub is_creating: bool,
    archive: Archive,
}

impl StoreContents {
    /// Reads the cluster's complete backups and lists its archived log.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn read(store: &Store, cluster_id: u64) -> Result<Self, BackupError> {
        // Check the lock first, so that a backup that finishes in between is listed as complete.
        let is_creating = is_creating(store)?;
        let mut bases = Vec::new();
        for found in complete_backups(store)?.rev() {
            // A corrupt backup cannot be restored, so it needs no log.
            let (id, complete) = found?;
            let own = complete.ok().filter(|it| it.cluster_id == cluster_id && !it.cuts.is_empty());
            bases.extend(own.map(|complete| (id, complete)));
            if bases.len() == BASE_COUNT_MAX {
                break;
            }
        }
        bases.sort_by_key(|(_, complete)| std::cmp::Reverse(complete.began_ms));
        let newest_ms = bases.first().map(|(_, complete)| complete.began_ms);
        Ok(Self { cluster_id, bases, newest_ms, is_creating, archive: Archive::read(store, cluster_id)? })
    }

    /// Whether there is a base backup for the archived log to continue.
    pub fn has_base(&self) -> bool {
        !self.bases.is_empty()
    }

    /// The newest backup.
    pub fn newest(&self) -> Option<BackupId> {
        self.bases.first().map(|(id, _)| *id)
    }

    /// When the newest backup was completed, epoch ms.
    pub fn newest_ended_ms(&self) -> Option<i64> {
        self.bases.first().map(|(_, complete)| complete.ended_ms)
    }

    /// The latest time that can be restored with everything that was acknowledged before it, epoch ms.
    pub fn restorable_ms(&self) -> Option<i64> {
        let (_, newest) = self.bases.first()?;
        Some(self.archive.reach(newest, i64::MAX).unwrap_or_else(|| newest.covered_ms()))
    }

    /// The index of a partition's last archived entry; 0 if there is none.
    pub fn last_index(&self, partition: PartitionId) -> u64 {
        self.archive.pieces(partition).iter().map(|piece| piece.last).max().unwrap_or(0)
    }
}

/// An entry, and its chain value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Point {
    index: u64,
    chain: u64,
}

/// Entries that were read from the journal and encoded for the store.
struct Encoded {
    bytes: Vec<u8>,
    end: Point,
    /// Times of the first and the last record, epoch ms.
    times_ms: Option<(i64, i64)>,
    topics: Vec<TopicChange>,
}

/// Uploads a partition's log incrementally.
pub struct LogStream {
    journal: JournalHandle,
    identity: Identity,
    /// The last archived entry.
    sent: Point,
    last_ms: i64,
    /// The pieces that this stream uploaded most recently, with their sizes, longest first. They may still be merged.
    recent: Vec<(Piece, usize)>,
}

/// Whether the journal's entry at this index has this chain value; `None` if it was compacted or is not readable yet.
fn in_journal(journal: &JournalHandle, identity: Identity, point: Point) -> Result<Option<bool>, ReadError> {
    let Point { index, chain } = point;
    let (first, last) = (journal.first_index(), journal.readable_index());
    if index == 0 && first == 1 {
        return Ok(Some(chain == chain_start(identity)));
    }
    if index + 1 < first || index > last || (index + 1 == first && index == last) {
        return Ok(None);
    }
    let mut reader = journal.reader();
    let is_last = index == last;
    reader.seek_index(if is_last { index } else { index + 1 })?;
    let found = reader.next()?.map(|entry| entry.header);
    Ok(found.map(|header| chain == if is_last { header.checksum } else { header.chain_before }))
}

impl LogStream {
    /// Resumes at the end of the partition's archived log, or else at the oldest backup that the journal continues.
    /// Returns `None` if there is a gap between the store and the journal; archiving then resumes with the next backup.
    /// `is_corrupt` means that the journal is unreadable at the end of the archive, so the newest backup is tried
    /// first.
    pub fn resume(
        journal: &JournalHandle,
        partition: PartitionId,
        stored: &StoreContents,
        is_corrupt: bool,
    ) -> Option<Self> {
        let identity = Identity { cluster: stored.cluster_id, partition: partition.get() };
        let cut_of = |(_, base): &(BackupId, Complete)| {
            let cut = base.cuts.iter().find(|cut| cut.partition == partition);
            // A partition that was created after the backup is archived from its first entry.
            let start = Point { index: 0, chain: chain_start(identity) };
            (cut.map_or(start, |cut| Point { index: cut.index, chain: cut.chain }), 0)
        };
        let newest = cut_of(stored.bases.first()?);
        let mut pieces: Vec<&Piece> = stored.archive.pieces(partition).iter().collect();
        pieces.sort_unstable_by_key(|piece| (piece.last, piece.to_ms));
        let ends =
            pieces.iter().rev().map(|piece| (Point { index: piece.last, chain: piece.after }, piece.to_ms));
        let first = is_corrupt.then_some(newest);
        let mut points = first.into_iter().chain(ends).chain(stored.bases.iter().rev().map(cut_of));
        // An entry that cannot be read now is not a valid starting point.
        let is_present = |point: Point| matches!(in_journal(journal, identity, point), Ok(Some(true)));
        let (sent, last_ms) = points.find(|(point, _)| is_present(*point))?;
        Some(Self { journal: journal.clone(), identity, sent, last_ms, recent: Vec::new() })
    }

    /// The last entry that the store has.
    pub fn sent_index(&self) -> u64 {
        self.sent.index
    }

    /// Uploads all entries up to `end`.
    ///
    /// # Errors
    /// The journal cannot be read, or the store fails. The next call resumes where this one stopped.
    pub fn send(&mut self, store: &Store, end: u64, progress: &Progress) -> Result<(), BackupError> {
        while self.sent.index < end {
            progress.check()?;
            let new = self.read_entries(self.sent, end)?;
            for topic in &new.topics {
                store.put(&topic.object(self.identity.cluster), &[])?;
            }
            let (mut joined, mut bytes) = (self.recent.len(), new.bytes.len());
            while let Some((piece, length)) = joined.checked_sub(1).map(|at| self.recent[at]) {
                let is_present = piece.first >= self.journal.first_index();
                if !is_present || length > bytes || bytes + length > LOG_PIECE_BYTES_MAX {
                    break;
                }
                (joined, bytes) = (joined - 1, bytes + length);
            }
            let begin = self.recent.get(joined).map(|(piece, _)| *piece);
            let start =
                begin.map_or(self.sent, |piece| Point { index: piece.first - 1, chain: piece.before });
            let encoded = if begin.is_some() { self.read_entries(start, new.end.index)? } else { new };
            let known_ms = begin.map_or(self.last_ms, |piece| piece.from_ms);
            let (from_ms, to_ms) = encoded.times_ms.unwrap_or((known_ms, self.last_ms));
            let piece = Piece {
                identity: self.identity,
                first: start.index + 1,
                last: encoded.end.index,
                before: start.chain,
                after: encoded.end.chain,
                from_ms: from_ms.max(0),
                to_ms: to_ms.max(0),
            };
            assert!(piece.last > self.sent.index, "each upload extends the archive");
            store.put(&piece.object(), &encoded.bytes)?;
            (self.sent, self.last_ms) = (encoded.end, piece.to_ms);
            let parts = self.recent.split_off(joined);
            self.recent.push((piece, encoded.bytes.len()));
            if !parts.is_empty() {
                store.remove_all(parts.iter().map(|(part, _)| part.object()).collect())?;
            }
        }
        Ok(())
    }

    /// Reads the entries after `start`, up to `end` or the maximum size of a piece.
    fn read_entries(&self, start: Point, end: u64) -> Result<Encoded, BackupError> {
        let failed = |what: &dyn std::fmt::Display| {
            BackupError::Local(format!("partition {}: {what}", self.identity.partition))
        };
        let mut encoded = Encoded { bytes: Vec::new(), end: start, times_ms: None, topics: Vec::new() };
        let mut reader = self.journal.reader();
        reader.seek_index(start.index + 1).map_err(|error| failed(&error))?;
        while encoded.end.index < end && encoded.bytes.len() < LOG_PIECE_BYTES_MAX {
            let entry = reader.next().map_err(|error| failed(&error))?;
            let entry = entry.ok_or_else(|| failed(&"a committed entry is missing"))?;
            let header = entry.header;
            if header.chain_before != encoded.end.chain {
                return Err(failed(&format!(
                    "entry {} does not continue the log that was already archived",
                    header.index
                )));
            }
            put_entry(&header, &mut encoded.bytes);
            encoded.bytes.extend_from_slice(entry.payload());
            encoded.end = Point { index: header.index, chain: header.checksum };
            let entry = StoredEntry::of(&header, entry.payload());
            if self.identity.partition == PartitionId::CATALOG.get() {
                entry.for_each_record(|record| encoded.topics.extend(TopicChange::of_record(record)));
            }
            // All records of an entry have the same timestamp.
            if let Some(time_ms) = entry.time_ms() {
                let from_ms = encoded.times_ms.map_or(time_ms, |(from_ms, _)| from_ms);
                encoded.times_ms = Some((from_ms, time_ms));
            }
        }
        Ok(encoded)
    }
}
