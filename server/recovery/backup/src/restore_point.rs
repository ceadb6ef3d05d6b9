//! Resolves the target of a restore to a backup and, for a point-in-time restore, the archived log after it.

use std::ops::RangeInclusive;

use tidemill_core::ids::PartitionId;
use tidemill_feel::temporal::LocalDateTime;
use tidemill_journal::LogPosition;
use tidemill_record::{RecordType, RecordView, ValueType};

use crate::archive::{Archive, Until, follow};
use crate::content::{complete_of, manifest_of};
use crate::manifest::{Complete, PartitionManifest, parse};
use crate::overview::{Archives, Overview, complete_backups};
use crate::{BackupError, BackupId, BackupMetadata, Progress, Store};

/// The target of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    /// A backup, as it was made.
    Backup(BackupId),
    /// The state at this time, epoch ms, starting from the given backup or else the newest earlier one whose archived
    /// log reaches it. Each partition stops before its first later entry.
    /// Without archived log, the only such time is the one that the backup itself covers.
    Time(i64, Option<BackupId>),
    /// The newest state that the store has.
    Latest,
}

/// A state that can be restored.
#[derive(Debug)]
pub struct RestorePoint {
    /// The cluster at the time of the backup. A restore advances its topics and brokers to the target time.
    pub metadata: BackupMetadata,
    /// Corruption that was worked around. It may be the reason why the state is older than expected.
    pub warnings: Vec<String>,
    pub(crate) complete: Complete,
    pub(crate) log: Option<LogReplay>,
}

/// The archived log to replay after the backup.
#[derive(Debug)]
pub(crate) struct LogReplay {
    pub(crate) time_ms: i64,
    pub(crate) archive: Archive,
    /// The records of the entries with catalog events up to that time, if they are known without reading the log.
    pub(crate) catalog: Option<Vec<Vec<u8>>>,
}

/// Whether a record of partition 1 changes the topics or the brokers.
pub(crate) fn is_catalog_event(record: &RecordView<'_>) -> bool {
    record.header.record_type == RecordType::Event
        && matches!(record.header.value_type, ValueType::Topic | ValueType::Cluster)
}

/// Formats epoch milliseconds as a UTC date and time.
pub fn time_text(ms: i64) -> String {
    let time = LocalDateTime::from_epoch_nanos(i128::from(ms) * 1_000_000);
    time.map_or_else(|| format!("{ms} ms"), |time| format!("{time} UTC"))
}

fn read_metadata(store: &Store, id: BackupId, complete: &Complete) -> Result<BackupMetadata, BackupError> {
    let name = id.object("begun");
    let metadata: BackupMetadata = parse(&name, &store.require(&name)?)?;
    let same =
        metadata.cuts.iter().map(|cut| cut.partition).eq(complete.partitions.iter().map(|(it, _)| *it));
    if same && metadata.id == id {
        Ok(metadata)
    } else {
        Err(BackupError::corrupt(&name, "it describes another backup"))
    }
}

/// The newest backup whose archived log reaches `time_ms`.
fn base_for(backups: &[Overview], time_ms: i64) -> Result<BackupId, BackupError> {
    let fail = |text: String| Err(BackupError::Unusable(text));
    let began = |backup: &Overview| backup.began_ms.unwrap_or(i64::MAX);
    let mut earlier: Vec<&Overview> = backups.iter().filter(|backup| began(backup) <= time_ms).collect();
    earlier.sort_by_key(|backup| (began(backup), backup.id));
    let reaches = |backup: &&&Overview| backup.log_to_ms.is_some_and(|to_ms| time_ms <= to_ms);
    if let Some(backup) = earlier.iter().rev().find(reaches) {
        return Ok(backup.id);
    }
    let time = time_text(time_ms);
    match (earlier.last(), backups.iter().map(began).min()) {
        (Some(Overview { id, log_to_ms: Some(to_ms), .. }), _) => {
            fail(format!("the log archived after backup {id} ends at {}, before {time}", time_text(*to_ms)))
        }
        (Some(last), _) => fail(format!(
            "backup {}, taken at {}, is the last one before {time}, and no log was archived after it; start the brokers \
             with --backup-log to archive the log",
            last.id,
            time_text(began(last))
        )),
        (None, Some(first_ms)) => {
            fail(format!("the first backup was taken at {}, which is after {time}", time_text(first_ms)))
        }
        (None, None) => fail("there is no backup to restore".to_owned()),
    }
}

/// The newest backup, and the time that its log reaches.
fn newest(backups: &[Overview]) -> Result<(BackupId, Option<i64>), BackupError> {
    let newest = backups.iter().max_by_key(|backup| (backup.began_ms, backup.id));
    let newest = newest.map(|backup| (backup.id, backup.log_to_ms));
    newest.ok_or_else(|| BackupError::Unusable("there is no backup to restore".to_owned()))
}

/// Refuses a time between the end of a topic's archived log and the deletion of that topic.
fn check_deletions(
    archive: &Archive,
    (id, backup): (BackupId, &Complete),
    time_ms: i64,
) -> Result<(), BackupError> {
    let reach_ms = archive.reach(backup, time_ms);
    let is_missing = reach_ms.unwrap_or(backup.began_ms) < time_ms;
    let Some(deleted_ms) = archive.next_deletion_ms(time_ms).filter(|_| is_missing) else { return Ok(()) };
    Err(BackupError::Unusable(format!(
        "a topic was deleted at {} before its log was archived up to {}; the latest earlier state is that of {}",
        time_text(deleted_ms),
        time_text(time_ms),
        reach_ms.map_or_else(|| format!("backup {id}"), time_text)
    )))
}

/// Describes a gap in the archived log.
pub(crate) fn gap_text(partition: PartitionId, entries: &RangeInclusive<u64>) -> String {
    format!(
        "entries {} to {} of partition {partition} are missing from the archived log, and later entries cannot be used",
        entries.start(),
        entries.end()
    )
}

impl RestorePoint {
    /// Resolves the target of a restore.
    ///
    /// # Errors
    /// The store does not have that state, or cannot be read.
    pub fn find(store: &Store, wanted: RestoreTarget) -> Result<Self, BackupError> {
        let (mut backups, mut archives, mut warnings) = (Vec::new(), Archives::default(), Vec::new());
        // The backup that covers exactly the requested time.
        let mut exact = None;
        let mut add = |id: BackupId, complete: Complete| {
            if matches!(wanted, RestoreTarget::Time(time_ms, _) if time_ms == complete.covered_ms()) {
                exact = Some((id, None));
            }
            Overview::of_complete(store, id, complete, &mut archives).map(|backup| backups.push(backup))
        };
        match wanted {
            RestoreTarget::Backup(id) => return Self::of_backup(store, id),
            RestoreTarget::Time(_, Some(id)) => add(id, complete_of(store, id)?)?,
            RestoreTarget::Time(_, None) | RestoreTarget::Latest => {
                for found in complete_backups(store)? {
                    match found? {
                        (id, Ok(complete)) => add(id, complete)?,
                        (id, Err(error)) => warnings.push(format!("backup {id} is ignored: {error}")),
                    }
                }
            }
        }
        let corrupt_marks = archives.0.values().flat_map(|archive| &archive.corrupt_marks);
        warnings
            .extend(corrupt_marks.map(|error| format!("the archived log may appear to end early: {error}")));
        let chosen = match wanted {
            RestoreTarget::Time(time_ms, _) => {
                base_for(&backups, time_ms).map(|id| (id, Some(time_ms))).or_else(|error| exact.ok_or(error))
            }
            _ => newest(&backups),
        };
        let (id, time_ms) = chosen.map_err(|error| {
            BackupError::Unusable(
                warnings.iter().fold(error.to_string(), |text, warning| format!("{text}; {warning}")),
            )
        })?;
        let mut restore_point = Self { warnings, ..Self::of_backup(store, id)? };
        let archive = archives.0.remove(&restore_point.complete.cluster_id);
        let archive =
            archive.ok_or_else(|| BackupError::Unusable(format!("backup {id} was replaced; try again")))?;
        if let (RestoreTarget::Time(..), Some(time_ms)) = (wanted, time_ms) {
            check_deletions(&archive, (id, &restore_point.complete), time_ms)?;
        }
        if wanted == RestoreTarget::Latest {
            for cut in &restore_point.complete.cuts {
                restore_point
                    .warnings
                    .extend(archive.gap_after(cut).map(|gap| gap_text(cut.partition, &gap)));
            }
        }
        restore_point.log = time_ms.map(|time_ms| LogReplay { time_ms, archive, catalog: None });
        Ok(restore_point)
    }

    /// A backup as it was made.
    pub(crate) fn of_backup(store: &Store, id: BackupId) -> Result<Self, BackupError> {
        let complete = complete_of(store, id)?;
        let metadata = read_metadata(store, id, &complete)?;
        Ok(Self { metadata, warnings: Vec::new(), complete, log: None })
    }

    /// The manifest of a partition; `None` if the backup does not contain it, for example because it was created later.
    pub(crate) fn manifest(
        &self,
        store: &Store,
        partition: PartitionId,
    ) -> Result<Option<PartitionManifest>, BackupError> {
        let is_included = self.metadata.cuts.iter().any(|cut| cut.partition == partition);
        is_included.then(|| manifest_of(store, self.metadata.id, &self.complete, partition)).transpose()
    }

    /// The point in time to restore, epoch ms; `None` for a backup without archived log.
    pub fn time_ms(&self) -> Option<i64> {
        self.log.as_ref().map(|log| log.time_ms)
    }

    /// Calls `take` with each event that changes the topics or the brokers between the backup and the restore point.
    ///
    /// # Errors
    /// The store fails, or the archived log is corrupt.
    pub fn catalog_records(
        &self,
        store: &Store,
        take: &mut dyn FnMut(&RecordView<'_>),
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let cut = self.metadata.cuts.iter().find(|cut| cut.partition == PartitionId::CATALOG);
        let (Some(log), Some(cut)) = (&self.log, cut) else { return Ok(()) };
        let mut visit = |record: &RecordView<'_>| {
            if is_catalog_event(record) {
                take(record);
            }
        };
        if let Some(entries) = &log.catalog {
            entries.iter().for_each(|entry| crate::content::for_each_record(entry, &mut visit));
            return Ok(());
        }
        // Record positions are not used here.
        let mut at =
            LogPosition { index: cut.index, chain: Some(cut.chain), term: cut.term, next_position: 1 };
        let (pieces, until) = (log.archive.pieces(PartitionId::CATALOG), Until::Time(log.time_ms));
        let mut read = |_: &_, entry: crate::content::StoredEntry<'_>| {
            entry.for_each_record(&mut visit);
            Ok(())
        };
        follow(store, pieces, &mut at, until, &mut read, progress).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::State;

    fn backup(id: u64, began_ms: i64, log_to_ms: Option<i64>) -> Overview {
        Overview {
            id: BackupId::new(id).unwrap(),
            state: State::Complete,
            began_ms: Some(began_ms),
            ended_ms: Some(began_ms + 5),
            version: String::new(),
            cluster_name: String::new(),
            cluster_id: None,
            partitions: vec![PartitionId::FIRST],
            bytes: 1,
            sent_bytes: 1,
            log_to_ms,
        }
    }

    #[test]
    fn the_newest_backup_whose_log_reaches_the_time_is_chosen() {
        let all = [backup(1, 1000, Some(9000)), backup(2, 3000, Some(5000)), backup(3, 7000, None)];
        let found = |time_ms| base_for(&all, time_ms).map(BackupId::get).map_err(|error| error.to_string());
        assert_eq!((found(1000), found(2999), found(3000), found(5000)), (Ok(1), Ok(1), Ok(2), Ok(2)));
        assert_eq!((found(5001), found(8000)), (Ok(1), Ok(1)), "the earlier backup reaches these");
        let refused = found(999).unwrap_err();
        assert!(refused.contains("first backup was taken at 1970-01-01T00:00:01 UTC"), "{refused}");
        assert!(found(9001).unwrap_err().contains("no log was archived after it"));
        assert!(base_for(&all[..2], 9001).unwrap_err().to_string().contains("backup 2 ends at"));
        assert!(base_for(&[], 1).is_err());
    }
}
