//! The scenario `careless-operator`: an operator restarts brokers with their old flags on wiped, stale and foreign volumes.
//! Meanwhile clients work and administrators change the configuration (`configuration/`). Some runs also create and
//! delete topics, and others have backups and a standby, and end with a restore or a promotion.
//!
//! After each mistake (`mistakes.rs`), the cluster must either recover with everything that it has acknowledged, or refuse
//! to serve and report why until the operator follows the manual.
//!
//! The scenarios `surroundings` and `lost-files` have the same operator and workload, and other faults (`surroundings.rs`,
//! `lost_files.rs`).

mod lost_files;
mod mistakes;
mod surroundings;
mod volume;

use tidemill_backup::RestoreTarget;
use tidemill_cluster::Topic;
use tidemill_dispatch::commands::{CreateTopic, DeleteTopic};
use tidemill_dispatch::simulated::ClientCall;

use crate::backups::Backups;
use crate::changes::expected::{Expected, ExpectedTopic};
use crate::configuration::Configuration;
use crate::rng::Rng;
use crate::swarm::{FaultTimes, MS_NS, SECOND_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;
use crate::{Outcome, Plan, run_world};
use mistakes::{MISTAKES, Mistake};
use surroundings::SURROUNDINGS;
use volume::Volume;

const BROKER_COUNT: usize = 3;
/// The time between two steps of the brokers' background threads.
const TICK_NS: u64 = 25 * MS_NS;
/// The mean times between two bursts of configuration changes, and between two rounds of the archivers and the standby.
const COMMANDS_NS: u64 = 500 * MS_NS;
const ARCHIVE_NS: u64 = 2_500 * MS_NS;
/// The run fails if the operator waits this long.
const PATIENCE_NS: u64 = 60 * SECOND_NS;

struct Operator<'a> {
    world: &'a mut World,
    expected: Expected,
    configuration: Configuration,
    next_commands_ns: u64,
    backups: Option<Backups>,
    next_archive_ns: u64,
    /// The backups of the simulator do not support topics, so a run has at most one of the two.
    changes_topics: bool,
    /// An old copy of each machine's disk.
    volumes: Vec<Volume>,
}

/// Runs the scenario.
pub fn run(plan: &Plan, trace: Trace) -> Outcome {
    run_world(World::new(plan.seed, swarm_of(plan), trace), |world| {
        world.run_with(|it| operate(it, &MISTAKES))
    })
}

/// Runs the scenario `surroundings`.
pub fn run_surroundings(plan: &Plan, trace: Trace) -> Outcome {
    run_world(World::new(plan.seed, swarm_of(plan), trace), |world| {
        world.run_with(|it| operate(it, &SURROUNDINGS))
    })
}

/// Runs the scenario `lost-files`.
pub fn run_lost_files(plan: &Plan, trace: Trace) -> Outcome {
    run_world(World::new(plan.seed, swarm_of(plan), trace), |world| {
        world.run_with(|it| operate(it, &lost_files::LOST_FILES))
    })
}

fn swarm_of(plan: &Plan) -> Swarm {
    let mut rng = Rng::new(plan.seed, 30);
    let mut swarm = Swarm::of_seed(plan.seed, plan.seconds, Some(BROKER_COUNT)).calm();
    (swarm.has_changes, swarm.has_backups) = (true, rng.permille(300));
    (swarm.replication_factor, swarm.partition_count) = (BROKER_COUNT as u32, rng.pick(&[1, 1, 2]));
    swarm.shard_counts.fill_with(|| rng.pick(&[1, 1, 1, 1, 1, 2]));
    (swarm.client_count, swarm.think_ns, swarm.wake_ns) = (2, 250 * MS_NS, MS_NS);
    (swarm.request_timeout_ms, swarm.job_timeout_ms) = (1_000, 1_000);
    (swarm.segment_bytes_min, swarm.segment_bytes_max) = (32 << 10, 64 << 10);
    (swarm.snapshot_log_bytes, swarm.compare_every) = (rng.pick(&[16 << 10, 64 << 10, 1 << 40]), 128);
    swarm.max_commands_in_batch = rng.pick(&[2, 100, 100, 100]);
    swarm.faults = FaultTimes { kill: 8 * SECOND_NS, transfer: 3 * SECOND_NS, ..FaultTimes::default() };
    swarm
}

fn operate(world: &mut World, mistakes: &[Mistake]) -> Result<(), String> {
    let mut operator = Operator {
        expected: Expected::new(&world.swarm),
        configuration: Configuration::new(),
        next_commands_ns: 0,
        backups: world.swarm.has_backups.then(Backups::new).transpose()?,
        next_archive_ns: 0,
        changes_topics: !world.swarm.has_backups && world.rng.permille(400),
        volumes: Vec::new(),
        world,
    };
    operator.wait_for_recovery()?;
    operator.volumes = Volume::copy_all(operator.world);
    loop {
        operator.work()?;
        let mistake =
            &mistakes[operator.world.rng.weighted(&Vec::from_iter(mistakes.iter().map(|it| it.weight)))];
        let world = &mut *operator.world;
        let host = world.rng.below(BROKER_COUNT);
        world.trace.event(world.now_ns, "mistake", &[host as i64], || mistake.name.to_owned());
        world.counts.add_named(format!("mistake: {}", mistake.name), 1);
        let made = (mistake.make)(&mut operator, host).and_then(|()| operator.wait_for_recovery());
        made.map_err(|what| format!("{}: {what}", mistake.name))?;
        if operator.world.now_ns >= operator.world.swarm.faults_ns {
            break;
        }
        if operator.world.rng.permille(500) {
            operator.volumes = Volume::copy_all(operator.world);
        }
    }
    operator.world.heal();
    operator.next_commands_ns = u64::MAX;
    operator.wait_for_configuration()?;
    operator.replace_cluster()
}

impl Operator<'_> {
    /// Changes the healthy cluster, so that the copies of the disks become outdated.
    fn work(&mut self) -> Result<(), String> {
        if self.changes_topics {
            self.create_or_delete_topic()?;
        }
        if let Some(backups) = &mut self.backups
            && (backups.restorable_ms(self.world)?.is_none() || self.world.rng.permille(400))
            && backups.create(self.world)?
        {
            self.world.hosts.iter_mut().for_each(|host| host.site.has_backups = true);
        }
        let pause_ns = self.world.rng.around(SECOND_NS / 2);
        self.run_for(pause_ns)?;
        self.wait_for_recovery()
    }

    fn create_or_delete_topic(&mut self) -> Result<(), String> {
        let existing = self.world.oracle.catalog.topics.get(1).cloned();
        let name = format!("topic-{}", self.world.oracle.catalog.rows.len());
        let topic = existing.clone().unwrap_or(Topic { name, ..Topic::default_one(1, BROKER_COUNT as u32) });
        match existing {
            Some(_) => self.expected.topics.remove(&topic.name),
            None => {
                let expected = ExpectedTopic { partition_count: 1, factor: topic.replication_factor };
                self.expected.topics.insert(topic.name.clone(), expected)
            }
        };
        let mut next_ns = 0;
        self.wait_until("the change of a topic", |Self { world, .. }| {
            if world.oracle.catalog.topic(&topic.name).is_some() != existing.is_some() {
                return true;
            }
            let process = world.hosts[world.rng.below(BROKER_COUNT)].process.as_mut();
            if let Some(process) = process.filter(|_| world.now_ns >= next_ns) {
                let call: ClientCall = match existing {
                    Some(_) => DeleteTopic(topic.clone()).into(),
                    None => CreateTopic(topic.clone()).into(),
                };
                (process.gateway_ns, next_ns) = (world.now_ns, world.now_ns + SECOND_NS);
                // A refused call is repeated.
                let _ = process.gateway.start_call(call, process.monotonic_ns());
            }
            false
        })
    }

    /// In a run with backups, restores the reported time or promotes the standby.
    fn replace_cluster(&mut self) -> Result<(), String> {
        let Some(mut backups) = self.backups.take() else { return Ok(()) };
        let world = &mut *self.world;
        backups.archive_logs(world)?;
        backups.follow(world)?;
        let time_ms = match (backups.restorable_ms(world)?, backups.standby_ms()?) {
            (_, Some(time_ms)) if world.rng.permille(500) => backups.promote(world).map(|_| time_ms)?,
            (Some(time_ms), _) => {
                backups.restore(world, RestoreTarget::Time(time_ms, None)).map(|()| time_ms)?
            }
            (None, _) => return Ok(()),
        };
        self.configuration.restore(world, time_ms)?;
        self.wait_for_recovery()?;
        if self.world.rng.permille(500) {
            let host = self.world.rng.below(BROKER_COUNT);
            self.volumes[host].attach(self.world)?;
            self.replace_foreign_volume(host)?;
            self.wait_for_recovery()?;
        }
        self.wait_for_configuration()
    }

    /// Waits until all replicas are complete, and all brokers have the requested topics.
    fn wait_for_recovery(&mut self) -> Result<(), String> {
        self.retry(|Self { world, expected, .. }| {
            let is_whole = world.common.is_deployed && world.is_whole();
            if is_whole { expected.compare(world) } else { Err("not all replicas are complete".to_owned()) }
        })
    }

    fn wait_for_configuration(&mut self) -> Result<(), String> {
        self.retry(|it| it.configuration.compare(it.world))
    }

    fn run_for(&mut self, time_ns: u64) -> Result<(), String> {
        let end_ns = self.world.now_ns + time_ns;
        self.wait_until("the time", |it| it.world.now_ns >= end_ns)
    }

    fn wait_until(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) -> Result<(), String> {
        self.retry(|it| holds(it).then_some(()).ok_or_else(|| format!("the operator still waits for {what}")))
    }

    /// Lets time pass until an attempt succeeds. If that takes too long, its last error is a violation.
    fn retry(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<(), String>) -> Result<(), String> {
        let end_ns = self.world.now_ns + PATIENCE_NS;
        while let Err(reason) = attempt(self) {
            if self.world.now_ns >= end_ns {
                return Err(format!("after a minute, {reason}{}", self.world.describe()));
            }
            self.tick()?;
        }
        Ok(())
    }

    fn tick(&mut self) -> Result<(), String> {
        let world = &mut *self.world;
        world.run_until(world.now_ns + TICK_NS)?;
        self.configuration.step(world)?;
        if world.now_ns >= self.next_commands_ns {
            self.next_commands_ns = world.now_ns + world.rng.around(COMMANDS_NS);
            self.configuration.start_commands(world);
        }
        if let Some(backups) = self.backups.as_mut().filter(|_| world.now_ns >= self.next_archive_ns) {
            self.next_archive_ns = world.now_ns + world.rng.around(ARCHIVE_NS);
            backups.archive_logs(world)?;
            backups.follow(world)?;
        }
        for process in world.hosts.iter().filter_map(|host| host.process.as_ref()) {
            if process.view.candidate().is_some() && process.view.catalog().metadata_revision() > 0 {
                return Err(format!("machine {} has metadata without a cluster", process.view.broker_id()));
            }
        }
        Ok(())
    }
}
