//! Creates a backup, from taking the lock to writing the `complete` object.

use std::sync::Arc;

use tidemill_core::ids::PartitionId;

use crate::completed::{complete_backups, of_cluster};
use crate::content::manifest_of;
use crate::key::content_hash;
use crate::lock::random_number;
use crate::manifest::{Complete, Failed, parse, read, write};
use crate::overview::purpose_of;
use crate::{BackupError, BackupId, BackupMetadata, PartitionManifest, Store, StoreLock, remove_unfinished};

/// A backup in progress. Dropping it leaves the backup unfinished.
pub struct Creation {
    lock: StoreLock,
    id: BackupId,
    /// Distinguishes this attempt from others with the same backup ID.
    pub nonce: u64,
}

/// The sizes of a completed backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Completed {
    /// The uncompressed size of its snapshots, logs and files.
    pub bytes: u64,
    /// Bytes that were uploaded because the store did not have them yet.
    pub sent_bytes: u64,
}

impl Creation {
    /// Locks the store, and deletes any unfinished backups.
    ///
    /// # Errors
    /// A backup with this ID exists, another process holds the lock, or the store fails.
    pub fn begin(store: &Arc<Store>, id: BackupId, who: &str) -> Result<Self, BackupError> {
        store.prepare()?;
        let lock = StoreLock::take(store, who, &purpose_of(id))?;
        if read::<Complete>(store, &id.object("complete"))?.is_some() {
            return Err(BackupError::Unusable(format!("backup {id} already exists")));
        }
        match remove_unfinished(&lock) {
            Ok(removed) if removed.is_empty() => {}
            Ok(removed) => tracing::info!(?removed, "removed incomplete backups"),
            // The store may forbid deletions. Only the objects of an attempt with the same ID are in the way.
            Err(error @ BackupError::Store { .. }) if store.list(&format!("backups/{id}"))?.is_empty() => {
                tracing::warn!("incomplete backups remain in the store: {error}");
            }
            Err(error) => return Err(error),
        }
        Ok(Self { lock, id, nonce: random_number()? })
    }

    /// Writes the backup's metadata.
    ///
    /// # Errors
    /// The store fails.
    pub fn describe(&self, metadata: &BackupMetadata) -> Result<(), BackupError> {
        assert!(metadata.id == self.id && metadata.nonce == self.nonce, "the same backup");
        write(self.lock.store(), &self.id.object("begun"), metadata)
    }

    /// Checks the manifests of all partitions, and marks the backup as complete.
    ///
    /// # Errors
    /// A partition is missing, or the store fails.
    pub fn complete(&self, metadata: &BackupMetadata, ended_ms: i64) -> Result<Completed, BackupError> {
        let store = self.lock.store();
        let (mut partitions, mut completed) = (Vec::new(), Completed { bytes: 0, sent_bytes: 0 });
        for cut in &metadata.cuts {
            let name = self.id.partition(cut.partition);
            let text = store.require(&name)?;
            let manifest: PartitionManifest = parse(&name, &text)?;
            if manifest.cut != *cut {
                return Err(BackupError::corrupt(&name, "it belongs to another backup"));
            }
            completed.bytes += manifest.bytes();
            completed.sent_bytes += manifest.sent_bytes;
            partitions.push((cut.partition, content_hash(store.key(), &text)));
        }
        let mut complete = Complete {
            began_ms: metadata.began_ms,
            covered_ms: metadata.covered_ms,
            ended_ms,
            version: metadata.version.clone(),
            cluster_name: metadata.cluster_name.clone(),
            partitions,
            bytes: completed.bytes,
            sent_bytes: completed.sent_bytes,
            cluster_id: metadata.cluster_id,
            lineage: metadata.lineage.clone(),
            cuts: metadata.cuts.clone(),
            deleted_below: metadata.deleted_partitions().max().map_or(0, |last| last.get() + 1),
            timeline: None,
        };
        if let Some((_, newest)) = of_cluster(complete_backups(store)?, metadata.cluster_id).last() {
            complete.sort_after(newest);
        }
        self.lock.check()?;
        write(store, &self.id.object("complete"), &complete)?;
        Ok(completed)
    }

    /// Records why the backup failed.
    pub fn fail(&self, reason: &str) {
        let failed = Failed { reason: reason.to_owned() };
        if let Err(error) = write(self.lock.store(), &self.id.object("failed"), &failed) {
            tracing::warn!("cannot record the failure of backup {} in the store: {error}", self.id);
        }
    }
}

/// Reads the metadata of the backup with this nonce. Brokers use it to confirm that they share the same store.
///
/// # Errors
/// The store fails, or has no such backup.
pub fn read_metadata(store: &Store, id: BackupId, nonce: u64) -> Result<BackupMetadata, BackupError> {
    let metadata =
        read::<BackupMetadata>(store, &id.object("begun"))?.filter(|metadata| metadata.nonce == nonce);
    metadata.ok_or_else(|| {
        BackupError::Setting(format!(
            "backup {id} was not found in {store}; all brokers must use the same --backup-store, and a directory must be \
             shared between their machines"
        ))
    })
}

/// Writes the manifest of a partition whose chunks have been uploaded.
///
/// # Errors
/// The store fails.
pub fn write_manifest(store: &Store, id: BackupId, manifest: &PartitionManifest) -> Result<(), BackupError> {
    write(store, &id.partition(manifest.cut.partition), manifest)
}

/// The backup with which a new one is compared, to skip unchanged data.
pub struct EarlierBackup(Option<(BackupId, Complete)>);

impl EarlierBackup {
    /// The newest backup of a cluster, or else the one with the highest ID.
    pub fn find(store: &Store, cluster_id: u64) -> Self {
        let backups = complete_backups(store).unwrap_or_default();
        let readable = backups.into_iter().filter_map(|(id, it)| Some((id, it.ok()?)));
        Self(readable.max_by_key(|(id, it)| ((it.cluster_id == cluster_id).then(|| it.order()), *id)))
    }

    /// Its manifest of a partition, if that can be read.
    pub fn manifest(&self, store: &Store, partition: PartitionId) -> Option<PartitionManifest> {
        let (id, complete) = self.0.as_ref()?;
        manifest_of(store, *id, complete, partition).ok()
    }
}
