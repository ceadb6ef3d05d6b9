//! Advice for the kernel and the allocator about large buffers and free memory.
#![allow(unsafe_code)]

use std::ops::Range;

/// Asks for huge pages for these addresses. An old kernel ignores the advice.
pub fn advise_huge_pages(addresses: Range<usize>) {
    // The range is extended to whole pages, so that the ranges of adjacent buffers are merged.
    let page_bytes = crate::platform::page_size();
    let (start, end) =
        (addresses.start / page_bytes * page_bytes, addresses.end.next_multiple_of(page_bytes));
    // SAFETY: the advice changes no content, and fails for addresses that are not mapped.
    let _ =
        unsafe { libc::madvise(std::ptr::without_provenance_mut(start), end - start, libc::MADV_HUGEPAGE) };
}

/// Makes the allocator return freed blocks of at least `bytes` to the kernel at once, and keep at most twice as much at
/// the end of each thread's heap, where [`release_free_memory`] does not reach. By default glibc raises both thresholds
/// as it sees large blocks, up to 32 MiB and 64 MiB.
///
/// It also disables glibc's fast bins. Small blocks in them are not merged when they are freed, so a heap that was full of
/// such blocks never shrinks.
pub fn limit_retained_memory(bytes: usize) {
    #[cfg(all(target_env = "gnu", not(miri)))]
    if let Ok(trim_bytes) = libc::c_int::try_from(bytes.saturating_mul(2)) {
        // SAFETY: the calls only set parameters of the allocator, under its lock. It ignores values out of range.
        unsafe {
            libc::mallopt(libc::M_MMAP_THRESHOLD, trim_bytes / 2);
            libc::mallopt(libc::M_TRIM_THRESHOLD, trim_bytes);
            libc::mallopt(libc::M_MXFAST, 0);
        }
    }
    let _ = bytes;
}

/// Returns the allocator's free pages to the kernel. Until then they count as memory of this process.
pub fn release_free_memory() {
    #[cfg(all(target_env = "gnu", not(miri)))]
    // SAFETY: the function is thread-safe and touches only memory that is free.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_changes_no_content() {
        for length in [0, 10, 4 << 20, (12 << 20) + 5] {
            let mut buffer = vec![7u8; length];
            advise_huge_pages(buffer.as_ptr().addr()..buffer.as_ptr().addr() + length);
            assert!(buffer.iter().all(|byte| *byte == 7), "{length}");
            buffer.fill(8);
            assert_eq!(buffer.last().copied(), (length > 0).then_some(8));
        }
    }
}
