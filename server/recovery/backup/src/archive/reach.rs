//! Determines up to which time a backup can be restored with the archived log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_journal::{Identity, chain_start};
use tidemill_objects::Listed;

use super::piece::log_directory;
use super::topic_change::{Coverage, TopicChange, latest_covered_ms};
use super::{ClockError, Piece, Tally, Until};
use crate::content::STORED_HEADER_BYTES;
use crate::inventory::Inventory;
use crate::limits::{CLOCK_ERROR_MS_MIN, LOG_PIECE_BYTES_MAX, MARK_DELAY_MS_MAX};
use crate::manifest::{Complete, read, write};
use crate::{BackupError, Cut, Store};

/// A leader's record of the time up to which a partition's log is completely archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Mark {
    /// The partition.
    pub partition: PartitionId,
    /// The leader's term.
    pub term: u64,
    /// The last archived entry.
    pub index: u64,
    /// The log up to `index` has every command that was acknowledged before this time, epoch ms.
    pub covered_ms: i64,
    /// The last changes of documents that are archived. Only partition 1 has any.
    #[serde(default)]
    pub documents: Tally,
}

/// Writes the progress marks of a broker.
///
/// # Errors
/// The store fails.
pub fn save_marks(
    store: &Store,
    cluster_id: u64,
    broker: BrokerId,
    marks: &[Mark],
) -> Result<(), BackupError> {
    write(store, &marks_object(cluster_id, broker), &marks)
}

/// The marks that a broker has written last; none if they are corrupt.
///
/// # Errors
/// The store fails.
pub fn load_marks(store: &Store, cluster_id: u64, broker: BrokerId) -> Result<Vec<Mark>, BackupError> {
    Ok(BackupError::of_object(read(store, &marks_object(cluster_id, broker)))?
        .ok()
        .flatten()
        .unwrap_or_default())
}

fn marks_object(cluster_id: u64, broker: BrokerId) -> String {
    format!("{}/reached-{broker}", log_directory(cluster_id))
}

/// The archived log of a cluster, as described by a listing of the store.
#[derive(Debug, Default)]
pub(crate) struct Archive {
    cluster_id: u64,
    pub(crate) inventory: Inventory,
    /// Without those that are known to be corrupt.
    pieces: BTreeMap<PartitionId, Vec<Piece>>,
    pub(crate) clock_errors: Vec<ClockError>,
    marks: Vec<Mark>,
    topics: Vec<TopicChange>,
    /// Why files of marks were ignored. That can only shorten the reach, and their broker overwrites them.
    pub(crate) corrupt_marks: Vec<BackupError>,
}

/// Lists the pieces of one partition.
pub(crate) fn list_pieces(store: &Store, identity: Identity) -> Result<Vec<Piece>, BackupError> {
    let objects = store.list(&format!("{}/{}", log_directory(identity.cluster), identity.partition))?;
    Ok(objects.iter().filter_map(|object| Piece::of_object(&object.name)).collect())
}

/// Lists the pieces of one partition that have entries after `index`. The cost does not grow with the older log.
pub(crate) fn list_pieces_after(
    store: &Store,
    identity: Identity,
    index: u64,
) -> Result<Vec<Piece>, BackupError> {
    const PIECE_ENTRY_COUNT_MAX: u64 = (LOG_PIECE_BYTES_MAX / STORED_HEADER_BYTES + 1) as u64;
    let start = format!("{:016x}", index.saturating_sub(PIECE_ENTRY_COUNT_MAX));
    let objects =
        store.list_after(&format!("{}/{}", log_directory(identity.cluster), identity.partition), &start)?;
    let pieces = objects.iter().filter_map(|object| Piece::of_object(&object.name));
    Ok(pieces.filter(|piece| piece.last > index).collect())
}

impl Archive {
    pub(crate) fn read(store: &Store, cluster_id: u64) -> Result<Self, BackupError> {
        Self::of_listing(store, cluster_id, store.list(&log_directory(cluster_id))?)
    }

    /// Reads the archive without its pieces, whose names start with digits.
    pub(crate) fn read_marks(store: &Store, cluster_id: u64) -> Result<Self, BackupError> {
        Self::of_listing(store, cluster_id, store.list_after(&log_directory(cluster_id), "a")?)
    }

    pub(crate) fn with_marks(self, marks: Vec<Mark>) -> Self {
        Self { marks, ..self }
    }

    /// The latest time in the mark of any partition's current leader.
    pub(crate) fn latest_mark_ms(&self) -> Option<i64> {
        self.marks.iter().filter_map(|mark| self.mark(mark.partition)).map(|mark| mark.covered_ms).max()
    }

    /// The mark of a partition's current leader. That of a former leader may have a later time, if its clock was ahead.
    pub(crate) fn mark(&self, partition: PartitionId) -> Option<&Mark> {
        let own = self.marks.iter().filter(|mark| mark.partition == partition);
        own.max_by_key(|mark| (mark.term, mark.covered_ms))
    }

    fn of_listing(store: &Store, cluster_id: u64, objects: Vec<Listed>) -> Result<Self, BackupError> {
        let mut archive = Self { cluster_id, inventory: Inventory::of(&objects), ..Self::default() };
        for Listed { name, .. } in objects {
            if let Some(piece) = Piece::of_object(&name).filter(|_| archive.inventory.has(&name)) {
                archive.pieces.entry(piece.partition()).or_default().push(piece);
            } else if let Some(topic) = TopicChange::of_object(&name) {
                archive.topics.push(topic);
            } else if let Some(error) = ClockError::of_object(&name) {
                archive.clock_errors.push(error);
            } else if name.contains("/reached-") {
                match BackupError::of_object(read::<Vec<Mark>>(store, &name))? {
                    Ok(found) => archive.marks.extend(found.unwrap_or_default()),
                    Err(error) => archive.corrupt_marks.push(error),
                }
            }
        }
        for pieces in archive.pieces.values_mut() {
            pieces.sort_unstable_by_key(|piece| (piece.first, piece.last));
        }
        let unrecorded: Vec<ClockError> =
            archive.pieces.keys().filter_map(|id| archive.marked_clock_error(*id)).collect();
        archive.clock_errors.extend(unrecorded);
        Ok(archive)
    }

    /// Releases up to 0.4 record no clock errors, but their marks show one that lasts.
    fn marked_clock_error(&self, partition: PartitionId) -> Option<ClockError> {
        let mark = self.mark(partition).filter(|mark| mark.covered_ms > 0)?;
        let last =
            self.pieces(partition).iter().rfind(|piece| piece.last <= mark.index && piece.to_ms > 0)?;
        let seen_ms = mark.covered_ms.saturating_add(MARK_DELAY_MS_MAX);
        let error =
            ClockError { partition, index: last.last, seen_ms, stamped_ms: last.to_ms, is_reset: false };
        (last.to_ms > seen_ms).then_some(error)
    }

    /// Whether an entry is known to have been written before its timestamp.
    pub(crate) fn is_misdated(&self, partition: PartitionId, index: u64, time_ms: i64) -> bool {
        self.clock_errors.iter().any(|error| error.partition == partition && error.affects(index, time_ms))
    }

    /// Where a restore to a time stops. It includes the entries before an earlier reset, whatever their timestamps.
    pub(crate) fn until(&self, partition: PartitionId, time_ms: i64) -> Until {
        let resets = self.clock_errors.iter().filter(|it| it.partition == partition && it.is_reset);
        Until::Time(resets.filter(|it| it.seen_ms <= time_ms).map(|it| it.index).max().unwrap_or(0), time_ms)
    }

    /// The first and last times of the periods after a backup that cannot be restored: timestamps may not place their
    /// entries, or a topic was deleted before its log was archived. The names of the pieces show only roughly where a
    /// clock error starts.
    pub(crate) fn unrestorable_periods(&self, backup: &Complete) -> Vec<(i64, i64)> {
        let period = |error: &ClockError| {
            let pieces = self.pieces(error.partition).iter();
            let times = pieces.flat_map(|piece| [(piece.first, piece.from_ms), (piece.last, piece.to_ms)]);
            let correct = times.filter(|(index, ms)| *index <= error.index && *ms <= error.seen_ms);
            (correct.map(|(_, ms)| ms).max().unwrap_or(0), error.end_ms(&self.clock_errors) - 1)
        };
        let deletions =
            std::iter::successors(self.next_deletion_ms(backup.began_ms), |ms| self.next_deletion_ms(*ms));
        let unarchived =
            deletions.map(|ms| (self.reach(backup, ms - 1).unwrap_or(backup.began_ms) + 1, ms - 1));
        let periods = self
            .clock_errors
            .iter()
            .map(period)
            .chain(unarchived.filter(|(from_ms, to_ms)| from_ms <= to_ms));
        periods.filter(|(_, to_ms)| *to_ms >= backup.began_ms).collect()
    }

    /// The pieces that a restore from a backup may need.
    pub(crate) fn pieces_after<'a>(&'a self, backup: &'a Complete) -> impl Iterator<Item = &'a Piece> {
        self.pieces.iter().flat_map(|(partition, pieces)| {
            let index = backup.needs_log_after(*partition);
            pieces.iter().filter(move |piece| piece.last > index)
        })
    }

    /// The last entry that follows a backup without a gap.
    pub(crate) fn end_after(&self, backup: &Complete, partition: PartitionId) -> u64 {
        let start = (0, chain_start(Identity { cluster: self.cluster_id, partition: partition.get() }));
        let (index, chain) = backup.cut(partition).map_or(start, |cut| (cut.index, cut.chain));
        self.contiguous_end(partition, index, chain).0
    }

    /// The entries after a backup that the current leaders have marked as archived, but that cannot be reached.
    pub(crate) fn marked_gaps(&self, backup: &Complete) -> Vec<(PartitionId, RangeInclusive<u64>)> {
        let gap = |partition: PartitionId| {
            let mark = self.mark(partition).filter(|_| self.deleted_ms(partition).is_none())?;
            let is_needed =
                backup.cut(partition).map_or(backup.predates(partition), |cut| cut.term <= mark.term);
            let end = Some(self.end_after(backup, partition)).filter(|end| is_needed && *end < mark.index)?;
            Some((partition, end + 1..=self.gap_end(partition, self.pieces(partition), end)?))
        };
        let partitions: BTreeSet<PartitionId> = self.marks.iter().map(|mark| mark.partition).collect();
        partitions.into_iter().filter_map(gap).collect()
    }

    /// Whether a leader has archived a log without the backup's cut after the backup was taken. Two copies of the
    /// cluster's disks have then used the store.
    pub(crate) fn has_diverged_from(&self, backup: &Complete) -> bool {
        backup.cuts.iter().any(|cut| {
            self.mark(cut.partition).is_some_and(|mark| {
                let lacks_cut = mark.term < cut.term || mark.index < cut.index;
                lacks_cut && mark.covered_ms > backup.began_ms.saturating_add(CLOCK_ERROR_MS_MIN)
            })
        })
    }

    /// Whether the log shows that a backup was taken long before its date.
    fn is_backup_misdated(&self, backup: &Complete) -> bool {
        backup.cuts.iter().any(|cut| {
            self.mark(cut.partition).is_some_and(|mark| {
                let is_after_cut = mark.term >= cut.term && mark.index >= cut.index;
                is_after_cut && mark.covered_ms.saturating_add(MARK_DELAY_MS_MAX) < backup.began_ms
            })
        })
    }

    /// The partitions that have at least one piece.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.pieces.keys().copied().collect()
    }

    /// The pieces of a partition, in order.
    pub(crate) fn pieces(&self, partition: PartitionId) -> &[Piece] {
        self.pieces.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// The time up to which a partition's log is complete, given that it has no gap up to entry `index`, whose
    /// timestamp is `last_ms`.
    pub(crate) fn covered_ms(&self, partition: PartitionId, index: u64, last_ms: i64) -> i64 {
        let mark = self.mark(partition);
        let marked_ms = mark.filter(|mark| mark.index <= index).map_or(0, |mark| mark.covered_ms);
        // The next entry may have the same timestamp as the last one.
        if self.is_misdated(partition, index, last_ms) { marked_ms } else { marked_ms.max(last_ms - 1) }
    }

    /// The last entry of a gap after entry `index`, if `pieces` or the marks show that later log was archived.
    pub(crate) fn gap_end(&self, partition: PartitionId, pieces: &[Piece], index: u64) -> Option<u64> {
        let marked = self.marks.iter().filter(|mark| mark.partition == partition).map(|mark| mark.index);
        let resumed = pieces.iter().map(|piece| piece.first - 1).filter(|last| *last > index).min();
        resumed.or_else(|| marked.filter(|last| *last > index).max())
    }

    /// The entries of the first gap in the log after a cut, going by the names of the pieces.
    pub(crate) fn gap_after(&self, cut: &Cut) -> Option<RangeInclusive<u64>> {
        let (index, _) = self.contiguous_end(cut.partition, cut.index, cut.chain);
        self.gap_end(cut.partition, self.pieces(cut.partition), index).map(|last| index + 1..=last)
    }

    /// Like `covered_ms` for the log after an entry, going by the names of the pieces.
    fn reach_ms(&self, partition: PartitionId, index: u64, chain: u64) -> i64 {
        let (index, last_ms) = self.contiguous_end(partition, index, chain);
        self.covered_ms(partition, index, last_ms)
    }

    /// Index and time of the last entry that follows an entry without a gap.
    fn contiguous_end(&self, partition: PartitionId, mut index: u64, chain: u64) -> (u64, i64) {
        let (mut chain, mut last_ms) = (Some(chain), 0);
        for piece in self.pieces(partition) {
            if piece.last <= index {
                continue;
            }
            if piece.first > index + 1 {
                break;
            }
            if piece.first <= index || chain == Some(piece.before) {
                (index, chain) = (piece.last, Some(piece.after));
                last_ms = if piece.to_ms > 0 { piece.to_ms } else { last_ms };
            }
        }
        (index, last_ms)
    }

    /// The latest time up to `limit_ms` that can be restored from a backup; `None` if there is none after the backup.
    pub(crate) fn reach(&self, backup: &Complete, limit_ms: i64) -> Option<i64> {
        let of_backup =
            backup.cuts.iter().map(|cut| (cut.partition, self.reach_ms(cut.partition, cut.index, cut.chain)));
        let newer = self.creation_times().into_iter().filter(|(partition, _)| backup.predates(*partition));
        // A restore to a time before the creation of a partition does not need it.
        let newer = newer.map(|(partition, created_ms)| {
            let start = chain_start(Identity { cluster: self.cluster_id, partition: partition.get() });
            (partition, self.reach_ms(partition, 0, start).max(created_ms - 1))
        });
        let coverage =
            |(partition, covered_ms)| Coverage { covered_ms, deleted_ms: self.deleted_ms(partition) };
        let reach_ms = latest_covered_ms(of_backup.chain(newer).map(coverage), limit_ms);
        let is_later = reach_ms > backup.began_ms || (reach_ms > 0 && self.is_backup_misdated(backup));
        (!backup.cuts.is_empty() && is_later).then_some(reach_ms)
    }

    fn deletions(&self) -> impl Iterator<Item = &TopicChange> {
        self.topics.iter().filter(|change| change.is_deletion)
    }

    fn deleted_ms(&self, partition: PartitionId) -> Option<i64> {
        self.deletions()
            .filter(|change| change.partitions.contains(&partition.get()))
            .map(|change| change.time_ms)
            .max()
    }

    /// The time of the first deletion of a topic after a time.
    pub(crate) fn next_deletion_ms(&self, time_ms: i64) -> Option<i64> {
        self.deletions().map(|change| change.time_ms).filter(|deleted_ms| *deleted_ms > time_ms).min()
    }

    /// When each partition was created. Release 0.2 wrote no objects for topics, so the first piece with records is the
    /// fallback.
    fn creation_times(&self) -> BTreeMap<PartitionId, i64> {
        let first_ms = |pieces: &[Piece]| pieces.iter().map(|piece| piece.from_ms).find(|ms| *ms > 0);
        let mut times: BTreeMap<PartitionId, i64> =
            self.pieces.iter().filter_map(|(id, pieces)| Some((*id, first_ms(pieces)?))).collect();
        let mut creations: Vec<&TopicChange> =
            self.topics.iter().filter(|change| !change.is_deletion).collect();
        // After a forced recovery, a number may have been used twice. The earlier time counts.
        creations.sort_unstable_by_key(|change| std::cmp::Reverse(change.time_ms));
        times.extend(creations.iter().flat_map(|it| it.partition_ids().map(|id| (id, it.time_ms))));
        times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(partition: u32, range: (u64, u64), chains: (u64, u64), to_ms: i64) -> Piece {
        let identity = Identity { cluster: 7, partition };
        let (first, last) = range;
        Piece { identity, first, last, before: chains.0, after: chains.1, from_ms: to_ms - 10, to_ms }
    }

    fn archive(pieces: &[Piece], marks: &[(u32, u64, u64, i64)]) -> Archive {
        let mut all = BTreeMap::<PartitionId, Vec<Piece>>::new();
        pieces.iter().for_each(|piece| all.entry(piece.partition()).or_default().push(*piece));
        let marks = marks.iter().map(|&(partition, term, index, covered_ms)| Mark {
            documents: Tally::default(),
            partition: PartitionId::of(partition),
            term,
            index,
            covered_ms,
        });
        Archive { cluster_id: 7, pieces: all, marks: marks.collect(), ..Archive::default() }
    }

    const CUTS: [Cut; 2] = [
        Cut { partition: PartitionId::FIRST, index: 10, term: 1, chain: 10 },
        Cut { partition: PartitionId::of(2), index: 5, term: 1, chain: 5 },
    ];

    impl Archive {
        fn latest(&self) -> Option<i64> {
            self.reach(&Complete { cuts: CUTS.into(), began_ms: 100, ..Complete::default() }, i64::MAX)
        }
    }

    #[test]
    fn the_log_reaches_as_far_as_all_partitions_have_it() {
        let pieces = [piece(1, (8, 20), (7, 20), 200), piece(1, (21, 30), (20, 30), 300)];
        assert_eq!(archive(&pieces, &[]).latest(), None, "nothing is known of partition 2");
        // An idle partition has no pieces, but its leader writes marks.
        assert_eq!(archive(&pieces, &[(2, 1, 5, 250)]).latest(), Some(250));
        assert_eq!(archive(&pieces, &[(2, 1, 5, 500)]).latest(), Some(299));
        assert_eq!(archive(&pieces, &[(2, 1, 6, 500)]).latest(), None, "entry 6 is missing");
        assert_eq!(archive(&pieces[1..], &[(2, 1, 5, 500)]).latest(), None, "a gap");
        let other = [piece(1, (11, 20), (11, 20), 200)];
        assert_eq!(archive(&other, &[(2, 1, 5, 500)]).latest(), None, "another log");
    }

    #[test]
    fn marks_of_a_deposed_leader_are_ignored() {
        let pieces = [piece(1, (11, 20), (10, 20), 200)];
        let marks = [(2, 1, 5, 900), (1, 3, 20, 900), (1, 2, 15, 950)];
        assert_eq!(archive(&pieces, &marks).latest(), Some(900));
        let marks = [(2, 1, 5, 900), (1, 3, 25, 900), (1, 2, 15, 950)];
        assert_eq!(archive(&pieces, &marks).latest(), Some(199));
        let marks = [(2, 1, 5, 9000), (1, 3, 20, 900), (1, 2, 15, 7_200_000)];
        assert_eq!(archive(&pieces, &marks).latest(), Some(900), "its clock was ahead");
    }

    #[test]
    fn a_new_partition_without_records_does_not_hide_earlier_times() {
        let start = chain_start(Identity { cluster: 7, partition: 3 });
        let empty = Piece { from_ms: 0, ..piece(3, (1, 1), (start, 1), 0) };
        let mut archive = archive(&[empty], &[(1, 1, 10, 300), (2, 1, 5, 300)]);
        assert_eq!(archive.latest(), Some(300), "partition 1 has not archived the creation yet");
        archive.topics.push(TopicChange { partitions: 3..4, is_deletion: false, time_ms: 250 });
        assert_eq!(archive.latest(), Some(249));
        archive.topics.push(TopicChange { partitions: 3..4, is_deletion: true, time_ms: 280 });
        assert_eq!(archive.latest(), Some(300));
    }

    #[test]
    fn partitions_created_after_the_backup_are_needed_from_their_creation() {
        let start = chain_start(Identity { cluster: 7, partition: 3 });
        let mut pieces = vec![piece(1, (11, 20), (10, 20), 200), piece(3, (1, 4), (start, 4), 150)];
        let marks = [(1, 1, 20, 300), (2, 1, 5, 300)];
        assert_eq!(archive(&pieces, &marks).latest(), Some(149));
        assert_eq!(archive(&pieces, &[marks[0], marks[1], (3, 1, 4, 280)]).latest(), Some(280));
        pieces[1].first = 2;
        assert_eq!(archive(&pieces, &marks).latest(), Some(139), "it is not needed before its creation");
    }
}
