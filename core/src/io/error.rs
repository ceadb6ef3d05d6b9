//! Errors of operations, with the details that an operator needs.

use std::path::{Path, PathBuf};

/// A failed operation: what was attempted, on which file, and the kernel's error.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{operation} {}: {}", path.display(), std::io::Error::from_raw_os_error(*errno))]
pub struct IoError {
    /// The attempted operation, e.g. `durable write`.
    pub operation: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The kernel's error number (`EIO`, `ENOSPC`, ...).
    pub errno: i32,
}

impl From<IoError> for std::io::Error {
    fn from(error: IoError) -> Self {
        Self::new(Self::from_raw_os_error(error.errno).kind(), error)
    }
}

impl IoError {
    /// An error with the given number.
    pub fn new(operation: &'static str, path: &Path, errno: i32) -> Self {
        assert!(errno > 0, "an error number is positive: {errno}");
        Self { operation, path: path.to_owned(), errno }
    }

    /// Converts an error of the standard library; `EIO` when it has no number.
    pub fn from_std(operation: &'static str, path: &Path, error: &std::io::Error) -> Self {
        Self::new(operation, path, error.raw_os_error().filter(|number| *number > 0).unwrap_or(libc::EIO))
    }

    /// Whether the disk or quota is full.
    pub fn is_disk_full(&self) -> bool {
        self.errno == libc::ENOSPC || self.errno == libc::EDQUOT
    }

    /// Whether the process or the machine has no file descriptor left. Nothing was opened.
    pub fn lacks_descriptors(&self) -> bool {
        self.errno == libc::EMFILE || self.errno == libc::ENFILE
    }

    /// Whether the system does not support the operation, such as a flag of a later kernel or one that a sandbox
    /// denies. Nothing was done.
    pub fn is_unsupported(&self) -> bool {
        matches!(self.errno, libc::EOPNOTSUPP | libc::ENOSYS | libc::EINVAL)
    }

    /// Whether the named file or directory is absent.
    pub fn is_not_found(&self) -> bool {
        self.errno == libc::ENOENT
    }

    /// Whether the error is `EINVAL`, which `open` returns if the filesystem does not support `O_DIRECT`.
    pub fn is_invalid_argument(&self) -> bool {
        self.errno == libc::EINVAL
    }
}

/// The ring or its helper threads are broken. Nothing more can be submitted and the process must end.
#[derive(Debug, Clone, thiserror::Error)]
#[error("I/O backend {backend}: {operation}: {}", std::io::Error::from_raw_os_error(*errno))]
pub struct BackendError {
    /// Name of the backend.
    pub backend: &'static str,
    /// The attempted operation, e.g. `io_uring_enter`.
    pub operation: &'static str,
    /// The kernel's error number.
    pub errno: i32,
}
