//! Lists and deletes the backups in a store.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use serde::Serialize;

use tidemill_cluster::Lineage;
use tidemill_core::ids::PartitionId;

use crate::archive::{Archive, prune};
use crate::collect::collect;
use crate::lock::current;
use crate::manifest::{Complete, Failed, read};
use crate::{BackupError, BackupId, BackupMetadata, Store, StoreLock};

/// The prefix of the lock's purpose while a backup is in progress.
const BACKUP_PURPOSE_PREFIX: &str = "backup ";

/// The state of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    /// It can be restored.
    Complete,
    /// It is being created.
    InProgress,
    /// It was aborted, or its metadata is corrupt, for this reason.
    Failed(String),
    /// The process that was creating it no longer holds the lock.
    Unfinished,
}

/// A summary of one backup.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The backup's ID.
    pub id: BackupId,
    /// The backup's state.
    pub state: State,
    /// When the cut was taken, epoch ms; `None` if that is unknown.
    pub began_ms: Option<i64>,
    /// When it was completed, epoch ms.
    pub ended_ms: Option<i64>,
    /// The broker's version.
    pub version: String,
    /// The cluster's name; empty for none.
    pub cluster_name: String,
    /// The cluster's ID in hexadecimal; `None` when that is not known.
    pub cluster_id: Option<String>,
    /// Its partitions.
    pub partitions: Vec<PartitionId>,
    /// The uncompressed size of its snapshots, logs and files.
    pub bytes: u64,
    /// Bytes that were uploaded for it.
    pub sent_bytes: u64,
    /// The latest time that its archived log can restore, epoch ms; `None` without archived log.
    pub log_to_ms: Option<i64>,
}

/// A cache of archive listings, by cluster ID.
#[derive(Default)]
pub(crate) struct Archives(pub(crate) BTreeMap<u64, Archive>);

impl Archives {
    fn of(&mut self, store: &Store, cluster_id: u64) -> Result<&Archive, BackupError> {
        match self.0.entry(cluster_id) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(slot) => Ok(slot.insert(Archive::read(store, cluster_id)?)),
        }
    }
}

pub(crate) fn ids(store: &Store) -> Result<BTreeMap<BackupId, Vec<String>>, BackupError> {
    let mut found: BTreeMap<BackupId, Vec<String>> = BTreeMap::new();
    for object in store.list("backups")? {
        let mut parts = object.name.split('/').skip(1);
        if let (Some(id), Some(name)) = (parts.next().and_then(|id| id.parse().ok()), parts.next()) {
            found.entry(id).or_default().push(name.to_owned());
        }
    }
    Ok(found)
}

impl Overview {
    fn unfinished(id: BackupId) -> Self {
        Self {
            id,
            state: State::Unfinished,
            began_ms: None,
            ended_ms: None,
            version: String::new(),
            cluster_name: String::new(),
            cluster_id: None,
            partitions: Vec::new(),
            bytes: 0,
            sent_bytes: 0,
            log_to_ms: None,
        }
    }

    pub(crate) fn of_complete(
        store: &Store,
        id: BackupId,
        complete: Complete,
        archives: &mut Archives,
    ) -> Result<Self, BackupError> {
        Ok(Self {
            id,
            state: State::Complete,
            log_to_ms: archives.of(store, complete.cluster_id)?.reach(&complete, i64::MAX),
            began_ms: Some(complete.began_ms),
            ended_ms: Some(complete.ended_ms),
            version: complete.version,
            cluster_name: complete.cluster_name,
            cluster_id: (complete.cluster_id != 0).then(|| {
                format!("{:016x}", complete.lineage.as_ref().map_or(complete.cluster_id, |it| it.id))
            }),
            partitions: complete.partitions.into_iter().map(|(partition, _)| partition).collect(),
            bytes: complete.bytes,
            sent_bytes: complete.sent_bytes,
        })
    }
}

/// Describes a backup. One whose description is corrupt is reported as failed, so that it does not hide the others.
fn describe(
    store: &Store,
    id: BackupId,
    objects: &[String],
    active: Option<BackupId>,
    archives: &mut Archives,
) -> Result<Overview, BackupError> {
    let overview = BackupError::of_object(read_overview(store, id, objects, active, archives))?;
    Ok(overview.unwrap_or_else(|error| Overview {
        state: State::Failed(error.to_string()),
        ..Overview::unfinished(id)
    }))
}

fn read_overview(
    store: &Store,
    id: BackupId,
    objects: &[String],
    active: Option<BackupId>,
    archives: &mut Archives,
) -> Result<Overview, BackupError> {
    let has = |name: &str| objects.iter().any(|object| object == name);
    let mut overview = Overview::unfinished(id);
    if has("complete")
        && let Some(complete) = read::<Complete>(store, &id.object("complete"))?
    {
        return Overview::of_complete(store, id, complete, archives);
    }
    if let Some(metadata) = read::<BackupMetadata>(store, &id.object("begun"))? {
        overview.began_ms = Some(metadata.began_ms);
        (overview.version, overview.cluster_name) = (metadata.version, metadata.cluster_name);
        overview.partitions = metadata.cuts.iter().map(|cut| cut.partition).collect();
    }
    overview.state = match read::<Failed>(store, &id.object("failed"))? {
        Some(Failed { reason }) => State::Failed(reason),
        None if active == Some(id) => State::InProgress,
        None => State::Unfinished,
    };
    Ok(overview)
}

/// The IDs of the complete backups, in ascending order.
pub(crate) fn complete_ids(store: &Store) -> Result<Vec<BackupId>, BackupError> {
    let is_complete = |(_, objects): &(BackupId, Vec<String>)| objects.iter().any(|name| name == "complete");
    Ok(ids(store)?.into_iter().filter(is_complete).map(|(id, _)| id).collect())
}

/// A backup with its `complete` object, or with the reason why that cannot be used.
pub(crate) type CompleteBackup = (BackupId, Result<Complete, BackupError>);

/// Reads the `complete` objects on demand, the lowest id first. Outer errors are failures of the store.
pub(crate) fn complete_backups(
    store: &Store,
) -> Result<impl DoubleEndedIterator<Item = Result<CompleteBackup, BackupError>>, BackupError> {
    Ok(complete_ids(store)?.into_iter().filter_map(|id| {
        // `None` if it was deleted since it was listed.
        let complete = read::<Complete>(store, &id.object("complete")).transpose()?;
        Some(BackupError::of_object(complete).map(|complete| (id, complete)))
    }))
}

/// The clusters that have complete backups, each with its highest backup ID. The earliest releases recorded 0.
///
/// # Errors
/// The store cannot be read.
pub fn clusters(store: &Store) -> Result<Vec<(Lineage, BackupId)>, BackupError> {
    let mut clusters = BTreeMap::new();
    for found in complete_backups(store)? {
        let (id, Ok(complete)) = found? else { continue };
        let lineage = complete.lineage.unwrap_or_else(|| Lineage::of_log(complete.cluster_id, true));
        clusters.insert(lineage.id, (lineage, id));
    }
    Ok(clusters.into_values().collect())
}

/// The backups of a cluster that no restore to `since_ms` or a later time needs, the oldest one first.
///
/// # Errors
/// The store cannot be read.
pub fn expired(store: &Store, cluster_id: u64, since_ms: i64) -> Result<Vec<BackupId>, BackupError> {
    let mut earlier = Vec::new();
    for found in complete_backups(store)? {
        let (id, complete) = found?;
        let complete = complete.ok().filter(|it| it.cluster_id == cluster_id && it.began_ms <= since_ms);
        earlier.extend(complete.map(|complete| (complete.began_ms, id)));
    }
    earlier.sort_unstable();
    earlier.pop();
    Ok(earlier.into_iter().map(|(_, id)| id).collect())
}

pub(crate) fn is_creating(store: &Store) -> Result<bool, BackupError> {
    active(store).map(|id| id.is_some())
}

/// The backup in progress. Call it before listing, so that a backup that finishes in between is listed as complete.
fn active(store: &Store) -> Result<Option<BackupId>, BackupError> {
    let purpose = current(store)?.map(|holder| holder.purpose);
    Ok(purpose.and_then(|purpose| purpose.strip_prefix(BACKUP_PURPOSE_PREFIX)?.parse().ok()))
}

/// The lock's purpose while backup `id` is in progress.
pub(crate) fn purpose_of(id: BackupId) -> String {
    format!("{BACKUP_PURPOSE_PREFIX}{id}")
}

/// Lists all backups, in ascending order of their IDs.
///
/// # Errors
/// The store cannot be read.
pub fn list(store: &Store) -> Result<Vec<Overview>, BackupError> {
    let (active, mut archives) = (active(store)?, Archives::default());
    ids(store)?.iter().map(|(id, objects)| describe(store, *id, objects, active, &mut archives)).collect()
}

/// Describes one backup; `None` if it does not exist.
///
/// # Errors
/// The store cannot be read.
pub fn find(store: &Store, id: BackupId) -> Result<Option<Overview>, BackupError> {
    let active = active(store)?;
    let objects: Vec<String> =
        store.list(&format!("backups/{id}"))?.into_iter().map(|object| object.name).collect();
    let names: Vec<String> =
        objects.iter().filter_map(|name| name.rsplit('/').next()).map(str::to_owned).collect();
    if names.is_empty() {
        return Ok(None);
    }
    describe(store, id, &names, active, &mut Archives::default()).map(Some)
}

/// Deletes the objects of a backup. `complete` is deleted first, so that a partially deleted backup is never restored.
pub(crate) fn remove(store: &Store, id: BackupId, objects: Vec<String>) -> Result<(), BackupError> {
    store.remove(&id.object("complete"))?;
    store.remove_all(objects.into_iter().map(|name| id.object(&name)).collect())
}

/// Deletes a backup, and the chunks and log that no other backup needs. Returns `false` if it does not exist.
///
/// # Errors
/// The store fails, or another process holds its lock.
pub fn delete(store: &Arc<Store>, id: BackupId, who: &str) -> Result<bool, BackupError> {
    if !ids(store)?.contains_key(&id) {
        return Ok(false);
    }
    let lock = StoreLock::take(store, who, &format!("removal of backup {id}"))?;
    let Some(objects) = ids(store)?.remove(&id) else { return Ok(false) };
    remove(store, id, objects)?;
    collect(&lock)?;
    prune(&lock)?;
    Ok(true)
}

/// Deletes the backups that were never completed, and returns their IDs.
///
/// # Errors
/// The store fails.
pub fn remove_unfinished(lock: &StoreLock) -> Result<Vec<BackupId>, BackupError> {
    let store = lock.store();
    let mut removed = Vec::new();
    for (id, objects) in ids(store)? {
        if !objects.iter().any(|name| name == "complete") {
            remove(store, id, objects)?;
            removed.push(id);
        }
    }
    if !removed.is_empty() {
        collect(lock)?;
    }
    Ok(removed)
}
