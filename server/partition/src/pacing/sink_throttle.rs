//! Slows timers and jobs down to the speed of a lagging sink.
//!
//! Otherwise the sink's lag would be the only queue, and running work would follow every change of the start rate. With
//! the throttle, the backlog consists of due timers and waiting jobs, as it does when the shard is the bottleneck.
//!
//! Jobs go before timers, because a job that has to wait costs more: its rows are written twice.

/// The throttle starts at this fraction of the lag at which new instances are refused ...
const LAG_MIN: f64 = 0.1;
/// ... and has its full effect at this one.
const LAG_MAX: f64 = 0.4;
/// The time that a record takes at the full effect, ns. A sink that has stopped thus does not stop running instances.
const RECORD_NS_MAX: f64 = 20_000.0;
/// The time constant with which the lag is smoothed, seconds. It rises and falls with each write of a sink.
const SMOOTHING_S: f64 = 1.5;
/// The longest pause of timers or jobs, ns.
const PAUSE_NS_MAX: u64 = 100_000_000;
/// Jobs are activated this long before timers may fire, ns.
const JOB_LEAD_NS: u64 = 30_000_000;
/// Unused time accumulates for this long, ns.
const BURST_NS: u64 = 2_000_000;

/// A token bucket for the records of timers and jobs.
#[derive(Debug, Default)]
pub struct SinkThrottle {
    lag: f64,
    record_ns: u64,
    /// When the bucket has tokens again, monotonic ns.
    open_ns: u64,
    /// When timers had their last turn, monotonic ns.
    swept_ns: u64,
}

/// The time that a record takes at this lag, ns.
pub fn record_ns(lag: f64) -> u64 {
    (((lag - LAG_MIN) / (LAG_MAX - LAG_MIN)).clamp(0.0, 1.0) * RECORD_NS_MAX) as u64
}

impl SinkThrottle {
    /// Sets the lag of the slowest strict sink, as a fraction of its limit.
    pub fn update(&mut self, lag: f64, elapsed_s: f64) {
        self.lag += (lag.min(1.0) - self.lag) * (elapsed_s / SMOOTHING_S).min(1.0);
        self.record_ns = record_ns(self.lag);
    }

    /// When jobs may be activated, monotonic ns.
    pub fn jobs_open_ns(&self) -> u64 {
        self.open_ns.saturating_sub(JOB_LEAD_NS)
    }

    /// When timers may fire, monotonic ns.
    pub fn timers_open_ns(&self) -> u64 {
        self.open_ns.min(self.swept_ns + PAUSE_NS_MAX)
    }

    /// Whether timers have a turn now.
    pub fn admit_timers(&mut self, now_ns: u64) -> bool {
        let is_open = now_ns >= self.timers_open_ns();
        if is_open {
            self.swept_ns = now_ns;
        }
        is_open
    }

    /// Accounts for records of timers or jobs, and returns the time that they take, ns.
    pub fn charge(&mut self, record_count: u32, now_ns: u64) -> u64 {
        let cost_ns = u64::from(record_count) * self.record_ns;
        self.open_ns =
            (self.open_ns.max(now_ns.saturating_sub(BURST_NS)) + cost_ns).min(now_ns + PAUSE_NS_MAX);
        cost_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The records per second of jobs that are always waiting, and the sweeps per second that timers get meanwhile.
    fn rates(lag: f64) -> (u64, usize) {
        let (mut throttle, mut record_count, mut turn_count) = (SinkThrottle::default(), 0, 0);
        throttle.update(lag, SMOOTHING_S);
        for now_ns in (0..10_000).map(|ms| ms * 1_000_000) {
            if now_ns >= throttle.jobs_open_ns() {
                throttle.charge(500, now_ns);
                record_count += 500;
            }
            turn_count += usize::from(throttle.admit_timers(now_ns));
        }
        (record_count / 10_000 * 1_000, turn_count / 10)
    }

    #[test]
    fn the_rate_follows_the_lag_and_neither_jobs_nor_timers_starve() {
        assert_eq!(
            [0.1, 0.25, 0.4, 50.0].map(rates),
            [(500_000, 1_000), (100_000, 9), (50_000, 9), (50_000, 9)]
        );
    }
}
