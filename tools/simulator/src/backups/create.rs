//! Makes a backup. Time passes, and faults occur, between the steps of its cut.

use std::sync::Arc;
use std::sync::mpsc::{TryRecvError, channel};
use std::time::Duration;

use tidemill_backup::cut::{Brokers, Cuts, cut};
use tidemill_backup::{
    BackupError, BackupId, BackupMetadata, Creation, EarlierBackup, FORMAT, Progress, Source, upload,
    write_manifest,
};
use tidemill_cluster::ClusterView;
use tidemill_cluster::cut::{CutStep, LeaderStatus};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_shard::ShardOrder;

use super::{Backups, committed, failed};
use crate::host::directory_of;
use crate::swarm::{MS_NS, SECOND_NS};
use crate::world::World;

/// A shard that takes longer for a step has no part in the cut.
const STEP_NS_MAX: u64 = SECOND_NS;

/// The brokers of the world, for the coordinator of a cut.
struct SimulatedBrokers<'a> {
    world: &'a mut World,
    view: Arc<ClusterView>,
    /// A violation that occurred while time passed.
    outcome: Result<(), String>,
}

impl Brokers for SimulatedBrokers<'_> {
    fn view(&self) -> &ClusterView {
        &self.view
    }

    fn step(&mut self, step: CutStep) -> Vec<(BrokerId, LeaderStatus)> {
        let (mut pending, mut statuses) = (Vec::new(), Vec::new());
        for host in &mut self.world.hosts {
            for run in host.process.iter_mut().flat_map(|process| &mut process.shards) {
                let (sender, receiver) = channel();
                run.orders.send(ShardOrder::Cut(step, sender)).expect("a shard keeps its receiver");
                run.next_ns = run.next_ns.min(self.world.now_ns + self.world.rng.between(1_000, 2 * MS_NS));
                pending.push((host.site.broker_id(), receiver));
            }
        }
        let end_ns = self.world.now_ns + STEP_NS_MAX;
        while !pending.is_empty() && self.world.now_ns < end_ns && self.outcome.is_ok() {
            self.sleep(Duration::from_millis(1));
            pending.retain(|(broker, receiver)| match receiver.try_recv() {
                Ok(led) => {
                    statuses.extend(led.into_iter().map(|status| (*broker, status)));
                    false
                }
                Err(error) => error == TryRecvError::Empty,
            });
        }
        statuses
    }

    fn now_ns(&self) -> u64 {
        self.world.now_ns
    }

    fn sleep(&mut self, time: Duration) {
        if self.outcome.is_ok() {
            self.outcome = self.world.run_until(self.world.now_ns + time.as_nanos() as u64);
        }
    }
}

impl Backups {
    /// Tries to make a backup. Returns whether it is complete.
    pub fn create(&mut self, world: &mut World) -> Result<bool, String> {
        let is_led = PartitionId::up_to(world.swarm.partition_count)
            .all(|partition| world.leader_of(partition).is_some());
        let coordinator =
            world.leader_of(PartitionId::FIRST).and_then(|host| world.hosts[host].process.as_ref());
        let Some(view) = coordinator.filter(|_| is_led && world.common.is_deployed).map(|it| it.view.clone())
        else {
            return Ok(false);
        };
        self.last_id += 1;
        let id = BackupId::new(self.last_id).expect("above 0");
        let (before, covered_ms) = (committed(world), world.agreed_wall_ms());
        let creation = Creation::begin(&self.store, id, "the simulator").map_err(failed)?;
        let mut brokers = SimulatedBrokers { world, view, outcome: Ok(()) };
        let cuts = cut(&mut brokers).map(|cut| cut.cuts);
        brokers.outcome?;
        let failure = match cuts.map(|cuts| self.upload(world, (id, covered_ms), &creation, &cuts)) {
            Ok(Ok(())) => None,
            // The backup stays unfinished, as after a crash of its coordinator.
            Err(error) | Ok(Err(error)) if error.is_local() => Some(error.to_string()),
            Err(error) | Ok(Err(error)) => return Err(failed(error)),
        };
        let is_complete = failure.is_none();
        let numbers = [id.get() as i64, i64::from(is_complete)];
        world.trace.event(world.now_ns, "backup", &numbers, || failure.unwrap_or_default());
        world.counts.backups += u64::from(is_complete);
        world.counts.failed_backups += u64::from(!is_complete);
        if is_complete {
            self.complete.insert(id);
            self.started.insert(id, before);
            self.has_own_backup = true;
            self.verify_restorable_time(world)?;
        }
        Ok(is_complete)
    }

    fn upload(
        &self,
        world: &World,
        (id, covered_ms): (BackupId, i64),
        creation: &Creation,
        cuts: &Cuts,
    ) -> Result<(), BackupError> {
        let broker_count = world.hosts.len() as u32;
        let metadata = BackupMetadata {
            format: FORMAT,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            id,
            nonce: creation.nonce,
            began_ms: world.agreed_wall_ms(),
            covered_ms: Some(covered_ms),
            cluster_id: world.cluster_id,
            lineage: None,
            overrides: Default::default(),
            cluster_name: String::new(),
            partition_count: world.swarm.partition_count,
            replication_factor: world.swarm.replication_factor,
            initial_broker_count: broker_count,
            brokers: BrokerId::below(broker_count).collect(),
            changes: Vec::new(),
            topics: Vec::new(),
            cuts: cuts.iter().map(|(_, cut)| *cut).collect(),
        };
        creation.describe(&metadata)?;
        for (broker, cut) in cuts {
            let host = &world.hosts[broker.index()];
            let replica = host.replica(cut.partition);
            let replica = replica.ok_or_else(|| BackupError::local("its leader has stopped".to_owned()))?;
            let manifest = host.disk.inspect(|| {
                let snapshots = directory_of(cut.partition).join("snapshots");
                let journal = replica.journal().handle();
                let source = Source::open(host.disk.files(), &snapshots, journal, world.cluster_id, *cut)?;
                let earlier =
                    EarlierBackup::find(&self.store, world.cluster_id).manifest(&self.store, cut.partition);
                upload(&self.store, &source, earlier.as_ref(), &Progress::default())
            })?;
            write_manifest(&self.store, id, &manifest)?;
        }
        creation.complete(&metadata, metadata.began_ms).map(drop)
    }
}
