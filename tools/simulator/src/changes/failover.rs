//! The scenario `zone-failover`: a cluster in two zones repeatedly loses one, fails over and fails back.
//!
//! The oracle checks, as in every run, that each leader has all committed entries. An unsafe failover therefore fails the
//! run. So does a refusal for which the operator knows no reason.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use tidemill_cluster::ChangeRequest;
use tidemill_core::ids::{BrokerId, PartitionId, Term};
use tidemill_partition::Partition;
use tidemill_raft::generation_of;
use tidemill_shard::{ClusterRequest, FailoverHandle, FailoverPhase, FailoverRequest};

use super::operator::Operator;
use super::topics;
use super::zone_steps::ZoneSteps;
use crate::rng::Rng;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::trace::Trace;
use crate::world::World;
use crate::{Outcome, Plan, run_world};

const ZONES: [&str; 2] = ["west", "east"];
/// Aimed faults stop after half as many attempts to fail over.
const ATTEMPT_COUNT_MAX: u32 = 20;

/// Runs the scenario. The seed chooses the number of brokers.
pub fn run(plan: &Plan, trace: Trace) -> Outcome {
    let mut rng = Rng::new(plan.seed, 21);
    let count = rng.pick(&[2, 4, 4, 4, 4, 4, 4, 6]);
    let mut swarm = super::swarm_of(&Plan { brokers: Some(count), ..plan.clone() });
    (swarm.spare_count, swarm.replication_factor) = (0, rng.pick(&[count, count.min(4)]) as u32);
    (swarm.snapshot_log_bytes, swarm.piece_bytes) = (rng.pick(&[16 << 10, 32 << 10]), 4 << 10);
    // Together with the loss of a survivor's disk, a torn write can destroy the last copy of an entry.
    swarm.faults.power_loss = 0;
    let mut world = World::new(plan.seed, swarm, trace);
    for host in &mut world.hosts {
        host.site.zone = Some(ZONES[2 * host.site.number / count].to_owned());
    }
    run_world(world, |world| world.run_with(operate))
}

fn operate(world: &mut World) -> Result<(), String> {
    let (mut operator, mut steps) = (Operator::new(world), ZoneSteps::default());
    let disk_loss = Rc::new(Cell::new(None));
    let planned_loss = disk_loss.clone();
    operator.after_event = Box::new(move |world| {
        steps.watch(world);
        lose_survivor_disk(world, &planned_loss);
    });
    operator.wait_until("the first deployment", |it| it.world.common.is_deployed)?;
    let preferred_zones = Some(ZONES.map(str::to_owned).to_vec());
    operator.change(&ChangeRequest { preferred_zones, ..ChangeRequest::default() })?;
    if operator.world.rng.permille(300) {
        let factor = operator.world.swarm.replication_factor;
        topics::create_with(&mut operator, 1, factor)?;
    }
    operator.wait_for_completion()?;
    let mut zone = operator.world.rng.pick(&ZONES);
    loop {
        let (lost, survivors) = (0..operator.world.hosts.len())
            .partition(|host| operator.world.hosts[*host].site.zone.as_deref() == Some(zone));
        let mut outage = Outage { operator: &mut operator, zone, lost, survivors, skips_unsafe: false };
        outage.fail_over(&disk_loss)?;
        if !outage.skips_unsafe {
            outage.run_without_zone()?;
        }
        outage.fail_back()?;
        // Sometimes the zone is lost again while it is being refilled.
        if operator.world.rng.permille(800) {
            operator.wait_for_completion()?;
            if operator.world.now_ns >= operator.world.swarm.faults_ns {
                return Ok(());
            }
            zone = operator.world.rng.pick(&ZONES);
        }
        let pause_ns = operator.world.rng.around(SECOND_NS);
        operator.run_for(pause_ns)?;
    }
}

/// The survivor that is to lose its disk, and the number of steps until then.
type PlannedLoss = Cell<Option<(usize, usize)>>;

/// Replaces the disk when its step has come.
fn lose_survivor_disk(world: &mut World, plan: &PlannedLoss) {
    let Some((host, steps)) = plan.get() else { return };
    let Some(step) = world.steps.new.get(steps) else {
        plan.set(Some((host, steps - world.steps.new.len())));
        return;
    };
    plan.set(None);
    world.counts.add_named(format!("{}: loss of a survivor's disk", step.name), 1);
    world.replace_disk(host);
    world.hosts[host].site.joined = true;
}

/// The loss of one zone.
struct Outage<'o, 'w> {
    operator: &'o mut Operator<'w>,
    zone: &'static str,
    lost: Vec<usize>,
    survivors: Vec<usize>,
    /// Whether the operator leaves unsafe partitions unavailable until the zone returns.
    skips_unsafe: bool,
}

impl Outage<'_, '_> {
    fn fail_over(&mut self, disk_loss: &PlannedLoss) -> Result<(), String> {
        let Operator { world, faults, expected, .. } = &mut *self.operator;
        let is_complete = expected.compare(world).is_ok();
        let loses_disk = is_complete && self.survivors.len() > 1 && world.rng.permille(250);
        faults.has_lost_disk = true;
        if loses_disk {
            faults.disarm();
            disk_loss.set(Some((world.rng.pick(&self.survivors), world.rng.below(16))));
        } else {
            faults.rearm();
        }
        if world.rng.permille(500) {
            // The zone keeps running, and returns whenever another cut is mended.
            self.lost.iter().for_each(|host| world.cut_off(*host, &self.survivors, true, true));
        } else {
            self.switch_off();
        }
        let (mut refusal, mut has_returned) = (String::new(), false);
        for attempt in 0..ATTEMPT_COUNT_MAX {
            if attempt == ATTEMPT_COUNT_MAX / 2 {
                self.operator.faults.disarm();
                self.operator.world.heal();
            }
            let disks = self.operator.world.counts.wiped_disks;
            let result = self.attempt()?;
            disk_loss.set(None);
            let world = &mut *self.operator.world;
            let has_torn_write = self
                .survivors
                .iter()
                .flat_map(|it| world.hosts[*it].replicas())
                .any(|it| it.suspect_tail().is_some());
            match result {
                Ok(()) if world.counts.wiped_disks == disks => {
                    let name = if self.skips_unsafe { "failovers with --skip-unsafe" } else { "failovers" };
                    world.counts.add_named(name, 1);
                    if !(self.skips_unsafe && loses_disk) || self.recovers_with_zone()? {
                        return Ok(());
                    }
                    (self.skips_unsafe, refusal) = (false, "a skipped partition has no leader".to_owned());
                }
                Ok(()) => {}
                Err(reason) => refusal = reason,
            }
            let world = &mut *self.operator.world;
            world.trace.event(world.now_ns, "failover incomplete", &[], || refusal.clone());
            if refusal.contains("could lose") && loses_disk && self.force_stranded()? {
                self.operator.run_for(2 * SECOND_NS)?;
            } else if refusal.contains("could lose") && (loses_disk || has_torn_write || !is_complete) {
                let world = &mut *self.operator.world;
                world.counts.add_named("failovers refused as unsafe", 1);
                // The zone's return does not help if the catalog has already fenced it and then lost a replica.
                if refusal.contains("--skip-unsafe") && (has_returned || world.rng.permille(300)) {
                    self.skips_unsafe = true;
                } else {
                    has_returned = true;
                    self.switch_on();
                    self.operator.run_for(8 * SECOND_NS)?;
                }
            } else {
                self.operator.run_for(SECOND_NS)?;
            }
            self.switch_off();
        }
        Err(format!("the failover does not complete: {refusal}{}", self.operator.world.describe()))
    }

    /// Brings the zone back for the skipped partitions. That is not enough for one whose log has the entry of an earlier
    /// failover: the entry commits, and leaves the survivor that has lost its disk as one of two voters.
    fn recovers_with_zone(&mut self) -> Result<bool, String> {
        self.switch_on();
        self.operator.run_for(8 * SECOND_NS)?;
        let world = &*self.operator.world;
        Ok(world.oracle.catalog.partitions().iter().all(|it| world.leader_of(*it).is_some()))
    }

    /// Forces the recovery of a partition if the only replica that knew of its failover's commit has lost its disk. The
    /// lost zone cannot help then, because it is fenced. The oracle still requires that nothing is lost.
    fn force_stranded(&mut self) -> Result<bool, String> {
        for partition in self.operator.world.oracle.catalog.partitions() {
            let hosts = &self.operator.world.hosts;
            let report = |host: &usize| {
                let replica = hosts[*host].replicas().find(|it| it.id() == partition && it.is_member())?;
                Some((*host, replica.report()))
            };
            let reports: Vec<_> = self.survivors.iter().filter_map(report).collect();
            let is_stranded = reports
                .iter()
                .all(|(_, it)| it.generation > generation_of(Term::new(it.end.0)) && it.voter_sets.len() > 1);
            if is_stranded && let Some(&(host, _)) = reports.iter().max_by_key(|(_, it)| it.end) {
                self.operator.switch_off(host);
                let world = &mut *self.operator.world;
                let ordered = world.hosts[host].with_replica(partition, |it| it.order_force(&it.survey()?));
                ordered.map_err(|error| error.to_string())?;
                world.counts.forced_machines += 1;
                self.operator.switch_on(host);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Requests a failover from a random survivor. The inner error is the reason why it did not complete.
    fn attempt(&mut self) -> Result<Result<(), String>, String> {
        let host = self.operator.world.rng.pick(&self.survivors);
        let handle = FailoverHandle::new(FailoverRequest {
            lost_zone: self.zone.to_owned(),
            skip_unsafe: self.skips_unsafe,
            ..Default::default()
        });
        self.operator.retry(|it| it.submit(host, ClusterRequest::Failover(handle.clone())))?;
        // Each process has its own view.
        let view = |world: &World| world.hosts[host].process.as_ref().map(|it| it.view.clone());
        let (coordinator, mut blocked_polls) =
            (view(self.operator.world).expect("it has just accepted the request"), 0);
        while view(self.operator.world).is_some_and(|it| Arc::ptr_eq(&it, &coordinator)) {
            let status = handle.status();
            match status.phase {
                FailoverPhase::Completed => return Ok(Ok(())),
                FailoverPhase::Failed => return Ok(Err(status.reason.unwrap_or_default())),
                _ => blocked_polls += u32::from(status.reason.is_some()),
            }
            if blocked_polls > 50 {
                return Ok(Err(status.reason.unwrap_or_default()));
            }
            self.operator.run_for(100 * MS_NS)?;
        }
        Ok(Err("the coordinator has crashed".to_owned()))
    }

    /// Checks that the survivors work alone, and then replaces some disks of the lost zone.
    fn run_without_zone(&mut self) -> Result<(), String> {
        let acknowledged = self.operator.world.history.counts.acknowledged;
        let survivors = &self.survivors;
        self.operator.wait_until("the surviving zone to work", |Operator { world, .. }| {
            let is_led =
                |it: &PartitionId| world.leader_of(*it).is_some_and(|host| survivors.contains(&host));
            let mut replicas = survivors.iter().flat_map(|it| world.hosts[*it].replicas());
            world.oracle.catalog.partitions().iter().all(is_led)
                && replicas.all(Partition::is_member)
                && world.history.counts.acknowledged > acknowledged + 5
        })?;
        let world = &mut *self.operator.world;
        for &host in &self.lost {
            let votes = |it: &Partition| {
                it.configuration().is_voter(tidemill_raft::NodeId::of(BrokerId(host as u32)))
            };
            let is_needed =
                |it: &usize| world.hosts[*it].process.is_none() || world.hosts[*it].replicas().any(votes);
            if !survivors.iter().any(is_needed) && world.rng.permille(400) {
                world.replace_disk(host);
                world.hosts[host].site.joined = true;
                world.counts.add_named("failbacks with an empty disk", 1);
            }
        }
        Ok(())
    }

    fn fail_back(&mut self) -> Result<(), String> {
        self.operator.faults.rearm();
        self.switch_on();
        let (zone, survivors) = (self.zone, &self.survivors);
        self.operator.retry(|it| {
            if it.world.oracle.catalog.placement.brokers().len() == it.world.hosts.len() {
                return Ok(());
            }
            let host = it.world.rng.pick(survivors);
            let view = &it.world.hosts[host].process.as_ref().ok_or("the broker is down")?.view;
            if let Some(row) =
                view.plan_failback(&view.catalog().placement(), zone).map_err(|error| error.to_string())?
            {
                it.submit(host, ClusterRequest::Change(row))?;
            }
            Err("the failback is not committed".to_owned())
        })?;
        self.operator.faults.has_lost_disk = false;
        match &self.operator.world.oracle.catalog.placement.layout().preferred_zones {
            preferred if *preferred == ZONES => Ok(()),
            preferred => Err(format!("after the failback, the preferred zones are {preferred:?}")),
        }
    }

    fn switch_off(&mut self) {
        self.lost.iter().for_each(|host| self.operator.switch_off(*host));
    }

    fn switch_on(&mut self) {
        self.operator.world.network.heal_all();
        self.lost.iter().for_each(|host| self.operator.switch_on(*host));
    }
}
