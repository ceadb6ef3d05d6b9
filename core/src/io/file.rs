//! An open file, shared by the shard thread and helper threads.

use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// How to open a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct OpenOptions {
    /// Open for writing as well as reading.
    pub write: bool,
    /// Create the file when it is absent.
    pub create: bool,
    /// Fail with `EEXIST` when the file exists; only with `create`.
    pub exclusive: bool,
    /// Bypass the page cache (`O_DIRECT`). Offsets, lengths and memory are multiples of 4096. Fails with `EINVAL` where
    /// the filesystem does not support it.
    pub direct: bool,
    /// Each write is durable when it completes (`O_DSYNC`).
    pub dsync: bool,
    /// Only the owner may read a file that is created.
    pub private: bool,
}

/// A real or simulated file.
#[derive(Debug)]
pub(crate) enum FileKind {
    /// A file descriptor.
    Real(std::fs::File),
    /// The inode number on a simulated disk.
    Simulated(u64),
}

#[derive(Debug)]
struct Inner {
    kind: FileKind,
    path: PathBuf,
    options: OpenOptions,
}

/// An open file. Clones share it, and the last one closes it.
#[derive(Debug, Clone)]
pub struct File(Arc<Inner>);

impl File {
    pub(crate) fn new(kind: FileKind, path: &Path, options: OpenOptions) -> Self {
        Self(Arc::new(Inner { kind, path: path.to_owned(), options }))
    }

    /// The path that was opened. A later rename does not change it.
    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// The options that the file was opened with.
    pub fn options(&self) -> OpenOptions {
        self.0.options
    }

    pub(crate) fn kind(&self) -> &FileKind {
        &self.0.kind
    }

    /// The descriptor.
    ///
    /// # Panics
    /// On a simulated file: a real backend cannot use it.
    pub(crate) fn descriptor(&self) -> RawFd {
        self.real().as_raw_fd()
    }

    /// The file of the operating system. It panics like [`Self::descriptor`].
    pub(crate) fn real(&self) -> &std::fs::File {
        match &self.0.kind {
            FileKind::Real(file) => file,
            FileKind::Simulated(identity) => panic!("simulated file {identity} given to a real backend"),
        }
    }
}
