//! A backup in a mirror, and the extent of the log that follows it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, chain_start};

use super::RecoveryPoint;
use crate::archive::{Coverage, TopicChange, latest_covered_ms};
use crate::content::of_hex;
use crate::manifest::LEGACY_CUT_MS;
use crate::{BackupId, BackupMetadata, Mark, Tally};

/// A log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EntryId {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) chain: u64,
}

/// The end of a partition's log in the mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LogEnd {
    pub(super) entry: EntryId,
    /// The log has every command that was acknowledged before this time, in epoch milliseconds.
    pub(super) covered_ms: i64,
    /// When the partition was deleted.
    pub(super) deleted_ms: Option<i64>,
}

/// A log entry that changes the topics or the brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CatalogEntry {
    pub(super) time_ms: i64,
    /// Hexadecimal.
    pub(super) records: String,
}

/// A backup that is complete in the mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Base {
    pub(super) id: BackupId,
    pub(super) cluster_id: u64,
    pub(super) began_ms: i64,
    /// The backup alone has every command that was acknowledged before this time.
    backup_covered_ms: i64,
    /// The uncompressed size of the backup.
    pub(super) backup_bytes: u64,
    /// The uncompressed size of the log after it.
    pub(super) log_bytes: u64,
    pub(super) ends: BTreeMap<PartitionId, LogEnd>,
    /// These entries are kept here so that a promotion can be planned without reading the log.
    pub(super) catalog: Vec<CatalogEntry>,
}

impl Base {
    pub(super) fn new(metadata: &BackupMetadata, backup_bytes: u64) -> Self {
        let ends = metadata.cuts.iter().map(|cut| {
            let entry = EntryId { index: cut.index, term: cut.term, chain: cut.chain };
            (cut.partition, LogEnd { entry, covered_ms: 0, deleted_ms: None })
        });
        Self {
            id: metadata.id,
            cluster_id: metadata.cluster_id,
            began_ms: metadata.began_ms,
            backup_covered_ms: metadata.covered_ms.unwrap_or(metadata.began_ms - LEGACY_CUT_MS),
            backup_bytes,
            log_bytes: 0,
            ends: ends.collect(),
            catalog: Vec::new(),
        }
    }

    /// The latest state that can be restored from this backup.
    pub(super) fn point(&self) -> RecoveryPoint {
        self.point_until(i64::MAX)
    }

    /// Like [`Self::point`], but ignores the log after `limit_ms`.
    pub(super) fn point_until(&self, limit_ms: i64) -> RecoveryPoint {
        let ends = self
            .ends
            .values()
            .map(|&LogEnd { covered_ms, deleted_ms, .. }| Coverage { covered_ms, deleted_ms });
        let time_ms = Some(latest_covered_ms(ends, limit_ms)).filter(|reach_ms| *reach_ms > self.began_ms);
        let time_ms = time_ms.unwrap_or(self.backup_covered_ms.min(self.began_ms));
        RecoveryPoint { time_ms, backup_ms: self.began_ms, backup: self.id }
    }

    /// The ends of the logs, in the form that a restore reads.
    pub(super) fn marks(&self) -> Vec<Mark> {
        let mark = |(partition, end): (&PartitionId, &LogEnd)| Mark {
            documents: Tally::default(),
            partition: *partition,
            term: end.entry.term,
            index: end.entry.index,
            covered_ms: end.covered_ms,
        };
        self.ends.iter().map(mark).collect()
    }

    /// Records that partitions were created or deleted. Only the recovery points in between need them.
    pub(super) fn change_topic(&mut self, topic: &TopicChange, reported_ms: i64) {
        // If the primary's clock was set back, the topic may seem older than a point that was already reported.
        let covered_ms = reported_ms.max(topic.time_ms - 1);
        for partition in topic.partition_ids() {
            let chain = chain_start(Identity { cluster: self.cluster_id, partition: partition.get() });
            let entry = EntryId { index: 0, term: 0, chain };
            let end = self.ends.entry(partition).or_insert(LogEnd { entry, covered_ms, deleted_ms: None });
            end.deleted_ms = topic.is_deletion.then_some(topic.time_ms);
        }
    }

    /// The records of the catalog entries up to a time; `None` if they are malformed.
    pub(super) fn catalog_until(&self, time_ms: i64) -> Option<Vec<Vec<u8>>> {
        let entries = self.catalog.iter().take_while(|entry| entry.time_ms <= time_ms);
        entries.map(|entry| of_hex(&entry.records)).collect()
    }
}

/// The base with the latest recovery point, and the newest one of several.
pub(super) fn best(bases: &[Base]) -> Option<&Base> {
    bases.iter().max_by_key(|base| base.point())
}
