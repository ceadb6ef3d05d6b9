//! Brokers with the same name and different cluster ids learn each other's id, and exchange no frames.

use std::net::{Ipv4Addr, SocketAddr};

use tidemill_core::io::BackendChoice;
use tidemill_core::time::Clock;
use tidemill_net::{Discovery, HubSettings, PeerTls};

use crate::common::{Broker, drive, introduce, on_each};

fn start(choice: BackendChoice, node: u32, cluster_id: u64, name_id: u64, tls: Option<PeerTls>) -> Broker {
    let adjust = |settings| HubSettings { cluster_id, discovery: Discovery::new(name_id), ..settings };
    Broker::start_with(choice, node, 1, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), adjust, tls)
}

fn found(broker: &Broker) -> Option<u64> {
    let discovery = &broker.shards[0].hub.settings().discovery;
    let (other, cluster_id) = discovery.take_seen().pop_first()?;
    discovery.record(other.node(), cluster_id);
    Some(cluster_id)
}

/// Only broker 1 connects.
pub fn check_both_learn(choice: BackendChoice, [first, second]: [Option<PeerTls>; 2]) {
    let mut brokers = vec![start(choice, 1, 100, 5, first), start(choice, 2, 200, 5, second)];
    introduce(&mut brokers);
    brokers[0].shards[0].hub.send(2, 1, 3, &[b"frame"]).expect("room");
    drive(&mut brokers, &Clock::system(), "both ids", |brokers| brokers.iter().all(|it| found(it).is_some()));
    assert_eq!((found(&brokers[0]), found(&brokers[1])), (Some(200), Some(100)));
    assert_eq!(brokers[1].inboxes().count(), 0);
}

#[test]
fn both_sides_learn_the_other_cluster_id() {
    on_each(|choice| check_both_learn(choice, [None, None]));
}

#[test]
fn brokers_with_other_names_or_of_earlier_releases_learn_nothing() {
    for (first, second) in [(5, 6), (0, 6), (0, 0)] {
        let choice = BackendChoice::Portable;
        let mut brokers = vec![start(choice, 1, 100, first, None), start(choice, 2, 200, second, None)];
        introduce(&mut brokers);
        brokers[0].shards[0].hub.send(2, 1, 3, &[b"frame"]).expect("room");
        drive(&mut brokers, &Clock::system(), "a refusal", |brokers| {
            brokers[1].peer_listener.counters().bad_hello.load(std::sync::atomic::Ordering::Relaxed) > 0
        });
        assert_eq!((found(&brokers[0]), found(&brokers[1])), (None, None));
    }
}

#[test]
fn a_broker_that_adopts_the_cluster_id_gets_frames() {
    let choice = BackendChoice::Portable;
    let mut brokers = vec![start(choice, 1, 100, 5, None), start(choice, 2, 200, 5, None)];
    introduce(&mut brokers);
    let hub = &mut brokers[1].shards[0].hub;
    hub.settings().discovery.adopt(100);
    hub.set_cluster_id(100);
    brokers[0].shards[0].hub.send(2, 1, 3, &[b"frame"]).expect("room");
    drive(&mut brokers, &Clock::system(), "the frame", |brokers| brokers[1].inboxes().count() == 1);
}

#[test]
fn brokers_with_the_same_id_are_refused_only_if_their_tags_conflict() {
    for (tags, is_refused) in [([8, 9], true), ([8, 8], false), ([0, 9], false), ([8, 0], false)] {
        let mut brokers = Vec::from([1, 2].map(|node| start(BackendChoice::Portable, node, 100, 5, None)));
        brokers.iter().zip(tags).for_each(|(it, tag)| it.shards[0].hub.settings().discovery.set_tag(tag));
        introduce(&mut brokers);
        brokers[0].shards[0].hub.send(2, 1, 3, &[b"frame"]).expect("room");
        drive(&mut brokers, &Clock::system(), "the frame or a refusal", |brokers| {
            brokers[1].inboxes().count() == 1 || found(&brokers[1]).is_some()
        });
        assert_eq!(found(&brokers[1]), is_refused.then_some(8), "{tags:?}");
    }
}
