//! Logs that lose whole files or their ends, and old copies that only one peer can recognize. Nothing that was acknowledged
//! may be lost while one intact copy exists, and every other loss must be reported.

use tidemill_cluster::Problem;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::{IoError, OpenOptions};
use tidemill_journal::Identity;

use super::mistakes::{Mistake, SHORT_NS, others, reports, restart, switch_all_on, switch_off};
use super::volume::Volume;
use super::{BROKER_COUNT, Operator};
use crate::host::directory_of;
use crate::injected_damage::log_blocks;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

/// More positions than the reports of a loss use.
const POSITION_GAP_MIN: i64 = 1_000;

pub const LOST_FILES: [Mistake; 5] = [
    Mistake { name: "short log beside a lagging replica", weight: 6, make: shorten_beside_lagging },
    Mistake { name: "short log in a running cluster", weight: 1, make: shorten_one },
    Mistake { name: "two short logs", weight: 1, make: shorten_two },
    Mistake { name: "three short logs", weight: 1, make: shorten_all },
    Mistake { name: "old copy with a late witness", weight: 2, make: roll_back_unseen },
];

#[derive(Clone, Copy)]
enum Damage {
    /// One or two of the newest segments are deleted.
    Deleted,
    /// The newest segment ends at a random byte.
    Truncated,
    /// The last blocks are zeros. Only a stored commit index shows that.
    Zeroed,
}

/// Stops a machine and damages the log of each of its partitions.
fn shorten(world: &mut World, host: usize, damage: Damage) -> Result<(), String> {
    switch_off(world, host);
    let disk = world.hosts[host].disk.clone();
    for partition in world.oracle.catalog.partitions() {
        let directory = directory_of(partition).join("journal");
        let identity = Identity { cluster: world.hosts[host].site.cluster_id, partition: partition.get() };
        let blocks = log_blocks(&disk, &directory, identity);
        let Some(last) = blocks.last() else { continue };
        let (files, rng) = (disk.files(), &mut world.rng);
        let end = (last.place.offset + last.place.bytes) as usize;
        let damaged = disk.inspect(|| -> Result<(), IoError> {
            match damage {
                Damage::Deleted => {
                    files.unlink(&last.path)?;
                    let previous =
                        blocks.iter().rfind(|it| it.path != last.path).filter(|_| rng.permille(200));
                    previous.into_iter().try_for_each(|it| files.unlink(&it.path))?;
                    files.sync_directory(&directory)
                }
                Damage::Truncated => {
                    let file =
                        files.open(&last.path, OpenOptions { write: true, ..OpenOptions::default() })?;
                    files.truncate(&file, rng.below(end) as u64).and_then(|()| files.sync_data(&file))
                }
                Damage::Zeroed => Ok(()),
            }
        });
        damaged.map_err(|error| error.to_string())?;
        if let Damage::Zeroed = damage {
            let newest = Vec::from_iter(blocks.iter().filter(|it| it.path == last.path));
            let start = newest[rng.below(newest.len())].place.offset as usize;
            disk.overwrite(&last.path, start, &vec![0; end - start]);
        }
        world.counts.add_named("shortened logs".to_owned(), 1);
    }
    world.trace.event(world.now_ns, "logs shortened", &[host as i64, damage as i64], String::new);
    Ok(())
}

fn file_damage(world: &mut World) -> Damage {
    world.rng.pick(&[Damage::Deleted, Damage::Truncated])
}

fn commit_something(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let content = operator.world.now_ns.to_string();
    operator.put_through(host, "progress", &content)
}

fn expect_no_loss(operator: &mut Operator<'_>) -> Result<(), String> {
    switch_all_on(operator.world);
    operator.wait_for_recovery()?;
    match (0..BROKER_COUNT).find(|host| reports(operator.world, *host, Problem::DataLoss)) {
        Some(host) => Err(format!("machine {host} reports a loss, although a majority was intact")),
        None => Ok(()),
    }
}

/// The damaged replica and a lagging one start without the third, which alone has everything.
fn shorten_beside_lagging(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let [lagging, intact] = others(host);
    switch_off(operator.world, lagging);
    if operator.world.rng.permille(500) {
        // A start begins a new segment.
        restart(operator.world, host);
    }
    commit_something(operator, intact)?;
    let is_zeroed = operator.world.rng.permille(300);
    if is_zeroed {
        // Without its peer, the replica receives no more entries. A second later, it has stored its commit index.
        operator.world.faults.is_paused = true;
        operator.pause_clients_without_quorum()?;
        operator.run_for(SECOND_NS)?;
    }
    switch_off(operator.world, intact);
    let damage = if is_zeroed && operator.has_stored_its_end(host) {
        Damage::Zeroed
    } else {
        file_damage(operator.world)
    };
    shorten(operator.world, host, damage)?;
    if is_zeroed {
        operator.world.faults.is_paused = false;
        operator.resume_clients();
    }
    switch_all_on(operator.world);
    switch_off(operator.world, intact);
    operator.run_for(2 * SHORT_NS)?;
    expect_no_loss(operator)
}

fn shorten_one(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let damage = file_damage(operator.world);
    shorten(operator.world, host, damage)?;
    expect_no_loss(operator)
}

/// The damaged replicas may have had entries that the intact one lacks, so they report a possible loss.
fn shorten_two(operator: &mut Operator<'_>, intact: usize) -> Result<(), String> {
    if !operator.stop_majority(intact)? {
        return Ok(());
    }
    for host in others(intact) {
        // A deleted file could include the entry of a snapshot. The replica would then lose its vote for good.
        if operator.has_snapshots(host) {
            break;
        }
        let damage = file_damage(operator.world);
        shorten(operator.world, host, damage)?;
        if operator.has_empty_log(host) {
            break;
        }
    }
    switch_all_on(operator.world);
    operator.acknowledge_losses()
}

/// The highest next position among the replicas of partition 1.
fn catalog_position(world: &World) -> i64 {
    let replicas =
        world.hosts.iter().flat_map(|it| it.replicas()).filter(|it| it.id() == PartitionId::CATALOG);
    replicas.map(|it| it.engine().next_position()).max().unwrap_or(0)
}

/// All machines lose the files that they have written since their last start.
fn shorten_all(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    // The checks of clients and backups assume that nothing acknowledged is lost.
    if operator.backups.is_some() {
        return Ok(());
    }
    // An entry in flight would be committed while the machines are not observed.
    operator.world.faults.is_paused = true;
    operator.pause_clients()?;
    let world = &mut *operator.world;
    (0..BROKER_COUNT).for_each(|host| switch_off(world, host));
    let volumes = Volume::copy_all(world);
    world.hosts.iter_mut().for_each(|host| host.is_unobserved = true);
    switch_all_on(world);
    commit_something(operator, host)?;
    let world = &mut *operator.world;
    let lost_end = catalog_position(world);
    (0..BROKER_COUNT).for_each(|host| switch_off(world, host));
    for (earlier, later) in volumes.into_iter().zip(Volume::copy_all(world)) {
        later.with_logs_of(earlier).attach(world)?;
    }
    world.hosts.iter_mut().for_each(|host| host.is_unobserved = false);
    switch_all_on(world);
    operator.wait_until("a report of the loss on all brokers", |it| {
        (0..BROKER_COUNT).all(|host| reports(it.world, host, Problem::DataLoss))
    })?;
    operator.wait_until("a gap after the lost positions", |it| {
        catalog_position(it.world) >= lost_end + POSITION_GAP_MIN
    })?;
    operator.world.faults.is_paused = false;
    operator.resume_clients();
    operator.acknowledge_losses()
}

/// Only the broker that starts last knows that a disk is an old copy.
fn roll_back_unseen(operator: &mut Operator<'_>, host: usize) -> Result<(), String> {
    let [lagging, witness] = others(host);
    operator.wait_until("the first epoch", |it| {
        let epochs = &it.world.hosts[host].site.epochs;
        epochs.own.latest().is_some() && epochs.peers.len() == BROKER_COUNT - 1
    })?;
    operator.world.faults.is_paused = true;
    switch_off(operator.world, lagging);
    let volume = Volume::copy_all(operator.world).swap_remove(host);
    switch_off(operator.world, host);
    operator.world.hosts[host].is_off = false;
    operator.wait_until("a later epoch", |it| volume.is_known_to_be_old(&it.world.hosts[witness]))?;
    commit_something(operator, witness)?;
    switch_off(operator.world, witness);
    volume.attach(operator.world)?;
    let world = &mut *operator.world;
    for (host, delay_ms) in [(host, 1), (lagging, 1), (witness, 2_500)] {
        (world.hosts[host].is_off, world.hosts[host].restart_ns) = (false, world.now_ns + delay_ms * MS_NS);
    }
    operator.run_for(SHORT_NS)?;
    operator.world.faults.is_paused = false;
    expect_no_loss(operator)
}

impl Operator<'_> {
    /// Stops new requests, without waiting for a machine that is switched off.
    fn pause_clients_without_quorum(&mut self) -> Result<(), String> {
        (self.world.common.is_paused, self.next_commands_ns) = (true, u64::MAX);
        self.run_for(SECOND_NS)
    }

    /// Whether the hard state of each replica has a commit index at the end of its log.
    fn has_stored_its_end(&self, host: usize) -> bool {
        let mut replicas = self.world.hosts[host].replicas().peekable();
        replicas.peek().is_some()
            && replicas.all(|it| it.stored_commit_index() == it.journal().last_index().get())
    }

    fn has_snapshots(&self, host: usize) -> bool {
        self.world.hosts[host]
            .disk
            .paths()
            .iter()
            .any(|path| path.parent().is_some_and(|it| it.ends_with("snapshots")))
    }

    fn has_empty_log(&self, host: usize) -> bool {
        let host = &self.world.hosts[host];
        self.world.oracle.catalog.partitions().into_iter().any(|partition| {
            let identity = Identity { cluster: host.site.cluster_id, partition: partition.get() };
            log_blocks(&host.disk, &directory_of(partition).join("journal"), identity).is_empty()
        })
    }
}
