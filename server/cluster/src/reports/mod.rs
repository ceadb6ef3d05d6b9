//! The reports that brokers send each other at the start of each connection, and then twice per second.
//!
//! Unlike gossip, a report comes directly from its sender and describes the present. It carries the [`epochs`] of the sender's
//! disk, its clock, its direct connections, and the progress of its subscriptions. A broker refuses a process whose disk is
//! outdated or whose node ID is in use, and its own report tells that process why. `docs/internals/fencing.md` has the design.

mod clocks;
pub mod epochs;
mod holders;
mod relays;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId, Term};
use tidemill_core::limits::PARTITION_COUNT_MAX;
use tidemill_core::time::Clock;
use tidemill_net::{Gatekeeper, Lease, PeerHub, Relay};
use tidemill_raft::terms_in_generation;

use crate::{BROKER_COUNT_MAX, ClusterView, Problem, joined};
use clocks::{Clocks, Comparison};
use epochs::{DiskEpochs, Epoch, EpochRecord};
pub use holders::Rival;
use holders::{Holder, Holders};
use relays::{Links, Relays};

/// The time between two reports to a peer.
pub(crate) const REPORT_INTERVAL_MS: u64 = 500;
/// A report that another one has overtaken by less than this is merely late.
const OVERTAKEN_NS_MAX: u64 = 5_000_000_000;
/// How long a starting broker waits for the reports of the peers that may remember its disk.
const REPORT_WAIT_NS: u64 = 3_000_000_000;
/// The minimum time between two log lines about refused processes.
const LOG_INTERVAL_NS: u64 = 10_000_000_000;

/// Later releases may add fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Report {
    /// Identifies the sender's process.
    process: u64,
    address: String,
    disk: DiskEpochs,
    /// The receiver's last epoch, as the sender remembers it.
    remembered: Option<Epoch>,
    /// The process that the sender accepts under the receiver's node ID.
    holder: Option<Holder>,
    /// The highest term of any partition, within its generation.
    term_count: u64,
    /// The machine's wall clock, and the monotonic one.
    wall_ms: i64,
    sent_ns: u64,
    /// A process of the receiver, and a time of its monotonic clock that has passed.
    echo: Option<(u64, u64)>,
    is_clock_wrong: bool,
    links: Links,
    /// For each partition that the sender leads: the time up to which its subscriptions have arrived.
    arrived: Vec<(u32, i64)>,
}

/// The last accepted report of a peer.
#[derive(Clone, Copy, Debug)]
struct Heard {
    process: u64,
    incarnation: u64,
    sent_ns: u64,
    received_ns: u64,
    is_clock_wrong: bool,
    is_admitted: bool,
}

/// Guards that the simulator removes, to check that it notices their absence.
#[derive(Clone, Copy, Debug, Default)]
#[allow(missing_docs, reason = "each field names its guard")]
pub struct RemovedGuards {
    pub epochs: bool,
    pub hold: bool,
    pub holders: bool,
    pub clocks: bool,
    pub relays: bool,
}

#[derive(Debug, Default)]
struct State {
    process: u64,
    record: EpochRecord,
    /// The latest generation of this broker's disk that a peer remembers.
    remembered: Option<Epoch>,
    /// Present while this disk is known to be an old copy: the highest term that a peer has reported.
    rollback: Option<u64>,
    /// Whether a peer has accepted another disk for this broker since it accepted this process.
    is_replaced: bool,
    /// The peers whose first report is awaited, and the end of that wait.
    awaited: (Vec<BrokerId>, u64),
    heard: BTreeMap<BrokerId, Heard>,
    holders: Holders,
    clocks: Clocks,
    comparison: Comparison,
    relays: Relays,
    routes: Routes,
    next_log_ns: u64,
    removed: RemovedGuards,
}

/// The results of the reports that every shard needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// The relay for each broker that needs one.
    pub relays: BTreeMap<BrokerId, Relay>,
    /// The brokers whose clocks are outliers, possibly including this one.
    pub wrong_clocks: Vec<BrokerId>,
}

/// The knowledge from reports. All threads of a broker share it.
#[derive(Debug)]
pub struct Reports {
    /// Absent in a standalone broker.
    clock: OnceLock<Clock>,
    state: Mutex<State>,
    /// See [`Reports::holds_replicas`].
    held_until_ns: AtomicU64,
    is_clock_confirmed: AtomicBool,
    /// See [`Reports::arrived_until_ms`]; indexed by partition - 1.
    arrived: Vec<AtomicI64>,
}

impl Default for Reports {
    fn default() -> Self {
        Self {
            clock: OnceLock::new(),
            state: Mutex::default(),
            held_until_ns: AtomicU64::new(0),
            is_clock_confirmed: AtomicBool::new(false),
            arrived: (0..PARTITION_COUNT_MAX).map(|_| AtomicI64::new(0)).collect(),
        }
    }
}

impl Reports {
    /// Call this before any connection is made. `process` is a random number.
    pub fn start(
        &self,
        clock: Clock,
        process: u64,
        record: EpochRecord,
        members: &[BrokerId],
        removed: RemovedGuards,
    ) {
        let peers = record.peers.keys().copied().filter(|it| !record.own.is_blank() && members.contains(it));
        let awaited = (peers.collect(), clock.monotonic_ns() + REPORT_WAIT_NS);
        let state = &mut *locked(&self.state);
        *state = State { process, record, removed, awaited, ..State::default() };
        self.update_hold(state);
        self.clock.set(clock).expect("a process starts once");
    }

    /// Whether the replicas must neither receive messages nor campaign. That is the case until the peers have had the
    /// chance to recognize an old copy of the disk, and from then until the replicas have stored that.
    #[inline]
    pub fn holds_replicas(&self, now_ns: u64) -> bool {
        now_ns < self.held_until_ns.load(Ordering::Acquire)
    }

    fn update_hold(&self, state: &State) {
        let until_ns = match &state.awaited {
            _ if state.removed.hold => 0,
            _ if state.rollback.is_some() || state.is_replaced => u64::MAX,
            (peers, _) if peers.is_empty() => 0,
            (_, until_ns) => *until_ns,
        };
        self.held_until_ns.store(until_ns, Ordering::Release);
    }

    /// Whether another disk has taken this one's place while this process was paused or cut off.
    pub fn is_replaced(&self) -> bool {
        locked(&self.state).is_replaced
    }

    /// The record with the current memory of the peers, and the token of this start.
    pub fn record(&self) -> (EpochRecord, u64) {
        let state = locked(&self.state);
        (state.record.clone(), state.process)
    }

    /// Starts a generation in a copy of the own epochs, which the caller stores and then passes to [`Reports::announce`].
    pub fn renew(&self, own: &mut DiskEpochs) {
        own.renew(locked(&self.state).remembered, self.clock.get().map_or(0, |clock| clock.wall().ms()));
    }

    /// Announces epochs that are durable.
    pub fn announce(&self, own: DiskEpochs) {
        let state = &mut *locked(&self.state);
        if own.is_renewal_of(&state.record.own) {
            state.rollback = None;
        }
        state.record.own = own;
        self.update_hold(state);
    }

    /// While this disk is known to be an old copy, the highest term that a peer has reported, within its generation.
    pub fn rollback(&self) -> Option<u64> {
        locked(&self.state).rollback
    }

    /// Another process that is running with this broker's node ID.
    pub fn rival(&self) -> Option<Rival> {
        locked(&self.state).holders.rival(self.clock.get()?.monotonic_ns())
    }

    /// The relays and the wrong clocks. A change increases [`ClusterView::peers_version`].
    pub fn routes(&self) -> Routes {
        locked(&self.state).routes.clone()
    }

    /// Whether a majority of the brokers, and at least two, agree with the time that this broker uses.
    pub fn is_clock_confirmed(&self) -> bool {
        self.is_clock_confirmed.load(Ordering::Acquire)
    }

    /// The time up to which the subscriptions of a partition have reached their partitions, epoch ms.
    pub fn arrived_until_ms(&self, partition: PartitionId) -> i64 {
        self.arrived.get(partition.index()).map_or(i64::MAX, |it| it.load(Ordering::Acquire))
    }

    /// Sets [`Reports::arrived_until_ms`].
    pub fn set_arrived_until(&self, partition: PartitionId, until_ms: i64) {
        let slot = self.arrived.get(partition.index());
        if let Some(slot) = slot.filter(|it| it.load(Ordering::Relaxed) != until_ms) {
            slot.store(until_ms, Ordering::Release);
        }
    }
}

impl ClusterView {
    /// Evaluates the reports and sends new ones through the first shard's hub.
    pub(crate) fn exchange_reports(&self, hub: &mut PeerHub) {
        let Some(clock) = self.reports().clock.get() else { return };
        let link = |node| Some((BrokerId::of_node(node)?, hub.send_failures(node) + hub.losses(node)?));
        let links =
            Links::from_iter(hub.introduced().filter_map(link).filter(|(it, _)| it.get() < BROKER_COUNT_MAX));
        let now_ns = clock.monotonic_ns();
        let mut state = locked(&self.reports().state);
        state.relays.own.clone_from(&links);
        let mut routes = state.routes.clone();
        if !state.removed.relays {
            routes.relays = state.relays.choose(self.broker_id(), now_ns);
        }
        self.compare_clocks(&mut state, clock);
        let wrong = state.heard.iter().filter(|(broker, it)| it.is_clock_wrong && links.contains_key(broker));
        let own = state.comparison.is_outlier.then_some(self.broker_id());
        routes.wrong_clocks = wrong.map(|(broker, _)| *broker).chain(own).collect();
        let clock_problem = describe_clocks(&state.comparison, &routes.wrong_clocks);
        if state.routes != routes {
            state.routes.clone_from(&routes);
            self.note_peers_changed();
        }
        drop(state);
        let detours = Vec::from_iter(routes.relays.keys().copied());
        let links_problem = format!(
            "this broker cannot connect to these brokers, and reaches them only through others: {}; check the network and \
             their --advertised-peer-addr",
            joined(&detours)
        );
        self.problems().set(Problem::Links, (!detours.is_empty()).then_some(links_problem));
        self.problems().set(Problem::Clock, clock_problem);
        for broker in links.keys().chain(&detours) {
            // The next one replaces a report that is lost.
            let _ = hub.introduce(broker.node());
        }
    }

    fn compare_clocks(&self, state: &mut State, clock: &Clock) {
        if state.removed.clocks {
            return;
        }
        let members = self.map().placement().brokers().to_vec();
        // If the thread is suspended between the two reads, the wall clock would seem to have stepped.
        let (before_ns, wall_ms, now_ns) =
            (clock.monotonic_ns(), clock.machine_wall().ms(), clock.monotonic_ns());
        if now_ns - before_ns > 100_000_000 {
            return;
        }
        let comparison =
            state.clocks.compare(wall_ms.saturating_sub((now_ns / 1_000_000) as i64), &members, now_ns);
        clock.set_trusted_range(comparison.range);
        let is_confirmed =
            comparison.agreeing_count > 0 && 2 * (comparison.agreeing_count + 1) > members.len();
        self.reports().is_clock_confirmed.store(is_confirmed, Ordering::Release);
        state.comparison = comparison;
    }

    /// Why a process must not connect, if there is a reason on either side.
    fn refusal(&self, state: &mut State, broker: BrokerId, report: &Report, now_ns: u64) -> Option<String> {
        if !state.removed.holders {
            let is_superseded = report.remembered.is_some_and(|it| state.record.own.is_superseded_by(it));
            if is_superseded && state.heard.contains_key(&broker) {
                state.is_replaced = true;
                return Some("it has accepted another disk for this broker".to_owned());
            }
            if let Some(holder) = report.holder.clone().filter(|it| it.process != state.process) {
                let reason = format!(
                    "it is still connected to another process with this node ID, at {}",
                    holder.address
                );
                state.holders.note_refusal(broker, holder, now_ns);
                return Some(reason);
            }
            if let Some(holder) = state.holders.connected(broker).filter(|it| it.process != report.process) {
                return Some(format!("another process with its node ID is connected, at {}", holder.address));
            }
        }
        if state.removed.epochs || self.member_of().is_none() {
            return None;
        }
        if let Some(remembered) = report.remembered {
            state.remembered = Some(remembered.later(state.remembered));
            if !state.record.own.includes(remembered) {
                state.rollback = state.rollback.max(Some(report.term_count));
                return Some("it remembers a later state of this broker's disk".to_owned());
            }
        }
        let is_outdated = state.record.peers.get(&broker).is_some_and(|it| !report.disk.includes(*it));
        is_outdated.then(|| "its disk is an old copy".to_owned())
    }
}

/// The message has no distances, because it must not change while its cause lasts.
fn describe_clocks(comparison: &Comparison, wrong: &[BrokerId]) -> Option<String> {
    let unexplained =
        Vec::from_iter(comparison.differing.iter().map(|it| it.0).filter(|it| !wrong.contains(it)));
    if !wrong.is_empty() {
        Some(format!(
            "the clocks of these brokers differ from the majority by more than a second: {}; they use the time of the others \
             and avoid leadership until their clocks are corrected",
            joined(wrong)
        ))
    } else if !unexplained.is_empty() {
        Some(format!(
            "the clocks of these brokers differ from this broker's by more than a second: {}; check the time synchronization",
            joined(&unexplained)
        ))
    } else {
        None
    }
}

impl Gatekeeper for ClusterView {
    fn introduce(&self, node: u32) -> Vec<u8> {
        let (reports, broker) = (self.reports(), BrokerId::of_node(node));
        let clock = reports.clock.get().expect("reports are started before any connection");
        let term = |partition| {
            self.leaders().leader(partition).map(|(_, term)| terms_in_generation(Term::new(term)))
        };
        let (led, now_ms) =
            (self.map().partitions().filter(|it| self.own_term(*it).is_some()), clock.wall().ms());
        let arrived = led.map(|it| (it.get(), reports.arrived_until_ms(it).min(now_ms - 1))).collect();
        let state = locked(&reports.state);
        let (sent_ns, heard) = (clock.monotonic_ns(), broker.and_then(|it| state.heard.get(&it)));
        let report = Report {
            process: state.process,
            address: state.record.address.clone(),
            disk: state.record.own.clone(),
            remembered: broker.and_then(|it| state.record.peers.get(&it).copied()),
            holder: broker.and_then(|it| state.holders.connected(it).cloned()),
            term_count: self.map().partitions().filter_map(term).max().unwrap_or(0),
            wall_ms: clock.machine_wall().ms(),
            sent_ns,
            echo: heard
                .map(|it| (it.process, it.sent_ns.saturating_add(sent_ns.saturating_sub(it.received_ns)))),
            is_clock_wrong: state.comparison.is_outlier,
            links: state.relays.own.clone(),
            arrived,
        };
        drop(state);
        serde_json::to_vec(&report).expect("plain data")
    }

    fn admit(&self, node: u32, incarnation: u64, introduction: &[u8]) -> Option<Lease> {
        let broker = BrokerId::of_node(node).filter(|it| it.get() < BROKER_COUNT_MAX)?;
        // A hub without a gatekeeper sends an empty one.
        let report: Report = if introduction.is_empty() {
            Report::default()
        } else {
            serde_json::from_slice(introduction).ok()?
        };
        let clock = self.reports().clock.get().expect("reports are started before any connection");
        let state = &mut *locked(&self.reports().state);
        let (now_ns, Report { process, sent_ns, is_clock_wrong, .. }) = (clock.monotonic_ns(), &report);
        let (process, sent_ns, is_clock_wrong) = (*process, *sent_ns, *is_clock_wrong);
        let heard = state.heard.get(&broker).copied().filter(|it| it.process == process);
        if heard.is_some_and(|it| {
            it.is_admitted && (1..OVERTAKEN_NS_MAX).contains(&it.sent_ns.wrapping_sub(sent_ns))
        }) {
            return Some(state.holders.admit(broker, process, report.address));
        }
        let refusal = self.refusal(state, broker, &report, now_ns);
        if refusal.is_none() {
            state.awaited.0.retain(|it| *it != broker);
        }
        self.reports().update_hold(state);
        if let Some(reason) = refusal {
            state
                .heard
                .get_mut(&broker)
                .filter(|it| it.process == process)
                .into_iter()
                .for_each(|it| it.is_admitted = false);
            if now_ns >= state.next_log_ns {
                state.next_log_ns = now_ns + LOG_INTERVAL_NS;
                tracing::warn!(broker = broker.get(), address = %report.address, "closed a connection to a broker: {reason}");
            }
            return None;
        }
        let heard =
            Heard { process, incarnation, sent_ns, received_ns: now_ns, is_clock_wrong, is_admitted: true };
        state.heard.insert(broker, heard);
        if let Some(epoch) = report.disk.latest().filter(|_| self.member_of().is_some()) {
            state.record.peers.insert(broker, epoch);
        }
        if let Some((_, passed_ns)) = report.echo.filter(|(process, _)| *process == state.process) {
            state.clocks.record(broker, report.wall_ms, (passed_ns, now_ns));
            self.compare_clocks(state, clock);
        }
        state.relays.record(broker, report.links, now_ns);
        let arrived =
            report.arrived.iter().filter_map(|(number, ms)| Some((PartitionId::new(*number)?, *ms)));
        for (partition, until_ms) in arrived.filter(|(it, _)| self.leads_elsewhere(*it) == Some(broker)) {
            self.reports().set_arrived_until(partition, until_ms);
        }
        Some(state.holders.admit(broker, process, report.address))
    }

    fn is_admitted(&self, node: u32, incarnation: u64) -> bool {
        let heard =
            BrokerId::of_node(node).and_then(|it| locked(&self.reports().state).heard.get(&it).copied());
        heard.is_some_and(|it| it.is_admitted && it.incarnation == incarnation)
    }
}
