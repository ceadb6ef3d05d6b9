//! Forced recovery: most machines are lost for good, and an operator lets the remaining one continue alone.

use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;
use tidemill_core::ids::PartitionId;
use tidemill_partition::{ReplicaError, ReplicaSurvey};

/// Time between two losses, and maximum time until all replicas are back.
const WORK_NS: u64 = 2 * SECOND_NS;
const REJOIN_NS_MAX: u64 = 60 * SECOND_NS;
/// Delay until the other machines restart.
const HEAD_START_NS: u64 = 200 * MS_NS;

/// Repeatedly stops all machines and lets one of them continue alone, if it has all committed entries.
pub fn repeat_forced_recovery(world: &mut World) -> Result<(), String> {
    while world.now_ns < world.swarm.faults_ns {
        world.run_until(world.now_ns + WORK_NS)?;
        let end_ns = world.now_ns + REJOIN_NS_MAX;
        while !(world.common.is_deployed && world.is_whole()) {
            if world.now_ns >= end_ns {
                return Err("not all replicas are back a minute after one had to go on alone".to_owned());
            }
            world.run_until(world.now_ns + 100 * MS_NS)?;
        }
        (0..world.hosts.len()).for_each(|host| world.stop_process(host, true));
        force_one(world)?;
    }
    Ok(())
}

fn force_one(world: &mut World) -> Result<(), String> {
    let partitions = PartitionId::up_to(world.swarm.partition_count);
    let all: Vec<Vec<ReplicaSurvey>> = world
        .hosts
        .iter()
        .map(|host| {
            partitions.clone().map(|partition| host.with_replica(partition, |it| it.survey())).collect()
        })
        .collect::<Result<_, ReplicaError>>()
        .map_err(|error| error.to_string())?;
    let end = |host: usize, place: usize| (all[host][place].last_term, all[host][place].last_index);
    let is_best = |host: &usize| {
        let has_most = |place| (0..all.len()).all(|other| end(other, place) <= end(*host, place));
        (0..all[*host].len()).all(has_most)
    };
    let fit: Vec<usize> = (0..all.len()).filter(is_best).collect();
    if fit.is_empty() {
        return Ok(());
    }
    let survivor = fit[world.rng.below(fit.len())];
    force(world, survivor)?;
    for host in 0..all.len() {
        if host != survivor && world.rng.permille(300) {
            world.replace_disk(host);
        }
        let head_start_ns = if host == survivor { 0 } else { HEAD_START_NS };
        world.hosts[host].restart_ns = world.now_ns + MS_NS + head_start_ns;
    }
    Ok(())
}

/// Does what `tidemill cluster force` does on a stopped machine that has a replica of every partition.
pub fn force(world: &mut World, survivor: usize) -> Result<(), String> {
    for partition in world.oracle.catalog.partitions() {
        world.hosts[survivor]
            .with_replica(partition, |it| it.order_force(&it.survey()?))
            .map_err(|error| error.to_string())?;
    }
    world.counts.forced_machines += 1;
    world.trace.event(world.now_ns, "forced", &[survivor as i64], String::new);
    Ok(())
}
