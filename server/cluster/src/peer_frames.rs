//! The kinds of frames between brokers, and their bodies.
//!
//! ```text
//!   forwarded request, answer   gateway thread u8 (255: all) │ 0 0 0 │ tag of the inner frame u32 │ inner frame
//!   partition command           the record
//!   topics                      changes of the cluster, topics and metadata: each record after its length u32, in
//!                               which bit 31 is set for changes and bit 30 for metadata
//!   metadata put                intent u8 │ a `MetadataValue`, for the leader of partition 1
//!   cluster change              intent u8 │ a `ClusterValue`, for the leader of partition 1
//!   heartbeats                  a batch of them, or of answers, as `tidemill_raft::message::batch` writes it
//!   question, reply             number of the question u64 │ what is asked of the broker's history, or its answer;
//!                               an empty answer refuses
//!   failover                    JSON, as defined in `tidemill_shard::failover`
//!   ping                        nothing, or `CONGESTION`
//!   take over                   nothing
//! ```
//!
//! `tidemill_partition` documents the messages between replicas of a partition.

/// Kind of a frame. The numbers are part of the protocol and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum PeerFrameKind {
    /// Tells a replica of the partition that it lags. Releases that do not know this kind ignore the number.
    LagNotice = 0,
    /// A message of consensus to a replica of the partition, including log entries.
    Consensus = 1,
    /// Digests of the state tables, for a replica of the partition.
    StateDigests = 2,
    /// A command from one partition to another.
    PartitionCommand = 3,
    /// A frame of a gateway thread for a partition that the receiver leads.
    ForwardedRequest = 4,
    /// A frame for a gateway thread of the receiver.
    Answer = 5,
    /// Gossip.
    Gossip = 6,
    /// Asks the receiver to take over the leadership of the partition.
    TakeOver = 7,
    /// Establishes a connection for later frames, or reports [`CONGESTION`]. It has no response.
    Ping = 8,
    /// Replicas ask each other whether the group of their partition was already founded.
    Bootstrap = 9,
    /// The catalog of topics.
    Topics = 32,
    /// Heartbeats of several partitions of one shard, or the answers to them.
    Heartbeats = 33,
    /// A change of the cluster that an operator or a broker requests.
    ClusterChange = 34,
    /// A question to the history of the receiver.
    Question = 35,
    /// The answer to such a question.
    Reply = 36,
    /// A query or an order of a zone failover, or its response.
    Failover = 37,
    /// A change of a metadata entry, for the leader of partition 1. Since release 0.4.
    MetadataPut = 38,
}

impl PeerFrameKind {
    /// All kinds.
    pub const ALL: [Self; 17] = [
        Self::LagNotice,
        Self::Consensus,
        Self::StateDigests,
        Self::PartitionCommand,
        Self::ForwardedRequest,
        Self::Answer,
        Self::Gossip,
        Self::TakeOver,
        Self::Ping,
        Self::Bootstrap,
        Self::Topics,
        Self::Heartbeats,
        Self::ClusterChange,
        Self::Question,
        Self::Reply,
        Self::Failover,
        Self::MetadataPut,
    ];

    /// The number in the protocol.
    pub const fn number(self) -> u16 {
        self as u16
    }

    /// The kind with this number; `None` for kinds of other versions.
    pub fn of_number(number: u16) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.number() == number)
    }
}

/// The body of a ping that tells its receiver that its frames arrive late.
pub const CONGESTION: &[u8] = &[1];
/// Stands for all gateway threads.
pub const ALL_GATEWAYS: u8 = u8::MAX;
/// Length of the envelope before an inner frame.
pub const ENVELOPE_BYTES: usize = 8;

/// The envelope of a frame for or from a gateway thread.
pub fn envelope(gateway: u8, tag: u32) -> [u8; ENVELOPE_BYTES] {
    let tag = tag.to_le_bytes();
    [gateway, 0, 0, 0, tag[0], tag[1], tag[2], tag[3]]
}

/// Returns the gateway thread, the tag and the inner frame; `None` when the body is too short.
pub fn open_envelope(body: &[u8]) -> Option<(u8, u32, &[u8])> {
    let (head, frame) = body.split_first_chunk::<ENVELOPE_BYTES>()?;
    Some((head[0], u32::from_le_bytes([head[4], head[5], head[6], head[7]]), frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_name_one_kind_each() {
        for kind in PeerFrameKind::ALL {
            assert_eq!(PeerFrameKind::of_number(kind.number()), Some(kind));
        }
        assert_eq!(PeerFrameKind::of_number(10), None);
    }

    #[test]
    fn envelopes_are_opened() {
        let mut body = envelope(3, 65).to_vec();
        body.extend_from_slice(b"frame");
        assert_eq!(open_envelope(&body), Some((3, 65, &b"frame"[..])));
        assert_eq!(open_envelope(&body[..7]), None);
    }
}
