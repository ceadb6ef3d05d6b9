//! The mistakes of the operator. Each starts in a healthy cluster, and concerns a random machine.
//!
//! A copy of a disk from the current epoch looks like a broker that was down, so it votes. A stale volume is therefore attached
//! here only when the other replicas have stored everything. `surroundings.rs` attaches older ones without that precaution.

use tidemill_cluster::Problem;
use tidemill_cluster::bootstrap::{BootstrapRecord, CANDIDATE_GRACE_NS};
use tidemill_core::ids::PartitionId;
use tidemill_core::level::Level;
use tidemill_shard::ShardOrder;

use super::{BROKER_COUNT, Operator};
use crate::scenarios::forced::force;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

const FOREIGN_CLUSTER_ID: u64 = 1_000;
/// Long enough for a leader to step down, and for the others to elect one if they can.
pub(super) const SHORT_NS: u64 = 3 * SECOND_NS;
/// Longer than a broker with an empty disk waits for the initial members, even if it starts late.
const LONG_NS: u64 = CANDIDATE_GRACE_NS + 3 * SECOND_NS;
/// The time after which no message of a stopped broker is in transit.
const TRANSIT_NS: u64 = 100 * MS_NS;
const STOP_ATTEMPT_COUNT_MAX: usize = 30;

#[derive(Clone, Copy)]
pub struct Mistake {
    pub name: &'static str,
    pub weight: u32,
    pub make: fn(&mut Operator<'_>, usize) -> Result<(), String>,
}

pub const MISTAKES: [Mistake; 8] = [
    Mistake { name: "wiped broker while others are down", weight: 3, make: wipe_while_others_are_down },
    Mistake { name: "foreign volume", weight: 2, make: attach_foreign_volume },
    Mistake { name: "stale volume", weight: 6, make: attach_stale_volume },
    Mistake { name: "stale volume and wiped broker", weight: 3, make: attach_stale_volume_and_wipe },
    Mistake { name: "wiped majority, survivor up", weight: 2, make: wipe_majority },
    Mistake { name: "wiped majority, survivor down", weight: 2, make: wipe_majority_without_survivor },
    Mistake { name: "isolated broker", weight: 3, make: isolate },
    Mistake { name: "different setting", weight: 3, make: change_setting },
];

pub(super) fn others(host: usize) -> [usize; 2] {
    [1, 2].map(|distance| (host + distance) % BROKER_COUNT)
}

pub(super) fn switch_off(world: &mut World, host: usize) {
    if world.hosts[host].process.is_some() {
        world.stop_process(host, false);
    }
    world.hosts[host].is_off = true;
}

pub(super) fn switch_all_on(world: &mut World) {
    for host in world.hosts.iter_mut().filter(|host| host.is_off) {
        (host.is_off, host.restart_ns) = (false, world.now_ns + world.rng.between(MS_NS, 500 * MS_NS));
    }
}

pub(super) fn reports(world: &World, host: usize, problem: Problem) -> bool {
    world.hosts[host].process.as_ref().is_some_and(|it| it.view.problems().list().contains_key(&problem))
}

fn wipe_while_others_are_down(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let world = &mut *operator.world;
    world.replace_disk(host);
    let (count, time_ns) = (world.rng.pick(&[1, 2]), world.rng.pick(&[SHORT_NS, LONG_NS]));
    others(host)[..count].iter().for_each(|other| switch_off(world, *other));
    operator.expect_refusal(time_ns)?;
    if operator.world.is_foreign(host) {
        return Err(format!("machine {host} has bootstrapped a cluster alone"));
    }
    switch_all_on(operator.world);
    Ok(())
}

fn attach_foreign_volume(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    operator.world.replace_disk(host);
    let site = &mut operator.world.hosts[host].site;
    (site.cluster_id, site.bootstrap) = (FOREIGN_CLUSTER_ID, BootstrapRecord::of_initial_member());
    site.placement.raise_level(Level::LATEST);
    operator.replace_foreign_volume(host)
}

/// The other brokers keep running, or restart with it, or one of them stays down.
fn attach_stale_volume(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    operator.stop_redundant(host)?;
    operator.volumes[host].attach(operator.world)?;
    let variant = operator.world.rng.below(3);
    others(host)[..variant].iter().for_each(|other| switch_off(operator.world, *other));
    if variant == 1 {
        operator.world.hosts[host].is_off = false;
        operator.run_for(SHORT_NS)?;
    }
    switch_all_on(operator.world);
    Ok(())
}

/// Without the survivor, the stale volume and the empty one must not elect a leader.
fn attach_stale_volume_and_wipe(operator: &mut Operator<'_>, survivor: usize) -> Result<(), String> {
    let [stale, wiped] = others(survivor);
    if !operator.stop_majority(survivor)? {
        return Ok(());
    }
    let world = &mut *operator.world;
    operator.volumes[stale].attach(world)?;
    world.replace_disk(wiped);
    switch_all_on(world);
    if world.rng.permille(600) {
        switch_off(world, survivor);
        operator.expect_refusal(SHORT_NS)?;
        switch_all_on(operator.world);
    }
    if operator.volumes[stale].can_vote(operator.world) {
        return Ok(());
    }
    // Some partition has lost its majority.
    operator.run_for(SHORT_NS)?;
    for _ in 0..STOP_ATTEMPT_COUNT_MAX {
        if operator.stop_majority(survivor)? {
            // Two old disks could continue without the survivor, so the manual forbids to start them together.
            operator.world.replace_disk(wiped);
            return operator.force_survivor(survivor);
        }
        operator.run_for(SECOND_NS)?;
    }
    Err(format!("the survivor never has all committed entries{}", operator.world.describe()))
}

fn wipe_majority(operator: &mut Operator<'_>, survivor: usize) -> Result<(), String> {
    if !operator.stop_majority(survivor)? {
        return Ok(());
    }
    others(survivor).into_iter().for_each(|host| operator.world.replace_disk(host));
    switch_all_on(operator.world);
    operator.expect_refusal(SHORT_NS)?;
    operator.force_survivor(survivor)
}

/// The empty brokers cannot tell this from a first start, so they must wait for the survivor.
fn wipe_majority_without_survivor(operator: &mut Operator<'_>, survivor: usize) -> Result<(), String> {
    let wiped = others(survivor);
    if !operator.stop_majority(survivor)? {
        return Ok(());
    }
    let world = &mut *operator.world;
    wiped.into_iter().for_each(|host| world.replace_disk(host));
    switch_all_on(world);
    switch_off(world, survivor);
    operator.wait_until("a report of the empty directories", |it| {
        wiped.into_iter().any(|host| reports(it.world, host, Problem::Bootstrap))
    })?;
    operator.expect_refusal(SECOND_NS)?;
    if wiped.into_iter().any(|host| operator.world.is_foreign(host)) {
        return Err("a new cluster was bootstrapped without an initial broker".to_owned());
    }
    operator.force_survivor(survivor)
}

/// The broker keeps its outdated copy of the configuration, and administrators keep using it.
fn isolate(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    operator.world.cut_off(host, &others(host), true, true);
    let time_ns = operator.world.rng.between(SECOND_NS / 2, SHORT_NS);
    operator.run_for(time_ns)?;
    operator.world.network.heal_all();
    Ok(())
}

/// All brokers must report a different flag, even while its broker is down. Either the right flag or an override ends that.
fn change_setting(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let world = &mut *operator.world;
    let (original, is_online) = (world.hosts[host].site.settings.clone(), world.rng.permille(500));
    let (name, value) = if is_online { ("time-zone", "+02:00") } else { ("auth", "basic") };
    world.hosts[host].site.settings.insert(name.to_owned(), value.to_owned());
    restart(world, host);
    operator.wait_for_settings(&[0, 1, 2], true)?;
    switch_off(operator.world, host);
    let [first, second] = others(host);
    switch_off(operator.world, first);
    operator.world.hosts[first].is_off = false;
    operator.wait_for_settings(&[first, second], true)?;
    switch_all_on(operator.world);
    if is_online {
        operator.override_zone("+05:00")?;
        operator.wait_for_settings(&[0, 1, 2], false)?;
        // Without a quorum, a broker has only its own copy.
        operator.wait_until("the copy of the override", |it| {
            it.world.hosts[host].site.bootstrap.overrides.contains_key(name)
        })?;
        (0..BROKER_COUNT).for_each(|other| switch_off(operator.world, other));
        operator.world.hosts[host].is_off = false;
        operator.wait_until("the restart", |it| it.world.hosts[host].process.is_some())?;
        if zone_of(operator.world, host).as_deref() != Some("+05:00") {
            return Err(format!("machine {host} has forgotten the override"));
        }
        switch_all_on(operator.world);
        operator.override_zone("")?;
        operator.wait_for_settings(&[0, 1, 2], true)?;
    }
    operator.world.hosts[host].site.settings = original;
    restart(operator.world, host);
    operator.wait_for_settings(&[0, 1, 2], false)
}

pub(super) fn restart(world: &mut World, host: usize) {
    switch_off(world, host);
    switch_all_on(world);
}

fn zone_of(world: &World, host: usize) -> Option<String> {
    world.hosts[host].process.as_ref()?.view.settings().overrides().remove("time-zone")
}

impl Operator<'_> {
    fn wait_for_settings(&mut self, hosts: &[usize], is_reported: bool) -> Result<(), String> {
        self.wait_until(
            if is_reported { "a report of the settings" } else { "equal settings" },
            |Self { world, .. }| {
                let is_running = |host: usize| {
                    world.hosts[host].process.as_ref().is_some_and(|it| it.view.catalog().is_confirmed())
                };
                hosts
                    .iter()
                    .all(|host| is_running(*host) && reports(world, *host, Problem::Settings) == is_reported)
            },
        )
    }

    /// Repeats the change through random brokers until all of them have it. An empty zone removes the override.
    fn override_zone(&mut self, zone: &str) -> Result<(), String> {
        self.wait_until("the override on all brokers", |Self { world, .. }| {
            let is_current = |host: usize| {
                world.hosts[host].process.is_some() && zone_of(world, host).unwrap_or_default() == zone
            };
            if (0..BROKER_COUNT).all(is_current) {
                return true;
            }
            let (host, now_ns) = (world.rng.below(BROKER_COUNT), world.now_ns);
            let is_outdated = zone_of(world, host).unwrap_or_default() != zone;
            if let Some(process) = world.hosts[host].process.as_mut().filter(|_| is_outdated) {
                let command = process.view.catalog().metadata().put_command("settings/time-zone", zone);
                let run = &mut process.shards[process.view.map().shard_of(PartitionId::FIRST)];
                run.next_ns = run.next_ns.min(now_ns);
                run.orders.send(ShardOrder::PutMetadata(command)).expect("the shard runs");
            }
            false
        })
    }

    /// Stops a machine, and waits until the remaining ones have stored every committed entry.
    fn stop_redundant(&mut self, host: usize) -> Result<(), String> {
        switch_off(self.world, host);
        self.run_for(TRANSIT_NS)?;
        self.wait_until("the other replicas", |it| have_everything(it.world))
    }

    /// Stops all machines but one, which cannot catch up afterward. If it lacks a committed entry, this starts the others
    /// again and returns `false`.
    pub(super) fn stop_majority(&mut self, survivor: usize) -> Result<bool, String> {
        others(survivor).into_iter().for_each(|host| switch_off(self.world, host));
        self.run_for(TRANSIT_NS)?;
        let is_complete = have_everything(self.world);
        if !is_complete {
            switch_all_on(self.world);
        }
        Ok(is_complete)
    }

    /// Checks that nothing is committed for a time, and that `tidemill status` then shows no leader on any member.
    pub(super) fn expect_refusal(&mut self, time_ns: u64) -> Result<(), String> {
        self.run_for(TRANSIT_NS)?;
        let entry_count = self.world.oracle.entry_count();
        self.run_for(time_ns)?;
        self.wait_until("a report that there is no leader", |Self { world, .. }| {
            let members = (0..BROKER_COUNT).filter(|host| !world.is_foreign(*host));
            members
                .filter_map(|host| world.hosts[host].process.as_ref())
                .all(|it| it.view.live_leaders().is_empty())
        })?;
        if self.world.oracle.entry_count() > entry_count {
            return Err(format!("entries were committed without a majority{}", self.world.describe()));
        }
        Ok(())
    }

    pub(super) fn force_survivor(&mut self, survivor: usize) -> Result<(), String> {
        (0..BROKER_COUNT).for_each(|host| switch_off(self.world, host));
        force(self.world, survivor)?;
        switch_all_on(self.world);
        Ok(())
    }

    /// Waits until both sides report the volume of another cluster, and then replaces it with an empty one.
    pub(super) fn replace_foreign_volume(&mut self, host: usize) -> Result<(), String> {
        self.wait_until("a report of the foreign volume", |it| {
            let is_reported = |host| reports(it.world, host, Problem::ForeignBrokers);
            is_reported(host) && others(host).into_iter().any(is_reported)
        })?;
        self.run_for(SECOND_NS / 2)?;
        self.world.replace_disk(host);
        Ok(())
    }
}

/// Whether all machines that are switched on run, and have stored every committed entry.
fn have_everything(world: &World) -> bool {
    let mut processes = world.hosts_in_use().into_iter().map(|host| world.hosts[host].process.as_ref());
    processes.all(|process| process.is_some_and(|it| it.stores_all(&world.oracle)))
}
