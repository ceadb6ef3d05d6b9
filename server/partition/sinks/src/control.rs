//! State that a sink's runner shares with other threads.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidemill_core::background::locked;

use crate::{Duty, SinkPosition, SinkState};

/// Shared between the runner's thread, the registry and readers that wait for the sink.
#[derive(Debug)]
pub struct Control {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug)]
pub struct State {
    /// The runner has been asked to exit.
    pub is_stopped: bool,
    /// The end of the current pause, monotonic ns.
    pub paused_until_ns: Option<u64>,
    /// An operator has chosen to lose records rather than to apply backpressure.
    pub skips: bool,
    /// The last entry that a reader is waiting for.
    pub wanted_index: u64,
    /// The entry of the reader that has waited longest. Later readers must not delay it.
    pub first_wanted_index: u64,
    /// When a reader last waited for the sink, or its lag was large, monotonic ns.
    pub urgent_at_ns: Option<u64>,
    pub acknowledged: SinkPosition,
    /// When the running sink was last seen to have acknowledged the whole log, monotonic ns.
    pub caught_up_ns: Option<u64>,
    /// Why the sink is failing; empty if it is not.
    pub failure: String,
    /// Records that the sink has skipped since the broker started.
    pub skipped_records: u64,
    /// Skipped records that a repair may still restore: their number, and their first and last position.
    pub unreported_skip: Option<(u64, i64, i64)>,
    /// This replica's role in the runner's last iteration.
    pub duty: Duty,
    /// Failed attempts since the start.
    pub error_count: u64,
    /// Records that the target has rejected since the start.
    pub dead_letter_count: u64,
}

impl Control {
    pub fn new(caught_up_ns: Option<u64>) -> Self {
        let state = State {
            is_stopped: false,
            paused_until_ns: None,
            skips: false,
            wanted_index: 0,
            first_wanted_index: 0,
            urgent_at_ns: None,
            acknowledged: SinkPosition::START,
            caught_up_ns,
            failure: String::new(),
            skipped_records: 0,
            unreported_skip: None,
            duty: Duty::Run { term: 0 },
            error_count: 0,
            dead_letter_count: 0,
        };
        Self { state: Mutex::new(state), changed: Condvar::new() }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Modifies the state and wakes all waiting threads.
    pub fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let changed = change(&mut self.lock());
        self.changed.notify_all();
        changed
    }

    /// Blocks while `condition` is true. Returns `false` on timeout.
    pub fn wait_while(&self, timeout: Duration, condition: impl Fn(&State) -> bool) -> bool {
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, |state| condition(state));
        let (_state, result) = waited.unwrap_or_else(PoisonError::into_inner);
        !result.timed_out()
    }

    /// Makes the sink publish its records as soon as it has entry `index`.
    pub fn want(&self, index: u64, now_ns: u64) {
        self.update(|state| {
            if state.wanted_index <= state.acknowledged.index {
                state.first_wanted_index = index;
            }
            state.wanted_index = state.wanted_index.max(index);
            state.urgent_at_ns = Some(now_ns);
        });
    }

    /// Waits until the sink has acknowledged entry `index`; `false` when that takes longer than `timeout`.
    pub fn wait_for_index(&self, index: u64, timeout: Duration) -> bool {
        // Do not wait for a sink that is stopped, failing or paused.
        let is_running =
            |state: &State| !state.is_stopped && state.failure.is_empty() && state.paused_until_ns.is_none();
        let is_behind = |state: &State| state.acknowledged.index < index && is_running(state);
        self.wait_while(timeout, is_behind) && self.lock().acknowledged.index >= index
    }
}

impl State {
    /// The state that is reported to operators.
    pub fn sink_state(&self, now_ns: u64) -> SinkState {
        if matches!(self.duty, Duty::Standby(_) | Duty::Excluded) {
            SinkState::Standby
        } else if self.is_paused(now_ns) {
            SinkState::Paused
        } else if self.failure.is_empty() {
            SinkState::Running
        } else {
            SinkState::Failing
        }
    }

    pub fn is_paused(&self, now_ns: u64) -> bool {
        self.paused_until_ns.is_some_and(|until| now_ns < until)
    }
}
