//! Plans the partitions that an operator adds to a topic, or refuses them.

use tidemill_core::ids::PartitionId;
use tidemill_core::limits::PARTITION_COUNT_MAX;
use tidemill_record::TopicStage;

use crate::{ChangeError, ChangeRequest, ClusterView, DEFAULT_TOPIC, ReplicaPlacement, Topic};

impl ClusterView {
    /// The range that the catalog will add for a request; `None` if the topic has the requested partitions.
    ///
    /// # Errors
    /// The reason why the request is invalid or unsafe.
    pub fn plan_growth(
        &self,
        placement: &ReplicaPlacement,
        request: &ChangeRequest,
    ) -> Result<Option<Topic>, ChangeError> {
        let Some(total) = request.partitions else { return Ok(None) };
        let (name, all) = (request.topic.as_deref().unwrap_or(DEFAULT_TOPIC), self.created_topics());
        let ranges = || all.iter().filter(|range| range.name == name);
        let topic = ranges()
            .next()
            .ok_or_else(|| ChangeError::Invalid(format!("the topic '{name}' does not exist")))?;
        let current: u32 = ranges().map(|range| range.partition_count).sum();
        let partition_count = match total.checked_sub(current) {
            None => {
                return Err(ChangeError::Invalid(format!(
                    "the topic '{name}' has {current} partition(s), and partitions cannot be removed"
                )));
            }
            Some(0) => return Ok(None),
            Some(count) => count,
        };
        if ranges().any(|range| range.stage < TopicStage::Active) {
            return Err(ChangeError::Invalid(format!(
                "the topic '{name}' is still growing to {current} partitions; wait until that is complete"
            )));
        }
        let first_partition = self.catalog().next_partition();
        let unused = PARTITION_COUNT_MAX as u32 + 1 - first_partition;
        if partition_count > unused {
            return Err(ChangeError::Invalid(format!(
                "only {unused} of the {PARTITION_COUNT_MAX} partition numbers are unused"
            )));
        }
        let (capacity, existing) =
            (self.topic_directory().limits().1, all.iter().map(|it| it.partition_count).sum::<u32>());
        if existing + partition_count > capacity {
            return Err(ChangeError::Invalid(format!(
                "this broker's shards can hold at most {capacity} partitions, and {existing} already exist; start it with \
                 more --shards"
            )));
        }
        let added = Topic {
            first_partition,
            partition_count,
            replication_factor: placement.layout().factor(topic.first(), topic.replication_factor),
            extends: Some(topic.first_partition),
            stage: TopicStage::Creating,
            ..topic.clone()
        };
        let mut members = added.ids().flat_map(|id| placement.initial_members(id, added.replication_factor));
        match members.find(|broker| !self.is_alive(*broker)) {
            Some(broker) => Err(ChangeError::Unreachable(format!(
                "broker {broker} would get a replica of a new partition, but it is not reachable; start it, or remove it in \
                 the same change"
            ))),
            None => Ok(Some(added)),
        }
    }

    /// The added ranges that this broker does not use fully yet.
    pub fn growing_ranges(&self) -> Vec<Topic> {
        let directory = self.topic_directory().topics();
        let is_active = |range: &Topic| {
            let mut known = directory.iter().flat_map(|topic| &topic.added);
            known.any(|it| (it.first_partition, it.stage) == (range.first_partition, TopicStage::Active))
        };
        self.created_topics()
            .into_iter()
            .filter(|range| range.extends.is_some() && !is_active(range))
            .collect()
    }

    /// The range that the topic of a partition was created with.
    pub fn initial_range(&self, partition: PartitionId) -> Topic {
        let (initial, default) = (self.map().initial_partition(partition), self.map().distribution());
        let found = self.catalog().topics().into_iter().find(|range| range.contains(initial));
        found.unwrap_or_else(|| Topic::default_one(default.partition_count(), default.replication_factor()))
    }
}
