//! The smaller routes for operators: topics, settings, log levels, records and latencies.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::{Omissible, responses};

responses! {
    #![serde(default, rename_all = "camelCase")]
    TopicList { topics: Vec<TopicSummary> }
    TopicSummary {
        name: String, partitions: Vec<PartitionId>, replication_factor: u32, tenant: String, placement: Option<String>,
    }
    /// The counts are null if a partition is unavailable.
    TopicDeletion {
        #[serde(flatten)]
        topic: TopicSummary,
        running_instances: Option<u64>,
        buffered_messages: Option<u64>,
        dry_run: bool,
    }

    SettingsReport {
        /// The overrides that apply to all brokers.
        cluster: BTreeMap<String, Value>,
        brokers: Vec<BrokerSettings>,
        unreachable: Vec<BrokerId>,
        /// The shared settings on which the brokers disagree.
        differences: BTreeSet<String>,
        /// The data that the requested change deletes.
        deletes: Option<String>,
        /// The limits of the requested change.
        notes: Vec<String>,
    }
    BrokerSettings {
        node_id: BrokerId,
        /// The settings that are not at their defaults.
        settings: BTreeMap<String, String>,
        /// The effective values that must be the same on all brokers.
        shared: BTreeMap<String, String>,
    }
    /// A string, number, boolean or list of strings.
    SettingChange { value: Value }

    LoggerList { levels: Vec<String>, loggers: BTreeMap<String, Logger> }
    Logger { configured_level: Option<String>, effective_level: String }
    /// Without a level, the module inherits it again.
    LoggerChange {} + { configured_level: Option<String> }

    StageLatencies { partitions: Vec<PartitionLatencies> }
    /// Each bucket is an upper bound in nanoseconds and a count since the start. Empty buckets are omitted.
    PartitionLatencies { partition: PartitionId, stages: BTreeMap<String, Vec<[u64; 2]>> }

    /// The main fields of a record in the format of Zeebe's exporters.
    Record {
        partition_id: PartitionId,
        position: i64,
        source_record_position: i64,
        timestamp: i64,
        key: i64,
        record_type: String,
        value_type: String,
        intent: String,
        rejection_reason: String,
        value: BTreeMap<String, Value>,
    }
    /// `leftOut` counts the other matches, and `unread` the entries that were not examined.
    RecordTail { records: Vec<Record>, left_out: u64, unread: u64, cursor: String }
    RecordTrail { items: Vec<Record>, page: TrailPage }
    /// `isComplete` is false if the start of the instance has been compacted.
    TrailPage { end_cursor: String, has_more: bool, is_complete: bool }
}
