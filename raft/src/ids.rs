//! Newtypes for IDs and checksums.

use std::fmt;

use tidemill_core::ids::BrokerId;

/// Identifies a replica of the partition. 0 is [`NodeId::NONE`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct NodeId(u64);

impl NodeId {
    /// No replica: no vote was cast, or no leader is known.
    pub const NONE: Self = Self(0);

    /// Wraps a raw ID. 0 is [`NodeId::NONE`].
    pub const fn new(id: u64) -> Self {
        Self(id)
    }

    /// The replica on this broker.
    pub const fn of(broker: BrokerId) -> Self {
        Self(broker.get() as u64 + 1)
    }

    /// The replica's broker; `None` for [`NodeId::NONE`] and for IDs that no broker has.
    pub fn broker(self) -> Option<BrokerId> {
        u32::try_from(self.0.checked_sub(1)?).ok().map(BrokerId)
    }

    /// Returns the raw ID.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Whether this is not [`NodeId::NONE`].
    pub const fn is_some(self) -> bool {
        self.0 != 0
    }
}

/// The checksum of an entry. It includes the previous entry's checksum, so it covers the whole log up to the entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[repr(transparent)]
pub struct Chain(u64);

impl Chain {
    /// Wraps a raw checksum.
    pub const fn new(chain: u64) -> Self {
        Self(chain)
    }

    /// Returns the raw checksum.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Identifies a read request. Chosen by the driver and opaque to Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[repr(transparent)]
pub struct RequestId(u64);

impl RequestId {
    /// Wraps a raw ID.
    pub const fn new(id: u64) -> Self {
        Self(id)
    }

    /// Returns the raw ID.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, formatter)
    }
}

impl fmt::Display for Chain {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}
