//! A simulated network of members with delay, loss, partitions and restarts.

use std::collections::BTreeMap;

use tidemill_core::random::Random;

use super::super::codec::{decode, encode};
use super::super::*;

pub const CLUSTER: u64 = 77;

pub struct Network {
    pub now_ms: u64,
    pub members: BTreeMap<u32, Gossip>,
    pub loss_percent: u64,
    /// Members on different sides cannot communicate.
    pub side: BTreeMap<u32, u32>,
    pub events: Vec<(u32, Event)>,
    random: Random,
    in_flight: BTreeMap<(u64, u64), (u32, u32, Vec<u8>)>,
    count: u64,
    incarnations: BTreeMap<u32, u64>,
}

pub fn address(node: u32) -> String {
    format!("host-{node}:26502")
}

pub fn member(node: u32, incarnation: u64) -> Member {
    Member {
        node,
        incarnation,
        state: MemberState::Alive,
        peer_address: address(node),
        gateway_address: format!("host-{node}:26500"),
        shard_count: 2,
        version: "0.1.0".to_owned(),
    }
}

impl Network {
    pub fn new(count: u32, seed: u64) -> Self {
        let mut network = Self {
            now_ms: 1000,
            members: BTreeMap::new(),
            loss_percent: 0,
            side: BTreeMap::new(),
            events: Vec::new(),
            random: Random::new(seed),
            in_flight: BTreeMap::new(),
            count: 0,
            incarnations: BTreeMap::new(),
        };
        (0..count).for_each(|node| network.start(node, seed));
        network
    }

    /// Starts a member with a higher incarnation and a contact point.
    pub fn start(&mut self, node: u32, seed: u64) {
        let incarnation = self.incarnations.entry(node).or_insert(9);
        *incarnation += 1;
        let settings = Settings::new(CLUSTER, member(node, *incarnation), vec![address(0), address(1)], seed);
        self.members.insert(node, Gossip::new(settings, Vec::new(), self.now_ms));
    }

    pub fn stop(&mut self, node: u32) {
        self.members.remove(&node);
    }

    pub fn run(&mut self, for_ms: u64) {
        let end_ms = self.now_ms + for_ms;
        while self.now_ms < end_ms {
            self.now_ms += 10;
            while let Some(entry) = self.in_flight.first_entry().filter(|entry| entry.key().0 <= self.now_ms)
            {
                let (from, to, bytes) = entry.remove();
                let cut = self.side.get(&from) != self.side.get(&to);
                if let Some(member) = self.members.get_mut(&to).filter(|_| !cut) {
                    member.receive(self.now_ms, decode(&bytes).unwrap());
                }
            }
            let nodes: Vec<u32> = self.members.keys().copied().collect();
            for node in nodes {
                let member = self.members.get_mut(&node).unwrap();
                member.tick(self.now_ms);
                let output = member.take_output();
                self.events.extend(output.events.into_iter().map(|event| (node, event)));
                for (to, message) in output.messages {
                    self.send(node, &to, &message);
                }
            }
        }
    }

    fn send(&mut self, from: u32, to: &Destination, message: &Message) {
        let to = match to {
            Destination::Node(node) => *node,
            Destination::Address(text) => text[5..text.len() - 6].parse().unwrap(),
        };
        if self.random.below(100) < self.loss_percent {
            return;
        }
        let mut bytes = Vec::new();
        encode(message, &mut bytes);
        assert!(bytes.len() <= SYNC_BYTES_MAX);
        self.count += 1;
        let arrival_ms = self.now_ms + 1 + self.random.below(60);
        self.in_flight.insert((arrival_ms, self.count), (from, to, bytes));
    }

    /// The states of all members as one member sees them.
    pub fn seen_by(&self, node: u32) -> BTreeMap<u32, MemberState> {
        self.members[&node].members().map(|(member, _)| (member.node, member.state)).collect()
    }

    /// Whether all running members consider each other alive, and the others as given.
    pub fn agree(&self, gone: &[(u32, MemberState)]) -> bool {
        let mut expected: BTreeMap<_, _> =
            self.members.keys().map(|node| (*node, MemberState::Alive)).collect();
        expected.extend(gone.iter().copied());
        self.members.keys().all(|node| self.seen_by(*node) == expected)
    }

    /// Runs until all members agree. Returns the time that it took.
    pub fn until_agreed(&mut self, gone: &[(u32, MemberState)], within_ms: u64) -> u64 {
        let start_ms = self.now_ms;
        while !self.agree(gone) {
            let seen: Vec<_> = self.members.keys().map(|node| self.seen_by(*node)).collect();
            assert!(self.now_ms - start_ms < within_ms, "no agreement in {within_ms} ms: {seen:?}");
            self.run(100);
        }
        self.now_ms - start_ms
    }
}
