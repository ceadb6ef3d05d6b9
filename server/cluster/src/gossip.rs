//! Drives gossip on the first shard of each broker. Its messages are peer frames, and its results go into the
//! [`ClusterView`]. Known brokers are stored on disk, so that restarts need no contact points.

use std::sync::Arc;
use std::sync::mpsc::Sender;

use tidemill_core::ids::BrokerId;
use tidemill_core::level::Level;
use tidemill_net::PeerHub;
use tidemill_net::gossip::{
    Destination, DiskHealth, Event, Gossip, Member, MemberState, Message, Settings, Status, codec,
};
use tidemill_net::limits::CONTACT_NODE_FIRST;

use super::bootstrap::Announcement;
use super::foreign_brokers::ForeignBrokers;
use super::peer_frames::PeerFrameKind;
use super::reports::REPORT_INTERVAL_MS;
use super::{BROKER_COUNT_MAX, ClusterView, HostNames, Peer};

/// Interval for checking this broker's own status.
const STATUS_MS: u64 = 50;
/// Interval for checking the addresses of host names.
const ADDRESSES_MS: u64 = 1_000;

/// Settings of the gossip driver.
#[derive(Debug)]
pub struct GossipSettings {
    /// Hash of the initial settings that brokers must agree on. Messages carry it combined with the cluster ID.
    pub shape_id: u64,
    /// This broker.
    pub me: Member,
    /// Peer addresses of contact points.
    pub contacts: Vec<String>,
    /// Members from before the last stop.
    pub known: Vec<Member>,
    /// Seed of all random choices.
    pub seed: u64,
    /// Receives members to store, because a shard may not block on disk.
    pub keep: Sender<Vec<Member>>,
}

/// Runs the gossip state machine of a broker.
pub struct GossipDriver {
    gossip: Gossip,
    cluster_id: u64,
    shape_id: u64,
    seed: u64,
    foreign_brokers: ForeignBrokers,
    view: Arc<ClusterView>,
    host_names: HostNames,
    contacts: Vec<String>,
    keep: Sender<Vec<Member>>,
    told_version: Option<(u64, DiskHealth)>,
    announced: (Level, Option<Announcement>),
    has_unsaved_members: bool,
    next_status_ms: u64,
    next_report_ms: u64,
    next_addresses_ms: u64,
    bytes: Vec<u8>,
}

impl GossipDriver {
    /// Starts at `now_ms` of the monotonic clock.
    pub fn new(settings: GossipSettings, view: Arc<ClusterView>, host_names: HostNames, now_ms: u64) -> Self {
        let GossipSettings { shape_id, mut me, mut contacts, known, seed, keep } = settings;
        contacts.retain(|contact| *contact != me.peer_address);
        // In this order, a change in between is announced later.
        let announced = (view.level().get(), view.candidate());
        let cluster_id = view.cluster_id();
        me.version = view.announced_release();
        let settings = Settings::new(cluster_id ^ shape_id, me, contacts.clone(), seed);
        Self {
            gossip: Gossip::new(settings, known, now_ms),
            cluster_id,
            shape_id,
            seed,
            foreign_brokers: ForeignBrokers::default(),
            announced,
            view,
            host_names,
            contacts,
            keep,
            told_version: None,
            has_unsaved_members: false,
            next_status_ms: 0,
            next_report_ms: 0,
            next_addresses_ms: 0,
            bytes: Vec::new(),
        }
    }

    /// Executes everything that is due and sends the messages.
    pub fn on_turn(&mut self, hub: &mut PeerHub, now_ms: u64) {
        if self.view.cluster_id() != self.cluster_id {
            self.restart(now_ms);
        }
        if now_ms >= self.next_status_ms {
            self.next_status_ms = now_ms + STATUS_MS;
            self.publish_status();
            if now_ms >= self.next_report_ms {
                self.next_report_ms = now_ms + REPORT_INTERVAL_MS;
                self.view.exchange_reports(hub);
            }
        }
        self.gossip.tick(now_ms);
        self.deliver(hub, now_ms);
    }

    /// Forgets all members, because the broker has adopted a cluster ID that they may not have.
    fn restart(&mut self, now_ms: u64) {
        let me = self.gossip.member(self.gossip.node()).expect("a member knows itself");
        let me =
            Member { incarnation: me.incarnation + 1, version: self.view.announced_release(), ..me.clone() };
        self.cluster_id = self.view.cluster_id();
        let settings = Settings::new(self.cluster_id ^ self.shape_id, me, self.contacts.clone(), self.seed);
        self.gossip = Gossip::new(settings, Vec::new(), now_ms);
        (self.told_version, self.next_status_ms, self.next_addresses_ms) = (None, 0, 0);
    }

    /// Handles a message of another broker.
    pub fn on_frame(&mut self, body: &[u8], now_ms: u64) {
        match codec::decode(body) {
            // The hub has adopted the new ID before this driver.
            Ok(_) if self.view.cluster_id() != self.cluster_id => {}
            Ok(message) if message.cluster_id != self.cluster_id ^ self.shape_id => {
                self.ignore(&message, now_ms)
            }
            Ok(message) => self.gossip.receive(now_ms, message),
            Err(error) => tracing::warn!("received an invalid gossip message: {error}"),
        }
    }

    /// See [`Gossip::note_congestion`].
    pub fn note_congestion(&mut self, broker: BrokerId) {
        self.gossip.note_congestion(broker.node());
    }

    fn ignore(&mut self, message: &Message, now_ms: u64) {
        let Some(address) = self.foreign_brokers.note(message, now_ms) else { return };
        let broker = BrokerId::of_node(message.from).map(BrokerId::get);
        tracing::warn!(
            broker,
            %address,
            "ignoring a broker that belongs to another cluster or has different settings; start all brokers with the \
             same --cluster-name, --cluster-size, --partitions and --replication-factor"
        );
    }

    /// The latest time for the next call of [`GossipDriver::on_turn`].
    pub fn next_deadline_ms(&self) -> u64 {
        self.gossip.next_deadline_ms().min(self.next_status_ms).min(self.next_addresses_ms)
    }

    /// Leaves the cluster.
    pub fn leave(&mut self, hub: &mut PeerHub, now_ms: u64) {
        self.gossip.leave();
        self.deliver(hub, now_ms);
    }

    fn publish_status(&mut self) {
        let current = (self.view.level().get(), self.view.candidate());
        if std::mem::replace(&mut self.announced, current) != current {
            let release = self.view.announced_release();
            // Under the candidates' ID, a member's version would look like that of an existing cluster.
            if self.view.cluster_id() != self.cluster_id {
                return;
            }
            self.gossip.set_version(release);
            // A new status is sent at once, together with the version.
            (self.told_version, self.next_addresses_ms) = (None, 0);
        }
        let disk = match (self.view.is_disk_full(), self.view.is_disk_slow()) {
            (true, _) => DiskHealth::Full,
            (false, true) => DiskHealth::Slow,
            (false, false) => DiskHealth::Good,
        };
        let version = (self.view.roles_version(), disk);
        if self.told_version == Some(version) {
            return;
        }
        self.told_version = Some(version);
        let (roles, healthy) = (self.view.own_roles(), self.view.is_ready());
        self.gossip.set_status(Status { version: 0, healthy, disk, roles });
    }

    fn deliver(&mut self, hub: &mut PeerHub, now_ms: u64) {
        let output = self.gossip.take_output();
        for event in &output.events {
            match event {
                Event::Member(node) => {
                    self.has_unsaved_members = true;
                    self.log_state(*node);
                }
                Event::Status(_) => {}
                Event::DuplicateNode { peer_address } => tracing::error!(
                    "the broker at {peer_address} has the same --node-id as this broker; stop one of them"
                ),
            }
        }
        if !output.events.is_empty() || now_ms >= self.next_addresses_ms {
            self.next_addresses_ms = now_ms + ADDRESSES_MS;
            self.update_peers(hub);
        }
        if self.has_unsaved_members && self.view.member_of() == Some(self.cluster_id) {
            self.has_unsaved_members = false;
            let me = self.gossip.node();
            let others = self.gossip.members().map(|(member, _)| member);
            let others = others.filter(|member| member.node != me && member.state != MemberState::Left);
            // Sending fails only when the process ends.
            let _ = self.keep.send(others.cloned().collect());
        }
        for (to, message) in output.messages {
            self.bytes.clear();
            codec::encode(&message, &mut self.bytes);
            let node = match &to {
                Destination::Node(node) => Some(*node),
                Destination::Address(text) => self.contact(hub, text),
            };
            if let Some(node) = node {
                // Gossip tolerates lost messages.
                let _ = hub.send(node, 0, PeerFrameKind::Gossip.number(), &[&self.bytes]);
            }
        }
    }

    /// The hub's node id for a contact point.
    fn contact(&self, hub: &mut PeerHub, text: &str) -> Option<u32> {
        let place = self.contacts.iter().position(|contact| contact == text)?;
        let node = CONTACT_NODE_FIRST + place as u32;
        hub.set_peer(node, &self.host_names.addresses(text)).then_some(node)
    }

    fn log_state(&self, node: u32) {
        let Some(member) = self.gossip.member(node) else { return };
        let (broker, address) = (member.broker().map(BrokerId::get), &member.peer_address);
        match member.state {
            MemberState::Alive => tracing::info!(broker, %address, "a broker is reachable"),
            MemberState::Suspect => tracing::warn!(broker, %address, "a broker is not responding"),
            MemberState::Dead => tracing::warn!(broker, %address, "a broker is unreachable"),
            MemberState::Left => tracing::info!(broker, %address, "a broker has shut down"),
        }
    }

    fn update_peers(&mut self, hub: &mut PeerHub) {
        let me = self.gossip.node();
        let known = self.gossip.members().filter(|(member, _)| member.node != me);
        let peers: Vec<Peer> = known
            .filter_map(|(member, status)| {
                let broker = member.broker().filter(|broker| broker.get() < BROKER_COUNT_MAX)?;
                let addresses = self.host_names.addresses(&member.peer_address);
                Some(Peer { broker, member: member.clone(), status: status.cloned(), addresses })
            })
            .collect();
        for peer in &peers {
            hub.set_peer(peer.broker.node(), &peer.addresses);
        }
        self.view.set_peers_of(self.cluster_id, peers);
    }
}

#[cfg(test)]
mod tests {
    use tidemill_net::gossip::{Body, Update};

    use super::*;
    use crate::{Distribution, PartitionMap};

    #[test]
    fn a_broker_with_other_settings_is_logged_and_ignored() {
        let member = |node: u32| Member {
            node,
            incarnation: 1,
            state: MemberState::Alive,
            peer_address: format!("h{node}:26502"),
            gateway_address: String::new(),
            shard_count: 1,
            version: String::new(),
        };
        let map = PartitionMap::new(Distribution::new(3, 3, 3).unwrap(), BrokerId(0), 1);
        let view = Arc::new(ClusterView::new(String::new(), map));
        let (keep, _kept) = std::sync::mpsc::channel();
        let settings =
            GossipSettings { shape_id: 7, me: member(1), contacts: vec![], known: vec![], seed: 1, keep };
        let mut gossip_driver = GossipDriver::new(settings, view, HostNames::default(), 0);
        for (cluster_id, node, is_ignored) in [(7, 2, false), (8, 3, true)] {
            let updates = vec![Update::Member(member(node))];
            let message = Message { cluster_id, from: node, body: Body::Sync { answer: false }, updates };
            let mut bytes = Vec::new();
            codec::encode(&message, &mut bytes);
            gossip_driver.on_frame(&bytes, 1);
            assert_eq!(gossip_driver.gossip.member(node).is_none(), is_ignored);
            assert_eq!(
                gossip_driver.foreign_brokers.note(&message, 2).is_none(),
                is_ignored,
                "told a moment ago"
            );
        }
    }
}
