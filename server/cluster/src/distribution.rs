//! The initial distribution of partitions over brokers. Partition p of N is on the R brokers from (p - 1) mod C on, and
//! the first of them should lead it. Each broker computes this itself, so all must be started with the same numbers.

use thiserror::Error;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::limits::PARTITION_COUNT_MAX;
pub use tidemill_record::limits::BROKER_COUNT_MAX;

/// The replication factor unless another is given, or the cluster has fewer brokers.
pub const REPLICATION_FACTOR_DEFAULT: u32 = 3;

/// The distribution of a cluster's partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Distribution {
    broker_count: u32,
    partition_count: u32,
    replication_factor: u32,
}

/// Why a distribution is impossible.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum DistributionError {
    /// The number of brokers is out of range.
    #[error("the cluster size must be between 1 and {BROKER_COUNT_MAX}, not {0}")]
    Brokers(u32),
    /// The number of partitions is out of range.
    #[error("the number of partitions must be between 1 and {PARTITION_COUNT_MAX}, not {0}")]
    Partitions(u32),
    /// There are more replicas than brokers, or none.
    #[error("with {brokers} broker(s), the replication factor must be between 1 and {brokers}, not {factor}")]
    Factor {
        /// Number of brokers.
        brokers: u32,
        /// Requested replication factor.
        factor: u32,
    },
}

impl Distribution {
    /// A distribution of `partitions` partitions with `factor` replicas each over `brokers` brokers.
    ///
    /// # Errors
    /// A number is out of range.
    pub fn new(brokers: u32, partitions: u32, factor: u32) -> Result<Self, DistributionError> {
        if !(1..=BROKER_COUNT_MAX).contains(&brokers) {
            return Err(DistributionError::Brokers(brokers));
        }
        if !(1..=PARTITION_COUNT_MAX as u32).contains(&partitions) {
            return Err(DistributionError::Partitions(partitions));
        }
        if !(1..=brokers).contains(&factor) {
            return Err(DistributionError::Factor { brokers, factor });
        }
        Ok(Self { broker_count: brokers, partition_count: partitions, replication_factor: factor })
    }

    /// Number of brokers.
    pub fn broker_count(&self) -> u32 {
        self.broker_count
    }

    /// Number of partitions.
    pub fn partition_count(&self) -> u32 {
        self.partition_count
    }

    /// Number of replicas per partition.
    pub fn replication_factor(&self) -> u32 {
        self.replication_factor
    }

    /// The brokers with a replica of a partition. The first one should lead, and the next ones should
    /// take over, in order.
    pub fn members(&self, partition: PartitionId) -> impl Iterator<Item = BrokerId> + use<> {
        assert!(partition.get() <= self.partition_count, "partition {partition} is none");
        let count = self.broker_count;
        (0..self.replication_factor).map(move |place| BrokerId((partition.index() as u32 + place) % count))
    }

    /// Index of a broker in the members of a partition; 0 should lead.
    pub fn rank(&self, partition: PartitionId, broker: BrokerId) -> Option<u32> {
        self.members(partition).position(|member| member == broker).map(|place| place as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The broker's rank in each partition that it hosts.
    fn ranks(distribution: &Distribution, broker: BrokerId) -> impl Iterator<Item = u32> {
        PartitionId::up_to(distribution.partition_count())
            .filter_map(move |partition| distribution.rank(partition, broker))
    }

    #[test]
    fn eight_brokers_lead_twenty_four_partitions_modulo_eight() {
        let distribution = Distribution::new(8, 24, 4).unwrap();
        // Clients count partitions from 1, this loop from 0.
        for partition in 0..24 {
            let members: Vec<u32> =
                distribution.members(PartitionId::of(partition + 1)).map(BrokerId::get).collect();
            let expected: Vec<u32> = (0..4).map(|place| (partition + place) % 8).collect();
            assert_eq!(members, expected, "partition {partition}: the leader, then the next three");
        }
        assert!(
            BrokerId::below(8)
                .all(|broker| ranks(&distribution, broker).filter(|rank| *rank == 0).count() == 3)
        );
        assert!(BrokerId::below(8).all(|broker| ranks(&distribution, broker).count() == 12));
    }

    #[test]
    fn every_partition_has_its_copies_on_different_brokers() {
        for (brokers, partitions, factor) in [(1, 1, 1), (3, 3, 3), (3, 7, 2), (5, 16, 3), (7, 4095, 7)] {
            let distribution = Distribution::new(brokers, partitions, factor).unwrap();
            let mut held = 0;
            for partition in 1..=partitions {
                let mut members: Vec<BrokerId> = distribution.members(PartitionId::of(partition)).collect();
                assert!(members.iter().enumerate().all(|(place, member)| {
                    distribution.rank(PartitionId::of(partition), *member) == Some(place as u32)
                }));
                members.sort_unstable();
                members.dedup();
                assert_eq!(members.len(), factor as usize);
            }
            for broker in BrokerId::below(brokers) {
                let even = partitions * factor / brokers;
                let hosted = ranks(&distribution, broker).count() as u32;
                assert!(hosted.abs_diff(even) <= factor, "{hosted} of {even}");
                held += hosted;
            }
            assert_eq!(held, partitions * factor);
        }
    }

    #[test]
    fn invalid_numbers_are_reported() {
        let check = |brokers, partitions, factor, expected: &str| {
            let error = Distribution::new(brokers, partitions, factor).unwrap_err();
            assert_eq!(error.to_string(), expected);
        };
        check(0, 1, 1, "the cluster size must be between 1 and 1024, not 0");
        check(3, 5000, 1, "the number of partitions must be between 1 and 4095, not 5000");
        check(3, 1, 4, "with 3 broker(s), the replication factor must be between 1 and 3, not 4");
        check(3, 1, 0, "with 3 broker(s), the replication factor must be between 1 and 3, not 0");
    }
}
