//! Placement of new instances within a topic.

use tidemill_core::ids::PartitionId;
use tidemill_record::Document;
use tidemill_record::message_pack::Reader;

use crate::route::correlation_hash;

/// A partition loses its turn while it has this many more open requests than another one.
const OPEN_EXCESS_MAX: u64 = 128;

/// Round-robin state, per topic and gateway thread.
#[derive(Debug)]
pub struct Placement {
    turn: usize,
}

impl Placement {
    /// Starts at an offset, so that gateway threads do not move in lockstep.
    pub fn starting_at(turn: usize) -> Self {
        Self { turn }
    }

    /// Returns the index of the first partition to try.
    pub fn next(&mut self, partition_count: usize) -> usize {
        assert!(partition_count > 0, "nowhere to place anything");
        self.turn = self.turn.wrapping_add(1);
        self.turn % partition_count
    }

    /// Like [`Self::next`], but skips a partition that is far behind. Its queue would otherwise take all requests that a client
    /// has in flight, and leave the other partitions idle.
    pub fn next_responsive(
        &mut self,
        partitions: &[PartitionId],
        open_count: impl Fn(PartitionId) -> u64,
    ) -> usize {
        let (count, index) = (partitions.len(), self.next(partitions.len()));
        let Some(highest) = open_count(partitions[index]).checked_sub(OPEN_EXCESS_MAX) else { return index };
        (1..count)
            .map(|step| (index + step) % count)
            .find(|other| open_count(partitions[*other]) < highest)
            .unwrap_or(index)
    }

    /// Returns the index of the least loaded partition. Ties are broken round-robin.
    pub fn least_loaded(&mut self, partitions: &[PartitionId], load: impl Fn(PartitionId) -> u64) -> usize {
        let count = partitions.len();
        let start = self.next(count);
        let places = (0..count).map(|step| (start + step) % count);
        places.min_by_key(|place| load(partitions[*place])).expect("there are partitions")
    }
}

/// Hashes a variable's value; `None` if it is missing. Strings hash like correlation keys, so that an instance is colocated
/// with its messages. Other values hash by their encoding.
pub fn hash_of_variable(document: &[u8], name: &str) -> Option<i32> {
    let value = Document(document).get(name)?;
    Some(match Reader::new(value).text() {
        Some(text) => correlation_hash(text),
        None => {
            let step = |hash: i32, byte: &u8| hash.wrapping_mul(31).wrapping_add(i32::from(*byte as i8));
            value.iter().fold(0i32, step)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::variables::read_document;

    #[test]
    fn placement_is_round_robin() {
        let mut placement = Placement::starting_at(1);
        let places: Vec<usize> = (0..4).map(|_| placement.next(3)).collect();
        assert_eq!(places, [2, 0, 1, 2]);
    }

    #[test]
    fn a_partition_with_many_more_open_requests_loses_its_turn() {
        let turns = |open: [u64; 3]| {
            let mut placement = Placement::starting_at(2);
            [(); 3].map(|()| {
                placement
                    .next_responsive(&[1, 2, 3].map(PartitionId::of), |partition| open[partition.index()])
            })
        };
        assert_eq!(turns([128, 0, 0]), [0, 1, 2]);
        assert_eq!(turns([900, 900, 900]), [0, 1, 2]);
        assert_eq!(turns([300, 290, 10]), [2, 2, 2]);
    }

    #[test]
    fn least_loaded_wins_and_ties_rotate() {
        let mut placement = Placement::starting_at(0);
        let partitions = [4, 5, 6].map(PartitionId::of);
        let load = |partition: PartitionId| u64::from(partition.get() != 6);
        let places: Vec<usize> = (0..3).map(|_| placement.least_loaded(&partitions, load)).collect();
        assert_eq!(places, [2, 2, 2]);
        let mut places: Vec<usize> = (0..6).map(|_| placement.least_loaded(&partitions, |_| 7)).collect();
        places.sort_unstable();
        assert_eq!(places, [0, 0, 1, 1, 2, 2]);
    }

    #[test]
    fn variables_hash_by_value() {
        let hash = |json: &str| {
            let mut document = Vec::new();
            read_document(json, &mut document).unwrap();
            hash_of_variable(&document, "customer")
        };
        assert_eq!(hash(r#"{"customer":"c-1"}"#), Some(correlation_hash("c-1")), "as messages do");
        assert_eq!(hash(r#"{"a":1,"customer":17}"#), hash(r#"{"customer":17}"#));
        assert_ne!(hash(r#"{"customer":17}"#), hash(r#"{"customer":18}"#));
        assert_eq!(hash(r#"{"order":1}"#), None);
    }
}
