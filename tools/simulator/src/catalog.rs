//! The topics and the placement of partitions according to the committed log. The view of a broker may lag behind it.

use tidemill_cluster::{ClusterRow, ReplicaPlacement, Topic};
use tidemill_core::ids::PartitionId;
use tidemill_engine::Engine;

use crate::swarm::Swarm;

/// The committed catalog.
pub struct CommittedCatalog {
    /// The brokers, and the members of each partition.
    pub placement: ReplicaPlacement,
    /// All topics, starting with the default one. Added ranges are nested in their topics.
    pub topics: Vec<Topic>,
    /// The rows of the catalog, including those of deleted topics.
    pub rows: Vec<Topic>,
}

impl CommittedCatalog {
    /// The catalog at the start of a run.
    pub fn new(swarm: &Swarm) -> Self {
        Self {
            placement: ReplicaPlacement::with_initial_brokers(swarm.broker_count as u32),
            rows: Vec::new(),
            topics: vec![Topic::default_one(swarm.partition_count, swarm.replication_factor)],
        }
    }

    /// Reads the catalog from a replay of partition 1.
    pub fn read(&mut self, engine: &Engine) {
        let state = engine.state();
        self.placement.learn(state.cluster_rows().filter_map(|row| ClusterRow::of_record(&row)));
        self.topics.truncate(1);
        self.topics[0].added.clear();
        self.rows = state.all_topics().filter_map(|row| Topic::of_record(&row)).collect();
        for row in self.rows.iter().filter(|row| !row.is_deleted()) {
            match self.topics.iter_mut().find(|topic| Some(topic.first_partition) == row.extends) {
                Some(topic) => topic.added.push(row.clone()),
                None => self.topics.push(row.clone()),
            }
        }
    }

    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.name == name)
    }

    /// All partitions in order, each with the replication factor that it was created with.
    pub fn factors(&self) -> Vec<(PartitionId, u32)> {
        let ranges = self.topics[..1].iter().chain(&self.rows).filter(|row| !row.is_deleted());
        ranges.flat_map(|row| row.ids().map(|partition| (partition, row.replication_factor))).collect()
    }

    /// All partitions in order.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.factors().into_iter().map(|(partition, _)| partition).collect()
    }

    /// The topic that a key belongs to.
    pub fn topic_of_key(&self, key: i64) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.contains_key(key))
    }
}
