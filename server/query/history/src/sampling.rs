//! `--history sampled`: decides how much is kept of an instance that has ended.
//!
//! A budget of bytes refills at an even rate, by the time of the records, so that a day of history fits into its share of
//! the disk. The same log gives the same decisions.

use crate::row::Row;
use crate::tables::Instance;

const DAY_MS: i64 = 24 * 3600 * 1000;
/// Bytes that a second of log may bring of ordinary instances, so that peaks cost little processor time.
const PACE_BYTES: i64 = 384 << 10;
/// A pause lets so many seconds of that gather. A peak writes all of it at once, and searches wait for that write.
const PACE_SECONDS_MAX: i64 = 5;
/// Counting an instance takes processor time as well: so many of them take as much of the pace as one summary. The more
/// instances end, the fewer rows are written.
const COUNTED_PER_SUMMARY: i64 = 3;
/// Counting alone is ahead of the pace from here on: a peak.
const PEAK_BELOW: i64 = -PACE_BYTES * 5 / 4;
/// However long a peak lasts, it is over soon after its end.
const PACE_LEFT_MIN: i64 = -PACE_BYTES * 2;
/// One of so many instances is kept like a remarkable one, chosen by the root of its calls: whole trees stay together.
const SAMPLE_OF: u64 = 100;
/// The same in a peak, whose samples would otherwise take the space that failures need.
const PEAK_SAMPLE_OF: u64 = 10 * SAMPLE_OF;

/// How much is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Only what it adds to the counts.
    Counts,
    /// That it ran, when and how it ended.
    Summary,
    /// All its rows.
    Full,
}

/// What may still be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Bytes left; below zero while remarkable instances take more than comes in.
    pub left: i64,
    /// Bytes that ordinary instances may still bring at this moment.
    pub pace_left: i64,
    /// Time of the last record that was looked at.
    pub as_of_ms: i64,
    day_bytes: i64,
}

impl Budget {
    /// With half of `history_bytes` a day, so that two days fit at the highest load.
    pub fn new(history_bytes: u64) -> Self {
        let day_bytes = i64::try_from(history_bytes / 2).unwrap_or(i64::MAX / DAY_MS).min(i64::MAX / DAY_MS);
        Self { left: day_bytes / 24, pace_left: PACE_BYTES * PACE_SECONDS_MAX, as_of_ms: 0, day_bytes }
    }

    /// Goes on from what was stored.
    pub fn restore(&mut self, left: i64, pace_left: i64, as_of_ms: i64) {
        (self.left, self.pace_left, self.as_of_ms) = (left, pace_left, as_of_ms);
    }

    /// The most that gathers while little ends.
    fn hour_bytes(&self) -> i64 {
        self.day_bytes / 24
    }

    fn refill(&mut self, now_ms: i64) {
        let passed = (now_ms - self.as_of_ms).clamp(0, DAY_MS);
        if self.as_of_ms > 0 {
            let refilled = self.left.saturating_add(self.day_bytes / 1000 * passed / (DAY_MS / 1000));
            self.left = refilled.min(self.hour_bytes());
            let pace = self.pace_left.saturating_add(PACE_BYTES / 1000 * passed);
            self.pace_left = pace.min(PACE_BYTES * PACE_SECONDS_MAX);
        }
        // The controlled clock can also move back.
        self.as_of_ms = now_ms;
    }

    /// Decides about an instance that ends now, and takes from the budget what it costs.
    pub fn decide(&mut self, instance: &Instance, now_ms: i64) -> Level {
        self.refill(now_ms);
        let summary_bytes = Instance::own_bytes() as i64;
        let sample_of = if self.pace_left < PEAK_BELOW { PEAK_SAMPLE_OF } else { SAMPLE_OF };
        let is_wanted = instance.is_remarkable != 0 || is_sample(instance.root, sample_of);
        let level = match self.left {
            left if is_wanted && left > -self.day_bytes => Level::Full,
            left if left > self.hour_bytes() / 2 && self.pace_left > 0 => Level::Full,
            left if left > 0 && self.pace_left > -PACE_BYTES => Level::Summary,
            _ => Level::Counts,
        };
        let bytes = match level {
            Level::Full => instance.bytes.max(summary_bytes),
            Level::Summary => summary_bytes,
            Level::Counts => 0,
        };
        self.left -= bytes;
        let paced = if is_wanted { 0 } else { bytes.max(summary_bytes / COUNTED_PER_SUMMARY) };
        self.pace_left = (self.pace_left - paced).max(PACE_LEFT_MIN);
        level
    }
}

fn is_sample(root: i64, of: u64) -> bool {
    // Keys of instances are not spread evenly.
    let mixed = (root as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> 32).is_multiple_of(of)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(per_second: i64, seconds: i64, history_bytes: u64, is_remarkable: i64) -> [i64; 3] {
        let mut budget = Budget::new(history_bytes);
        let mut counts = [0; 3];
        for number in 0..per_second * seconds {
            let instance =
                Instance { key: number, root: number, bytes: 1_000, is_remarkable, ..Instance::default() };
            let level = budget.decide(&instance, 1_000_000 + number * 1000 / per_second);
            counts[level as usize] += 1;
        }
        counts
    }

    #[test]
    fn little_is_kept_whole_and_much_is_thinned_out() {
        assert_eq!(run(1, 7200, 10 << 30, 0), [0, 0, 7200]);
        let [counted, summed, whole] = run(200, 7200, 1 << 30, 0);
        let total = 200 * 7200;
        assert!(whole > total / 100 && whole < total / 4, "{counted} {summed} {whole}");
        assert!(summed > 0, "{counted} {summed} {whole}");
        let [_, summed, whole] = run(4_000, 100, 1 << 40, 0);
        assert!(
            whole < 100 * 1_500 && summed > 0,
            "peaks cost little although there is space: {summed} {whole}"
        );
        assert_eq!(run(50, 7200, 1 << 30, 1), [0, 0, 50 * 7200], "remarkable ones are kept");
        let storm = run(2_000, 200, 100 << 20, 1);
        assert!(storm[2] * 1_000 < 150 << 20, "but even a storm of them has its bound: {storm:?}");
    }

    /// How many instances of each level end in a second, once a rate has lasted for a while.
    fn steady(per_second: i64) -> [i64; 3] {
        let (before, after) = (run(per_second, 20, 1 << 40, 0), run(per_second, 40, 1 << 40, 0));
        [0, 1, 2].map(|level| (after[level] - before[level]) / 20)
    }

    #[test]
    fn the_more_instances_end_the_fewer_rows_are_written() {
        let [calm, busy, peak] = [2_000, 5_000, 20_000].map(steady);
        assert_eq!(calm[0], 0, "each has a summary at least");
        assert!((700..1_200).contains(&busy[1]) && (40..60).contains(&busy[2]), "{busy:?}");
        assert!(peak[1] == 0 && (10..30).contains(&peak[2]), "{peak:?}");
        assert_eq!(run(20_000, 5, 1 << 40, 1), [0, 0, 100_000], "remarkable ones are kept in a peak");
    }

    #[test]
    fn the_budget_refills_after_the_clock_has_moved_back() {
        let mut budget = Budget::new(1 << 40);
        let instance = Instance { key: 1, root: 1, bytes: 40_000, ..Instance::default() };
        budget.decide(&instance, 9 * DAY_MS);
        assert!((0..500).all(|at| budget.decide(&instance, DAY_MS + at * 125) == Level::Full));
    }

    #[test]
    fn a_long_peak_is_over_three_seconds_after_its_end() {
        let mut budget = Budget::new(1 << 40);
        let instance = Instance { key: 1, root: 1, bytes: 1_000, ..Instance::default() };
        let levels: Vec<Level> = (0..2_000_000).map(|at| budget.decide(&instance, 1_000 + at / 20)).collect();
        assert_eq!(levels.last(), Some(&Level::Counts));
        assert_eq!(budget.decide(&instance, budget.as_of_ms + 3_000), Level::Full);
    }
}
