//! Keeps expensive work from delaying cheap commands.
//!
//! After about 10 ms of expensive entries, the leader pauses such work for as long as it took. During the pause the
//! engine preempts each batch that turns out to be expensive. Preempted commands of clients wait in a multilevel
//! feedback queue; preempted follow-up commands wait as throttled leftovers. Only the order of entries changes, so
//! replicas know nothing of this.

use tidemill_core::time::Now;
use tidemill_engine::limits::{NS_PER_STEP, RECORD_BYTES_PER_STEP, STEPS_IN_BATCH_SOFT};
use tidemill_engine::{Blocked, Command, Gate};
use tidemill_record::ValueType;

use crate::Partition;

/// The cost above which a batch is expensive, in evaluation steps: about 1 ms.
const CHEAP_STEPS_MAX: u64 = 30_000;
/// The cost limits of the queue's levels. A command that exceeds the first one moves to the second level.
const LEVELS: [Option<u64>; 2] = [Some(STEPS_IN_BATCH_SOFT), None];
/// The number of commands of the first level that go before one of the second. Together they cost less than it.
const FIRST_LEVEL_SHARE: usize = 8;
/// The longest pause, ns. A measured time may include a suspension of the process.
const PAUSE_NS_MAX: u64 = 1_000_000_000;
/// The time by which a pause is extended while eviction is behind, ns.
const EVICTION_WAIT_NS: u64 = 2_000_000;

/// A pause of expensive work that one partition has started. The other partitions of its shard have to join it.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    since_ns: u64,
    until_ns: u64,
}

/// The pause of expensive work.
#[derive(Default)]
pub(crate) struct Fairness {
    /// The cost of the expensive entries since the last pause, steps.
    spent_steps: u64,
    /// The end of the pause, monotonic ns. Only [`Self::advance`] ends it, so new commands cannot overtake the queue.
    paused_until_ns: Option<u64>,
    /// The start of the shard's turn that caused the pause, until its duration is known.
    unmeasured_since_ns: Option<u64>,
    /// The pause is not extended for eviction after this time, monotonic ns.
    extensible_until_ns: u64,
    /// The pause that this partition has started, until the shard takes it.
    started: Option<Pause>,
    /// Whether throttled leftovers go before deferred commands. It changes with each pause.
    pub(crate) prefers_leftovers: bool,
    /// The number of commands taken from the first level since the last one from the second.
    first_level_count: usize,
}

impl Fairness {
    pub(crate) fn is_paused(&self) -> bool {
        self.paused_until_ns.is_some()
    }

    /// The cost limit for new work, steps.
    pub(crate) fn steps_max(&self) -> Option<u64> {
        self.paused_until_ns.map(|_| CHEAP_STEPS_MAX)
    }

    /// Accounts for an entry with these evaluation steps and bytes of records.
    pub(crate) fn charge(&mut self, steps: u64, bytes: usize, now_ns: u64) {
        let steps = steps + bytes as u64 / RECORD_BYTES_PER_STEP;
        if steps <= CHEAP_STEPS_MAX || self.is_paused() {
            return;
        }
        self.spent_steps += steps;
        if self.spent_steps >= STEPS_IN_BATCH_SOFT {
            let until_ns = now_ns + 2 * std::mem::take(&mut self.spent_steps) * NS_PER_STEP;
            let pause = *self.started.insert(Pause { since_ns: now_ns, until_ns });
            self.join(pause);
            self.prefers_leftovers = !self.prefers_leftovers;
        }
    }

    fn join(&mut self, pause: Pause) {
        self.paused_until_ns = self.paused_until_ns.max(Some(pause.until_ns));
        self.unmeasured_since_ns = Some(pause.since_ns);
        self.extensible_until_ns = pause.since_ns + PAUSE_NS_MAX;
    }

    /// Extends the pause if the work took longer than its steps suggest, or if rows are written faster than they are
    /// evicted. Ends it when it is over.
    pub(crate) fn advance(&mut self, is_eviction_behind: bool, now_ns: u64) {
        let Some(mut until_ns) = self.paused_until_ns else { return };
        if let Some(since_ns) = self.unmeasured_since_ns.take_if(|since_ns| *since_ns < now_ns) {
            until_ns = until_ns.max(now_ns + (now_ns - since_ns).min(PAUSE_NS_MAX));
        }
        if is_eviction_behind && (until_ns..self.extensible_until_ns).contains(&now_ns) {
            until_ns = now_ns + EVICTION_WAIT_NS;
        }
        self.paused_until_ns = (now_ns < until_ns).then_some(until_ns);
    }

    /// When [`Self::advance`] has to be called, monotonic ns.
    pub(crate) fn next_deadline_ns(&self) -> Option<u64> {
        self.unmeasured_since_ns.map(|since_ns| since_ns + 1).or(self.paused_until_ns)
    }
}

impl Partition {
    /// The pause that this partition has started since the last call.
    #[inline]
    pub fn take_new_pause(&mut self) -> Option<Pause> {
        self.fairness.started.take()
    }

    /// Pauses expensive work, because another partition has used this thread for it.
    pub fn join_pause(&mut self, pause: Pause) {
        self.fairness.join(pause);
    }

    /// The cost limit for a new command. Job activations evaluate nothing, and are large by design. Large deployments
    /// have already waited for the compiler.
    pub(crate) fn steps_max_for(&self, command: &Command<'_>) -> Option<u64> {
        self.fairness.steps_max().filter(|_| {
            command.value_type != ValueType::JobBatch && !self.state.engine.is_large_deployment(command)
        })
    }

    /// Processes preempted commands until the next pause. The first level has priority, but does not starve the second.
    pub(crate) fn run_deferred(&mut self, now: Now, scratch: &mut [u8]) {
        while !self.fairness.is_paused() {
            let order = if self.fairness.first_level_count >= FIRST_LEVEL_SHARE { [1, 0] } else { [0, 1] };
            let Some(level) = order.into_iter().find(|level| self.can_dequeue(Gate::Pause(*level))) else {
                return;
            };
            self.fairness.first_level_count =
                if level == 0 { self.fairness.first_level_count + 1 } else { 0 };
            let Some(held) = self.readmit(Gate::Pause(level), now) else { continue };
            let command = held.command();
            match self.attempt(&command, &held.arrival, LEVELS[level], now, scratch) {
                Some(Blocked::Preempted) => {
                    // The attempt counts in full, even if its size has ended it before its steps.
                    self.fairness.charge(STEPS_IN_BATCH_SOFT, 0, now.monotonic_ns);
                    self.hold(Gate::Pause(level + 1), &command, &held.arrival);
                }
                Some(blocked) => self.postpone(&command, &held.arrival, blocked),
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_waits_for_eviction_for_a_limited_time() {
        let end_ms = |evicted_at_ms: u64| {
            let mut fairness = Fairness::default();
            fairness.charge(0, 4_000_000, 0);
            (1..2_000).find(|ms| {
                fairness.advance(*ms < evicted_at_ms, ms * 1_000_000);
                !fairness.is_paused()
            })
        };
        assert_eq!([0, 100, u64::MAX].map(end_ms), [Some(32), Some(100), Some(1_000)]);
    }
}
