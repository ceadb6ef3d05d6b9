//! The affinity and the priority of threads.
#![allow(unsafe_code)]

use std::io;

use rustix::process::nice;

/// A background thread gets about a tenth of a core that another thread also uses.
const NICENESS: i32 = 10;

/// Its time slice, which a thread that wakes up may have to wait for. This is the shortest one that Linux 6.12 allows.
const SLICE_NS: u64 = 100_000;

pub(crate) fn lower_thread_priority() {
    // On Linux, each thread has its own priority. If it cannot be lowered, it stays as it is.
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

/// The cores that this thread may use, ascending. A container or `taskset` may limit them.
pub fn allowed_cpus() -> io::Result<Vec<usize>> {
    let mut set = empty();
    // SAFETY: a live cpu_set_t and its size; 0 is this thread.
    let got = unsafe { libc::sched_getaffinity(0, size_of_val(&set), &raw mut set) };
    if got != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the index is below the size of the set.
    Ok((0..libc::CPU_SETSIZE as usize).filter(|cpu| unsafe { libc::CPU_ISSET(*cpu, &set) }).collect())
}

/// Pins the calling thread to one core.
pub(crate) fn set_affinity(cpu: usize) -> io::Result<()> {
    if cpu >= libc::CPU_SETSIZE as usize {
        return Err(io::Error::from_raw_os_error(libc::EINVAL));
    }
    let mut set = empty();
    // SAFETY: the index is below the size of the set, checked above.
    unsafe { libc::CPU_SET(cpu, &mut set) };
    // SAFETY: a live cpu_set_t and its size; 0 is this thread.
    match unsafe { libc::sched_setaffinity(0, size_of_val(&set), &raw const set) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn empty() -> libc::cpu_set_t {
    // SAFETY: an array of bits; all zero is the empty set.
    unsafe { std::mem::zeroed() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_pinned_where_it_may_run_and_nowhere_else() {
        let last = *allowed_cpus().unwrap().last().unwrap();
        let pinned = move || {
            set_affinity(last).unwrap();
            assert_eq!(allowed_cpus().unwrap(), [last]);
        };
        std::thread::spawn(pinned).join().unwrap();
        assert!([1023, usize::MAX].into_iter().all(|cpu| set_affinity(cpu).is_err()));
    }

    #[test]
    fn only_the_calling_thread_gives_way() {
        let before = nice(0).unwrap();
        let after = std::thread::spawn(|| {
            lower_thread_priority();
            nice(0).unwrap()
        });
        assert_eq!(after.join().unwrap(), (before + NICENESS).min(19));
        assert_eq!(nice(0).unwrap(), before);
    }
}
