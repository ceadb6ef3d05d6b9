//! Direct I/O, durable writes and preallocation.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

fn checked(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}

fn offset_of(offset: u64) -> libc::off_t {
    libc::off_t::try_from(offset).expect("file offset within i64")
}

/// The flag of `open` that bypasses the page cache.
pub(crate) fn direct_io_flag() -> Option<libc::c_int> {
    Some(libc::O_DIRECT)
}

/// One write that is durable when it returns. It may be short.
pub(crate) fn write_durably(file: &File, offset: u64, bytes: &[u8]) -> io::Result<usize> {
    let vector = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    // SAFETY: the vector names readable memory of the given length; the kernel does not write to it.
    checked(unsafe {
        libc::pwritev2(file.as_raw_fd(), &raw const vector, 1, offset_of(offset), libc::RWF_DSYNC)
    })
}

/// Unlike the standard library, this does not retry after `EINTR`: after a failed sync, the kernel may mark lost pages as clean.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    // SAFETY: no memory is passed.
    checked(unsafe { libc::fdatasync(file.as_raw_fd()) } as isize).map(drop)
}

/// Extends a file, and reserves its blocks if the filesystem can.
pub(crate) fn allocate(file: &File, length: u64) -> io::Result<()> {
    // SAFETY: no memory is passed.
    match checked(unsafe { libc::fallocate(file.as_raw_fd(), 0, 0, offset_of(length)) } as isize) {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => file.set_len(length),
        result => result.map(drop),
    }
}
