//! Limits the concurrent calls to each destination, so that one that hangs cannot occupy the whole worker.
//!
//! Jobs are activated by type, not by destination. A job whose destination is busy therefore waits only briefly. After
//! that it is returned to the broker with a delay, which lets the worker reach the jobs behind it.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::limits::{DEFERRAL_MAX, DESTINATION_WAIT_MAX};
use tidemill_outbound::Destination;

/// How often a waiting job estimates its remaining wait.
const ESTIMATE_INTERVAL: Duration = Duration::from_millis(50);
/// Deferred jobs of one destination come back at least this far apart, which limits the load on the broker.
const RETURN_INTERVAL: Duration = Duration::from_millis(2);
/// A job stays away for as long as its destination has made no progress, but within these bounds.
const STALL_DEFERRAL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// A destination with calls that are running or waiting. Times are those of the monotonic clock.
struct Load {
    semaphore: Arc<Semaphore>,
    job_count: usize,
    /// The moving average of the duration of calls.
    call_time: Duration,
    /// When a call last started or ended.
    progress_at: Duration,
    /// When the last deferred job comes back.
    return_at: Duration,
}

/// The slots of all destinations.
pub(super) struct Slots {
    loads: Mutex<HashMap<Destination, Load>>,
    per_destination: usize,
    clock: Clock,
}

/// Counts a job for its destination, and holds its slot once it has one.
pub(super) struct Slot<'a> {
    slots: &'a Slots,
    destination: Destination,
    /// The permit, and the start of the call.
    running: Option<(OwnedSemaphorePermit, Duration)>,
}

impl Slots {
    pub(super) fn new(per_destination: usize, clock: Clock) -> Self {
        Self { loads: Mutex::default(), per_destination, clock }
    }

    fn now(&self) -> Duration {
        Duration::from_nanos(self.clock.monotonic_ns())
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Destination, Load>> {
        locked(&self.loads)
    }

    /// Waits for a slot. The error is the delay with which to return the job to the broker.
    pub(super) async fn acquire(&self, destination: Destination) -> Result<Slot<'_>, Duration> {
        let start = self.now();
        let (semaphore, position) = {
            let mut loads = self.lock();
            let load = loads.entry(destination.clone()).or_insert_with(|| Load {
                semaphore: Arc::new(Semaphore::new(self.per_destination)),
                job_count: 0,
                call_time: Duration::ZERO,
                progress_at: start,
                return_at: start,
            });
            load.job_count += 1;
            (load.semaphore.clone(), load.job_count.saturating_sub(self.per_destination))
        };
        let mut slot = Slot { slots: self, destination, running: None };
        let mut permit = pin!(semaphore.acquire_owned());
        loop {
            if position > 0 {
                slot.with_load(|load, now| {
                    let stalled = now.saturating_sub(load.progress_at);
                    let expected =
                        load.call_time.max(stalled).mul_f64(position as f64 / self.per_destination as f64);
                    if expected.max(now.saturating_sub(start)) <= DESTINATION_WAIT_MAX {
                        return Ok(());
                    }
                    let earliest = now + stalled.clamp(STALL_DEFERRAL.0, STALL_DEFERRAL.1);
                    load.return_at = (load.return_at + RETURN_INTERVAL).clamp(earliest, now + DEFERRAL_MAX);
                    Err(load.return_at - now)
                })?;
            }
            if let Ok(permit) = timeout(ESTIMATE_INTERVAL, &mut permit).await {
                slot.with_load(|load, now| load.progress_at = now);
                slot.running = Some((permit.expect("the semaphore is never closed"), self.now()));
                return Ok(slot);
            }
        }
    }
}

impl Slot<'_> {
    fn with_load<T>(&self, action: impl FnOnce(&mut Load, Duration) -> T) -> T {
        let mut loads = self.slots.lock();
        action(
            loads.get_mut(&self.destination).expect("a destination with a job has a load"),
            self.slots.now(),
        )
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let (mut loads, now) = (self.slots.lock(), self.slots.now());
        let Some(load) = loads.get_mut(&self.destination) else { return };
        if let Some((_permit, start)) = self.running.take() {
            load.call_time = (load.call_time * 7 + now.saturating_sub(start)) / 8;
            load.progress_at = now;
        }
        load.job_count -= 1;
        if load.job_count == 0 {
            loads.remove(&self.destination);
        }
    }
}
