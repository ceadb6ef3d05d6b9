//! SIGTERM and SIGINT as a flag that a thread can wait for.
//!
//! The handler stores the signal number and writes to an event; both are async-signal-safe. A second signal
//! ends the process at once. Signals within a second of the first are ignored: a terminal signals a whole process
//! group, and some of its processes forward the signal.
//!
//! SIGHUP is ignored. Log rotation and certificate renewal scripts send it to ask for a reload, and the files that a
//! broker can reload are watched anyway.
#![allow(unsafe_code)]

use crate::exit::ExitCode;
use crate::platform::Event;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};

/// The first signal; 0 for none.
static RECEIVED: AtomicI32 = AtomicI32::new(0);
/// Time of the first signal, monotonic milliseconds; 0 while unknown.
static RECEIVED_MS: AtomicI64 = AtomicI64::new(0);
/// Signals within this time of the first one are duplicates, milliseconds.
const DUPLICATE_MS_MAX: i64 = 1000;
/// It is set before the handler is installed, and never closed.
static EVENT: OnceLock<Event> = OnceLock::new();

/// The signal that asks the process to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopSignal {
    /// SIGTERM, sent by supervisors.
    Terminate,
    /// SIGINT, sent by a terminal.
    Interrupt,
}

/// Proof that the handlers are installed.
#[derive(Debug, Clone, Copy)]
pub struct StopSignals {
    event: &'static Event,
}

/// Monotonic milliseconds, at least 1.
fn monotonic_ms() -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: async-signal-safe; a live timespec, which stays as it is in the impossible case of an error.
    unsafe { libc::clock_gettime(libc::CLOCK_MONOTONIC, &raw mut time) };
    (time.tv_sec * 1000 + time.tv_nsec / 1_000_000).max(1)
}

/// The signal that asked this process to stop. Callers need no [`StopSignals`].
pub fn received() -> Option<StopSignal> {
    match RECEIVED.load(Ordering::Acquire) {
        libc::SIGTERM => Some(StopSignal::Terminate),
        libc::SIGINT => Some(StopSignal::Interrupt),
        _ => None,
    }
}

extern "C" fn on_signal(signal: libc::c_int) {
    let now_ms = monotonic_ms();
    if RECEIVED.compare_exchange(0, signal, Ordering::AcqRel, Ordering::Acquire).is_err() {
        let first_ms = RECEIVED_MS.load(Ordering::Acquire);
        if first_ms == 0 || now_ms - first_ms < DUPLICATE_MS_MAX {
            return;
        }
        // SAFETY: async-signal-safe, and nothing runs afterwards.
        unsafe { libc::_exit(i32::from(ExitCode::Forced.code())) }
    }
    RECEIVED_MS.store(now_ms, Ordering::Release);
    // The first write to an event cannot fail, so `errno` keeps the value of the interrupted code.
    EVENT.get().into_iter().for_each(Event::signal);
}

impl StopSignals {
    /// Installs the handlers. Further calls return the same handle. Errors: no file descriptor is left.
    pub fn install() -> io::Result<Self> {
        if let Some(event) = EVENT.get() {
            return Ok(Self { event });
        }
        let created = Event::new()?;
        let event = EVENT.get_or_init(|| created);
        let handler = on_signal as *const () as libc::sighandler_t;
        handle(libc::SIGTERM, handler)?;
        handle(libc::SIGINT, handler)?;
        handle(libc::SIGHUP, libc::SIG_IGN)?;
        Ok(Self { event })
    }

    /// The first signal received.
    pub fn received(&self) -> Option<StopSignal> {
        received()
    }

    /// Sleeps until a signal comes.
    pub fn wait(&self) -> StopSignal {
        loop {
            if let Some(signal) = self.received() {
                return signal;
            }
            self.event.wait(None);
        }
    }

    /// Sleeps until a signal comes, or for about so long.
    pub fn wait_for(&self, time: std::time::Duration) -> Option<StopSignal> {
        if self.received().is_none() {
            self.event.wait(Some(time));
        }
        self.received()
    }
}

fn handle(signal: libc::c_int, handler: libc::sighandler_t) -> io::Result<()> {
    // SAFETY: an all-zero sigaction is a valid value (no flags, empty mask), filled in below.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = handler;
    // Interrupted system calls are restarted. Threads that wait for signals poll the event.
    action.sa_flags = libc::SA_RESTART;
    // SAFETY: a live sigaction with a handler that does only what handlers may.
    match unsafe { libc::sigaction(signal, &raw const action, std::ptr::null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
