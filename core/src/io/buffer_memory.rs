//! Allocation of I/O buffers.
//!
//! ```text
//! below 64 KiB          the allocator, aligned to 4 KiB
//! 64 KiB ..= 1 MiB      a slot of a 2 MiB chunk that may be one huge page; slots are powers of two
//! above                 the allocator, aligned to 2 MiB, whole huge pages where they fit
//! ```
//!
//! A direct write from scattered 4 KiB pages has one segment per page: many requests at the device, and many TLB misses
//! while the buffer is filled. A huge page is one segment. On virtio-blk this shortened writes of 330 KiB by a quarter
//! to a third, and filling the buffer by two thirds.
//!
//! Slots are reused. At most [`IDLE_CHUNKS_MAX`] chunks of each slot size stay idle. Further ones are freed.
#![allow(unsafe_code)]

use std::alloc::{Layout, alloc, alloc_zeroed, dealloc, handle_alloc_error};
use std::ptr::NonNull;
use std::sync::{Mutex, MutexGuard};

use super::buffer::BLOCK_BYTES;

/// A huge page of x86-64, and of AArch64 with 4 KiB pages.
const CHUNK_BYTES: usize = 2 * 1024 * 1024;
const SLOT_BYTES_MIN: usize = 64 * 1024;
const SLOT_BYTES_MAX: usize = CHUNK_BYTES / 2;
/// Sizes of slots: 64 KiB, doubling, to [`SLOT_BYTES_MAX`].
const CLASS_COUNT: usize = (SLOT_BYTES_MAX / SLOT_BYTES_MIN).ilog2() as usize + 1;

/// Completely free chunks that are kept for each slot size.
const IDLE_CHUNKS_MAX: usize = 2;

/// Free slots by size class.
static FREE: Mutex<[Vec<usize>; CLASS_COUNT]> = Mutex::new([const { Vec::new() }; CLASS_COUNT]);

/// Allocates `bytes` zeroed bytes aligned to [`BLOCK_BYTES`]. Free them with [`release`] and the same length.
pub(super) fn obtain(bytes: usize) -> NonNull<u8> {
    assert!(bytes > 0 && bytes.is_multiple_of(BLOCK_BYTES), "{bytes} bytes are no whole blocks");
    let address = match class_of(bytes) {
        Some(class) => {
            let slot = take_slot(class);
            // SAFETY: the slot is ours alone and at least `bytes` long.
            unsafe { slot.as_ptr().write_bytes(0, bytes) };
            slot
        }
        None if bytes < SLOT_BYTES_MIN => {
            let layout = layout_of(bytes);
            // SAFETY: the layout has a size above zero.
            let address = unsafe { alloc_zeroed(layout) };
            NonNull::new(address).unwrap_or_else(|| handle_alloc_error(layout))
        }
        None => {
            let address = allocate_huge(layout_of(bytes));
            // SAFETY: just allocated with this length.
            unsafe { address.as_ptr().write_bytes(0, bytes) };
            address
        }
    };
    assert_eq!(address.as_ptr() as usize % BLOCK_BYTES, 0, "the allocator broke the alignment");
    address
}

/// Frees memory of [`obtain`].
///
/// # Safety
/// `address` came from [`obtain`] with the same `bytes`, was not given back since, and nobody uses it.
pub(super) unsafe fn release(address: NonNull<u8>, bytes: usize) {
    match class_of(bytes) {
        Some(class) => {
            let mut free = free_slots();
            free[class].push(address.as_ptr() as usize);
            let idle = idle_chunk(&mut free[class], SLOT_BYTES_MIN << class);
            drop(free);
            if let Some(chunk) = idle {
                // SAFETY: allocated in `take_slot` with this layout; all its slots were free and are forgotten.
                unsafe { dealloc(chunk as *mut u8, chunk_layout()) }
            }
        }
        // SAFETY: allocated in `obtain` with the same layout; the rest is the caller's promise.
        None => unsafe { dealloc(address.as_ptr(), layout_of(bytes)) },
    }
}

/// Removes the chunk of the last freed slot from the list, if all its slots are free and enough other chunks are idle.
fn idle_chunk(free: &mut Vec<usize>, slot_bytes: usize) -> Option<usize> {
    let slots_per_chunk = CHUNK_BYTES / slot_bytes;
    if free.len() <= IDLE_CHUNKS_MAX * slots_per_chunk {
        return None;
    }
    let chunk_of = |slot: usize| slot & !(CHUNK_BYTES - 1);
    let is_idle = |chunk| free.iter().filter(|slot| chunk_of(**slot) == chunk).count() == slots_per_chunk;
    // Other chunks were checked when their own last slot was freed.
    let chunk = free.last().map(|slot| chunk_of(*slot)).filter(|chunk| is_idle(*chunk))?;
    free.retain(|slot| chunk_of(*slot) != chunk);
    Some(chunk)
}

fn chunk_layout() -> Layout {
    Layout::from_size_align(CHUNK_BYTES, CHUNK_BYTES).expect("a constant")
}

fn class_of(bytes: usize) -> Option<usize> {
    let is_slot = (SLOT_BYTES_MIN..=SLOT_BYTES_MAX).contains(&bytes);
    is_slot.then(|| (bytes.next_power_of_two() / SLOT_BYTES_MIN).ilog2() as usize)
}

/// The layout of allocations that are not slots.
fn layout_of(bytes: usize) -> Layout {
    let alignment = if bytes > SLOT_BYTES_MAX { CHUNK_BYTES } else { BLOCK_BYTES };
    Layout::from_size_align(bytes, alignment).expect("buffer size within isize")
}

fn free_slots() -> MutexGuard<'static, [Vec<usize>; CLASS_COUNT]> {
    FREE.lock().expect("no holder panics")
}

fn take_slot(class: usize) -> NonNull<u8> {
    let mut free = free_slots();
    let slots = &mut free[class];
    if slots.is_empty() {
        let start = allocate_huge(chunk_layout()).as_ptr() as usize;
        let slot_bytes = SLOT_BYTES_MIN << class;
        slots.extend((start..start + CHUNK_BYTES).step_by(slot_bytes).rev());
    }
    let slot = slots.pop().expect("a chunk has slots");
    NonNull::new(slot as *mut u8).expect("slots lie in chunks")
}

/// Allocates uninitialized memory and asks the kernel for huge pages.
fn allocate_huge(layout: Layout) -> NonNull<u8> {
    // SAFETY: the callers' layouts have sizes above zero.
    let address = unsafe { alloc(layout) };
    let Some(address) = NonNull::new(address) else { handle_alloc_error(layout) };
    // Without huge pages the kernel uses small ones.
    crate::platform::advise_huge_pages(address.addr().get()..address.addr().get() + layout.size());
    address
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_their_places() {
        let check = |bytes: usize, class: Option<usize>| assert_eq!(class_of(bytes), class, "{bytes}");
        check(4096, None);
        check(64 * 1024, Some(0));
        check(68 * 1024, Some(1));
        check(512 * 1024, Some(3));
        check(1024 * 1024, Some(4));
        check(1028 * 1024, None);
    }

    #[test]
    fn idle_chunks_beyond_the_bound_are_given_back() {
        const SLOT_BYTES: usize = CHUNK_BYTES / 4;
        let slots = |chunk: usize, count: usize| {
            (0..count).map(move |slot| chunk * CHUNK_BYTES + slot * SLOT_BYTES).collect::<Vec<_>>()
        };
        let check = |mut free: Vec<usize>, expected: Option<usize>, left: usize| {
            assert_eq!(idle_chunk(&mut free, SLOT_BYTES), expected, "{free:x?}");
            assert_eq!(free.len(), left, "slots that stay");
        };
        check(slots(1, 4), None, 4);
        check([slots(1, 4), slots(2, 4)].concat(), None, 8);
        // The last one to come back completes its chunk.
        check([slots(1, 4), slots(2, 4), slots(3, 4)].concat(), Some(3 * CHUNK_BYTES), 8);
        // One slot of the last chunk is in use; then the last freed slot belongs to another chunk.
        check([slots(1, 4), slots(2, 4), slots(3, 3)].concat(), None, 11);
        check([slots(3, 4), slots(2, 4), slots(1, 1)].concat(), None, 9);
    }

    #[test]
    fn memory_is_zeroed_when_it_is_used_again() {
        // A size that no other test of this process uses.
        let bytes = 260 * 1024;
        for _ in 0..20 {
            let address = obtain(bytes);
            // SAFETY: obtained with this length and not yet released.
            unsafe {
                let content = std::slice::from_raw_parts_mut(address.as_ptr(), bytes);
                assert!(content.iter().all(|byte| *byte == 0), "old content shows");
                content.fill(0xee);
                release(address, bytes);
            }
        }
    }
}
