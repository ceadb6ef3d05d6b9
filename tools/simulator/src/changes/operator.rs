//! The actions that operations consist of. Aimed faults are injected whenever the operator lets time pass.

use tidemill_cluster::{ChangeRequest, ClusterView};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_dispatch::simulated::ClientCall;
use tidemill_shard::ClusterRequest;

use super::aimed_faults::AimedFaults;
use super::expected::Expected;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

const POLL_NS: u64 = 150 * MS_NS;
/// The faults stop if the operator waits this long. If it waits as long again, the run fails.
const PATIENCE_NS: u64 = 60 * SECOND_NS;

/// The operator of a world.
pub struct Operator<'w> {
    pub world: &'w mut World,
    pub expected: Expected,
    pub faults: AimedFaults,
    /// Detects the additional steps of a scenario.
    pub after_event: Box<dyn FnMut(&mut World)>,
}

impl<'w> Operator<'w> {
    pub fn new(world: &'w mut World) -> Self {
        Self {
            expected: Expected::new(&world.swarm),
            faults: AimedFaults::default(),
            after_event: Box::new(|_| {}),
            world,
        }
    }

    /// Lets time pass.
    pub fn run_for(&mut self, duration_ns: u64) -> Result<(), String> {
        let end_ns = self.world.now_ns + duration_ns;
        while self.world.now_ns < end_ns {
            self.world.step(end_ns)?;
            (self.after_event)(self.world);
            self.faults.inject(self.world);
        }
        Ok(())
    }

    /// Repeats an attempt until it succeeds. If that takes too long, its last error is a violation.
    pub fn retry(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<(), String>) -> Result<(), String> {
        let (started_ns, mut is_healed) = (self.world.now_ns, false);
        while let Err(reason) = attempt(self) {
            let waited_ns = self.world.now_ns - started_ns;
            if waited_ns >= 2 * PATIENCE_NS {
                let (expected, replicas) = (&self.expected, self.world.describe());
                return Err(format!("a minute after the last fault, {reason}\n  {expected:?}{replicas}"));
            }
            if waited_ns >= PATIENCE_NS && !std::mem::replace(&mut is_healed, true) {
                self.faults.disarm();
                self.world.heal();
            }
            self.run_for(POLL_NS)?;
        }
        Ok(())
    }

    /// Waits for a condition.
    pub fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) -> Result<(), String> {
        self.retry(|it| if holds(it) { Ok(()) } else { Err(format!("the operator still waits for {what}")) })
    }

    /// Waits until the cluster is as requested, and then switches off most removed brokers. Their disks remain.
    pub fn wait_for_completion(&mut self) -> Result<(), String> {
        self.retry(|it| it.expected.compare(it.world))?;
        self.faults.has_lost_disk = false;
        for host in self.world.hosts_in_use() {
            if !self.expected.brokers.contains(&BrokerId(host as u32)) && self.world.rng.permille(700) {
                self.switch_off(host);
            }
        }
        Ok(())
    }

    /// Stops a machine until it is switched on again.
    pub fn switch_off(&mut self, host: usize) {
        self.world.trace.event(self.world.now_ns, "switched off", &[host as i64], String::new);
        self.world.stop_process(host, true);
        self.world.hosts[host].is_off = true;
    }

    /// Starts a machine, unless it is in use.
    pub fn switch_on(&mut self, host: usize) {
        self.world.hosts[host].is_off = false;
    }

    /// Restarts a broker with its current settings, if it runs.
    pub fn restart(&mut self, host: usize) {
        if self.world.hosts[host].process.is_some() {
            self.world.stop_process(host, false);
            self.world.hosts[host].restart_ns = self.world.now_ns + 50 * MS_NS;
        }
    }

    /// Repeats a request at random brokers until it is committed, as `tidemill cluster change` does.
    pub fn change(&mut self, request: &ChangeRequest) -> Result<(), String> {
        // As the manual demands, the operator does not reduce redundancy while a disk is being restored.
        if self.faults.has_lost_disk && request.replication_factor.is_some() {
            self.wait_for_completion()?;
        }
        request.add.iter().for_each(|broker| self.switch_on(broker.index()));
        self.world.trace.event(self.world.now_ns, "change", &[], || format!("{request:?}"));
        self.faults.pending_request = Some(request.clone());
        self.retry(|it| it.try_change(request))?;
        self.faults.pending_request = None;
        self.expected.apply(request);
        Ok(())
    }

    fn try_change(&mut self, request: &ChangeRequest) -> Result<(), String> {
        let world = &mut *self.world;
        let host = world.rng.pick(&self.expected.brokers).index();
        let process = world.hosts[host].process.as_mut().ok_or("the broker is down")?;
        let (view, catalog) = (&process.view, &world.oracle.catalog);
        let placement = view.catalog().placement();
        let Some(row) = view.plan_change(&placement, request).map_err(|error| error.to_string())? else {
            let is_current = placement.change() == catalog.placement.change()
                && view.catalog().len() == catalog.rows.len();
            return if is_current { Ok(()) } else { Err(format!("machine {host} has an old catalog")) };
        };
        self.submit(host, ClusterRequest::Change(row))?;
        Err(format!("{request:?} is not committed"))
    }

    /// Passes a request to a broker, as its HTTP routes do.
    pub fn submit(&mut self, host: usize, request: ClusterRequest) -> Result<(), String> {
        let process = self.world.hosts[host].process.as_mut().ok_or("the broker is down")?;
        let shard = process.view.map().shard_of(PartitionId::FIRST);
        let membership = process.membership.as_ref().ok_or("the broker has no peer port")?;
        membership.changes[shard].try_send(request).map_err(|error| error.to_string())?;
        process.shards[shard].next_ns = self.world.now_ns;
        Ok(())
    }

    /// Sends a command through the gateways of random brokers until its effect is committed.
    pub fn send_until(
        &mut self,
        command: impl Fn(&ClusterView) -> Result<ClientCall, String>,
        is_committed: impl Fn(&World) -> bool,
    ) -> Result<(), String> {
        self.retry(|Self { world, expected, .. }| {
            if is_committed(world) {
                return Ok(());
            }
            let host = world.rng.pick(&expected.brokers).index();
            let process = world.hosts[host].process.as_mut().ok_or("the broker is down")?;
            let command = command(&process.view)?;
            let reason = format!("{command:?} is not committed");
            process.gateway_ns = world.now_ns;
            process.gateway.start_call(command, process.monotonic_ns()).map_err(|error| error.to_string())?;
            Err(reason)
        })
    }
}
