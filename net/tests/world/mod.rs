//! A simulated cluster of hubs and listeners with one seed, on one thread.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::Receiver;

use tidemill_core::io::Io;
use tidemill_core::io::sim::{SimDisk, SimIo, SimNetwork, SimTime};
use tidemill_core::random::Random;
use tidemill_net::{Adoption, Handoff, HubCounters, HubSettings, ListenerSettings, PeerHub, PeerListener};

const CLUSTER: u64 = 77;
const HUB: u8 = 1;
const LISTENER_TENANT: u8 = 2;
const PARTITION_COUNT: u32 = 5;

struct Shard {
    io: SimIo,
    hub: PeerHub,
    adoptions: Receiver<Adoption>,
}

struct Node {
    peer_listener: PeerListener,
    shards: Vec<Shard>,
}

/// (from node, to node, sending shard, partition)
type Stream = (u32, u32, u16, u32);

pub struct World {
    seed: u64,
    time: SimTime,
    pub network: SimNetwork,
    /// Brokers do not know the partitions above this one, and use their first shard for them.
    pub last_partition: Arc<AtomicU32>,
    nodes: Vec<Option<Node>>,
    incarnations: u64,
    next_number: u64,
    /// The first frame number since the last restart of a node.
    restarted_at: u64,
    /// Received frame numbers of each stream, in order.
    received: BTreeMap<Stream, Vec<u64>>,
    digest: DefaultHasher,
}

fn shard_of(partition: u32, shard_count: u16, last_partition: &AtomicU32) -> u16 {
    if partition > last_partition.load(Ordering::Relaxed) {
        return 0;
    }
    (partition.saturating_sub(1) % u32::from(shard_count)) as u16
}

impl World {
    pub fn new(seed: u64, shard_counts: &[u16]) -> Self {
        let time = SimTime::new();
        let network = SimNetwork::new(seed, time.clone());
        let mut world = Self {
            seed,
            time,
            network,
            last_partition: Arc::new(AtomicU32::new(u32::MAX)),
            nodes: shard_counts.iter().map(|_| None).collect(),
            incarnations: 0,
            next_number: 1,
            restarted_at: 1,
            received: BTreeMap::new(),
            digest: DefaultHasher::new(),
        };
        shard_counts.iter().enumerate().for_each(|(node, count)| world.restart(node, *count));
        world
    }

    pub fn now_ns(&self) -> u64 {
        self.time.now_ns()
    }

    pub fn address(&self, node: usize) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::new(10, 0, 0, node as u8 + 1), 26_502))
    }

    pub fn restart(&mut self, at: usize, shard_count: u16) {
        assert!(self.nodes[at].is_none(), "it is up");
        self.incarnations += 1;
        self.restarted_at = self.next_number;
        let (node, address) = (at as u32 + 1, self.address(at));
        let seed = self.seed << 16 | self.incarnations;
        let (mut handoffs, mut shards) = (Vec::new(), Vec::new());
        for shard in 0..shard_count {
            let (handoff, adoptions) = Handoff::new(|| {});
            handoffs.push(handoff);
            let disk = SimDisk::with_time(seed, self.time.clone());
            let io = disk.io_on(&self.network, address.ip(), 256);
            let mut hub = PeerHub::new(HubSettings::new(node, shard, shard_count, CLUSTER, HUB, seed));
            for other in (0..self.nodes.len()).filter(|other| *other != at) {
                assert!(hub.set_peer(other as u32 + 1, &[self.address(other)]));
            }
            shards.push(Shard { io, hub, adoptions });
        }
        let listener = shards[0].io.listen(address).expect("the address is ours");
        let settings = ListenerSettings::new(node, CLUSTER, LISTENER_TENANT);
        let last = Arc::clone(&self.last_partition);
        let peer_listener = PeerListener::new(
            settings,
            listener,
            Box::new(move |id| shard_of(id, shard_count, &last)),
            handoffs,
        );
        self.nodes[at] = Some(Node { peer_listener, shards });
    }

    pub fn crash(&mut self, at: usize, is_silent: bool) {
        self.network.crash(self.address(at).ip(), is_silent);
        self.nodes[at] = None;
    }

    /// Sends some frames between random nodes.
    pub fn send_some(&mut self, random: &mut Random) {
        let count = self.nodes.len() as u64;
        for from in 0..self.nodes.len() {
            for shard in 0..self.nodes[from].as_ref().map_or(0, |node| node.shards.len()) {
                let to = random.below(count) as usize;
                if to != from {
                    let partition = 1 + random.below(u64::from(PARTITION_COUNT)) as u32;
                    let bytes = [0, 10, 1000, 70_000][random.below(4) as usize];
                    self.send(from, shard, to, partition, bytes);
                }
            }
        }
    }

    /// Returns the number of the frame if the hub has accepted it.
    pub fn send(
        &mut self,
        from: usize,
        shard: usize,
        to: usize,
        partition: u32,
        bytes: usize,
    ) -> Option<u64> {
        let number = self.next_number;
        let filler = vec![number as u8; bytes];
        let place = (shard as u16).to_le_bytes();
        let hub = &mut self.nodes[from].as_mut()?.shards[shard].hub;
        hub.send(to as u32 + 1, partition, 1, &[&number.to_le_bytes(), &place, &filler]).ok()?;
        self.next_number += 1;
        Some(number)
    }

    /// Number of the last frame for partition 1 from one node to the first shard of another, since the last restart of
    /// a node; 0 for none.
    pub fn received_last(&self, from: usize, to: usize) -> u64 {
        let numbers = self.received.get(&(from as u32 + 1, to as u32 + 1, 0, 1));
        numbers
            .and_then(|numbers| numbers.last().copied())
            .filter(|last| *last >= self.restarted_at)
            .unwrap_or(0)
    }

    /// Runs all nodes until the given time.
    pub fn run_until(&mut self, until_ns: u64) {
        while self.now_ns() < until_ns {
            while self.turn() {}
            let next_ns = self.deadlines().chain(self.network.next_due_ns()).min().unwrap_or(until_ns);
            self.time.advance_to(next_ns.max(self.now_ns() + 1).min(until_ns));
        }
    }

    fn deadlines(&self) -> impl Iterator<Item = u64> {
        let up = self.nodes.iter().flatten();
        up.flat_map(|node| {
            let hubs = node.shards.iter().filter_map(|shard| shard.hub.next_deadline_ns());
            hubs.chain(node.peer_listener.next_deadline_ns())
        })
    }

    /// One turn of all nodes. Returns whether anything happened.
    fn turn(&mut self) -> bool {
        let mut is_busy = false;
        let mut completions = Vec::new();
        for at in 0..self.nodes.len() {
            let Some(node) = self.nodes[at].as_mut() else { continue };
            let shard_count = node.shards.len() as u16;
            for (number, shard) in node.shards.iter_mut().enumerate() {
                let now_ns = self.time.now_ns();
                shard.hub.adopt_all(&shard.adoptions);
                shard.hub.submit(&mut shard.io, now_ns);
                if number == 0 {
                    node.peer_listener.submit(&mut shard.io, now_ns);
                }
                shard.io.poll(&mut completions).expect("no disk crashes here");
                is_busy |= !completions.is_empty();
                for completion in completions.drain(..) {
                    if node.peer_listener.owns(completion.token) {
                        node.peer_listener.on_completion(completion);
                        continue;
                    }
                    let (received, digest) = (&mut self.received, &mut self.digest);
                    shard.hub.on_completion(&mut shard.io, completion, &mut |frame| {
                        assert_eq!(
                            shard_of(frame.partition, shard_count, &self.last_partition),
                            number as u16,
                            "the owner's shard"
                        );
                        let (head, filler) = frame.body.split_at(10);
                        let frame_number = u64::from_le_bytes(head[..8].try_into().expect("eight bytes"));
                        assert!(filler.iter().all(|byte| *byte == frame_number as u8), "it has changed");
                        let place = u16::from_le_bytes([head[8], head[9]]);
                        let stream = (frame.from, at as u32 + 1, place, frame.partition);
                        (stream, frame_number, now_ns).hash(digest);
                        received.entry(stream).or_default().push(frame_number);
                    });
                }
                shard.hub.submit(&mut shard.io, now_ns);
            }
        }
        is_busy
    }

    /// Checks that each stream's frames arrived in order and without duplicates.
    pub fn check_order(&self) {
        for (stream, numbers) in &self.received {
            let is_rising = numbers.windows(2).all(|pair| pair[0] < pair[1]);
            assert!(is_rising, "{stream:?} received {numbers:?}");
        }
    }

    /// Checks that eventually every shard reaches every partition of every other node.
    pub fn check_all_reach_all(&mut self) {
        let mut wanted = Vec::new();
        let up: Vec<usize> = (0..self.nodes.len()).filter(|at| self.nodes[*at].is_some()).collect();
        for from in &up {
            for to in up.iter().filter(|to| *to != from) {
                for shard in 0..self.nodes[*from].as_ref().expect("it is up").shards.len() {
                    (1..=PARTITION_COUNT).for_each(|partition| wanted.push((*from, *to, shard, partition)));
                }
            }
        }
        let first = self.next_number;
        for _ in 0..600 {
            wanted.retain(|(from, to, shard, partition)| {
                let stream = (*from as u32 + 1, *to as u32 + 1, *shard as u16, *partition);
                self.received.get(&stream).and_then(|numbers| numbers.last()).is_none_or(|last| *last < first)
            });
            if wanted.is_empty() {
                return;
            }
            for (from, to, shard, partition) in &wanted {
                self.send(*from, *shard, *to, *partition, 3);
            }
            self.run_until(self.now_ns() + 100_000_000);
        }
        panic!("a minute later these are not reached: {wanted:?}");
    }

    pub fn cut(&mut self, random: &mut Random, is_one_way: bool) {
        let (one, other) = self.two(random);
        if is_one_way { self.network.cut_one_way(one, other) } else { self.network.cut(one, other) }
    }

    pub fn reset(&mut self, random: &mut Random) {
        let (one, other) = self.two(random);
        self.network.reset(one, other);
    }

    fn two(&self, random: &mut Random) -> (std::net::IpAddr, std::net::IpAddr) {
        let count = self.nodes.len() as u64;
        let one = random.below(count);
        let other = (one + 1 + random.below(count - 1)) % count;
        (self.address(one as usize).ip(), self.address(other as usize).ip())
    }

    pub fn is_connected(&self, from: usize, to: usize) -> bool {
        let Some(node) = &self.nodes[from] else { return false };
        node.shards.iter().any(|shard| shard.hub.is_connected(to as u32 + 1))
    }

    pub fn sum(&self, at: usize, of: impl Fn(HubCounters) -> u64) -> u64 {
        self.nodes[at].iter().flat_map(|node| &node.shards).map(|shard| of(shard.hub.counters())).sum()
    }

    pub fn digest(&self) -> u64 {
        self.digest.finish()
    }
}
