//! Tests of exporters on two brokers that are connected by hand.

use serde_json::json;
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_cluster::peer_rpc::PeerRpcPort;
use tidemill_cluster::{CatalogContents, Distribution, Metadata, PartitionMap, Peer};
use tidemill_net::gossip::{Member, MemberState};
use tidemill_record::value::{MetadataValue, Value as _};

use super::*;
use crate::state::{Item, decode};

/// A broker of three that has finished the upgrade. Its commands for the metadata store are committed at once.
fn start(broker: u32, directory: PathBuf) -> (Arc<Exporters>, PeerRpcPort) {
    let map = PartitionMap::new(Distribution::new(3, 1, 3).unwrap(), BrokerId(broker), 1);
    let (view, clock) = (Arc::new(ClusterView::new(String::new(), map)), Clock::system());
    view.catalog().confirm();
    let shared = Arc::clone(&view);
    let commit = move |command: Vec<u8>| {
        let revision = shared.catalog().metadata_revision() as i64 + 1;
        let metadata =
            Metadata::new(revision, [MetadataValue { revision, ..MetadataValue::take(&command).unwrap() }]);
        shared.catalog().learn_contents(CatalogContents { metadata, ..CatalogContents::default() }, false);
    };
    let settings = Settings {
        directory,
        configured: BTreeMap::new(),
        allowed_directories: Vec::new(),
        history: None,
        metadata: MetadataWriter::new(Arc::clone(&view), commit, clock.clone()),
        log_bytes: 0,
        metrics: Registry::default(),
    };
    let sinks = Sinks::start(Vec::new(), clock.clone(), Registry::default()).unwrap();
    let (rpc, port) = PeerRpc::new(tidemill_core::wake::waker().unwrap().1);
    (Exporters::start(settings, sinks, (view, Some(rpc)), clock).unwrap(), port)
}

#[test]
fn a_broker_with_a_new_disk_does_not_drop_the_sinks_of_release_0_3() {
    let (directory, definition) = (tempfile::tempdir().unwrap(), json!({"type": "file", "path": "out"}));
    let (new, new_port) = start(0, directory.path().join("new"));
    // It knows no peers, so it never pushes its entries.
    let (old, old_port) = start(1, directory.path().join("old"));
    let entry =
        Entry { version: (1, 2), generation: 1, definition: Some(definition.clone()), ..Entry::default() };
    old.broker.state.merge([Item::Sink("old".to_owned(), entry)], true);
    let view = &new.broker.view;
    let member = Member {
        node: 2,
        incarnation: 1,
        state: MemberState::Alive,
        peer_address: String::new(),
        gateway_address: String::new(),
        shard_count: 1,
        version: String::new(),
    };
    view.set_peers(vec![Peer { broker: BrokerId(1), member, status: None, addresses: Vec::new() }]);
    view.set_role(
        PartitionId::FIRST,
        tidemill_net::gossip::RoleKind::Follower,
        tidemill_cluster::Condition::Healthy,
    );
    view.leaders().note(PartitionId::FIRST, BrokerId(1), 1);
    let add = |is_connected: bool| {
        std::thread::scope(|scope| {
            let added = scope.spawn(|| new.add("new", definition.clone()));
            while !added.is_finished() {
                for frame in new_port.outbound().filter(|frame| frame.kind == PeerFrameKind::Question) {
                    match is_connected {
                        true => old_port.on_request(BrokerId(0), &frame.bytes),
                        false => new_port.on_send_failure(&frame),
                    }
                }
                old_port.outbound().for_each(|frame| new_port.on_response(&frame.bytes));
                std::thread::sleep(Duration::from_millis(1));
            }
            added.join().unwrap()
        })
    };
    assert_eq!(add(false), Err(MetadataError::Unavailable));
    assert_eq!(add(true), Ok(()));
    let committed = decode(view.catalog().metadata().get(SINKS_ENTRY).unwrap()).unwrap();
    assert_eq!(Vec::from_iter(committed.keys()), ["new", "old"]);
    [new, old].iter().for_each(|exporters| exporters.stop());
}
