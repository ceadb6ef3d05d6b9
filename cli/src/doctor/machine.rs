//! Looks at what a broker needs of a machine beside a fast disk: space, limits, memory and a clock that is right.

use std::path::Path;

use rustix::process::{Resource, getrlimit};
use tidemill_broker::config::memory::available_bytes;
use tidemill_core::limits::DISK_FREE_BYTES_MIN;
use tidemill_core::platform;

use super::Finding;

/// Descriptors for some thousand clients beside the files of the partitions.
const DESCRIPTOR_COUNT_WANTED: u64 = 16_384;
/// Threads: two for each partition with a history, some for each core.
const TASK_COUNT_WANTED: u64 = 512;
/// New work is refused below the least free space; with this many times it there is time to act.
const DISK_FREE_FACTOR: u64 = 8;
const MEMORY_BYTES_WANTED: u64 = 512 << 20;

/// Everything that was found.
pub fn examine(directory: &Path) -> Vec<Finding> {
    vec![disk(directory), descriptors(), tasks(), memory(), clock(), clock_source()]
}

fn mib(bytes: u64) -> String {
    if bytes >= 10 << 30 { format!("{} GiB", bytes >> 30) } else { format!("{} MiB", bytes >> 20) }
}

fn disk(directory: &Path) -> Finding {
    let (found, advice) = match rustix::fs::statvfs(directory) {
        Ok(disk) => {
            let (free, all) = (disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize);
            let wanted = DISK_FREE_BYTES_MIN as u64 * DISK_FREE_FACTOR;
            let advice = (free < wanted).then(|| {
                format!(
                    "only {} is free; make at least {} available, because a broker refuses new work when its disk is full",
                    mib(free),
                    mib(wanted)
                )
            });
            (format!("{} of {} free", mib(free), mib(all)), advice)
        }
        Err(error) => (format!("unknown: {error}"), None),
    };
    Finding { subject: "disk", found, advice }
}

fn descriptors() -> Finding {
    // A broker raises the soft limit by itself.
    let most = getrlimit(Resource::Nofile).maximum;
    let advice = most.filter(|most| *most < DESCRIPTOR_COUNT_WANTED).map(|most| {
        format!(
            "the hard limit is {most}; raise it to at least {DESCRIPTOR_COUNT_WANTED} (ulimit -Hn, or LimitNOFILE= in a \
             systemd unit), because each client connection needs a file descriptor"
        )
    });
    Finding { subject: "open files", found: limit(most), advice }
}

fn limit(most: Option<u64>) -> String {
    most.map_or_else(|| "unlimited".to_owned(), |most| format!("up to {most}"))
}

fn tasks() -> Finding {
    let of_user = getrlimit(Resource::Nproc).current;
    let of_group = platform::cgroup_task_limit();
    let most = of_user.into_iter().chain(of_group).min();
    let advice = most.filter(|most| *most < TASK_COUNT_WANTED).map(|most| {
        format!("the limit is {most}; raise it to at least {TASK_COUNT_WANTED} (ulimit -u, or TasksMax= in a systemd unit)")
    });
    Finding { subject: "threads", found: limit(most), advice }
}

fn memory() -> Finding {
    let available = available_bytes();
    let limited = platform::cgroup_memory_limit().filter(|limit| *limit == available);
    let what = if limited.is_some() { " for this container or service" } else { "" };
    let found = format!("{}{what}; a broker uses up to half of it unless --memory is set", mib(available));
    let advice = (available < MEMORY_BYTES_WANTED).then(|| {
        format!("only {} is available; provide at least {}", mib(available), mib(MEMORY_BYTES_WANTED))
    });
    Finding { subject: "memory", found, advice }
}

fn clock() -> Finding {
    let (found, advice) = match platform::is_clock_synchronized() {
        Some(true) => ("synchronised", None),
        Some(false) => (
            "not synchronised",
            Some(
                "run chrony or systemd-timesyncd, because timers depend on the clock of whichever broker is the leader",
            ),
        ),
        None => ("unknown", None),
    };
    Finding { subject: "clock", found: found.to_owned(), advice: advice.map(str::to_owned) }
}

/// A broker reads the clock several times for each command.
fn clock_source() -> Finding {
    let found = platform::clock_source().unwrap_or_else(|| "unknown".to_owned());
    let is_slow = matches!(found.as_str(), "hpet" | "acpi_pm" | "jiffies" | "refined-jiffies");
    let advice = is_slow.then(|| {
        format!(
            "each read of {found} needs a system call; use tsc or kvm-clock (kernel parameter clocksource=)"
        )
    });
    Finding { subject: "clock source", found, advice }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subject_is_told_once() {
        let found = examine(Path::new("/"));
        let subjects: std::collections::BTreeSet<_> = found.iter().map(|finding| finding.subject).collect();
        assert_eq!(subjects.len(), found.len());
        assert!(found.iter().all(|finding| !finding.found.is_empty()), "{found:?}");
        assert!(found[0].found.contains(" free"), "{found:?}");
    }
}
