//! Tells the service manager that started this process how it is (sd_notify), where there is one.

use std::time::Duration;

use sd_notify::NotifyState;
use tidemill_core::metrics::Counter;
use tidemill_core::signal::{StopSignal, StopSignals};

/// The service manager, if there is one.
pub struct Supervisor {
    /// It ends this process when it hears nothing for so long.
    patience: Option<Duration>,
}

/// Counters that grow while the shards do their turns; an idle shard does at least one a second.
pub struct Pulse(pub Vec<Counter>);

impl Supervisor {
    /// The one that the environment names.
    pub fn from_environment() -> Self {
        Self { patience: sd_notify::watchdog_enabled() }
    }

    fn tell(&self, states: &[NotifyState<'_>]) {
        if let Err(error) = sd_notify::notify(states) {
            tracing::debug!("cannot notify the service manager: {error}");
        }
    }

    /// What the process does, for people.
    pub fn status(&self, text: &str) {
        self.tell(&[NotifyState::Status(text)]);
    }

    /// Clients are served from now on.
    pub fn ready(&self, text: &str) {
        self.tell(&[NotifyState::Ready, NotifyState::Status(text)]);
    }

    /// Resets the watchdog while the process is not in [`Supervisor::wait`].
    pub fn keep_alive(&self) {
        if self.patience.is_some() {
            self.tell(&[NotifyState::Watchdog]);
        }
    }

    /// The process has begun to stop.
    pub fn stopping(&self) {
        self.tell(&[NotifyState::Stopping, NotifyState::Status("transferring leadership and shutting down")]);
    }

    /// Waits for a signal to stop. Meanwhile the service manager hears of the process as long as every shard does its
    /// turns: one that hangs is not mended by waiting.
    pub fn wait(&self, signals: &StopSignals, pulse: &Pulse) -> StopSignal {
        let Some(patience) = self.patience else { return signals.wait() };
        let mut seen: Vec<u64> = vec![u64::MAX; pulse.0.len()];
        loop {
            let turns: Vec<u64> = pulse.0.iter().map(Counter::get).collect();
            if turns.iter().zip(&seen).all(|(turns, seen)| turns != seen) {
                self.tell(&[NotifyState::Watchdog]);
                seen = turns;
            }
            // Often enough to be heard although one look in two finds a shard in a long turn.
            if let Some(signal) = signals.wait_for(patience / 4) {
                return signal;
            }
        }
    }
}
