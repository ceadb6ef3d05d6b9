//! The catalog of topics, brokers, moved partitions and metadata entries. Only partition 1 has it.

use tidemill_record::TopicStage;
use tidemill_record::value::{ClusterValue, MetadataValue, TopicValue, Value};

use super::{Counter, State};
use crate::config::EngineConfig;
use crate::table::text_hash_wide;

/// The first key of rows with lists of brokers. The smaller keys are partition ids.
pub const FIRST_ROSTER: i64 = 1 << 32;

impl State {
    /// The number of the last change of the cluster; 0 if there was none.
    pub fn cluster_change(&self) -> i64 {
        self.counter(Counter::Cluster)
    }

    /// The placements of moved partitions, by partition, followed by all lists of brokers, the oldest first.
    pub fn cluster_rows(&self) -> impl Iterator<Item = ClusterValue<'_>> {
        let rows = self.cluster.range_from(0);
        rows.map(|(_, bytes)| ClusterValue::take(bytes).expect("rows contain valid values"))
    }

    /// The placement of a partition, if it was ever moved.
    pub fn placement(&self, partition: i32) -> Option<ClusterValue<'_>> {
        self.cluster.row::<ClusterValue<'_>>(&i64::from(partition))
    }

    /// The replication factor of the topic with this first partition, if it differs from the initial one.
    pub fn changed_factor(&self, first_partition: i32) -> Option<i32> {
        let ranges = self.cluster_rows().filter(|row| row.partition == 0).last()?.factor_ranges()?;
        ranges.iter().find(|range| range.first as i32 == first_partition).map(|range| range.factor as i32)
    }

    /// The number of changes to the partition ranges of topics.
    pub fn topic_change(&self) -> i64 {
        self.topics.len() as i64 + self.counter(Counter::TopicStages)
    }

    /// The revision of the last change of a metadata entry; 0 if there was none.
    pub fn metadata_revision(&self) -> i64 {
        self.counter(Counter::Metadata)
    }

    /// The metadata entry with this name.
    pub fn metadata_entry(&self, name: &str) -> Option<MetadataValue<'_>> {
        self.metadata.row(&text_hash_wide(name))
    }

    /// All metadata entries, in no particular order.
    pub fn metadata_entries(&self) -> impl Iterator<Item = MetadataValue<'_>> {
        let rows = self.metadata.range_from(0);
        rows.map(|(_, bytes)| MetadataValue::take(bytes).expect("rows contain valid values"))
    }

    /// The id of the next partition. Ids are never reused.
    pub fn next_partition(&self, config: &EngineConfig) -> u32 {
        self.all_topics().last().map_or(config.initial_partitions(), |topic| topic.partitions()).end
    }

    /// Like [`Self::all_topics`], without deleted ones.
    pub fn live_topics(&self) -> impl Iterator<Item = TopicValue<'_>> {
        self.all_topics().filter(|topic| topic.stage != TopicStage::Deleted)
    }

    /// All partition ranges except the initial one of the default topic, in order.
    pub fn all_topics(&self) -> impl Iterator<Item = TopicValue<'_>> {
        let rows = self.topics.range_from(0);
        rows.map(|(_, bytes)| TopicValue::take(bytes).expect("rows contain valid values"))
    }
}
