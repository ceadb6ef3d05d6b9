//! Finds out whether io_uring works on this machine, and explains what to change if it does not.

use rustix::process::{Resource, getrlimit};

use super::field;
use super::uring::UringIo;
use crate::io::probe::locked_text;
use crate::io::{AlignedBuffer, Io, Probe, UringFeatures};

/// Creates and uses a ring, and reads the limits that matter for io_uring.
pub fn probe() -> Probe {
    let kernel = crate::platform::kernel_release();
    let uring = try_uring();
    let seccomp_mode =
        field("/proc/thread-self/status", "Seccomp").and_then(|mode| mode.parse().ok()).unwrap_or(0);
    let locked_memory_bytes_max = getrlimit(Resource::Memlock).current;
    let diagnosis = match uring {
        Ok(_) => format!("io_uring is available (kernel {kernel})"),
        Err(errno) => explain(errno, &kernel, seccomp_mode, locked_memory_bytes_max),
    };
    Probe { kernel, uring, locked_memory_bytes_max, seccomp_mode, diagnosis }
}

/// Explains why a ring could not be created although the probe had succeeded.
pub(crate) fn explain_refusal(probe: &Probe, errno: i32) -> String {
    explain(errno, &probe.kernel, probe.seccomp_mode, probe.locked_memory_bytes_max)
}

fn try_uring() -> Result<UringFeatures, i32> {
    let mut io = UringIo::new(4).map_err(|error| error.errno)?;
    // A seccomp filter may allow the setup and deny the rest, so the ring is used once.
    io.waker().wake();
    let mut completions = Vec::new();
    io.wait(None, &mut completions).map_err(|error| error.errno)?;
    io.wait(Some(std::time::Duration::from_micros(1)), &mut completions).map_err(|error| error.errno)?;
    let registered_buffers = io.register_buffer(&mut AlignedBuffer::new(4096));
    Ok(UringFeatures {
        deferred_task_run: io.is_deferred(),
        no_iowait: io.has_no_iowait(),
        registered_buffers,
    })
}

fn explain(errno: i32, kernel: &str, seccomp_mode: u8, locked: Option<u64>) -> String {
    let sysctl = std::fs::read_to_string("/proc/sys/kernel/io_uring_disabled").unwrap_or_default();
    let remedy = match errno {
        libc::ENOSYS if seccomp_mode == 2 => {
            "a seccomp filter blocks it: allow io_uring_setup, io_uring_enter and io_uring_register in the container's \
             seccomp profile"
        }
        libc::ENOSYS => {
            "the kernel does not support it: use Linux 5.11 or newer (6.1 is recommended), built with CONFIG_IO_URING"
        }
        libc::EINVAL => "the kernel is too old: use Linux 5.11 or newer (6.1 is recommended)",
        libc::EPERM if sysctl.trim() == "2" => "set the sysctl kernel.io_uring_disabled to 0",
        libc::EPERM if sysctl.trim() == "1" => {
            "set the sysctl kernel.io_uring_disabled to 0, or add the user to kernel.io_uring_group"
        }
        libc::EPERM => {
            "a seccomp filter or security module denies it: allow io_uring_setup, io_uring_enter and \
             io_uring_register in the container's seccomp profile"
        }
        libc::ENOMEM => {
            "raise the locked memory limit (ulimit -l, LimitMEMLOCK= in systemd, --ulimit memlock= in Docker)"
        }
        _ => "see the error above",
    };
    let error = std::io::Error::from_raw_os_error(errno);
    format!(
        "io_uring is not available: {error} (kernel {kernel}, seccomp mode {seccomp_mode}, locked memory {}); {remedy}",
        locked_text(locked)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kernel 5.10 answers EINVAL, which alone explains nothing.
    #[test]
    fn each_refusal_says_what_to_change() {
        let check = |errno: i32, seccomp_mode: u8, expected: &str| {
            let text = explain(errno, "5.10.0", seccomp_mode, Some(65_536));
            assert!(text.contains(expected) && text.contains("64 KiB") && text.contains("5.10.0"), "{text}");
        };
        check(libc::EINVAL, 0, "Linux 5.11 or newer");
        check(libc::ENOSYS, 0, "CONFIG_IO_URING");
        check(libc::ENOSYS, 2, "seccomp profile");
        check(libc::ENOMEM, 0, "ulimit -l");
    }
}
