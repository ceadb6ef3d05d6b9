//! A naive model of the cluster that the operator has requested. It is compared with the Raft groups themselves.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_cluster::{ChangeRequest, DEFAULT_TOPIC};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_record::TopicStage;

use crate::host::directory_of;
use crate::swarm::Swarm;
use crate::world::World;

/// A requested topic.
#[derive(Clone, Copy, Debug)]
pub struct ExpectedTopic {
    pub partition_count: u32,
    pub factor: u32,
}

/// The requested cluster.
#[derive(Clone, Debug)]
pub struct Expected {
    pub brokers: Vec<BrokerId>,
    pub topics: BTreeMap<String, ExpectedTopic>,
}

impl Expected {
    /// The initial cluster.
    pub fn new(swarm: &Swarm) -> Self {
        let default =
            ExpectedTopic { partition_count: swarm.partition_count, factor: swarm.replication_factor };
        Self {
            brokers: BrokerId::below(swarm.broker_count as u32).collect(),
            topics: [(DEFAULT_TOPIC.to_owned(), default)].into(),
        }
    }

    /// Applies a request that the cluster has accepted.
    pub fn apply(&mut self, request: &ChangeRequest) {
        self.brokers.retain(|broker| !request.remove.contains(broker));
        self.brokers.extend(&request.add);
        for (name, topic) in &mut self.topics {
            if request.topic.as_ref().is_none_or(|selected| selected == name) {
                topic.factor = request.replication_factor.unwrap_or(topic.factor);
            }
        }
    }

    /// The highest replication factor.
    pub fn factor_max(&self) -> u32 {
        self.topics.values().map(|topic| topic.factor).max().unwrap_or(1)
    }

    /// The number of partitions of all topics.
    pub fn partition_count(&self) -> u32 {
        self.topics.values().map(|topic| topic.partition_count).sum()
    }

    /// Compares the cluster with the model.
    ///
    /// # Errors
    /// The first difference.
    pub fn compare(&self, world: &World) -> Result<(), String> {
        let catalog = &world.oracle.catalog;
        if let Some(remaining) = catalog.placement.moves_left(catalog.factors().into_iter()).first() {
            return Err(format!("the move {remaining:?} is incomplete"));
        }
        if let Some(growing) = catalog.rows.iter().find(|row| row.stage < TopicStage::Active) {
            return Err(format!("{growing:?} is incomplete"));
        }
        let expected = self
            .topics
            .iter()
            .map(|(name, it)| (name, (it.partition_count, it.factor)))
            .collect::<BTreeMap<_, _>>();
        for number in world.hosts_in_use() {
            let host = &world.hosts[number];
            let process = host.process.as_ref().ok_or_else(|| format!("machine {number} is down"))?;
            if !host.site.placement.rows().eq(catalog.placement.rows()) {
                return Err(format!("machine {number} has stored {:?}", host.site.placement));
            }
            if host.site.topics != catalog.rows {
                return Err(format!("machine {number} has stored {:?}", host.site.topics));
            }
            for directory in world.oracle.ledger.deleted.iter().copied().map(directory_of) {
                if let Some(path) = host.disk.paths().iter().find(|path| path.starts_with(&directory)) {
                    return Err(format!("machine {number} still has {} of a deleted topic", path.display()));
                }
            }
            let topics = process.view.topic_directory().topics();
            let found =
                topics.iter().map(|it| (&it.name, (it.partitions().count() as u32, it.replication_factor)));
            if found.collect::<BTreeMap<_, _>>() != expected {
                return Err(format!("the gateway of machine {number} has the topics {topics:?}"));
            }
        }
        for topic in &catalog.topics {
            let factor =
                self.topics.get(&topic.name).ok_or_else(|| format!("{topic:?} was not requested"))?.factor;
            for partition in topic.partitions() {
                self.compare_group(world, partition, factor as usize)
                    .map_err(|what| format!("partition {partition} {what}"))?;
            }
        }
        Ok(())
    }

    fn compare_group(&self, world: &World, partition: PartitionId, factor: usize) -> Result<(), String> {
        world.leader_of(partition).ok_or("has no leader")?;
        let replica = |broker: BrokerId| world.hosts[broker.index()].replica(partition);
        let holders: Vec<BrokerId> =
            BrokerId::below(world.hosts.len() as u32).filter(|it| replica(*it).is_some()).collect();
        if holders.len() != factor || holders.iter().any(|broker| !self.brokers.contains(broker)) {
            return Err(format!("has replicas on {holders:?}"));
        }
        for replica in holders.iter().filter_map(|broker| replica(*broker)) {
            let group = replica.configuration();
            let voters = group.voters.iter().filter_map(|node| node.broker());
            if !replica.is_fully_replicated()
                || !group.learners.is_empty()
                || !voters.eq(holders.iter().copied())
            {
                return Err(format!("has an incomplete replica with {group:?}"));
            }
        }
        let zone_count = |brokers: &[BrokerId]| {
            brokers.iter().map(|it| &world.hosts[it.index()].site.zone).collect::<BTreeSet<_>>().len()
        };
        if zone_count(&holders) < factor.min(zone_count(&self.brokers)) {
            return Err(format!("is in too few zones on {holders:?}"));
        }
        Ok(())
    }
}
