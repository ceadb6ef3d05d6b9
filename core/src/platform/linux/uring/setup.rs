//! Setup and teardown of a ring and of its registered buffers.
#![allow(unsafe_code)]

use std::time::Duration;

use io_uring::IoUring;

use super::UringIo;
use crate::io::buffer::{AlignedBuffer, Registration};

/// A ring, and whether it uses DEFER_TASKRUN.
pub(super) struct Ring {
    pub(super) ring: IoUring,
    pub(super) deferred: bool,
}

/// The thread that will submit to a ring. The kernel accepts no other one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Issuer {
    /// The thread that creates the ring.
    Creator,
    /// The thread that enables the ring.
    Enabler,
}

/// Queue size for `depth_max` operations in flight. A linked write takes two entries and the eventfd one more.
pub(super) fn entries_for(depth_max: usize) -> u32 {
    assert!((1..=4096).contains(&depth_max), "depth {depth_max} of a ring");
    u32::try_from((depth_max * 2 + 2).next_power_of_two()).expect("bounded above")
}

/// Creates a ring with the best flags that the kernel supports.
pub(super) fn build(entries: u32, issuer: Issuer) -> std::io::Result<Ring> {
    let builder = || {
        let mut builder = IoUring::builder();
        builder.dontfork();
        if issuer == Issuer::Enabler {
            builder.setup_r_disabled();
        }
        builder
    };
    let mut best = builder();
    best.setup_single_issuer().setup_coop_taskrun().setup_defer_taskrun().setup_submit_all();
    let (ring, deferred) = match best.build(entries) {
        Ok(ring) => (ring, true),
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
            let cooperative = builder().setup_coop_taskrun().build(entries);
            (cooperative.or_else(|_| builder().build(entries))?, false)
        }
        Err(error) => return Err(error),
    };
    if !ring.params().is_feature_ext_arg() {
        // Linux 5.10 and older cannot sleep with a timeout. The first wait would fail with the same error.
        return Err(std::io::Error::from_raw_os_error(libc::EINVAL));
    }
    Ok(Ring { ring, deferred })
}

impl UringIo {
    pub(super) fn add_buffer(&mut self, buffer: &mut AlignedBuffer) -> bool {
        assert!(buffer.registration().is_none(), "the buffer is registered already");
        let Some(slots) = &mut self.buffer_slots else { return false };
        let Some(slot) = slots.iter().position(|taken| !taken) else { return false };
        let vector = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
        // SAFETY: the kernel pins the pages, so it never touches freed memory; operations use the slot only
        // through a live buffer that carries this registration.
        let updated = unsafe { self.ring.submitter().register_buffers_update(slot as u32, &[vector], None) };
        if updated.is_ok() {
            slots[slot] = true;
            let slot = u16::try_from(slot).expect("table size");
            buffer.registration = Some(Registration { ring: self.identity, slot });
        }
        updated.is_ok()
    }

    pub(super) fn remove_buffer(&mut self, buffer: &mut AlignedBuffer) {
        let Some(at) = buffer.registration.take() else { return };
        assert_eq!(at.ring, self.identity, "a buffer of another ring");
        let nothing = libc::iovec { iov_base: std::ptr::null_mut(), iov_len: 0 };
        // SAFETY: an empty entry releases the slot's pages.
        let updated =
            unsafe { self.ring.submitter().register_buffers_update(u32::from(at.slot), &[nothing], None) };
        // If the kernel refuses, the slot is never reused.
        if updated.is_ok() {
            self.buffer_slots.as_mut().expect("registered before")[usize::from(at.slot)] = false;
        }
    }
}

impl Drop for UringIo {
    /// Waits until the kernel has finished with the memory of all operations, then frees it.
    fn drop(&mut self) {
        let mut sink = Vec::new();
        self.cancel_all();
        for _ in 0..1000 {
            if self.free.len() == self.depth_max {
                break;
            }
            if self.enter(1, Some(Duration::from_millis(10))).is_err() {
                break;
            }
            self.reap(&mut sink);
        }
        if self.free.len() < self.depth_max {
            // The kernel may still write to this memory, so it is leaked.
            std::mem::forget(std::mem::take(&mut self.table));
        }
        if self.wake_armed {
            self.waker.wake();
            // In the worst case the eight bytes of the counter are leaked.
            let _ = self.enter(1, Some(Duration::from_millis(10)));
            self.reap(&mut sink);
            if self.wake_armed {
                std::mem::forget(std::mem::take(&mut self.wake_counter));
            }
        }
    }
}
