//! Drives the broker's reconciler on a simulated machine.

use tidemill_cluster::{ReplicaPlacement, Topic};
use tidemill_core::io::sim::SimDisk;
use tidemill_core::level::Level;
use tidemill_journal::JournalHandle;
use tidemill_partition::PartitionSettings;
use tidemill_shard::ShardOrder;
use tidemill_shard::reconciler::{Environment, Progress, ReplicaSpec};

use super::{Host, ShardRun, partition_settings, remove_replica};
use crate::site::Site;
use crate::swarm::{MS_NS, Swarm};
use crate::world::World;

struct Machine<'a> {
    swarm: &'a Swarm,
    site: &'a mut Site,
    disk: &'a SimDisk,
    shards: &'a mut [ShardRun],
    seed: u64,
    now_ns: u64,
    /// The names of the reconciler's actions, each with its partition or 0.
    steps: Vec<(&'static str, u32)>,
}

impl World {
    /// Runs one step of a machine's reconciler.
    ///
    /// # Errors
    /// The step fails without an injected reason.
    pub fn run_reconciler(&mut self, host: usize) -> Result<(), String> {
        let Host { process: Some(process), site, disk, .. } = &mut self.hosts[host] else { return Ok(()) };
        if disk.is_crashed() {
            self.counts.crashes_in_operation += 1;
            self.stop_process(host, true);
            return Ok(());
        }
        let (swarm, now_ns, seed) = (&self.swarm, self.now_ns, process.seed);
        let mut machine =
            Machine { swarm, site, disk, shards: &mut process.shards, seed, now_ns, steps: Vec::new() };
        let progress = process.reconciler.step(&mut machine).map_err(|it| format!("machine {host}: {it}"))?;
        let pause_ms_max = if progress == Progress::Idle { 100 } else { 20 };
        process.reconciler_ns = now_ns + self.rng.between(1, pause_ms_max * MS_NS);
        for (name, partition) in machine.steps {
            self.note_step(name.to_owned(), host, partition);
        }
        Ok(())
    }
}

impl Environment for Machine<'_> {
    fn save_level(&mut self, level: Level) -> Result<(), String> {
        self.site.placement.raise_level(level);
        Ok(())
    }

    fn save_placement(&mut self, placement: &ReplicaPlacement) -> Result<(), String> {
        self.site.placement = placement.clone();
        self.steps.push(("placement stored", 0));
        Ok(())
    }

    fn save_topics(&mut self, topics: &[Topic]) -> Result<(), String> {
        self.site.topics = topics.to_vec();
        self.steps.push(("topics stored", 0));
        Ok(())
    }

    fn prepare(&mut self, replica: ReplicaSpec) -> Result<PartitionSettings, String> {
        self.steps.push(("replica opening", replica.partition));
        Ok(partition_settings(self.swarm, self.site, replica, self.seed ^ self.now_ns))
    }

    fn send(&mut self, shard: usize, order: ShardOrder) -> Result<(), String> {
        let run = &mut self.shards[shard];
        run.next_ns = run.next_ns.min(self.now_ns + self.swarm.wake_ns);
        run.orders.send(order).map_err(|_| "the shard has stopped".to_owned())
    }

    fn attach(&mut self, partition: u32, _: JournalHandle) {
        self.steps.push(("replica opened", partition));
    }

    fn detach(&mut self, partition: u32) {
        self.steps.push(("replica retired", partition));
    }

    fn delete_files(&mut self, partition: u32) -> Result<(), String> {
        remove_replica(self.disk, partition);
        self.steps.push(("files deleted", partition));
        Ok(())
    }

    fn reserved_bytes(&self) -> u64 {
        Host::reserved_bytes(self.swarm)
    }
}
