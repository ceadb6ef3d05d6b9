//! Detects the steps of a change: events in the committed logs, actions of reconcilers, and changes of Raft groups.

use std::collections::BTreeMap;

use tidemill_core::ids::PartitionId;
use tidemill_raft::Configuration;

use crate::world::World;

/// A step that a machine has just taken.
pub struct Step {
    pub name: String,
    pub host: usize,
}

/// The new steps, and the state that is needed to detect further ones.
#[derive(Default)]
pub struct Steps {
    pub(super) new: Vec<Step>,
    /// Configuration and number of installed snapshots, by machine and partition.
    replicas: BTreeMap<(usize, PartitionId), (Configuration, u64)>,
}

impl World {
    /// Records a step. `partition` is `None` if it concerns the whole broker.
    pub fn note_step(&mut self, name: String, host: usize, partition: Option<PartitionId>) {
        self.trace
            .event(self.now_ns, "step", &[host as i64, partition.map_or(0, i64::from)], || name.clone());
        self.steps.new.push(Step { name, host });
    }

    /// Records the steps of a shard's latest turn.
    pub fn watch_steps(&mut self, host: usize, shard: usize) {
        let Some(process) = self.hosts[host].process.as_ref().filter(|_| self.swarm.has_changes) else {
            return;
        };
        let mut found = self.oracle.take_change_events();
        for replica in process.shards[shard].shard.app().partitions() {
            let (now, installed) = (replica.configuration(), replica.snapshot_status().installed_count);
            let (before, installed_before) =
                self.steps.replicas.entry((host, replica.id())).or_insert((*now, 0));
            if std::mem::replace(installed_before, installed) < installed {
                found.push(("snapshot installed".to_owned(), replica.id()));
            }
            if now == before {
                continue;
            }
            let name = match () {
                () if now.is_joint() => "joint configuration entered",
                () if before.is_joint() => "joint configuration left",
                () if now.voters.len() > before.voters.len() => "voter added",
                () if now.voters.len() < before.voters.len() => "voter removed",
                () => "learners changed",
            };
            found.extend(replica.is_serving().then(|| (name.to_owned(), replica.id())));
            *before = *now;
        }
        found.into_iter().for_each(|(name, partition)| self.note_step(name, host, Some(partition)));
    }
}
