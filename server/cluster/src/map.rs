//! The partitions of the cluster from the perspective of one broker: which ones have a local replica, and which shard
//! serves each one. The serving shard owns the local replica, or forwards frames to the leader. Threads share the map.
//! Topics add and remove partitions. The serving shard of a partition never changes, but its replica may move.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock, RwLockReadGuard};

use crate::Topic;
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::limits::PARTITION_COUNT_MAX;

use super::shard_assignment::ShardAssignment;
use super::{Distribution, ReplicaPlacement};

/// The partition exists.
const KNOWN: u64 = 1 << 63;
/// This broker has a replica.
const HELD: u64 = 1 << 62;
/// Bits of the shard's number. The replication factor is above them.
const SHARD_BITS: u32 = 16;

/// The partitions of the cluster as one broker serves them.
#[derive(Debug)]
pub struct PartitionMap {
    /// The initial distribution of the default topic.
    distribution: Distribution,
    /// The placement that is durable in the data directory.
    placement: RwLock<ReplicaPlacement>,
    placement_change: AtomicU64,
    broker: BrokerId,
    /// See [`PartitionMap::isolated`].
    is_isolated: bool,
    shard_count: usize,
    /// Flags, replication factor and shard of each partition; 0 for none.
    words: Vec<AtomicU64>,
    /// For each added partition, the first partition of its topic; otherwise 0.
    extended: Vec<AtomicU32>,
    last_partition: AtomicU32,
    held_count: AtomicU32,
    shard_assignment: Mutex<ShardAssignment>,
}

impl PartitionMap {
    /// The map of a broker with `shard_count` shards, containing the default topic.
    pub fn new(distribution: Distribution, broker: BrokerId, shard_count: usize) -> Self {
        let placement = ReplicaPlacement::with_initial_brokers(distribution.broker_count());
        Self::with_placement(distribution, placement, broker, shard_count)
    }

    /// The same for a cluster whose brokers or placement have changed.
    pub fn with_placement(
        distribution: Distribution,
        placement: ReplicaPlacement,
        broker: BrokerId,
        shard_count: usize,
    ) -> Self {
        assert!((1..=usize::from(u16::MAX)).contains(&shard_count), "{shard_count} shards");
        let map = Self {
            distribution,
            placement_change: AtomicU64::new(placement.change()),
            placement: RwLock::new(placement),
            broker,
            is_isolated: false,
            shard_count,
            words: (0..=PARTITION_COUNT_MAX).map(|_| AtomicU64::new(0)).collect(),
            extended: (0..=PARTITION_COUNT_MAX).map(|_| AtomicU32::new(0)).collect(),
            last_partition: AtomicU32::new(0),
            held_count: AtomicU32::new(0),
            shard_assignment: Mutex::default(),
        };
        map.extend(1, distribution.partition_count(), distribution.replication_factor());
        map
    }

    /// Makes this broker the only member of the partitions that it holds, because it is an isolated copy.
    #[must_use]
    pub fn isolated(self, is_isolated: bool) -> Self {
        Self { is_isolated, ..self }
    }

    /// See [`PartitionMap::isolated`].
    pub fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Adds a range, unless it is known or deleted. The shards share the partitions that this broker should
    /// lead, and all its replicas, evenly ([`ShardAssignment`]). Only one thread may call this at a time.
    pub fn add(&self, topic: &Topic) {
        if !topic.ids().next().is_some_and(|first| self.contains(first)) && !topic.is_deleted() {
            topic.range().for_each(|id| {
                self.extended[id as usize].store(topic.extends.unwrap_or(0), Ordering::Release)
            });
            self.extend(topic.first_partition, topic.partition_count, topic.replication_factor);
        }
    }

    /// Removes a partition of a deleted topic. Its serving shard and its members can still be looked up, because other
    /// threads may have listed the partition just before.
    pub fn remove(&self, partition: PartitionId) {
        if self.contains(partition) {
            self.hold(partition, false);
            self.words[partition.get() as usize].fetch_and(!KNOWN, Ordering::AcqRel);
        }
    }

    /// One of the partitions that the topic of a partition was created with.
    pub fn initial_partition(&self, partition: PartitionId) -> PartitionId {
        let first = self.extended.get(partition.get() as usize).map(|first| first.load(Ordering::Acquire));
        first.and_then(PartitionId::new).unwrap_or(partition)
    }

    fn extend(&self, first: u32, count: u32, factor: u32) {
        assert!(first > self.last_partition(), "partition {first} is there");
        let placement = self.placement();
        let mut held = Vec::new();
        for partition in (first..first + count).map(PartitionId::of) {
            if placement.is_held(partition, factor, self.broker) {
                let members = placement.members(partition, factor);
                // A replica that remains only until the partition has moved should not lead.
                let rank = members.iter().position(|member| *member == self.broker).unwrap_or(usize::MAX);
                held.push((rank, partition));
            } else {
                self.put(partition, factor, self.forwarding_shard(partition, placement.brokers().len()), 0);
            }
        }
        drop(placement);
        // In order of rank. If another broker fails, the partitions that this one takes over are then on different
        // shards.
        held.sort_unstable();
        let mut shard_assignment = locked(&self.shard_assignment);
        for (rank, partition) in &held {
            self.put(*partition, factor, shard_assignment.next(*rank, self.shard_count), HELD);
        }
        self.held_count.fetch_add(held.len() as u32, Ordering::AcqRel);
        self.last_partition.store(first + count - 1, Ordering::Release);
    }

    /// The shard that serves a partition without a local replica. It will own the replica if the partition moves here.
    /// That is most likely after one broker has joined: the new broker should then lead each (brokers + 1)th partition,
    /// so these are distributed over all shards.
    fn forwarding_shard(&self, partition: PartitionId, broker_count: usize) -> usize {
        let (place, stride) = (partition.index(), broker_count + 1);
        (place % stride + place / stride) % self.shard_count
    }

    fn put(&self, partition: PartitionId, factor: u32, shard: usize, held: u64) {
        let word = KNOWN | held | u64::from(factor) << SHARD_BITS | shard as u64;
        self.words[partition.get() as usize].store(word, Ordering::Release);
    }

    /// The durable placement.
    pub fn placement(&self) -> RwLockReadGuard<'_, ReplicaPlacement> {
        self.placement.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the durable placement. [`PartitionMap::hold`] changes the local replicas.
    pub fn set_placement(&self, placement: ReplicaPlacement) {
        let change = placement.change();
        *self.placement.write().unwrap_or_else(PoisonError::into_inner) = placement;
        self.placement_change.store(change, Ordering::Release);
    }

    /// Number of the last durable change.
    pub fn placement_change(&self) -> u64 {
        self.placement_change.load(Ordering::Acquire)
    }

    /// Sets whether this broker has a replica.
    pub fn hold(&self, partition: PartitionId, holds: bool) {
        let word = &self.words[partition.get() as usize];
        assert!(word.load(Ordering::Acquire) & KNOWN != 0, "partition {partition} is none");
        if holds && word.fetch_or(HELD, Ordering::AcqRel) & HELD == 0 {
            self.held_count.fetch_add(1, Ordering::AcqRel);
        }
        if !holds && word.fetch_and(!HELD, Ordering::AcqRel) & HELD != 0 {
            self.held_count.fetch_sub(1, Ordering::AcqRel);
        }
    }

    /// Whether this broker should have a replica according to the placement.
    pub fn should_hold(&self, partition: PartitionId) -> bool {
        self.placement().is_held(partition, self.factor(partition), self.broker)
    }

    /// The replication factor that a partition was created with; 0 when it does not exist.
    pub fn factor(&self, partition: PartitionId) -> u32 {
        ((self.word(partition) & !KNOWN & !HELD) >> SHARD_BITS) as u32
    }

    /// All partitions with the replication factors that they were created with.
    pub fn factors(&self) -> impl Iterator<Item = (PartitionId, u32)> + '_ {
        self.partitions().map(|partition| (partition, self.factor(partition)))
    }

    /// The initial brokers of a partition.
    pub fn initial_members(&self, partition: PartitionId) -> Vec<BrokerId> {
        self.placement().initial_members(partition, self.factor(partition))
    }

    /// The broker that this map belongs to.
    pub fn broker_id(&self) -> BrokerId {
        self.broker
    }

    /// The initial distribution of the default topic.
    pub fn distribution(&self) -> &Distribution {
        &self.distribution
    }

    fn word(&self, partition: PartitionId) -> u64 {
        self.words.get(partition.get() as usize).map_or(0, |word| word.load(Ordering::Acquire))
    }

    /// The highest partition number.
    pub fn last_partition(&self) -> u32 {
        self.last_partition.load(Ordering::Acquire)
    }

    /// All partitions of all topics, in order.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + '_ {
        PartitionId::up_to(self.last_partition()).filter(|partition| self.contains(*partition))
    }

    /// Whether the partition exists.
    pub fn contains(&self, partition: PartitionId) -> bool {
        self.word(partition) & KNOWN != 0
    }

    /// The shard that serves a partition; the first one when it does not exist.
    pub fn shard_of(&self, partition: PartitionId) -> usize {
        (self.word(partition) & ((1 << SHARD_BITS) - 1)) as usize
    }

    /// Whether this broker has a replica.
    pub fn is_held(&self, partition: PartitionId) -> bool {
        self.word(partition) & HELD != 0
    }

    /// Number of local replicas.
    pub fn held_count(&self) -> usize {
        self.held_count.load(Ordering::Acquire) as usize
    }

    /// The brokers with a replica of a partition, in the order in which they should lead it. Empty when the
    /// partition does not exist.
    pub fn members(&self, partition: PartitionId) -> Vec<BrokerId> {
        match self.word(partition) {
            0 => Vec::new(),
            _ if self.is_isolated && self.should_hold(partition) => vec![self.broker],
            _ => self.placement().members(partition, self.factor(partition)),
        }
    }

    /// The partitions with a replica on a broker.
    pub fn hosted_by(&self, broker: BrokerId) -> Vec<PartitionId> {
        let placement = self.placement();
        let held = |partition: &PartitionId| placement.is_held(*partition, self.factor(*partition), broker);
        self.partitions().filter(held).collect()
    }

    /// Number of shards.
    pub fn shard_count(&self) -> usize {
        self.shard_count
    }

    /// The partitions that a shard serves, with or without a local replica.
    pub fn served_by_shard(&self, shard: usize) -> Vec<PartitionId> {
        self.partitions().filter(|partition| self.shard_of(*partition) == shard).collect()
    }

    /// The partitions that a shard serves with a local replica.
    pub fn held_by_shard(&self, shard: usize) -> Vec<PartitionId> {
        self.served_by_shard(shard).into_iter().filter(|partition| self.is_held(*partition)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u32]) -> Vec<PartitionId> {
        numbers.iter().copied().map(PartitionId::of).collect()
    }

    fn map(brokers: u32, partitions: u32, factor: u32, broker: u32, shards: usize) -> PartitionMap {
        PartitionMap::new(Distribution::new(brokers, partitions, factor).unwrap(), BrokerId(broker), shards)
    }

    #[test]
    fn a_single_broker_assigns_partitions_round_robin() {
        let map = map(1, 5, 1, 0, 2);
        let shards: Vec<usize> = (1..=5).map(|partition| map.shard_of(PartitionId::of(partition))).collect();
        assert_eq!(shards, [0, 1, 0, 1, 0]);
        assert_eq!(map.held_by_shard(1), ids(&[2, 4]));
    }

    #[test]
    fn held_partitions_are_spread_whatever_their_numbers() {
        // Broker 0 of 4 has replicas of 1, 5, 9 and 13, which are all odd.
        let map = map(4, 16, 1, 0, 2);
        assert_eq!((map.held_by_shard(0), map.held_by_shard(1)), (ids(&[1, 9]), ids(&[5, 13])));
        assert_eq!(
            map.served_by_shard(0).len() + map.served_by_shard(1).len(),
            16,
            "each partition is served"
        );
        assert!(!map.is_held(PartitionId::of(2)) && !map.is_held(PartitionId::of(17)));
    }

    #[test]
    fn a_broker_that_joins_leads_on_all_its_shards() {
        for (initial_members, shards) in [(2, 2), (3, 2), (3, 4), (4, 3), (7, 8)] {
            let distribution = Distribution::new(initial_members, 48, 2).unwrap();
            let map = PartitionMap::new(distribution, BrokerId(initial_members), shards);
            assert_eq!(map.held_count(), 0);
            let grown = Distribution::new(initial_members + 1, 48, 2).unwrap();
            let leads =
                |partition: &PartitionId| grown.rank(*partition, BrokerId(initial_members)) == Some(0);
            let led: Vec<PartitionId> = PartitionId::up_to(48).filter(leads).collect();
            let on = |shard| led.iter().filter(|partition| map.shard_of(**partition) == shard).count();
            let counts: Vec<usize> = (0..shards).map(on).collect();
            assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        }
    }

    #[test]
    fn topics_go_on_with_the_shards_turns_and_keep_their_own_factor() {
        let map = map(4, 3, 1, 0, 2);
        assert_eq!((map.held_by_shard(0), map.held_by_shard(1)), (ids(&[1]), vec![]));
        let topic = |first_partition, partition_count, replication_factor| Topic {
            first_partition,
            partition_count,
            replication_factor,
            ..Topic::default()
        };
        map.add(&topic(4, 2, 3));
        map.add(&topic(4, 2, 3));
        map.add(&topic(6, 1, 4));
        assert_eq!(map.members(PartitionId::of(4)), BrokerId::list(&[3, 0, 1]));
        assert_eq!(
            (map.members(PartitionId::of(5)), map.members(PartitionId::of(6))),
            (BrokerId::list(&[0, 1, 2]), BrokerId::list(&[1, 2, 3, 0]))
        );
        assert_eq!(
            (map.held_by_shard(0), map.held_by_shard(1)),
            (ids(&[1, 6]), ids(&[4, 5])),
            "1 and 5 are to be led"
        );
        assert_eq!((map.last_partition(), map.held_count()), (6, 4));
        assert_eq!(map.hosted_by(BrokerId(3)), ids(&[4, 6]));
        assert_eq!(
            (
                map.contains(PartitionId::of(7)),
                map.members(PartitionId::of(7)),
                map.shard_of(PartitionId::of(7))
            ),
            (false, vec![], 0)
        );
    }
}
