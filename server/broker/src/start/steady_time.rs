//! Maintains [`Clock::steady_wall`], and stores it, so that a broker also notices a clock that has jumped while it was stopped.

use std::path::Path;
use std::time::Duration;

use tidemill_core::exit::Fatal;
use tidemill_core::io::{RealFiles, replace_file};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::{Clock, SteadyClock, Timestamp};

use super::errors::no_thread;

/// The file has the time in epoch milliseconds.
const FILE: &str = "steady-time";
const STORE_INTERVAL_NS: u64 = 600_000_000_000;
/// A clock that is at most this far ahead of the stored time is trusted at the start.
const DOWNTIME_MS_MAX: u64 = 3_600_000;

/// Sets the steady time, and starts the task that updates it.
pub(super) fn start(directory: &Path, clock: Clock) -> Result<Task, Fatal> {
    let (path, now) = (directory.join(FILE), clock.now());
    let stored_ms = std::fs::read_to_string(&path).ok().and_then(|text| text.trim().parse::<i64>().ok());
    let earlier_ms =
        stored_ms.filter(|ms| (0..now.wall.ms().saturating_sub_unsigned(DOWNTIME_MS_MAX)).contains(ms));
    let start_ms = earlier_ms.unwrap_or(now.wall.ms());
    clock.set_steady_wall(Timestamp(start_ms), now);
    let (mut steady, mut store_ns) = (SteadyClock::trusting(start_ms, now), 0);
    let task = Task::start("steady-time", move || {
        let now = clock.now();
        let time_ms = steady.read(now, i64::MAX).expect("it has started with a trusted time");
        clock.set_steady_wall(Timestamp(time_ms), now);
        if now.monotonic_ns >= store_ns {
            store_ns = now.monotonic_ns + STORE_INTERVAL_NS;
            if let Err(error) = replace_file(&RealFiles, &path, format!("{time_ms}\n").as_bytes()) {
                // An outdated file only delays the expiry of data after the next start.
                tracing::debug!("cannot write {}: {error}", path.display());
            }
        }
        Next::After(Duration::from_secs(5))
    });
    task.map_err(|error| no_thread("steady-time", &error))
}
