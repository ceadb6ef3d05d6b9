//! Background threads: their supervision, their priority, and the delay between their retries.
#![allow(unsafe_code)]

use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::nice;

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

/// Beside one other thread on a busy core, such a thread gets about a tenth.
const NICENESS: i32 = 10;

/// Its time slice, ns: the shortest that Linux allows, from 6.12 on. A thread that wakes up may have to wait for its end.
const SLICE_NS: u64 = 100_000;

/// Lowers the priority of the calling thread, so that it delays the shards and gateway threads on its core less.
pub fn give_way() {
    // On Linux a priority belongs to a thread. Anybody may lower their own; where not, it stays.
    let Ok(niceness) = nice(NICENESS) else { return };
    let attributes = libc::sched_attr {
        size: size_of::<libc::sched_attr>() as u32,
        sched_policy: libc::SCHED_OTHER as u32,
        sched_flags: 0,
        sched_nice: niceness,
        sched_priority: 0,
        sched_runtime: SLICE_NS,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the kernel only reads the structure, which is as long as it says. 0 is the calling thread, and no flags.
    unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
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

    #[test]
    fn only_the_calling_thread_gives_way() {
        let before = nice(0).unwrap();
        let after = std::thread::spawn(|| {
            give_way();
            nice(0).unwrap()
        });
        assert_eq!(after.join().unwrap(), (before + NICENESS).min(19));
        assert_eq!(nice(0).unwrap(), before);
    }
}
