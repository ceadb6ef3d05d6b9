//! Deletes archived log that no backup needs.

use std::collections::HashMap;

use tidemill_core::ids::PartitionId;

use super::{ArchivedDocument, Piece};
use crate::completed::complete_backups;
use crate::inventory::FLAG_SUFFIX;
use crate::manifest::Complete;
use crate::{BackupError, Store, StoreLock};

/// Deletes the log before the oldest backup of each cluster, and the whole log of clusters without backups. The lock
/// prevents concurrent creation and deletion of backups. Archivers need no lock, because they only write later entries.
pub(crate) fn prune(lock: &StoreLock) -> Result<(), BackupError> {
    let unneeded = unneeded_log(lock.store())?;
    lock.check()?;
    lock.store().remove_all(unneeded)
}

/// The objects of the archive that no backup needs.
pub(crate) fn unneeded_log(store: &Store) -> Result<Vec<String>, BackupError> {
    let mut backups: HashMap<u64, Vec<Complete>> = HashMap::new();
    for found in complete_backups(store)? {
        let complete = match found {
            (_, Ok(complete)) => complete,
            (id, Err(error)) => {
                // Any part of the log may belong to that backup.
                tracing::warn!("unused archived log is kept until backup {id} is deleted: {error}");
                return Ok(Vec::new());
            }
        };
        backups.entry(complete.cluster_id).or_default().push(complete);
    }
    let is_unneeded = |name: &str| {
        if let Some(document) = ArchivedDocument::of_object(name) {
            let mut own = backups.get(&document.cluster_id).into_iter().flatten();
            return own.all(|backup| document.index < backup.needs_log_after(PartitionId::CATALOG));
        }
        let Some(piece) = Piece::of_object(name.trim_end_matches(FLAG_SUFFIX)) else {
            let cluster = name.split('/').nth(1).and_then(|text| u64::from_str_radix(text, 16).ok());
            return cluster.is_some_and(|cluster| !backups.contains_key(&cluster));
        };
        let mut own = backups.get(&piece.identity.cluster).into_iter().flatten();
        own.all(|backup| piece.last <= backup.needs_log_after(piece.partition()))
    };
    let objects = [store.list("log")?, store.list("documents")?].into_iter().flatten();
    Ok(objects.map(|object| object.name).filter(|name| is_unneeded(name)).collect())
}
