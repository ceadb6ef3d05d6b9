//! Faults of a cluster's surroundings: lasting cuts, wrong clocks, copied and rolled-back disks, and disks that return after
//! a forced recovery. The cluster must make progress wherever a majority can communicate, and report any loss of data.

use tidemill_cluster::{Problem, Topic};
use tidemill_core::ids::PartitionId;
use tidemill_dispatch::commands::CreateTopic;
use tidemill_net::gossip::MemberState;
use tidemill_raft::generation_of;
use tidemill_shard::ShardOrder;

use super::mistakes::{Mistake, SHORT_NS, others, reports, restart, switch_all_on, switch_off};
use super::volume::Volume;
use super::{BROKER_COUNT, Operator, TICK_NS};
use crate::host::{Host, Process};
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

pub const SURROUNDINGS: [Mistake; 8] = [
    Mistake { name: "lasting cut", weight: 3, make: cut_link },
    Mistake { name: "delayed subscriptions", weight: 2, make: delay_subscriptions },
    Mistake { name: "wrong clock", weight: 3, make: step_one_clock },
    Mistake { name: "all clocks ahead", weight: 1, make: step_all_clocks },
    Mistake { name: "two clocks behind", weight: 1, make: step_majority_back },
    Mistake { name: "copied disk", weight: 2, make: start_copy },
    Mistake { name: "rolled-back disk", weight: 3, make: roll_back },
    Mistake { name: "returning disk", weight: 3, make: return_after_forced_recovery },
];

const LOST_TOPIC: &str = "lost";

fn processes(world: &World) -> impl Iterator<Item = &Process> {
    world.hosts.iter().filter_map(|host| host.process.as_ref())
}

fn all_report(world: &World, problem: Problem) -> bool {
    (0..BROKER_COUNT).all(|host| reports(world, host, problem))
}

/// The latest time in each replica that has records.
fn log_times(world: &World) -> impl Iterator<Item = (PartitionId, i64)> {
    let replicas = processes(world).flat_map(Process::replicas);
    replicas.filter_map(|it| Some((it.id(), it.engine().log_time_ms().filter(|ms| *ms > 0)?)))
}

/// The latest time in any log.
fn log_time_ms(world: &World) -> i64 {
    log_times(world).map(|(_, ms)| ms).max().unwrap_or(0)
}

/// Cuts the link from the leader of partition 1 to one follower, in one or both directions. Each broker must keep serving.
fn cut_link(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let world = &mut *operator.world;
    let leader = world.leader_of(PartitionId::FIRST).unwrap_or(host);
    let (other, direction) = (world.rng.pick(&others(leader)), world.rng.below(4));
    world.cut_off(leader, &[other], direction != 2, direction != 3);
    operator.wait_until("a report of the link", |it| {
        [leader, other].iter().all(|end| reports(it.world, *end, Problem::Links))
    })?;
    for host in 0..BROKER_COUNT {
        let content = operator.world.now_ns.to_string();
        operator.put_through(host, "progress", &content)?;
    }
    operator.wait_for_recovery()?;
    operator.world.network.heal_all();
    operator.wait_until("the direct link", |it| {
        (0..BROKER_COUNT).all(|host| !reports(it.world, host, Problem::Links))
    })
}

/// Cuts the link between two leaders, and at once creates instances and publishes their short-lived messages through the third
/// broker. Each message must reach its instance.
fn delay_subscriptions(operator: &mut Operator<'_>, _: usize) -> Result<(), String> {
    let world = &mut *operator.world;
    let leaders = [1, 2].map(|id| world.leader_of(PartitionId::new(id)?));
    let [Some(first), Some(second)] = leaders else { return Ok(()) };
    let third = others(first).into_iter().find(|host| *host != second).expect("there are three brokers");
    world.faults.is_paused = true;
    operator.pause_clients()?;
    let world = &mut *operator.world;
    if first != second {
        world.cut_off(first, &[second], true, true);
    }
    let orders = Vec::from_iter((0..4).map(|_| world.common.script_paid_order(300)));
    operator.wait_until("the orders", |Operator { world, .. }| {
        let client = &mut world.clients[0];
        if client.call.is_none() {
            (client.host, client.next_ns) = (third, world.now_ns);
        }
        client.call.is_none() && world.common.script.is_empty()
    })?;
    operator.wait_until("the delivery of the messages", |Operator { world, .. }| {
        let ledger = &world.oracle.ledger;
        orders.iter().filter(|(_, payment)| ledger.has_done(*payment)).all(|(order, _)| {
            let is_paid = |instance: &i64| ledger.jobs.values().any(|job| job.instance == *instance);
            world.history.created.get(order).is_none_or(is_paid)
        })
    })?;
    operator.world.network.heal_all();
    operator.world.faults.is_paused = false;
    operator.resume_clients();
    Ok(())
}

/// The clock of a leader steps forward or back. No log may get its time, and it must give up its partitions.
fn step_one_clock(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    // With a second broker down, a restarted one could not tell which of two clocks is wrong.
    operator.world.faults.is_paused = true;
    operator.wait_for_clocks()?;
    let world = &mut *operator.world;
    let host = world.leader_of(PartitionId::FIRST).unwrap_or(host);
    let step_ms = world.rng.pick(&[-1, 1]) * world.rng.pick(&[8_000, 7_200_000, 300_000_000_000]);
    world.shift_wall(host, step_ms);
    if world.rng.permille(300) {
        restart(world, host);
    }
    operator.wait_until("the report of the clock, and other leaders", |it| {
        let leads = it.world.hosts[host].process.as_ref().is_none_or(|it| it.served().next().is_some());
        all_report(it.world, Problem::Clock) && !leads
    })?;
    let content = operator.world.now_ns.to_string();
    operator.put_through(host, "progress", &content)?;
    let world = &mut *operator.world;
    world.shift_wall(host, -step_ms);
    world.faults.is_paused = false;
    world.wall_max_ms = world.wall_ms(host);
    if log_time_ms(world).abs_diff(world.wall_ms(host)) > 4_000 {
        return Err(format!("a log has the time of the wrong clock{}", world.describe()));
    }
    operator.wait_for_clocks()
}

/// No comparison shows this error. When it has been corrected, the logs must return to the right time.
fn step_all_clocks(operator: &mut Operator<'_>, _: usize) -> Result<(), String> {
    // The checks of a restore to a time need one scale of time.
    if operator.backups.is_some() {
        return Ok(());
    }
    // The run cannot end if a timer or a job timeout remains late by this much.
    const STEP_MS: i64 = 7_200_000;
    // A broker that restarts during the error does not know the right time afterwards, and needs an operator.
    operator.world.faults.is_paused = true;
    operator.wait_for_clocks()?;
    operator.wait_for_recovery()?;
    operator.run_for(SECOND_NS)?;
    (0..BROKER_COUNT).for_each(|host| operator.world.shift_wall(host, STEP_MS));
    operator.wait_until("a log with the wrong time", |it| {
        log_time_ms(it.world) > it.world.wall_ms(0) - STEP_MS / 2
    })?;
    operator.run_for(SECOND_NS)?;
    (0..BROKER_COUNT).for_each(|host| operator.world.shift_wall(host, -STEP_MS));
    operator.world.wall_max_ms = operator.world.wall_ms(0);
    operator
        .wait_until("the right time in all logs", |it| log_time_ms(it.world) < it.world.wall_ms(0) + 5_000)?;
    operator.world.faults.is_paused = false;
    operator.wait_for_clocks()
}

/// Two clocks agree on an earlier time. No log may follow them, because its timers would fire early after the correction.
fn step_majority_back(operator: &mut Operator<'_>, right: usize) -> Result<(), String> {
    if operator.backups.is_some() {
        return Ok(());
    }
    const STEP_MS: i64 = 3_600_000;
    operator.world.faults.is_paused = true;
    operator.wait_for_clocks()?;
    // The first record of a new partition gets the wrong time.
    let before_ms = operator.world.wall_ms(right);
    let written = Vec::from_iter(log_times(operator.world).map(|(id, _)| id));
    others(right).into_iter().for_each(|host| operator.world.shift_wall(host, -STEP_MS));
    operator.wait_until("a report of the logs", |it| {
        (0..BROKER_COUNT).any(|host| reports(it.world, host, Problem::LogAhead))
    })?;
    operator.run_for(2 * SECOND_NS)?;
    if log_times(operator.world).any(|(id, ms)| written.contains(&id) && ms < before_ms - STEP_MS / 2) {
        return Err(format!("a log has followed the wrong clocks{}", operator.world.describe()));
    }
    others(right).into_iter().for_each(|host| operator.world.shift_wall(host, STEP_MS));
    operator.world.faults.is_paused = false;
    operator.wait_for_clocks()
}

/// A copy of a disk starts at another address while its original runs. It must never connect, and must learn why.
fn start_copy(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    // If the original were killed, the copy could rightly take its place.
    operator.world.faults.is_paused = true;
    operator.wait_for_clocks()?;
    operator.run_for(SHORT_NS)?;
    let world = &mut *operator.world;
    if world.rng.permille(500) {
        operator.volumes = Volume::copy_all(world);
    }
    let mut copy = operator.volumes[host].attach_elsewhere(world)?;
    copy.boot(&world.swarm, world.now_ns, world.wall_ms(host)).map_err(|fatal| fatal.to_string())?;
    let mut is_admitted = false;
    operator.wait_until("the refusal of the copy", |it| {
        let view = &tick_outside(&mut copy, it.world).view;
        is_admitted |= view.peers().iter().any(|peer| peer.member.state == MemberState::Alive);
        is_admitted || view.reports().rival().is_some_and(|rival| rival.was_first)
    })?;
    operator.world.network.crash(crate::site::address(copy.site.number).ip(), false);
    operator.world.faults.is_paused = false;
    if is_admitted { Err("the copy of a disk has joined the cluster".to_owned()) } else { Ok(()) }
}

/// Runs the threads of a machine that the world does not drive.
fn tick_outside<'a>(host: &'a mut Host, world: &mut World) -> &'a Process {
    let process = host.process.as_mut().expect("it was started");
    process.time.advance_ns(TICK_NS);
    process.run_peer_port(world.now_ns);
    for shard in 0..process.shards.len() {
        process.turn(shard, world.now_ns, &mut world.rng).expect("its disk has no faults");
    }
    process
}

/// An old copy and a lagging replica must not elect a leader, because only the third broker has the latest entries.
fn roll_back(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let [lagging, current] = others(host);
    operator.wait_until("the first epoch", |it| it.world.hosts[host].site.epochs.own.latest().is_some())?;
    operator.volumes = Volume::copy_all(operator.world);
    if operator.world.rng.permille(700) {
        restart(operator.world, host);
    }
    operator
        .wait_until("a later epoch", |it| it.volumes[host].is_known_to_be_old(&it.world.hosts[lagging]))?;
    operator.wait_for_recovery()?;
    switch_off(operator.world, lagging);
    let content = operator.world.now_ns.to_string();
    operator.put_through(current, "progress", &content)?;
    switch_off(operator.world, current);
    operator.volumes[host].attach(operator.world)?;
    switch_all_on(operator.world);
    switch_off(operator.world, current);
    operator.expect_refusal(SHORT_NS + SECOND_NS)?;
    switch_all_on(operator.world);
    operator.wait_for_recovery()?;
    match (0..BROKER_COUNT).find(|host| reports(operator.world, *host, Problem::DataLoss)) {
        Some(host) => Err(format!("machine {host} reports a loss, although a majority was intact")),
        None => Ok(()),
    }
}

/// Two brokers commit entries, and perhaps a topic, that a forced recovery of the third one discards. One of them returns with
/// its disk. It must drop what it has derived from those entries, and all brokers must report the loss.
fn return_after_forced_recovery(operator: &mut Operator<'_>, survivor: usize) -> Result<(), String> {
    let [returning, wiped] = others(survivor);
    // The checks of clients assume that nothing acknowledged is lost.
    operator.pause_clients()?;
    if !operator.stop_majority(survivor)? {
        operator.resume_clients();
        return Ok(());
    }
    let next_archive_ns = std::mem::replace(&mut operator.next_archive_ns, u64::MAX);
    let world = &mut *operator.world;
    switch_off(world, survivor);
    for host in [returning, wiped] {
        (world.hosts[host].is_unobserved, world.hosts[host].is_off) = (true, false);
    }
    operator.put_through(returning, "discarded", "yes")?;
    let has_lost_topic =
        |world: &World| world.hosts[returning].site.topics.iter().any(|it| it.name == LOST_TOPIC);
    let mut next_ns = 0;
    operator.wait_until("the lost topic", |it| {
        let process = it.world.hosts[returning].process.as_mut();
        if let Some(process) = process.filter(|_| it.changes_topics && it.world.now_ns >= next_ns) {
            let topic = Topic { name: LOST_TOPIC.to_owned(), ..Topic::default_one(1, BROKER_COUNT as u32) };
            (process.gateway_ns, next_ns) = (it.world.now_ns, it.world.now_ns + SECOND_NS);
            // A refused call is repeated.
            let _ = process.gateway.start_call(CreateTopic(topic).into(), process.monotonic_ns());
        }
        !it.changes_topics || has_lost_topic(it.world)
    })?;
    // A replica stores its commit index twice per second.
    operator.world.faults.is_paused = true;
    operator.put_through(returning, "discarded", "again")?;
    operator.run_for(SECOND_NS)?;
    operator.world.faults.is_paused = false;
    operator.world.replace_disk(wiped);
    operator.world.hosts[wiped].is_unobserved = false;
    operator.world.oracle.copies.unobserved = Some(returning);
    operator.force_survivor(survivor)?;
    operator.wait_until("the end of the discarded state", |it| {
        let world = &*it.world;
        let generation =
            |host: usize, id| Some(generation_of(world.hosts[host].replica(id)?.leadership().term));
        let has_rejoined =
            |id| generation(survivor, id).is_some() && generation(returning, id) == generation(survivor, id);
        let process = world.hosts[returning].process.as_ref().filter(|it| it.is_whole());
        process.is_some_and(|it| {
            it.view.catalog().is_confirmed() && it.view.catalog().metadata().get("discarded").is_none()
        }) && process.is_some_and(|it| it.view.catalog().replacement().is_none())
            && !has_lost_topic(world)
            && world.oracle.catalog.partitions().into_iter().all(has_rejoined)
    })?;
    operator
        .wait_until("a report of the loss on all brokers", |it| all_report(it.world, Problem::DataLoss))?;
    restart(operator.world, returning);
    (operator.world.hosts[returning].is_unobserved, operator.next_archive_ns) = (false, next_archive_ns);
    operator.resume_clients();
    operator.acknowledge_losses()?;
    operator.world.oracle.copies.unobserved = None;
    Ok(())
}

/// Sends a change of an entry, unless the broker has it already. Returns whether it has.
fn put(world: &mut World, host: usize, name: &str, content: &str) -> bool {
    let now_ns = world.now_ns;
    let Some(process) = world.hosts[host].process.as_mut() else { return false };
    let metadata = process.view.catalog().metadata();
    let is_done = process.view.catalog().is_confirmed() && metadata.get(name).unwrap_or_default() == content;
    if !is_done && (now_ns / TICK_NS).is_multiple_of(4) {
        let run = &mut process.shards[process.view.map().shard_of(PartitionId::FIRST)];
        run.next_ns = run.next_ns.min(now_ns + MS_NS);
        run.orders
            .send(ShardOrder::PutMetadata(metadata.put_command(name, content)))
            .expect("the shard runs");
    }
    is_done
}

impl Operator<'_> {
    /// Waits until no client or administrator has a call in progress.
    pub(super) fn pause_clients(&mut self) -> Result<(), String> {
        (self.world.common.is_paused, self.next_commands_ns) = (true, u64::MAX);
        for client in &mut self.world.clients {
            if let (Some(stream), Some(process)) =
                (client.stream.take(), &mut self.world.hosts[client.host].process)
            {
                process.gateway.forget(stream);
            }
        }
        self.wait_until("idle clients", |it| it.world.clients.iter().all(|client| client.call.is_none()))?;
        self.wait_for_configuration()
    }

    pub(super) fn resume_clients(&mut self) {
        (self.world.common.is_paused, self.next_commands_ns) = (false, 0);
    }

    /// Commits a metadata entry through a broker, which needs both directions between it and the leader.
    pub(super) fn put_through(&mut self, host: usize, name: &str, content: &str) -> Result<(), String> {
        self.wait_until(&format!("a commit through machine {host}"), |it| put(it.world, host, name, content))
    }

    /// Waits until all brokers are connected and agree on the time.
    fn wait_for_clocks(&mut self) -> Result<(), String> {
        self.wait_until("equal clocks", |it| {
            let is_confirmed =
                |it: &Process| it.view.reports().is_clock_confirmed() && it.view.peers().len() == 2;
            processes(it.world).filter(|it| is_confirmed(it)).count() == BROKER_COUNT
                && (0..BROKER_COUNT).all(|host| !reports(it.world, host, Problem::Clock))
        })
    }

    pub(super) fn acknowledge_losses(&mut self) -> Result<(), String> {
        self.wait_for_recovery()?;
        let mut quiet_since_ns = self.world.now_ns;
        self.wait_until("the end of the reports", |it| {
            let metadata = it.world.hosts[0].process.as_ref().map(|it| it.view.catalog().metadata());
            if let Some((name, _)) = metadata.as_ref().and_then(|it| it.losses().next()) {
                put(it.world, 0, name, "");
            }
            if (0..BROKER_COUNT).any(|host| {
                it.world.hosts[host].process.is_none() || reports(it.world, host, Problem::DataLoss)
            }) {
                quiet_since_ns = it.world.now_ns;
            }
            it.world.now_ns >= quiet_since_ns + SECOND_NS
        })
    }
}
