//! Uploads the log of one partition to the archive.
//!
//! Each round uploads the new entries as one piece. A piece as long as its predecessors is merged with them, like the
//! carry in a binary counter. This leaves few pieces, and uploads each entry only a few times.

use std::collections::BTreeMap;

use tidemill_cluster::Lineage;
use tidemill_cluster::cut::CLOCK_DIFFERENCE_MS_MAX;
use tidemill_core::ErrorContext;
use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, JournalHandle, ReadError, chain_start};

use super::reach::Archive;
use super::topic_change::TopicChange;
use super::{ClockError, Piece};
use crate::completed::{complete_objects, of_cluster, read_listed};
use crate::content::{StoredEntry, put_entry};
use crate::histories::{History, histories};
use crate::limits::{BASE_COUNT_MAX, CLOCK_ERROR_MS_MIN, LOG_PIECE_BYTES_MAX};
use crate::manifest::Complete;
use crate::overview::is_creating;
use crate::{BackupError, BackupId, Progress, Store};

/// The number of other clusters whose activity is watched.
const OTHER_CLUSTER_COUNT_MAX: usize = 8;

/// A cluster's backups and archived log, as read from the store.
#[derive(Debug)]
pub struct StoreContents {
    pub(super) cluster_id: u64,
    /// The most recent backups, newest first. The log after each of them is needed.
    pub(crate) bases: Vec<(BackupId, Complete)>,
    /// When the newest of them was taken, epoch ms.
    pub newest_ms: Option<i64>,
    /// Whether a backup is in progress. It may become the first base.
    pub is_creating: bool,
    pub(crate) archive: Archive,
    /// Describes the last backup that was written, if its `complete` object is corrupt.
    pub(crate) unreadable: Option<String>,
    others: Vec<History>,
}

impl StoreContents {
    /// Reads the cluster's complete backups and lists its archived log.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn read(store: &Store, cluster_id: u64) -> Result<Self, BackupError> {
        // Check the lock first, so that a backup that finishes in between is listed as complete.
        let is_creating = is_creating(store)?;
        let listing = store.list("backups")?;
        let backups = read_listed(store, &listing)?;
        let last = complete_objects(&listing).map(|(id, object)| (object.changed_ms, id)).max();
        let unreadable = backups.iter().find(|(id, _)| last.is_some_and(|(_, last)| last == *id));
        let unreadable = unreadable.and_then(|(id, complete)| match complete {
            Err(error @ BackupError::Corrupt { .. }) => Some(format!("backup {id} is unusable: {error}")),
            _ => None,
        });
        let mut others = histories(&listing, &backups);
        others.retain(|history| history.log_id != cluster_id && history.log_id != 0);
        others.sort_unstable_by_key(|history| std::cmp::Reverse(history.newest.1));
        others.truncate(OTHER_CLUSTER_COUNT_MAX);
        // A backup that cannot be read needs no log.
        let own = of_cluster(backups, cluster_id).into_iter().filter(|(_, it)| !it.cuts.is_empty());
        let bases: Vec<_> = own.rev().take(BASE_COUNT_MAX).collect();
        let newest_ms = bases.first().map(|(_, complete)| complete.began_ms);
        let archive = Archive::read(store, cluster_id)?;
        Ok(Self { cluster_id, bases, newest_ms, is_creating, archive, unreadable, others })
    }

    /// The IDs of the other clusters that have backups in the store, each with the time of its last write.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn other_writers(&self, store: &Store) -> Result<BTreeMap<u64, i64>, BackupError> {
        self.others.iter().map(|history| Ok((history.lineage.id, history.active_ms(store)?))).collect()
    }

    /// For a restored cluster: whether its parent has written to the store since the restore, and when it last has.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn parent_activity(&self, store: &Store, own: &Lineage) -> Result<Option<(bool, i64)>, BackupError> {
        let parent = self.others.iter().find(|it| own.ancestors.first() == Some(&it.lineage.id));
        let activity =
            |parent: &History| parent.active_ms(store).map(|ms| (parent.has_outlived(own.log_id, ms), ms));
        parent.map(activity).transpose()
    }

    /// Describes the commands that were archived since the newest backup, and that the cluster has lost.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn fork(&self, store: &Store) -> Result<Option<String>, BackupError> {
        self.bases.first().map_or(Ok(None), |(_, newest)| self.archive.fork_since(store, newest))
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub(super) index: u64,
    pub(super) chain: u64,
}

/// Entries that were read from the journal and encoded for the store.
struct Encoded {
    bytes: Vec<u8>,
    end: Point,
    /// Times of the first and the last record, epoch ms.
    times_ms: Option<(i64, i64)>,
    topics: Vec<TopicChange>,
    /// The places where the timestamps go back.
    resets: Vec<ClockError>,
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
    /// Whether this stream has recorded that the timestamps are ahead of the clock.
    is_ahead: bool,
    /// False once the store has refused to delete merged pieces.
    merges: bool,
}

/// Whether the journal's entry at this index has this chain value; `None` if it was compacted or is not readable yet.
pub(super) fn in_journal(
    journal: &JournalHandle,
    identity: Identity,
    point: Point,
) -> Result<Option<bool>, ReadError> {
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
        Some(Self {
            journal: journal.clone(),
            identity,
            sent,
            last_ms,
            recent: Vec::new(),
            is_ahead: false,
            merges: true,
        })
    }

    /// Records in the store if the archived timestamps are ahead of the clock. Read the clock after [`Self::send`].
    ///
    /// # Errors
    /// The store fails.
    pub fn compare_clock(&mut self, store: &Store, now_ms: i64) -> Result<(), BackupError> {
        let (partition, seen_ms) = (PartitionId::of(self.identity.partition), now_ms + CLOCK_ERROR_MS_MIN);
        if self.last_ms > seen_ms && !self.is_ahead {
            let error = ClockError {
                partition,
                index: self.sent.index,
                seen_ms,
                stamped_ms: self.last_ms,
                is_reset: false,
            };
            store.put(&error.object(self.identity.cluster), &[])?;
        }
        self.is_ahead = self.last_ms > seen_ms;
        Ok(())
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
            let new = self.read_entries(self.sent, end, self.last_ms)?;
            for topic in &new.topics {
                store.put(&topic.object(self.identity.cluster), &[])?;
            }
            for reset in &new.resets {
                store.put(&reset.object(self.identity.cluster), &[])?;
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
            let encoded = if begin.is_some() { self.read_entries(start, new.end.index, 0)? } else { new };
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
            if !parts.is_empty()
                && let Err(error) = store.remove_all(parts.iter().map(|(part, _)| part.object()).collect())
            {
                tracing::warn!("cannot merge the objects of the archived log: {error}");
                self.merges = false;
                self.recent.clear();
            }
            self.recent.extend(self.merges.then_some((piece, encoded.bytes.len())));
        }
        Ok(())
    }

    /// Reads the entries after `start`, up to `end` or the maximum size of a piece. `last_ms` is the preceding timestamp.
    fn read_entries(&self, start: Point, end: u64, mut last_ms: i64) -> Result<Encoded, BackupError> {
        let partition = format!("partition {}", self.identity.partition);
        let mut encoded =
            Encoded { bytes: Vec::new(), end: start, times_ms: None, topics: Vec::new(), resets: Vec::new() };
        let mut reader = self.journal.reader();
        reader.seek_index(start.index + 1).context(&partition)?;
        while encoded.end.index < end && encoded.bytes.len() < LOG_PIECE_BYTES_MAX {
            let entry = reader.next().context(&partition)?;
            let entry = entry.ok_or("a committed entry is missing").context(&partition)?;
            let header = entry.header;
            if header.chain_before != encoded.end.chain {
                return Err(BackupError::local(format!(
                    "{partition}: entry {} does not continue the log that was already archived",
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
                let stamped_ms = std::mem::replace(&mut last_ms, time_ms);
                if time_ms.saturating_add(CLOCK_DIFFERENCE_MS_MAX) < stamped_ms {
                    let (partition, index) = (PartitionId::of(self.identity.partition), header.index - 1);
                    encoded.resets.push(ClockError {
                        partition,
                        index,
                        seen_ms: time_ms,
                        stamped_ms,
                        is_reset: true,
                    });
                }
                let from_ms = encoded.times_ms.map_or(time_ms, |(from_ms, _)| from_ms);
                encoded.times_ms = Some((from_ms, time_ms));
            }
        }
        Ok(encoded)
    }
}
