//! The state machine of one member.

use std::collections::BTreeMap;

use tidemill_core::random::Random;

use super::dissemination::Dissemination;
use super::member::{Member, MemberState, Status};
use super::message::{Body, Destination, Message, Update};
use super::probe::Probe;
use super::{CONTACT_COUNT_MAX, PIGGYBACK_BYTES_MAX, SYNC_BYTES_MAX, TEXT_BYTES_MAX, codec};

/// Maximum number of members that receive a new status directly.
const STATUS_RECIPIENT_COUNT_MAX: usize = 16;

// Times are milliseconds of the driver's monotonic clock.

/// Time between two pings, and the total time for an answer, including indirect pings.
/// SWIM's period of one second is halved, because clusters are small and local.
pub(super) const PROBE_INTERVAL_MS: u64 = 500;
/// Time for a direct answer. Then other members are asked to ping.
pub(super) const PROBE_TIMEOUT_MS: u64 = 200;
/// Number of members that are asked to ping.
pub(super) const INDIRECT_COUNT: usize = 3;
/// Time for a suspect to refute, in probe intervals times log2 of the number of members.
pub(super) const SUSPICION_INTERVALS: u64 = 4;
/// Time between two full exchanges.
const SYNC_INTERVAL_MS: u64 = 5_000;
/// Time between attempts to reach the contact points while no other member is known.
const JOIN_INTERVAL_MS: u64 = 250;

const _: () = {
    assert!(
        PROBE_TIMEOUT_MS * 2 <= PROBE_INTERVAL_MS,
        "an indirect ping has at least as much time as a direct one"
    );
    assert!(SYNC_INTERVAL_MS > 0 && JOIN_INTERVAL_MS > 0, "the intervals are positive");
};

/// Settings of a member.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Id of the cluster. Messages of other clusters are dropped.
    pub cluster_id: u64,
    /// The member itself. Its incarnation must be higher than in all previous runs.
    pub me: Member,
    /// Addresses of contact points, used while no other member is known. They may include the member's own address.
    pub contacts: Vec<String>,
    /// Seed of all random choices.
    pub seed: u64,
}

impl Settings {
    /// Creates the settings of a member.
    pub fn new(cluster_id: u64, me: Member, contacts: Vec<String>, seed: u64) -> Self {
        Self { cluster_id, me, contacts, seed }
    }

    fn assert_sound(&self) {
        assert!(self.contacts.len() <= CONTACT_COUNT_MAX, "contact points are bounded");
        let texts = [&self.me.peer_address, &self.me.gateway_address, &self.me.version];
        let all = texts.into_iter().chain(&self.contacts);
        assert!(all.into_iter().all(|text| text.len() <= TEXT_BYTES_MAX), "addresses are bounded");
        assert_eq!(self.me.state, MemberState::Alive, "a member starts alive");
    }
}

/// An event for the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A member is new, or its state or address has changed.
    Member(u32),
    /// A member has a new status.
    Status(u32),
    /// Another running broker has the same node id.
    DuplicateNode {
        /// Address of the other broker.
        peer_address: String,
    },
}

/// The effects of inputs.
#[derive(Debug, Default)]
pub struct Output {
    /// Messages to send. The protocol tolerates their loss.
    pub messages: Vec<(Destination, Message)>,
    /// Events to handle.
    pub events: Vec<Event>,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) member: Member,
    /// When the member became a suspect, by the local clock.
    pub(super) suspect_since_ms: u64,
    /// The member's status and the epoch in which it was sent.
    pub(super) status: Option<(u64, Status)>,
}

/// The state machine of one member, with its knowledge of the others.
#[derive(Debug)]
pub struct Gossip {
    pub(super) settings: Settings,
    /// All known members including this one.
    pub(super) members: BTreeMap<u32, Entry>,
    pub(super) updates: Dissemination,
    pub(super) random: Random,
    pub(super) now_ms: u64,
    /// Members that are still to be pinged in the current round.
    pub(super) round: Vec<u32>,
    pub(super) probe: Option<Probe>,
    pub(super) next_probe_ms: u64,
    pub(super) sequence: u32,
    next_sync_ms: u64,
    next_join_ms: u64,
    pub(super) output: Output,
}

impl Gossip {
    /// Creates a member that starts at `now_ms`. `known` contains members from an earlier run; their states are
    /// outdated and ignored.
    pub fn new(settings: Settings, known: Vec<Member>, now_ms: u64) -> Self {
        settings.assert_sound();
        let mut random = Random::new(settings.seed ^ (u64::from(settings.me.node) << 32));
        let me = settings.me.clone();
        let own = Entry {
            status: Some((me.incarnation, Status::default())),
            member: me.clone(),
            suspect_since_ms: 0,
        };
        let next_probe_ms = now_ms + random.below(PROBE_INTERVAL_MS);
        let mut gossip = Self {
            next_sync_ms: now_ms + SYNC_INTERVAL_MS,
            next_join_ms: now_ms,
            members: BTreeMap::from([(me.node, own)]),
            settings,
            updates: Dissemination::default(),
            random,
            now_ms,
            round: Vec::new(),
            probe: None,
            next_probe_ms,
            sequence: 0,
            output: Output::default(),
        };
        gossip.updates.add(Update::Member(me));
        for member in known {
            // Known members start as suspects: they are pinged soon, and any newer information replaces this.
            gossip.merge(Update::Member(Member { state: MemberState::Suspect, ..member }));
        }
        gossip.output.events.clear();
        gossip
    }

    /// Node id of this member.
    pub fn node(&self) -> u32 {
        self.settings.me.node
    }

    /// All known members including this one, by node id.
    pub fn members(&self) -> impl Iterator<Item = (&Member, Option<&Status>)> {
        self.members.values().map(|entry| (&entry.member, entry.status.as_ref().map(|(_, status)| status)))
    }

    /// The member with this node id.
    pub fn member(&self, node: u32) -> Option<&Member> {
        self.members.get(&node).map(|entry| &entry.member)
    }

    /// Publishes a new status of this broker. Some members receive it directly.
    pub fn set_status(&mut self, status: Status) {
        let node = self.node();
        let own = self.members.get_mut(&node).expect("a member knows itself");
        let (epoch, before) = own.status.take().expect("a member has words of its own");
        let status = Status { version: before.version + 1, ..status };
        own.status = Some((epoch, status.clone()));
        let update = Update::Status { node, epoch, status };
        self.updates.add(update.clone());
        // A change of leadership is urgent. In a small cluster all members receive it directly, in a large one some
        // forward it.
        let mut others = self.others(|member| member.state.is_reachable());
        shuffle(&mut self.random, &mut others);
        for to in others.into_iter().take(STATUS_RECIPIENT_COUNT_MAX) {
            let own = Update::Member(self.members[&node].member.clone());
            self.send_with(Destination::Node(to), Body::Sync { answer: false }, vec![own, update.clone()]);
        }
    }

    /// Publishes another version of this broker.
    pub fn set_version(&mut self, version: String) {
        let node = self.node();
        let own = &mut self.members.get_mut(&node).expect("a member knows itself").member;
        own.version = version;
        own.incarnation = own.incarnation.saturating_add(1);
        let update = Update::Member(own.clone());
        self.updates.add(update);
    }

    /// Leaves the cluster and notifies all members. The member then ignores all messages.
    pub fn leave(&mut self) {
        let node = self.node();
        let own = &mut self.members.get_mut(&node).expect("a member knows itself").member;
        own.state = MemberState::Left;
        let update = Update::Member(own.clone());
        for to in self.others(|member| member.state.is_reachable()) {
            self.send_with(Destination::Node(to), Body::Sync { answer: false }, vec![update.clone()]);
        }
    }

    pub(super) fn has_left(&self) -> bool {
        self.members[&self.node()].member.state == MemberState::Left
    }

    /// Executes everything that is due.
    pub fn tick(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
        if self.has_left() {
            return;
        }
        self.drive_probe();
        self.expire_suspects();
        if self.now_ms >= self.next_join_ms && self.is_alone() {
            self.next_join_ms = self.now_ms + JOIN_INTERVAL_MS;
            for contact in self.settings.contacts.clone() {
                self.sync(Destination::Address(contact), true);
            }
        }
        if self.now_ms >= self.next_sync_ms {
            self.next_sync_ms = self.now_ms + SYNC_INTERVAL_MS;
            if let Some(to) = self.sync_partner() {
                self.sync(to, true);
            }
        }
    }

    /// The latest time of the next call of `tick`.
    pub fn next_deadline_ms(&self) -> u64 {
        if self.has_left() {
            return u64::MAX;
        }
        let probe = self.probe.as_ref().map_or(self.next_probe_ms, Probe::deadline_ms);
        let join = if self.is_alone() { self.next_join_ms } else { u64::MAX };
        probe.min(join).min(self.next_sync_ms)
    }

    /// Handles a message.
    pub fn receive(&mut self, now_ms: u64, message: Message) {
        self.now_ms = self.now_ms.max(now_ms);
        if message.cluster_id != self.settings.cluster_id || self.has_left() {
            return;
        }
        if message.from == self.node() {
            return self.on_own_node_id(&message);
        }
        for update in message.updates {
            self.merge(update);
        }
        let from = message.from;
        if !self.members.contains_key(&from) {
            // The sender is unknown and did not introduce itself. Its next message may.
            return;
        }
        match message.body {
            Body::Ping { sequence, asked_by } => {
                let about = self.node();
                self.send(Destination::Node(from), Body::Ack { sequence, asked_by, about });
            }
            Body::Ack { sequence, asked_by, about } => self.on_ack(sequence, asked_by, about),
            Body::PingRequest { target, sequence } => {
                if self.members.contains_key(&target) {
                    self.send(Destination::Node(target), Body::Ping { sequence, asked_by: from });
                }
            }
            Body::Sync { answer: true } => self.sync(Destination::Node(from), false),
            Body::Sync { answer: false } => {}
        }
    }

    /// Takes the effects of all inputs since the last call.
    pub fn take_output(&mut self) -> Output {
        std::mem::take(&mut self.output)
    }

    /// Handles a message with this member's own node id. It is its own, received through a contact point, or that of a
    /// duplicate.
    fn on_own_node_id(&mut self, message: &Message) {
        let mine = &self.settings.me.peer_address;
        let duplicate = message.updates.iter().find_map(|update| match update {
            Update::Member(member) if member.node == message.from && member.peer_address != *mine => {
                Some(member)
            }
            _ => None,
        });
        if let Some(duplicate) = duplicate.filter(|duplicate| duplicate.state == MemberState::Alive) {
            self.output.events.push(Event::DuplicateNode { peer_address: duplicate.peer_address.clone() });
        }
    }

    fn is_alone(&self) -> bool {
        !self.members.values().any(|entry| {
            entry.member.node != self.settings.me.node && entry.member.state == MemberState::Alive
        })
    }

    pub(super) fn others(&self, wanted: impl Fn(&Member) -> bool) -> Vec<u32> {
        let me = self.node();
        let members = self.members.values().map(|entry| &entry.member);
        members.filter(|member| member.node != me && wanted(member)).map(|member| member.node).collect()
    }

    /// Chooses any member that has not left, including dead ones, so that separated networks find each other again.
    /// Sometimes it chooses a contact point, for networks that do not know each other.
    fn sync_partner(&mut self) -> Option<Destination> {
        let others = self.others(|member| member.state != MemberState::Left);
        let contacts = &self.settings.contacts;
        if !contacts.is_empty() && (others.is_empty() || self.random.below(4) == 0) {
            let contact = contacts[self.random.below(contacts.len() as u64) as usize].clone();
            return Some(Destination::Address(contact));
        }
        (!others.is_empty())
            .then(|| Destination::Node(others[self.random.below(others.len() as u64) as usize]))
    }

    /// Sends everything that is known, as far as it fits: this member first, then the others from a random one on.
    fn sync(&mut self, to: Destination, answer: bool) {
        let order: Vec<u32> = self.members.keys().copied().collect();
        let start = self.random.below(order.len() as u64) as usize;
        let (mut bytes, mut updates) = (codec::ENVELOPE_BYTES, Vec::new());
        let round = order[start..].iter().chain(&order[..start]).filter(|node| **node != self.node());
        for node in std::iter::once(&self.node()).chain(round) {
            let entry = &self.members[node];
            let member = Update::Member(entry.member.clone());
            let status = entry.status.clone().filter(|(_, status)| status.version > 0);
            let status = status.map(|(epoch, status)| Update::Status { node: *node, epoch, status });
            let size = codec::update_bytes(&member) + status.as_ref().map_or(0, codec::update_bytes);
            if bytes + size > SYNC_BYTES_MAX {
                break;
            }
            bytes += size;
            updates.push(member);
            updates.extend(status);
        }
        self.send_with(to, Body::Sync { answer }, updates);
    }

    /// Sends a message with the latest updates. It starts with the most important ones: that the receiver is suspected,
    /// and who the sender is.
    pub(super) fn send(&mut self, to: Destination, body: Body) {
        let mut updates = Vec::new();
        if let Destination::Node(node) = &to {
            let suspected = self.members.get(node).map(|entry| &entry.member);
            let suspected = suspected.filter(|member| member.state != MemberState::Alive);
            updates.extend(suspected.cloned().map(Update::Member));
        }
        updates.push(Update::Member(self.members[&self.node()].member.clone()));
        let count = self.members.len();
        self.updates.take(count, PIGGYBACK_BYTES_MAX, &mut updates);
        self.send_with(to, body, updates);
    }

    pub(super) fn send_with(&mut self, to: Destination, body: Body, updates: Vec<Update>) {
        let message = Message { cluster_id: self.settings.cluster_id, from: self.node(), body, updates };
        self.output.messages.push((to, message));
    }
}

/// Shuffles nodes (Fisher and Yates).
pub(super) fn shuffle(random: &mut Random, nodes: &mut [u32]) {
    for last in (1..nodes.len()).rev() {
        nodes.swap(last, random.below(last as u64 + 1) as usize);
    }
}
