//! The pending requests of the calling thread.
//!
//! Each gateway thread has one table that only it uses. No lock is needed, and futures that access it stay `Send`, as the
//! gRPC and HTTP libraries require. It is borrowed for one synchronous call, never across an `await`. Wakers called during a
//! borrow only schedule tasks.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use tidemill_core::time::Clock;

use crate::requests::PendingRequests;

thread_local! {
    static REQUESTS: RefCell<Option<PendingRequests>> = const { RefCell::new(None) };
    static CLOCK: RefCell<Option<Clock>> = const { RefCell::new(None) };
}

/// Installs this thread's pending requests and clock.
pub(crate) fn install(requests: PendingRequests, clock: Clock) {
    CLOCK.set(Some(clock));
    REQUESTS.with_borrow_mut(|place| {
        assert!(place.is_none(), "this thread has its pending requests already");
        *place = Some(requests);
    });
}

/// Runs `work` on the pending requests of this thread.
///
/// # Panics
/// On a thread without one.
pub fn with<T>(work: impl FnOnce(&mut PendingRequests) -> T) -> T {
    REQUESTS
        .with_borrow_mut(|requests| work(requests.as_mut().expect("a gateway thread has pending requests")))
}

/// Like [`with`], but does nothing if they are gone. For destructors that run at thread exit.
pub fn try_with(work: impl FnOnce(&mut PendingRequests)) {
    // An error means that the thread-locals are already destroyed.
    let _ = REQUESTS.try_with(|requests| {
        if let Some(requests) = requests.borrow_mut().as_mut() {
            work(requests);
        }
    });
}

/// As [`with`], with the time: milliseconds of the broker's monotonic clock.
pub(crate) fn with_time<T>(work: impl FnOnce(&mut PendingRequests, u64) -> T) -> T {
    let now_ns = now_ns();
    with(|requests| {
        requests.set_now(now_ns);
        work(requests, now_ns / NS_PER_MS)
    })
}

const NS_PER_MS: u64 = 1_000_000;

/// The broker's monotonic time, in nanoseconds.
pub fn now_ns() -> u64 {
    CLOCK.with_borrow(|clock| clock.as_ref().expect("a gateway thread has a clock").monotonic_ns())
}

/// The broker's monotonic time, in milliseconds.
pub fn now_ms() -> u64 {
    now_ns() / NS_PER_MS
}

/// The broker's wall-clock time, in epoch milliseconds.
pub fn wall_ms() -> i64 {
    CLOCK.with_borrow(|clock| clock.as_ref().expect("a gateway thread has a clock").wall().ms())
}

/// Converts `at_ms` to an `Instant`; `None` if it is too far away.
pub(crate) fn instant_of(at_ms: u64) -> Option<Instant> {
    let wait_ms = at_ms.saturating_sub(now_ns() / NS_PER_MS);
    // Add 1 ms: the clock rounds down, and an early wake-up would need a second one.
    (wait_ms < FAR_MS).then(|| Instant::now() + Duration::from_millis(wait_ms + 1))
}

/// A day: no deadline is further away.
const FAR_MS: u64 = 86_400_000;
