//! The topics of the cluster as seen by gateway threads, and the policy for placing new instances.
//!
//! A topic has partitions of its own, and all its data stays in them. The broker adds a topic to the directory when its
//! partitions are reachable. Gateway threads check for changes with one atomic load per call.
//!
//! Invariant: partition ids are never reused, so the first partition identifies a topic even if its name is reused.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;
use tidemill_core::ids::{Key, PartitionId};
use tidemill_core::limits::PARTITION_COUNT_MAX;
use tidemill_record::DEFAULT_TENANT;
use tidemill_record::value::TopicValue;
use tidemill_record::{TopicStage, partition_of_key, slots};

use crate::{Capacity, Problems, SharedSettings};

/// The topic for clients that name none.
pub const DEFAULT_TOPIC: &str = "default";

/// How the partition of a new process instance is chosen within its topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// The partitions take turns.
    #[default]
    RoundRobin,
    /// The partition with the fewest waiting requests and unfinished entries; round robin among equals.
    LeastLoaded,
    /// The hash of a key or variable that the client specifies; round robin without one.
    ByKey,
}

impl Policy {
    /// All policies.
    pub const ALL: [Self; 3] = [Self::RoundRobin, Self::LeastLoaded, Self::ByKey];

    /// The name in settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::RoundRobin => "round-robin",
            Self::LeastLoaded => "least-loaded",
            Self::ByKey => "by-key",
        }
    }

    /// The policy with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|policy| policy.name() == name)
    }
}

/// A range of consecutive partitions: those that a topic was created with, or those that were added to it. The catalog is a
/// flat list of them. In the directory, added ranges are nested in their topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topic {
    /// Name of the topic.
    pub name: String,
    /// The first partition.
    pub first_partition: u32,
    /// Number of consecutive partitions.
    pub partition_count: u32,
    /// Number of replicas of each partition: the initial one in the catalog, and the current one in the directory.
    pub replication_factor: u32,
    /// The tenant that owns the topic; empty for none.
    pub tenant: String,
    /// Placement policy of new instances; `None` for the broker's default.
    pub placement: Option<Policy>,
    /// The local shard that serves each partition, in order. Empty for the default topic, for which gateway threads
    /// have this information already.
    pub shards: Vec<u16>,
    /// For added partitions: the first partition of their topic.
    pub extends: Option<u32>,
    /// The stage of this range.
    pub stage: TopicStage,
    /// In the directory: the ranges that were added to the topic, in order.
    pub added: Vec<Topic>,
}

impl Topic {
    /// The default topic.
    pub fn default_one(partition_count: u32, replication_factor: u32) -> Self {
        let name = DEFAULT_TOPIC.to_owned();
        Self { name, first_partition: 1, partition_count, replication_factor, ..Self::default() }
    }

    /// Decodes a record; `None` when it is invalid.
    pub fn of_record(value: &TopicValue<'_>) -> Option<Self> {
        let number = |field: i32| u32::try_from(field).ok().filter(|number| *number > 0);
        let topic = Self {
            name: value.name.to_owned(),
            first_partition: number(value.first_partition)?,
            partition_count: number(value.partition_count)?,
            replication_factor: u32::try_from(value.replication_factor).ok()?,
            tenant: value.tenant_id.to_owned(),
            placement: Policy::named(value.placement),
            shards: Vec::new(),
            extends: number(value.extends),
            stage: value.stage,
            added: Vec::new(),
        };
        let end = topic.first_partition.checked_add(topic.partition_count)?;
        (end <= PARTITION_COUNT_MAX as u32 + 1).then_some(topic)
    }

    /// The value of a record for this range.
    pub fn to_record(&self) -> TopicValue<'_> {
        TopicValue {
            name: &self.name,
            first_partition: self.first_partition as i32,
            partition_count: self.partition_count as i32,
            replication_factor: self.replication_factor as i32,
            tenant_id: &self.tenant,
            placement: self.placement.map_or("", Policy::name),
            extends: self.extends.unwrap_or(0) as i32,
            stage: self.stage,
        }
    }

    /// Whether the topic was deleted.
    pub fn is_deleted(&self) -> bool {
        self.stage == TopicStage::Deleted
    }

    /// The ids of this range.
    pub fn range(&self) -> Range<u32> {
        self.first_partition..self.end()
    }

    /// The partitions of this range.
    pub fn ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        self.range().filter_map(PartitionId::new)
    }

    /// This range, and the added ones that have reached a stage.
    pub fn ranges(&self, stage: TopicStage) -> impl Iterator<Item = Range<u32>> {
        std::iter::once(self).chain(self.added.iter().filter(move |it| it.stage >= stage)).map(Self::range)
    }

    /// The partition for a message with this hash. While slots move, it is the previous owner, which redirects the message.
    pub fn message_partition(&self, hash: i32) -> PartitionId {
        let slot = slots::slot_of(hash, self.partition_count);
        PartitionId::of(slots::owner_of(slot, self.ranges(TopicStage::Settling)))
    }

    /// The partition that keeps a business id with this hash unique.
    pub fn business_id_partition(&self, hash: i32) -> PartitionId {
        PartitionId::of(slots::owner_of(slots::slot_of(hash, self.partition_count), Some(self.range())))
    }

    /// The id after the last one of this range.
    pub fn end(&self) -> u32 {
        self.first_partition + self.partition_count
    }

    /// The first partition. It distributes the topic's deployments.
    pub fn first(&self) -> PartitionId {
        PartitionId::new(self.first_partition).expect("the catalog assigns valid partitions")
    }

    /// The partitions that respond to requests, in order.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        self.ranges(TopicStage::Announcing)
            .flatten()
            .filter_map(PartitionId::new)
            .collect::<Vec<_>>()
            .into_iter()
    }

    /// Whether a key belongs to a partition of this range or of an added one.
    pub fn contains_key(&self, key: i64) -> bool {
        Key::from_raw(key).partition().is_some_and(|partition| self.contains(partition))
    }

    /// Whether a partition belongs to this range or to an added one.
    pub fn contains(&self, partition: PartitionId) -> bool {
        self.ranges(TopicStage::Creating).any(|range| range.contains(&partition.get()))
    }
}

/// The directory of topics, shared by the broker and its gateway threads.
#[derive(Debug)]
pub struct TopicDirectory {
    topics: Mutex<Arc<Vec<Topic>>>,
    version: AtomicU64,
    /// Unfinished entries of each partition, for the policy `least-loaded`.
    loads: Vec<AtomicU32>,
    /// Whether each partition belongs to a deleted topic.
    deleted: Vec<AtomicBool>,
    broker_count: AtomicU32,
    partition_count_max: u32,
    capacity: Option<Capacity>,
    settings: Arc<SharedSettings>,
    problems: Problems,
    has_had_tenant: AtomicBool,
    is_complete: AtomicBool,
    may_have_host_limits: AtomicBool,
    is_copy: AtomicBool,
}

impl TopicDirectory {
    /// A directory with the default topic.
    pub fn new(default: Topic) -> Self {
        assert!(
            default.first_partition == 1 && default.partition_count > 0,
            "the default topic is the first"
        );
        Self {
            topics: Mutex::new(Arc::new(vec![default])),
            version: AtomicU64::new(1),
            loads: (0..=PARTITION_COUNT_MAX).map(|_| AtomicU32::new(0)).collect(),
            deleted: (0..=PARTITION_COUNT_MAX).map(|_| AtomicBool::new(false)).collect(),
            broker_count: AtomicU32::new(1),
            partition_count_max: PARTITION_COUNT_MAX as u32,
            capacity: None,
            settings: Arc::default(),
            problems: Problems::default(),
            has_had_tenant: AtomicBool::new(false),
            is_complete: AtomicBool::new(true),
            may_have_host_limits: AtomicBool::new(true),
            is_copy: AtomicBool::new(false),
        }
    }

    /// Sets the number of brokers, and the number of partitions for which their shards have room.
    #[must_use]
    pub fn with_limits(self, broker_count: u32, partition_count_max: u32) -> Self {
        Self { broker_count: AtomicU32::new(broker_count), partition_count_max, ..self }
    }

    /// Connects the directory to the catalog.
    #[must_use]
    pub(crate) fn with_capacity(self, capacity: Capacity) -> Self {
        Self { capacity: Some(capacity), ..self }
    }

    /// The committed topics and the room for more; `None` for a directory without a catalog.
    pub fn capacity(&self) -> Option<&Capacity> {
        self.capacity.as_ref()
    }

    /// Shares the cluster's settings.
    #[must_use]
    pub fn with_settings(self, settings: Arc<SharedSettings>) -> Self {
        Self { settings, ..self }
    }

    /// The settings that must be the same on all brokers.
    pub fn settings(&self) -> &SharedSettings {
        &self.settings
    }

    /// Whether any topic, even a deleted one, belongs to another tenant than the default one.
    pub fn has_had_tenant(&self) -> bool {
        self.has_had_tenant.load(Ordering::Acquire)
    }

    /// The broker's problems, which its gateway can report too.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }

    /// Whether the directory has caught up with the catalog since the start. Until then, a missing topic may exist.
    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    /// Whether a named job limit may have hosts, so that the REST connector needs partition 1.
    pub fn may_have_host_limits(&self) -> bool {
        self.may_have_host_limits.load(Ordering::Acquire)
    }

    /// Sets what is known of such limits.
    pub fn set_host_limits(&self, has_some: Option<bool>) {
        self.may_have_host_limits.store(has_some != Some(false), Ordering::Release);
    }

    /// Whether the cluster is an isolated copy, or a restored one that has not replaced its original.
    pub fn is_copy(&self) -> bool {
        self.is_copy.load(Ordering::Acquire)
    }

    pub(crate) fn set_copy(&self, is_copy: bool) {
        self.is_copy.store(is_copy, Ordering::Release);
    }

    /// Sets [`TopicDirectory::is_complete`].
    pub fn set_complete(&self, is_complete: bool) {
        self.is_complete.store(is_complete, Ordering::Release);
    }

    /// Updates the number of brokers.
    pub fn set_broker_count(&self, broker_count: u32) {
        self.broker_count.store(broker_count, Ordering::Relaxed);
    }

    /// Number of brokers, and the number of partitions for which they have room.
    pub fn limits(&self) -> (u32, u32) {
        (self.broker_count.load(Ordering::Relaxed), self.partition_count_max)
    }

    /// Adds or updates a range, or removes its topic if it is deleted. New ranges must be passed in order. Returns whether
    /// the directory has changed.
    pub fn put(&self, mut range: Topic) -> bool {
        assert!(range.end() <= PARTITION_COUNT_MAX as u32 + 1, "partition ids are limited");
        if !["", DEFAULT_TENANT].contains(&range.tenant.as_str()) {
            self.has_had_tenant.store(true, Ordering::Release);
        }
        if range.is_deleted() {
            range.range().for_each(|id| self.deleted[id as usize].store(true, Ordering::Release));
        }
        let mut topics = locked(&self.topics);
        let mut changed = Vec::clone(&topics);
        let siblings = match range.extends {
            None => &mut changed,
            Some(first) => match changed.iter_mut().find(|topic| topic.first_partition == first) {
                Some(topic) => &mut topic.added,
                None => return false,
            },
        };
        match siblings.iter().position(|other| other.first_partition == range.first_partition) {
            Some(index) if range.is_deleted() => drop(siblings.remove(index)),
            Some(index) => {
                range.added = std::mem::take(&mut siblings[index].added);
                siblings[index] = range;
            }
            None if range.is_deleted() => {}
            None => {
                assert!(
                    siblings.last().is_none_or(|last| last.end() <= range.first_partition),
                    "ranges are in order"
                );
                siblings.push(range);
            }
        }
        let has_changed = changed != **topics;
        if has_changed {
            *topics = Arc::new(changed);
            self.version.fetch_add(1, Ordering::AcqRel);
        }
        has_changed
    }

    /// Updates the replication factors. `factor` returns the one of a partition.
    pub fn set_replication_factors(&self, factor: impl Fn(PartitionId) -> u32) {
        let mut topics = locked(&self.topics);
        if topics.iter().any(|topic| topic.replication_factor != factor(topic.first())) {
            for topic in Arc::make_mut(&mut topics) {
                topic.replication_factor = factor(topic.first());
            }
            self.version.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// All topics, in order of partitions.
    pub fn topics(&self) -> Arc<Vec<Topic>> {
        locked(&self.topics).clone()
    }

    /// Whether a key belongs to a deleted topic. Unlike a partition that is not known here yet, it will never be found.
    pub fn is_key_deleted(&self, key: i64) -> bool {
        let deleted = usize::try_from(partition_of_key(key)).ok().and_then(|id| self.deleted.get(id));
        deleted.is_some_and(|deleted| deleted.load(Ordering::Acquire))
    }

    /// A counter that grows with each change.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Every shard writes its slots in each loop iteration, so consecutive partitions use different cache lines.
    fn load_slot(&self, partition: PartitionId) -> Option<&AtomicU32> {
        const SLOTS_PER_LINE: usize = 128 / size_of::<AtomicU32>();
        const { assert!((PARTITION_COUNT_MAX + 1).is_multiple_of(SLOTS_PER_LINE)) };
        let (lines, partition) = (self.loads.as_chunks::<SLOTS_PER_LINE>().0, partition.get() as usize);
        lines[partition % lines.len()].get(partition / lines.len())
    }

    /// Sets the number of unfinished entries of a local partition.
    pub fn set_load(&self, partition: PartitionId, entries: u32) {
        if let Some(load) = self.load_slot(partition) {
            load.store(entries, Ordering::Relaxed);
        }
    }

    /// Number of unfinished entries of a partition, as far as known.
    pub fn load(&self, partition: PartitionId) -> u32 {
        self.load_slot(partition).map_or(0, |load| load.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_has_its_own_load() {
        let (directory, last) = (TopicDirectory::new(Topic::default_one(3, 1)), PARTITION_COUNT_MAX as u32);
        PartitionId::up_to(last).for_each(|partition| directory.set_load(partition, partition.get()));
        assert!(PartitionId::up_to(last).all(|partition| directory.load(partition) == partition.get()));
    }

    #[test]
    fn the_directory_nests_added_ranges_and_omits_deleted_topics() {
        let directory = TopicDirectory::new(Topic::default_one(3, 1));
        let range = |first_partition, extends, stage| Topic {
            first_partition,
            partition_count: 2,
            extends,
            stage,
            ..Topic::default()
        };
        let partitions = || -> Vec<Vec<u32>> {
            directory
                .topics()
                .iter()
                .map(|topic| topic.partitions().map(PartitionId::get).collect())
                .collect()
        };
        assert!(
            directory.put(range(4, None, TopicStage::Active))
                && !directory.put(range(4, None, TopicStage::Active))
        );
        assert!(directory.put(range(6, Some(1), TopicStage::Creating)));
        assert!(directory.topics()[0].contains(PartitionId::of(7)));
        assert_eq!(partitions(), [vec![1, 2, 3], vec![4, 5]]);
        assert!(
            directory.put(range(6, Some(1), TopicStage::Moving))
                && directory.put(range(4, None, TopicStage::Deleted))
        );
        assert_eq!(partitions(), [vec![1, 2, 3, 6, 7]]);
        assert!(!directory.put(range(8, Some(4), TopicStage::Deleted)));
        assert_eq!(directory.version(), 5);
    }

    #[test]
    fn policies_have_names() {
        for policy in Policy::ALL {
            assert_eq!(Policy::named(policy.name()), Some(policy));
        }
        assert_eq!(Policy::named("random"), None);
    }
}
