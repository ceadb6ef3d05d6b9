//! The transport between the replicas of a partition. It may lose, duplicate, delay and reorder frames.

use tidemill_core::ids::PartitionId;
use tidemill_raft::NodeId;
use tidemill_raft::message::Message;

/// The kinds of frames that the replicas of a partition exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaFrame {
    /// A Raft message: a header in the format of `tidemill_raft::message::codec`, and a payload. That is either entries
    /// in the journal's format, each padded to eight bytes, or a snapshot chunk.
    Consensus,
    /// Table digests for the state consistency check.
    StateDigests,
    /// A query or reply about whether the group has been bootstrapped.
    Bootstrap,
    /// From a leader to a lagging follower: the number of missing entries, as a u64.
    LagNotice,
}

/// The other brokers, as a partition sees them.
pub trait Peers {
    /// Sends the concatenation of `parts` to the replica of `partition` on `to`. Returns `false` if the frame was
    /// dropped. Raft retransmits as needed.
    fn send(&mut self, to: NodeId, partition: PartitionId, kind: ReplicaFrame, parts: &[&[u8]]) -> bool;

    /// Batches a heartbeat or its reply with those of other partitions. Returns `false` if it must be sent separately.
    fn gather(&mut self, _partition: PartitionId, _message: &Message) -> bool {
        false
    }

    /// Sends the batched messages. Called at the end of a turn.
    fn send_gathered(&mut self) {}
}

/// The transport of a standalone broker, which drops all frames.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoPeers;

impl Peers for NoPeers {
    fn send(&mut self, _: NodeId, _: PartitionId, _: ReplicaFrame, _: &[&[u8]]) -> bool {
        false
    }
}
