//! Advice for the kernel and the allocator about large buffers and free memory.
#![allow(unsafe_code)]

/// The usual size of a page.
const PAGE_BYTES: usize = 4096;
/// Smaller buffers hold no whole huge page for sure.
const HUGE_BUFFER_BYTES: usize = 4 << 20;

/// Asks for huge pages behind a large buffer, before it is filled. The first access to each page enters the kernel. With
/// pages of 2 MiB that takes a fifth of the time.
pub fn prefer_huge_pages<T>(buffer: &Vec<T>) {
    let byte_count = buffer.capacity().saturating_mul(size_of::<T>());
    if byte_count < HUGE_BUFFER_BYTES || cfg!(miri) {
        return;
    }
    // Whole pages, so that the ranges of buffers beside each other become one.
    let start = buffer.as_ptr().addr() / PAGE_BYTES * PAGE_BYTES;
    let end = (buffer.as_ptr().addr() + byte_count).next_multiple_of(PAGE_BYTES);
    // SAFETY: these pages are mapped, because the buffer lies in them. The advice changes no content, and neither do its
    // failures, which are ignored: an old kernel knows no huge pages.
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
        for length in [0, 10, HUGE_BUFFER_BYTES, 3 * HUGE_BUFFER_BYTES + 5] {
            let mut buffer = vec![7u8; length];
            prefer_huge_pages(&buffer);
            assert!(buffer.iter().all(|byte| *byte == 7), "{length}");
            buffer.fill(8);
            assert_eq!(buffer.last().copied(), (length > 0).then_some(8));
        }
    }
}
