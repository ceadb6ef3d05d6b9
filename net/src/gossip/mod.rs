//! Cluster membership by gossip: which brokers exist, their addresses and states, and which partitions each one leads.
//! This is a plain state machine after SWIM (Das, Gupta, Motivala 2002) with the suspicion mechanism of section 4.2.
//! Members also exchange all their knowledge regularly, as in Serf's memberlist.
//!
//! ```text
//!   tick(now), receive(now, bytes' message), set_status(...)  ─▶  Gossip  ─▶  take_output(): messages, events
//!
//!   every probe interval   ping one member, in shuffled rounds
//!     no ack in time         ask some other members to ping it
//!     still none             suspect it: it refutes with a higher incarnation, or is declared dead
//!   every message          carries recent updates, the least sent ones first, each a multiple of log(n) times
//!   every sync interval    exchange all knowledge with a random member, dead ones included;
//!                          with a contact point while alone
//! ```
//!
//! # Fault model
//! Messages may be lost, repeated, reordered and delayed. A checksum detects corrupted ones ([`codec`]). Brokers stop,
//! pause, and restart with a higher incarnation. Networks split and heal. Brokers do not lie.
//!
//! # Invariants
//! - The known (incarnation, state) of a member only increases. Within one incarnation the states are ordered: alive,
//!   suspect, dead, left. A restarted broker therefore needs a higher incarnation, and outdated updates have no effect.
//! - Only a broker itself raises its incarnation.
//! - Everything is bounded: members, contact points, length of a message, messages per tick.

pub mod codec;
mod dissemination;
mod machine;
mod member;
mod merge;
mod message;
mod probe;

pub use machine::{Event, Gossip, Output, Settings};
pub use member::{DiskHealth, Member, MemberState, PartitionRole, RoleKind, Status};
pub use message::{Body, Destination, Message, Update};

/// Maximum number of known members.
pub const MEMBER_COUNT_MAX: usize = 1024;
/// Maximum number of contact points.
pub const CONTACT_COUNT_MAX: usize = 64;
/// Maximum length of an address or a version.
pub const TEXT_BYTES_MAX: usize = 255;
/// Maximum number of partitions in one status.
pub const ROLE_COUNT_MAX: usize = tidemill_core::limits::PARTITION_COUNT_MAX;
/// Maximum length of updates in a ping or ack.
pub const PIGGYBACK_BYTES_MAX: usize = 16 * 1024;
/// Maximum length of a full exchange. What does not fit is sent another time.
pub const SYNC_BYTES_MAX: usize = 1024 * 1024;

const _: () = {
    assert!(ROLE_COUNT_MAX * codec::ROLE_BYTES + 64 < 64 * 1024, "one status is a small part of an exchange");
    assert!(SYNC_BYTES_MAX < tidemill_core::limits::FRAME_BYTES_MAX, "an exchange fits a frame");
};

#[cfg(test)]
mod tests;
