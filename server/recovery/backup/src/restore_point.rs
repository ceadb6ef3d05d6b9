//! Resolves the target of a restore to a backup and, for a point-in-time restore, the archived log after it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use tidemill_core::ids::PartitionId;
use tidemill_feel::temporal::LocalDateTime;
use tidemill_journal::{Identity, LogPosition};
use tidemill_record::{RecordType, RecordView, ValueType};

use crate::archive::{Archive, Until, follow};
use crate::base_choice::{Candidate, bases_for, first_intact, newest};
use crate::completed::read_listed;
use crate::content::{StoredEntry, complete_of, log_start, manifest_of};
use crate::histories::{histories, latest_cluster};
use crate::manifest::{Complete, PartitionManifest, parse};
use crate::overview::Archives;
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
    /// The newest state that the store has. It is refused if the histories of its clusters have forked.
    Latest,
    /// The newest state of the cluster that made this backup.
    LatestOf(BackupId),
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
    /// Whether all archived entries are restored, because a clock error hides which of them precede that time.
    pub(crate) is_by_position: bool,
}

impl LogReplay {
    pub(crate) fn new(time_ms: i64, archive: Archive) -> Self {
        Self { time_ms, archive, catalog: None, is_by_position: false }
    }

    pub(crate) fn until(&self, partition: PartitionId) -> Until {
        if self.is_by_position { Until::End } else { self.archive.until(partition, self.time_ms) }
    }

    /// The timestamp of the first entry that is left out, if that entry may have been written before the target time.
    fn misdated_next(
        &self,
        store: &Store,
        backup: &Complete,
        partition: PartitionId,
    ) -> Result<Option<i64>, BackupError> {
        let mut at = log_start(Identity { cluster: backup.cluster_id, partition: partition.get() });
        if let Some(cut) = backup.cut(partition) {
            (at.index, at.chain) = (cut.index, Some(cut.chain));
        }
        let (pieces, progress, mut next_ms) = (self.archive.pieces(partition), Progress::default(), None);
        if follow(store, pieces, &mut at, self.until(partition), &mut |_, _| Ok(()), &progress)? {
            let mut peek = |_: &_, entry: StoredEntry<'_>| {
                next_ms = entry.time_ms();
                Ok(())
            };
            let next = Until::Index(at.index + 1);
            follow(store, pieces, &mut at, next, &mut peek, &progress)?;
        }
        Ok(next_ms.filter(|ms| self.archive.is_misdated(partition, at.index, *ms)))
    }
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
        let mut warnings = Vec::new();
        let listing = match wanted {
            RestoreTarget::Backup(id) => return Self::of_backup(store, id),
            RestoreTarget::Time(_, Some(_)) => Vec::new(),
            _ => store.list("backups")?,
        };
        let backups = match wanted {
            RestoreTarget::Time(_, Some(id)) => vec![(id, Ok(complete_of(store, id)?))],
            _ => read_listed(store, &listing)?,
        };
        let cluster_id = match wanted {
            RestoreTarget::LatestOf(id) => Some(complete_of(store, id)?.cluster_id),
            RestoreTarget::Latest => latest_cluster(store, &histories(&listing, &backups))?.map_err(|fork| {
                BackupError::Unusable(format!(
                    "{fork}; choose a cluster by passing one of its backups, as in `tidemill backup restore ID --to latest`"
                ))
            })?,
            _ => None,
        };
        let (mut candidates, mut archives) = (Vec::new(), Archives::default());
        for (id, complete) in backups {
            match complete {
                Ok(complete) if cluster_id.is_some_and(|chosen| chosen != complete.cluster_id) => {}
                Ok(complete) => {
                    let archive = archives.of(store, complete.cluster_id)?;
                    let (log_to_ms, has_diverged) =
                        (archive.reach(&complete, i64::MAX), archive.has_diverged_from(&complete));
                    candidates.push(Candidate { id, complete, log_to_ms, has_diverged });
                }
                Err(error) => warnings.push(format!("backup {id} is ignored: {error}")),
            }
        }
        // Unlike corruption, this may be temporary, so it is no reason to return to an earlier state.
        let mut faults =
            archives.0.values_mut().flat_map(|it| it.corrupt_marks.extract_if(.., |it| it.is_unreadable()));
        if let Some(error) = faults.next() {
            return Err(error);
        }
        drop(faults);
        let corrupt_marks = archives.0.values().flat_map(|archive| &archive.corrupt_marks);
        warnings
            .extend(corrupt_marks.map(|error| format!("the archived log may appear to end early: {error}")));
        let choices = match wanted {
            RestoreTarget::Time(time_ms, _) => bases_for(&mut candidates, time_ms),
            RestoreTarget::LatestOf(id) => newest(&mut candidates, Some(id)),
            _ => newest(&mut candidates, None),
        };
        let choices = choices.map_err(|error| {
            BackupError::Unusable(warnings.iter().fold(error, |text, warning| format!("{text}; {warning}")))
        })?;
        let (id, time_ms) = first_intact(store, &choices, &mut warnings)?;
        let mut restore_point = Self { warnings, ..Self::of_backup(store, id)? };
        let archive = archives.0.remove(&restore_point.complete.cluster_id);
        let archive =
            archive.ok_or_else(|| BackupError::Unusable(format!("backup {id} was replaced; try again")))?;
        if let (RestoreTarget::Time(..), Some(time_ms)) = (wanted, time_ms) {
            check_deletions(&archive, (id, &restore_point.complete), time_ms)?;
        }
        if wanted == RestoreTarget::Latest
            && let Some(fork) = archive.fork_since(store, &restore_point.complete)?
        {
            return Err(BackupError::Unusable(format!(
                "{fork}; pass a time to --to, or choose the later branch with `tidemill backup restore {id} --to latest`"
            )));
        }
        if !matches!(wanted, RestoreTarget::Time(..)) {
            for cut in &restore_point.complete.cuts {
                restore_point
                    .warnings
                    .extend(archive.gap_after(cut).map(|gap| gap_text(cut.partition, &gap)));
            }
        }
        let is_latest = time_ms == archive.reach(&restore_point.complete, i64::MAX);
        restore_point.log = time_ms.map(|time_ms| LogReplay::new(time_ms, archive));
        restore_point.place_misdated(store, is_latest)?;
        Ok(restore_point)
    }

    /// Handles a target time at which the timestamps of a partition were ahead of the clock. The latest state then consists
    /// of all archived entries, and any other time is refused.
    pub(crate) fn place_misdated(&mut self, store: &Store, is_latest: bool) -> Result<(), BackupError> {
        let Some(log) = &mut self.log else { return Ok(()) };
        let errors = &log.archive.clock_errors;
        let lasting = errors.iter().filter(|error| log.time_ms < error.end_ms(errors));
        for partition in lasting.map(|error| error.partition).collect::<BTreeSet<_>>() {
            let Some(stamped_ms) = log.misdated_next(store, &self.complete, partition)? else { continue };
            let cause = format!(
                "a clock error has dated entries of partition {partition} at {}, after they were written",
                time_text(stamped_ms)
            );
            if !is_latest {
                return Err(BackupError::Unusable(format!(
                    "{cause}, so the state at {} is unknown; restore a backup by its ID, another time that \
                     `tidemill backup list` shows, or --to latest",
                    time_text(log.time_ms)
                )));
            }
            self.warnings.push(format!(
                "{cause}, so all archived entries are restored; unless the cluster was idle, operations between \
                 partitions in its last seconds may be incomplete"
            ));
            log.is_by_position = true;
            break;
        }
        Ok(())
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
        let (pieces, until) = (log.archive.pieces(PartitionId::CATALOG), log.until(PartitionId::CATALOG));
        let mut read = |_: &_, entry: StoredEntry<'_>| {
            entry.for_each_record(&mut visit);
            Ok(())
        };
        follow(store, pieces, &mut at, until, &mut read, progress).map(drop)
    }
}
