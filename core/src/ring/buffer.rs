//! The memory of a ring: one allocation, aligned to cache lines. Two threads use it, but never the same bytes at the
//! same time. Under loom each word has a tracked cell, which detects violations.

use std::alloc::{Layout, alloc_zeroed, dealloc, handle_alloc_error};
use std::sync::atomic::{AtomicPtr, Ordering};

const ALIGNMENT: usize = 128;

/// Zero-filled bytes, which are allocated for the first frame.
pub(super) struct Buffer {
    /// Null until [`Self::allocate`]. The producer's cursor publishes it to the consumer.
    start: AtomicPtr<u8>,
    capacity: usize,
    #[cfg(loom)]
    words: Vec<loom::cell::UnsafeCell<()>>,
}

// SAFETY: the buffer owns its allocation; all access goes through unsafe functions whose callers keep ranges
// apart.
unsafe impl Send for Buffer {}
// SAFETY: as above.
unsafe impl Sync for Buffer {}

impl Buffer {
    pub(super) fn new(capacity: usize) -> Self {
        assert!(
            capacity.is_power_of_two() && capacity >= 64,
            "ring capacity {capacity}: no power of two >= 64"
        );
        Self {
            start: AtomicPtr::default(),
            capacity,
            #[cfg(loom)]
            words: (0..capacity / 8).map(|_| loom::cell::UnsafeCell::new(())).collect(),
        }
    }

    /// Allocates the memory, unless it exists. Only the producer calls this.
    #[inline]
    pub(super) fn allocate(&self) {
        if self.start.load(Ordering::Relaxed).is_null() {
            // SAFETY: the size is not zero.
            let start = unsafe { alloc_zeroed(Self::layout(self.capacity)) };
            if start.is_null() {
                handle_alloc_error(Self::layout(self.capacity));
            }
            self.start.store(start, Ordering::Relaxed);
        }
    }

    fn layout(capacity: usize) -> Layout {
        Layout::from_size_align(capacity, ALIGNMENT).expect("a ring smaller than the address space")
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    /// The address of a byte. It is valid after [`Self::allocate`].
    pub(super) fn at(&self, offset: usize) -> *mut u8 {
        assert!(offset < self.capacity, "offset {offset} outside of a ring of {}", self.capacity);
        self.start.load(Ordering::Relaxed).wrapping_add(offset)
    }

    /// Reports a read to loom. Does nothing in the product.
    #[cfg_attr(not(loom), allow(unused_variables, clippy::unused_self))]
    #[inline]
    pub(super) fn note_read(&self, offset: usize, length: usize) {
        #[cfg(loom)]
        self.words[offset / 8..(offset + length).div_ceil(8)].iter().for_each(|word| word.with(|_| ()));
    }

    /// Reports a write to loom. Does nothing in the product.
    #[cfg_attr(not(loom), allow(unused_variables, clippy::unused_self))]
    #[inline]
    pub(super) fn note_write(&self, offset: usize, length: usize) {
        #[cfg(loom)]
        self.words[offset / 8..(offset + length).div_ceil(8)].iter().for_each(|word| word.with_mut(|_| ()));
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let start = *self.start.get_mut();
        if !start.is_null() {
            // SAFETY: `allocate` has used the same layout.
            unsafe { dealloc(start, Self::layout(self.capacity)) }
        }
    }
}
