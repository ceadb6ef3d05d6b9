//! A simulated network: streams between nodes, with all choices made by one seed.
//!
//! # Fault model
//!
//! A node is an IP address. A *link* is one direction between two nodes. A stream keeps the order of its bytes, as TCP
//! does, but different streams are delayed independently.
//! - Delay: each segment draws one from [`NetworkRates`].
//! - Cut ([`SimNetwork::cut`]): a link transmits nothing, in one direction or both. Sent segments and connection
//!   attempts wait, and continue some time after [`SimNetwork::heal`], as TCP's retransmissions do.
//! - Clog: a link is delayed for a random time.
//! - Reset: a connection ends on both sides with `ECONNRESET`, by rate or by [`SimNetwork::reset`].
//! - Corruption: one bit of a segment is flipped, by rate, unnoticed by TCP's checksum.
//! - Crash ([`SimNetwork::crash`]): all connections of a node end, with a reset or silently.
//! - Receives return parts of any length. A send waits for room in the stream ([`WINDOW_BYTES`]).

mod connection;
mod faults;
mod operations;
mod socket;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use super::time::SimTime;
use crate::random::Random;
use connection::Connection;
use operations::NetworkOperation;
use socket::Role;
pub(crate) use socket::SimSocket;

/// Maximum number of bytes in transit in one direction of a stream.
pub const WINDOW_BYTES: usize = 256 * 1024;
/// Maximum number of connections that wait for a listener's accept.
pub const BACKLOG_COUNT_MAX: usize = 128;

/// Delays, and rates of random faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NetworkRates {
    /// Shortest one-way delay, nanoseconds.
    pub delay_ns_min: u64,
    /// Longest one-way delay, nanoseconds.
    pub delay_ns_max: u64,
    /// Connections reset, per million segments.
    pub reset: u32,
    /// Segments with a changed bit, per million.
    pub corrupt: u32,
    /// Links clogged, per million segments.
    pub clog: u32,
    /// Longest clog, nanoseconds.
    pub clog_ns_max: u64,
}

impl Default for NetworkRates {
    /// A local network without faults.
    fn default() -> Self {
        Self {
            delay_ns_min: 50_000,
            delay_ns_max: 500_000,
            reset: 0,
            corrupt: 0,
            clog: 0,
            clog_ns_max: 200_000_000,
        }
    }
}

/// Counts for the summary of a simulation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NetworkCounts {
    /// Established connections.
    pub connections: u64,
    /// Segments sent.
    pub segments: u64,
    /// Connections reset at random or explicitly.
    pub resets: u64,
    /// Corrupted segments.
    pub corruptions: u64,
    /// Links clogged at random.
    pub clogs: u64,
    /// Links cut.
    pub cuts: u64,
}

pub(super) struct Listener {
    /// Connections that wait to be accepted.
    backlog: VecDeque<u64>,
}

/// Transforms the bytes sent in one direction of a connection. The first argument identifies the direction.
pub type Relay = Box<dyn FnMut(u64, &[u8]) -> Vec<u8> + Send>;

#[derive(Default)]
pub(super) struct NetworkState {
    relay: Option<Relay>,
    random: Random,
    time: SimTime,
    rates: NetworkRates,
    counts: NetworkCounts,
    connections: BTreeMap<u64, Connection>,
    listeners: BTreeMap<SocketAddr, Listener>,
    /// Key: the number of the `SimIo`, then that of the operation.
    operations: BTreeMap<(u64, u64), NetworkOperation>,
    next_id: u64,
    next_port: u16,
    cuts: BTreeSet<(IpAddr, IpAddr)>,
    clogged_until_ns: BTreeMap<(IpAddr, IpAddr), u64>,
    /// Since the last call of [`SimNetwork::due_times`], operations of all `SimIo`s may have changed ...
    is_changed: bool,
    /// ... or only those of these `SimIo`s.
    changed: BTreeSet<u64>,
    /// Cached results of [`NetworkState::next_ready`] for unchanged `SimIo`s.
    ready: BTreeMap<u64, Option<(u64, u64)>>,
}

/// A simulated network. Clones share it.
#[derive(Clone)]
pub struct SimNetwork(Arc<Mutex<NetworkState>>);

impl std::fmt::Debug for SimNetwork {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "SimNetwork")
    }
}

impl SimNetwork {
    /// A network whose random choices follow from `seed`. Its disks must use the same `time`.
    pub fn new(seed: u64, time: SimTime) -> Self {
        Self(Arc::new(Mutex::new(NetworkState {
            random: Random::new(seed),
            time,
            next_id: 1,
            next_port: 32_768,
            is_changed: true,
            ..NetworkState::default()
        })))
    }

    /// For changes that may affect any operation.
    fn lock_and_invalidate(&self) -> MutexGuard<'_, NetworkState> {
        let mut state = self.lock();
        state.is_changed = true;
        state
    }

    /// For reads, and for changes that set `changed` themselves.
    fn lock(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().expect("no holder panics")
    }

    /// Sets delays and fault rates.
    pub fn set_rates(&self, rates: NetworkRates) {
        assert!(rates.delay_ns_min <= rates.delay_ns_max, "delays from {rates:?}");
        self.lock_and_invalidate().rates = rates;
    }

    /// Installs or removes a transformation of all bytes sent from now on.
    pub fn set_relay(&self, relay: Option<Relay>) {
        self.lock().relay = relay;
    }

    /// The counts so far.
    pub fn counts(&self) -> NetworkCounts {
        self.lock().counts
    }

    /// When the next operation of any node can complete; `None` when all of them wait for another event.
    pub fn next_due_ns(&self) -> Option<u64> {
        let state = self.lock();
        state.operations.values().filter_map(|operation| state.ready_at(operation)).min()
    }

    /// Writes the next completion time of each [`super::SimIo`] into `into`. The key is
    /// [`super::DueTime::network_number`]. The map is updated incrementally, so use one map per network.
    pub fn due_times(&self, into: &mut BTreeMap<u64, u64>) {
        let mut state = self.lock();
        let mut changed = std::mem::take(&mut state.changed);
        if std::mem::take(&mut state.is_changed) {
            into.clear();
            state.ready.clear();
            changed = state.operations.keys().map(|(io, _)| *io).collect();
        }
        for io in changed {
            state.ready.remove(&io);
            match state.next_ready(io) {
                Some((due_ns, _)) => into.insert(io, due_ns),
                None => into.remove(&io),
            };
        }
    }
}

impl NetworkState {
    fn id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    /// The next operation of a `SimIo` that can complete: its time and number.
    fn next_ready(&mut self, io: u64) -> Option<(u64, u64)> {
        if self.is_changed || self.changed.contains(&io) {
            return self.search_ready(io);
        }
        if let Some(known) = self.ready.get(&io) {
            return *known;
        }
        let found = self.search_ready(io);
        self.ready.insert(io, found);
        found
    }

    fn search_ready(&self, io: u64) -> Option<(u64, u64)> {
        let own = self.operations.range((io, 0)..=(io, u64::MAX));
        own.filter_map(|((_, id), operation)| Some((self.ready_at(operation)?, *id))).min()
    }

    /// Marks both ends of a connection as changed.
    fn mark_changed(&mut self, role: Role) {
        let Role::End(id, _) = role else { return };
        if let Some(connection) = self.connections.get(&id) {
            self.changed.extend(connection.users);
        }
    }

    fn delay_ns(&mut self) -> u64 {
        let NetworkRates { delay_ns_min, delay_ns_max, .. } = self.rates;
        delay_ns_min + self.random.below(delay_ns_max - delay_ns_min + 1)
    }

    /// When a segment that arrives at `arrives_ns` passes the link; `None` while the link is cut.
    fn passes_at(&self, from: IpAddr, to: IpAddr, arrives_ns: u64) -> Option<u64> {
        if self.cuts.contains(&(from, to)) {
            return None;
        }
        let clogged_until_ns = self.clogged_until_ns.get(&(from, to)).copied().unwrap_or(0);
        Some(arrives_ns.max(clogged_until_ns))
    }
}
