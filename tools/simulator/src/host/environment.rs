//! Drives the broker's reconciler on a simulated machine.

use tidemill_cluster::bootstrap::BootstrapRecord;
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_cluster::{ReplicaPlacement, Topic};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::level::Level;
use tidemill_journal::JournalHandle;
use tidemill_partition::PartitionSettings;
use tidemill_shard::reconciler::{Environment, Membership, Progress, ReplicaSpec};
use tidemill_shard::{ShardError, ShardOrder};

use super::{Host, ShardRun, partition_settings, remove_replica};
use crate::site::Site;
use crate::swarm::{MS_NS, Swarm};
use crate::world::World;

const ADOPTED: &str = "cluster ID stored";
const RESTARTED: &str = "catalog replaced";

struct Machine<'a> {
    swarm: &'a Swarm,
    site: &'a mut Site,
    disk: &'a SimDisk,
    shards: &'a mut [ShardRun],
    seed: u64,
    now_ns: u64,
    /// The names of the reconciler's actions, each with its partition if it has one.
    steps: Vec<(&'static str, Option<PartitionId>)>,
    opened: Vec<(PartitionId, JournalHandle)>,
}

impl World {
    /// Runs one step of a machine's reconciler.
    ///
    /// # Errors
    /// The step fails without an injected reason.
    pub fn run_reconciler(&mut self, host: usize) -> Result<(), String> {
        let Host { process: Some(process), site, disk, sinks, has_injected_io_error, .. } =
            &mut self.hosts[host]
        else {
            return Ok(());
        };
        if disk.is_crashed() {
            self.counts.crashes_in_operation += 1;
            self.stop_process(host, true);
            return Ok(());
        }
        let (swarm, now_ns, seed) = (&self.swarm, self.now_ns, process.seed);
        let mut machine = Machine {
            swarm,
            site,
            disk,
            shards: &mut process.shards,
            seed,
            now_ns,
            steps: Vec::new(),
            opened: Vec::new(),
        };
        let progress = match process.reconciler.step(&mut machine) {
            // An injected I/O error has hit the replica while it was opened. The reconciler tries again.
            Err(ShardError::Open(_, Fatal { code: ExitCode::IoFailure, .. })) if *has_injected_io_error => {
                Progress::Idle
            }
            progress => progress.map_err(|error| format!("machine {host}: {error}"))?,
        };
        let pause_ms_max = if progress == Progress::Idle { 100 } else { 20 };
        process.reconciler_ns = now_ns + self.rng.between(1, pause_ms_max * MS_NS);
        let Machine { steps, opened, .. } = machine;
        if let Some((folder, pace)) = sinks.as_ref().zip(swarm.sinks.as_ref()).filter(|_| !opened.is_empty())
        {
            let runs = folder.follow(pace, opened.into_iter(), (disk, &process.clock, &process.view), now_ns);
            process.sinks.extend(runs);
        }
        if steps.iter().any(|(name, _)| *name == RESTARTED) {
            if !self.hosts[host].is_unobserved {
                return Err(format!("machine {host} has replaced its catalog, although no entry was lost"));
            }
            self.counts.add_named(RESTARTED.to_owned(), 1);
            self.stop_process(host, false);
            return Ok(());
        }
        for (name, partition) in steps {
            self.counts.adopted_ids += u64::from(name == ADOPTED);
            if self.swarm.has_changes {
                self.note_step(name.to_owned(), host, partition);
            }
        }
        Ok(())
    }
}

impl Environment for Machine<'_> {
    fn now_ns(&self) -> u64 {
        self.now_ns
    }

    fn random(&mut self) -> u64 {
        (self.seed ^ self.now_ns).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn stop(&mut self, reason: String) {
        panic!("machine {} stops: {reason}", self.site.number);
    }

    fn restart(&mut self, _: &str) {
        self.steps.push((RESTARTED, None));
    }

    fn store_refusal(&mut self) -> Option<String> {
        self.site.has_backups.then(|| "its backup store has backups".to_owned())
    }

    fn save_epochs(&mut self, record: &EpochRecord) -> Result<(), ShardError> {
        self.site.epochs = record.clone();
        Ok(())
    }

    fn save_membership(&mut self, membership: &Membership) -> Result<(), ShardError> {
        let Membership { cluster_id, level, joined, record } = membership.clone();
        (self.site.cluster_id, self.site.joined, self.site.bootstrap) = (cluster_id, joined, record);
        self.steps.push((ADOPTED, None));
        self.save_level(level)
    }

    fn save_bootstrap(&mut self, record: &BootstrapRecord) -> Result<(), ShardError> {
        self.site.bootstrap = record.clone();
        if let Some(claim) = record.claim {
            self.steps.push(("claim stored", PartitionId::new(claim.first_partition)));
        }
        Ok(())
    }

    fn save_level(&mut self, level: Level) -> Result<(), ShardError> {
        self.site.placement.raise_level(level);
        Ok(())
    }

    fn save_placement(&mut self, placement: &ReplicaPlacement) -> Result<(), ShardError> {
        self.site.placement = placement.clone();
        self.steps.push(("placement stored", None));
        Ok(())
    }

    fn save_topics(&mut self, topics: &[Topic]) -> Result<(), ShardError> {
        self.site.topics = topics.to_vec();
        self.steps.push(("topics stored", None));
        Ok(())
    }

    fn prepare(&mut self, replica: ReplicaSpec) -> Result<PartitionSettings, ShardError> {
        self.steps.push(("replica opening", Some(replica.partition)));
        Ok(partition_settings(self.swarm, self.site, replica, self.seed ^ self.now_ns))
    }

    fn send(&mut self, shard: usize, order: ShardOrder) -> Result<(), ShardError> {
        let run = &mut self.shards[shard];
        run.next_ns = run.next_ns.min(self.now_ns + self.swarm.wake_ns);
        run.orders.send(order).map_err(|_| ShardError::Stopped)
    }

    fn attach(&mut self, partition: PartitionId, journal: JournalHandle) {
        self.opened.push((partition, journal));
        self.steps.push(("replica opened", Some(partition)));
    }

    fn detach(&mut self, partition: PartitionId) {
        self.steps.push(("replica retired", Some(partition)));
    }

    fn delete_files(&mut self, partition: PartitionId) -> Result<(), ShardError> {
        remove_replica(self.disk, partition);
        self.steps.push(("files deleted", Some(partition)));
        Ok(())
    }

    fn reserved_bytes(&self) -> u64 {
        Host::reserved_bytes(self.swarm)
    }
}
