//! Everything that is specific to an operating system. Code elsewhere uses only what POSIX systems have in common.
//!
//! There are two implementations with the same interface:
//!
//! - `linux` has io_uring, direct I/O, CPU affinity, and the accounting in `/proc` and `/sys`. Production brokers use it.
//! - `portable` uses only the standard library and POSIX calls. It is the implementation on macOS, where it is supported
//!   for development. The Cargo feature `portable` selects it on Linux, so that it can be tested there.

#[cfg(not(unix))]
compile_error!("Tidemill runs on Linux and macOS. On Windows, use WSL 2.");

#[cfg(all(target_os = "linux", not(feature = "portable")))]
#[path = "linux/mod.rs"]
mod system;
#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
#[path = "portable.rs"]
mod system;

use std::time::Duration;

use rustix::process::{Pid, test_kill_process};
use rustix::system::uname;

pub(crate) use system::{
    Event, PreparedRings, allocate, direct_io_flag, explain_refusal, lower_thread_priority, poll,
    set_affinity, sync_data, write_durably,
};
pub use system::{
    IS_PORTABLE, RawRing, advise_huge_pages, allowed_cpus, anonymous_memory_bytes, cgroup_memory_limit,
    cgroup_task_limit, clock_source, cpu_seconds, disable_copy_on_write, filesystem_of,
    is_clock_synchronized, is_copy_on_write_disabled, limit_retained_memory, limit_unread_time,
    listening_process, open_uring, probe, processor_name, release_free_memory, reserve_cpu,
    resident_memory_bytes, written_bytes,
};

/// Not all rings could be created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RingShortage {
    /// Number of rings that could be created.
    pub ring_count: usize,
    /// The error number of the first failure.
    pub errno: i32,
}

/// The name of the operating system, such as `Linux`.
pub fn system_name() -> String {
    uname().sysname().to_string_lossy().into_owned()
}

/// The release of the kernel, such as `6.18.4`.
pub fn kernel_release() -> String {
    uname().release().to_string_lossy().into_owned()
}

/// The name of this machine.
pub fn host_name() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

/// Whether a process with this ID exists, also if it belongs to another user.
pub fn is_process_running(process_id: u32) -> bool {
    let process = i32::try_from(process_id).ok().and_then(Pid::from_raw);
    process.is_some_and(|process| test_kill_process(process) != Err(rustix::io::Errno::SRCH))
}

/// The size of a memory page in bytes. `rustix::param` reads the kernel's auxiliary vector instead, which crashes under Valgrind.
#[allow(unsafe_code)]
pub(crate) fn page_size() -> usize {
    // SAFETY: no memory is passed.
    usize::try_from(unsafe { libc::sysconf(libc::_SC_PAGESIZE) }).expect("every system has a page size")
}

/// The physical memory of this machine in bytes.
#[allow(unsafe_code)]
pub fn machine_memory_bytes() -> Option<u64> {
    // SAFETY: no memory is passed.
    let portable = || u64::try_from(unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) }).ok();
    system::reported_memory_bytes().or_else(|| Some(portable()? * page_size() as u64))
}

/// The CPU time of all threads of this process, including kernel workers, in nanoseconds.
#[allow(unsafe_code)]
pub fn process_cpu_ns() -> u64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a live local of the right type.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    assert_eq!(result, 0, "the process clock always exists");
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

impl Event {
    /// Sleeps until the event is readable. An interrupted wait returns early.
    pub(crate) fn wait(&self, timeout: Option<Duration>) {
        let watched = libc::pollfd { fd: self.descriptor(), events: libc::POLLIN, revents: 0 };
        if let Err(error) = poll(&mut [watched], timeout) {
            assert_eq!(error.kind(), std::io::ErrorKind::Interrupted, "cannot wait for an event: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_counts_its_signals() {
        let event = Event::new().unwrap();
        assert_eq!(event.clear(), 0);
        (0..3).for_each(|_| event.signal());
        event.wait(None);
        assert_eq!((event.clear(), event.clear()), (3, 0));
    }

    #[test]
    fn the_machine_and_its_processes_are_described() {
        assert!(machine_memory_bytes().unwrap() > 1 << 20 && !kernel_release().is_empty());
        let mut child = std::process::Command::new("true").spawn().unwrap();
        child.wait().unwrap();
        assert_eq!([std::process::id(), child.id()].map(is_process_running), [true, false]);
    }
}
