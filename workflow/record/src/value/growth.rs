//! TOPIC_GROWTH, which is not part of Zeebe's protocol: the work of one partition while its topic gains partitions.

use std::ops::Range;

use super::{nested_value, record_value};
use crate::{GrowthStep, List, TopicStage, ValueType};

record_value! {
    /// The progress of a partition, or a chunk of data for another partition.
    GrowthValue {
        /// The partition ranges of the topic, oldest first. Each is a pair of its first id and its partition count.
        shown partition_ranges: List<'a, i32> = List::EMPTY, "partitionRanges";
        /// The stage of the last range.
        shown stage: TopicStage = TopicStage::Active, "stage";
        /// The partition's work within the stage.
        shown step: GrowthStep = GrowthStep::Done, "step";
        /// The key of the BEGIN command, which is acknowledged when the work is done.
        hidden request_key: i64 = -1, "requestKey";
        /// The key of the last chunk that was sent.
        hidden chunk_key: i64 = -1, "chunkKey";
        /// The key at which the step continues.
        hidden cursor_key: i64 = 0, "cursorKey";
        /// The hash at which the step continues.
        hidden cursor_hash: u128 = 0, "cursorHash";
        /// The slots below this handover position are closed on the sender. In a chunk: they have been sent completely.
        hidden slot_position: i64 = 0, "slotPosition";
        /// The data.
        hidden items: List<'a, GrowthItem<'a>> = List::EMPTY, "items";
    }
}

record_value! {
    /// An entity that is copied or moved to another partition, or a reference to one.
    GrowthItem {
        /// The type of the entity.
        shown value_type: ValueType = ValueType::Message, "valueType";
        /// The key of its row.
        shown key: i64 = -1, "key";
        /// The second part of that key, if it has one.
        shown hash: u128 = 0, "hash";
        /// The handover position of its slot.
        shown slot_position: i64 = 0, "slotPosition";
        /// Its encoded row.
        shown row: &'a [u8] = &[], "row";
        /// For a message: whether it is still within its time to live.
        shown is_buffered: bool = false, "buffered";
        /// For a message: the hashes of the processes to which it was correlated.
        shown correlated: List<'a, u128> = List::EMPTY, "correlated";
        /// For a message: the hashes under which it is retained.
        shown retentions: List<'a, u128> = List::EMPTY, "retentions";
    }
}
nested_value!(GrowthItem);

impl<'a> GrowthValue<'a> {
    /// The partition ranges of the topic, oldest first.
    pub fn ranges(&self) -> impl Iterator<Item = Range<u32>> + use<'a> {
        let mut numbers = self.partition_ranges.iter().map(i32::unsigned_abs);
        std::iter::from_fn(move || {
            let first = numbers.next()?;
            Some(first..first.saturating_add(numbers.next()?))
        })
    }

    /// The partitions that were added last.
    pub fn added(&self) -> Range<u32> {
        self.ranges().last().unwrap_or_default()
    }

    /// The ranges whose partitions have received all their slots.
    pub fn settled_ranges(&self) -> impl Iterator<Item = Range<u32>> + use<'a> {
        self.ranges().take(self.partition_ranges.len() / 2 - usize::from(self.stage < TopicStage::Settling))
    }
}
