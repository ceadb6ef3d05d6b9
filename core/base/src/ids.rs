//! Identifiers that must not be mixed up. Each is a type of its own, `Copy`, with checked construction.
//!
//! A key is `partition << 51 | counter`, a positive `i64`. Clients and exporters see it, so the layout is fixed.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Bits of a key below the partition number.
pub const KEY_COUNTER_BITS: u32 = 51;

/// Number of a partition, from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(try_from = "u32", into = "u32")]
#[repr(transparent)]
pub struct PartitionId(u16);

impl PartitionId {
    /// The first partition. It also distributes deployments.
    pub const FIRST: Self = Self(1);
    /// The partition whose log stores the catalog of topics and brokers, and all other cluster-wide state.
    pub const CATALOG: Self = Self::FIRST;
    /// The last partition. A key has 13 bits for the partition, but the topmost one would make it negative.
    pub const MAX: Self = Self((1 << 12) - 1);

    /// `None` outside of `1..=MAX`.
    pub const fn new(id: u32) -> Option<Self> {
        if id >= 1 && id <= Self::MAX.0 as u32 { Some(Self(id as u16)) } else { None }
    }

    /// For constants and numbers that are known to be in range. Panics outside of `1..=MAX`.
    pub const fn of(id: u32) -> Self {
        Self::new(id).expect("a partition number is between 1 and 4095")
    }

    /// The first `count` partitions. It ends at [`PartitionId::MAX`].
    pub fn up_to(count: u32) -> impl Iterator<Item = Self> + Clone {
        (1..=count).map_while(Self::new)
    }

    /// The number minus 1, as an index into tables per partition.
    pub const fn index(self) -> usize {
        self.0 as usize - 1
    }

    /// The number, as on the wire.
    pub const fn get(self) -> u32 {
        self.0 as u32
    }
}

impl Default for PartitionId {
    fn default() -> Self {
        Self::FIRST
    }
}

impl TryFrom<u32> for PartitionId {
    type Error = &'static str;

    fn try_from(id: u32) -> Result<Self, Self::Error> {
        Self::new(id).ok_or("the partition number is out of range")
    }
}

impl From<PartitionId> for u32 {
    fn from(id: PartitionId) -> Self {
        id.get()
    }
}

impl From<PartitionId> for i32 {
    fn from(id: PartitionId) -> Self {
        id.0.into()
    }
}

impl From<PartitionId> for i64 {
    fn from(id: PartitionId) -> Self {
        id.0.into()
    }
}

/// The bare number, because messages and log fields show lists of partitions in this format.
impl fmt::Debug for PartitionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, formatter)
    }
}

/// Number of a broker, from 0, as users see it.
///
/// Gossip, peer frames and Raft number the same brokers from 1, as *nodes*, and use 0 for none.
#[derive(
    Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, utoipa::ToSchema,
)]
#[serde(transparent)]
#[repr(transparent)]
pub struct BrokerId(pub u32);

impl BrokerId {
    /// Broker 0.
    pub const FIRST: Self = Self(0);

    /// The broker with this node number; `None` for 0.
    pub fn of_node(node: u32) -> Option<Self> {
        node.checked_sub(1).map(Self)
    }

    /// The node number, from 1.
    pub const fn node(self) -> u32 {
        self.0.saturating_add(1)
    }

    /// The number, from 0.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// The number, as an index into tables per broker.
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// The first `count` brokers.
    pub fn below(count: u32) -> impl Iterator<Item = Self> + Clone {
        (0..count).map(Self)
    }

    /// The brokers with these numbers.
    pub fn list(numbers: &[u32]) -> Vec<Self> {
        numbers.iter().copied().map(Self).collect()
    }
}

/// The bare number, because messages and log fields show lists of brokers in this format.
impl fmt::Debug for BrokerId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, formatter)
    }
}

impl FromStr for BrokerId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        text.parse().map(Self)
    }
}

/// Number of a shard of this process, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(transparent)]
pub struct ShardId(u16);

impl ShardId {
    /// `None` at or above [`crate::limits::SHARD_COUNT_MAX`].
    pub const fn new(id: usize) -> Option<Self> {
        if id < crate::limits::SHARD_COUNT_MAX { Some(Self(id as u16)) } else { None }
    }

    /// The number, as an index into tables per shard.
    pub const fn get(self) -> usize {
        self.0 as usize
    }
}

/// An election term; 0 before the first election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct Term(u64);

impl Term {
    /// Before the first election.
    pub const ZERO: Self = Self(0);

    /// Any number is a term.
    pub const fn new(term: u64) -> Self {
        Self(term)
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// The next term. Panics on overflow, which 64 bits never reach.
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// Index of an entry in a partition's log, from 1; 0 stands before the first entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[repr(transparent)]
pub struct Index(u64);

impl Index {
    /// Before the first entry.
    pub const ZERO: Self = Self(0);
    /// The first entry.
    pub const FIRST: Self = Self(1);

    /// Any number is an index.
    pub const fn new(index: u64) -> Self {
        Self(index)
    }

    /// The number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// The index after this one.
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Number of entries in `(earlier, self]`; 0 when `earlier` is later.
    pub const fn distance_from(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Position of a record in a partition's record stream, counted from 1 over all entries. Exporters write -1 for "none".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(transparent)]
pub struct Position(i64);

impl Position {
    /// No record, for example as the source of a command from a client.
    pub const NONE: Self = Self(-1);

    /// `None` unless the number is at least 1, or -1 for [`Position::NONE`].
    pub const fn new(position: i64) -> Option<Self> {
        if position >= 1 || position == -1 { Some(Self(position)) } else { None }
    }

    /// The number, -1 for none.
    pub const fn get(self) -> i64 {
        self.0
    }
}

/// The permanent key of an entity: `partition << 51 | counter`. Exporters write -1 for "none".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(transparent)]
pub struct Key(i64);

impl Key {
    /// No entity, for example on commands that create one.
    pub const NONE: Self = Self(-1);
    /// The largest counter of a partition.
    pub const COUNTER_MAX: u64 = (1 << KEY_COUNTER_BITS) - 1;

    /// `None` unless `1 <= counter <= COUNTER_MAX`.
    pub const fn new(partition: PartitionId, counter: u64) -> Option<Self> {
        if counter == 0 || counter > Self::COUNTER_MAX {
            return None;
        }
        Some(Self((partition.get() as i64) << KEY_COUNTER_BITS | counter as i64))
    }

    /// A number that a client sent. It may belong to no partition and no entity.
    pub const fn from_raw(raw: i64) -> Self {
        Self(raw)
    }

    /// The number.
    pub const fn get(self) -> i64 {
        self.0
    }

    /// Whether this is not [`Key::NONE`].
    pub const fn is_some(self) -> bool {
        self.0 != -1
    }

    /// The partition that created the key; `None` for numbers that no partition creates.
    pub const fn partition(self) -> Option<PartitionId> {
        if self.0 < 0 { None } else { PartitionId::new((self.0 >> KEY_COUNTER_BITS) as u32) }
    }

    /// The counter within the partition.
    pub const fn counter(self) -> u64 {
        self.0 as u64 & Self::COUNTER_MAX
    }
}

macro_rules! display_as_number {
    ($($id:ty),*) => {$(
        impl fmt::Display for $id {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, formatter)
            }
        }
    )*};
}

display_as_number!(PartitionId, BrokerId, ShardId, Term, Index, Position, Key);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_carry_their_partition() {
        let check = |partition: u32, counter: u64, raw: i64| {
            let key = Key::new(PartitionId::new(partition).unwrap(), counter).unwrap();
            assert_eq!(key.get(), raw);
            assert_eq!(key.partition().unwrap().get(), partition);
            assert_eq!(key.counter(), counter);
            assert_eq!(Key::from_raw(raw), key);
        };
        check(1, 1, 2_251_799_813_685_249);
        check(1, 1725, 2_251_799_813_686_973);
        check(2, 1, 4_503_599_627_370_497);
        check(4095, Key::COUNTER_MAX, i64::MAX);
    }

    #[test]
    fn numbers_from_outside_are_checked() {
        let partition_of = |raw: i64| Key::from_raw(raw).partition().map(PartitionId::get);
        assert_eq!(partition_of(123), None);
        assert_eq!(partition_of(-1), None);
        assert_eq!(partition_of(i64::MIN), None);
        assert_eq!(Key::new(PartitionId::FIRST, 0), None);
        assert_eq!(Key::new(PartitionId::FIRST, Key::COUNTER_MAX + 1), None);
        assert_eq!(PartitionId::new(0), None);
        assert_eq!(PartitionId::new(4096), None);
        assert_eq!([0, 1].map(BrokerId::of_node), [None, Some(BrokerId::FIRST)]);
        assert_eq!(format!("{:?} {}", BrokerId::list(&[0, 2]), BrokerId(2).node()), "[0, 2] 3");
        assert_eq!(Position::new(0), None);
        assert_eq!(Position::new(-1), Some(Position::NONE));
        assert_eq!(Index::new(7).distance_from(Index::new(9)), 0);
        assert_eq!(Position(5).to_string(), "5");
    }
}
