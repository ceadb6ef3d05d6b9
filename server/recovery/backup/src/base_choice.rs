//! Chooses the backup from which a restore starts.

use crate::inventory::Inventory;
use crate::manifest::Complete;
use crate::{BackupError, BackupId, Store, time_text};

/// The number of backups that are searched for an intact one.
const ATTEMPT_COUNT_MAX: usize = 64;

/// A complete backup.
pub(crate) struct Candidate {
    pub(crate) id: BackupId,
    pub(crate) complete: Complete,
    /// The latest time that its archived log can restore, epoch ms.
    pub(crate) log_to_ms: Option<i64>,
    /// Whether the log that was archived last does not contain its cut.
    pub(crate) has_diverged: bool,
}

/// A backup, and the time up to which its archived log is replayed.
pub(crate) type Choice = (BackupId, Option<i64>);

fn sort(backups: &mut [Candidate]) {
    backups.sort_by_key(|backup| (backup.complete.cluster_id, backup.complete.order(), backup.id));
}

/// The backups from which `time_ms` can be restored, the best one first. There is at least one.
pub(crate) fn bases_for(backups: &mut [Candidate], time_ms: i64) -> Result<Vec<Choice>, String> {
    sort(backups);
    let (mut reaching, mut dated_later) = (Vec::new(), None);
    for backup in backups.iter() {
        let cluster_id = Some(backup.complete.cluster_id);
        if backup.complete.began_ms > time_ms && backup.log_to_ms != Some(time_ms) {
            dated_later = cluster_id;
        } else if backup.log_to_ms.is_some_and(|to_ms| time_ms <= to_ms) {
            // If a predecessor has a later date, one of the two dates is wrong.
            reaching.push((dated_later != cluster_id, backup));
        }
    }
    let time = time_text(time_ms);
    let mut clusters: Vec<&Candidate> = reaching.iter().rev().map(|(_, backup)| *backup).collect();
    clusters.dedup_by_key(|backup| backup.complete.cluster_id);
    if clusters.len() > 1 {
        let describe =
            |it: &&Candidate| format!("backup {} of cluster {:016x}", it.id, it.complete.lineage().id);
        return Err(format!(
            "the histories in the backup store have forked, and {time} can be restored from {}; choose one, as in \
             `tidemill backup restore ID --to TIME`",
            Vec::from_iter(clusters.iter().map(describe)).join(" or from ")
        ));
    }
    if !reaching.is_empty() {
        reaching.sort_by_key(|(is_in_order, _)| *is_in_order);
        return Ok(reaching.iter().rev().map(|(_, backup)| (backup.id, Some(time_ms))).collect());
    }
    if let Some(exact) = backups.iter().rfind(|backup| backup.complete.covered_ms() == time_ms) {
        return Ok(vec![(exact.id, None)]);
    }
    let began = |backup: &Candidate| backup.complete.began_ms;
    let last = backups.iter().filter(|backup| began(backup) <= time_ms).max_by_key(|it| (began(it), it.id));
    Err(match (last, backups.iter().map(began).min()) {
        (Some(Candidate { id, log_to_ms: Some(to_ms), .. }), _) => {
            format!("the log archived after backup {id} ends at {}, before {time}", time_text(*to_ms))
        }
        (Some(last), _) => format!(
            "backup {}, taken at {}, is the last one before {time}, and no log was archived after it; start the brokers \
             with --backup-log to archive the log",
            last.id,
            time_text(began(last))
        ),
        (None, Some(first_ms)) => {
            format!("the first backup was taken at {}, which is after {time}", time_text(first_ms))
        }
        (None, None) => "there is no backup to restore".to_owned(),
    })
}

/// The newest of one cluster's backups, followed by the older ones whose archived log reaches the same state. If two
/// copies of that cluster have used the store, only the `chosen` backup shows which one is meant.
pub(crate) fn newest(backups: &mut [Candidate], chosen: Option<BackupId>) -> Result<Vec<Choice>, String> {
    sort(backups);
    let (newest, older) = backups.split_last().ok_or("there is no backup to restore")?;
    if newest.has_diverged {
        if let Some(chosen) = backups.iter().find(|backup| Some(backup.id) == chosen) {
            return Ok(vec![(chosen.id, chosen.log_to_ms)]);
        }
        let other = older.iter().rfind(|backup| !backup.has_diverged);
        return Err(format!(
            "the histories in the backup store have forked, as after the start of a copied disk: backup {} is the newest, \
             but the log that was archived later continues {}; choose one, as in `tidemill backup restore ID --to latest`",
            newest.id,
            other.map_or_else(|| "none of the backups".to_owned(), |backup| format!("backup {}", backup.id))
        ));
    }
    let time_ms = newest.log_to_ms.unwrap_or(newest.complete.began_ms);
    let substitutes = older.iter().rev().filter(|backup| backup.log_to_ms >= Some(time_ms));
    Ok(std::iter::once(newest).chain(substitutes).map(|backup| (backup.id, backup.log_to_ms)).collect())
}

/// The first choice whose backup has all of its objects. If there is none, the restore of the first one reports why.
pub(crate) fn first_intact(
    store: &Store,
    choices: &[Choice],
    warnings: &mut Vec<String>,
) -> Result<Choice, BackupError> {
    if choices.len() > 1 {
        let (inventory, mut skipped) = (Inventory::of_chunks(store)?, Vec::new());
        for choice @ (id, _) in choices.iter().take(ATTEMPT_COUNT_MAX) {
            let Some(fault) = inventory.fault_of(store, *id)? else {
                warnings.append(&mut skipped);
                return Ok(*choice);
            };
            skipped.push(format!("backup {id} is ignored: {fault}"));
        }
    }
    Ok(choices[0])
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::PartitionId;

    use super::*;
    use crate::Cut;

    /// The ID is also the position.
    fn backup(id: u64, began_ms: i64, log_to_ms: Option<i64>) -> Candidate {
        let cuts = vec![Cut { partition: PartitionId::FIRST, index: id, term: 1, chain: 0 }];
        let complete = Complete { began_ms, cuts, ..Complete::default() };
        Candidate { id: BackupId::new(id).unwrap(), complete, log_to_ms, has_diverged: false }
    }

    fn best(backups: &mut [Candidate], time_ms: i64) -> Result<u64, String> {
        bases_for(backups, time_ms).map(|choices| choices[0].0.get())
    }

    #[test]
    fn the_newest_backup_whose_log_reaches_the_time_is_chosen() {
        let mut all = [backup(1, 1000, Some(9000)), backup(2, 3000, Some(5000)), backup(3, 7000, None)];
        let mut found = |time_ms| best(&mut all, time_ms);
        assert_eq!((found(1000), found(2999), found(3000), found(5000)), (Ok(1), Ok(1), Ok(2), Ok(2)));
        assert_eq!((found(5001), found(8000)), (Ok(1), Ok(1)), "the earlier backup reaches these");
        let refused = found(999).unwrap_err();
        assert!(refused.contains("first backup was taken at 1970-01-01T00:00:01 UTC"), "{refused}");
        assert!(found(9001).unwrap_err().contains("no log was archived after it"));
        assert!(best(&mut all[..2], 9001).unwrap_err().contains("backup 2 ends at"));
        assert!(best(&mut [], 1).is_err());
    }

    #[test]
    fn a_backup_that_is_dated_too_early_is_not_used_for_a_time_before_it() {
        let mut all = [backup(1, 1000, Some(9000)), backup(2, 5000, Some(9000)), backup(3, 2000, Some(9000))];
        assert_eq!((best(&mut all, 3000), best(&mut all, 8000)), (Ok(1), Ok(3)));
    }
}
