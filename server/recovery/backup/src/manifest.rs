//! The JSON objects that describe a backup.

use std::fmt;
use std::str::FromStr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidemill_cluster::{Lineage, SettingValues};
use tidemill_core::InvalidValue;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_feel::temporal::LocalDateTime;
use tidemill_record::TopicStage;

use crate::{BackupError, Store};

/// The newest manifest format that this release reads, and the one that it writes.
pub const FORMAT: u32 = 1;

/// The ID of a backup. It is a number, as in Zeebe's API.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, utoipa::ToSchema,
)]
#[serde(transparent)]
pub struct BackupId(u64);

impl BackupId {
    /// Returns `None` unless the number is positive and fits in an `i64`.
    pub fn new(number: u64) -> Option<Self> {
        (number > 0 && i64::try_from(number).is_ok()).then_some(Self(number))
    }

    /// Derives an ID from the UTC digits of a time (epoch ms), such as 20260131235959.
    pub fn of_time(ms: i64) -> Option<Self> {
        let time = LocalDateTime::from_epoch_nanos(i128::from(ms / 1000) * 1_000_000_000)?;
        time.to_string().chars().filter(char::is_ascii_digit).take(14).collect::<String>().parse().ok()
    }

    /// The number.
    pub fn get(self) -> u64 {
        self.0
    }

    pub(crate) fn object(self, name: &str) -> String {
        format!("backups/{}/{name}", self.0)
    }

    pub(crate) fn partition(self, partition: PartitionId) -> String {
        self.object(&format!("partition-{partition}"))
    }
}

impl FromStr for BackupId {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let number = text.trim().parse().ok().and_then(Self::new);
        number.ok_or_else(|| {
            InvalidValue(format!("'{text}' is not a valid backup id; expected a positive integer"))
        })
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// Where a partition's log is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cut {
    /// The partition.
    pub partition: PartitionId,
    /// Its last entry in the backup.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// Its chain value.
    pub chain: u64,
}

/// A range of partitions in the catalog: those that a topic was created with, or those that were added to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredTopic {
    /// The topic's name.
    pub name: String,
    /// Its first partition.
    pub first_partition: u32,
    /// The number of partitions.
    pub partition_count: u32,
    /// The number of replicas of each partition.
    pub replication_factor: u32,
    /// The tenant that owns it; empty for none.
    pub tenant: String,
    /// The policy for new instances; empty for the broker's default.
    pub placement: String,
    /// For added partitions: the first partition of their topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extends: Option<u32>,
    /// The stage of the range.
    #[serde(default, with = "stage_name")]
    pub stage: TopicStage,
}

impl StoredTopic {
    /// Whether the topic was deleted.
    pub fn is_deleted(&self) -> bool {
        self.stage == TopicStage::Deleted
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        (self.first_partition..self.first_partition.saturating_add(self.partition_count))
            .filter_map(PartitionId::new)
    }
}

mod stage_name {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use tidemill_record::TopicStage;

    pub fn serialize<S: Serializer>(stage: &TopicStage, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(stage.name())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TopicStage, D::Error> {
        let name = String::deserialize(deserializer)?;
        TopicStage::from_name(&name).ok_or_else(|| Error::custom(format!("unknown topic stage {name}")))
    }
}

/// The metadata of a backup and its cluster, which is stored as the `begun` object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupMetadata {
    /// The format version of the whole backup.
    pub format: u32,
    /// The version of the broker that made it.
    pub version: String,
    /// The backup's ID.
    pub id: BackupId,
    /// A random number that identifies this attempt. The IDs of restored clusters are derived from it.
    pub nonce: u64,
    /// When the cut was taken, epoch ms.
    pub began_ms: i64,
    /// It has every command that was acknowledged before this time, epoch ms. Release 0.2 does not record this.
    #[serde(default)]
    pub covered_ms: Option<i64>,
    /// The cluster ID in the log entries.
    pub cluster_id: u64,
    /// The cluster and its ancestors. Releases up to 0.3 do not record this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Lineage>,
    /// The overrides of its settings, and its authentication. A restored broker uses them until it has the catalog.
    #[serde(default, skip_serializing_if = "SettingValues::is_empty")]
    pub overrides: SettingValues,
    /// The cluster's name; empty when it has none.
    pub cluster_name: String,
    /// Partitions of the default topic.
    pub partition_count: u32,
    /// The number of replicas of each of those partitions.
    pub replication_factor: u32,
    /// The initial number of brokers.
    #[serde(rename = "founderCount")]
    pub initial_broker_count: u32,
    /// The brokers at the time of the backup.
    pub brokers: Vec<BrokerId>,
    /// The changes of membership and replica placement since the cluster was bootstrapped.
    pub changes: Vec<serde_json::Value>,
    /// All ranges of partitions except the initial one of the default topic, including deleted ones.
    pub topics: Vec<StoredTopic>,
    /// Where each partition was cut.
    pub cuts: Vec<Cut>,
}

impl BackupMetadata {
    /// The cluster and its ancestors.
    pub fn lineage(&self) -> Lineage {
        self.lineage.clone().unwrap_or_else(|| Lineage::of_log(self.cluster_id, true))
    }

    pub(crate) fn deleted_partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.topics.iter().filter(|range| range.is_deleted()).flat_map(StoredTopic::partitions)
    }
}

/// A reference to a stored chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Chunk {
    pub(crate) hash: String,
    pub(crate) bytes: u64,
}

impl Chunk {
    pub(crate) fn object(&self) -> String {
        let prefix = self.hash.get(..2).unwrap_or_default();
        format!("chunks/{prefix}/{}", self.hash)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredSnapshot {
    pub(crate) index: u64,
    /// The body of the snapshot's header block, in hexadecimal.
    pub(crate) head: String,
    /// Version of the snapshot's format.
    pub(crate) format: u32,
    pub(crate) rows: Vec<Chunk>,
}

/// The entries up to a snapshot that a lagging sink had not exported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UnexportedLog {
    pub(crate) first_index: u64,
    pub(crate) first_position: i64,
    pub(crate) first_term: u64,
    pub(crate) chain_before: u64,
    pub(crate) chunks: Vec<Chunk>,
}

/// A file that is stored with a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) name: String,
    /// Files with the same name and fingerprint have the same content.
    pub(crate) fingerprint: Option<u64>,
    pub(crate) chunks: Vec<Chunk>,
}

/// One partition of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionManifest {
    pub(crate) format: u32,
    /// Version of the journal's format.
    pub(crate) log_format: u32,
    pub(crate) cluster_id: u64,
    /// Where it was cut.
    pub cut: Cut,
    pub(crate) snapshot: Option<StoredSnapshot>,
    /// Releases up to 0.5 do not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unexported: Option<UnexportedLog>,
    /// The log entries after the snapshot.
    pub(crate) log: Vec<Chunk>,
    /// The history of the partition, and with partition 1 the audit log. Release 0.2 has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) files: Vec<StoredFile>,
    /// With partition 1, the groups of documents. Release 0.2 has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) documents: Vec<StoredFile>,
    /// Bytes that were uploaded because the store did not have them yet.
    pub sent_bytes: u64,
}

impl PartitionManifest {
    pub(crate) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        let files = self.files.iter().chain(&self.documents).flat_map(|file| &file.chunks);
        let log = self.unexported.iter().flat_map(|it| &it.chunks).chain(&self.log);
        self.snapshot.iter().flat_map(|snapshot| &snapshot.rows).chain(log).chain(files)
    }

    /// Bytes of the snapshot, the log and the files.
    pub fn bytes(&self) -> u64 {
        self.chunks().map(|chunk| chunk.bytes).sum()
    }
}

/// Earlier releases only record the end of a backup's cut. The cut is assumed to have taken this long.
pub(crate) const LEGACY_CUT_MS: i64 = 60_000;

/// The `complete` object. It is written last, and commits the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Complete {
    pub(crate) began_ms: i64,
    pub(crate) ended_ms: i64,
    pub(crate) version: String,
    pub(crate) cluster_name: String,
    /// Each partition with the hash of its manifest.
    pub(crate) partitions: Vec<(PartitionId, String)>,
    pub(crate) bytes: u64,
    pub(crate) sent_bytes: u64,
    /// Identifies the archived log that continues the backup; 0 if `cuts` is empty.
    #[serde(default)]
    pub(crate) cluster_id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lineage: Option<Lineage>,
    /// Where each partition was cut. Earlier releases do not record this, and their backups have no archived log.
    #[serde(default)]
    pub(crate) cuts: Vec<Cut>,
    /// A partition below this number that has no cut was deleted before the backup.
    #[serde(default)]
    pub(crate) deleted_below: u32,
    /// [`BackupMetadata::covered_ms`]. Releases up to 0.3 do not repeat it here.
    #[serde(default)]
    pub(crate) covered_ms: Option<i64>,
    /// How often a backup of this cluster has had an earlier position than its predecessor, as after a rollback of a disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timeline: Option<u32>,
}

/// Sorts the backups of one cluster from old to new. The time only separates backups without cuts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Order {
    timeline: Option<u32>,
    /// The term and index of the cut of partition 1.
    position: Option<(u64, u64)>,
    began_ms: i64,
}

impl Complete {
    pub(crate) fn order(&self) -> Order {
        let position = self.cut(PartitionId::CATALOG).map(|cut| (cut.term, cut.index));
        Order { timeline: self.timeline, position, began_ms: self.began_ms }
    }

    /// Makes this backup sort after the newest one of its cluster.
    pub(crate) fn sort_after(&mut self, newest: &Self) {
        let is_behind = self.order().position < newest.order().position;
        self.timeline =
            if is_behind { Some(newest.timeline.unwrap_or(0).saturating_add(1)) } else { newest.timeline };
    }

    pub(crate) fn cut(&self, partition: PartitionId) -> Option<&Cut> {
        self.cuts.iter().find(|cut| cut.partition == partition)
    }

    pub(crate) fn lineage(&self) -> Lineage {
        self.lineage.clone().unwrap_or_else(|| Lineage::of_log(self.cluster_id, true))
    }

    /// The backup has everything that was acknowledged before this time, epoch ms.
    pub(crate) fn covered_ms(&self) -> i64 {
        self.covered_ms.unwrap_or(self.began_ms - LEGACY_CUT_MS).min(self.began_ms)
    }

    /// Whether a partition was created after this backup.
    pub(crate) fn predates(&self, partition: PartitionId) -> bool {
        partition.get() >= self.deleted_below && self.cuts.iter().all(|cut| cut.partition != partition)
    }

    /// A restore from this backup may need the entries of a partition after this index.
    pub(crate) fn needs_log_after(&self, partition: PartitionId) -> u64 {
        self.cut(partition)
            .map_or(if partition.get() < self.deleted_below { u64::MAX } else { 0 }, |cut| cut.index)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Failed {
    pub(crate) reason: String,
}

/// Reads a JSON object; `None` if it does not exist.
pub(crate) fn read<T: DeserializeOwned>(store: &Store, name: &str) -> Result<Option<T>, BackupError> {
    store.get(name)?.map(|text| parse(name, &text)).transpose()
}

/// Parses the JSON content of the object `name`.
pub(crate) fn parse<T: DeserializeOwned>(name: &str, text: &[u8]) -> Result<T, BackupError> {
    serde_json::from_slice(text).map_err(|error| BackupError::corrupt(name, error.to_string()))
}

pub(crate) fn write<T: Serialize>(store: &Store, name: &str, value: &T) -> Result<(), BackupError> {
    store.put(name, &serde_json::to_vec(value).expect("plain data")).map(drop)
}
