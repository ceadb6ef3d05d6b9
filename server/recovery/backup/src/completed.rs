//! Finds the complete backups of a store. A broker reads each `complete` object only once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;
use tidemill_objects::Listed;

use crate::manifest::{Complete, read};
use crate::{BackupError, BackupId, Store, parallel};

/// The `complete` objects of the last listing, each with its size and modification time.
pub(crate) type Cache = Mutex<BTreeMap<BackupId, ((u64, i64), Complete)>>;

/// A backup with its `complete` object, or with the reason why that cannot be used.
pub(crate) type CompleteBackup = (BackupId, Result<Complete, BackupError>);

/// The cache that all connections of this process to a store share. A process uses at most two stores.
pub(crate) fn shared_cache(store: &str) -> Arc<Cache> {
    static CACHES: Mutex<BTreeMap<String, Arc<Cache>>> = Mutex::new(BTreeMap::new());
    Arc::clone(locked(&CACHES).entry(store.to_owned()).or_default())
}

/// The backup that an object belongs to, and the object's name within it.
pub(crate) fn split_name(object: &Listed) -> Option<(BackupId, &str)> {
    let mut parts = object.name.strip_prefix("backups/")?.split('/');
    Some((parts.next()?.parse().ok()?, parts.next()?))
}

/// The `complete` objects in a listing of `backups`.
pub(crate) fn complete_objects(listing: &[Listed]) -> impl Iterator<Item = (BackupId, &Listed)> {
    listing.iter().filter_map(|object| Some((split_name(object).filter(|it| it.1 == "complete")?.0, object)))
}

/// All complete backups, the lowest ID first. The outer error is a failure of the store.
pub(crate) fn complete_backups(store: &Store) -> Result<Vec<CompleteBackup>, BackupError> {
    read_listed(store, &store.list("backups")?)
}

/// Like [`complete_backups`], for a listing of `backups`.
pub(crate) fn read_listed(store: &Store, listing: &[Listed]) -> Result<Vec<CompleteBackup>, BackupError> {
    let versions: BTreeMap<BackupId, (u64, i64)> =
        complete_objects(listing).map(|(id, object)| (id, (object.bytes, object.changed_ms))).collect();
    let mut found = BTreeMap::new();
    if let Some(cache) = store.cache() {
        let mut cache = locked(cache);
        cache.retain(|id, (version, _)| versions.get(id) == Some(version));
        found.extend(cache.iter().map(|(id, (_, complete))| (*id, Ok(complete.clone()))));
    }
    let unknown: Vec<BackupId> = versions.keys().copied().filter(|id| !found.contains_key(id)).collect();
    let results = parallel::map(&unknown, |id| {
        BackupError::of_object(read::<Complete>(store, &id.object("complete")))
    })?;
    for (id, result) in unknown.into_iter().zip(results) {
        if let (Some(cache), Ok(Some(complete))) = (store.cache(), &result) {
            locked(cache).insert(id, (versions[&id], complete.clone()));
        }
        // `None` if it was deleted since it was listed.
        found.extend(result.transpose().map(|result| (id, result)));
    }
    Ok(found.into_iter().collect())
}

/// The readable backups of one cluster, the oldest one first.
pub(crate) fn of_cluster(backups: Vec<CompleteBackup>, cluster_id: u64) -> Vec<(BackupId, Complete)> {
    let readable = backups.into_iter().filter_map(|(id, complete)| Some((id, complete.ok()?)));
    let mut own: Vec<_> = readable.filter(|(_, complete)| complete.cluster_id == cluster_id).collect();
    own.sort_by_key(|(id, complete)| (complete.order(), *id));
    own
}
