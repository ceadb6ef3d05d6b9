//! A global allocator that counts allocations per thread. Tests use it to prove that the data path allocates nothing.
//!
//! ```ignore
//! #[global_allocator]
//! static ALLOCATOR: CountingAllocator = CountingAllocator;
//!
//! let before = allocations();
//! work();
//! assert_eq!(allocations(), before);
//! ```
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
    static ALLOCATED_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// The system's allocator with a counter.
#[derive(Debug, Clone, Copy, Default)]
pub struct CountingAllocator;

/// Allocations of this thread so far. A reallocation counts, freeing does not.
pub fn allocations() -> u64 {
    ALLOCATIONS.with(Cell::get)
}

/// Bytes that this thread has requested so far.
pub fn allocated_bytes() -> u64 {
    ALLOCATED_BYTES.with(Cell::get)
}

/// Allocations of this thread while `work` ran.
pub fn allocations_of<R>(work: impl FnOnce() -> R) -> (u64, R) {
    let before = allocations();
    let result = work();
    (allocations() - before, result)
}

fn count(bytes: usize) {
    // A thread may allocate while its thread-locals are destroyed. Such an allocation is not counted.
    let _ = ALLOCATIONS.try_with(|count| count.set(count.get() + 1));
    let _ = ALLOCATED_BYTES.try_with(|sum| sum.set(sum.get() + bytes as u64));
}

// SAFETY: everything is passed to the system's allocator unchanged; counting allocates nothing (const thread
// locals without destructors).
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: the caller's contract is the system's.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: as above.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size);
        // SAFETY: as above.
        unsafe { System.realloc(start, layout, size) }
    }

    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        // SAFETY: as above.
        unsafe { System.dealloc(start, layout) }
    }
}
