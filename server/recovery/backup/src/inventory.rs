//! The chunks or pieces that a listing shows, and whether a backup has all of its objects.
//!
//! A corrupt object gets a *flag*, a sibling named `NAME.corrupt`. Every reader of the listing then treats the object as
//! missing, but its bytes remain. An empty flag has been cleared by a process that may not delete.

use std::collections::{HashMap, HashSet};

use tidemill_journal::checksum;
use tidemill_objects::Listed;

use crate::content::manifest_of;
use crate::manifest::Chunk;
use crate::{BackupError, BackupId, RestorePoint, Store, parallel};

pub(crate) const FLAG_SUFFIX: &str = ".corrupt";

/// The objects of one listing, by the hashes of their names.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    /// Size and modification time.
    versions: HashMap<u64, (u64, i64)>,
    flagged: HashSet<u64>,
}

pub(crate) fn name_hash(name: &str) -> u64 {
    checksum(name.as_bytes())
}

impl Inventory {
    pub(crate) fn of_chunks(store: &Store) -> Result<Self, BackupError> {
        Ok(Self::of(&store.list("chunks")?))
    }

    pub(crate) fn of(listing: &[Listed]) -> Self {
        let mut inventory = Self::default();
        for Listed { name, bytes, changed_ms } in listing.iter().filter(|object| object.bytes > 0) {
            if let Some(name) = name.strip_suffix(FLAG_SUFFIX) {
                inventory.flagged.insert(name_hash(name));
            } else {
                inventory.versions.insert(name_hash(name), (*bytes, *changed_ms));
            }
        }
        inventory
    }

    pub(crate) fn count(&self) -> usize {
        self.versions.len()
    }

    /// The size and modification time of an object; `None` if it is missing or empty.
    pub(crate) fn version(&self, name: &str) -> Option<(u64, i64)> {
        self.versions.get(&name_hash(name)).copied()
    }

    pub(crate) fn is_flagged(&self, name: &str) -> bool {
        self.flagged.contains(&name_hash(name))
    }

    /// Whether an object exists and is not known to be corrupt.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.version(name).is_some() && !self.is_flagged(name)
    }

    /// The error for the first chunk that cannot be used.
    pub(crate) fn first_fault(&self, chunks: &[Chunk]) -> Option<BackupError> {
        let name = chunks.iter().map(Chunk::object).find(|name| !self.has(name))?;
        let what = if self.is_flagged(&name) { "it has failed verification" } else { "it is missing" };
        Some(BackupError::corrupt(&name, what))
    }

    /// Why a complete backup cannot be restored, without reading its chunks. The listing must be newer than the backup.
    pub(crate) fn fault_of(&self, store: &Store, id: BackupId) -> Result<Option<BackupError>, BackupError> {
        let fault = chunks_of(store, id)?.map_or_else(Some, |chunks| self.first_fault(&chunks));
        unless_deleted(store, id, fault)
    }
}

/// Reads and checks all objects that describe a backup, and returns its chunks. The outer error is a failure of the store.
pub(crate) fn chunks_of(store: &Store, id: BackupId) -> Result<Result<Vec<Chunk>, BackupError>, BackupError> {
    BackupError::of_object(RestorePoint::of_backup(store, id).and_then(
        |RestorePoint { complete, .. }| {
            let chunks = parallel::map(&complete.partitions, |(partition, _)| {
                Ok(Vec::from_iter(manifest_of(store, id, &complete, *partition)?.chunks().cloned()))
            });
            Ok(chunks?.concat())
        },
    ))
}

/// Drops the fault of a backup that was deleted while it was checked.
pub(crate) fn unless_deleted(
    store: &Store,
    id: BackupId,
    fault: Option<BackupError>,
) -> Result<Option<BackupError>, BackupError> {
    let is_deleted = fault.is_some() && store.find(&id.object("complete"))?.is_none();
    Ok(fault.filter(|_| !is_deleted))
}

pub(crate) fn set_flag(store: &Store, name: &str, reason: &BackupError) -> Result<(), BackupError> {
    store.put(&format!("{name}{FLAG_SUFFIX}"), reason.to_string().as_bytes()).map(drop)
}

pub(crate) fn clear_flag(store: &Store, name: &str) -> Result<(), BackupError> {
    let flag = format!("{name}{FLAG_SUFFIX}");
    store.remove(&flag).or_else(|_| store.overwrite(&flag, Vec::new()))
}
