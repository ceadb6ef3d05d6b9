//! The memory, limits and clock of this machine or container.
#![allow(unsafe_code)]

use super::{field, size_field};

const CGROUP: &str = "/sys/fs/cgroup";

/// The total memory in `/proc`, where some container runtimes report the container's share.
pub fn reported_memory_bytes() -> Option<u64> {
    size_field("/proc/meminfo", "MemTotal")
}

/// The smallest memory limit of the control groups that contain this process, in bytes. `memory.high` counts, because
/// the kernel throttles a process above it almost to a stop.
pub fn cgroup_memory_limit() -> Option<u64> {
    cgroup_limit("memory", &["memory.max", "memory.high"], &["memory.limit_in_bytes"])
}

/// The smallest limit on threads of the control groups that contain this process.
pub fn cgroup_task_limit() -> Option<u64> {
    cgroup_limit("pids", &["pids.max"], &["pids.max"])
}

/// The smallest number in a controller's files, in this process's control group and all groups above it.
fn cgroup_limit(controller: &str, v2_names: &[&str], v1_names: &[&str]) -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let limits = groups.lines().filter_map(|line| {
        let (kind, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, names) = match kind {
            "" => (CGROUP.to_owned(), v2_names),
            kind if kind.split(',').any(|kind| kind == controller) => {
                (format!("{CGROUP}/{controller}"), v1_names)
            }
            _ => return None,
        };
        let folders =
            std::path::Path::new(path).ancestors().map(|group| format!("{root}{}", group.display()));
        let files = folders.flat_map(|folder| names.iter().map(move |name| format!("{folder}/{name}")));
        files.filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()).min()
    });
    limits.min()
}

/// Whether an NTP daemon has told the kernel that the wall clock is synchronized.
pub fn is_clock_synchronized() -> Option<bool> {
    // SAFETY: an all-zero timex is a valid value, which changes nothing.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: a live timex.
    match unsafe { libc::adjtimex(&raw mut state) } {
        -1 => None,
        state => Some(state != libc::TIME_ERROR),
    }
}

/// The kernel's clock source, such as `tsc`.
pub fn clock_source() -> Option<String> {
    let path = "/sys/devices/system/clocksource/clocksource0/current_clocksource";
    std::fs::read_to_string(path).ok().map(|text| text.trim().to_owned())
}

/// The model of the processor.
pub fn processor_name() -> Option<String> {
    field("/proc/cpuinfo", "model name")
}
