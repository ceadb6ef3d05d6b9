//! Settings of a hub.

use crate::{Discovery, limits};

/// Identity and bounds of a hub.
#[derive(Debug, Clone)]
pub struct HubSettings {
    /// Node id of this broker, not 0.
    pub node: u32,
    /// Number of this shard.
    pub shard: u16,
    /// Number of shards of this broker.
    pub shard_count: u16,
    /// Id of the cluster. Brokers of other clusters are rejected.
    pub cluster_id: u64,
    /// Receives the id of another cluster with the same name.
    pub discovery: Discovery,
    /// The tenant in the tokens of the hub's operations.
    pub tenant: u8,
    /// Seed of the back-off's jitter and of the incarnation. It must differ at each start, and be equal for all shards
    /// of a broker.
    pub seed: u64,
    /// Maximum number of queued bytes per connection.
    pub queue_bytes_max: usize,
    /// Interval of keep-alives on an idle connection.
    pub keep_alive_ns: u64,
    /// A connection without received data for this time is closed.
    pub silence_ns_max: u64,
    /// Maximum time until a new connection is welcomed.
    pub connect_ns_max: u64,
    /// Maximum time for one send.
    pub send_ns_max: u64,
    /// Maximum delay before a reconnect.
    pub back_off_ns_max: u64,
}

impl HubSettings {
    /// The default bounds.
    pub fn new(node: u32, shard: u16, shard_count: u16, cluster_id: u64, tenant: u8, seed: u64) -> Self {
        Self {
            node,
            shard,
            shard_count,
            cluster_id,
            discovery: Discovery::default(),
            tenant,
            seed,
            queue_bytes_max: limits::QUEUE_BYTES_MAX,
            keep_alive_ns: limits::KEEP_ALIVE_NS,
            silence_ns_max: limits::SILENCE_NS_MAX,
            connect_ns_max: limits::CONNECT_NS_MAX,
            send_ns_max: limits::SEND_NS_MAX,
            back_off_ns_max: limits::BACK_OFF_NS_MAX,
        }
    }

    pub(super) fn assert_sound(&self) {
        assert!(self.node != 0 && self.node < limits::CONTACT_NODE_FIRST, "node {}", self.node);
        assert!(self.shard < self.shard_count, "shard {} of {}", self.shard, self.shard_count);
        assert!(self.keep_alive_ns < self.silence_ns_max, "keep-alives are more frequent than timeouts");
        assert!(limits::BACK_OFF_NS_MIN <= self.back_off_ns_max, "back-off");
    }
}
