//! The leader of each partition as known to this broker: one atomic word per partition, shared by all threads. The
//! leader with the highest term wins, whatever the source.

use std::sync::atomic::{AtomicU64, Ordering};

use tidemill_core::ids::{BrokerId, PartitionId};

/// Bits of a word that contain the node id.
const NODE_BITS: u32 = 16;

/// The leaders of all partitions.
#[derive(Debug)]
pub struct Leaders {
    /// `term << 16 | node`, indexed by partition - 1; 0 when no leader is known.
    words: Vec<AtomicU64>,
    version: AtomicU64,
}

impl Leaders {
    /// No leader is known.
    pub fn new(partition_count: u32) -> Self {
        let words = (0..partition_count).map(|_| AtomicU64::new(0)).collect();
        Self { words, version: AtomicU64::new(0) }
    }

    /// Records a leader and its term. Earlier terms are ignored.
    pub fn note(&self, partition: PartitionId, leader: BrokerId, term: u64) {
        let node = leader.node();
        assert!(node < 1 << NODE_BITS && term < 1 << (64 - NODE_BITS), "node {node}, term {term}");
        let Some(word) = self.words.get(partition.index()) else { return };
        let told = term << NODE_BITS | u64::from(node);
        if word.load(Ordering::Relaxed) < told && word.fetch_max(told, Ordering::AcqRel) < told {
            self.version.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// The leader and its term.
    pub fn leader(&self, partition: PartitionId) -> Option<(BrokerId, u64)> {
        let word = self.words.get(partition.index())?.load(Ordering::Acquire);
        let node = (word & ((1 << NODE_BITS) - 1)) as u32;
        Some((BrokerId::of_node(node)?, word >> NODE_BITS))
    }

    /// A counter that grows with each change.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_term_wins() {
        let leaders = Leaders::new(2);
        assert_eq!(leaders.leader(PartitionId::FIRST), None);
        leaders.note(PartitionId::FIRST, BrokerId(2), 5);
        leaders.note(PartitionId::FIRST, BrokerId(1), 4);
        assert_eq!((leaders.leader(PartitionId::FIRST), leaders.version()), (Some((BrokerId(2), 5)), 1));
        leaders.note(PartitionId::FIRST, BrokerId(0), 6);
        assert_eq!((leaders.leader(PartitionId::FIRST), leaders.version()), (Some((BrokerId(0), 6)), 2));
        leaders.note(PartitionId::of(9), BrokerId(0), 1);

        assert_eq!((leaders.leader(PartitionId::of(9)), leaders.leader(PartitionId::of(2))), (None, None));
    }
}
