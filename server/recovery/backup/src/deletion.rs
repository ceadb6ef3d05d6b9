//! Deletes backups.
//!
//! Finding the chunks and the log that no backup needs takes a request for every manifest in the store. That
//! *collection* therefore runs only after a number of deletions that grows with the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::archive::prune;
use crate::collect::collect;
use crate::limits::KEPT_PER_UNCOLLECTED_MAX;
use crate::manifest::{read, write};
use crate::overview::ids;
use crate::{BackupError, BackupId, Store, StoreLock};

/// The object with the number of backups that were deleted since the last collection.
const UNCOLLECTED: &str = "uncollected";

/// Deletes the objects of backups. `complete` is deleted first, so that a partially deleted backup is never restored.
pub(crate) fn remove(store: &Store, backups: &BTreeMap<BackupId, Vec<String>>) -> Result<(), BackupError> {
    for is_first in [true, false] {
        let objects = backups.iter().flat_map(|(id, names)| names.iter().map(move |name| (id, name)));
        let objects = objects.filter(|(_, name)| (*name == "complete") == is_first);
        store.remove_all(objects.map(|(id, name)| id.object(name)).collect())?;
    }
    Ok(())
}

/// Deletes the chosen backups, runs a collection if one is due, and returns their IDs.
fn remove_chosen(
    lock: &StoreLock,
    is_chosen: impl Fn(BackupId, &[String]) -> bool,
) -> Result<Vec<BackupId>, BackupError> {
    let store = lock.store();
    let (chosen, kept): (BTreeMap<_, _>, BTreeMap<_, _>) =
        ids(store)?.into_iter().partition(|(id, objects)| is_chosen(*id, objects));
    if chosen.is_empty() {
        return Ok(Vec::new());
    }
    remove(store, &chosen)?;
    // A corrupt count causes a collection, which resets it.
    let earlier = BackupError::of_object(read::<usize>(store, UNCOLLECTED))?.unwrap_or(Some(usize::MAX));
    let count = earlier.unwrap_or(0).saturating_add(chosen.len());
    if count.saturating_mul(KEPT_PER_UNCOLLECTED_MAX) < kept.len() {
        write(store, UNCOLLECTED, &count)?;
    } else {
        collect(lock)?;
        prune(lock)?;
        earlier.map_or(Ok(()), |_| store.remove(UNCOLLECTED))?;
    }
    Ok(chosen.into_keys().collect())
}

/// Deletes a backup. Returns `false` if it does not exist.
///
/// # Errors
/// The store fails, or another process holds its lock.
pub fn delete(store: &Arc<Store>, id: BackupId, who: &str) -> Result<bool, BackupError> {
    if store.list(&format!("backups/{id}"))?.is_empty() {
        return Ok(false);
    }
    let lock = StoreLock::take(store, who, &format!("removal of backup {id}"))?;
    Ok(!delete_all(&lock, &[id])?.is_empty())
}

/// Deletes several backups with the same requests, and returns those that existed.
///
/// # Errors
/// The store fails.
pub fn delete_all(lock: &StoreLock, ids: &[BackupId]) -> Result<Vec<BackupId>, BackupError> {
    remove_chosen(lock, |id, _| ids.contains(&id))
}

/// Deletes the backups that were never completed, and returns their IDs.
///
/// # Errors
/// The store fails.
pub fn remove_unfinished(lock: &StoreLock) -> Result<Vec<BackupId>, BackupError> {
    remove_chosen(lock, |_, objects| !objects.iter().any(|name| name == "complete"))
}
