//! The documents that were stored or deleted after a backup.
//!
//! ```text
//! documents/CLUSTER/INDEX-TIME-KEY-BEFORE-COUNT    the document KEY after its change at TIME; empty if it was deleted
//! ```
//!
//! The leader of partition 1 archives the changes before it marks a time as covered. `INDEX` is the end of its log after it has
//! learned of them. A backup with a later cut lists the documents later, and so needs none of these objects.
//!
//! `BEFORE-COUNT` is the [`Tally`] of the previous round with changes, and the mark has that of the last one. Together they
//! reveal a missing object.

use std::collections::{BTreeMap, HashSet};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidemill_cluster::cut::CLOCK_DIFFERENCE_MS_MAX;
use tidemill_core::ids::PartitionId;

use super::{Archive, Mark};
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

/// States that the archive has at least `count` objects with this `index`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tally {
    index: u64,
    count: usize,
}

impl Tally {
    fn of(documents: &[ArchivedDocument]) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        documents.iter().for_each(|it| *counts.entry(it.index).or_default() += 1);
        counts
    }
}

/// An object with a change.
#[derive(Clone, Debug)]
pub(crate) struct ArchivedDocument {
    pub(crate) object: String,
    pub(crate) cluster_id: u64,
    pub(crate) index: u64,
    change: DocumentChange,
    before: Tally,
}

impl ArchivedDocument {
    pub(crate) fn of_object(object: &str) -> Option<Self> {
        let (cluster, name) = object.strip_prefix("documents/")?.split_once('/')?;
        let mut parts = name.split('-');
        let ([index, time, key], hex) =
            ([parts.next()?, parts.next()?, parts.next()?], |it| u64::from_str_radix(it, 16).ok());
        let mut before = || Some(Tally { index: hex(parts.next()?)?, count: parts.next()?.parse().ok()? });
        Some(Self {
            object: object.to_owned(),
            cluster_id: hex(cluster)?,
            index: hex(index)?,
            change: (time.parse().ok()?, key.to_owned()),
            before: before().unwrap_or_default(),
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

/// The newest index in `indexes` of which objects are missing. `documents` are those from its start on, listed after `mark` was
/// read. `since_ms` is the time of the backup that they follow.
pub(crate) fn find_missing(
    documents: &[ArchivedDocument],
    mark: Option<&Mark>,
    indexes: RangeInclusive<u64>,
    since_ms: i64,
) -> Option<(u64, BackupError)> {
    let (last, counts) = (mark?.documents, Tally::of(documents));
    // A forced recovery can shorten the log, so objects from before a backup may have higher indexes than its cut.
    let recent = documents.iter().filter(|it| it.change.0 >= since_ms.saturating_sub(STORE_CLOCK_MS_MAX));
    // A listing can miss objects that are written during it.
    let tallies =
        recent.map(|it| it.before).chain([last]).filter(|it| *it <= last && indexes.contains(&it.index));
    let Tally { index, .. } =
        tallies.filter(|it| counts.get(&it.index).copied().unwrap_or(0) < it.count).max()?;
    Some((
        index,
        BackupError::corrupt(&format!("documents/*/{index:016x}-*"), "an archived document is missing"),
    ))
}

/// Archives the changes of documents, during one term.
#[derive(Default)]
pub(super) struct DocumentStream {
    /// The archived changes that the source may report again; `None` before the first round.
    archived: Option<HashSet<DocumentChange>>,
    /// The tally of the last round that archived changes.
    pub(super) tally: Tally,
}

impl DocumentStream {
    /// Archives all changes that were acknowledged before the call. `last_index` reads the end of the log of partition 1.
    pub(super) fn send(
        &mut self,
        source: &dyn DocumentSource,
        (store, newest): (&Store, &Complete),
        last_index: impl Fn() -> u64,
    ) -> Result<(), BackupError> {
        let (cluster_id, cut_index) = (newest.cluster_id, newest.needs_log_after(PartitionId::CATALOG));
        let mut changes = source.changes()?;
        let archived = match &mut self.archived {
            Some(archived) => archived,
            none => {
                // No changes were recorded while the archive was off.
                let written = source.written_since(newest.began_ms - STORE_CLOCK_MS_MAX)?;
                let marks = Archive::read_marks(store, cluster_id)?;
                let (listed, _) = list_documents(store, cluster_id, cut_index)?;
                let last = Tally::of(&listed).pop_last().map(|(index, count)| Tally { index, count });
                let known =
                    [Some(self.tally), marks.mark(PartitionId::CATALOG).map(|mark| mark.documents), last];
                let end = last_index().max(cut_index);
                self.tally =
                    known.into_iter().flatten().filter(|it| it.index <= end).max().unwrap_or_default();
                let archived = Vec::from_iter(listed.into_iter().map(|it| it.change));
                let keys =
                    HashSet::<String>::from_iter(archived.iter().chain(&changes).map(|(_, key)| key.clone()));
                changes.extend(written.into_iter().filter(|(_, key)| !keys.contains(key)));
                none.insert(archived.into_iter().collect())
            }
        };
        let (new, index) =
            (Vec::from_iter(changes.iter().filter(|it| !archived.contains(it))), last_index().max(cut_index));
        let Tally { index: before, count } = self.tally;
        let sent = in_parallel(&new, ("backup-documents", THREAD_COUNT), |(time_ms, key)| {
            store.put(
                &format!("documents/{cluster_id:016x}/{index:016x}-{time_ms}-{key}-{before:x}-{count}"),
                &source.record(key)?,
            )
        });
        sent.inspect_err(|_| self.archived = None)?;
        if !new.is_empty() {
            self.tally = Tally { index, count: new.len() + if index == before { count } else { 0 } };
        }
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
        let marks = Archive::read_marks(store, self.complete.cluster_id)?;
        let (mut all, _) = list_documents(store, self.complete.cluster_id, cut_index)?;
        // The round that has archived a later change has also archived all that are needed.
        let last = all
            .iter()
            .filter(|it| it.change.0 > until_ms.saturating_add(STORE_CLOCK_MS_MAX))
            .map(|it| it.index)
            .min();
        let indexes = cut_index..=last.unwrap_or(u64::MAX);
        if let Some((_, error)) =
            find_missing(&all, marks.mark(PartitionId::CATALOG), indexes, self.complete.began_ms)
        {
            return Err(error);
        }
        // The clock of the broker that made a change may have been ahead, so documents appear early, and disappear late.
        all.retain(|it| it.change.0 <= until_ms);
        let is_late = |it: &ArchivedDocument| !log.is_by_position && it.change.0 > log.time_ms;
        all.sort_unstable_by_key(|it| (!is_late(it), it.change.0, it.index));
        Ok(all.into_iter().map(|it| (it.change.1, it.object)).collect())
    }
}
