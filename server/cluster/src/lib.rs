//! Members, placement and leaders: what the brokers of a cluster must agree on, and what each one knows of the others.
//!
//! The threads of a broker share this state. Shards write the roles of their replicas, gossip writes the status of
//! other brokers, and the gateway reads both. This crate knows nothing about the contents of partitions, clients or
//! threads.

mod broker_id;
mod catalog;
pub mod cluster_file;
mod distribution;
mod following;
mod foreign_brokers;
mod gossip;
mod host_names;
mod hub_metrics;
mod leaders;
mod live_leaders;
mod map;
pub mod members_file;
pub mod peer_frames;
pub mod peer_rpc;
mod placement;
mod release;
mod shard_assignment;
mod topics;
pub mod topics_file;
pub mod topology;
mod view;

pub use broker_id::BrokerId;
pub use catalog::Catalog;
pub use distribution::{BROKER_COUNT_MAX, Distribution, DistributionError};
pub use following::{LaggingReplica, ReplicaNotFollowing};
pub use gossip::{GossipDriver, GossipSettings};
pub use host_names::HostNames;
pub use hub_metrics::HubMetrics;
pub use leaders::Leaders;
pub use map::PartitionMap;
pub use tidemill_net::frame::VERSION as PEER_PROTOCOL_VERSION;

pub use release::Release;

pub use placement::{ClusterRow, ReplicaPlacement, joined};
pub use topics::{DEFAULT_TOPIC, Policy, Topic, TopicDirectory};
pub use view::{ClusterView, Condition, Peer, SHARD_PARTITION_COUNT_MAX, ViewTopology};

#[cfg(test)]
pub(crate) use view::tests::peer as test_peer;

/// The id of a cluster with this name. All brokers compute the same id.
pub fn cluster_id_of(name: &str) -> u64 {
    twox_hash::XxHash3_64::oneshot(name.as_bytes())
}
