//! The platform without Linux's interfaces. Tuning has no effect, and measurements that need `/proc` are unknown.
#![allow(unsafe_code)]

use std::fs::File;
use std::io::{self, Read, Write};
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use super::RingShortage;
use crate::io::{AlignedBuffer, BackendError, DurableMethod, FilesystemInfo, Io, IoError, Probe};

/// Whether this is the portable implementation.
pub const IS_PORTABLE: bool = true;

const NO_URING: &str = "io_uring is not available in this build, because it requires Linux";

/// A counter that is readable while it is not zero. Each signal is one byte in a socket pair.
#[derive(Debug)]
pub(crate) struct Event {
    reader: UnixStream,
    writer: UnixStream,
}

impl Event {
    pub(crate) fn new() -> io::Result<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        writer.set_nonblocking(true)?;
        Ok(Self { reader, writer })
    }

    pub(crate) fn descriptor(&self) -> RawFd {
        self.reader.as_raw_fd()
    }

    /// Adds one to the counter. A signal handler may call it.
    pub(crate) fn signal(&self) {
        // If the buffer is full, the descriptor is already readable.
        if let Err(error) = (&self.writer).write_all(&[1]) {
            assert_eq!(error.kind(), io::ErrorKind::WouldBlock, "cannot signal an event: {error}");
        }
    }

    /// Resets the counter and returns its value.
    pub(crate) fn clear(&self) -> u64 {
        let (mut bytes, mut count) = ([0; 64], 0);
        while let Ok(read @ 1..) = (&self.reader).read(&mut bytes) {
            count += read as u64;
            if read < bytes.len() {
                break;
            }
        }
        count
    }
}

/// Sleeps until a descriptor is ready. The timeout is rounded up to whole milliseconds.
pub(crate) fn poll(watched: &mut [libc::pollfd], timeout: Option<Duration>) -> io::Result<()> {
    let milliseconds =
        |time: Duration| i32::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX);
    let count = watched.len() as libc::nfds_t;
    // SAFETY: `count` live pollfds.
    match unsafe { libc::poll(watched.as_mut_ptr(), count, timeout.map_or(-1, milliseconds)) } {
        0.. => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

pub(crate) fn direct_io_flag() -> Option<libc::c_int> {
    None
}

pub(crate) fn write_durably(file: &File, offset: u64, bytes: &[u8]) -> io::Result<usize> {
    let written = file.write_at(bytes, offset)?;
    sync_data(file).map(|()| written)
}

/// On macOS, the standard library uses `F_FULLFSYNC`, which also flushes the cache of the disk.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

/// Extends a file without reserving its blocks.
pub(crate) fn allocate(file: &File, length: u64) -> io::Result<()> {
    if file.metadata()?.len() < length { file.set_len(length) } else { Ok(()) }
}

/// Only the device of a path is known.
///
/// # Errors
/// The path does not exist.
pub fn filesystem_of(path: &Path) -> Result<FilesystemInfo, IoError> {
    let metadata = path.metadata().map_err(|error| IoError::from_std("stat", path, &error))?;
    Ok(FilesystemInfo { device: metadata.dev().to_string(), ..FilesystemInfo::default() })
}

/// Reports that io_uring is not available.
pub fn probe() -> Probe {
    Probe {
        kernel: super::kernel_release(),
        uring: Err(libc::ENOSYS),
        locked_memory_bytes_max: None,
        seccomp_mode: 0,
        diagnosis: NO_URING.to_owned(),
    }
}

pub(crate) fn explain_refusal(_probe: &Probe, _errno: i32) -> String {
    NO_URING.to_owned()
}

/// Always fails.
///
/// # Errors
/// `ENOSYS`.
pub fn open_uring(_depth_max: usize) -> Result<Box<dyn Io>, BackendError> {
    Err(BackendError { backend: "uring", operation: "io_uring_setup", errno: libc::ENOSYS })
}

#[derive(Default)]
pub(crate) struct PreparedRings {}

impl PreparedRings {
    pub(crate) fn new(_ring_count: usize, _depth_max: usize) -> Result<Self, RingShortage> {
        Err(RingShortage { ring_count: 0, errno: libc::ENOSYS })
    }

    pub(crate) fn open(&self) -> Result<Box<dyn Io>, BackendError> {
        open_uring(1)
    }
}

/// The bare ring of the benchmarks, which cannot be created.
pub enum RawRing {}

#[allow(missing_docs, reason = "the methods are documented in the Linux implementation")]
impl RawRing {
    pub fn new() -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, NO_URING))
    }

    pub fn write(
        &mut self,
        _file: &crate::io::File,
        _offset: u64,
        _buffer: &AlignedBuffer,
        _length: usize,
        _method: DurableMethod,
    ) -> Result<(), IoError> {
        match *self {}
    }

    pub fn write_overlapped(
        &mut self,
        _file: &crate::io::File,
        _buffer: &AlignedBuffer,
        _length: usize,
        _method: DurableMethod,
        _depth: usize,
        _next: impl FnMut(Option<usize>) -> Option<u64>,
    ) -> Result<(), IoError> {
        match *self {}
    }
}

/// Always fails, so that no thread is pinned.
///
/// # Errors
/// `Unsupported`.
pub fn allowed_cpus() -> io::Result<Vec<usize>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Always `None`, so that no thread is pinned.
pub fn reserve_cpu() -> Option<(usize, std::os::unix::net::UnixDatagram)> {
    None
}

pub(crate) fn set_affinity(_cpu: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// POSIX has priorities only for whole processes.
pub(crate) fn lower_thread_priority() {}

/// Has no effect.
pub fn advise_huge_pages(_addresses: Range<usize>) {}

/// Has no effect.
pub fn limit_retained_memory(_bytes: usize) {}

/// Has no effect.
pub fn limit_unread_time(_socket: &impl AsFd, _time: Duration) {}

/// Has no effect.
pub fn release_free_memory() {}

/// Has no effect.
pub fn disable_copy_on_write(_folder: &Path) -> bool {
    false
}

/// Declares functions whose result is always unknown.
macro_rules! unknown {
    ($(fn $name:ident($($parameter:ty)?) -> $result:ty;)*) => {$(
        /// Unknown on this platform.
        pub fn $name($(_: $parameter)?) -> Option<$result> {
            None
        }
    )*};
}

unknown! {
    fn is_copy_on_write_disabled(&Path) -> bool;
    fn reported_memory_bytes() -> u64;
    fn cgroup_memory_limit() -> u64;
    fn cgroup_task_limit() -> u64;
    fn is_clock_synchronized() -> bool;
    fn clock_source() -> String;
    fn processor_name() -> String;
    fn anonymous_memory_bytes() -> u64;
    fn resident_memory_bytes() -> u64;
    fn cpu_seconds(u32) -> f64;
    fn written_bytes(u32) -> u64;
    fn listening_process(u16) -> (String, u32);
}
