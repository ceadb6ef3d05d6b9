//! Injects a crash, a network cut or the loss of a disk directly after a step of a change.

use std::collections::BTreeMap;

use tidemill_cluster::ChangeRequest;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_partition::Partition;
use tidemill_raft::MemberSet;

use super::steps::Step;
use crate::swarm::SECOND_NS;
use crate::world::World;

/// The probability that an operation has a fault at a given kind of step.
const FAULT_PERMILLE: u32 = 300;

/// The faults of the current operation.
#[derive(Default)]
pub struct AimedFaults {
    /// For each kind of step so far, the number of further occurrences until its fault; 0 for no fault.
    countdowns: BTreeMap<String, u32>,
    is_armed: bool,
    /// A disk was lost, and the cluster has not been complete since. No other disk is lost while this is set.
    pub has_lost_disk: bool,
    /// A request that may not be committed yet.
    pub pending_request: Option<ChangeRequest>,
}

impl AimedFaults {
    /// Chooses new steps for the next operation.
    pub fn rearm(&mut self) {
        self.countdowns.clear();
        self.is_armed = true;
    }

    /// Injects no faults until the next operation.
    pub fn disarm(&mut self) {
        self.is_armed = false;
    }

    /// Injects the faults that are due after the world's latest event.
    pub fn inject(&mut self, world: &mut World) {
        for step in std::mem::take(&mut world.steps.new) {
            let rng = &mut world.rng;
            let draw = || if rng.permille(FAULT_PERMILLE) { rng.pick(&[1, 1, 1, 2, 2, 3, 5]) } else { 0 };
            let countdown = self.countdowns.entry(step.name.clone()).or_insert_with(draw);
            if std::mem::replace(countdown, countdown.saturating_sub(1)) == 1 && self.is_armed {
                self.inject_at(world, &step);
            }
        }
    }

    fn inject_at(&mut self, world: &mut World, step: &Step) {
        let running = world.running_hosts();
        if !running.contains(&step.host) {
            return;
        }
        let (any, catalog_leader) =
            (world.rng.pick(&running), world.leader_of(PartitionId::FIRST).unwrap_or(step.host));
        let mut host = world.rng.pick(&[step.host, step.host, step.host, catalog_leader, any, any]);
        let spare = [host, any].into_iter().chain(running).find(|host| self.may_lose_disk(world, *host));
        let kind = match world.rng.weighted(&[4, 4, 1, 8, if spare.is_some() { 12 } else { 0 }]) {
            0 => {
                world.counts.kills += 1;
                world.stop_process(host, false);
                "crash"
            }
            1 => {
                world.lose_power(host);
                "crash"
            }
            2 => {
                world.lose_power_everywhere();
                "crash"
            }
            3 => {
                world.cut(host, 3 * SECOND_NS);
                "cut"
            }
            _ => {
                host = spare.expect("this fault has no weight otherwise");
                self.lose_disk(world, host);
                "disk loss"
            }
        };
        world.trace.event(world.now_ns, "aimed", &[host as i64], || format!("{kind} after {}", step.name));
        world.counts.add_named(format!("{}: {kind}", step.name), 1);
    }

    /// Replaces a disk. The operator may forget `--join` where the other brokers can make up for it.
    pub fn lose_disk(&mut self, world: &mut World, host: usize) {
        let initial_members = &world.hosts[..world.swarm.broker_count];
        let is_change_known = initial_members.iter().all(|it| it.site.placement.change() > 0);
        let is_detectable =
            initial_members.len() > 1 && (is_change_known || world.swarm.replication_factor > 1);
        let omits_join = host < initial_members.len() && is_detectable && world.rng.permille(500);
        world.replace_disk(host);
        world.hosts[host].site.joined = !omits_join;
        world.counts.add_named("empty_disks_without_join", u64::from(omits_join));
        self.has_lost_disk = true;
    }

    /// Whether every group keeps a quorum without this disk, in its current and in its planned configurations.
    pub fn may_lose_disk(&self, world: &World, host: usize) -> bool {
        let catalog = &world.oracle.catalog;
        !self.has_lost_disk
            && self
                .pending_request
                .as_ref()
                .and_then(|it| it.replication_factor)
                .is_none_or(|factor| factor >= 3)
            && catalog
                .factors()
                .into_iter()
                .all(|(partition, factor)| survives(world, (partition, factor), host))
    }
}

fn survives(world: &World, (partition, factor): (PartitionId, u32), lost: usize) -> bool {
    let placement = &world.oracle.catalog.placement;
    let replica = |host: usize| world.hosts[host].replica(partition);
    // A broker claims its replica of a new topic before it knows the topic.
    let is_needed = factor < 3 && placement.members(partition, factor).contains(&BrokerId(lost as u32));
    if !is_needed && world.hosts[lost].process.is_some() && !world.hosts[lost].site.map().is_held(partition) {
        return true;
    }
    let Some(leader) = world.leader_of(partition) else { return false };
    let planned = [
        world.hosts[leader].site.placement.members(partition, factor),
        placement.members(partition, factor),
        placement.wanted(partition, factor),
    ];
    let keeps_quorum = |voters: &MemberSet| {
        let hosts = || voters.iter().filter_map(|node| node.broker()).map(BrokerId::index);
        let intact = hosts().filter(|host| *host != lost && replica(*host).is_some_and(Partition::is_member));
        hosts().all(|host| host != lost) || 2 * intact.count() > voters.len()
    };
    let mut current = (0..world.hosts.len()).filter_map(replica).map(Partition::configuration);
    planned.iter().all(|members| members.len() >= 3 || !members.contains(&BrokerId(lost as u32)))
        && current.all(|group| keeps_quorum(&group.voters) && keeps_quorum(&group.outgoing))
}
