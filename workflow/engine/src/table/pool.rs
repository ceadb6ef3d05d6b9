//! A pool of nodes that are addressed by number. Nodes are allocated in chunks, reused and never moved.
//!
//! ```text
//! chunk    0   1   2   3  ...                each has room for twice as many as the one before, up to 32 MiB
//! items   16  32  64 128  ...
//! ```
//!
//! A small table thus takes little memory, and the list of chunks of a large one stays in the processor's cache. The
//! memory of a chunk is touched item by item: a large one costs nothing when it is allocated.

use tidemill_base::huge_pages::prefer_huge_pages;

const SHIFT_FIRST: u32 = 4;
const CHUNK_BYTES_MAX: usize = 32 << 20;

/// A pool of items of one type.
#[derive(Debug)]
pub(super) struct Pool<T> {
    chunks: Vec<Vec<T>>,
    free: Vec<u32>,
    live_count: usize,
    item_count: usize,
}

impl<T: Copy> Pool<T> {
    /// The binary logarithm of the length of the longest chunks.
    const SHIFT_LAST: u32 = {
        let longest = (CHUNK_BYTES_MAX / size_of::<T>()).ilog2();
        if longest > SHIFT_FIRST { longest } else { SHIFT_FIRST }
    };

    pub(super) const fn new() -> Self {
        Self { chunks: Vec::new(), free: Vec::new(), live_count: 0, item_count: 0 }
    }

    /// The chunk of an item and its index there.
    #[inline]
    fn place(number: u32) -> (usize, usize) {
        // Counted from 16, the numbers of a chunk of 2^n items begin at 2^n.
        let counted = number as usize + (1 << SHIFT_FIRST);
        let shift = counted.ilog2();
        if shift <= Self::SHIFT_LAST {
            return ((shift - SHIFT_FIRST) as usize, counted - (1 << shift));
        }
        let rest = counted - (2 << Self::SHIFT_LAST);
        let chunk = (Self::SHIFT_LAST - SHIFT_FIRST + 1) as usize + (rest >> Self::SHIFT_LAST);
        (chunk, rest & ((1 << Self::SHIFT_LAST) - 1))
    }

    #[cold]
    fn grow(&mut self) {
        let length = 1 << (self.chunks.len() as u32 + SHIFT_FIRST).min(Self::SHIFT_LAST);
        assert_eq!(
            Self::place(self.item_count as u32),
            (self.chunks.len(), 0),
            "numbers go on with the new chunk"
        );
        let chunk = Vec::with_capacity(length);
        prefer_huge_pages(&chunk);
        self.chunks.push(chunk);
    }

    #[inline(always)]
    pub(super) fn insert(&mut self, item: T) -> u32 {
        self.live_count += 1;
        if let Some(number) = self.free.pop() {
            *self.get_mut(number) = item;
            return number;
        }
        let number = u32::try_from(self.item_count).expect("numbers have 32 bits");
        if Self::place(number).0 == self.chunks.len() {
            self.grow();
        }
        self.chunks.last_mut().expect("the pool has grown").push(item);
        self.item_count += 1;
        number
    }

    pub(super) fn remove(&mut self, number: u32) {
        assert!(self.live_count > 0, "a node was freed twice");
        self.live_count -= 1;
        self.free.push(number);
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> &T {
        let (chunk, index) = Self::place(number);
        &self.chunks[chunk][index]
    }

    #[inline]
    pub(super) fn get_mut(&mut self, number: u32) -> &mut T {
        let (chunk, index) = Self::place(number);
        &mut self.chunks[chunk][index]
    }

    /// An upper bound of all numbers that the pool has returned.
    pub(super) fn end(&self) -> u32 {
        self.item_count as u32
    }

    /// The number of used items.
    pub(super) fn live_count(&self) -> usize {
        self.live_count
    }

    /// The bytes of used items and the allocated bytes.
    pub(super) fn bytes(&self) -> (usize, usize) {
        let allocated = self.item_count * size_of::<T>() + self.free.capacity() * size_of::<u32>();
        (self.live_count * size_of::<T>(), allocated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_has_a_place_of_its_own() {
        let mut pool = Pool::new();
        let count = 200_000u64;
        for item in 0..count {
            assert_eq!(u64::from(pool.insert(item)), item, "numbers are given in order");
        }
        assert!((0..count).all(|item| *pool.get(item as u32) == item));
        assert!(pool.end() as usize >= count as usize && pool.bytes().1 < count as usize * 13);
    }
}
