//! Read-only file mappings that survive unreadable pages.
//!
//! The kernel sends SIGBUS when the disk cannot read a mapped page, or when the page is behind the end of a truncated
//! file. The handler below replaces the page by zeros and marks the mapping. The reader's checksum then fails, and
//! [`Mapping::damaged`] gives the reason. Faults at other addresses go to the previously installed handler.
#![allow(unsafe_code)]

use std::ops::{Deref, Range};
use std::os::fd::RawFd;
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};

use memmap2::{Advice, Mmap, MmapOptions, UncheckedAdvice};

use super::files::Mapping;
use crate::platform::page_size;

/// Maximum number of mappings in the process. The table has a fixed size because a signal handler reads it.
pub const MAPPINGS_MAX: usize = 256;

/// A mapping as the signal handler sees it. `start == 0` means free, `start == 1` means being set up.
struct Slot {
    start: AtomicUsize,
    length: AtomicUsize,
    damaged_start: AtomicUsize,
    damaged_end: AtomicUsize,
}

static SLOTS: [Slot; MAPPINGS_MAX] = [const {
    Slot {
        start: AtomicUsize::new(0),
        length: AtomicUsize::new(0),
        damaged_start: AtomicUsize::new(usize::MAX),
        damaged_end: AtomicUsize::new(0),
    }
}; MAPPINGS_MAX];

static INSTALL: Once = Once::new();
/// Address of the previous `sigaction`. It is leaked, because the handler may need it at any time.
static PREVIOUS: AtomicUsize = AtomicUsize::new(0);

/// A read-only mapping of the start of a file.
pub(crate) struct RealMapping {
    /// `None` only during drop: the slot must forget the range before the kernel reuses the addresses.
    map: Option<Mmap>,
    slot: usize,
}

impl RealMapping {
    pub(crate) fn new(descriptor: RawFd, length: usize) -> Result<Self, i32> {
        INSTALL.call_once(install_handler);
        let slot = claim_slot().ok_or(libc::EMFILE)?;
        // SAFETY: the bytes are those of a sealed segment, which nobody writes while it is mapped; readers check
        // checksums and never trust them for memory safety.
        let map = unsafe { MmapOptions::new().len(length).map(descriptor) }.map_err(|error| {
            SLOTS[slot].start.store(0, Ordering::Release);
            error.raw_os_error().unwrap_or(libc::ENOMEM)
        })?;
        // If this fails, reading is only slower.
        let _ = map.advise(Advice::Sequential);
        let start = map.as_ptr() as usize;
        assert!(start > 1 && start.is_multiple_of(page_size()), "mmap gave no page");
        SLOTS[slot].length.store(length, Ordering::Release);
        SLOTS[slot].start.store(start, Ordering::Release);
        Ok(Self { map: Some(map), slot })
    }

    fn map(&self) -> &Mmap {
        self.map.as_ref().expect("mapped until drop")
    }
}

impl Deref for RealMapping {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.map()
    }
}

impl Mapping for RealMapping {
    fn damaged(&self) -> Option<Range<usize>> {
        let slot = &SLOTS[self.slot];
        let start = slot.damaged_start.load(Ordering::Acquire);
        let end = slot.damaged_end.load(Ordering::Acquire);
        (start < end).then(|| start..end.min(self.len()))
    }

    fn drop_behind(&self, offset: usize) {
        let bytes = offset.min(self.len()) / page_size() * page_size();
        if bytes > 0 {
            // SAFETY: of a read-only mapping of a file: dropped pages are read from the file again when touched.
            let _ = unsafe { self.map().unchecked_advise_range(UncheckedAdvice::DontNeed, 0, bytes) };
        }
    }
}

impl Drop for RealMapping {
    fn drop(&mut self) {
        SLOTS[self.slot].start.store(1, Ordering::Release);
        self.map = None;
        SLOTS[self.slot].start.store(0, Ordering::Release);
    }
}

fn claim_slot() -> Option<usize> {
    SLOTS.iter().position(|slot| {
        let claimed = slot.start.compare_exchange(0, 1, Ordering::AcqRel, Ordering::Relaxed).is_ok();
        if claimed {
            slot.damaged_start.store(usize::MAX, Ordering::Release);
            slot.damaged_end.store(0, Ordering::Release);
        }
        claimed
    })
}

fn install_handler() {
    // SAFETY: all-zero is a valid `sigaction`; the handler has the signature that SA_SIGINFO asks for and
    // touches only atomics and one mmap system call.
    unsafe {
        let previous: &'static mut libc::sigaction = Box::leak(Box::new(std::mem::zeroed()));
        let mut action: libc::sigaction = std::mem::zeroed();
        let handler: extern "C" fn(i32, *mut libc::siginfo_t, *mut libc::c_void) = on_bus_error;
        action.sa_sigaction = handler as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER | libc::SA_ONSTACK;
        let result = libc::sigaction(libc::SIGBUS, &raw const action, previous);
        assert_eq!(result, 0, "cannot install the handler for SIGBUS");
        PREVIOUS.store(std::ptr::from_mut(previous) as usize, Ordering::Release);
    }
}

extern "C" fn on_bus_error(signal: i32, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    // SAFETY: the kernel passes a valid siginfo for SIGBUS.
    let address = unsafe { (*info).si_addr() } as usize;
    for slot in &SLOTS {
        let start = slot.start.load(Ordering::Acquire);
        let length = slot.length.load(Ordering::Acquire);
        if start <= 1 || address < start || address >= start + length {
            continue;
        }
        // Creating the mapping has already read the page size, so this call does not block.
        let page_bytes = page_size();
        let page = address / page_bytes * page_bytes;
        slot.damaged_start.fetch_min(page - start, Ordering::AcqRel);
        slot.damaged_end.fetch_max(page - start + page_bytes, Ordering::AcqRel);
        // SAFETY: replaces one page inside our own mapping by zeros; mmap is a plain system call here.
        let mapped = unsafe {
            libc::mmap(
                page as *mut libc::c_void,
                page_bytes,
                libc::PROT_READ,
                libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED,
                -1,
                0,
            )
        };
        if mapped != libc::MAP_FAILED {
            return;
        }
    }
    pass_on(signal, info, context);
}

/// Calls the previous handler. Without one, the default action ends the process.
fn pass_on(signal: i32, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    let previous = PREVIOUS.load(Ordering::Acquire) as *const libc::sigaction;
    // SAFETY: `previous` is null or leaked in `install_handler`; its handler was installed with these flags.
    unsafe {
        if !previous.is_null() && (*previous).sa_sigaction > libc::SIG_IGN {
            let handler = (*previous).sa_sigaction;
            if (*previous).sa_flags & libc::SA_SIGINFO != 0 {
                let handler: extern "C" fn(i32, *mut libc::siginfo_t, *mut libc::c_void) =
                    std::mem::transmute(handler);
                return handler(signal, info, context);
            }
            let handler: extern "C" fn(i32) = std::mem::transmute(handler);
            return handler(signal);
        }
        libc::signal(libc::SIGBUS, libc::SIG_DFL);
    }
}
