//! Reports the state of the process to the service manager (sd_notify), if there is one.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use sd_notify::NotifyState;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::signal::{StopSignal, StopSignals};

/// The service manager, if there is one.
pub struct Supervisor {
    /// The service manager kills the process if the watchdog is not reset within this time.
    watchdog_timeout: Option<Duration>,
}

impl Supervisor {
    /// Reads the watchdog settings from the environment.
    pub fn from_environment() -> Self {
        Self { watchdog_timeout: sd_notify::watchdog_enabled() }
    }

    fn send(&self, states: &[NotifyState<'_>]) {
        if let Err(error) = sd_notify::notify(states) {
            tracing::debug!("cannot notify the service manager: {error}");
        }
    }

    /// Sets the human-readable status.
    pub fn status(&self, text: &str) {
        self.send(&[NotifyState::Status(text)]);
    }

    /// Reports that the broker is serving clients.
    pub fn ready(&self, text: &str) {
        self.send(&[NotifyState::Ready, NotifyState::Status(text)]);
    }

    /// Resets the watchdog while the process is not in [`Supervisor::wait`].
    pub fn keep_alive(&self) {
        if self.watchdog_timeout.is_some() {
            self.send(&[NotifyState::Watchdog]);
        }
    }

    /// Reports that the shutdown has started.
    pub fn stopping(&self) {
        self.send(&[NotifyState::Stopping, NotifyState::Status("transferring leadership and shutting down")]);
    }

    /// Waits for a stop signal. Resets the watchdog only while every shard makes progress, so that the service manager
    /// kills a broker with a hung shard.
    pub fn wait(&self, signals: &StopSignals, turn_counts: impl Fn() -> Vec<u64>) -> StopSignal {
        let Some(watchdog_timeout) = self.watchdog_timeout else { return signals.wait() };
        let mut seen: Vec<u64> = Vec::new();
        loop {
            // Even an idle shard runs at least one turn per second.
            let turns = turn_counts();
            if turns.iter().zip(&seen).all(|(turns, seen)| turns != seen) {
                self.send(&[NotifyState::Watchdog]);
                seen = turns;
            }
            // Check often enough to meet the timeout even if every other check finds a shard in a long turn.
            if let Some(signal) = signals.wait_for(watchdog_timeout / 4) {
                return signal;
            }
        }
    }
}

/// Replaces the process with a new one.
pub(super) fn restart(reason: &str) -> ! {
    // The sockets of a service manager would not be passed on, and it restarts the broker anyway.
    let mut failure = String::new();
    if std::env::var_os("LISTEN_FDS").is_none() {
        tracing::warn!("{reason}; restarting");
        let (mut arguments, program) = (std::env::args_os(), std::env::current_exe().unwrap_or_default());
        let error = Command::new(program).arg0(arguments.next().unwrap_or_default()).args(arguments).exec();
        failure = format!(" ({error})");
    }
    Fatal::new(ExitCode::Divergence, format!("{reason}; it must be restarted{failure}")).exit()
}
