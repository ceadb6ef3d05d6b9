//! Communication between brokers: peer connections and gossip-based membership.
//!
//! Each shard has a [`PeerHub`] that sends and receives frames. One [`PeerListener`] per broker accepts connections on
//! the peer port and passes them to the hubs, and [`PeerTls`] optionally secures them. The [`gossip`] module tracks
//! which brokers are alive. Raft messages and forwarded client requests both travel over these connections.
//!
//! ```text
//!   shard of broker 1                                        broker 2
//!   ┌──────────────────┐   one stream per (shard, shard)     ┌──────────┐ hello  ┌─────────────────┐
//!   │ send ─▶ PeerHub  │ ──── hello, frames, keep-alives ──▶ │ Listener │ ─────▶ │ PeerHub.adopt   │ ─▶ frames
//!   │                  │ ◀─── welcome, keep-alives ───────── └──────────┘ socket └─────────────────┘
//!   └──────────────────┘                                     one thread            the owning shard
//! ```
//!
//! A sender does not know which shard of the remote broker owns a partition, so it names the partition in its
//! [`Hello`]. The listener passes the socket to the owning shard, and the [`Welcome`] identifies that shard. As a
//! result, brokers can have different numbers of shards, and each pair of shards shares one stream.
//!
//! A [`Gatekeeper`] can refuse a process after the welcome, and a [`Relay`] carries frames around a broken link.
//!
//! # Invariants
//!
//! - Queues, frame sizes, connections, pending handshakes and the retry rate are all bounded.
//! - After warm-up, sending or receiving a frame does not allocate memory.
//! - A stream that violates the protocol is closed and counted. Other streams are not affected.
//! - When a connection is lost, its queued frames are dropped, and the sender is responsible for retrying.
//! - Within one connection, the frames from a sender to a partition arrive in order and at most once.

pub mod counters;
pub mod discovery;
pub mod frame;
pub mod gatekeeper;
pub mod gossip;
pub mod hello;
pub mod hub;
pub mod inquiry;
pub mod limits;
pub mod listener;
pub mod tls;

pub use counters::{HubCounters, ListenerCounters};
pub use discovery::Discovery;
pub use frame::{Frame, FrameError, FrameHeader, FrameReader};
pub use gatekeeper::{Gatekeeper, Lease};
pub use hello::{Hello, HelloError, Welcome};
pub use hub::{AdoptError, HubSettings, PeerFrame, PeerHub, Relay, SendError};
pub use listener::{
    Adoption, Handoff, ListenerError, ListenerSettings, ListenerThread, PeerListener, Responder, ShardOf,
};
pub use tls::{Accepted, PeerTls, TlsError};
