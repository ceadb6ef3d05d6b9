//! The additive figures of a process. Their JSON is sent between brokers, and stored in the history's rollups.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::limits::ANALYTICS_GROUPS_MAX;

const SECOND: i64 = 1_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
/// The widths of the histogram's buckets. With powers of two, a timer of one hour would be reported as 59:48.
#[rustfmt::skip]
const BUCKET_MS: [i64; 27] = [
    1, 2, 5, 10, 20, 50, 100, 200, 500,
    SECOND, 2 * SECOND, 5 * SECOND, 10 * SECOND, 15 * SECOND, 30 * SECOND,
    MINUTE, 2 * MINUTE, 5 * MINUTE, 10 * MINUTE, 15 * MINUTE, 30 * MINUTE,
    HOUR, 2 * HOUR, 3 * HOUR, 6 * HOUR, 12 * HOUR, 24 * HOUR,
];

/// The name of the group for lists, objects and long texts. It is not valid JSON, so no value has it.
pub const OTHER_VALUES: &str = "";

/// The value of a key, which is inserted if necessary. Unlike `BTreeMap::entry`, this allocates only for a new key.
pub fn entry<'m, T: Default>(map: &'m mut BTreeMap<String, T>, key: &str) -> &'m mut T {
    if !map.contains_key(key) {
        map.insert(key.to_owned(), T::default());
    }
    map.get_mut(key).expect("it was inserted")
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A sparse histogram of milliseconds, in which a value is rounded down by less than 1%.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Durations {
    sum_ms: i64,
    /// By the lower bound of the bucket.
    counts: BTreeMap<i64, i64>,
}

impl Durations {
    /// Adds a duration.
    pub fn record(&mut self, duration_ms: i64) {
        self.record_many(duration_ms, 1, duration_ms);
    }

    /// Adds durations that are all in the bucket of `duration_ms`.
    pub fn record_many(&mut self, duration_ms: i64, count: i64, sum_ms: i64) {
        *self.counts.entry(Self::bucket_of(duration_ms)).or_default() += count;
        self.sum_ms = self.sum_ms.saturating_add(sum_ms);
    }

    /// The lower bound of a duration's bucket.
    pub fn bucket_of(duration_ms: i64) -> i64 {
        assert!(duration_ms >= 0, "a duration is not negative");
        duration_ms
            - duration_ms % BUCKET_MS[BUCKET_MS[1..].partition_point(|width| *width <= duration_ms / 100)]
    }

    fn add(&mut self, other: &Self, sign: i64) {
        self.sum_ms = self.sum_ms.saturating_add(other.sum_ms.saturating_mul(sign));
        for (bound, count) in &other.counts {
            *self.counts.entry(*bound).or_default() += sign * count;
        }
    }

    pub(super) fn sum_ms(&self) -> i64 {
        self.sum_ms
    }

    pub(super) fn count(&self) -> i64 {
        self.counts.values().sum()
    }

    /// The nearest-rank percentile, as SQL's `percentile_disc` computes it.
    pub(super) fn percentile(&self, percent: i64) -> Option<i64> {
        let mut rank = (self.count() * percent + 99) / 100;
        self.counts.iter().find_map(|(bound, count)| {
            rank -= count;
            (rank <= 0 && *count > 0).then_some(*bound)
        })
    }
}

/// The figures of some process instances, or of the executions of an element.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// The number of completed ones.
    pub completed: i64,
    /// The number of terminated ones.
    #[serde(skip_serializing_if = "is_default")]
    pub canceled: i64,
    /// The number of completed ones that have exceeded their target.
    #[serde(skip_serializing_if = "is_default")]
    pub late: i64,
    /// The durations of the completed ones whose start is known.
    pub duration: Durations,
    /// The number of running ones.
    #[serde(skip_serializing_if = "is_default")]
    pub running: i64,
    /// The number of running ones that exceed a target.
    #[serde(skip_serializing_if = "is_default")]
    pub overdue: i64,
    /// The ages of the running ones whose start is known.
    #[serde(skip_serializing_if = "is_default")]
    pub age: Durations,
    /// The number of finished instances that have reached each end event.
    #[serde(skip_serializing_if = "is_default")]
    pub outcomes: BTreeMap<String, i64>,
}

impl Tally {
    /// Adds another tally, or subtracts it if `sign` is -1.
    pub(super) fn add(&mut self, other: &Self, sign: i64) {
        self.completed += sign * other.completed;
        self.canceled += sign * other.canceled;
        self.late += sign * other.late;
        self.running += sign * other.running;
        self.overdue += sign * other.overdue;
        self.duration.add(&other.duration, sign);
        self.age.add(&other.age, sign);
        for (element_id, count) in &other.outcomes {
            *entry(&mut self.outcomes, element_id) += sign * count;
        }
    }
}

/// The figures of an element.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// The number of its type in records.
    pub element_type: i64,
    /// Its executions.
    pub tally: Tally,
}

/// The instances that have started and finished in an interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Volume {
    /// The number of started ones.
    pub started: i64,
    /// The number of completed ones.
    #[serde(skip_serializing_if = "is_default")]
    pub completed: i64,
    /// The number of terminated ones.
    #[serde(skip_serializing_if = "is_default")]
    pub canceled: i64,
    /// The number of completed ones whose start is known.
    #[serde(skip_serializing_if = "is_default")]
    pub timed: i64,
    /// The total duration of those.
    #[serde(skip_serializing_if = "is_default")]
    pub duration_ms: i64,
}

impl Volume {
    pub(super) fn add(&mut self, other: &Self) {
        self.started += other.started;
        self.completed += other.completed;
        self.canceled += other.canceled;
        self.timed += other.timed;
        self.duration_ms = self.duration_ms.saturating_add(other.duration_ms);
    }
}

/// Instances by the value of a variable. Those without the variable are in no group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Groups {
    /// By canonical JSON or [`OTHER_VALUES`]. It is empty after an overflow.
    pub(super) values: BTreeMap<String, Tally>,
    /// Whether there were more than [`ANALYTICS_GROUPS_MAX`] values.
    pub has_overflowed: bool,
}

impl Groups {
    /// The group of a value; `None` if there are too many.
    pub fn of(&mut self, value: &str) -> Option<&mut Tally> {
        if self.values.len() == ANALYTICS_GROUPS_MAX && !self.values.contains_key(value) {
            *self = Self { values: BTreeMap::new(), has_overflowed: true };
        }
        (!self.has_overflowed).then(|| entry(&mut self.values, value))
    }

    /// Adds the groups of other instances.
    pub fn add(&mut self, other: &Self) {
        if other.has_overflowed {
            self.clone_from(other);
        }
        for (value, tally) in &other.values {
            if let Some(group) = self.of(value) {
                group.add(tally, 1);
            }
        }
    }
}

/// The attributes of an element in one version of its process. Labels are ordered by their version.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Label {
    /// The version of the process.
    pub version: i64,
    /// The element's name.
    pub name: Option<String>,
    /// Its duration target.
    pub target_ms: Option<i64>,
}

/// The figures of a process.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// All instances.
    pub instances: Tally,
    /// By element ID.
    pub steps: BTreeMap<String, Step>,
    /// By the start of the quarter hour, in epoch milliseconds.
    pub volume: BTreeMap<i64, Volume>,
    /// The groups of the requested variable.
    #[serde(skip_serializing_if = "is_default")]
    pub groups: Groups,
    /// Whether there were too many running instances to group them.
    #[serde(skip_serializing_if = "is_default")]
    pub has_ungrouped: bool,
    /// The newest label of each element. The process itself has an empty ID.
    #[serde(skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, Label>,
}

impl Figures {
    /// The volume of the quarter hour that contains a time.
    pub fn volume_at(&mut self, time_ms: i64) -> &mut Volume {
        self.volume.entry(time_ms.saturating_sub(time_ms.rem_euclid(super::QUARTER_MS))).or_default()
    }

    /// The executions of an element. If versions disagree on its type, the result does not depend on their order.
    pub fn step(&mut self, element_id: &str, element_type: i64) -> &mut Tally {
        let step = entry(&mut self.steps, element_id);
        step.element_type = step.element_type.max(element_type);
        &mut step.tally
    }

    /// Keeps a label unless there is a newer one.
    pub fn label(&mut self, element_id: &str, label: &Label) {
        let own = entry(&mut self.labels, element_id);
        if *label > *own {
            own.clone_from(label);
        }
    }

    /// Adds the figures of other instances.
    pub fn add(&mut self, other: &Self) {
        self.instances.add(&other.instances, 1);
        for (element_id, step) in &other.steps {
            self.step(element_id, step.element_type).add(&step.tally, 1);
        }
        other.volume.iter().for_each(|(time_ms, volume)| self.volume_at(*time_ms).add(volume));
        self.groups.add(&other.groups);
        self.has_ungrouped |= other.has_ungrouped;
        other.labels.iter().for_each(|(element_id, label)| self.label(element_id, label));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounded(duration_ms: i64) -> i64 {
        let mut durations = Durations::default();
        durations.record(duration_ms);
        durations.percentile(50).unwrap()
    }

    #[test]
    fn rounding_keeps_the_order_and_loses_less_than_one_percent() {
        let (mut duration_ms, mut previous) = (1, 0);
        while duration_ms < i64::MAX / 200 {
            let bound = rounded(duration_ms);
            assert!((previous..=duration_ms).contains(&bound) && (duration_ms - bound) * 100 < duration_ms);
            (duration_ms, previous) = (duration_ms + duration_ms / 997 + 1, bound);
        }
    }

    #[test]
    fn round_durations_are_exact() {
        for duration_ms in [0, 30 * SECOND, 90 * MINUTE, HOUR, 14 * 24 * HOUR, 365 * 24 * HOUR] {
            assert_eq!(rounded(duration_ms), duration_ms);
        }
    }
}
