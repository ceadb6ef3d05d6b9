//! Background threads: their supervision, their priority, their locks, and the delay between their retries.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Starts a supervised thread. If it panics, the process exits with [`crate::exit::ExitCode::Panic`].
///
/// # Errors
/// The system provides no thread.
#[cfg(not(loom))]
pub fn spawn<R: Send + 'static>(
    name: &str,
    body: impl FnOnce() -> R + Send + 'static,
) -> io::Result<JoinHandle<R>> {
    crate::shard::spawn_pinned(name, None, |_| Ok(body()))
}

/// The models have no shards, and start no background threads.
#[cfg(loom)]
pub(crate) fn spawn<R>(_name: &str, _body: impl FnOnce() -> R) -> io::Result<JoinHandle<R>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Locks a mutex and ignores poisoning. A panic ends the process, unless it is caught as part of normal operation.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The delay before a retry. It doubles with each failure, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    limit: Duration,
    next: Duration,
}

impl Backoff {
    /// The delays start at `first` and never exceed `limit`.
    pub const fn new(first: Duration, limit: Duration) -> Self {
        assert!(!first.is_zero() && first.as_nanos() <= limit.as_nanos(), "the delays can grow");
        Self { first, limit, next: first }
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let doubled = self.next.saturating_mul(2).min(self.limit);
        std::mem::replace(&mut self.next, doubled)
    }

    /// Starts again with the first delay, after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

/// Lowers the priority of the calling thread, so that it delays the shards and gateway threads on its core less.
pub fn give_way() {
    crate::platform::lower_thread_priority();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_their_limit() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [1, 2, 4, 5, 5]);
        backoff.reset();
        assert_eq!(backoff.next_delay().as_secs(), 1);
    }
}
