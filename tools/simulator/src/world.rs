//! The simulated world: clock, machines and clients. The event with the earliest time is always executed next.

mod clients;
mod replicas;
mod settle;

use std::collections::BTreeMap;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::{SimDisk, SimIo, SimNetwork, SimTime};
use tidemill_dispatch::simulated::{CallId, CallResult, ClientCall};

use super::changes::Steps;
use super::client::{Client, Common};
use super::faults::FaultPlan;
use super::history::{ClientRequest, History};
use super::host::Host;
use super::injected_damage::InjectedDamage;
use super::oracle::Oracle;
use super::relay::{Relayed, relay};
use super::report::Counts;
use super::rng::Rng;
use super::site::{CLUSTER_ID, Membership, Site, address};
use super::swarm::{MS_NS, SECOND_NS, Swarm};
use super::trace::Trace;

/// Wall time at the start of a run, epoch ms.
const WALL_START_MS: i64 = 1_700_000_000_000;
/// Maximum time until all instances have ended after the faults, ns.
const CALM_NS_MAX: u64 = 300 * SECOND_NS;

/// The state of a run.
pub struct World {
    pub swarm: Swarm,
    pub now_ns: u64,
    /// Id of the cluster, which each restore changes.
    pub cluster_id: u64,
    /// The clock of the disks. It may be ahead by the operations of one step.
    time: SimTime,
    /// The network between the machines.
    pub network: SimNetwork,
    /// Counts of repeated and dropped commands on the network.
    relay_counts: Relayed,
    /// Time of the next network completion of each `Io`.
    due_times: BTreeMap<u64, u64>,
    pub hosts: Vec<Host>,
    pub clients: Vec<Client>,
    pub common: Common,
    pub oracle: Oracle,
    pub history: History,
    pub counts: Counts,
    pub trace: Trace,
    /// Last traced state of each replica, by machine and partition.
    traced_replicas: BTreeMap<(usize, PartitionId), String>,
    pub faults: FaultPlan,
    /// The steps of cluster changes, at which faults are aimed.
    pub steps: Steps,
    /// Damage that still exists.
    pub injected_damage: InjectedDamage,
    /// Decides about the order of events and about faults.
    pub rng: Rng,
    /// Decides about the actions of clients.
    pub client_rng: Rng,
    /// The latest time that any wall clock has shown, ms.
    pub wall_max_ms: i64,
    results: Vec<(CallId, CallResult)>,
    /// The results of the calls that a scenario has started itself, each with its machine.
    pub other_results: Option<Vec<(usize, CallId, CallResult)>>,
}

/// What runs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Actor {
    Shard(usize, usize),
    Gateway(usize),
    ShardMailbox(usize),
    PeerListener(usize),
    Reconciler(usize),
    Sink(usize, usize),
    Restart(usize),
    Client(usize),
    Fault,
}

impl World {
    /// The world of a seed.
    pub fn new(seed: u64, swarm: Swarm, trace: Trace) -> Self {
        let time = SimTime::new();
        let network = SimNetwork::new(seed ^ 0x0E7, time.clone());
        network.set_rates(swarm.network);
        let relay_counts = Relayed::default();
        network.set_relay(relay(seed, &swarm, &relay_counts));
        let host = |site: Site| {
            let disk_seed = seed ^ 0x51ED ^ (site.number as u64) << 40;
            Host::new(disk_seed, &swarm, time.clone(), site)
        };
        let hosts: Vec<Host> = Site::all(&swarm, &network).into_iter().map(host).collect();
        let place = |number: usize| number % hosts.len();
        let clients = (0..swarm.client_count).map(|number| Client::new(number, place(number))).collect();
        let mut rng = Rng::new(seed, 2);
        let faults = FaultPlan::new(&swarm.faults, &mut rng);
        Self {
            now_ns: 0,
            cluster_id: CLUSTER_ID,
            time,
            network,
            relay_counts,
            due_times: BTreeMap::new(),
            hosts,
            clients,
            common: Common::default(),
            oracle: Oracle::new(&swarm),
            history: History::new(
                swarm.max_commands_in_batch < 100 || swarm.work != tidemill_engine::WorkLimits::DEFAULT,
            ),
            counts: Counts::default(),
            trace,
            traced_replicas: BTreeMap::new(),
            faults,
            steps: Steps::default(),
            injected_damage: InjectedDamage::new(swarm.damaged_permille > 0),
            rng,
            client_rng: Rng::new(seed, 3),
            wall_max_ms: WALL_START_MS,
            results: Vec::new(),
            other_results: None,
            swarm,
        }
    }

    /// Executes the whole run: faults, settling, and the final checks.
    ///
    /// # Errors
    /// A violation.
    pub fn run(&mut self) -> Result<(), String> {
        self.run_with(Self::run_with_faults)
    }

    /// The same with other faults.
    ///
    /// # Errors
    /// A violation.
    pub fn run_with(&mut self, trouble: impl FnOnce(&mut Self) -> Result<(), String>) -> Result<(), String> {
        trouble(self)?;
        self.calm_down()?;
        self.final_checks()
    }

    /// Runs with faults. The time is extended up to twice if clients could not complete their number of commands.
    ///
    /// # Errors
    /// A violation.
    pub fn run_with_faults(&mut self) -> Result<(), String> {
        let end_ns = self.swarm.faults_ns;
        self.run_until(end_ns)?;
        while self.history.counts.acknowledged < self.swarm.pace && self.now_ns < 2 * end_ns {
            self.run_until(self.now_ns + SECOND_NS)?;
        }
        Ok(())
    }

    /// Runs until the given time.
    ///
    /// # Errors
    /// A violation.
    pub fn run_until(&mut self, end_ns: u64) -> Result<(), String> {
        while self.now_ns < end_ns {
            self.step(end_ns)?;
        }
        Ok(())
    }

    /// The machines that are not switched off.
    pub fn hosts_in_use(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| !self.hosts[*host].is_off).collect()
    }

    /// The machines with a process.
    pub fn running_hosts(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| self.hosts[*host].process.is_some()).collect()
    }

    /// Whether a machine belongs to another cluster. The oracle does not observe it, and clients do not call it.
    pub fn is_foreign(&self, host: usize) -> bool {
        self.hosts[host].is_unobserved || self.hosts[host].site.is_foreign(self.cluster_id)
    }

    /// A machine that the world does not drive.
    pub fn outside_host(&mut self, site: Site) -> Host {
        Host::new(self.rng.next(), &self.swarm, self.time.clone(), site)
    }

    /// An `Io` on the network that belongs to no broker.
    pub fn foreign_io(&self) -> SimIo {
        let disk = SimDisk::with_time(1, self.time.clone());
        disk.io_on(&self.network, address(usize::from(u8::MAX - 1)).ip(), 64)
    }

    /// The machine that leads a partition; if several claim it, the one with the latest term.
    pub fn leader_of(&self, partition: PartitionId) -> Option<usize> {
        let members = self.hosts.iter().enumerate().filter(|(number, _)| !self.is_foreign(*number));
        let served = members.filter_map(|(number, host)| {
            let found = host.replicas().find(|one| one.id() == partition && one.is_serving())?;
            Some((found.leadership().term, number))
        });
        served.max().map(|(_, number)| number)
    }

    /// Executes the next event that is due by `until_ns`.
    ///
    /// # Errors
    /// A violation.
    pub fn step(&mut self, until_ns: u64) -> Result<(), String> {
        let (due_ns, actor) = self.next();
        if due_ns >= until_ns {
            self.advance(until_ns);
            return Ok(());
        }
        self.advance(due_ns);
        self.counts.steps += 1;
        match actor {
            Actor::Shard(host, shard) => self.run_shard(host, shard)?,
            Actor::Gateway(host) => self.run_gateway(host),
            Actor::ShardMailbox(host) => self.run_mailbox(host),
            Actor::PeerListener(host) => self.run_peer_listener(host),
            Actor::Reconciler(host) => self.run_reconciler(host)?,
            Actor::Sink(host, sink) => self.run_sink(host, sink)?,
            Actor::Restart(host) => self.start(host)?,
            Actor::Client(client) => self.run_client(client),
            Actor::Fault => self.inject(),
        }
        self.advance(self.time.now_ns());
        if self.hosts.len() > 1 {
            self.network.due_times(&mut self.due_times);
            let processes = self.hosts.iter_mut().filter_map(|host| host.process.as_mut());
            let (now_ns, wake_ns) = (self.now_ns, self.swarm.wake_ns);
            processes.for_each(|process| process.wake_by_network(&self.due_times, now_ns, wake_ns));
        }
        self.complaints()
    }

    fn complaints(&mut self) -> Result<(), String> {
        let ledger = &mut self.oracle.ledger;
        let all = ledger.violations.drain(..).chain(self.history.violations.drain(..));
        let all: Vec<String> = all.collect();
        if !all.is_empty() {
            return Err(all.join("\n"));
        }
        ledger.failures.retain(|failure| !failure.contains("told to fail"));
        if !ledger.failures.is_empty() {
            return Err(format!("processing failed: {}", ledger.failures.join("\n")));
        }
        Ok(())
    }

    fn next(&self) -> (u64, Actor) {
        let mut first = (self.faults.next_ns(), Actor::Fault);
        let mut look = |due_ns: u64, actor: Actor| {
            if due_ns < first.0 {
                first = (due_ns, actor);
            }
        };
        for (number, host) in self.hosts.iter().enumerate() {
            match &host.process {
                None if host.is_off => {}
                None => look(host.restart_ns, Actor::Restart(number)),
                Some(process) => {
                    for shard in 0..process.shards.len() {
                        look(process.shard_ns(shard), Actor::Shard(number, shard));
                    }
                    let paused_ns = process.paused_until_ns;
                    let gateway_ns = process.gateway_ns.max(process.gateway_stalled_ns);
                    look(gateway_ns.max(paused_ns), Actor::Gateway(number));
                    look(process.mailbox_ns.max(paused_ns), Actor::ShardMailbox(number));
                    look(process.reconciler_ns.max(paused_ns), Actor::Reconciler(number));
                    for (sink, run) in process.sinks.iter().enumerate() {
                        look(run.next_ns.max(paused_ns), Actor::Sink(number, sink));
                    }
                    if let Some(membership) = &process.membership {
                        look(membership.peer_listener.next_ns.max(paused_ns), Actor::PeerListener(number));
                    }
                }
            }
        }
        for client in &self.clients {
            look(client.next_ns, Actor::Client(client.number));
        }
        first
    }

    fn advance(&mut self, to_ns: u64) {
        let passed_ns = to_ns.saturating_sub(self.now_ns);
        if passed_ns == 0 {
            return;
        }
        self.now_ns = to_ns;
        self.time.advance_to(to_ns);
        for host in &mut self.hosts {
            if let Some(process) = &mut host.process {
                process.time.advance_ns(passed_ns);
                self.wall_max_ms = self.wall_max_ms.max(process.wall_ms());
            }
        }
    }

    /// The wall clock of a machine.
    pub fn wall_ms(&self, host: usize) -> i64 {
        WALL_START_MS + (self.now_ns / MS_NS) as i64 + self.hosts[host].wall_off_ms
    }

    /// The median of the machines' clocks, which one wrong clock of three does not affect.
    pub fn agreed_wall_ms(&self) -> i64 {
        let mut times_ms = Vec::from_iter((0..self.hosts.len()).map(|host| self.wall_ms(host)));
        times_ms.sort_unstable();
        times_ms[times_ms.len() / 2]
    }

    fn run_shard(&mut self, host: usize, shard: usize) -> Result<(), String> {
        let is_foreign = self.is_foreign(host);
        let Host { process, disk, is_unobserved, .. } = &mut self.hosts[host];
        let Some(process) = process else { return Ok(()) };
        let turned = process.turn(shard, self.now_ns, &mut self.rng);
        if is_foreign {
            for partition in process.shards[shard].shard.app().partitions().iter().filter(|_| *is_unobserved)
            {
                self.oracle.watch_unobserved(host, partition);
            }
            return turned.or_else(|fatal| self.ended(host, &fatal));
        }
        // Commits of its last turn may also have been sent.
        let oracle = &mut self.oracle;
        let (before, terms_before) = (oracle.entry_count(), oracle.term_count);
        let injected_damage = &self.injected_damage;
        let observed = disk.inspect(|| process.observe(host, shard, oracle, injected_damage));
        self.trace_replicas(host);
        observed?;
        self.watch_steps(host, shard);
        let after = self.oracle.entry_count();
        if after != before {
            self.oracle.note_commit_time(self.agreed_wall_ms());
            let numbers = [host as i64, shard as i64, after as i64];
            self.trace.event(self.now_ns, "commit", &numbers, String::new);
        }
        let is_new_term = self.oracle.term_count != terms_before;
        match turned {
            Err(fatal) => self.ended(host, &fatal),
            Ok(()) => {
                if is_new_term {
                    self.crash_in_new_term(host);
                }
                Ok(())
            }
        }
    }

    /// Checks that a process has ended for an injected reason.
    fn ended(&mut self, host: usize, fatal: &Fatal) -> Result<(), String> {
        let place = &self.hosts[host];
        self.trace
            .event(self.now_ns, "ended", &[host as i64, i64::from(fatal.code.code())], || fatal.to_string());
        if place.disk.is_crashed() {
            self.counts.crashes_in_operation += 1;
            self.stop_process(host, true);
            return Ok(());
        }
        let expected = match fatal.code {
            ExitCode::IoFailure => place.has_injected_io_error,
            ExitCode::Damage => self.injected_damage.is_on(host),
            _ => false,
        };
        if !expected {
            return Err(format!("machine {host}: the process ended: {fatal}"));
        }
        self.counts.note_exit(fatal.code);
        self.stop_process(host, false);
        Ok(())
    }

    /// Ends a process, with or without a power loss of its machine.
    pub fn stop_process(&mut self, host: usize, power_lost: bool) {
        let seed = self.rng.next();
        let place = &mut self.hosts[host];
        let began_wiped = place.began_wiped();
        self.network.crash(address(host).ip(), power_lost);
        if let Some(process) = place.process.take() {
            if let Some(kept) = process.membership.as_ref().and_then(Membership::take_kept) {
                place.known = kept;
            }
            self.counts.add(&process.mailbox.counts);
            process.add_to(&mut self.counts);
            if began_wiped && process.is_whole() {
                place.is_wiped = false;
                self.counts.rejoined_replicas += process.replicas().count() as u64;
            }
        }
        if power_lost {
            place.disk.restart(seed);
        } else {
            place.disk.process_ended(seed);
        }
        place.has_injected_io_error = false;
        place.restart_ns = self.now_ns + self.rng.between(MS_NS, 2 * SECOND_NS);
        for client in self.clients.iter_mut().filter(|client| client.host == host) {
            client.stream = None;
            if let Some((_, request)) = client.call.take() {
                self.history.counts.unknown += 1;
                self.history.note(&request, None, client.asked_ns, None);
                let numbers = [client.number as i64, request.subject()];
                self.trace.event(self.now_ns, "unknown", &numbers, || request.name().to_owned());
                client.next_ns = self.now_ns + self.client_rng.between(MS_NS, SECOND_NS);
            }
        }
    }

    /// Starts the process of a machine.
    ///
    /// # Errors
    /// A violation.
    pub fn start(&mut self, host: usize) -> Result<(), String> {
        let wall_ms = self.wall_ms(host);
        let place = &mut self.hosts[host];
        let booted = place.boot(&self.swarm, self.now_ns, wall_ms);
        self.counts.starts += 1;
        if let Err(fatal) = booted {
            return self.ended(host, &fatal);
        }
        self.check_start(host)
    }

    /// Checks a process directly after its start.
    ///
    /// # Errors
    /// A violation.
    pub fn check_start(&mut self, host: usize) -> Result<(), String> {
        if self.is_foreign(host) {
            return Ok(());
        }
        let place = &mut self.hosts[host];
        let (oracle, Host { process, disk, .. }) = (&mut self.oracle, place);
        let process = process.as_mut().expect("it just started");
        let injected_damage = &self.injected_damage;
        let observed = disk.inspect(|| process.observe_start(host, oracle, injected_damage));
        self.trace_replicas(host);
        observed?;
        self.trace.event(
            self.now_ns,
            "started",
            &[host as i64, self.oracle.entry_count() as i64],
            String::new,
        );
        Ok(())
    }

    fn run_peer_listener(&mut self, host: usize) {
        if let Some(process) = &mut self.hosts[host].process {
            process.run_peer_port(self.now_ns);
        }
    }

    fn run_gateway(&mut self, host: usize) {
        let Some(process) = &mut self.hosts[host].process else { return };
        let now_ns = process.monotonic_ns();
        let mut results = std::mem::take(&mut self.results);
        process.gateway.turn(now_ns, &mut results);
        let deadline_ns = process
            .gateway
            .next_deadline_ns()
            .map_or(u64::MAX, |deadline_ns| self.now_ns + deadline_ns.saturating_sub(now_ns));
        process.gateway_ns = deadline_ns.max(self.now_ns + 10_000);
        process.wake_readers(self.now_ns, &mut self.rng);
        for (call, result) in results.drain(..) {
            self.deliver_result(host, call, result);
        }
        self.results = results;
    }

    fn run_mailbox(&mut self, host: usize) {
        let calm = self.common.draining;
        let Some(process) = &mut self.hosts[host].process else { return };
        process.mailbox.turn(self.now_ns, &self.swarm, calm, &mut self.rng);
        process.mailbox_ns = process.mailbox.next_due_ns().unwrap_or(u64::MAX).max(self.now_ns + 10_000);
        process.wake_readers(self.now_ns, &mut self.rng);
    }
}
