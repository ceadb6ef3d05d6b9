//! The platform on Linux.

mod copy_on_write;
mod cpu_reservation;
mod event;
mod files;
mod filesystem;
mod machine;
mod memory;
mod probe;
mod processes;
mod raw;
mod sockets;
mod threads;
mod uring;

pub use copy_on_write::{disable_copy_on_write, is_copy_on_write_disabled};
pub use cpu_reservation::reserve_cpu;
pub(crate) use event::{Event, poll};
pub(crate) use files::{allocate, direct_io_flag, sync_data, write_durably};
pub use filesystem::filesystem_of;
pub(super) use machine::reported_memory_bytes;
pub use machine::{
    cgroup_memory_limit, cgroup_task_limit, clock_source, is_clock_synchronized, processor_name,
};
pub use memory::{advise_huge_pages, limit_retained_memory, release_free_memory};
pub(crate) use probe::explain_refusal;
pub use probe::probe;
pub use processes::{
    anonymous_memory_bytes, cpu_seconds, listening_process, resident_memory_bytes, written_bytes,
};
pub use raw::RawRing;
pub use sockets::limit_unread_time;
pub use threads::allowed_cpus;
pub(crate) use threads::{lower_thread_priority, set_affinity};
pub(crate) use uring::PreparedRings;
pub use uring::open_uring;

/// Whether this is the portable implementation.
pub const IS_PORTABLE: bool = false;

/// The value after `name:` in a file of `/proc`.
fn field(path: &str, name: &str) -> Option<String> {
    let text = std::fs::read_to_string(path).ok()?;
    let mut fields = text.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.trim_end() == name).map(|(_, value)| value.trim().to_owned())
}

/// Reads a `/proc` field that is given in kibibytes, and returns it in bytes.
fn size_field(path: &str, name: &str) -> Option<u64> {
    field(path, name)?.trim_end_matches(" kB").parse::<u64>().ok().map(|kib| kib << 10)
}
