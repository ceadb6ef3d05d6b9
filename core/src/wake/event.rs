//! The event that ends a sleep: the sleeper's own, or the waker of the `Io` in which the thread sleeps.

use std::io;
use std::os::fd::RawFd;
use std::sync::OnceLock;
use std::time::Duration;

use crate::platform;

#[derive(Debug)]
pub(super) enum Event {
    Own(platform::Event),
    /// Set before the first sleep. No signal comes earlier.
    Io(OnceLock<crate::io::Waker>),
}

impl Event {
    pub(super) fn new() -> io::Result<Self> {
        platform::Event::new().map(Self::Own)
    }

    pub(super) fn for_io() -> Self {
        Self::Io(OnceLock::new())
    }

    pub(super) fn attach(&self, io: crate::io::Waker) {
        let Self::Io(waker) = self else { panic!("this sleeper has an event of its own") };
        assert!(waker.set(io).is_ok(), "this sleeper is attached already");
    }

    fn own(&self) -> &platform::Event {
        let Self::Own(event) = self else {
            panic!("this sleeper sleeps in an Io, which watches the event itself")
        };
        event
    }

    pub(super) fn raw_fd(&self) -> RawFd {
        self.own().descriptor()
    }

    pub(super) fn signal(&self) {
        match self {
            Self::Own(event) => event.signal(),
            Self::Io(waker) => waker.get().expect("a sleeper is attached before it sleeps").wake(),
        }
    }

    /// Reads up to `announced` signals and returns their number. A signal may be announced but not yet written.
    pub(super) fn clear(&self, announced: u64) -> u64 {
        match self {
            Self::Own(event) => event.clear(),
            // The Io reads its own descriptor. A late signal only ends one more sleep early.
            Self::Io(_) => announced,
        }
    }

    pub(super) fn wait(&self, timeout_ms: Option<u32>) {
        self.own().wait(timeout_ms.map(|ms| Duration::from_millis(ms.into())));
    }
}
