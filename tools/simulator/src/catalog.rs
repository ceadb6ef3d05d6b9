//! The topics and the placement of partitions according to the committed log. The view of a broker may lag behind it.

use tidemill_cluster::{ClusterRow, ReplicaPlacement, Topic};
use tidemill_engine::Engine;

use crate::swarm::Swarm;

/// The committed catalog.
pub struct CommittedCatalog {
    /// The brokers, and the members of each partition.
    pub placement: ReplicaPlacement,
    /// All topics, starting with the default one.
    pub topics: Vec<Topic>,
}

impl CommittedCatalog {
    /// The catalog at the start of a run.
    pub fn new(swarm: &Swarm) -> Self {
        Self {
            placement: ReplicaPlacement::founded_by(swarm.broker_count as u32),
            topics: vec![Topic::default_one(swarm.partition_count, swarm.replication_factor)],
        }
    }

    /// Reads the catalog from a replay of partition 1.
    pub fn read(&mut self, engine: &Engine) {
        let state = engine.state();
        self.placement.learn(state.cluster_rows().filter_map(|row| ClusterRow::of_record(&row)));
        self.topics.truncate(1);
        self.topics.extend(state.all_topics().filter_map(|topic| Topic::of_record(&topic)));
    }

    /// All partitions in order, each with the replication factor that it was created with.
    pub fn factors(&self) -> Vec<(u32, u32)> {
        let of_topics = self
            .topics
            .iter()
            .flat_map(|topic| topic.partitions().map(|it| (it.get(), topic.replication_factor)));
        let mut factors: Vec<(u32, u32)> = of_topics.collect();
        factors.sort_unstable();
        factors
    }

    /// All partitions in order.
    pub fn partitions(&self) -> Vec<u32> {
        self.factors().into_iter().map(|(partition, _)| partition).collect()
    }

    /// The topic that a key belongs to.
    pub fn topic_of_key(&self, key: i64) -> Option<&Topic> {
        self.topics.iter().find(|topic| topic.contains(tidemill_record::partition_of_key(key) as u32))
    }
}
