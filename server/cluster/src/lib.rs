//! The cluster as one broker sees it: members, replica placement, leaders and topics.
//!
//! [`Distribution`] computes the initial placement of partitions, and the [`Catalog`] records topics, later
//! placement changes and all other [`Metadata`]. The [`bootstrap`] module decides a cluster's ID. [`ClusterView`] holds
//! the status of all brokers, and [`Leaders`] holds the current leader of each partition.
//! The [`peer_rpc`] module sends typed requests to other brokers, and their [`reports`] fence duplicates, compare clocks
//! and find relays.
//!
//! All threads of a broker share this state. Shards publish the roles of their replicas, gossip updates the status of
//! other brokers, and the gateway reads both. This crate does not depend on the contents of partitions or on clients.

pub mod admission;
pub mod bootstrap;
mod cancellation;
mod capacity;
mod catalog;
mod changes;
pub mod checked_text;
pub mod cluster_file;
pub mod cut;
mod distribution;
mod following;
mod foreign_brokers;
mod gossip;
mod growth;
mod host_names;
mod hub_metrics;
mod layout;
mod leaders;
mod lineage;
mod live_leaders;
mod losses;
mod map;
pub mod members_file;
mod metadata;
pub mod peer_frames;
pub mod peer_rpc;
mod placement;
mod problems;
mod release;
mod removed_masks;
pub mod reports;
mod settings;
mod shard_assignment;
mod topics;
pub mod topics_file;
pub mod topology;
mod view;
mod zone_changes;

pub use cancellation::{CancelRequest, GrowthCancellation};
pub use capacity::{Capacity, Resources};
pub use catalog::{Catalog, CatalogContents};
pub use changes::{ChangeError, ChangeRequest};
pub use distribution::{BROKER_COUNT_MAX, Distribution, DistributionError, REPLICATION_FACTOR_DEFAULT};
pub use following::{LaggingReplica, ReplicaNotFollowing};
pub use gossip::{GossipDriver, GossipSettings};
pub use host_names::HostNames;
pub use hub_metrics::HubMetrics;
pub use layout::{Layout, Tolerance};
pub use leaders::Leaders;
pub use lineage::{COPY_NOTICE, LINEAGE_ENTRY, Lineage};
pub use losses::{LOSS_ENTRIES, loss_entry};
pub use map::PartitionMap;
pub use tidemill_net::frame::VERSION as PEER_PROTOCOL_VERSION;

pub use metadata::{
    METADATA_RESEND_INTERVAL, Metadata, MetadataError, MetadataUpdate, MetadataWriter, UpdateStep,
};
pub use problems::{Problem, Problems};
pub use release::Release;
pub use removed_masks::LogEnds;
pub use settings::{
    Access, AuthChoice, ClientAuthChoice, ClusterFlags, ClusterSettings, DAYS_MAX, HistoryChoice,
    INHERITS_KEY, Knowledge, SINKS_ENTRY, Setting, SettingValues, SettingsRecord, SharedSettings,
    TenantFallback,
};

pub use placement::{ClusterRow, ReplicaPlacement, joined};
pub use topics::{DEFAULT_TOPIC, Policy, Topic, TopicDirectory};
pub use view::{ClusterView, Condition, Peer, SHARD_PARTITION_COUNT_MAX, ViewTopology};

#[cfg(test)]
pub(crate) use view::tests::peer as test_peer;

/// The default ID for a cluster name. Candidates connect with it, and clusters that releases up to 0.3 founded have it.
pub fn cluster_id_of(name: &str) -> u64 {
    twox_hash::XxHash3_64::oneshot(name.as_bytes())
}
