//! Computes the rate at which a partition starts process instances.
//!
//! An instance causes most of its work seconds after it has started. Switching new instances on and off would therefore
//! cause waves. Instead, a proportional-integral controller moves the rate until the *delay* of running work is
//! [`TARGET_DELAY_S`]. A small backlog remains, which keeps the partition busy.
//!
//! The rate falls only while the broker is the bottleneck. Jobs that wait for slow or absent workers do not limit it.

/// The delay of running work that the controller maintains, seconds.
const TARGET_DELAY_S: f64 = 1.0;
/// A limit is set at this delay, seconds.
const OVERLOAD_DELAY_S: f64 = 0.25;
/// Below this delay, the overload has ended, seconds.
const CALM_DELAY_S: f64 = 0.1;
/// A longer delay counts as this much, seconds.
const DELAY_MAX_S: f64 = 10.0;
/// The reaction to a change is halved at this delay, seconds. A long delay comes from instances that have already
/// started, so a deeper cut would only cause the next wave.
const DAMPING_DELAY_S: f64 = 1.8;
/// The rate falls by this fraction when a short delay grows by a second ...
const PROPORTIONAL_GAIN: f64 = 1.0;
/// ... and by this fraction per second for each second of delay above the target.
const INTEGRAL_GAIN: f64 = 0.01;
/// Without overload, the rate grows by this fraction per second, for each second since the overload ended.
const RECOVERY_GAIN: f64 = 0.005;
/// The time constant with which measurements are smoothed, seconds.
const SMOOTHING_S: f64 = 0.75;
/// The partition is the bottleneck if this many commands wait for its shard on average.
const SATURATED_QUEUE_LENGTH: f64 = 4.0;
/// It is also the bottleneck if timers and jobs wait for a sink for this fraction of the time.
const SATURATED_THROTTLED_FRACTION: f64 = 0.5;
/// The lag of a sink counts as a delay above this fraction of the lag at which new instances are refused. Below it, the
/// throttle turns the lag into a delay of timers and jobs.
const NORMAL_SINK_LAG: f64 = 0.4;
/// The delay that the whole permitted lag of a sink stands for, seconds.
const SINK_LAG_S: f64 = 4.0;
/// The time constant with which the highest start rate is forgotten, seconds.
const PEAK_DECAY_S: f64 = 30.0;
/// New instances always get this fraction of the log entries, and at least [`RATE_MIN`].
const ENTRY_SHARE_MIN: f64 = 0.03;
/// The lowest limit, per second.
const RATE_MIN: f64 = 50.0;

/// The measurements of one interval.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    /// The length of the interval.
    pub seconds: f64,
    /// Instances that were started per second.
    pub start_rate: f64,
    /// Log entries per second.
    pub entry_rate: f64,
    /// The average number of commands that were waiting for the shard.
    pub queue_length: f64,
    /// How late timers fired, plus how long activated jobs had waited, seconds.
    pub delay_s: f64,
    /// The lag of the slowest strict sink, as a fraction of its limit.
    pub sink_lag: f64,
    /// The fraction of the time that the records of timers and jobs took in the sink's throttle.
    pub throttled_fraction: f64,
}

impl Sample {
    fn is_saturated(&self) -> bool {
        self.queue_length >= SATURATED_QUEUE_LENGTH || self.throttled_fraction >= SATURATED_THROTTLED_FRACTION
    }
}

fn damped(delay_s: f64) -> f64 {
    DAMPING_DELAY_S * (delay_s / DAMPING_DELAY_S).ln_1p()
}

/// The controller.
#[derive(Debug, Default)]
pub struct Controller {
    /// Instances per second; `None` while there is no overload.
    limit: Option<f64>,
    average: Sample,
    /// The delay as of the previous update.
    delay_s: f64,
    /// The time since the overload ended.
    calm_s: f64,
    /// The highest recent average of the start rate.
    peak_rate: f64,
}

impl Controller {
    /// The maximum number of starts per second, if there is one.
    pub fn limit(&self) -> Option<f64> {
        self.limit
    }

    /// Whether timers or jobs are late because the broker is the bottleneck.
    pub fn is_behind(&self) -> bool {
        self.average.is_saturated() && self.average.delay_s > CALM_DELAY_S
    }

    /// Adjusts the limit after an interval.
    pub fn update(&mut self, sample: Sample) {
        let (average, weight) = (&mut self.average, (sample.seconds / SMOOTHING_S).min(1.0));
        let smooth = |average: &mut f64, value: f64| *average += (value - *average) * weight;
        smooth(&mut average.start_rate, sample.start_rate);
        smooth(&mut average.entry_rate, sample.entry_rate);
        smooth(&mut average.queue_length, sample.queue_length);
        smooth(&mut average.delay_s, sample.delay_s.min(DELAY_MAX_S));
        smooth(&mut average.sink_lag, sample.sink_lag);
        smooth(&mut average.throttled_fraction, sample.throttled_fraction);
        self.peak_rate = average.start_rate.max(self.peak_rate * (-sample.seconds / PEAK_DECAY_S).exp());

        let sink_delay_s = ((average.sink_lag - NORMAL_SINK_LAG) * SINK_LAG_S).clamp(0.0, DELAY_MAX_S);
        let delay_s = if average.is_saturated() { average.delay_s.max(sink_delay_s) } else { sink_delay_s };
        let previous_s = std::mem::replace(&mut self.delay_s, average.delay_s.max(sink_delay_s));
        let growth_s = damped(self.delay_s) - damped(previous_s);

        let Some(limit) = self.limit.or((delay_s > OVERLOAD_DELAY_S).then_some(average.start_rate)) else {
            return;
        };
        let change = if delay_s > CALM_DELAY_S {
            self.calm_s = 0.0;
            -PROPORTIONAL_GAIN * growth_s
                - INTEGRAL_GAIN * (damped(delay_s) - damped(TARGET_DELAY_S)) * sample.seconds
        } else {
            self.calm_s += sample.seconds;
            RECOVERY_GAIN * self.calm_s * sample.seconds
        };
        let lowest = RATE_MIN.max(average.entry_rate * ENTRY_SHARE_MIN);
        // A limit far above the demand would take long to have an effect again. During overload, the start rate can be
        // far below the demand, because admission control refuses all starts while a sink is at its limit.
        let demand = if self.calm_s == 0.0 { self.peak_rate } else { 0.0 };
        let highest = lowest.max(2.0 * average.start_rate).max(demand);
        let limit = limit * change.exp();
        self.limit = (limit <= highest || self.calm_s == 0.0).then(|| limit.clamp(lowest, highest));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::sink_throttle::record_ns;
    use super::*;

    const STEP_S: f64 = 0.25;
    /// Commands per second.
    const CAPACITY: f64 = 10_000.0;
    const RECORDS_PER_JOB: f64 = 16.0;

    /// A fluid model of a partition: an instance costs one command to start and one per job. Jobs are served in order.
    #[derive(Default)]
    struct Model {
        job_count: usize,
        /// The timer between two jobs, in steps.
        pause: usize,
        /// The jobs per second that the workers can complete.
        worker_rate: f64,
        /// The commands per second that a sink can take, and those that it has not taken yet.
        sink_rate: f64,
        sink_backlog: f64,
        controller: Controller,
        /// The number of jobs by the step of their creation and their number in the process.
        jobs: BTreeMap<(usize, usize), f64>,
        now: usize,
    }

    impl Model {
        fn new(job_count: usize, pause_s: usize) -> Self {
            Self {
                job_count,
                pause: 4 * pause_s,
                worker_rate: f64::MAX,
                sink_rate: CAPACITY,
                ..Self::default()
            }
        }

        fn sustainable_rate(&self) -> f64 {
            self.sink_rate / (self.job_count + 1) as f64
        }

        /// Runs for ten seconds, and returns the starts and the completed jobs per second.
        fn window(&mut self, offered: f64) -> (f64, f64) {
            let (mut started, mut completed) = (0.0, 0.0);
            for _ in 0..40 {
                let sink_lag = self.sink_backlog / (4.5 * self.sink_rate);
                let admitted = if sink_lag < 1.0 { offered.min(0.6 * CAPACITY) } else { 0.0 };
                let start_rate = admitted.min(self.controller.limit().unwrap_or(f64::MAX));
                *self.jobs.entry((self.now, 0)).or_default() += start_rate * STEP_S;
                let job_s = RECORDS_PER_JOB * record_ns(sink_lag) as f64 / 1e9;
                let budget = (CAPACITY - start_rate).min(self.worker_rate).min(1.0 / job_s) * STEP_S;
                let (mut done, mut delay_s) = (0.0, 0.0);
                while let Some(job) =
                    self.jobs.first_entry().filter(|job| job.key().0 <= self.now && done < budget - 1e-6)
                {
                    let ((created, number), count) = job.remove_entry();
                    let served = count.min(budget - done);
                    (done, delay_s) = (done + served, (self.now - created) as f64 * STEP_S);
                    self.jobs.extend((served < count).then_some(((created, number), count - served)));
                    if number + 1 < self.job_count {
                        *self.jobs.entry((self.now + self.pause, number + 1)).or_default() += served;
                    }
                }
                let entry_rate = start_rate + done / STEP_S;
                self.sink_backlog = (self.sink_backlog + (entry_rate - self.sink_rate) * STEP_S).max(0.0);
                let queue_length = if entry_rate > 0.97 * CAPACITY { 50.0 } else { 1.0 };
                self.controller.update(Sample {
                    seconds: STEP_S,
                    start_rate,
                    entry_rate,
                    queue_length,
                    delay_s,
                    sink_lag,
                    throttled_fraction: done * job_s / STEP_S,
                });
                (started, completed, self.now) =
                    (started + start_rate * STEP_S, completed + done, self.now + 1);
            }
            (started / 10.0, completed / 10.0)
        }
    }

    #[test]
    fn overload_keeps_the_throughput_steady_and_the_delay_short() {
        for (job_count, pause_s) in [(1, 0), (10, 0), (10, 1), (5, 3), (3, 10)] {
            let mut model = Model::new(job_count, pause_s);
            let sustainable = model.sustainable_rate();
            let windows: Vec<(f64, f64)> = (0..18).map(|_| model.window(3.0 * sustainable)).collect();
            let is_steady = |(_, jobs): &(f64, f64)| *jobs > 0.9 * sustainable * job_count as f64;
            assert!(windows[2..].iter().all(is_steady), "{job_count} jobs, {pause_s} s: {windows:?}");
            assert!(model.controller.delay_s < 2.0, "{job_count} jobs, {pause_s} s: {:?}", model.controller);
            (0..3).for_each(|_| _ = model.window(sustainable / 3.0));
            assert_eq!(model.controller.limit(), None, "{job_count} jobs, {pause_s} s");
        }
    }

    #[test]
    fn the_throughput_is_steady_if_a_sink_is_the_bottleneck() {
        for (job_count, pause_s) in [(1, 0), (5, 3), (3, 10)] {
            let mut model = Model { sink_rate: 0.6 * CAPACITY, ..Model::new(job_count, pause_s) };
            let sustainable = model.sustainable_rate();
            let windows: Vec<(f64, f64)> = (0..18).map(|_| model.window(3.0 * sustainable)).collect();
            let is_steady = |(_, jobs): &(f64, f64)| *jobs > 0.85 * sustainable * job_count as f64;
            assert!(windows[2..].iter().all(is_steady), "{job_count} jobs, {pause_s} s: {windows:?}");
        }
    }

    #[test]
    fn a_backlog_of_absent_or_slow_workers_is_accepted() {
        for worker_rate in [0.0, 100.0] {
            let mut model = Model { worker_rate, ..Model::new(1, 0) };
            assert_eq!([(); 6].map(|()| model.window(6_000.0).0), [6_000.0; 6], "{worker_rate}");
        }
    }

    #[test]
    fn a_few_instances_start_without_delay_while_workers_catch_up() {
        let mut model = Model { worker_rate: 0.0, ..Model::new(1, 0) };
        (0..6).for_each(|_| _ = model.window(6_000.0));
        model.worker_rate = f64::MAX;
        let windows = [(); 3].map(|()| model.window(250.0));
        assert!(
            windows.iter().all(|(starts, jobs)| *starts > 240.0 && *jobs > 0.95 * CAPACITY),
            "{windows:?}"
        );
    }
}
