//! Restores the machines from the store, and compares the result with what was committed.

use std::sync::Arc;

use tidemill_backup::{Progress, RestorePoint, RestoreTarget, Store, find};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::Token;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::limits::IO_DEPTH;
use tidemill_journal::{Identity, Journal, Options};
use tidemill_partition::snapshot::newest_on_disk;

use super::{Backups, failed};
use crate::host::{Host, directory_of};
use crate::oracle::Oracle;
use crate::site::CLUSTER_ID;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

/// Clocks of processes are rounded to milliseconds when they start.
const CLOCK_ERROR_MS: i64 = 2;

/// The log of a restored replica.
struct RestoredLog {
    /// The last entry that its snapshot covers; 0 without one.
    snapshot_index: u64,
    /// Chain value and records of each later entry.
    entries: Vec<(u64, Vec<u8>)>,
}

impl Backups {
    /// Replaces the cluster by one from a random backup of any earlier cluster, or from a time after that backup.
    /// Returns whether there was a backup.
    pub fn restore_any(&mut self, world: &mut World) -> Result<bool, String> {
        let Some(id) = self.pick(world) else { return Ok(false) };
        let backup = find(&self.store, id).map_err(failed)?.ok_or("a complete backup is not listed")?;
        let wanted = match backup.began_ms.zip(backup.log_to_ms) {
            Some((from_ms, to_ms)) if world.rng.permille(700) => RestoreTarget::Time(
                from_ms + world.rng.between(0, (to_ms - from_ms) as u64 + 1) as i64,
                Some(id),
            ),
            _ => RestoreTarget::Backup(id),
        };
        self.restore(world, wanted).map(|()| true)
    }

    /// Restores the time that the cluster reports to a scratch disk, unless that was done before.
    pub(super) fn verify_restorable_time(&mut self, world: &mut World) -> Result<(), String> {
        let reported_ms = self.restorable_ms(world)?;
        let Some(time_ms) = reported_ms.filter(|_| reported_ms != self.verified_ms) else { return Ok(()) };
        self.verified_ms = reported_ms;
        world.counts.add_named("verified restorable times", 1);
        self.restore_to_scratch(world, time_ms)
            .map_err(|what| format!("{time_ms} is reported as restorable, but {what}"))
    }

    fn restore_to_scratch(&self, world: &World, time_ms: i64) -> Result<(), String> {
        let restore_point =
            RestorePoint::find(&self.store, RestoreTarget::Time(time_ms, None)).map_err(failed)?;
        if restore_point.metadata.cluster_id != world.cluster_id {
            return Err(format!("a restore chooses backup {} of another cluster", restore_point.metadata.id));
        }
        let disk = SimDisk::new(1);
        for partition in PartitionId::up_to(world.swarm.partition_count) {
            let identity = Identity { cluster: world.cluster_id, partition: partition.get() };
            restore_partition(&disk, (&self.store, &restore_point), identity)?;
            self.check_partition((&disk, identity), &world.oracle, (&restore_point, Some(time_ms)))?;
        }
        Ok(())
    }

    /// The machine that was the seed of a partition loses its disk, and the operator restores it again with `--copy`.
    /// It may be unable to reach the others at first.
    pub fn restore_one_again(&mut self, world: &mut World) -> Result<(), String> {
        let Some(origin) = &self.origin else { return Ok(()) };
        let partition =
            PartitionId::of(world.rng.between(1, u64::from(world.swarm.partition_count) + 1) as u32);
        let host = world.hosts[0].site.map().members(partition)[0].index();
        if !world.loses_disk_if_spare(host) {
            return Ok(());
        }
        world.counts.repeated_restores += 1;
        world.trace.event(world.now_ns, "restored again", &[host as i64], String::new);
        Self::restore_host(&mut world.hosts[host], (&self.store, origin), world.cluster_id)?;
        world.hosts[host].restart_ns = world.now_ns + MS_NS;
        if world.rng.permille(500) {
            let until_ns = world.now_ns + world.rng.between(100 * MS_NS, 2 * SECOND_NS);
            (0..world.hosts.len()).for_each(|other| world.pause_until(other, until_ns));
        }
        Ok(())
    }

    /// Replaces the cluster by one with this state from the store.
    pub fn restore(&mut self, world: &mut World, wanted: RestoreTarget) -> Result<(), String> {
        let restore_point =
            RestorePoint::find(&self.store, wanted).map_err(|error| format!("{wanted:?}: {error}"))?;
        let store = Arc::clone(&self.store);
        let sources = vec![(&*store, &restore_point); world.hosts.len()];
        self.replace_cluster(world, &sources, restore_point.time_ms())
            .map_err(|what| format!("{wanted:?}: {what}"))?;
        self.origin = Some(restore_point);
        Ok(())
    }

    /// Restores each machine from its source. The result must have all that was committed before `promised_ms`.
    pub(super) fn replace_cluster(
        &mut self,
        world: &mut World,
        sources: &[(&Store, &RestorePoint)],
        promised_ms: Option<i64>,
    ) -> Result<(), String> {
        let restore_point = sources[0].1;
        (self.origin, self.standby, self.has_own_backup) = (None, Vec::new(), false);
        (0..world.hosts.len()).for_each(|host| world.replace_disk(host));
        world.check_history()?;
        world.history.start_over();
        world.clients.iter_mut().for_each(|client| client.jobs_held.clear());
        let numbers = [restore_point.metadata.id.get() as i64, restore_point.time_ms().unwrap_or(-1)];
        world.trace.event(world.now_ns, "restored", &numbers, String::new);
        world.counts.restores += 1;
        world.counts.restores_to_time += u64::from(restore_point.time_ms().is_some());
        let replaced_id = std::mem::replace(&mut world.cluster_id, CLUSTER_ID + world.counts.restores);
        self.replaced.insert(replaced_id, std::mem::replace(&mut world.oracle, Oracle::new(&world.swarm)));
        for (host, source) in world.hosts.iter_mut().zip(sources) {
            Self::restore_host(host, *source, world.cluster_id)?;
            host.restart_ns = world.now_ns + world.rng.between(MS_NS, SECOND_NS);
        }
        let (original, mut logs) = (&self.replaced[&restore_point.metadata.cluster_id], Vec::new());
        for partition in PartitionId::up_to(world.swarm.partition_count) {
            let seed = &world.hosts[world.hosts[0].site.map().members(partition)[0].index()];
            let identity = Identity { cluster: world.cluster_id, partition: partition.get() };
            let chains =
                self.check_partition((&seed.disk, identity), original, (restore_point, promised_ms))?;
            logs.push(chains.into_iter().zip(original.entries(partition)));
        }
        // The checks across partitions need the original order. They also fail if the cut is inconsistent.
        for &partition in original.commit_order.borrow().iter() {
            if let Some((chain, (records, _))) = logs[partition.index()].next() {
                world.oracle.add_restored(partition, chain, records)?;
            }
        }
        world.oracle.ledger.reserve_keys_of(&self.replaced[&replaced_id].ledger);
        Ok(())
    }

    /// Does to an empty disk what `tidemill backup restore` does.
    fn restore_host(host: &mut Host, source: (&Store, &RestorePoint), cluster_id: u64) -> Result<(), String> {
        (host.site.cluster_id, host.site.bootstrap) = (cluster_id, Default::default());
        host.site.placement.raise_level(tidemill_core::level::Level::LATEST);
        let (map, broker) = (host.site.map(), host.site.broker_id());
        // A full or slow disk would only make the operator repeat the command, or wait.
        host.disk.set_space(None);
        host.disk.set_latency_ns(1_000, 2_000);
        for partition in map.partitions().filter(|partition| map.is_held(*partition)) {
            let members = map.members(partition);
            if members[0] != broker {
                host.with_replica(partition, |replica| replica.order_rejoin())
                    .map_err(|error| error.to_string())?;
                continue;
            }
            restore_partition(
                &host.disk,
                source,
                Identity { cluster: cluster_id, partition: partition.get() },
            )?;
            host.with_replica(partition, |replica| replica.order_restored(broker, &members))
                .map_err(|error| error.to_string())?;
        }
        host.disk.set_latency_ns(20_000, 200_000);
        Ok(())
    }

    /// Compares a restored partition with the log of its original cluster, and returns the chain values of its entries.
    fn check_partition(
        &self,
        (disk, identity): (&SimDisk, Identity),
        original: &Oracle,
        (restore_point, promised_ms): (&RestorePoint, Option<i64>),
    ) -> Result<Vec<u64>, String> {
        let partition = PartitionId::of(identity.partition);
        let log = disk.inspect(|| read_log(disk, identity)).map_err(|error| error.to_string())?;
        let last = log.snapshot_index + log.entries.len() as u64;
        let promised = promised_ms.map_or(0, |ms| original.committed_before(partition, ms - CLOCK_ERROR_MS));
        let required = promised.max(self.started[&restore_point.metadata.id][partition.index()]);
        if last < required {
            return Err(format!(
                "partition {partition} is restored up to entry {last}, but {required} were committed"
            ));
        }
        let original = original.entries(partition).get(..last as usize);
        let original =
            original.ok_or_else(|| format!("partition {partition}: entry {last} was never committed"))?;
        let (covered, later) = original.split_at(log.snapshot_index as usize);
        let mut chains: Vec<u64> =
            covered.iter().map(|(_, place)| place.chain.expect("the oracle knows it")).collect();
        for ((records, place), (chain, restored)) in later.iter().zip(&log.entries) {
            if records != restored {
                return Err(format!(
                    "partition {partition}: restored entry {} has other records",
                    place.index
                ));
            }
            chains.push(*chain);
        }
        Ok(chains)
    }
}

fn restore_partition(
    disk: &SimDisk,
    (store, restore_point): (&Store, &RestorePoint),
    identity: Identity,
) -> Result<(), String> {
    let (io, partition) = (Box::new(disk.io(IO_DEPTH)), PartitionId::of(identity.partition));
    restore_point
        .restore_partition_on(io, store, identity, &directory_of(partition), &Progress::default())
        .map_err(|error| format!("partition {partition} cannot be restored: {error}"))
}

fn read_log(disk: &SimDisk, identity: Identity) -> Result<RestoredLog, Box<dyn std::error::Error>> {
    let (files, directory) = (disk.files(), directory_of(PartitionId::of(identity.partition)));
    let snapshot = newest_on_disk(&*files, &directory.join("snapshots"), identity)?;
    let (directory, options) = (directory.join("journal"), Options::new(identity, Token::new(0, 0)));
    let recovered = match &snapshot {
        Some(meta) => Journal::recover_after_snapshot(&*files, &directory, &options, meta.log_position()),
        None => Journal::recover(&*files, &directory, &options),
    }?;
    let mut log = RestoredLog { snapshot_index: snapshot.map_or(0, |meta| meta.index), entries: Vec::new() };
    if recovered.last.index > log.snapshot_index {
        let mut reader = recovered.handle(files, &directory, &options).log_reader();
        reader.seek_index(log.snapshot_index + 1)?;
        while let Some(entry) = reader.next()? {
            log.entries.push((
                entry.header.checksum,
                tidemill_record::compact::expand(entry.records()).into_owned(),
            ));
        }
    }
    Ok(log)
}
