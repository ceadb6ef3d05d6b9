//! Checks a backup by a dry run of its restore.
//!
//! The dry run uses the restore's own code ([`RestorePoint`]) and goes to the latest reported time, so it reads
//! everything that a restore to this or any earlier time needs. The rest of the archived log is then checked for gaps.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, LogPosition};

use crate::archive::{Archive, Until, follow, list_pieces};
use crate::completed::{complete_backups, of_cluster};
use crate::content::{Discard, log_start};
use crate::manifest::Complete;
use crate::restore_point::{LogReplay, gap_text};
use crate::{BackupError, BackupId, BackupMetadata, Progress, RestorePoint, Store, StoredTopic, time_text};

/// A gap is reported if this many listings show it. One listing can miss pieces that a running broker is merging.
const GAP_LISTING_COUNT: u32 = 3;

/// The result of a successful verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// Number of partitions in the backup.
    pub partition_count: usize,
    /// Uncompressed size of the snapshots and log that were read.
    pub bytes: u64,
    /// The backup can be restored to any time up to this one, epoch ms; `None` without archived log. It is no later
    /// than the next backup.
    pub log_to_ms: Option<i64>,
}

/// Verifies a backup and its archived log up to the next backup.
///
/// `plan` runs the steps that a restore takes before it reads the partitions: it adds the topics that were created
/// after the backup to the restore point, and checks that a cluster can be made of it.
///
/// # Errors
/// The first object that is missing or corrupt, a gap in the archived log, or the error of `plan`.
pub fn verify(
    store: &Store,
    id: BackupId,
    plan: impl FnOnce(&mut RestorePoint) -> Result<(), BackupError>,
    progress: &Progress,
) -> Result<Verified, BackupError> {
    let mut restore_point = RestorePoint::of_backup(store, id)?;
    let cluster_id = restore_point.complete.cluster_id;
    let mut archive = Archive::read(store, cluster_id)?;
    if let Some(error) = archive.corrupt_marks.pop() {
        return Err(error);
    }
    let later = later_backups(store, id, &restore_point.complete)?;
    let next_ms = later.first().map_or(i64::MAX, |next| next.began_ms);
    let log_to_ms = archive.reach(&restore_point.complete, next_ms);
    let unused = match log_to_ms {
        Some(time_ms) => {
            restore_point.log = Some(LogReplay::new(time_ms, archive));
            // No restore stops within a clock error, but later ones read its entries.
            restore_point.place_misdated(store, true)?;
            None
        }
        None => Some(archive),
    };
    plan(&mut restore_point)?;

    let archive =
        restore_point.log.as_ref().map(|log| &log.archive).or(unused.as_ref()).expect("one of them has it");
    let deleted: BTreeSet<PartitionId> = restore_point.metadata.deleted_partitions().collect();
    let known = partitions(&restore_point.metadata);
    let mut first_gap = None;
    for partition in known.iter().copied().chain(archive.partitions()).collect::<BTreeSet<PartitionId>>() {
        let identity = Identity { cluster: cluster_id, partition: partition.get() };
        if restore_point.complete.needs_log_after(partition) == u64::MAX {
            continue;
        }
        restore_point.restore_files(store, partition, &|_| Ok(None), progress)?;
        let end = if deleted.contains(&partition) {
            // A restore to an earlier time needs it. The search for gaps reads its log.
            restore_point.read_backup(store, partition, &mut Discard, progress)?
        } else if known.contains(&partition) {
            restore_point.read_partition(store, partition, &mut Discard, progress)?
        } else {
            log_start(identity)
        };
        first_gap = first_gap.or(find_gap(store, archive, identity, end, &later, progress)?);
    }
    restore_point.read_documents(store, &mut |_| Ok(()), progress)?;
    restore_point.read_changed_documents(store, &mut |_, _| Ok(()))?;
    if let Some(gap) = first_gap {
        let usable = log_to_ms
            .map_or("only to the time when it was taken".to_owned(), |ms| format!("up to {}", time_text(ms)));
        return Err(BackupError::Unusable(format!(
            "{gap}; backup {id} is intact and can be restored {usable}"
        )));
    }
    Ok(Verified {
        partition_count: restore_point.complete.partitions.len(),
        bytes: progress.read_bytes.load(Ordering::Relaxed),
        log_to_ms,
    })
}

/// All partitions, including deleted ones.
fn partitions(metadata: &BackupMetadata) -> BTreeSet<PartitionId> {
    let of_topics = metadata.topics.iter().flat_map(StoredTopic::partitions);
    metadata.cuts.iter().map(|cut| cut.partition).chain(of_topics).collect()
}

/// The usable later backups of the same cluster, oldest first.
fn later_backups(store: &Store, id: BackupId, backup: &Complete) -> Result<Vec<Complete>, BackupError> {
    let own = of_cluster(complete_backups(store)?, backup.cluster_id).into_iter();
    Ok(own
        .filter(|(other_id, other)| (other.order(), *other_id) > (backup.order(), id))
        .map(|(_, it)| it)
        .collect())
}

/// Reads a partition's archived log from `at` to the next backup, and describes the first gap.
///
/// The log may end early and start again with a later backup: that is how brokers resume after an interruption.
fn find_gap(
    store: &Store,
    archive: &Archive,
    identity: Identity,
    mut at: LogPosition,
    later: &[Complete],
    progress: &Progress,
) -> Result<Option<String>, BackupError> {
    let partition = PartitionId::of(identity.partition);
    let cut_of =
        |backup: &Complete| backup.cuts.iter().find(|cut| cut.partition == partition).map(|cut| cut.index);
    let until = match later.first().map(cut_of) {
        None => Until::End,
        Some(Some(index)) if index > at.index => Until::Index(index),
        Some(None) if !later[0].predates(partition) => Until::End,
        // The next backup is reached already, or the partition is newer than it.
        Some(_) => return Ok(None),
    };
    let mut gap = None;
    for _ in 0..GAP_LISTING_COUNT {
        // Listed after the marks were read, so it has all the pieces that they cover.
        let pieces = list_pieces(store, identity)?;
        if follow(store, &pieces, &mut at, until, &mut |_, _| Ok(()), progress)? {
            return Ok(None);
        }
        match archive.gap_end(partition, &pieces, at.index) {
            Some(last) if !later.iter().any(|backup| cut_of(backup) == Some(last)) => {
                gap = Some(at.index + 1..=last)
            }
            _ => return Ok(None),
        }
    }
    Ok(gap.map(|entries| gap_text(partition, &entries)))
}
