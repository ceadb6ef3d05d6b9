//! Counts the timers that fire for each root process instance.
//!
//! Timers fire in the order of their due dates, so an instance with very many would delay all others. Beyond its share, its
//! timers are held and throttled. Only the leader has these counts.

use hashbrown::HashMap;

use crate::limits::{CONGESTED_TIMERS_PER_INSTANCE_MAX, TIMER_SHARE_MS};

/// The maximum number of instances in one period. A further one starts a new period.
const INSTANCE_COUNT_MAX: usize = 1 << 16;

/// The counts of the current period.
#[derive(Debug, Default)]
pub(super) struct TimerShares {
    pub is_congested: bool,
    since_ms: i64,
    counts: HashMap<i64, u32>,
    /// The instances of the timers of the current sweep, which may still be abandoned.
    fired: Vec<i64>,
}

impl TimerShares {
    /// Starts a sweep.
    pub fn begin(&mut self, now_ms: i64) {
        self.fired.clear();
        if now_ms.abs_diff(self.since_ms) >= TIMER_SHARE_MS.unsigned_abs()
            || self.counts.len() >= INSTANCE_COUNT_MAX
        {
            self.since_ms = now_ms;
            let count = self.counts.len();
            self.counts.clear();
            self.counts.shrink_to(2 * count);
        }
    }

    /// Counts a timer. Returns whether the instance had used its share before this sweep.
    pub fn count(&mut self, root: i64, share: usize) -> bool {
        self.fired.push(root);
        let share =
            if self.is_congested { share.min(CONGESTED_TIMERS_PER_INSTANCE_MAX as usize) } else { share };
        self.counts.get(&root).is_some_and(|count| *count as usize >= share)
    }

    /// Ends a sweep that has written its entry.
    pub fn end(&mut self) {
        for root in self.fired.drain(..) {
            let count = self.counts.entry(root).or_default();
            *count = count.saturating_add(1);
        }
    }
}
