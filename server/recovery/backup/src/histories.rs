//! The clusters that have backups in a store, and which of them has the latest state.
//!
//! A restored cluster succeeds the one that it was restored from, unless that one wrote to the store after the restore.
//! If no cluster succeeds all others, the histories have *forked*.
//!
//! A restore records the last activity of the original cluster in the empty object `backups/ID/child-CLUSTER-TIME`, so
//! that only times of the same cluster are compared. Without that record, the child's first backup counts as its start.

use std::collections::BTreeMap;

use tidemill_cluster::Lineage;
use tidemill_objects::Listed;

use crate::archive::Archive;
use crate::completed::{CompleteBackup, read_listed, split_name};
use crate::manifest::{Complete, Order};
use crate::{BackupError, BackupId, RestorePoint, Store, time_text};

/// The backups of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct History {
    pub(crate) log_id: u64,
    pub(crate) lineage: Lineage,
    pub(crate) newest: (Order, BackupId),
    newest_ms: i64,
    first_ms: i64,
    /// The clusters that were restored from it, each with this cluster's last activity at that moment.
    children: Vec<(u64, i64)>,
}

fn parse_child(name: &str) -> Option<(u64, i64)> {
    let (child, active_ms) = name.strip_prefix("child-")?.split_once('-')?;
    Some((u64::from_str_radix(child, 16).ok()?, active_ms.parse().ok()?))
}

/// Groups the backups in a listing by cluster.
pub(crate) fn histories(listing: &[Listed], backups: &[CompleteBackup]) -> Vec<History> {
    let readable: BTreeMap<BackupId, &Complete> =
        backups.iter().filter_map(|(id, complete)| Some((*id, complete.as_ref().ok()?))).collect();
    let mut all = BTreeMap::<u64, History>::new();
    for (id, complete) in &readable {
        let history = History {
            log_id: complete.cluster_id,
            lineage: complete.lineage(),
            newest: (complete.order(), *id),
            newest_ms: complete.began_ms,
            first_ms: complete.began_ms,
            children: Vec::new(),
        };
        let known = all.entry(history.log_id).or_insert_with(|| history.clone());
        let first_ms = known.first_ms.min(history.first_ms);
        if known.newest < history.newest {
            *known = history;
        }
        known.first_ms = first_ms;
    }
    for (id, name) in listing.iter().filter_map(split_name) {
        if let Some(parent) = readable.get(&id).and_then(|complete| all.get_mut(&complete.cluster_id)) {
            parent.children.extend(parse_child(name));
        }
    }
    all.into_values().collect()
}

impl History {
    /// When the cluster last wrote to the store, by its own clock.
    pub(crate) fn active_ms(&self, store: &Store) -> Result<i64, BackupError> {
        Ok(Archive::read_marks(store, self.log_id)?.latest_mark_ms().unwrap_or(0).max(self.newest_ms))
    }

    /// Whether `active_ms` is after the restore of a child.
    pub(crate) fn has_outlived(&self, child: u64, active_ms: i64) -> bool {
        self.children
            .iter()
            .filter(|(id, _)| *id == child)
            .map(|(_, ms)| *ms)
            .max()
            .is_some_and(|ms| ms < active_ms)
    }

    /// Releases up to 0.3 recorded no ancestors, and the earliest ones no ID.
    fn may_descend_from(&self, other: &Self) -> bool {
        let is_ancestor = |young: &Self, old: &Self| young.lineage.ancestors.contains(&old.log_id);
        is_ancestor(self, other)
            || ((self.lineage.has_unknown_ancestors || other.log_id == 0) && !is_ancestor(other, self))
    }

    /// Whether this cluster continues `other`, which last wrote at `active_ms`.
    fn succeeds(&self, other: &Self, active_ms: i64) -> bool {
        let is_in_line = |child: u64| child == self.log_id || self.lineage.ancestors.contains(&child);
        let recorded = other.children.iter().filter(|(child, _)| is_in_line(*child)).map(|(_, ms)| *ms);
        self.may_descend_from(other) && active_ms <= recorded.max().unwrap_or(self.first_ms)
    }

    fn describe(&self, active_ms: i64) -> String {
        let origin =
            self.lineage.backup.map(|id| format!(" (restored from backup {id})")).unwrap_or_default();
        let (id, backup, time) = (self.lineage.id, self.newest.1, time_text(active_ms));
        format!("cluster {id:016x}{origin} has backup {backup} and wrote until {time}")
    }
}

/// The log ID of the cluster that has the latest state; `None` if there is no backup. The inner error lists the clusters
/// if their histories have forked.
pub(crate) fn latest_cluster(
    store: &Store,
    histories: &[History],
) -> Result<Result<Option<u64>, String>, BackupError> {
    if histories.len() < 2 {
        return Ok(Ok(histories.first().map(|history| history.log_id)));
    }
    let all = histories.iter().map(|history| Ok((history, history.active_ms(store)?)));
    let all: Vec<(&History, i64)> = all.collect::<Result<_, BackupError>>()?;
    let succeeds_all = |history: &&History| {
        all.iter().all(|(other, ms)| other.log_id == history.log_id || history.succeeds(other, *ms))
    };
    if let Some(latest) = histories.iter().filter(succeeds_all).max_by_key(|it| (it.first_ms, it.newest.1)) {
        return Ok(Ok(Some(latest.log_id)));
    }
    let choices: Vec<String> = all.iter().map(|(history, ms)| history.describe(*ms)).collect();
    Ok(Err(format!("the histories in the backup store have forked: {}", choices.join(", and "))))
}

/// Records that the cluster `child` is being restored from this restore point.
///
/// # Errors
/// The store fails, or is read-only.
pub fn record_restore(store: &Store, restore_point: &RestorePoint, child: u64) -> Result<(), BackupError> {
    let listing = store.list("backups")?;
    let all = histories(&listing, &read_listed(store, &listing)?);
    let Some(parent) = all.iter().find(|it| it.log_id == restore_point.complete.cluster_id) else {
        return Ok(());
    };
    let name = format!("child-{child:016x}-{}", parent.active_ms(store)?);
    store.put(&restore_point.metadata.id.object(&name), &[]).map(drop)
}
