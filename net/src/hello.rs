//! The first frame in each direction of a connection.
//!
//! ```text
//!   hello body:    0 cluster u64   8 incarnation u64   16 shard u16   18 level u16   20 link u32   24 name id u64
//!   welcome body:  0 cluster u64   8 incarnation u64   16 shard u16   18 shard count u16   20 level u16   22 zero u16
//! ```
//!
//! The level is that of the newest formats that a broker knows ([`tidemill_core::level`]).
//! [`crate::discovery`] explains the name id.

use tidemill_core::ids::BrokerId;

use crate::frame::{CONTROL_KIND_FIRST, Frame, FrameError, FrameHeader, HEADER_BYTES};

/// Kind of a hello.
pub const KIND_HELLO: u16 = CONTROL_KIND_FIRST;
/// Kind of a welcome.
pub const KIND_WELCOME: u16 = CONTROL_KIND_FIRST + 1;
/// Kind of a keep-alive, which has no body.
pub const KIND_KEEP_ALIVE: u16 = CONTROL_KIND_FIRST + 2;
const HELLO_BODY_BYTES: usize = 32;
const WELCOME_BODY_BYTES: usize = 24;
/// Length of a hello.
pub const HELLO_BYTES: usize = HEADER_BYTES + HELLO_BODY_BYTES;
/// Length of a welcome.
pub const WELCOME_BYTES: usize = HEADER_BYTES + WELCOME_BODY_BYTES;

/// Introduces the broker that connects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// The broker that connects.
    pub node: u32,
    /// The expected broker, or 0 when it is unknown.
    pub receiver: u32,
    /// The partition whose shard should answer, or 0 for the first shard.
    pub partition: u32,
    /// Id of the sender's process, different after each start.
    pub incarnation: u64,
    /// The shard that connects.
    pub shard: u16,
    /// Number of the newest level that the sender knows.
    pub level: u16,
    /// Number of the connection at the sender. A later connection with the same number replaces it. It may have the
    /// flag [`crate::gatekeeper::HELLO_INTRODUCES`].
    pub link: u32,
    /// Hash of the cluster's name and settings; 0 for none.
    pub name_id: u64,
}

/// Introduces the broker that answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Welcome {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// The broker that answers.
    pub node: u32,
    /// The broker that connected.
    pub receiver: u32,
    /// Id of the answering process, different after each start. Its shards may then own other partitions.
    pub incarnation: u64,
    /// The shard that owns the partition of the hello.
    pub shard: u16,
    /// Number of shards of the answering broker.
    pub shard_count: u16,
    /// Number of the newest level that the sender knows.
    pub level: u16,
}

/// Why the listener rejects a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    /// The bytes are not a frame.
    #[error("invalid handshake: {0}")]
    Frame(#[from] FrameError),
    /// The frame has another kind or length.
    #[error("expected a handshake, but received a frame of kind {kind} with {length} bytes")]
    NotAHello {
        /// Kind of the frame.
        kind: u16,
        /// Length of the body.
        length: u32,
    },
    /// The hello is from another cluster.
    #[error(
        "the peer belongs to cluster {theirs:#x}, but this is cluster {ours:#x}; they have different names or initial \
         sizes, or were bootstrapped separately"
    )]
    Cluster {
        /// The caller's cluster id.
        theirs: u64,
        /// This broker's cluster id.
        ours: u64,
        /// The caller, from 1.
        caller: u32,
        /// The caller's name id.
        name_id: u64,
    },
    /// The hello is from another cluster with the same name and ID; see [`crate::discovery`].
    #[error("the peer belongs to another cluster with the same name")]
    Tag {
        /// The caller's tag.
        tag: u64,
        /// The caller, from 1.
        caller: u32,
    },
    /// The hello is for another broker.
    #[error("the peer expected broker {}, but this is broker {}", broker_of(*.receiver), broker_of(*.node))]
    Receiver {
        /// The expected broker, from 1. Users count from 0.
        receiver: u32,
        /// This broker.
        node: u32,
    },
    /// The caller's node id is missing.
    #[error("the peer did not send its node id")]
    MissingNode,
    /// The caller has this broker's node id, from 1.
    #[error("the peer has this broker's node id, {}; either a contact point refers to this broker, or two brokers have \
        the same --node-id", broker_of(*.0))]
    SameNode(u32),
}

/// Formats a node id as users see it.
fn broker_of(node: u32) -> String {
    BrokerId::of_node(node).map_or_else(|| "none".to_owned(), |broker| broker.to_string())
}

fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn long(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

fn half(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes(bytes[at..at + 2].try_into().expect("two bytes"))
}

impl Hello {
    /// Encodes the frame.
    pub fn encode(&self) -> [u8; HELLO_BYTES] {
        let mut body = [0; HELLO_BODY_BYTES];
        body[0..8].copy_from_slice(&self.cluster_id.to_le_bytes());
        body[8..16].copy_from_slice(&self.incarnation.to_le_bytes());
        body[16..18].copy_from_slice(&self.shard.to_le_bytes());
        body[18..20].copy_from_slice(&self.level.to_le_bytes());
        body[20..24].copy_from_slice(&self.link.to_le_bytes());
        body[24..32].copy_from_slice(&self.name_id.to_le_bytes());
        let (kind, length) = (KIND_HELLO, HELLO_BODY_BYTES as u32);
        let (partition, sender, receiver) = (self.partition, self.node, self.receiver);
        let header = FrameHeader { kind, partition, sender, receiver, length };
        let mut bytes = [0; HELLO_BYTES];
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode(&body));
        bytes[HEADER_BYTES..].copy_from_slice(&body);
        bytes
    }

    /// Decodes the hello at the start of `bytes` for broker `node` of `cluster_id`; `None` while it is incomplete.
    ///
    /// # Errors
    /// The bytes are not a hello for this broker.
    pub fn decode(bytes: &[u8], node: u32, cluster_id: u64) -> Result<Option<Self>, HelloError> {
        if let Some(head) = bytes.first_chunk::<HEADER_BYTES>() {
            // Reject other frames before their body arrives.
            let FrameHeader { kind, length, .. } = FrameHeader::decode(head)?;
            if kind != KIND_HELLO || length as usize != HELLO_BODY_BYTES {
                return Err(HelloError::NotAHello { kind, length });
            }
        }
        let Some(Frame { header, body }) = Frame::decode(bytes)? else { return Ok(None) };
        let hello = Self {
            cluster_id: long(body, 0),
            node: header.sender,
            receiver: header.receiver,
            partition: header.partition,
            incarnation: long(body, 8),
            shard: half(body, 16),
            level: half(body, 18),
            link: word(body, 20),
            name_id: long(body, 24),
        };
        if hello.cluster_id != cluster_id {
            return Err(HelloError::Cluster {
                theirs: hello.cluster_id,
                ours: cluster_id,
                caller: hello.node,
                name_id: hello.name_id,
            });
        }
        if hello.receiver != node && hello.receiver != 0 {
            return Err(HelloError::Receiver { receiver: hello.receiver, node });
        }
        if hello.node == 0 {
            return Err(HelloError::MissingNode);
        }
        if hello.node == node {
            return Err(HelloError::SameNode(node));
        }
        Ok(Some(hello))
    }
}

impl Welcome {
    /// Encodes the frame.
    pub fn encode(&self) -> [u8; WELCOME_BYTES] {
        let mut body = [0; WELCOME_BODY_BYTES];
        body[0..8].copy_from_slice(&self.cluster_id.to_le_bytes());
        body[8..16].copy_from_slice(&self.incarnation.to_le_bytes());
        body[16..18].copy_from_slice(&self.shard.to_le_bytes());
        body[18..20].copy_from_slice(&self.shard_count.to_le_bytes());
        body[20..22].copy_from_slice(&self.level.to_le_bytes());
        let (kind, length) = (KIND_WELCOME, WELCOME_BODY_BYTES as u32);
        let (sender, receiver) = (self.node, self.receiver);
        let header = FrameHeader { kind, partition: 0, sender, receiver, length };
        let mut bytes = [0; WELCOME_BYTES];
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode(&body));
        bytes[HEADER_BYTES..].copy_from_slice(&body);
        bytes
    }

    /// Decodes a frame of kind [`KIND_WELCOME`]; `None` for other frames.
    pub fn decode(frame: &Frame<'_>) -> Option<Self> {
        let Frame { header, body } = frame;
        if header.kind != KIND_WELCOME || body.len() != WELCOME_BODY_BYTES {
            return None;
        }
        Some(Self {
            cluster_id: long(body, 0),
            node: header.sender,
            receiver: header.receiver,
            incarnation: long(body, 8),
            shard: half(body, 16),
            shard_count: half(body, 18),
            level: half(body, 20),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Users number brokers from 0, the protocol from 1.
    #[test]
    fn errors_number_brokers_from_0() {
        let hello = |node, receiver| Hello {
            cluster_id: 7,
            node,
            receiver,
            partition: 0,
            incarnation: 1,
            shard: 0,
            level: 0,
            link: 0,
            name_id: 0,
        };
        let told = |hello: Hello| Hello::decode(&hello.encode(), 1, 7).unwrap_err().to_string();
        assert_eq!(told(hello(3, 2)), "the peer expected broker 1, but this is broker 0");
        assert!(told(hello(1, 0)).starts_with("the peer has this broker's node id, 0;"));
        assert_eq!(told(hello(0, 1)), "the peer did not send its node id");
    }
}
