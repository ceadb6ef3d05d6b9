//! Making a backup, from the lock to the object that completes it.

use std::sync::Arc;

use crate::content::{complete_of, manifest_of};
use crate::key::content_hash;
use crate::lock::random_number;
use crate::manifest::{Complete, Failed, read, write};
use crate::overview::{complete_ids, purpose_of};
use crate::{BackupError, BackupId, Begun, PartitionManifest, Store, StoreLock, remove_unfinished};

/// A backup that is being made. Dropped, it stays unfinished.
pub struct Creation {
    lock: StoreLock,
    id: BackupId,
    /// Tells this one from others that were begun with its id.
    pub nonce: u64,
}

/// A backup that is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Completed {
    /// Bytes of snapshots and logs, as they are without compression.
    pub bytes: u64,
    /// Bytes that were sent, because the store did not have them.
    pub sent_bytes: u64,
}

impl Creation {
    /// Takes the store's lock, and removes what earlier backups have left unfinished.
    ///
    /// # Errors
    /// There is a backup of this number, somebody else changes the store, or the store fails.
    pub fn begin(store: &Arc<Store>, id: BackupId, who: &str) -> Result<Self, BackupError> {
        store.prepare()?;
        let lock = StoreLock::take(store, who, &purpose_of(id))?;
        if read::<Complete>(store, &id.object("complete"))?.is_some() {
            return Err(BackupError::Unusable(format!("backup {id} already exists")));
        }
        let removed = remove_unfinished(&lock)?;
        if !removed.is_empty() {
            tracing::info!(?removed, "removed incomplete backups");
        }
        Ok(Self { lock, id, nonce: random_number()? })
    }

    /// Writes down what the backup is of.
    ///
    /// # Errors
    /// The store fails.
    pub fn describe(&self, begun: &Begun) -> Result<(), BackupError> {
        assert!(begun.id == self.id && begun.nonce == self.nonce, "the same backup");
        write(self.lock.store(), &self.id.object("begun"), begun)
    }

    /// Completes the backup when all partitions are there.
    ///
    /// # Errors
    /// A partition is missing, or the store fails.
    pub fn complete(&self, begun: &Begun, ended_ms: i64) -> Result<Completed, BackupError> {
        let store = self.lock.store();
        let (mut partitions, mut completed) = (Vec::new(), Completed { bytes: 0, sent_bytes: 0 });
        for cut in &begun.cuts {
            let name = self.id.partition(cut.partition);
            let text = store.get(&name)?.ok_or_else(|| BackupError::damaged(&name, "it is missing"))?;
            let manifest: PartitionManifest = serde_json::from_slice(&text)
                .map_err(|error| BackupError::damaged(&name, error.to_string()))?;
            if manifest.cut != *cut {
                return Err(BackupError::damaged(&name, "it belongs to another backup"));
            }
            completed.bytes += manifest.bytes();
            completed.sent_bytes += manifest.sent_bytes;
            partitions.push((cut.partition, content_hash(store.key(), &text)));
        }
        let complete = Complete {
            began_ms: begun.began_ms,
            covered_ms: begun.covered_ms,
            ended_ms,
            version: begun.version.clone(),
            cluster_name: begun.cluster_name.clone(),
            partitions,
            bytes: completed.bytes,
            sent_bytes: completed.sent_bytes,
            cluster_id: begun.cluster_id,
            lineage: begun.lineage.clone(),
            cuts: begun.cuts.clone(),
            deleted_below: begun.deleted_partitions().max().map_or(0, |last| last + 1),
        };
        self.lock.check()?;
        write(store, &self.id.object("complete"), &complete)?;
        Ok(completed)
    }

    /// Notes why it will never be complete.
    pub fn fail(&self, reason: &str) {
        let failed = Failed { reason: reason.to_owned() };
        if let Err(error) = write(self.lock.store(), &self.id.object("failed"), &failed) {
            tracing::warn!("cannot record the failure of backup {} in the store: {error}", self.id);
        }
    }
}

/// What a backup is of, when it was begun with this number; brokers make sure by it that they see the same store.
///
/// # Errors
/// The store fails, or has no such backup.
pub fn begun(store: &Store, id: BackupId, nonce: u64) -> Result<Begun, BackupError> {
    let begun = read::<Begun>(store, &id.object("begun"))?.filter(|begun| begun.nonce == nonce);
    begun.ok_or_else(|| {
        BackupError::Setting(format!(
            "backup {id} was not found in {store}; all brokers must use the same --backup-store, and a directory must be \
             shared between their machines"
        ))
    })
}

/// Keeps the manifest of a partition that was sent.
///
/// # Errors
/// The store fails.
pub fn keep_partition(store: &Store, id: BackupId, manifest: &PartitionManifest) -> Result<(), BackupError> {
    write(store, &id.partition(manifest.cut.partition), manifest)
}

/// The partition as the latest complete backup has it: for what did not change since.
pub fn earlier_manifest(store: &Store, partition: u32) -> Option<PartitionManifest> {
    let id = complete_ids(store).ok()?.pop()?;
    manifest_of(store, id, &complete_of(store, id).ok()?, partition).ok()
}
