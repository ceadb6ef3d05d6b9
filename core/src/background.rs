//! Threads that leave the processor to others.
//!
//! Shards and gateway threads take turns with whatever else runs on their cores, and each turn of another thread delays
//! answers to clients.
#![allow(unsafe_code)]

use rustix::process::nice;

/// Beside one other thread on a busy core, such a thread gets about a tenth.
const NICENESS: i32 = 10;

/// Its time slice, ns: the shortest that Linux allows, from 6.12 on. A thread that wakes up may have to wait for its end.
const SLICE_NS: u64 = 100_000;

/// Lets threads of ordinary priority go before the calling one from now on.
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
