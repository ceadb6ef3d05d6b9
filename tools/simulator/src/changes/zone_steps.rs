//! Detects the steps of a failover, and of snapshot transfers within a zone.

use std::collections::BTreeMap;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_partition::Partition;
use tidemill_raft::{NodeId, Role, generation_of};

use crate::world::World;

#[derive(Clone, Copy, PartialEq, Eq)]
struct ReplicaState {
    is_failing_over: bool,
    role: Role,
    /// Its last and its last durable entry.
    log: (u64, u64),
    generation: u64,
    restart_count: u64,
    snapshot_source: Option<NodeId>,
    installed_count: u64,
}

impl ReplicaState {
    fn of(replica: &Partition) -> Self {
        Self {
            is_failing_over: replica.is_recovering(),
            role: replica.leadership().role,
            log: (replica.journal().last_index().get(), replica.journal().durable_index().get()),
            generation: generation_of(replica.leadership().term),
            restart_count: replica.restart_count(),
            snapshot_source: replica.snapshot_status().received_from,
            installed_count: replica.snapshot_status().installed_count,
        }
    }
}

/// The last state of each replica, by machine and partition.
#[derive(Default)]
pub struct ZoneSteps(BTreeMap<(usize, PartitionId), ReplicaState>);

impl ZoneSteps {
    /// Records the steps of the world's latest event.
    pub fn watch(&mut self, world: &mut World) {
        let mut found = Vec::new();
        for (host, machine) in world.hosts.iter().enumerate() {
            for replica in machine.replicas() {
                let now = ReplicaState::of(replica);
                let Some(before) = self.0.insert((host, replica.id()), now).filter(|it| *it != now) else {
                    continue;
                };
                let delegate = now.snapshot_source.filter(|it| *it != replica.leadership().leader);
                let delegate = delegate.and_then(|it| it.broker()).map(BrokerId::index);
                let delegate = delegate.filter(|it| world.hosts[*it].site.zone == machine.site.zone);
                if let Some(source) = delegate.filter(|_| now.snapshot_source != before.snapshot_source) {
                    found.push(("sending a snapshot within the zone", source, replica.id()));
                    found.push(("receiving a snapshot within the zone", host, replica.id()));
                }
                if delegate.is_some() && now.installed_count > before.installed_count {
                    world.counts.add_named("snapshots within a zone", 1);
                }
                let name = match () {
                    () if now.restart_count > before.restart_count => "replica fenced",
                    () if now.generation > before.generation && replica.is_member() => "generation entered",
                    () if !now.is_failing_over => continue,
                    () if !before.is_failing_over => "failover ordered",
                    () if now.role != before.role && now.role == Role::Candidate => "survivor campaigns",
                    () if now.log.0 > before.log.0 => "survivor appends",
                    () if now.log.1 > before.log.1 => "survivor has stored",
                    () => continue,
                };
                found.push((name, host, replica.id()));
            }
        }
        found
            .into_iter()
            .for_each(|(name, host, partition)| world.note_step(name.to_owned(), host, Some(partition)));
    }
}
