//! Adds the history and the audit log to a backup, and restores them.
//!
//! A restored history must not be ahead of the restored log. So its copy starts before the log is cut, and the backup
//! includes the log from there on.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::{BackupError, PartitionManifest, Progress, RestorePoint, Source, Store};
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::{ContextError, ErrorContext};
use tidemill_directory::{AUDIT, HISTORY};
use tidemill_history::audit::{self, AuditReplication};
use tidemill_history::{Export, History, HistoryFile, Import};

use super::dead_letters;

/// The partition whose manifest also has the audit log.
const AUDIT_PARTITION: PartitionId = PartitionId::FIRST;
/// A cut takes less time. Afterwards an unused copy is dropped, because it keeps memory and disk space.
const PREPARED_TIME_MAX: Duration = Duration::from_secs(30);

/// The copies that were started for a cut, by partition.
type Prepared = (u64, BTreeMap<PartitionId, io::Result<Export>>);

/// Copies this broker's history and audit log into backups.
pub struct HistoryBackup {
    history: Option<History>,
    audit: Option<Arc<AuditReplication>>,
    prepared: Arc<Mutex<Prepared>>,
}

/// The copy of one partition's history.
pub(super) struct HistoryCopy {
    export: Export,
    /// The files that have no fingerprint are read at once, to release their snapshots.
    files: Vec<(HistoryFile, Option<File>)>,
}

fn failed(error: io::Error) -> BackupError {
    ContextError::new("cannot copy the history", error).into()
}

impl HistoryBackup {
    /// A broker may have neither a history nor an audit log.
    pub fn new(history: Option<History>, audit: Option<Arc<AuditReplication>>) -> Self {
        Self { history, audit, prepared: Arc::default() }
    }

    /// Starts copies of these partitions, before the cut with this number.
    pub(super) fn prepare(&self, cut: u64, partitions: impl Iterator<Item = PartitionId>) {
        let Some(history) = self.history.as_ref() else { return };
        let copying = history.copying();
        let export = |partition| match copying.contains(&partition) {
            true => Err(io::Error::other("it is being repaired or copied from another replica; try again")),
            false => history.export(partition),
        };
        *locked(&self.prepared) =
            (cut, partitions.filter_map(|it| Some((it, export(it).transpose()?))).collect());
        let prepared = Arc::clone(&self.prepared);
        let expire = move || {
            std::thread::sleep(PREPARED_TIME_MAX);
            let mut prepared = locked(&prepared);
            if prepared.0 == cut {
                prepared.1.values_mut().for_each(|export| {
                    *export =
                        Err(io::Error::other("timed out waiting for a consistent cut of the partitions"))
                });
            }
        };
        if let Err(error) = background::spawn("backup-expiry", expire) {
            locked(&self.prepared)
                .1
                .values_mut()
                .for_each(|export| *export = Err(io::Error::other(error.to_string())));
        }
    }

    /// Takes the prepared copy of a partition, and makes the backup include the log that it needs.
    pub(super) fn take(&self, source: &mut Source) -> Result<Option<HistoryCopy>, BackupError> {
        let Some(export) = locked(&self.prepared).1.remove(&source.partition()) else { return Ok(None) };
        let mut export = export.map_err(failed)?;
        source.include_log_after(export.status.place.index);
        let mut files = Vec::new();
        for file in export.files().map_err(failed)? {
            let content =
                file.fingerprint.is_none().then(|| export.read(&file.name)).transpose().map_err(failed)?;
            files.push((file, content));
        }
        Ok(Some(HistoryCopy { export, files }))
    }

    /// Uploads the files that belong to a partition.
    pub(super) fn upload(
        &self,
        manifest: &mut PartitionManifest,
        copy: Option<HistoryCopy>,
        store: (&Store, Option<&PartitionManifest>),
        progress: &Progress,
    ) -> Result<(), BackupError> {
        if let Some(HistoryCopy { mut export, files }) = copy {
            for (HistoryFile { name, fingerprint }, content) in files {
                let open = || content.map_or_else(|| export.read(&name), Ok);
                let added =
                    manifest.add_file(store, (format!("{HISTORY}/{name}"), fingerprint), open, progress);
                added.or_else(|error| if export.has_expired(&name) { Ok(()) } else { Err(error) })?;
            }
        }
        let has_audit = manifest.cut.partition == AUDIT_PARTITION;
        if let Some(replication) = self.audit.as_ref().filter(|_| has_audit) {
            replication.catch_up();
            manifest.add_file(
                store,
                (format!("{AUDIT}/{}", audit::FILE), None),
                || replication.local.export(),
                progress,
            )?;
        }
        Ok(())
    }
}

/// Writes the files that a backup has for a partition into a data directory.
pub(crate) fn restore_history(
    (store, restore_point): (&Store, &RestorePoint),
    partition: PartitionId,
    data_dir: &Path,
    progress: &Progress,
) -> Result<(), BackupError> {
    let (import, audit_dir) = (Import::new(&data_dir.join(HISTORY), partition), data_dir.join(AUDIT));
    let create = |name: &str| match name.split_once('/') {
        Some((HISTORY, name)) => import.create(name).map(Some),
        Some((AUDIT, audit::FILE)) => {
            fs::create_dir_all(&audit_dir).and_then(|()| File::create(audit_dir.join(audit::FILE))).map(Some)
        }
        Some((dead_letters::PREFIX, sink)) => {
            dead_letters::open_restored(data_dir, sink, partition).map(Some)
        }
        _ => Err(io::Error::other("the backup contains a file that this release does not support")),
    };
    restore_point.restore_files(store, partition, &create, progress)?;
    let sync = |path: &Path| if path.exists() { File::open(path)?.sync_all() } else { Ok(()) };
    let finished =
        import.finish().and_then(|()| sync(&data_dir.join(HISTORY))).and_then(|()| sync(&audit_dir));
    Ok(finished.context(format_args!("cannot restore the history of partition {partition}"))?)
}
