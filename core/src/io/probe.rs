//! Finds out which kinds of I/O work on this machine, and opens a backend.

use std::path::Path;

use super::buffer::AlignedBuffer;
use super::files::Files;
use super::real_files::RealFiles;
use super::{Backend, BackendError, Io, OpenOptions, PortableIo};
use crate::platform::{explain_refusal, open_uring, probe};

/// Which backend to use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BackendChoice {
    /// io_uring where it works, else the portable backend with a warning.
    #[default]
    Auto,
    /// io_uring, or an error.
    Uring,
    /// The portable backend.
    Portable,
}

/// What was found about io_uring.
#[derive(Debug, Clone)]
pub struct Probe {
    /// Release of the kernel, e.g. `6.18.4`.
    pub kernel: String,
    /// Features of a working ring, or the error number.
    pub uring: Result<UringFeatures, i32>,
    /// Limit of locked memory, bytes (`None`: unlimited).
    pub locked_memory_bytes_max: Option<u64>,
    /// Seccomp mode of the calling thread: 0 none, 1 strict, 2 filter.
    pub seccomp_mode: u8,
    /// What was found and, if io_uring does not work, how to change that.
    pub diagnosis: String,
}

/// What the ring can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UringFeatures {
    /// SINGLE_ISSUER + DEFER_TASKRUN (6.1+).
    pub deferred_task_run: bool,
    /// A sleeping ring is not counted as waiting for disk (6.15+).
    pub no_iowait: bool,
    /// Buffers can be registered.
    pub registered_buffers: bool,
}

/// The limit of locked memory as text.
pub(crate) fn locked_text(bytes_max: Option<u64>) -> String {
    bytes_max.map_or("unlimited".to_owned(), |bytes| format!("{} KiB", bytes / 1024))
}

/// Whether files in `directory` support direct I/O in blocks of 4096.
///
/// # Errors
/// The directory cannot be written at all.
pub fn probe_direct_io(directory: &Path) -> Result<bool, super::IoError> {
    let path = directory.join(format!(".direct-io-probe-{}", std::process::id()));
    let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
    let direct = OpenOptions { direct: true, ..options };
    let supported = match RealFiles.open(&path, direct) {
        Ok(file) => RealFiles.write_at(&file, 0, &AlignedBuffer::new(4096)).is_ok(),
        Err(error) if error.errno == libc::EINVAL || error.errno == libc::EOPNOTSUPP => {
            RealFiles.open(&path, options)?;
            false
        }
        Err(error) => return Err(error),
    };
    RealFiles.unlink(&path)?;
    Ok(supported)
}

/// Opens the backend for the calling thread. The probe explains the choice.
///
/// # Errors
/// The chosen backend is not available; with `Auto`, not even the portable one.
pub fn open_io(choice: BackendChoice, depth_max: usize) -> Result<(Box<dyn Io>, Probe), BackendError> {
    let mut probe = probe();
    let uring = match choice {
        BackendChoice::Auto if probe.uring.is_ok() => open_uring(depth_max).map_or_else(
            |error| {
                // The probe used a smaller ring.
                probe.uring = Err(error.errno);
                probe.diagnosis = explain_refusal(&probe, error.errno);
                None
            },
            Some,
        ),
        BackendChoice::Uring => Some(open_uring(depth_max)?),
        BackendChoice::Auto | BackendChoice::Portable => None,
    };
    let io: Box<dyn Io> = match uring {
        Some(io) => io,
        None => Box::new(PortableIo::new(depth_max)?),
    };
    assert!(io.backend() != Backend::Sim && io.depth_max() == depth_max, "wrong backend");
    Ok((io, probe))
}
