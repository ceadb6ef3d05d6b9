//! Compares this broker's wall clock with those of its peers.
//!
//! A clock is described by its *offset* from the local monotonic clock, which only a step changes. A round trip bounds the
//! offset of a peer, so a slow link makes the comparison less precise, but never wrong. The result is a range of offsets, which
//! every read of the clock checks. A step is therefore corrected before a single command sees it.

use std::collections::BTreeMap;

use tidemill_core::ids::BrokerId;
use tidemill_core::time::TrustedRange;

use crate::cut::CLOCK_DIFFERENCE_MS_MAX;

/// How long a measurement counts. Monotonic clocks drift by a few milliseconds in that time.
const SAMPLE_NS_MAX: u64 = 60_000_000_000;

#[derive(Clone, Copy, Debug)]
struct Sample {
    min_ms: i64,
    max_ms: i64,
    taken_ns: u64,
}

impl Sample {
    fn distance_ms(&self, offset_ms: i64) -> i64 {
        offset_ms.saturating_sub(offset_ms.clamp(self.min_ms, self.max_ms))
    }
}

/// The measurements of the peers' clocks.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    samples: BTreeMap<BrokerId, Sample>,
    /// The last own offset that was plausible. It breaks ties, so of two brokers, the one whose clock has stepped is wrong.
    plausible_ms: Option<i64>,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Comparison {
    /// `None` without peers.
    pub range: Option<TrustedRange>,
    /// Whether the own clock is outside that range.
    pub is_outlier: bool,
    /// The number of peers that agree with the time which this broker uses.
    pub agreeing_count: usize,
    /// The other peers, and by how much that time is ahead of theirs.
    pub differing: Vec<(BrokerId, i64)>,
}

impl Clocks {
    /// Records that a peer's clock showed `wall_ms` between two times of the local monotonic clock.
    pub fn record(&mut self, broker: BrokerId, wall_ms: i64, (from_ns, until_ns): (u64, u64)) {
        let offset = |at_ns: u64| wall_ms.saturating_sub((at_ns / 1_000_000) as i64);
        let sample =
            Sample { min_ms: offset(until_ns), max_ms: offset(from_ns.min(until_ns)), taken_ns: until_ns };
        self.samples.insert(broker, sample);
    }

    /// Compares the own offset with those of the `members`.
    pub fn compare(&mut self, own_ms: i64, members: &[BrokerId], now_ns: u64) -> Comparison {
        self.samples.retain(|_, it| now_ns.saturating_sub(it.taken_ns) < SAMPLE_NS_MAX);
        let samples = Vec::from_iter(self.samples.iter().filter(|(broker, _)| members.contains(broker)));
        let plausible_ms = *self.plausible_ms.get_or_insert(own_ms);
        if samples.is_empty() {
            self.plausible_ms = Some(own_ms);
            return Comparison::default();
        }
        let tie_breaker = (samples.len() % 2 == 1).then_some(plausible_ms);
        let sorted = |bound: fn(&Sample) -> i64| {
            let mut offsets = Vec::from_iter(samples.iter().map(|(_, it)| bound(it)).chain(tie_breaker));
            offsets.sort_unstable();
            offsets
        };
        // Beyond these, a majority of all clocks, including the own one, is on the other side.
        let (lower, upper) = (sorted(|it| it.min_ms), sorted(|it| it.max_ms));
        let (low_ms, high_ms) = (lower[lower.len() / 2 - 1], upper[upper.len() / 2]);
        let (min_ms, max_ms) =
            (low_ms.saturating_sub(CLOCK_DIFFERENCE_MS_MAX), high_ms.saturating_add(CLOCK_DIFFERENCE_MS_MAX));
        let is_outlier = !(min_ms..=max_ms).contains(&own_ms);
        if !is_outlier {
            self.plausible_ms = Some(own_ms);
        }
        let substitute_ms = if is_outlier { plausible_ms } else { own_ms }.clamp(low_ms, high_ms);
        let used_ms = if is_outlier { substitute_ms } else { own_ms };
        let distances = samples.iter().map(|(broker, it)| (**broker, it.distance_ms(used_ms)));
        let differing =
            Vec::from_iter(distances.filter(|(_, ms)| ms.saturating_abs() > CLOCK_DIFFERENCE_MS_MAX));
        Comparison {
            range: Some(TrustedRange { min_ms, max_ms, substitute_ms }),
            is_outlier,
            agreeing_count: samples.len() - differing.len(),
            differing,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    fn compare(clocks: &mut Clocks, own_ms: i64, peers: &[i64]) -> Comparison {
        for (number, wall_ms) in peers.iter().enumerate() {
            clocks.record(BrokerId(number as u32), *wall_ms, (0, 0));
        }
        clocks.compare(own_ms, &Vec::from_iter(BrokerId::below(9)), 0)
    }

    #[test]
    fn only_a_clock_that_a_majority_contradicts_is_replaced() {
        for (own_ms, peers, is_outlier) in [
            (HOUR_MS, &[0, 900][..], true),
            (-HOUR_MS, &[0, 900], true),
            (1_800, &[0, 900], false),
            (0, &[0, HOUR_MS], false),
            (0, &[-HOUR_MS, HOUR_MS], false),
            (0, &[0, 0, HOUR_MS, HOUR_MS], false),
            (0, &[0, HOUR_MS, HOUR_MS, HOUR_MS], true),
            (HOUR_MS, &[0], false),
        ] {
            let comparison = compare(&mut Clocks::default(), own_ms, peers);
            assert_eq!(comparison.is_outlier, is_outlier, "{own_ms} against {peers:?}");
            let substitute_ms = comparison.range.unwrap().substitute_ms;
            assert!(!is_outlier || peers.contains(&substitute_ms), "{own_ms} against {peers:?}");
        }
    }

    #[test]
    fn of_two_clocks_the_one_that_has_stepped_is_wrong() {
        let (mut stepping, mut steady) = (Clocks::default(), Clocks::default());
        assert_eq!(compare(&mut stepping, 0, &[0]), compare(&mut steady, 0, &[0]));
        let stepped = compare(&mut stepping, HOUR_MS, &[0]);
        assert!(stepped.is_outlier && stepped.range.unwrap().substitute_ms == 0);
        let other = compare(&mut steady, 0, &[HOUR_MS]);
        assert!(!other.is_outlier && other.differing == [(BrokerId(0), -HOUR_MS)]);
    }

    #[test]
    fn a_slow_link_is_no_evidence() {
        let (mut clocks, members) = (Clocks::default(), [BrokerId(1), BrokerId(2)]);
        members.into_iter().for_each(|broker| clocks.record(broker, 1_000, (0, 9_000_000_000)));
        let comparison = clocks.compare(0, &members, 9_000_000_000);
        assert!(!comparison.is_outlier && comparison.differing.is_empty());
        assert_eq!(clocks.compare(HOUR_MS, &members, 2 * SAMPLE_NS_MAX), Comparison::default());
    }
}
