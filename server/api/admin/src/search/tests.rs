//! Tests of the searches on other brokers.

use std::sync::Arc;

use tidemill_cluster::peer_rpc::{PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{ClusterView, Distribution, PartitionMap};
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;
use tidemill_core::wake::waker;
use tidemill_net::gossip::MemberState;
use tidemill_search::scatter::PeerClient;

use crate::upgrade::tests::peer;

#[derive(serde::Serialize, serde::Deserialize)]
struct Request;

impl PeerRequest for Request {
    const SERVICE: ServiceId = ServiceId::History;
    type Response = ();
}

#[test]
fn a_peer_is_skipped_after_a_timeout_only_if_it_was_not_suspected() {
    let map = PartitionMap::new(Distribution::new(2, 2, 2).unwrap(), BrokerId(0), 1);
    let (view, (rpc, port)) =
        (Arc::new(ClusterView::new("h0:26500".into(), map)), PeerRpc::new(waker().unwrap().1));
    let client = PeerClient::new(view.clone(), Clock::system(), Some(rpc));
    let sent = [MemberState::Suspect, MemberState::Alive, MemberState::Alive].map(|state| {
        view.set_peers(vec![peer(1, state, "")]);
        assert!(client.send(BrokerId(1), &Request, 0)().is_none());
        port.outbound().count()
    });
    assert_eq!(sent, [1, 1, 0]);
}
