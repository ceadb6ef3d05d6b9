//! Assigns a broker's replicas to its shards. Partitions that the broker should lead are assigned in ascending order of
//! shards, and all others in descending order.
//!
//! The numbers of leaders, followers and all replicas therefore differ by at most one between shards: any surplus of
//! leaders is on the first shards, and any surplus of followers on the last ones.

/// The next shard for each kind of replica.
#[derive(Debug, Default)]
pub(super) struct ShardAssignment {
    led: usize,
    followed: usize,
}

impl ShardAssignment {
    /// The shard for the next partition. `rank` is this broker's index among the members; 0 should lead.
    pub(super) fn next(&mut self, rank: usize, shard_count: usize) -> usize {
        assert!(shard_count > 0, "a broker has a shard");
        let (shard_assignment, is_led) =
            if rank == 0 { (&mut self.led, true) } else { (&mut self.followed, false) };
        let place = *shard_assignment % shard_count;
        *shard_assignment += 1;
        if is_led { place } else { shard_count - 1 - place }
    }
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::{BrokerId, PartitionId};

    use crate::Topic;
    use crate::{Distribution, PartitionMap};

    /// Difference between the highest and the lowest count of a shard.
    fn spread(map: &PartitionMap, counts: impl Fn(PartitionId) -> bool) -> usize {
        let count =
            |shard| map.held_by_shard(shard).into_iter().filter(|partition| counts(*partition)).count();
        let counts: Vec<usize> = (0..map.shard_count()).map(count).collect();
        counts.iter().max().unwrap() - counts.iter().min().unwrap()
    }

    fn check(map: &PartitionMap, broker: BrokerId, what: &str) {
        let rank = |partition| map.members(partition).iter().position(|member| *member == broker);
        assert!(spread(map, |partition| rank(partition) == Some(0)) <= 1, "led: {what}");
        assert!(spread(map, |_| true) <= 1, "all: {what}");
    }

    #[test]
    fn leaders_and_replicas_are_distributed_evenly() {
        for brokers in 1..=9 {
            for factor in 1..=brokers.min(5) {
                for partitions in [1, 2, 3, 5, 8, 12, 24, 37, 64] {
                    for (broker, shards) in
                        BrokerId::below(brokers).flat_map(|it| (1..=6).map(move |count| (it, count)))
                    {
                        let distribution = Distribution::new(brokers, partitions, factor).unwrap();
                        let map = PartitionMap::new(distribution, broker, shards);
                        let what =
                            format!("{brokers}/{partitions}/{factor}, broker {broker}, {shards} shards");
                        check(&map, broker, &what);
                        // The broker that takes over after a failure of the leader.
                        let successor = |it| map.members(it).get(1) == Some(&broker);
                        assert!(spread(&map, successor) <= 1, "taken over: {what}");
                    }
                }
            }
        }
    }

    #[test]
    fn new_topics_keep_the_distribution_even() {
        for (broker, shards) in BrokerId::below(4).flat_map(|it| (1..=6).map(move |count| (it, count))) {
            let map = PartitionMap::new(Distribution::new(4, 5, 3).unwrap(), broker, shards);
            for (partition_count, replication_factor) in [(1, 4), (1, 2), (3, 1), (7, 4), (1, 4), (2, 3)] {
                let first_partition = map.last_partition() + 1;
                map.add(&Topic { first_partition, partition_count, replication_factor, ..Topic::default() });
                check(&map, broker, &format!("broker {broker}, {shards} shards, up to {first_partition}"));
            }
        }
    }
}
