//! The limit on open file descriptors. Shells and supervisors start programs with a soft limit of 1024, for those that
//! use `select`. Other programs are expected to raise it (systemd, "File Descriptor Limits").
#![allow(unsafe_code)]

use std::net::TcpListener;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The first descriptor that a service manager hands over (sd_listen_fds).
const HANDED_OVER_FIRST: RawFd = 3;
/// More of them are left alone.
const HANDED_OVER_COUNT_MAX: RawFd = 64;
/// macOS has no hard limit by default, but may refuse a soft limit above this one.
const OPEN_MAX: u64 = 10_240;

/// The listening sockets that a service manager has opened for this process, as `LISTEN_PID` and `LISTEN_FDS` say. Only
/// the first call gets them.
pub fn handed_over() -> Vec<TcpListener> {
    static IS_TAKEN: AtomicBool = AtomicBool::new(false);
    let number = |name: &str| std::env::var(name).ok()?.parse::<u32>().ok();
    let is_meant = number("LISTEN_PID") == Some(std::process::id());
    let count = number("LISTEN_FDS").and_then(|count| RawFd::try_from(count).ok()).unwrap_or(0);
    if !is_meant || IS_TAKEN.swap(true, Ordering::AcqRel) {
        return Vec::new();
    }
    let take = |number: RawFd| {
        // SAFETY: plain system calls; a number that is no open descriptor is left out.
        let is_open = unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) } == 0;
        // SAFETY: the service manager has opened it for this process, and nobody else takes it: this runs once.
        is_open.then(|| TcpListener::from(unsafe { OwnedFd::from_raw_fd(number) }))
    };
    (HANDED_OVER_FIRST..).take(count.min(HANDED_OVER_COUNT_MAX) as usize).filter_map(take).collect()
}

/// Raises the soft limit as far as possible. Returns how many descriptors the process may open.
pub fn raise_limit() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = current.unwrap_or(u64::MAX);
    let is_accepted =
        |count: &u64| setrlimit(Resource::Nofile, Rlimit { current: Some(*count), maximum }).is_ok();
    maximum
        .into_iter()
        .chain([OPEN_MAX])
        .filter(|count| *count > current)
        .find(is_accepted)
        .unwrap_or(current)
}

#[cfg(test)]
mod tests {
    #[test]
    fn raised_once_it_stays() {
        let count = super::raise_limit();
        assert!(count > 2, "{count} descriptors");
        assert_eq!(super::raise_limit(), count);
    }
}
