//! Information about a broker.

use tidemill_core::ids::BrokerId;

/// State of a broker. Within one incarnation, later states take precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum MemberState {
    /// The broker answers.
    Alive = 0,
    /// The broker did not answer a ping, and has some time to refute.
    Suspect = 1,
    /// The broker did not refute in time.
    Dead = 2,
    /// The broker has left the cluster.
    Left = 3,
}

impl MemberState {
    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        [Self::Alive, Self::Suspect, Self::Dead, Self::Left].into_iter().find(|state| *state as u8 == byte)
    }

    /// Whether the broker may answer: it is alive or suspect.
    pub fn is_reachable(self) -> bool {
        self <= Self::Suspect
    }
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Node id, unique in the cluster.
    pub node: u32,
    /// Incremented at each start of the broker and at each refutation, only by the broker itself.
    pub incarnation: u64,
    /// State of the broker.
    pub state: MemberState,
    /// Address for other brokers, `host:port`.
    pub peer_address: String,
    /// Address for clients, `host:port`.
    pub gateway_address: String,
    /// Number of shards.
    pub shard_count: u16,
    /// Version of the software.
    pub version: String,
}

impl Member {
    /// Its broker; `None` if a peer has sent the node id 0.
    pub fn broker(&self) -> Option<BrokerId> {
        BrokerId::of_node(self.node)
    }
}

/// Role of a broker in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum RoleKind {
    /// Neither leader nor follower: the replica is starting or stopping, or has lost its disk.
    Inactive = 0,
    /// A follower.
    Follower = 1,
    /// The leader.
    Leader = 2,
}

impl RoleKind {
    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        [Self::Inactive, Self::Follower, Self::Leader].into_iter().find(|role| *role as u8 == byte)
    }
}

/// The role of a broker in one partition, and its health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionRole {
    /// Partition number, from 1.
    pub partition: u16,
    /// The role.
    pub role: RoleKind,
    /// Whether the replica is healthy.
    pub healthy: bool,
    /// The term of the role.
    pub term: u64,
}

/// State of a broker's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[repr(u8)]
pub enum DiskHealth {
    /// The disk has space and normal speed.
    #[default]
    Good = 0,
    /// The disk is nearly full.
    Full = 1,
    /// The disk is slow.
    Slow = 2,
}

impl DiskHealth {
    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        [Self::Good, Self::Full, Self::Slow].into_iter().find(|health| *health as u8 == byte)
    }
}

/// The status that a broker publishes. Newer versions replace older ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    /// Version within one epoch.
    pub version: u64,
    /// Whether the broker is healthy.
    pub healthy: bool,
    /// State of the disk.
    pub disk: DiskHealth,
    /// Roles in partitions.
    pub roles: Vec<PartitionRole>,
}
