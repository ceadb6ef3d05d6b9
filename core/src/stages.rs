//! Latency of commands: one histogram for each stage on a shard, and one for the whole command.
//!
//! An entry is written to this disk and sent to other replicas at the same time. `Durable` and `Committed` are
//! therefore both measured from `Appended`.

use crate::histogram::Histogram;
use crate::metrics::{Labels, Registry};
use crate::time::Clock;
use std::sync::Arc;

/// A stage that a command has reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Taken from its ring. Measured from the gateway's send.
    Queued,
    /// Processed, with its entry in the write buffer. Measured from `Queued`.
    Appended,
    /// Its entry is durable on this disk. Measured from `Appended`.
    Durable,
    /// Its entry is durable on a majority of replicas. Measured from `Appended`.
    Committed,
    /// Its answer is in the ring to the gateway. Measured from `Committed`.
    Answered,
}

impl Stage {
    /// All stages in order.
    pub const ALL: [Self; 5] = [Self::Queued, Self::Appended, Self::Durable, Self::Committed, Self::Answered];

    /// The name in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Appended => "appended",
            Self::Durable => "durable",
            Self::Committed => "committed",
            Self::Answered => "answered",
        }
    }
}

/// The histograms of one shard or partition.
#[derive(Debug, Clone)]
pub struct StageHistograms {
    stages: [Arc<Histogram>; 5],
    whole: Arc<Histogram>,
    clock: Option<Clock>,
}

impl StageHistograms {
    /// Registers the histograms as `tidemill_command_stage_seconds`, with a label for the stage.
    pub fn register(registry: &Registry, labels: Labels<'_>) -> Self {
        let histogram = |stage: &str| {
            let mut all = labels.to_vec();
            all.push(("stage", stage));
            let help = "Time that commands spend in each processing stage, and in total.";
            registry.histogram("tidemill_command_stage_seconds", help, &all)
        };
        Self {
            stages: Stage::ALL.map(|stage| histogram(stage.name())),
            whole: histogram("whole"),
            clock: None,
        }
    }

    /// Adds a clock, for stages that begin and end within one turn of a shard.
    pub fn timed_by(mut self, clock: Clock) -> Self {
        self.clock = Some(clock);
        self
    }

    /// The monotonic time; without a clock, the time of the turn.
    pub fn now_ns(&self, turn_ns: u64) -> u64 {
        self.clock.as_ref().map_or(turn_ns, Clock::monotonic_ns)
    }

    /// Records that `stage` was reached at `now_ns`, and its reference stage at `before_ns` (monotonic). Returns
    /// `now_ns`.
    #[inline]
    pub fn reached(&self, stage: Stage, before_ns: u64, now_ns: u64) -> u64 {
        // Clock readings of two threads may differ slightly, so a negative duration counts as zero.
        self.stages[stage as usize].record(now_ns.saturating_sub(before_ns));
        now_ns
    }

    /// Records an answer at `now_ns` to a command that the gateway sent at `sent_ns`.
    #[inline]
    pub fn finished(&self, sent_ns: u64, now_ns: u64) {
        self.whole.record(now_ns.saturating_sub(sent_ns));
    }

    /// The histogram of a stage.
    pub fn of(&self, stage: Stage) -> &Histogram {
        &self.stages[stage as usize]
    }

    /// The histogram of whole commands.
    pub fn whole(&self) -> &Histogram {
        &self.whole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_are_counted_and_shown() {
        let registry = Registry::new();
        let stages = StageHistograms::register(&registry, &[("shard", "0")]);
        let sent_ns = 1000;
        let mut at_ns = sent_ns;
        for (stage, now_ns) in Stage::ALL.into_iter().zip([1010, 1030, 1020, 1100, 1105]) {
            at_ns = stages.reached(stage, at_ns, now_ns);
        }
        stages.finished(sent_ns, at_ns);
        let sums = Stage::ALL.map(|stage| stages.of(stage).snapshot().sum_ns());
        assert_eq!(sums, [10, 20, 0, 80, 5]);
        assert_eq!(stages.whole().snapshot().sum_ns(), 105);
        let mut text = String::new();
        registry.render(&mut text);
        let line = "tidemill_command_stage_seconds_count{shard=\"0\",stage=\"durable\"} 1";
        assert!(text.contains(line), "{text}");
    }
}
