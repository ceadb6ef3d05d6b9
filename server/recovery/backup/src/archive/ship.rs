//! Sends the log of one partition to the archive.
//!
//! Each turn sends what is new as a piece. Pieces are joined when a later one is as long as those before it, as binary
//! counters carry: a log that grows slowly leaves few pieces, and each entry is sent a few times at most.

use tidemill_journal::{Identity, JournalHandle, ReadError, chain_start};

use super::Piece;
use super::reach::Archive;
use super::topic_change::TopicChange;
use crate::content::{KeptEntry, put_entry};
use crate::limits::{BASE_COUNT_MAX, LOG_PIECE_BYTES_MAX};
use crate::manifest::Complete;
use crate::moment::CATALOG_PARTITION;
use crate::overview::{complete_backups, is_making};
use crate::{BackupError, BackupId, Progress, Store};

/// What the store has of a cluster, for brokers that send its log.
#[derive(Debug)]
pub struct Stored {
    cluster_id: u64,
    /// The last backups, the newest one first. The log after each of them is needed.
    bases: Vec<(BackupId, Complete)>,
    /// When the newest of them was taken, epoch ms.
    pub newest_ms: Option<i64>,
    /// A backup is being made: it may become the first one.
    pub is_making: bool,
    archive: Archive,
}

impl Stored {
    /// Looks.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn read(store: &Store, cluster_id: u64) -> Result<Self, BackupError> {
        // In this order: a backup that ends in between is complete in the list.
        let is_making = is_making(store)?;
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
        Ok(Self { cluster_id, bases, newest_ms, is_making, archive: Archive::read(store, cluster_id)? })
    }

    /// Whether there is a backup that log can be behind.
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

    /// The last entry of a partition that is there; 0 without any.
    pub fn last_index(&self, partition: u32) -> u64 {
        self.archive.pieces(partition).iter().map(|piece| piece.last).max().unwrap_or(0)
    }
}

/// An entry, and its chain value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Point {
    index: u64,
    chain: u64,
}

/// Entries that were read, in their form in the store.
struct Gathered {
    bytes: Vec<u8>,
    end: Point,
    /// Times of the first and the last record, epoch ms.
    times_ms: Option<(i64, i64)>,
    topics: Vec<TopicChange>,
}

/// The log of a partition on its way to the store.
pub struct LogStream {
    journal: JournalHandle,
    identity: Identity,
    /// All up to here is there.
    sent: Point,
    last_ms: i64,
    /// The last pieces that were written here, with their bytes: longer ones first.
    recent: Vec<(Piece, usize)>,
}

/// Whether a log has an entry; `None` when that entry is gone or not there yet.
fn has(journal: &JournalHandle, identity: Identity, point: Point) -> Result<Option<bool>, ReadError> {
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
    /// Goes on where the store's log of a partition ends, or begins behind the earliest backup that the journal leads on
    /// from. `None` while there is a gap between what the store has and what the journal has: then the next backup is the
    /// first that log is behind.
    /// `is_damaged`: the journal could not be read where the store's log ends, so it begins behind the newest backup.
    pub fn resume(
        journal: &JournalHandle,
        partition: u32,
        stored: &Stored,
        is_damaged: bool,
    ) -> Option<Self> {
        let identity = Identity { cluster: stored.cluster_id, partition };
        let cut_of = |(_, base): &(BackupId, Complete)| {
            let cut = base.cuts.iter().find(|cut| cut.partition == partition);
            // A partition that has come since is there from its first entry on.
            let start = Point { index: 0, chain: chain_start(identity) };
            (cut.map_or(start, |cut| Point { index: cut.index, chain: cut.chain }), 0)
        };
        let newest = cut_of(stored.bases.first()?);
        let mut pieces: Vec<&Piece> = stored.archive.pieces(partition).iter().collect();
        pieces.sort_unstable_by_key(|piece| (piece.last, piece.to_ms));
        let ends =
            pieces.iter().rev().map(|piece| (Point { index: piece.last, chain: piece.after }, piece.to_ms));
        let first = is_damaged.then_some(newest);
        let mut points = first.into_iter().chain(ends).chain(stored.bases.iter().rev().map(cut_of));
        // What cannot be read now is no place to go on from.
        let is_there = |point: Point| matches!(has(journal, identity, point), Ok(Some(true)));
        let (sent, last_ms) = points.find(|(point, _)| is_there(*point))?;
        Some(Self { journal: journal.clone(), identity, sent, last_ms, recent: Vec::new() })
    }

    /// The last entry that the store has.
    pub fn sent_index(&self) -> u64 {
        self.sent.index
    }

    /// Sends all up to an entry.
    ///
    /// # Errors
    /// The journal cannot be read, or the store fails. Nothing is lost: the next call goes on where this one ended.
    pub fn send(&mut self, store: &Store, end: u64, progress: &Progress) -> Result<(), BackupError> {
        while self.sent.index < end {
            progress.check()?;
            let new = self.gather(self.sent, end)?;
            for topic in &new.topics {
                store.put(&topic.object(self.identity.cluster), &[])?;
            }
            let (mut joined, mut bytes) = (self.recent.len(), new.bytes.len());
            while let Some((piece, length)) = joined.checked_sub(1).map(|at| self.recent[at]) {
                let is_there = piece.first >= self.journal.first_index();
                if !is_there || length > bytes || bytes + length > LOG_PIECE_BYTES_MAX {
                    break;
                }
                (joined, bytes) = (joined - 1, bytes + length);
            }
            let begin = self.recent.get(joined).map(|(piece, _)| *piece);
            let start =
                begin.map_or(self.sent, |piece| Point { index: piece.first - 1, chain: piece.before });
            let gathered = if begin.is_some() { self.gather(start, new.end.index)? } else { new };
            let known_ms = begin.map_or(self.last_ms, |piece| piece.from_ms);
            let (from_ms, to_ms) = gathered.times_ms.unwrap_or((known_ms, self.last_ms));
            let piece = Piece {
                identity: self.identity,
                first: start.index + 1,
                last: gathered.end.index,
                before: start.chain,
                after: gathered.end.chain,
                from_ms: from_ms.max(0),
                to_ms: to_ms.max(0),
            };
            assert!(piece.last > self.sent.index, "there is more in the store afterwards");
            store.put(&piece.object(), &gathered.bytes)?;
            (self.sent, self.last_ms) = (gathered.end, piece.to_ms);
            let parts = self.recent.split_off(joined);
            self.recent.push((piece, gathered.bytes.len()));
            if !parts.is_empty() {
                store.remove_all(parts.iter().map(|(part, _)| part.object()).collect())?;
            }
        }
        Ok(())
    }

    /// Reads entries behind a point up to `end`, or as many as a piece holds.
    fn gather(&self, start: Point, end: u64) -> Result<Gathered, BackupError> {
        let failed = |what: &dyn std::fmt::Display| unreadable(self.identity.partition, what);
        let mut gathered = Gathered { bytes: Vec::new(), end: start, times_ms: None, topics: Vec::new() };
        let mut reader = self.journal.reader();
        reader.seek_index(start.index + 1).map_err(|error| failed(&error))?;
        while gathered.end.index < end && gathered.bytes.len() < LOG_PIECE_BYTES_MAX {
            let entry = reader.next().map_err(|error| failed(&error))?;
            let entry = entry.ok_or_else(|| failed(&"a committed entry is missing"))?;
            let header = entry.header;
            if header.chain_before != gathered.end.chain {
                return Err(failed(&format!(
                    "entry {} does not continue the log that was already archived",
                    header.index
                )));
            }
            put_entry(&header, &mut gathered.bytes);
            gathered.bytes.extend_from_slice(entry.payload());
            gathered.end = Point { index: header.index, chain: header.checksum };
            let entry = KeptEntry::of(&header, entry.payload());
            if self.identity.partition == CATALOG_PARTITION {
                entry.for_each_record(|record| gathered.topics.extend(TopicChange::of_record(record)));
            }
            // All records of an entry have its time.
            if let Some(time_ms) = entry.time_ms() {
                let from_ms = gathered.times_ms.map_or(time_ms, |(from_ms, _)| from_ms);
                gathered.times_ms = Some((from_ms, time_ms));
            }
        }
        Ok(gathered)
    }
}

fn unreadable(partition: u32, error: &dyn std::fmt::Display) -> BackupError {
    BackupError::Local(format!("partition {partition}: {error}"))
}
