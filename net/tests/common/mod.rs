//! Brokers with hubs and listeners, driven by the test's thread.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::mpsc::Receiver;
use std::time::Duration;

use tidemill_core::io::{BackendChoice, Completion, Io, open_io, probe};
use tidemill_core::time::Clock;
use tidemill_net::{Adoption, Handoff, HubSettings, ListenerSettings, ListenerThread, PeerHub, PeerTls};

pub const CLUSTER: u64 = 0x7469_6465;
pub const TENANT: u8 = 200;

/// A received frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Received {
    pub from: u32,
    pub partition: u32,
    pub kind: u16,
    pub body: Vec<u8>,
}

pub struct Shard {
    pub io: Box<dyn Io>,
    pub hub: PeerHub,
    pub adoptions: Receiver<Adoption>,
    pub inbox: Vec<Received>,
    completions: Vec<Completion>,
}

impl Shard {
    /// One turn of a shard's loop.
    pub fn turn(&mut self, now_ns: u64) {
        self.hub.adopt_all(&self.adoptions);
        self.hub.submit(&mut *self.io, now_ns);
        self.io.poll(&mut self.completions).expect("the backend works");
        let inbox = &mut self.inbox;
        for completion in self.completions.drain(..) {
            self.hub.on_completion(&mut *self.io, completion, &mut |frame| {
                let body = frame.body.to_vec();
                inbox.push(Received { from: frame.from, partition: frame.partition, kind: frame.kind, body });
            });
        }
        self.hub.submit(&mut *self.io, now_ns);
    }
}

pub struct Broker {
    pub node: u32,
    pub shards: Vec<Shard>,
    pub peer_listener: ListenerThread,
}

pub fn shard_of(partition: u32, shard_count: u16) -> u16 {
    (partition.saturating_sub(1) % u32::from(shard_count)) as u16
}

/// A generous timeout, so that a slow machine does not fail a test.
pub const PATIENCE_NS: u64 = 60_000_000_000;

/// Settings with short back-offs. No test depends on their duration.
pub fn settings(node: u32, shard: u16, shard_count: u16) -> HubSettings {
    HubSettings {
        silence_ns_max: PATIENCE_NS,
        connect_ns_max: PATIENCE_NS,
        send_ns_max: PATIENCE_NS,
        back_off_ns_max: 100_000_000,
        ..HubSettings::new(node, shard, shard_count, CLUSTER, TENANT, 1)
    }
}

impl Broker {
    pub fn start(choice: BackendChoice, node: u32, shard_count: u16) -> Self {
        Self::start_at(choice, node, shard_count, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), |settings| {
            settings
        })
    }

    pub fn start_at(
        choice: BackendChoice,
        node: u32,
        shard_count: u16,
        address: SocketAddr,
        adjust: impl Fn(HubSettings) -> HubSettings,
    ) -> Self {
        Self::start_with(choice, node, shard_count, address, adjust, None)
    }

    pub fn start_with(
        choice: BackendChoice,
        node: u32,
        shard_count: u16,
        address: SocketAddr,
        adjust: impl Fn(HubSettings) -> HubSettings,
        tls: Option<PeerTls>,
    ) -> Self {
        let (mut handoffs, mut shards) = (Vec::new(), Vec::new());
        for shard in 0..shard_count {
            let (io, _) = open_io(choice, 64).expect("a backend");
            let waker = io.waker();
            let (handoff, adoptions) = Handoff::new(move || waker.wake());
            handoffs.push(handoff);
            let hub = PeerHub::new(adjust(settings(node, shard, shard_count))).with_tls(tls.clone());
            shards.push(Shard { io, hub, adoptions, inbox: Vec::new(), completions: Vec::new() });
        }
        let peer_listener = ListenerSettings {
            hello_ns_max: PATIENCE_NS,
            discovery: shards[0].hub.settings().discovery.clone(),
            ..ListenerSettings::new(node, shards[0].hub.settings().cluster_id, TENANT + 1)
        };
        let shard_of = Box::new(move |partition| shard_of(partition, shard_count));
        let peer_listener = ListenerThread::start(address, peer_listener, tls, shard_of, handoffs, None)
            .expect("a free port");
        Self { node, shards, peer_listener }
    }

    pub fn knows(&mut self, others: &[(u32, SocketAddr)]) {
        for (node, address) in others.iter().filter(|other| other.0 != self.node) {
            self.shards.iter_mut().for_each(|shard| assert!(shard.hub.set_peer(*node, &[*address])));
        }
    }

    pub fn inboxes(&self) -> impl Iterator<Item = &Received> {
        self.shards.iter().flat_map(|shard| &shard.inbox)
    }
}

pub fn introduce(brokers: &mut [Broker]) {
    let addresses: Vec<_> =
        brokers.iter().map(|broker| (broker.node, broker.peer_listener.address())).collect();
    brokers.iter_mut().for_each(|broker| broker.knows(&addresses));
}

/// Gives all shards turns until `done`, with a generous bound.
pub fn drive(brokers: &mut [Broker], clock: &Clock, what: &str, mut done: impl FnMut(&mut [Broker]) -> bool) {
    let until_ns = clock.monotonic_ns() + PATIENCE_NS;
    loop {
        for broker in brokers.iter_mut() {
            broker.shards.iter_mut().for_each(|shard| shard.turn(clock.monotonic_ns()));
        }
        if done(brokers) {
            return;
        }
        if clock.monotonic_ns() > until_ns {
            let state: Vec<_> = brokers
                .iter()
                .flat_map(|broker| broker.shards.iter().map(move |shard| (broker.node, shard.hub.counters())))
                .collect();
            panic!("never came to this: {what}: {state:#?}");
        }
        std::thread::sleep(Duration::from_micros(100));
    }
}

/// Runs a check on each real backend.
pub fn on_each(check: impl Fn(BackendChoice)) {
    check(BackendChoice::Portable);
    match probe().uring {
        Ok(_) => check(BackendChoice::Uring),
        Err(reason) => tidemill_testkit::skip(format_args!("io_uring is not available: {reason}")),
    }
}
