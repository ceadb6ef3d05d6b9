//! The brokers of the cluster and the placement of partitions: the initial state, and all changes in the catalog of the
//! first partition.
//!
//! A list of brokers applies to partitions that are created while it is the latest one. The desired placement of a
//! partition follows from the latest list by the rule of its [`Layout`]. Its current placement is that of its
//! last move, or the initial one. Partitions whose two placements differ are moved, one after the other.
//!
//! Invariant: rows of later changes win, so rows may arrive in any order and repeatedly.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::Level;
use tidemill_record::ChangeCause;
use tidemill_record::value::{ClusterValue, Value};

use crate::{Layout, Tolerance};

/// A committed change of the cluster. With partition 0 it changes the list of brokers, otherwise the placement of that
/// partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ClusterRow {
    /// Number of the change.
    pub change: u64,
    /// The partition, or 0 for the list of brokers.
    pub partition: u32,
    /// The brokers of the cluster, or the new members of the partition in the order in which they should lead it.
    pub brokers: Vec<BrokerId>,
    /// The members that leave, and keep their replicas until the move is complete. If the partition only gains members,
    /// all the previous ones.
    #[serde(default)]
    pub former: Vec<BrokerId>,
    /// For a list of brokers: the first partition that is created on them.
    #[serde(default)]
    pub first_partition: u32,
    /// For a list of brokers: how partitions are placed on them.
    #[serde(default, skip_serializing_if = "Layout::is_default")]
    pub layout: Layout,
    /// For a list of brokers: why it was written.
    #[serde(default, skip_serializing_if = "cause_name::is_unknown", with = "cause_name")]
    pub cause: ChangeCause,
}

mod cause_name {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use tidemill_record::ChangeCause;

    pub fn is_unknown(cause: &ChangeCause) -> bool {
        *cause == ChangeCause::Unknown
    }

    pub fn serialize<S: Serializer>(cause: &ChangeCause, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(cause.name())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ChangeCause, D::Error> {
        let name = String::deserialize(deserializer)?;
        ChangeCause::from_name(&name).ok_or_else(|| Error::custom(format!("unknown cause {name}")))
    }
}

fn numbers(list: &str) -> Option<Vec<BrokerId>> {
    list.split(',').filter(|_| !list.is_empty()).map(|text| text.parse().ok()).collect()
}

/// Encodes a list of brokers for a record.
pub fn joined(ids: &[impl ToString]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

impl ClusterRow {
    /// Decodes a record; `None` when it is invalid.
    pub fn of_record(value: &ClusterValue<'_>) -> Option<Self> {
        let brokers = numbers(value.brokers)?;
        let row = Self {
            change: u64::try_from(value.change).ok()?,
            partition: u32::try_from(value.partition).ok()?,
            layout: Layout::of_record(value, brokers.len())?,
            brokers,
            former: numbers(value.former)?,
            first_partition: u32::try_from(value.first_partition).ok()?,
            cause: value.cause,
        };
        (!row.brokers.is_empty()).then_some(row)
    }

    /// Encodes the row as the value of a record.
    pub fn put(&self, bytes: &mut Vec<u8>) {
        let [zones, preferred_zones, factors] = &self.layout.fields();
        let value = ClusterValue {
            change: self.change as i64,
            partition: self.partition as i32,
            brokers: &joined(&self.brokers),
            former: &joined(&self.former),
            first_partition: self.first_partition as i32,
            zones,
            preferred_zones,
            factors,
            cause: self.cause,
        };
        value.put(bytes);
    }

    /// Whether the move of the partition is incomplete.
    pub fn is_moving(&self) -> bool {
        !self.former.is_empty()
    }
}

/// The brokers of the cluster, the formats that they have agreed on, and the placement of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaPlacement {
    initial_members: Vec<BrokerId>,
    /// Lists of brokers, in the order of their changes.
    rosters: Vec<ClusterRow>,
    moved: BTreeMap<u32, ClusterRow>,
    change: u64,
    level: Level,
}

static DEFAULT_LAYOUT: Layout =
    Layout { zones: Vec::new(), preferred_zones: Vec::new(), factors: Vec::new() };

/// A necessary move: the partition, its new members and its current ones.
pub type Move = (PartitionId, Vec<BrokerId>, Vec<BrokerId>);

impl ReplicaPlacement {
    /// The initial placement in a cluster of `broker_count` brokers.
    pub fn with_initial_brokers(broker_count: u32) -> Self {
        let initial_members = BrokerId::below(broker_count).collect();
        let level = Level::FIRST;
        Self { initial_members, rosters: Vec::new(), moved: BTreeMap::new(), change: 0, level }
    }

    /// The formats that all brokers have agreed on.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Raises the level, which no change of the cluster lowers again. Returns whether it was lower.
    pub fn raise_level(&mut self, level: Level) -> bool {
        let is_news = level > self.level;
        self.level = self.level.max(level);
        is_news
    }

    /// Adds committed changes. Returns whether any was new.
    pub fn learn(&mut self, rows: impl IntoIterator<Item = ClusterRow>) -> bool {
        let mut news = false;
        for row in rows {
            let change = row.change;
            if row.partition == 0 {
                let place = self.rosters.binary_search_by_key(&change, |roster| roster.change);
                let Err(place) = place else { continue };
                self.rosters.insert(place, row);
            } else {
                let known = self.moved.get(&row.partition);
                if known.is_some_and(|known| known.change >= change) {
                    continue;
                }
                self.moved.insert(row.partition, row);
            }
            news = true;
            self.change = self.change.max(change);
        }
        news
    }

    /// All changes since the initial state.
    pub fn rows(&self) -> impl Iterator<Item = &ClusterRow> {
        self.rosters.iter().chain(self.moved.values())
    }

    /// Number of the last known change; 0 before the first one.
    pub fn change(&self) -> u64 {
        self.change
    }

    /// The current brokers of the cluster, in order.
    pub fn brokers(&self) -> &[BrokerId] {
        self.rosters.last().map_or(&self.initial_members, |roster| &roster.brokers)
    }

    /// The current layout.
    pub fn layout(&self) -> &Layout {
        self.rosters.last().map_or(&DEFAULT_LAYOUT, |roster| &roster.layout)
    }

    /// Number of the change that set the current brokers and layout; `None` for the initial ones.
    pub fn last_layout_change(&self) -> Option<u64> {
        self.rosters.last().map(|roster| roster.change)
    }

    /// Why the current brokers and layout were set; `None` for the initial ones.
    pub fn last_cause(&self) -> Option<ChangeCause> {
        self.rosters.last().map(|roster| roster.cause)
    }

    /// The brokers and the layout before their last change.
    pub(crate) fn previous(&self) -> (&[BrokerId], &Layout) {
        let roster = self.rosters.iter().nth_back(1);
        roster.map_or((&self.initial_members, &DEFAULT_LAYOUT), |roster| (&roster.brokers, &roster.layout))
    }

    /// Applies a CHANGE command as the catalog would, if its next partition is `first_partition`.
    pub fn preview(&mut self, row: ClusterRow, first_partition: u32) {
        self.learn([ClusterRow { change: self.change + 1, first_partition, ..row }]);
    }

    /// The zone of a current or former broker.
    pub fn zone_of(&self, broker: BrokerId) -> Option<&str> {
        self.rosters.iter().rev().find_map(|roster| {
            let at = roster.brokers.iter().position(|other| *other == broker)?;
            roster.layout.zones.get(at).map(String::as_str)
        })
    }

    /// The zones of all current and former brokers.
    pub fn zones(&self) -> BTreeMap<BrokerId, &str> {
        let all = self.rosters.iter().flat_map(|roster| roster.brokers.iter().zip(&roster.layout.zones));
        let mut zones = BTreeMap::new();
        zones.extend(all.map(|(broker, zone)| (*broker, zone.as_str())));
        zones
    }

    /// The current and former brokers of a zone.
    pub fn brokers_in_zone(&self, zone: &str) -> Vec<BrokerId> {
        self.zones().into_iter().filter(|(_, other)| *other == zone).map(|(broker, _)| broker).collect()
    }

    /// The last list of brokers that has a zone, and the next list unless that one is current.
    pub(crate) fn last_roster_with(&self, zone: &str) -> Result<(&ClusterRow, Option<&ClusterRow>), String> {
        let found =
            self.rosters.iter().rposition(|roster| roster.layout.zones.iter().any(|other| other == zone));
        let at = found.ok_or_else(|| format!("no broker is in the zone '{zone}'"))?;
        Ok((&self.rosters[at], self.rosters.get(at + 1)))
    }

    /// The losses that a partition with these members survives.
    pub fn tolerance(&self, members: &[BrokerId]) -> Tolerance {
        Tolerance::of(&members.iter().map(|broker| self.zone_of(*broker)).collect::<Vec<_>>())
    }

    /// The brokers that must be reachable for a move to start: the new members, or all that remain if there will be fewer.
    pub fn needed_for_move(to: &[BrokerId], from: &[BrokerId]) -> Vec<BrokerId> {
        to.iter().copied().filter(|broker| to.len() < from.len() || !from.contains(broker)).collect()
    }

    /// Whether the broker is or was part of the cluster.
    pub fn has_had(&self, broker: BrokerId) -> bool {
        let lists = self.rosters.iter().map(|roster| &roster.brokers);
        lists.chain([&self.initial_members]).any(|list| list.contains(&broker))
    }

    /// The highest number of brokers that the cluster has had.
    pub fn brokers_max(&self) -> u32 {
        let of_rosters = self.rosters.iter().map(|roster| roster.brokers.len());
        of_rosters.max().unwrap_or(0).max(self.initial_members.len()) as u32
    }

    /// The current brokers and those that still have a replica of these partitions, in order.
    pub fn brokers_in_use(&self, partitions: impl Iterator<Item = (PartitionId, u32)>) -> Vec<BrokerId> {
        let mut all = self.brokers().to_vec();
        for (partition, factor) in partitions {
            all.extend(self.members(partition, factor));
            all.extend(self.former(partition));
        }
        all.sort_unstable();
        all.dedup();
        all
    }

    fn roster_of(&self, partition: PartitionId) -> Option<&ClusterRow> {
        self.rosters.iter().rev().find(|roster| roster.first_partition <= partition.get())
    }

    /// The initial brokers of a partition. They never change. Here and below, `factor` is the replication factor that
    /// the partition was created with.
    pub fn initial_members(&self, partition: PartitionId, factor: u32) -> Vec<BrokerId> {
        match self.roster_of(partition) {
            Some(roster) => roster.layout.distribute(&roster.brokers, partition, factor),
            None => DEFAULT_LAYOUT.distribute(&self.initial_members, partition, factor),
        }
    }

    /// Whether a partition was ever moved. Its initial members are then irrelevant.
    pub fn has_moved(&self, partition: PartitionId) -> bool {
        self.moved.contains_key(&partition.get())
    }

    /// The current or, during a move, the new members of a partition, in the order in which they should lead it.
    pub fn members(&self, partition: PartitionId, factor: u32) -> Vec<BrokerId> {
        self.moved
            .get(&partition.get())
            .map_or_else(|| self.initial_members(partition, factor), |row| row.brokers.clone())
    }

    /// Former members that keep their replicas until the move is complete.
    pub fn former(&self, partition: PartitionId) -> &[BrokerId] {
        self.moved.get(&partition.get()).map_or(&[], |row| &row.former)
    }

    /// The partitions with an incomplete move.
    pub fn moving_partitions(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.moved.values().filter(|row| row.is_moving()).filter_map(|row| PartitionId::new(row.partition))
    }

    /// Number of the change that moves a partition, while the move is incomplete.
    pub fn moving(&self, partition: PartitionId) -> Option<u64> {
        self.moved.get(&partition.get()).filter(|row| row.is_moving()).map(|row| row.change)
    }

    /// Whether a broker should have a replica now.
    pub fn is_held(&self, partition: PartitionId, factor: u32, broker: BrokerId) -> bool {
        self.members(partition, factor).contains(&broker) || self.former(partition).contains(&broker)
    }

    /// The desired members of a partition with the current brokers.
    pub fn wanted(&self, partition: PartitionId, factor: u32) -> Vec<BrokerId> {
        self.layout().distribute(self.brokers(), partition, self.layout().factor(partition, factor))
    }

    /// All necessary moves of these partitions, given with their replication factors.
    pub fn moves_left(&self, partitions: impl Iterator<Item = (PartitionId, u32)>) -> Vec<Move> {
        let left = partitions.filter_map(|(partition, factor)| {
            let (members, wanted) = (self.members(partition, factor), self.wanted(partition, factor));
            let is_left = members != wanted || self.moving(partition).is_some();
            let from = if members == wanted { self.former(partition).to_vec() } else { members };
            is_left.then_some((partition, wanted, from))
        });
        left.collect()
    }

    /// The next move to start. Only one move is in progress at a time. `can_move` returns whether a partition has a
    /// leader and the given brokers are reachable. Other partitions do not wait for one that cannot move, nor for a move
    /// that is `stuck`, because it may never finish. If the desired placement changes during a move, the partition is
    /// redirected.
    pub fn next_move(
        &self,
        partitions: impl Iterator<Item = (PartitionId, u32)>,
        stuck: &[PartitionId],
        can_move: impl Fn(PartitionId, &[BrokerId]) -> bool,
    ) -> Option<Move> {
        let is_busy = self.moving_partitions().any(|partition| !stuck.contains(&partition));
        let mut free = partitions.filter(|(partition, _)| !is_busy || self.moving(*partition).is_some());
        free.find_map(|(partition, factor)| {
            let (members, wanted) = (self.members(partition, factor), self.wanted(partition, factor));
            let may_start =
                members != wanted && can_move(partition, &Self::needed_for_move(&wanted, &members));
            may_start.then_some((partition, wanted, members))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn roster(change: u64, brokers: &[u32], first_partition: u32) -> ClusterRow {
        ClusterRow { change, brokers: BrokerId::list(brokers), first_partition, ..ClusterRow::default() }
    }

    fn moved(change: u64, partition: u32, brokers: &[u32], former: &[u32]) -> ClusterRow {
        let (brokers, former) = (BrokerId::list(brokers), BrokerId::list(former));
        ClusterRow { change, partition, brokers, former, ..ClusterRow::default() }
    }

    fn all() -> impl Iterator<Item = (PartitionId, u32)> {
        PartitionId::up_to(4).map(|partition| (partition, 2))
    }

    #[test]
    fn partitions_move_one_by_one_to_their_desired_brokers() {
        let mut placement = ReplicaPlacement::with_initial_brokers(2);
        assert_eq!(placement.next_move(all(), &[], |_, _| true), None, "a new cluster is as it should be");
        assert!(placement.learn([roster(1, &[0, 1, 2], 5)]));
        let mut change = 1;
        while let Some((partition, to, from)) = placement.next_move(all(), &[], |_, _| true) {
            assert_eq!(placement.moves_left(all())[0].0, partition);
            let former: Vec<BrokerId> = from.iter().copied().filter(|broker| !to.contains(broker)).collect();
            change += 1;
            let row = ClusterRow { change, partition: partition.get(), brokers: to, ..ClusterRow::default() };
            placement.learn([ClusterRow { former: former.clone(), ..row.clone() }]);
            if !former.is_empty() {
                assert_eq!(placement.next_move(all(), &[], |_, _| true), None, "one at a time");
                assert!(placement.is_held(partition, 2, former[0]), "until it has arrived");
                change += 1;
                placement.learn([ClusterRow { change, ..row }]);
            }
        }
        let held: Vec<Vec<BrokerId>> =
            all().map(|(partition, factor)| placement.members(partition, factor)).collect();
        assert_eq!(
            held,
            [[0, 1], [1, 2], [2, 0], [0, 1]].map(|it| it.map(BrokerId)),
            "as if three had founded it"
        );
        assert!(
            placement.moves_left(all()).is_empty()
                && placement.brokers_in_use(all()) == BrokerId::list(&[0, 1, 2])
        );
        assert_eq!(
            (
                placement.initial_members(PartitionId::of(2), 2),
                placement.initial_members(PartitionId::of(5), 2)
            ),
            (BrokerId::list(&[1, 0]), BrokerId::list(&[1, 2]))
        );
    }

    #[test]
    fn a_blocked_partition_does_not_delay_others_and_targets_may_change() {
        let mut placement = ReplicaPlacement::with_initial_brokers(2);
        placement.learn([roster(1, &[0, 1, 2], 5)]);
        let next = placement.next_move(all(), &[], |partition, _| partition.get() != 2);
        let (partition, to, _) = next.expect("a move");
        assert_eq!((partition, to), (PartitionId::of(3), BrokerId::list(&[2, 0])));
        placement.learn([moved(2, 3, &[2, 0], &[1])]);
        // The new broker is removed before the partition has arrived there.
        placement.learn([roster(3, &[0, 1], 5)]);
        let next = placement.next_move(all(), &[], |_, _| true);
        assert_eq!(next, Some((PartitionId::of(3), BrokerId::list(&[0, 1]), BrokerId::list(&[2, 0]))));
        assert_eq!(placement.brokers_in_use(all()), BrokerId::list(&[0, 1, 2]));
    }

    /// A partition that has lost its majority cannot finish its move. Others must move nevertheless.
    #[test]
    fn a_stuck_move_does_not_delay_others() {
        let mut placement = ReplicaPlacement::with_initial_brokers(2);
        placement.learn([roster(1, &[0, 1, 2], 5), moved(2, 2, &[1, 2], &[0])]);
        let is_led = |partition: PartitionId, _: &[BrokerId]| partition.get() != 2;
        assert_eq!(placement.next_move(all(), &[], is_led), None, "one at a time");
        assert_eq!(
            placement.next_move(all(), &[PartitionId::of(2)], is_led),
            Some((PartitionId::of(3), BrokerId::list(&[2, 0]), BrokerId::list(&[0, 1])))
        );
        placement.learn([moved(3, 3, &[2, 0], &[1])]);
        assert_eq!(placement.moving_partitions().map(PartitionId::get).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(
            placement.next_move(all(), &[PartitionId::of(2)], is_led),
            None,
            "one at a time beside it"
        );
    }

    #[test]
    fn the_order_in_which_changes_are_learned_does_not_matter() {
        let rows = [roster(1, &[0, 1, 2], 5), moved(2, 1, &[1, 2], &[0]), moved(4, 1, &[1, 2], &[])];
        let mut forth = ReplicaPlacement::with_initial_brokers(2);
        assert!(forth.learn(rows.clone()) && !forth.learn(rows.clone()));
        let mut back = ReplicaPlacement::with_initial_brokers(2);
        back.learn(rows.into_iter().rev());
        assert_eq!(forth, back);
        assert_eq!((forth.change(), forth.moving(PartitionId::FIRST)), (4, None));
    }
}
