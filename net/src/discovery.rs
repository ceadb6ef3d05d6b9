//! Discovery of a cluster's ID.
//!
//! A broker with an empty data directory does not know its cluster's ID, and connects with one that follows from the
//! cluster's name. Each hello also carries a *name ID*, which follows from the settings alone. When the name IDs are equal
//! and the cluster IDs are not, the listener refuses the connection, but it sends its welcome first. Both sides then know
//! the other's cluster ID, whichever of them has connected.
//!
//! Clusters of releases up to 0.3 keep the ID of their name in their logs and connections, so two of them can have the same
//! one. Their brokers combine the name ID with a *tag*, and refuse each other if both have one and the tags differ.
//!
//! This module only records these IDs. The broker decides whether to adopt one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;

use crate::limits::PEER_COUNT_MAX;

/// The name ID of a broker, and the other cluster IDs seen under it. Clones share them. The default takes no part in
/// discovery.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    name_id: u64,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    adopted: Option<u64>,
    /// 0 for none.
    tag: u64,
    /// The cluster ID of each refused broker.
    seen: BTreeMap<BrokerId, u64>,
}

impl Discovery {
    /// `name_id` is a hash of the cluster's name and of the settings that its brokers must agree on.
    pub fn new(name_id: u64) -> Self {
        Self { name_id, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// The brokers of other clusters that were in contact since the last call, each with its cluster ID.
    pub fn take_seen(&self) -> BTreeMap<BrokerId, u64> {
        std::mem::take(&mut self.state().seen)
    }

    /// Makes the listener accept this cluster ID instead of the one in its settings.
    pub fn adopt(&self, cluster_id: u64) {
        self.state().adopted = Some(cluster_id);
    }

    pub(crate) fn adopted(&self) -> Option<u64> {
        self.state().adopted
    }

    /// Sets the tag of new connections; 0 for none.
    pub fn set_tag(&self, tag: u64) {
        self.state().tag = tag;
    }

    /// The value that hellos carry.
    pub(crate) fn name_id(&self) -> u64 {
        self.name_id ^ self.state().tag
    }

    /// The tag in a hello with this broker's cluster ID, if it conflicts with this broker's own.
    pub(crate) fn other_tag(&self, name_id: u64) -> Option<u64> {
        let (own, tag) = (self.state().tag, name_id ^ self.name_id);
        (name_id != 0 && own != 0 && tag != 0 && tag != own).then_some(tag)
    }

    /// Whether a hello with this name ID comes from a broker with the same settings.
    pub(crate) fn matches(&self, name_id: u64) -> bool {
        name_id != 0 && name_id == self.name_id
    }

    /// Records the cluster ID of a node whose connection was refused.
    pub fn record(&self, node: u32, cluster_id: u64) {
        let seen = &mut self.state().seen;
        if let Some(broker) = BrokerId::of_node(node)
            && seen.len() < PEER_COUNT_MAX
        {
            seen.insert(broker, cluster_id);
        }
    }
}
