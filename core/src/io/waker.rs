//! Wakes a shard thread that sleeps in `Io::wait`.
//!
//! Wakes are combined: only the first wake after the thread has seen the previous one makes a system call.

use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::platform::Event;

#[derive(Debug)]
struct Inner {
    /// `None` in the simulator.
    event: Option<Event>,
    pending: AtomicBool,
}

/// Ends the sleep of one `Io` instance. Any thread may use it.
#[derive(Debug, Clone)]
pub struct Waker(Arc<Inner>);

impl Waker {
    pub(crate) fn new(event: Event) -> Self {
        Self(Arc::new(Inner { event: Some(event), pending: AtomicBool::new(false) }))
    }

    /// A waker for the simulator.
    pub(crate) fn simulated() -> Self {
        Self(Arc::new(Inner { event: None, pending: AtomicBool::new(false) }))
    }

    /// Ends the current or the next sleep. The woken thread sees everything written before this call.
    pub fn wake(&self) {
        if !self.0.pending.swap(true, Ordering::AcqRel) {
            self.0.event.iter().for_each(Event::signal);
        }
    }

    fn event(&self) -> &Event {
        self.0.event.as_ref().expect("a real backend has an event")
    }

    /// The descriptor to watch.
    pub(crate) fn descriptor(&self) -> RawFd {
        self.event().descriptor()
    }

    /// Takes the pending wake. Call this after draining the event. A wake in between is not lost: it either finds
    /// `pending` cleared and signals the event again, or it is seen here.
    pub(crate) fn take(&self) -> bool {
        self.0.pending.swap(false, Ordering::AcqRel)
    }

    /// Resets the event's counter.
    pub(crate) fn drain(&self) {
        self.event().clear();
    }
}
