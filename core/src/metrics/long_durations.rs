//! A histogram for durations of up to months, which are beyond the range of [`Histogram`](crate::histogram::Histogram).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The upper bounds of the buckets: 1 s, 10 s, 1 min, 10 min, 1 h, 4 h, 1 d, 3 d, 7 d and 30 d.
const BOUNDS_SECONDS: [u64; 10] = [1, 10, 60, 600, 3_600, 14_400, 86_400, 259_200, 604_800, 2_592_000];

/// Counts durations in a few fixed buckets.
#[derive(Debug, Default)]
pub struct LongDurations {
    counts: [AtomicU64; BOUNDS_SECONDS.len() + 1],
    sum_ms: AtomicU64,
}

impl LongDurations {
    /// Adds a duration.
    pub fn record(&self, duration_ms: u64) {
        self.counts[BOUNDS_SECONDS.partition_point(|bound| bound * 1_000 < duration_ms)]
            .fetch_add(1, Relaxed);
        self.sum_ms.fetch_add(duration_ms, Relaxed);
    }

    /// Adds the durations of another histogram.
    pub fn add(&self, other: &Self) {
        for (own, other) in self.counts.iter().zip(&other.counts).chain([(&self.sum_ms, &other.sum_ms)]) {
            own.fetch_add(other.load(Relaxed), Relaxed);
        }
    }

    pub(super) fn buckets(&self) -> super::render::Buckets {
        let mut count = 0;
        let cumulative = self.counts.each_ref().map(|bucket| {
            count += bucket.load(Relaxed);
            count
        });
        let bounds = BOUNDS_SECONDS.iter().map(|bound| *bound as f64).zip(cumulative).collect();
        super::render::Buckets { bounds, count, sum_seconds: self.sum_ms.load(Relaxed) as f64 / 1e3 }
    }
}
