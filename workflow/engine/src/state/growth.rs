//! Queries of the topic's partitions and message slots, and the index of the slots that are being handed over.
//!
//! Slots are handed over in the order of their *handover positions*, which consist of the new owner and the slot.

use tidemill_record::slots::{correlation_hash, owner_of, slot_of};
use tidemill_record::value::GrowthValue;
use tidemill_record::{GrowthStep, TopicStage, ValueType};

use super::{GrowthSourceRow, State};
use crate::config::EngineConfig;

const SLOT_BITS: u32 = 16;

/// The lowest handover position of the slots that move to a partition.
pub fn first_position(target: u32) -> i64 {
    i64::from(target) << SLOT_BITS
}

/// The new owner of the slot at a handover position.
pub fn target_of(position: i64) -> u32 {
    (position >> SLOT_BITS) as u32
}

/// The location of a slot, as seen by one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotLocation {
    /// This partition owns it.
    Here,
    /// It is moving to this partition and is not complete yet.
    Arriving,
    /// That partition owns it, or knows where it has moved.
    At(u32),
}

/// Identifies a row that belongs to a slot: its type, and the two parts of its key.
///
/// | Type | Table |
/// |---|---|
/// | `Message` | `messages` |
/// | `MessageSubscription` | `message_subscriptions` |
/// | `MessageStartEventSubscription` | `started_by`, the locks of message start events |
/// | `MessageCorrelation` | `message_correlations` |
/// | `ProcessInstanceBusinessId` | `pending_starts` |
pub type SlotItem = (ValueType, i64, u128);

// A claim may start an instance as soon as it has moved, so it must be the last type in its slot.
const _: () = assert!(ValueType::ProcessInstanceBusinessId as u8 > ValueType::MessageCorrelation as u8);

impl State {
    /// Whether partitions were ever added to the topic.
    pub fn has_grown(&self) -> bool {
        !self.growth.is_empty()
    }

    /// The partitions of the topic and the progress of its last growth.
    pub fn growth(&self) -> Option<GrowthValue<'_>> {
        if self.has_grown() { self.growth.row(&0) } else { None }
    }

    /// Whether this partition takes part in a growth, as a member of the topic or as the coordinator.
    pub fn is_growing(&self) -> bool {
        !self.growing_topics.is_empty()
            || self.growth().is_some_and(|growth| growth.stage < TopicStage::Settling)
    }

    /// All partitions of the topic, in order.
    pub fn partitions(&self, config: &EngineConfig) -> impl Iterator<Item = u32> + use<'_> {
        let added = self.growth().into_iter().flat_map(|growth| growth.ranges().skip(1).flatten());
        config.initial_partitions().chain(added)
    }

    /// Whether a partition belongs to the topic.
    pub fn has_partition(&self, config: &EngineConfig, partition: i64) -> bool {
        u32::try_from(partition).is_ok_and(|partition| {
            config.initial_partitions().contains(&partition)
                || self.growth().is_some_and(|growth| growth.ranges().any(|range| range.contains(&partition)))
        })
    }

    /// The partition to which commands for a slot are sent. During a handover, it is the previous owner.
    pub fn slot_route(&self, config: &EngineConfig, slot: u32) -> u32 {
        match self.growth() {
            Some(growth) => owner_of(slot, growth.settled_ranges()),
            None => owner_of(slot, Some(config.initial_partitions())),
        }
    }

    /// The location of a slot. Until the topic grows, senders cannot be wrong about it.
    pub fn slot_location(&self, config: &EngineConfig, slot: u32) -> SlotLocation {
        let Some(growth) = self.growth() else { return SlotLocation::Here };
        let (old, new) = (owner_of(slot, growth.settled_ranges()), owner_of(slot, growth.ranges()));
        let position = first_position(new) + i64::from(slot);
        let own = config.partition_id.get();
        match (old == own, new == own) {
            (false, false) => SlotLocation::At(old),
            (true, false) if position < growth.slot_position => SlotLocation::At(new),
            (false, true) if position >= self.growth_source(old.into()).slot_position => {
                SlotLocation::Arriving
            }
            _ => SlotLocation::Here,
        }
    }

    /// The location of the slot of a correlation key.
    pub fn key_location(&self, config: &EngineConfig, correlation_key: &str) -> SlotLocation {
        self.slot_location(config, config.slot_of(correlation_key))
    }

    /// What this partition has received from another one.
    pub fn growth_source(&self, partition: i64) -> GrowthSourceRow {
        self.growth_sources.row(&partition).unwrap_or_default()
    }

    /// The handover position of a correlation key, if this partition is handing over slots and that of the key moves.
    pub fn leaving_position(&self, correlation_key: &str) -> Option<i64> {
        let growth =
            self.growth().filter(|it| it.stage == TopicStage::Moving && it.step != GrowthStep::Done)?;
        let slot = slot_of(correlation_hash(correlation_key), growth.ranges().next()?.len() as u32);
        let owner = owner_of(slot, growth.ranges());
        growth.added().contains(&owner).then(|| first_position(owner) + i64::from(slot))
    }

    /// Indexes a row, if it has a [`Self::leaving_position`].
    pub fn index_leaving(&mut self, position: Option<i64>, (value_type, key, hash): SlotItem) {
        if let Some(position) = position {
            self.leaving.insert(&mut self.undo, (position, value_type as u8, key, hash));
        }
    }

    /// Reverts [`Self::index_leaving`].
    pub fn unindex_leaving(&mut self, position: Option<i64>, (value_type, key, hash): SlotItem) {
        if let Some(position) = position {
            self.leaving.remove(&mut self.undo, (position, value_type as u8, key, hash));
        }
    }
}
