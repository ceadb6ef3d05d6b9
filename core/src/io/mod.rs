//! Disk and network I/O through completions. The product has no other access to either.
//!
//! ```text
//!   shard thread                         helper threads
//!   ┌──────────────┐ submit(token, op)   ┌──────────────────────────────┐
//!   │ journal, ... │ ──────────────▶ Io  │ recovery, readers, inspector │ ──▶ Files (blocking)
//!   │ shard loop   │ ◀────────────── wait└──────────────────────────────┘
//!   └──────────────┘  completions
//! ```
//!
//! [`Io`] is completion based. Each shard thread has one instance, which blocks only in [`Io::wait`].
//! [`Files`] has the same operations as blocking calls, for threads that may block: recovery and readers of sealed
//! segments. Both use the same files, so the simulator sees every operation. Backends: `uring`, `portable`, `sim`.
//!
//! Invariants:
//! - every accepted operation completes exactly once, in any order; the submitter establishes any order it needs;
//! - memory under an operation belongs to the backend until its completion ([`AlignedBuffer`] moves,
//!   [`WriteBuffer`] is shared read-only);
//! - a completed `Durable` write survives a power loss;
//! - nothing is retried after a failed write or sync;
//! - closing a socket completes its operations.

pub(crate) mod blocking;
pub(crate) mod buffer;
mod buffer_memory;
pub(crate) mod check;
pub(crate) mod error;
mod file;
pub(crate) mod files;
mod filesystem;
pub(crate) mod helper;
mod io_factory;
mod mapping;
pub(crate) mod operation;
mod portable;
mod portable_network;
pub(crate) mod probe;
pub(crate) mod real_files;
mod replace;
pub mod sim;
pub(crate) mod socket;
pub(crate) mod waker;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use buffer::{AlignedBuffer, BLOCK_BYTES, Registration, WriteBuffer};
pub use error::{BackendError, IoError};
pub use file::{File, OpenOptions};
pub use files::{DirectoryEntry, Files, Mapping};
pub use filesystem::FilesystemInfo;
pub use io_factory::IoFactory;
pub use operation::{Completion, Durability, DurableMethod, Operation, Outcome, Token, ZERO_STEP_BYTES_MAX};
pub use portable::PortableIo;
pub use probe::{BackendChoice, Probe, UringFeatures, open_io, probe_direct_io};
pub use real_files::RealFiles;
pub use replace::{replace_file, replace_private_file};
pub use socket::Socket;
pub use waker::Waker;

pub use crate::platform::{disable_copy_on_write, filesystem_of, is_copy_on_write_disabled, probe};

/// The backend in use. Health and the start-up line name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// One io_uring per shard.
    Uring,
    /// Helper threads and poll, where io_uring is denied.
    Portable,
    /// The deterministic simulator.
    Sim,
}

impl Backend {
    /// The backend's name, as in configuration and health.
    pub fn name(self) -> &'static str {
        match self {
            Self::Uring => "uring",
            Self::Portable => "portable",
            Self::Sim => "sim",
        }
    }
}

/// The result of [`Io::wait`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Waited {
    /// Completions appended to the caller's buffer.
    pub completion_count: usize,
    /// [`Waker::wake`] was called since the last return with `woken`.
    pub woken: bool,
}

/// All input and output of one shard thread. An instance stays on the thread that created it.
pub trait Io {
    /// Which implementation this is.
    fn backend(&self) -> Backend;

    /// The same files with blocking calls, for threads that may block.
    fn files(&self) -> Arc<dyn Files>;

    /// Accepts an operation and returns at once. The kernel may see it only at the next [`Io::poll`] or [`Io::wait`].
    /// With [`Io::depth_max`] operations in flight the operation is returned: reap completions, then try again.
    ///
    /// # Panics
    /// On operations that violate their documentation (misaligned, empty, too long): bugs of the caller.
    fn submit(&mut self, token: Token, operation: Operation) -> Result<(), Operation>;

    /// Maximum number of operations in flight.
    fn depth_max(&self) -> usize;

    /// Operations that were accepted and whose completions were not yet returned.
    fn in_flight(&self) -> usize;

    /// Submits queued operations to the kernel without reaping, for callers that continue to compute meanwhile.
    fn issue(&mut self) -> Result<(), BackendError> {
        Ok(())
    }

    /// Appends finished operations to `completions`, as far as they are known without a system call.
    fn take_finished(&mut self, completions: &mut Vec<Completion>) {
        let _ = completions;
    }

    /// Submits queued operations and appends finished ones to `completions`. Never sleeps.
    fn poll(&mut self, completions: &mut Vec<Completion>) -> Result<Waited, BackendError> {
        self.wait(Some(Duration::ZERO), completions)
    }

    /// As `poll`, but sleeps until an operation finishes, a [`Waker`] fires or `timeout` passes (`None`: no limit).
    /// Appends at most [`Io::depth_max`] completions.
    fn wait(
        &mut self,
        timeout: Option<Duration>,
        completions: &mut Vec<Completion>,
    ) -> Result<Waited, BackendError>;

    /// An unconnected stream socket for `address`.
    ///
    /// # Errors
    /// No descriptor is left, or the backend has no network (`ENOSYS`).
    fn socket(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Err(socket::error("socket", address, libc::ENOSYS))
    }

    /// A listener bound to `address`. Port 0 selects a free port; [`Socket::address`] returns it.
    ///
    /// # Errors
    /// The address is in use or not local, or the backend has no network (`ENOSYS`).
    fn listen(&mut self, address: SocketAddr) -> Result<Socket, IoError> {
        Err(socket::error("listen", address, libc::ENOSYS))
    }

    /// A handle for other threads that ends the sleep in [`Io::wait`]. All clones wake this instance.
    fn waker(&self) -> Waker;

    /// Registers a buffer with the kernel, so that writes from it need no page pinning. `false` when that is not
    /// supported, exceeds the limit of locked memory, or the table is full. Writes then work without it.
    fn register_buffer(&mut self, buffer: &mut AlignedBuffer) -> bool {
        let _ = buffer;
        false
    }

    /// Removes a buffer from the kernel's table. Call this before the buffer is dropped.
    fn unregister_buffer(&mut self, buffer: &mut AlignedBuffer) {
        assert!(buffer.registration().is_none(), "a buffer of another ring");
    }
}
