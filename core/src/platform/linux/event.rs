//! Events that wake a thread, and waiting for descriptors.
#![allow(unsafe_code)]

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::time::Duration;

/// A counter that is readable while it is not zero: an eventfd.
#[derive(Debug)]
pub(crate) struct Event(File);

impl Event {
    pub(crate) fn new() -> io::Result<Self> {
        Self::with_flags(libc::EFD_NONBLOCK)
    }

    /// io_uring needs a blocking descriptor, or its read would not wait.
    pub(super) fn blocking() -> io::Result<Self> {
        Self::with_flags(0)
    }

    fn with_flags(flags: libc::c_int) -> io::Result<Self> {
        // SAFETY: no memory is passed.
        let descriptor = unsafe { libc::eventfd(0, libc::EFD_CLOEXEC | flags) };
        if descriptor < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the descriptor is new, open and owned by nobody else.
        Ok(Self(unsafe { File::from_raw_fd(descriptor) }))
    }

    pub(crate) fn descriptor(&self) -> RawFd {
        self.0.as_raw_fd()
    }

    /// Adds one to the counter. A signal handler may call it.
    pub(crate) fn signal(&self) {
        // If the counter is at its maximum, the descriptor is already readable.
        if let Err(error) = (&self.0).write_all(&1_u64.to_ne_bytes()) {
            assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "cannot write an eventfd: {error}");
        }
    }

    /// Resets the counter and returns its value.
    pub(crate) fn clear(&self) -> u64 {
        let mut count = [0; 8];
        if let Err(error) = (&self.0).read_exact(&mut count) {
            assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "cannot read an eventfd: {error}");
        }
        u64::from_ne_bytes(count)
    }
}

/// Sleeps until a descriptor is ready.
pub(crate) fn poll(watched: &mut [libc::pollfd], timeout: Option<Duration>) -> io::Result<()> {
    let time = timeout.map(|timeout| libc::timespec {
        tv_sec: i64::try_from(timeout.as_secs()).unwrap_or(i64::MAX),
        tv_nsec: i64::from(timeout.subsec_nanos()),
    });
    let (count, time) =
        (watched.len() as libc::nfds_t, time.as_ref().map_or(std::ptr::null(), std::ptr::from_ref));
    // SAFETY: `count` live pollfds, a null or live timespec, no signal mask.
    match unsafe { libc::ppoll(watched.as_mut_ptr(), count, time, std::ptr::null()) } {
        0.. => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
