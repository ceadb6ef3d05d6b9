//! The rule that assigns the replicas of a partition to brokers.
//!
//! The brokers form a ring in which their zones alternate. Partition `p` starts at position `p - 1`, and each of its
//! replicas goes to the next broker whose zone has the fewest so far. Without zones, these are consecutive brokers.
//!
//! Invariant: the result for a stored layout never changes, because it names the initial members of partitions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_record::value::{ClusterValue, FactorRange};

/// The zones and replication factors that determine the placement of partitions on a list of brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Layout {
    /// The zone of each broker, in the order of the list of brokers. Empty if the cluster has no zones.
    pub zones: Vec<String>,
    /// The zones in which leaders should be, best first.
    pub preferred_zones: Vec<String>,
    /// First partition, last partition and replication factor of each topic whose factor was changed.
    pub factors: Vec<(u32, u32, u32)>,
}

impl Layout {
    /// Decodes the layout of a record with `broker_count` brokers; `None` if it is invalid.
    pub(crate) fn of_record(value: &ClusterValue<'_>, broker_count: usize) -> Option<Self> {
        let names = |list: &str| list.split_terminator(',').map(str::to_owned).collect::<Vec<_>>();
        let factors = value.factor_ranges()?.into_iter().map(|range| (range.first, range.last, range.factor));
        let layout = Self {
            zones: names(value.zones),
            preferred_zones: names(value.preferred_zones),
            factors: factors.collect(),
        };
        layout.fits(broker_count).then_some(layout)
    }

    /// The fields `zones`, `preferred_zones` and `factors` of a record.
    pub(crate) fn fields(&self) -> [String; 3] {
        let ranges = self.factors.iter().map(|&(first, last, factor)| FactorRange { first, last, factor });
        let factors: Vec<String> = ranges.map(|range| range.to_string()).collect();
        [self.zones.join(","), self.preferred_zones.join(","), factors.join(",")]
    }

    /// Whether the layout can belong to a list of `broker_count` brokers.
    pub(crate) fn fits(&self, broker_count: usize) -> bool {
        (self.zones.is_empty() || self.zones.len() == broker_count)
            && self.factors.iter().all(|(_, _, factor)| *factor > 0)
    }

    /// Whether it has no zones and no changed factors.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The replication factor of a partition that was created with the factor `initial`.
    pub fn factor(&self, partition: PartitionId, initial: u32) -> u32 {
        let range = self.factors.iter().find(|(first, last, _)| (*first..=*last).contains(&partition.get()));
        range.map_or(initial, |(_, _, factor)| *factor)
    }

    /// Sets the replication factor of a topic that was created with the factor `initial`.
    pub fn set_factor(&mut self, (first, last): (u32, u32), initial: u32, factor: u32) {
        self.factors.retain(|(other, _, _)| *other != first);
        self.factors.extend((factor != initial).then_some((first, last, factor)));
        self.factors.sort_unstable();
    }

    /// The position of a zone in the order of preference. All zones that are not preferred share the last one.
    pub fn rank(&self, zone: &str) -> usize {
        self.preferred_zones.iter().position(|other| other == zone).unwrap_or(self.preferred_zones.len())
    }

    /// The brokers that should have a replica of a partition, in the order in which they should lead it.
    pub fn distribute(&self, brokers: &[BrokerId], partition: PartitionId, factor: u32) -> Vec<BrokerId> {
        let (count, start) = (brokers.len(), partition.index());
        let factor = (factor as usize).min(count);
        if self.zones.is_empty() {
            return (0..factor).map(|place| brokers[(start + place) % count]).collect();
        }
        assert_eq!(self.zones.len(), count, "each broker has a zone");
        let mut zones = BTreeMap::<&str, Vec<BrokerId>>::new();
        for (zone, broker) in self.zones.iter().zip(brokers) {
            zones.entry(zone).or_default().push(*broker);
        }
        if !self.preferred_zones.is_empty() {
            // A preferred zone leads all partitions, so its own brokers take turns.
            for brokers in zones.values_mut() {
                let turn = start % brokers.len();
                brokers.rotate_left(turn);
            }
        }
        let mut ring: Vec<(usize, &str, BrokerId)> = Vec::with_capacity(count);
        for (zone, brokers) in &zones {
            ring.extend(brokers.iter().enumerate().map(|(round, broker)| (round, *zone, *broker)));
        }
        if self.preferred_zones.is_empty() {
            ring.sort_by_key(|(round, _, _)| *round);
            ring.rotate_left(start % count);
        } else {
            let names: Vec<&str> = zones.keys().copied().collect();
            let turn = |zone: &str| (names.partition_point(|name| *name < zone) + start) % names.len();
            ring.sort_by_key(|(round, zone, _)| (*round, turn(zone)));
        }
        let mut chosen: Vec<(&str, BrokerId)> = Vec::with_capacity(factor);
        while chosen.len() < factor {
            let key =
                |zone: &str| (chosen.iter().filter(|(other, _)| *other == zone).count(), self.rank(zone));
            let best = (0..ring.len()).min_by_key(|at| key(ring[*at].1)).expect("there are enough brokers");
            let (_, zone, broker) = ring.remove(best);
            chosen.push((zone, broker));
        }
        chosen.sort_by_key(|(zone, _)| self.rank(zone));
        chosen.into_iter().map(|(_, broker)| broker).collect()
    }
}

/// The losses after which a partition still has a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Default, serde::Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tolerance {
    /// The number of brokers that may fail at once.
    pub brokers: usize,
    /// The zones whose loss, one at a time, the partition does not survive. `None` if the cluster has no zones.
    pub critical_zones: Option<Vec<String>>,
}

impl Tolerance {
    /// The tolerance of a partition, given the zone of each replica.
    pub fn of(zones: &[Option<&str>]) -> Self {
        Self::of_working(zones, zones.len())
    }

    /// The tolerance of a partition with `replica_count` replicas, given the zone of each one that works.
    pub fn of_working(zones: &[Option<&str>], replica_count: usize) -> Self {
        let brokers = zones.len().saturating_sub(replica_count / 2 + 1);
        let known: Option<Vec<&str>> = zones.iter().copied().collect();
        let critical_zones = known.map(|known| {
            let mut counts = BTreeMap::<&str, usize>::new();
            known.into_iter().for_each(|zone| *counts.entry(zone).or_default() += 1);
            counts
                .into_iter()
                .filter(|(_, count)| *count > brokers)
                .map(|(zone, _)| zone.to_owned())
                .collect()
        });
        Self { brokers, critical_zones }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn layout(zones: &str, preferred: &str) -> (Layout, Vec<BrokerId>) {
        let names = |text: &str| text.chars().map(String::from).collect();
        let layout = Layout { zones: names(zones), preferred_zones: names(preferred), factors: Vec::new() };
        (layout, BrokerId::below(zones.len() as u32).collect())
    }

    fn zones_of<'l>(layout: &'l Layout, members: &[BrokerId]) -> Vec<Option<&'l str>> {
        members.iter().map(|broker| Some(layout.zones[broker.index()].as_str())).collect()
    }

    fn largest_share(layout: &Layout, members: &[BrokerId]) -> usize {
        let zones = zones_of(layout, members);
        zones.iter().map(|zone| zones.iter().filter(|other| *other == zone).count()).max().unwrap()
    }

    /// Compares with all sets of brokers, for all assignments of up to five brokers to three zones.
    #[test]
    fn no_other_choice_of_brokers_spreads_a_partition_better() {
        for (count, preferred) in (1..=5).flat_map(|count| ["", "b", "ca"].map(|it| (count, it))) {
            for number in 0..3_usize.pow(count) {
                let zones: String =
                    (0..count).map(|at| ['a', 'b', 'c'][number / 3_usize.pow(at) % 3]).collect();
                let (layout, brokers) = layout(&zones, preferred);
                let subset = |bits: u32| {
                    brokers.iter().copied().filter(|at| bits >> at.get() & 1 == 1).collect::<Vec<_>>()
                };
                for factor in 1..=count {
                    let choices = (1..1_u32 << count).filter(|bits| bits.count_ones() == factor);
                    let best = choices.map(|bits| largest_share(&layout, &subset(bits))).min().unwrap();
                    for partition in 1..=6 {
                        let members = layout.distribute(&brokers, PartitionId::of(partition), factor);
                        assert_eq!(members.iter().collect::<BTreeSet<_>>().len(), factor as usize);
                        assert_eq!(largest_share(&layout, &members), best, "{zones} {preferred} {members:?}");
                        let first = layout.zones.iter().map(|zone| layout.rank(zone)).min().unwrap();
                        assert_eq!(
                            layout.rank(&layout.zones[members[0].index()]),
                            first,
                            "{zones} {members:?}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn brokers_take_turns_as_leaders() {
        for (zones, preferred, expected) in [("aabbc", "", [6; 5]), ("aabbc", "b", [0, 0, 15, 15, 0])] {
            let ((layout, brokers), mut led) = (layout(zones, preferred), [0; 5]);
            (1..=30).for_each(|partition| {
                led[layout.distribute(&brokers, PartitionId::of(partition), 3)[0].index()] += 1
            });
            assert_eq!(led, expected);
        }
    }

    /// Stored layouts depend on these results.
    #[test]
    fn the_rule_is_stable() {
        let members = |zones, preferred, factor| {
            let (layout, brokers) = layout(zones, preferred);
            [1, 2, 3].map(|partition| {
                Vec::from_iter(
                    layout.distribute(&brokers, PartitionId::of(partition), factor).iter().map(|it| it.get()),
                )
            })
        };
        assert_eq!(members("aaaa", "", 2), [[0, 1], [1, 2], [2, 3]]);
        assert_eq!(members("aabbc", "", 3), [[0, 2, 4], [2, 4, 1], [4, 1, 3]]);
        assert_eq!(members("aabb", "b", 4), [[2, 3, 0, 1], [3, 2, 1, 0], [2, 3, 0, 1]]);
    }

    #[test]
    fn a_partition_survives_the_losses_that_leave_a_majority() {
        let critical = |zones: &str| {
            let (layout, brokers) = layout(zones, "");
            let tolerance = Tolerance::of(&zones_of(&layout, &brokers));
            (tolerance.brokers, tolerance.critical_zones.unwrap().concat())
        };
        let expected =
            [(0, "a"), (1, ""), (1, "a"), (1, "ab"), (2, "")].map(|(count, zones)| (count, zones.to_owned()));
        assert_eq!(["a", "abc", "aab", "aabb", "aabbc"].map(critical), expected);
        assert_eq!(Tolerance::of(&[None; 3]), Tolerance { brokers: 1, critical_zones: None });
    }

    #[test]
    fn replicas_that_do_not_work_still_count_toward_the_quorum() {
        let tolerances = [(2, 3), (1, 3), (4, 5), (3, 5), (3, 4)];
        let brokers =
            tolerances.map(|(working, all)| Tolerance::of_working(&vec![None; working], all).brokers);
        assert_eq!(brokers, [0, 0, 1, 0, 0]);
        let zones = Tolerance::of_working(&["a", "a", "b", "c"].map(Some), 5).critical_zones;
        assert_eq!(zones, Some(vec!["a".to_owned()]));
    }
}
