//! Writes through a bare ring. Benchmarks compare the journal with it, as the best that kernel and disk offer.
#![allow(unsafe_code)]

use io_uring::types::{Fd, FsyncFlags};
use io_uring::{IoUring, opcode, squeue};

use crate::io::{AlignedBuffer, DurableMethod, File, Files, IoError, RealFiles};

/// A ring without a backend around it.
pub struct RawRing {
    ring: IoUring,
    /// Writes of [`RawRing::write_overlapped`] in flight.
    in_flight: usize,
}

impl RawRing {
    /// A ring with the same flags as the `uring` backend.
    ///
    /// # Errors
    /// The kernel's refusal.
    pub fn new() -> std::io::Result<Self> {
        let ring =
            IoUring::builder().setup_single_issuer().setup_coop_taskrun().setup_defer_taskrun().build(8)?;
        Ok(Self { ring, in_flight: 0 })
    }

    /// Writes `buffer[..length]` durably and waits for the completion.
    ///
    /// # Errors
    /// The kernel's; `EIO` for a short write.
    pub fn write(
        &mut self,
        file: &File,
        offset: u64,
        buffer: &AlignedBuffer,
        length: usize,
        method: DurableMethod,
    ) -> Result<(), IoError> {
        assert!(length > 0 && length <= buffer.len(), "write of {length} bytes");
        let fd = Fd(file.descriptor());
        let count = u32::try_from(length).expect("writes are below 4 GiB");
        let flags = if method == DurableMethod::RwfDsync { libc::RWF_DSYNC } else { 0 };
        let write = opcode::Write::new(fd, buffer.as_ptr(), count).offset(offset).rw_flags(flags).build();
        let sync = opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build().user_data(1);
        match method {
            DurableMethod::RwfDsync | DurableMethod::OpenDsync => self.run(file, &[write], length),
            DurableMethod::LinkedSync => self.run(file, &[write.flags(squeue::Flags::IO_LINK), sync], length),
            DurableMethod::WriteThenSync => {
                self.run(file, &[write], length)?;
                self.run(file, &[sync], length)
            }
            DurableMethod::BlockingThread => {
                RealFiles.write_at(file, offset, &buffer[..length])?;
                RealFiles.sync_data(file)
            }
        }
    }

    /// Keeps up to `depth` writes of `buffer[..length]` in flight. `next` returns the offset of the next write, or
    /// `None` at the end. Its argument is `None` for the first writes, then the number of the write that has finished.
    ///
    /// # Errors
    /// The kernel's; `EIO` for a short write.
    ///
    /// # Panics
    /// For methods that need more than one step.
    pub fn write_overlapped(
        &mut self,
        file: &File,
        buffer: &AlignedBuffer,
        length: usize,
        method: DurableMethod,
        depth: usize,
        mut next: impl FnMut(Option<usize>) -> Option<u64>,
    ) -> Result<(), IoError> {
        assert!(matches!(method, DurableMethod::RwfDsync | DurableMethod::OpenDsync), "one step a write");
        assert!(length > 0 && length <= buffer.len() && (1..=8).contains(&depth), "shape of the writes");
        let count = u32::try_from(length).expect("writes are below 4 GiB");
        let flags = if method == DurableMethod::RwfDsync { libc::RWF_DSYNC } else { 0 };
        let entry = |offset: u64, number: usize| {
            let write = opcode::Write::new(Fd(file.descriptor()), buffer.as_ptr(), count).offset(offset);
            write.rw_flags(flags).build().user_data(number as u64)
        };
        let mut errno = 0;
        let mut free: Vec<usize> = (0..depth).collect();
        let mut is_first = true;
        loop {
            for number in free.drain(..) {
                let offset = next((!is_first).then_some(number)).filter(|_| errno == 0);
                let Some(offset) = offset else { continue };
                // SAFETY: the borrow of the buffer lasts until all completions were seen; should `next`
                // panic, the kernel only reads from pages that it holds.
                let pushed = unsafe { self.ring.submission().push(&entry(offset, number)) };
                assert!(pushed.is_ok(), "at most eight entries");
                self.in_flight += 1;
            }
            is_first = false;
            if self.in_flight == 0 {
                break;
            }
            match self.ring.submit_and_wait(1) {
                Err(error) if error.raw_os_error() != Some(libc::EINTR) => {
                    panic!("io_uring_enter failed under a write: {error}");
                }
                _ => {}
            }
            for done in self.ring.completion() {
                self.in_flight -= 1;
                free.push(done.user_data() as usize);
                if done.result() < 0 {
                    errno = -done.result();
                } else if done.result() as usize != length {
                    errno = libc::EIO;
                }
            }
        }
        if errno == 0 { Ok(()) } else { Err(IoError::new("raw write", file.path(), errno)) }
    }

    fn run(&mut self, file: &File, entries: &[squeue::Entry], length: usize) -> Result<(), IoError> {
        for entry in entries {
            // SAFETY: the caller's borrow of the buffer lasts until all completions were seen below.
            let pushed = unsafe { self.ring.submission().push(entry) };
            assert!(pushed.is_ok(), "two entries fit eight");
        }
        let mut left = entries.len();
        let mut errno = 0;
        while left > 0 {
            match self.ring.submit_and_wait(left) {
                Err(error) if error.raw_os_error() != Some(libc::EINTR) => {
                    // The kernel may still use the buffer, so the function cannot return.
                    panic!("io_uring_enter failed under a write: {error}");
                }
                _ => {}
            }
            for entry in self.ring.completion() {
                left -= 1;
                if entry.result() < 0 {
                    errno = -entry.result();
                } else if entry.user_data() == 0 && entry.result() as usize != length {
                    errno = libc::EIO;
                }
            }
        }
        if errno == 0 { Ok(()) } else { Err(IoError::new("raw write", file.path(), errno)) }
    }
}
