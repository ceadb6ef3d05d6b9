//! The documents that were stored or deleted after a backup.
//!
//! ```text
//! documents/CLUSTER/INDEX-TIME-KEY    the document KEY after its change at TIME; empty if it was deleted
//! ```
//!
//! The leader of partition 1 archives the changes before it marks a time as covered. `INDEX` is the end of its log after it has
//! learned of them. A backup with a later cut lists the documents later, and so needs none of these objects.

use std::collections::{BTreeMap, HashSet};

use tidemill_cluster::cut::CLOCK_DIFFERENCE_MS_MAX;
use tidemill_core::ids::PartitionId;

use crate::inventory::{FLAG_SUFFIX, Inventory};
use crate::manifest::Complete;
use crate::{BackupError, RestorePoint, Store, in_parallel};

/// The number of documents that are in memory at the same time.
const THREAD_COUNT: usize = 4;
/// How far the clock of a document store may be behind that of the brokers, in milliseconds.
const STORE_CLOCK_MS_MAX: i64 = 60_000;

/// The time of a change in epoch milliseconds, and the key of its document.
pub type DocumentChange = (i64, String);

/// The documents of a cluster, whose bytes this crate does not interpret. Every method fails if their store does.
pub trait DocumentSource: Send + Sync {
    /// The changes that have not been forgotten.
    fn changes(&self) -> Result<Vec<DocumentChange>, BackupError>;

    /// A change for each document that was written at a time or later.
    fn written_since(&self, since_ms: i64) -> Result<Vec<DocumentChange>, BackupError>;

    /// The current state of a document; empty if it does not exist.
    fn record(&self, key: &str) -> Result<Vec<u8>, BackupError>;

    /// Forgets changes that are archived.
    fn forget(&self, changes: &[DocumentChange]) -> Result<(), BackupError>;
}

/// An object with a change.
#[derive(Clone, Debug)]
pub(crate) struct ArchivedDocument {
    pub(crate) object: String,
    pub(crate) cluster_id: u64,
    pub(crate) index: u64,
    change: DocumentChange,
}

impl ArchivedDocument {
    pub(crate) fn of_object(object: &str) -> Option<Self> {
        let (cluster, name) = object.strip_prefix("documents/")?.split_once('/')?;
        let [index, time, key] = Vec::from_iter(name.split('-'))[..] else { return None };
        let [cluster_id, index] = [cluster, index].map(|it| u64::from_str_radix(it, 16).ok());
        Some(Self {
            object: object.to_owned(),
            cluster_id: cluster_id?,
            index: index?,
            change: (time.parse().ok()?, key.to_owned()),
        })
    }
}

/// The changes that were archived when the log of partition 1 had reached `index`, or later.
pub(crate) fn list_documents(
    store: &Store,
    cluster_id: u64,
    index: u64,
) -> Result<(Vec<ArchivedDocument>, Inventory), BackupError> {
    let listing = store.list_after(&format!("documents/{cluster_id:016x}"), &format!("{index:016x}"))?;
    let names = listing.iter().map(|it| &it.name).filter(|name| !name.ends_with(FLAG_SUFFIX));
    Ok((names.filter_map(|name| ArchivedDocument::of_object(name)).collect(), Inventory::of(&listing)))
}

/// Archives the changes of documents, during one term.
#[derive(Default)]
pub(super) struct DocumentStream {
    /// The archived changes that the source may report again; `None` before the first round.
    archived: Option<HashSet<DocumentChange>>,
}

impl DocumentStream {
    /// Archives all changes that were acknowledged before the call. `last_index` reads the end of the log of partition 1.
    pub(super) fn send(
        &mut self,
        source: &dyn DocumentSource,
        (store, newest): (&Store, &Complete),
        last_index: impl FnOnce() -> u64,
    ) -> Result<(), BackupError> {
        let (cluster_id, cut_index) = (newest.cluster_id, newest.needs_log_after(PartitionId::CATALOG));
        let mut changes = source.changes()?;
        let archived = match &mut self.archived {
            Some(archived) => archived,
            none => {
                // No changes were recorded while the archive was off.
                let written = source.written_since(newest.began_ms - STORE_CLOCK_MS_MAX)?;
                let archived = Vec::from_iter(
                    list_documents(store, cluster_id, cut_index)?.0.into_iter().map(|it| it.change),
                );
                let keys =
                    HashSet::<String>::from_iter(archived.iter().chain(&changes).map(|(_, key)| key.clone()));
                changes.extend(written.into_iter().filter(|(_, key)| !keys.contains(key)));
                none.insert(archived.into_iter().collect())
            }
        };
        let (new, index) =
            (Vec::from_iter(changes.iter().filter(|it| !archived.contains(it))), last_index().max(cut_index));
        let sent = in_parallel(&new, ("backup-documents", THREAD_COUNT), |(time_ms, key)| {
            store.put(
                &format!("documents/{cluster_id:016x}/{index:016x}-{time_ms}-{key}"),
                &source.record(key)?,
            )
        });
        sent.inspect_err(|_| self.archived = None)?;
        // The document store may forbid deletions.
        let is_forgotten = changes.is_empty() || source.forget(&changes).is_ok();
        self.archived = Some(if is_forgotten { HashSet::new() } else { changes.into_iter().collect() });
        Ok(())
    }
}

impl RestorePoint {
    /// The object with the last change of each document between the backup and the restore point, by the document's key.
    pub(crate) fn archived_documents(&self, store: &Store) -> Result<BTreeMap<String, String>, BackupError> {
        let Some(log) = &self.log else { return Ok(BTreeMap::new()) };
        let until_ms =
            if log.is_by_position { i64::MAX } else { log.time_ms.saturating_add(CLOCK_DIFFERENCE_MS_MAX) };
        let cut_index = self.complete.needs_log_after(PartitionId::CATALOG);
        let (mut all, _) = list_documents(store, self.complete.cluster_id, cut_index)?;
        // The clock of the broker that made a change may have been ahead, so documents appear early, and disappear late.
        all.retain(|it| it.change.0 <= until_ms);
        let is_late = |it: &ArchivedDocument| !log.is_by_position && it.change.0 > log.time_ms;
        all.sort_unstable_by_key(|it| (!is_late(it), it.change.0, it.index));
        Ok(all.into_iter().map(|it| (it.change.1, it.object)).collect())
    }
}
