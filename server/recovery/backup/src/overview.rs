//! Lists the backups in a store.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::Serialize;

use tidemill_cluster::Lineage;
use tidemill_core::ids::PartitionId;
use tidemill_objects::Listed;

use crate::archive::Archive;
use crate::completed::{complete_backups, read_listed, split_name};
use crate::inventory::Inventory;
use crate::limits::CHECKED_MANIFEST_COUNT_MAX;
use crate::lock::current;
use crate::manifest::{Complete, Failed, read};
use crate::{BackupError, BackupId, BackupMetadata, Store, parallel};

/// The prefix of the lock's purpose while a backup is in progress.
const BACKUP_PURPOSE_PREFIX: &str = "backup ";

/// The state of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize, utoipa::ToSchema)]
#[schema(as = BackupState)]
#[serde(rename_all = "camelCase")]
pub enum State {
    /// It can be restored.
    Complete,
    /// It is being created.
    InProgress,
    /// It was aborted, or one of its objects is missing or corrupt, for this reason.
    Failed(String),
    /// The process that was creating it no longer holds the lock.
    Unfinished,
}

/// A summary of one backup.
#[derive(Clone, Debug, Serialize, serde::Deserialize, utoipa::ToSchema)]
#[schema(as = Backup)]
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
    /// The first and last times of the periods that cannot be restored because of a clock error or a deleted topic, epoch ms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrestorable: Vec<(i64, i64)>,
    /// Whether the store was checked for all of its objects.
    #[serde(rename = "checked", default = "was_checked")]
    pub is_checked: bool,
}

/// Earlier releases check every backup, and do not say so.
fn was_checked() -> bool {
    true
}

/// A cache of archive listings, by cluster ID.
#[derive(Default)]
pub(crate) struct Archives(pub(crate) BTreeMap<u64, Archive>);

impl Archives {
    pub(crate) fn of(&mut self, store: &Store, cluster_id: u64) -> Result<&Archive, BackupError> {
        match self.0.entry(cluster_id) {
            Entry::Occupied(known) => Ok(known.into_mut()),
            Entry::Vacant(slot) => Ok(slot.insert(Archive::read(store, cluster_id)?)),
        }
    }
}

/// The names of the objects of each backup.
pub(crate) fn ids(store: &Store) -> Result<BTreeMap<BackupId, Vec<String>>, BackupError> {
    Ok(group(&store.list("backups")?))
}

fn group(listing: &[Listed]) -> BTreeMap<BackupId, Vec<String>> {
    let mut found: BTreeMap<BackupId, Vec<String>> = BTreeMap::new();
    for (id, name) in listing.iter().filter_map(split_name) {
        found.entry(id).or_default().push(name.to_owned());
    }
    found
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
            unrestorable: Vec::new(),
            is_checked: false,
        }
    }

    fn of_complete(
        store: &Store,
        id: BackupId,
        complete: Complete,
        archives: &mut Archives,
    ) -> Result<Self, BackupError> {
        let archive = archives.of(store, complete.cluster_id)?;
        Ok(Self {
            id,
            state: State::Complete,
            log_to_ms: archive.reach(&complete, i64::MAX),
            unrestorable: archive.unrestorable_periods(&complete),
            is_checked: false,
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
    complete: Option<Result<Complete, BackupError>>,
    active: Option<BackupId>,
    archives: &mut Archives,
) -> Result<Overview, BackupError> {
    let overview = match complete {
        Some(complete) => complete.and_then(|complete| Overview::of_complete(store, id, complete, archives)),
        None => describe_incomplete(store, id, active),
    };
    Ok(BackupError::of_object(overview)?.unwrap_or_else(|error| Overview {
        state: State::Failed(error.to_string()),
        ..Overview::unfinished(id)
    }))
}

/// Checks the objects of the newest complete backups, and reports those that cannot be restored as failed.
fn check(store: &Store, backups: &mut [Overview]) -> Result<(), BackupError> {
    let mut chosen: Vec<&mut Overview> =
        backups.iter_mut().filter(|it| it.state == State::Complete).collect();
    chosen.sort_by_key(|backup| Reverse(backup.began_ms));
    let mut count = 0;
    chosen.retain(|backup| {
        let has_budget = count < CHECKED_MANIFEST_COUNT_MAX;
        count += backup.partitions.len();
        has_budget
    });
    if chosen.is_empty() {
        return Ok(());
    }
    let inventory = Inventory::of_chunks(store)?;
    let faults = parallel::map(&chosen, |backup| inventory.fault_of(store, backup.id))?;
    for (backup, fault) in chosen.into_iter().zip(faults) {
        backup.is_checked = true;
        if let Some(fault) = fault {
            (backup.state, backup.log_to_ms) = (State::Failed(fault.to_string()), None);
        }
    }
    Ok(())
}

fn describe_incomplete(
    store: &Store,
    id: BackupId,
    active: Option<BackupId>,
) -> Result<Overview, BackupError> {
    let mut overview = Overview::unfinished(id);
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

/// The clusters that have complete backups, each with its highest backup ID. The earliest releases recorded 0.
///
/// # Errors
/// The store cannot be read.
pub fn clusters(store: &Store) -> Result<Vec<(Lineage, BackupId)>, BackupError> {
    let mut clusters = BTreeMap::new();
    for found in complete_backups(store)? {
        let (id, Ok(complete)) = found else { continue };
        let lineage = complete.lineage();
        clusters.insert(lineage.id, (lineage, id));
    }
    Ok(clusters.into_values().collect())
}

/// Whether a backup is complete, and its cluster has no other one with all of its objects.
///
/// # Errors
/// The store cannot be read.
pub fn is_only_backup(store: &Store, id: BackupId) -> Result<bool, BackupError> {
    let cluster_of = |id: BackupId| -> Result<Option<u64>, BackupError> {
        let complete = BackupError::of_object(read::<Complete>(store, &id.object("complete")))?;
        Ok(complete.ok().flatten().map(|complete| complete.lineage().id))
    };
    let Some(cluster) = cluster_of(id)? else { return Ok(false) };
    let mut others: Vec<BackupId> = ids(store)?.into_keys().filter(|other| *other != id).collect();
    others.sort_unstable_by_key(|other| other.get().abs_diff(id.get()));
    let inventory = Inventory::of_chunks(store)?;
    for other in others {
        if cluster_of(other)? == Some(cluster) && inventory.fault_of(store, other)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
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
    let mut backups = list_unchecked(store)?;
    check(store, &mut backups)?;
    Ok(backups)
}

/// Like [`list`], but it does not check whether complete backups still have all of their objects.
///
/// # Errors
/// The store cannot be read.
pub fn list_unchecked(store: &Store) -> Result<Vec<Overview>, BackupError> {
    let (active, mut archives) = (active(store)?, Archives::default());
    let listing = store.list("backups")?;
    let mut complete = BTreeMap::from_iter(read_listed(store, &listing)?);
    group(&listing)
        .into_keys()
        .map(|id| describe(store, id, complete.remove(&id), active, &mut archives))
        .collect()
}

/// Describes one backup; `None` if it does not exist.
///
/// # Errors
/// The store cannot be read.
pub fn find(store: &Store, id: BackupId) -> Result<Option<Overview>, BackupError> {
    let active = active(store)?;
    if store.list(&format!("backups/{id}"))?.is_empty() {
        return Ok(None);
    }
    let complete = read::<Complete>(store, &id.object("complete")).transpose();
    let mut backup = describe(store, id, complete, active, &mut Archives::default())?;
    check(store, std::slice::from_mut(&mut backup))?;
    Ok(Some(backup))
}
