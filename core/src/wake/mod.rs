//! Sleeping and waking of threads without lost wake-ups. Waking a running thread costs no system call.
//!
//! A [`Sleeper`] belongs to the thread that sleeps. Threads that have work for it hold [`Waker`]s. The shared state is
//! one word:
//!
//! ```text
//!            prepare_sleep                 wake, wake_if_asleep (+ event write)
//!   AWAKE ──────────────────▶ ASLEEP ─────────────────────────────────────────────▶ NOTIFIED
//!     ▲  ◀────── awoke ──────────┘                                                     │
//!     └──────────────── prepare_sleep (refuses to sleep), awoke ◀──────────────────────┘
//!                        AWAKE ── wake ──▶ NOTIFIED
//! ```
//!
//! There are two kinds of wake-up:
//! - [`Waker::wake`] leaves a token that prevents the next sleep. It suits any change, and costs one atomic
//!   read-modify-write.
//! - [`Waker::wake_if_asleep`] costs one fence and one load while the sleeper is awake. It is correct only for work
//!   that the sleeper checks again *after* `prepare_sleep` has returned `true`, such as frames in rings. The fences
//!   here and in `prepare_sleep` guarantee that at least one side sees the other.

use crate::sync::{Arc, AtomicU32, Ordering, fence};
use std::io;

const AWAKE: u32 = 0;
const ASLEEP: u32 = 1;
const NOTIFIED: u32 = 2;

/// Aligned, because the states of all threads are allocated together, and each is written around every sleep.
#[derive(Debug)]
#[repr(align(128))]
struct Shared {
    state: AtomicU32,
    event: event::Event,
}

/// The sleeping side, owned by one thread. Between [`Sleeper::prepare_sleep`] and [`Sleeper::awoke`], wait until
/// [`Sleeper::raw_fd`] is readable (io_uring, epoll, tokio's `AsyncFd`, `poll(2)`).
#[derive(Debug)]
pub struct Sleeper {
    shared: Arc<Shared>,
    /// Event writes that the state has announced and that were not yet read. A waker may be between the two. An
    /// unread write would end every later sleep at once.
    owed: u64,
}

/// The waking side. Any thread may hold a clone.
#[derive(Debug, Clone)]
pub struct Waker {
    shared: Arc<Shared>,
}

/// A new pair with an event. Errors: no file descriptor is left.
pub fn waker() -> io::Result<(Sleeper, Waker)> {
    Ok(pair(event::Event::new()?))
}

/// A new pair for a thread that sleeps in [`crate::io::Io::wait`]. The wakers may be distributed before that `Io`
/// exists. Call [`Sleeper::attach`] before the first sleep.
#[cfg(not(loom))]
pub fn waker_for_io() -> (Sleeper, Waker) {
    pair(event::Event::for_io())
}

fn pair(event: event::Event) -> (Sleeper, Waker) {
    let shared = Arc::new(Shared { state: AtomicU32::new(AWAKE), event });
    (Sleeper { shared: shared.clone(), owed: 0 }, Waker { shared })
}

impl Sleeper {
    /// Announces that this thread is about to sleep. `false` means that a token is present: do not sleep. After `true`,
    /// check all rings once more, then either wait for the file descriptor or call `awoke`.
    pub fn prepare_sleep(&mut self) -> bool {
        let before =
            self.shared.state.compare_exchange(AWAKE, ASLEEP, Ordering::SeqCst, Ordering::SeqCst).err();
        assert_ne!(before, Some(ASLEEP), "prepare_sleep called twice without awoke");
        if before.is_some() {
            self.shared.state.store(AWAKE, Ordering::SeqCst);
        }
        // Pairs with the fence in wake_if_asleep: the announcement is visible before we check the rings again.
        fence(Ordering::SeqCst);
        before.is_none()
    }

    /// Ends the sleep. Takes the token and reads the event if it was written. Call this once after each
    /// `prepare_sleep` that returned `true`. It makes a system call only after a wake.
    pub fn awoke(&mut self) {
        let before = self.shared.state.swap(AWAKE, Ordering::SeqCst);
        assert_ne!(before, AWAKE, "awoke without prepare_sleep");
        self.owed += u64::from(before == NOTIFIED);
        if self.owed > 0 {
            let read = self.shared.event.clear(self.owed);
            assert!(read <= self.owed, "the event was written {read} times, {} announced", self.owed);
            self.owed -= read;
        }
    }

    /// Connects the sleeper with the `Io` in which this thread sleeps. Wakes then go through that instance's waker.
    ///
    /// # Panics
    /// When [`waker_for_io`] did not create the pair, or it is already attached.
    #[cfg(not(loom))]
    pub fn attach(&mut self, io: crate::io::Waker) {
        self.shared.event.attach(io);
    }

    /// A waker for this sleeper.
    pub fn waker(&self) -> Waker {
        Waker { shared: self.shared.clone() }
    }

    /// Blocks this thread until a wake or until `timeout_ms` has passed (`None`: no limit), then calls `awoke`. For
    /// threads without an event loop. Call this after `prepare_sleep` has returned `true`.
    pub fn wait(&mut self, timeout_ms: Option<u32>) {
        self.shared.event.wait(timeout_ms);
        self.awoke();
    }

    /// The nonblocking event, readable after a wake. The sleeper owns it; do not close it.
    ///
    /// # Panics
    /// When [`waker_for_io`] created the pair: the `Io` then owns the descriptor.
    #[cfg(not(loom))]
    pub fn raw_fd(&self) -> std::os::fd::RawFd {
        self.shared.event.raw_fd()
    }
}

#[cfg(not(loom))]
impl std::os::fd::AsRawFd for Sleeper {
    fn as_raw_fd(&self) -> std::os::fd::RawFd {
        self.raw_fd()
    }
}

impl Waker {
    /// Wakes the sleeper or prevents its next sleep. Never blocks.
    pub fn wake(&self) {
        if self.shared.state.swap(NOTIFIED, Ordering::SeqCst) == ASLEEP {
            self.shared.event.signal();
        }
    }

    /// Wakes the sleeper if it sleeps or is about to. Has no effect on a running thread; see the module's
    /// documentation.
    #[inline]
    pub fn wake_if_asleep(&self) {
        // Pairs with the fence in prepare_sleep: what we published is visible before we look at the state.
        fence(Ordering::SeqCst);
        if self.shared.state.load(Ordering::Relaxed) == ASLEEP {
            self.wake_sleeping();
        }
    }

    #[cold]
    fn wake_sleeping(&self) {
        let took = self.shared.state.compare_exchange(ASLEEP, NOTIFIED, Ordering::SeqCst, Ordering::SeqCst);
        // Only the thread that changed the state from ASLEEP writes, so that each sleep costs one system call.
        if took.is_ok() {
            self.shared.event.signal();
        }
    }
}

#[cfg(not(loom))]
mod event;

#[cfg(loom)]
#[path = "event_loom.rs"]
mod event;

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn a_token_keeps_from_sleeping_once() {
        let (mut sleeper, waker) = waker().unwrap();
        waker.wake();
        assert!(!sleeper.prepare_sleep());
        assert!(sleeper.prepare_sleep());
        sleeper.awoke();
    }

    #[test]
    fn nothing_is_left_behind_for_an_awake_sleeper() {
        let (mut sleeper, waker) = waker().unwrap();
        waker.wake_if_asleep();
        assert!(sleeper.prepare_sleep());
        sleeper.awoke();
    }

    #[test]
    fn a_wake_from_another_thread_ends_the_wait() {
        let (mut sleeper, waker) = waker().unwrap();
        assert!(sleeper.prepare_sleep());
        let other = std::thread::spawn(move || waker.wake_if_asleep());
        sleeper.wait(None);
        other.join().unwrap();
        assert!(sleeper.prepare_sleep(), "the token was taken by the wait");
        sleeper.wait(Some(1));
    }
}
