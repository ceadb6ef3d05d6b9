//! The topology of the cluster, as the gateway reports it to clients.

use tidemill_core::ids::{BrokerId, PartitionId};

use crate::topics::Topic;

/// Provides the current topology. Gateway threads call it, so it must not block.
pub trait TopologySource: Send + Sync {
    /// The current topology.
    fn topology(&self) -> Topology;
    /// Passes a topology to `done` in which the replicas of these partitions are healthy only if they have confirmed that
    /// after this call. It drops `done` if too many calls are waiting.
    fn confirm(&self, _partitions: Vec<PartitionId>, done: Box<dyn FnOnce(Topology) + Send>) {
        done(self.topology());
    }
    /// Number of this broker.
    fn broker_id(&self) -> BrokerId;
    /// Whether this broker is healthy, for the health checks.
    fn is_healthy(&self) -> bool {
        true
    }
}

/// The topology of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// The brokers.
    pub brokers: Vec<Broker>,
    /// Expected number of brokers.
    pub cluster_size: u32,
    /// Number of partitions.
    pub partition_count: u32,
    /// Number of replicas per partition.
    pub replication_factor: u32,
    /// Id of the cluster. An empty one is omitted, as by brokers of version 8.6.
    pub cluster_id: String,
}

impl Topology {
    /// The same with only the partitions of one topic.
    #[must_use]
    pub fn of_topic(mut self, topic: &Topic) -> Self {
        let partitions: Vec<u32> = topic.partitions().map(|id| id.get()).collect();
        for broker in &mut self.brokers {
            broker.partitions.retain(|replica| partitions.binary_search(&replica.partition_id).is_ok());
        }
        self.partition_count = partitions.len() as u32;
        if topic.replication_factor > 0 {
            self.replication_factor = topic.replication_factor;
        }
        self
    }
}

/// A broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Broker {
    /// Its ID.
    pub node_id: BrokerId,
    /// Host for clients.
    pub host: String,
    /// Port for clients.
    pub port: u16,
    /// The replicas on this broker.
    pub partitions: Vec<Replica>,
}

/// A replica of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replica {
    /// Number of the partition, from 1.
    pub partition_id: u32,
    /// Role of the replica.
    pub role: Role,
    /// Health of the replica.
    pub health: Health,
}

/// Role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the words of the protocol")]
pub enum Role {
    Leader,
    Follower,
    Inactive,
}

/// Health of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the words of the protocol")]
pub enum Health {
    Healthy,
    Unhealthy,
    Dead,
}
