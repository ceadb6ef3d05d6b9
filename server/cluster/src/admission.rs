//! Gives a broker with an empty data directory the cluster's initial settings and a node ID, so that it needs only contact
//! points. The requests are [inquiries](tidemill_net::inquiry) on the peer port.
//!
//! Node IDs are assigned through the metadata store, by peer address. Brokers that join at the same time therefore get
//! different IDs, and a broker that has lost its disk gets its own again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_net::inquiry::Inquiry;

use crate::{BROKER_COUNT_MAX, ClusterView, Lineage, Problem};

/// The metadata entry with the hash of the address to which each node ID was assigned.
const NODE_IDS_ENTRY: &str = "node-ids";

/// Everything that a broker needs to create its data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Admission {
    /// The assigned node ID, if one was requested.
    pub node_id: Option<BrokerId>,
    /// The cluster's name; empty if it has none.
    pub cluster_name: String,
    /// The initial number of brokers.
    pub cluster_size: u32,
    /// The initial number of partitions.
    pub partitions: u32,
    /// The initial replication factor.
    pub replication_factor: u32,
    /// The cluster's identity.
    pub lineage: Lineage,
    /// Whether every partition has had a leader. Until then, a restored cluster may need the data of the new broker's restore.
    pub has_started: bool,
    /// The responding broker.
    #[serde(default)]
    pub responder: Option<BrokerId>,
    /// The partitions in which its replicas vote.
    #[serde(default)]
    pub votes_in: Option<Vec<u32>>,
}

/// The response to an inquiry. An error is the reason to repeat it later.
pub type AdmissionResponse = Result<Admission, String>;

fn hash_of(peer_address: &str) -> u64 {
    twox_hash::XxHash3_64::oneshot(peer_address.as_bytes()).max(1)
}

/// A request for a node ID.
#[derive(Clone, Copy, Debug)]
pub struct NodeIdRequest<'a> {
    /// The address that the broker advertises.
    pub peer_address: &'a str,
    /// Whether the broker replaces broker 0, unless that is running. Releases up to 0.3 read its command line this way.
    pub defaults_to_first: bool,
}

/// The inquiry of a broker.
pub fn inquiry(request: Option<NodeIdRequest<'_>>) -> Inquiry {
    let mut inquiry = Inquiry::default();
    if let Some(NodeIdRequest { peer_address, defaults_to_first }) = request {
        inquiry[..8].copy_from_slice(&hash_of(peer_address).to_le_bytes());
        inquiry[8] = defaults_to_first.into();
    }
    inquiry
}

/// The inquiry of `tidemill cluster bootstrap`. Only a broker that was started with `--await-bootstrap` acts on it.
pub fn bootstrap_order() -> Inquiry {
    let mut inquiry = Inquiry::default();
    inquiry[9] = 1;
    inquiry
}

impl ClusterView {
    /// Responds to an inquiry without blocking. It may pass a METADATA PUT command to `submit`.
    ///
    /// # Errors
    /// The inquiry must be repeated.
    pub fn admit(
        &self,
        inquiry: &Inquiry,
        cluster_name: &str,
        submit: impl FnOnce(Vec<u8>),
    ) -> AdmissionResponse {
        let Some(lineage) = self.lineage() else {
            if *inquiry == bootstrap_order() {
                self.order_bootstrap();
            }
            let problem = self.problems().list().remove(&Problem::Bootstrap);
            return Err(problem.unwrap_or_else(|| "it belongs to no cluster yet".to_owned()));
        };
        let address = u64::from_le_bytes(*inquiry.first_chunk().expect("an inquiry has 32 bytes"));
        let (map, initial) = (self.map(), self.map().distribution());
        Ok(Admission {
            node_id: (address != 0)
                .then(|| self.assign_node_id(address, inquiry[8] == 1, submit))
                .transpose()?,
            cluster_name: cluster_name.to_owned(),
            cluster_size: initial.broker_count(),
            partitions: initial.partition_count(),
            replication_factor: initial.replication_factor(),
            lineage,
            has_started: map.partitions().all(|partition| self.leaders().leader(partition).is_some()),
            responder: Some(self.broker_id()),
            votes_in: Some(map.partitions().filter(|it| self.is_voting(*it)).map(PartitionId::get).collect()),
        })
    }

    fn assign_node_id(
        &self,
        address: u64,
        defaults_to_first: bool,
        submit: impl FnOnce(Vec<u8>),
    ) -> Result<BrokerId, String> {
        let (catalog, peers) = (self.catalog(), self.peers());
        let peer = |id: BrokerId| peers.iter().find(|peer| peer.broker == id);
        if let Some(peer) = peers.iter().find(|peer| hash_of(&peer.member.peer_address) == address) {
            let id = peer.broker;
            return match self.is_alive(id) {
                true => Err(format!("broker {id} is still running with this broker's peer address")),
                false => Ok(id),
            };
        }
        let (metadata, placement) = (catalog.metadata(), catalog.placement());
        let mut assigned: BTreeMap<BrokerId, u64> =
            serde_json::from_str(metadata.get(NODE_IDS_ENTRY).unwrap_or("{}"))
                .map_err(|error| format!("the assigned node IDs are malformed: {error}"))?;
        // A broker may have moved, and left its address to a new one.
        if let Some((id, _)) = assigned.iter().find(|(id, other)| **other == address && !self.is_alive(**id))
        {
            return Ok(*id);
        }
        if defaults_to_first && !self.is_alive(BrokerId::FIRST) {
            return Ok(BrokerId::FIRST);
        }
        if !catalog.is_confirmed() {
            return Err(
                "it assigns node IDs only while partition 1 has a leader; or set --node-id".to_owned()
            );
        }
        let is_free = |id: &BrokerId| {
            !placement.has_had(*id)
                && !self.is_alive(*id)
                && peer(*id).is_none()
                && !assigned.contains_key(id)
        };
        let id = BrokerId::below(BROKER_COUNT_MAX)
            .find(is_free)
            .ok_or("all node IDs have been used; set --node-id")?;
        assigned.values_mut().filter(|other| **other == address).for_each(|other| *other = 0);
        assigned.insert(id, address);
        submit(
            metadata
                .put_command(NODE_IDS_ENTRY, &serde_json::to_string(&assigned).expect("numbers are JSON")),
        );
        Err("partition 1 has not committed this broker's node ID yet".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use tidemill_net::gossip::MemberState;

    use tidemill_record::value::{MetadataValue, Value};

    use super::*;
    use crate::{CatalogContents, Distribution, Metadata, PartitionMap, test_peer};

    #[test]
    fn each_address_gets_its_own_node_id() {
        let view = ClusterView::new(
            String::new(),
            PartitionMap::new(Distribution::new(3, 1, 3).unwrap(), BrokerId(0), 1),
        );
        let peer = |broker, state, address: &str| {
            let mut peer = test_peer(broker, state, Vec::new());
            peer.member.peer_address = address.to_owned();
            peer
        };
        view.set_peers(vec![peer(1, MemberState::Dead, "wiped:1"), peer(3, MemberState::Alive, "joined:1")]);
        let commit = |command: Vec<u8>| {
            let value = MetadataValue::take(&command).unwrap();
            let revision = value.revision + 1;
            let metadata = Metadata::new(revision, [MetadataValue { revision, ..value }]);
            view.catalog().learn_contents(CatalogContents { metadata, ..CatalogContents::default() }, false);
        };
        let request = |peer_address| {
            let inquiry = inquiry(Some(NodeIdRequest { peer_address, defaults_to_first: true }));
            view.admit(&inquiry, "", commit).ok().and_then(|it| it.node_id).map(BrokerId::get)
        };
        assert_eq!([request("wiped:1"), request("a:1"), request("a:1")], [Some(1), None, None]);
        view.catalog().confirm();
        assert_eq!(["joined:1", "joined:1"].map(request), [None, None], "it is running");
        assert_eq!(["a:1", "b:1", "b:1", "a:1"].map(request), [None, None, Some(5), Some(4)]);
        view.set_peers(vec![peer(3, MemberState::Alive, "joined:1"), peer(4, MemberState::Alive, "moved:1")]);
        assert_eq!(["a:1", "a:1"].map(request), [None, Some(6)]);
    }
}
