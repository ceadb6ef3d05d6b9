//! Lets a broker decide which process may use a node ID.
//!
//! After the welcome, each side of a connection sends an *introduction*, and delivers no frame until its [`Gatekeeper`] has
//! accepted the other one. The sender may repeat it at any time. This crate does not interpret its body.
//!
//! A hub without a gatekeeper is not checked. It does not set [`HELLO_INTRODUCES`].

use std::sync::Arc;

use crate::frame::CONTROL_KIND_FIRST;

/// Kind of an introduction.
pub(crate) const KIND_INTRODUCTION: u16 = CONTROL_KIND_FIRST + 5;
/// A flag in [`crate::Hello::link`]: the sender expects an introduction, and sends its own.
pub const HELLO_INTRODUCES: u32 = 1 << 31;

/// Each open connection of an admitted process holds a clone, so the gatekeeper knows whether that process is connected.
pub type Lease = Arc<()>;

/// Writes and checks introductions. All hubs of a broker share it, so it must not block.
pub trait Gatekeeper: Send + Sync {
    /// The introduction of this broker to another one.
    fn introduce(&self, node: u32) -> Vec<u8>;

    /// Checks the introduction of a process. `None` refuses it.
    fn admit(&self, node: u32, incarnation: u64, introduction: &[u8]) -> Option<Lease>;

    /// Whether the last introduction of this process was accepted.
    fn is_admitted(&self, node: u32, incarnation: u64) -> bool;
}
