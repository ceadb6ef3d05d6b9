//! Chooses CPUs for pinned threads, so that no two brokers on a host use the same one.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use super::allowed_cpus;

/// The inode of the host's PID namespace (`PROC_PID_INIT_INO`).
const HOST_PID_NAMESPACE: u64 = 0xEFFF_FFFC;

/// The first CPU of a list such as `0-3,8`, and the number of its CPUs.
fn parse_list(list: &str) -> Option<(usize, usize)> {
    list.trim().split(',').try_fold((usize::MAX, 0), |(lowest, count), range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let (first, last): (usize, usize) = (first.parse().ok()?, last.parse().ok()?);
        Some((lowest.min(first), count + last.checked_sub(first)? + 1))
    })
}

fn read_list(name: &str) -> Option<(usize, usize)> {
    parse_list(&std::fs::read_to_string(format!("/sys/devices/system/cpu/{name}")).ok()?)
}

/// Whether other containers probably use the same CPUs: this one has a smaller quota, or no CPU set.
fn is_shared(cpus: &[usize]) -> bool {
    let has_quota = std::thread::available_parallelism().is_ok_and(|count| count.get() < cpus.len());
    let is_container = std::fs::metadata("/proc/self/ns/pid").is_ok_and(|it| it.ino() != HOST_PID_NAMESPACE);
    has_quota || is_container && read_list("online").is_none_or(|(_, count)| count <= cpus.len())
}

/// Reserves one of the calling thread's CPUs until the returned socket is closed. Second threads of a core are chosen last.
///
/// Returns `None` if all are reserved, or if they are shared with containers, whose reservations are not visible here.
pub fn reserve_cpu() -> Option<(usize, UnixDatagram)> {
    let mut cpus = allowed_cpus().ok().filter(|cpus| !is_shared(cpus))?;
    cpus.sort_by_cached_key(|cpu| {
        read_list(&format!("cpu{cpu}/topology/thread_siblings_list")).is_some_and(|(first, _)| first != *cpu)
    });
    // An abstract socket needs no file, and disappears with its process.
    cpus.into_iter().find_map(|cpu| {
        let name = SocketAddr::from_abstract_name(format!("tidemill-cpu-{cpu}")).ok()?;
        Some((cpu, UnixDatagram::bind_addr(&name).ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_lists_have_ranges_and_single_numbers() {
        assert_eq!(
            ["0\n", "2-5,34", "3,35", "", "5-2"].map(parse_list),
            [Some((0, 1)), Some((2, 5)), Some((3, 2)), None, None]
        );
    }
}
