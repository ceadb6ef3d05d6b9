//! An operator makes backups, and repeatedly restores the cluster or promotes its standby, while the faults of a random run
//! continue.

use tidemill_backup::RestoreTarget;
use tidemill_partition::Partition;

use crate::backups::Backups;
use crate::host::Host;
use crate::rng::Rng;
use crate::swarm::{MS_NS, SECOND_NS, Swarm};
use crate::trace::Trace;
use crate::world::World;
use crate::{Outcome, Plan, run_world};

/// Mean time between two actions of the operator. The brokers archive their logs as often.
const ACTION_NS: u64 = 500 * MS_NS;
/// Time in which a restored cluster is usually complete.
const SEEDING_NS: u64 = 3 * SECOND_NS;
/// Maximum time for a cluster without faults to become complete, or to archive its log.
const PATIENCE_NS: u64 = 60 * SECOND_NS;

/// Runs the scenario. The seed chooses the number of brokers, unless the plan does.
pub fn run(plan: &Plan, trace: Trace) -> Outcome {
    let mut rng = Rng::new(plan.seed, 12);
    let brokers = plan.brokers.unwrap_or(rng.pick(&[1, 3, 3, 3, 3, 3, 3, 5]));
    let mut swarm = Swarm::of_seed(plan.seed, plan.seconds, Some(brokers)).with_losses(plan.seed);
    swarm.has_backups = true;
    swarm.replication_factor = 3.min(brokers as u32);
    swarm.think_ns = swarm.think_ns.clamp(50 * MS_NS, 100 * MS_NS);
    // A restore to a time requires clocks that agree.
    swarm.faults.clock_jump = 0;
    if brokers > 1 {
        // No disk may be replaced while another one is damaged, so most runs have no damage.
        if rng.permille(700) {
            (swarm.faults.log_damage, swarm.faults.snapshot_damage) = (0, 0);
        }
        swarm.faults.wipe = rng.pick(&[2, 4]) * SECOND_NS;
        swarm.faults.members = rng.pick(&[2, 4]) * SECOND_NS;
    }
    let promotes = plan.seed.is_multiple_of(2);
    run_world(World::new(plan.seed, swarm.with_policies_of(plan), trace), |world| {
        world.run_with(|world| operate(world, promotes))
    })
}

/// `promotes` is whether the run ends with a promotion instead of a restore.
fn operate(world: &mut World, promotes: bool) -> Result<(), String> {
    let mut backups = Backups::new()?;
    // A standby needs a cluster that lives long enough for several backups, so such runs have fewer restores.
    let weights = world.rng.pick(&[[6, 5, 3, 2, 1, 1], [12, 8, 1, 1, 3, 3]]);
    while world.now_ns < world.swarm.faults_ns {
        let pause_ns = world.rng.around(ACTION_NS);
        world.run_until(world.now_ns + pause_ns)?;
        backups.archive_logs(world)?;
        backups.follow(world)?;
        // With these weights, a restored cluster usually runs for some seconds.
        match world.rng.weighted(&weights) {
            0 => {}
            1 => drop(backups.create(world)?),
            2 => {
                if backups.restore_any(world)? {
                    watch_seeds(world)?;
                }
            }
            3 => backups.restore_one_again(world)?,
            4 => backups.delete_any(world)?,
            _ => {
                if backups.promote(world)? {
                    watch_seeds(world)?;
                }
            }
        }
    }
    world.heal();
    if !world.common.is_deployed {
        // Commands between shards are otherwise lost and delayed until the end, which can make every deployment time out.
        (world.swarm.delay_permille, world.swarm.loss_permille) = (0, 0);
    }
    restore_latest_and_replace_disk(world, &mut backups, promotes)
}

/// Whatever happened before, the cluster can be backed up, archives its log, can be restored or replaced by its
/// standby, and replaces a disk.
fn restore_latest_and_replace_disk(
    world: &mut World,
    backups: &mut Backups,
    promotes: bool,
) -> Result<(), String> {
    wait_until(world, "a complete cluster", |world| Ok(world.common.is_deployed && world.is_whole()))?;
    wait_until(world, "a backup", |world| {
        // A broker's log shipping begins with its start, and retains the log after the backup.
        backups.archive_logs(world)?;
        backups.create(world)
    })?;
    world.run_until(world.now_ns + ACTION_NS)?;
    let time_ms = world.wall_ms(0);
    wait_until(world, "archived log", |world| {
        backups.archive_logs(world)?;
        Ok(backups.latest_ms()? >= Some(time_ms))
    })?;
    if promotes {
        wait_until(world, "the standby", |world| {
            backups.archive_logs(world)?;
            backups.follow(world)?;
            Ok(backups.standby_ms()? >= Some(time_ms) && backups.promote(world)?)
        })?;
    } else {
        backups.restore(world, RestoreTarget::Latest)?;
    }
    watch_seeds(world)?;
    wait_until(world, "a complete restored cluster", |world| Ok(world.is_whole()))?;
    let host = world.rng.below(world.hosts.len());
    world.wipe(host);
    wait_until(world, "the replaced disk", |world| {
        let mut processes = world.hosts.iter().filter_map(|host| host.process.as_ref());
        Ok(world.is_whole() && processes.all(|process| process.stores_all(&world.oracle)))
    })?;
    backups.restore_one_again(world)?;
    // Clients still start instances when the machine is back.
    world.run_until(world.now_ns + 2 * ACTION_NS)
}

/// Runs until a restored cluster is complete, or for [`SEEDING_NS`]. Until then, no replica may accept commands that only it
/// would store.
fn watch_seeds(world: &mut World) -> Result<(), String> {
    let end_ns = world.now_ns + SEEDING_NS;
    while world.hosts.len() > 1 && !world.is_whole() && world.now_ns < end_ns {
        let is_alone = |replica: &&Partition| {
            replica.unavailable().is_none() && replica.configuration().voters.len() == 1
        };
        let alone = world.hosts.iter().flat_map(Host::replicas).find(is_alone).map(Partition::id);
        if let Some(partition) = alone {
            return Err(format!("restored partition {partition} accepts commands with a single voter"));
        }
        world.step(end_ns)?;
    }
    Ok(())
}

fn wait_until(
    world: &mut World,
    what: &str,
    mut is_done: impl FnMut(&mut World) -> Result<bool, String>,
) -> Result<(), String> {
    let end_ns = world.now_ns + PATIENCE_NS;
    while !is_done(world)? {
        if world.now_ns >= end_ns {
            return Err(format!("waited a minute after the faults for {what}{}", world.describe()));
        }
        world.run_until(world.now_ns + ACTION_NS)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::PartitionId;

    use super::*;

    /// The leader's shards stall while its archiver runs, and the new leader has not archived anything yet.
    fn archive_on_deposed_leader(trusts_itself: bool) -> Result<(), String> {
        let mut swarm = Swarm::of_seed(1, 20, Some(3)).calm();
        (swarm.has_backups, swarm.replication_factor, swarm.partition_count) = (true, 3, 1);
        let (world, mut backups) = (&mut World::new(1, swarm, Trace::default()), Backups::new()?);
        wait_until(world, "a complete cluster", |world| Ok(world.common.is_deployed && world.is_whole()))?;
        wait_until(world, "a backup", |world| {
            backups.archive_logs(world).and_then(|()| backups.create(world))
        })?;
        wait_until(world, "archived log", |world| {
            backups.archive_logs(world).and_then(|()| Ok(backups.latest_ms()?.is_some()))
        })?;
        let leader = world.leader_of(PartitionId::FIRST).unwrap();
        world.hosts[leader]
            .process
            .as_mut()
            .unwrap()
            .shards
            .iter_mut()
            .for_each(|it| it.stalled_until_ns = u64::MAX / 2);
        world.run_until(world.now_ns + 8 * SECOND_NS)?;
        for (number, host) in world.hosts.iter_mut().enumerate() {
            if number != leader {
                host.process.as_mut().unwrap().paused_until_ns = u64::MAX;
            } else if trusts_itself {
                host.replicas().for_each(|replica| replica.journal().set_confirmed_ms(i64::MAX));
            }
        }
        backups.archive_logs(world)
    }

    #[test]
    fn a_deposed_leader_reports_no_time_after_the_commits_of_its_successor() {
        archive_on_deposed_leader(false).unwrap();
        assert!(archive_on_deposed_leader(true).unwrap_err().contains("were committed"));
    }
}
