//! The id of a broker.

use serde::Serialize;

/// A broker, numbered from 0 as users see it. Gossip, consensus and peer frames number the same brokers from 1, as nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct BrokerId(pub u32);

impl BrokerId {
    /// The broker with this node number.
    pub fn of_node(node: u32) -> Self {
        Self(node.checked_sub(1).expect("nodes are numbered from 1"))
    }

    /// The broker's node number.
    pub fn node(self) -> u32 {
        self.0.saturating_add(1)
    }
}

impl std::fmt::Display for BrokerId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}
