//! A hint that a large buffer should use huge pages. It has no effect until the program has installed an advisor.

use std::ops::Range;
use std::sync::OnceLock;

/// A smaller buffer may not contain a whole huge page.
const BUFFER_BYTES_MIN: usize = 4 << 20;

static ADVISOR: OnceLock<fn(Range<usize>)> = OnceLock::new();

/// Sets the function that receives the addresses of large buffers. Only the first call has an effect.
pub fn set_advisor(advisor: fn(Range<usize>)) {
    let _ = ADVISOR.set(advisor);
}

/// Asks for huge pages for a large buffer, before it is filled. The first access to each page enters the kernel, which takes
/// a fifth of the time with pages of 2 MiB.
pub fn prefer_huge_pages<T>(buffer: &Vec<T>) {
    let (start, bytes) = (buffer.as_ptr().addr(), buffer.capacity().saturating_mul(size_of::<T>()));
    if let Some(advise) = ADVISOR.get().filter(|_| bytes >= BUFFER_BYTES_MIN) {
        advise(start..start + bytes);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn only_large_buffers_reach_the_advisor() {
        static ADVISED: Mutex<Vec<Range<usize>>> = Mutex::new(Vec::new());
        set_advisor(|range| ADVISED.lock().unwrap().push(range));
        let buffers = [10, BUFFER_BYTES_MIN / 8].map(Vec::<u64>::with_capacity);
        buffers.iter().for_each(prefer_huge_pages);
        let start = buffers[1].as_ptr().addr();
        assert_eq!(*ADVISED.lock().unwrap(), Vec::from_iter(Some(start..start + BUFFER_BYTES_MIN)));
    }
}
