//! The memory of rows: reusable blocks of fixed size classes, allocated in chunks.
//!
//! ```text
//! classes   32 40 48 56 64 80 96 112 128 ... 16 MiB     (four per doubling: at most a fifth of a block is wasted)
//! chunk     8 blocks at first, doubling up to 32 MiB; blocks from 64 KiB on have a chunk each
//! location  (chunk, offset); the class follows from the row's length
//! ```
//!
//! The memory of a chunk is touched block by block. Free small blocks remain allocated until memory is short. Then rows
//! move out of chunks that are mostly free. Free large blocks remain allocated up to [`LARGE_RETAINED_BYTES`],
//! so that a constant load of large rows does not allocate. Further ones are released.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use tidemill_base::huge_pages::prefer_huge_pages;

/// The maximal size of a row, bytes. It exceeds the size of a record.
pub(super) const BLOCK_BYTES_MAX: usize = 16 << 20;
const BLOCK_BYTES_MIN: usize = 32;
/// Blocks from this size on have a chunk of their own, which can be released.
const LARGE_BYTES: usize = 64 << 10;
const CHUNK_BYTES_MAX: usize = 32 << 20;
const CHUNK_BLOCK_COUNT_FIRST: usize = 8;
/// The maximal size of free large blocks that remain allocated, bytes.
const LARGE_RETAINED_BYTES: usize = 4 << 20;
/// A class with fewer free bytes keeps its free chunks.
const RELEASED_FREE_BYTES_MIN: usize = 256 << 10;
/// The size of the rows that one release moves, bytes. The rows of the last chunk can exceed it.
const MOVED_BYTES_MAX: usize = 16 << 20;
/// Moving rows has to free this much for each location that is searched, bytes.
const FREED_BYTES_PER_LOCATION_MIN: usize = 16;
const CLASS_COUNT: usize = class_of(BLOCK_BYTES_MAX) + 1;

/// The location of a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct RowLocation {
    /// The number of the chunk and one, so that an `Option` takes no more memory.
    chunk_after: NonZeroU32,
    offset: u32,
    length: u32,
}

impl RowLocation {
    fn new(chunk: u32, offset: u32, length: usize) -> Self {
        let chunk_after = NonZeroU32::new(chunk + 1).expect("chunk numbers are small");
        Self { chunk_after, offset, length: length as u32 }
    }

    fn chunk(self) -> u32 {
        self.chunk_after.get() - 1
    }
}

/// The size class for `length` bytes.
const fn class_of(length: usize) -> usize {
    if length <= BLOCK_BYTES_MIN {
        return 0;
    }
    let power = (length - 1).ilog2();
    let quarters = (length - 1) >> (power - 2) & 3;
    ((power - BLOCK_BYTES_MIN.ilog2()) as usize) * 4 + quarters + 1
}

const fn block_bytes(class: usize) -> usize {
    let doubled = BLOCK_BYTES_MIN << (class / 4);
    doubled + doubled / 4 * (class % 4)
}

#[derive(Default, Debug)]
struct Class {
    /// The chunks that have free blocks.
    free_chunks: Vec<u32>,
    chunk_count: usize,
    /// The newest chunk, and how many of its blocks were never used.
    newest_chunk: u32,
    unused_count: usize,
}

/// The free blocks of a chunk. Each one starts with the offset of the next.
#[derive(Default, Debug)]
struct FreeList {
    first: u32,
    count: u32,
}

/// The rows of one table.
#[derive(Debug)]
pub(super) struct Slab {
    /// Each ends with its last block that was ever used.
    chunks: Vec<Vec<u8>>,
    /// By chunk.
    free: Vec<FreeList>,
    vacant_chunks: Vec<u32>,
    /// Boxed, because the state with all its tables is built on the stack.
    classes: Box<[Class; CLASS_COUNT]>,
    used_bytes: usize,
    /// Memory of all blocks that were ever used, except for released ones.
    touched_bytes: usize,
    large_free_bytes: usize,
}

impl Slab {
    pub(super) fn new() -> Self {
        Self {
            chunks: Vec::new(),
            free: Vec::new(),
            vacant_chunks: Vec::new(),
            classes: Box::new(std::array::from_fn(|_| Class::default())),
            used_bytes: 0,
            touched_bytes: 0,
            large_free_bytes: 0,
        }
    }

    /// The bytes of used blocks and the allocated bytes.
    pub(super) fn bytes(&self) -> (usize, usize) {
        // The engine asks for it often.
        let chunks = self.chunks.capacity() * size_of::<(Vec<u8>, FreeList)>();
        (self.used_bytes, self.touched_bytes + chunks)
    }

    /// The row at `location`.
    #[inline]
    pub(super) fn get(&self, location: RowLocation) -> &[u8] {
        &self.chunks[location.chunk() as usize][location.offset as usize..][..location.length as usize]
    }

    pub(super) fn insert(&mut self, row: &[u8]) -> RowLocation {
        assert!(row.len() <= BLOCK_BYTES_MAX, "a row of {} bytes exceeds the maximum", row.len());
        let class = class_of(row.len());
        self.used_bytes += block_bytes(class);
        let Some(&chunk) = self.classes[class].free_chunks.last() else { return self.append(class, row) };
        let free = &mut self.free[chunk as usize];
        let offset = free.first;
        let next =
            self.chunks[chunk as usize][offset as usize..].first_chunk().expect("a block holds an offset");
        *free = FreeList { first: u32::from_ne_bytes(*next), count: free.count - 1 };
        if free.count == 0 {
            self.classes[class].free_chunks.pop();
        }
        if block_bytes(class) >= LARGE_BYTES {
            self.large_free_bytes -= block_bytes(class);
        }
        let location = RowLocation::new(chunk, offset, row.len());
        self.block_mut(location).copy_from_slice(row);
        location
    }

    /// Replaces the row at `location`. The block is reused if the size class is the same.
    pub(super) fn replace(&mut self, location: RowLocation, row: &[u8]) -> RowLocation {
        if class_of(row.len()) == class_of(location.length as usize) {
            let location = RowLocation { length: row.len() as u32, ..location };
            self.block_mut(location).copy_from_slice(row);
            return location;
        }
        self.remove(location);
        self.insert(row)
    }

    pub(super) fn remove(&mut self, location: RowLocation) {
        let class = class_of(location.length as usize);
        let bytes = block_bytes(class);
        assert!(self.used_bytes >= bytes, "a block was freed twice");
        self.used_bytes -= bytes;
        if bytes < LARGE_BYTES {
            self.add_free(class, (location.chunk(), location.offset));
        } else if self.large_free_bytes + bytes <= LARGE_RETAINED_BYTES {
            self.large_free_bytes += bytes;
            self.add_free(class, (location.chunk(), location.offset));
        } else {
            self.chunks[location.chunk() as usize] = Vec::new();
            self.touched_bytes -= bytes;
            self.vacant_chunks.push(location.chunk());
        }
    }

    /// The chunks of small blocks that are at least half free: their class, their number and their free bytes.
    fn sparse_chunks(&self) -> Vec<(usize, u32, usize)> {
        let mut sparse = Vec::new();
        for (number, class) in self.classes[..class_of(LARGE_BYTES)].iter().enumerate() {
            let free_bytes = |index: u32| self.free[index as usize].count as usize * block_bytes(number);
            let chunks = class.free_chunks.iter().map(|&index| (number, index, free_bytes(index)));
            if chunks.clone().map(|(.., bytes)| bytes).sum::<usize>() >= RELEASED_FREE_BYTES_MIN {
                sparse.extend(
                    chunks.filter(|&(_, index, bytes)| 2 * bytes >= self.chunks[index as usize].len()),
                );
            }
        }
        sparse
    }

    /// Releases chunks that are mostly free, and moves their rows. If there are such rows, `update` is called with a function
    /// that it has to apply to the location of every row. It searches `location_count` places.
    pub(super) fn release_sparse_chunks(
        &mut self,
        location_count: usize,
        update: impl FnOnce(&mut dyn FnMut(&mut RowLocation)),
    ) {
        let sparse = self.sparse_chunks();
        let may_move = sparse.iter().map(|(.., bytes)| bytes).sum::<usize>()
            >= location_count * FREED_BYTES_PER_LOCATION_MIN;
        let (mut released, mut moved_bytes) = (BTreeMap::new(), 0);
        for (number, index, free_bytes) in sparse {
            let row_bytes = self.chunks[index as usize].len() - free_bytes;
            if row_bytes > 0 && (!may_move || moved_bytes >= MOVED_BYTES_MAX) {
                continue;
            }
            let (class, chunk) =
                (&mut self.classes[number], std::mem::take(&mut self.chunks[index as usize]));
            class.free_chunks.retain(|other| *other != index);
            if index == class.newest_chunk {
                class.unused_count = 0;
            }
            class.chunk_count -= 1;
            self.free[index as usize].count = 0;
            self.touched_bytes -= chunk.len();
            moved_bytes += row_bytes;
            released.insert(index, chunk);
        }
        if moved_bytes > 0 {
            let used_bytes = self.used_bytes;
            self.used_bytes -= moved_bytes;
            update(&mut |location| {
                if let Some(chunk) = released.get(&location.chunk()) {
                    *location = self.insert(&chunk[location.offset as usize..][..location.length as usize]);
                }
            });
            assert_eq!(self.used_bytes, used_bytes, "every row of a released chunk was moved");
        }
        self.vacant_chunks.extend(released.into_keys());
    }

    fn block_mut(&mut self, location: RowLocation) -> &mut [u8] {
        &mut self.chunks[location.chunk() as usize][location.offset as usize..][..location.length as usize]
    }

    /// Puts the row into a block that was never used.
    fn append(&mut self, class: usize, row: &[u8]) -> RowLocation {
        if self.classes[class].unused_count == 0 {
            self.grow(class);
        }
        self.classes[class].unused_count -= 1;
        self.touched_bytes += block_bytes(class);
        let number = self.classes[class].newest_chunk;
        let chunk = &mut self.chunks[number as usize];
        let offset = chunk.len();
        chunk.extend_from_slice(row);
        chunk.resize(offset + block_bytes(class), 0);
        RowLocation::new(number, offset as u32, row.len())
    }

    /// Allocates another chunk for `class`.
    #[cold]
    fn grow(&mut self, class: usize) {
        let bytes = block_bytes(class);
        let block_count = if bytes >= LARGE_BYTES {
            1
        } else {
            let doublings = self.classes[class].chunk_count.min(20);
            self.classes[class].chunk_count += 1;
            self.classes[class].free_chunks.reserve(doublings + 1);
            (CHUNK_BLOCK_COUNT_FIRST << doublings).min(CHUNK_BYTES_MAX / bytes)
        };
        let chunk = Vec::with_capacity(bytes * block_count);
        prefer_huge_pages(&chunk);
        let number = match self.vacant_chunks.pop() {
            Some(number) => {
                self.chunks[number as usize] = chunk;
                number
            }
            None => {
                self.chunks.push(chunk);
                self.free.push(FreeList::default());
                u32::try_from(self.chunks.len() - 1).expect("chunk numbers fit into 32 bits")
            }
        };
        (self.classes[class].newest_chunk, self.classes[class].unused_count) = (number, block_count);
    }

    #[inline(always)]
    fn add_free(&mut self, class: usize, (chunk, offset): (u32, u32)) {
        let free = &mut self.free[chunk as usize];
        if free.count == 0 {
            self.classes[class].free_chunks.push(chunk);
        }
        self.chunks[chunk as usize][offset as usize..][..size_of::<u32>()]
            .copy_from_slice(&free.first.to_ne_bytes());
        *free = FreeList { first: offset, count: free.count + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_classes_match_their_block_sizes() {
        for class in 0..CLASS_COUNT {
            let bytes = block_bytes(class);
            assert_eq!(class_of(bytes), class);
            if class + 1 < CLASS_COUNT {
                assert_eq!(class_of(bytes + 1), class + 1);
            }
        }
        assert_eq!(block_bytes(CLASS_COUNT - 1), BLOCK_BYTES_MAX);
    }

    #[test]
    fn chunks_are_released_although_a_few_rows_remain_in_each() {
        let mut slab = Slab::new();
        let mut rows: Vec<(RowLocation, Vec<u8>)> = Vec::new();
        for round in 0..6usize {
            for number in 0..5_000usize {
                let row = vec![(number + round) as u8; 500 + 700 * (number % 2)];
                rows.push((slab.insert(&row), row));
            }
            let peak = slab.bytes().1;
            let mut numbers = 0..;
            rows.extract_if(.., |_| numbers.next().unwrap() % 21 > 0 || round == 5)
                .for_each(|(location, _)| slab.remove(location));
            slab.release_sparse_chunks(rows.len(), |relocate| {
                rows.iter_mut().for_each(|(at, _)| relocate(at))
            });
            assert!(slab.bytes().1 < peak / 4, "round {round}: {:?} of {peak}", slab.bytes());
            rows.iter().for_each(|(location, row)| assert_eq!(slab.get(*location), row.as_slice()));
        }
        assert_eq!((slab.used_bytes, slab.touched_bytes), (0, 0));
    }

    #[test]
    fn large_blocks_are_released() {
        let mut slab = Slab::new();
        let row = vec![7u8; 1 << 20];
        let locations: Vec<RowLocation> = (0..20).map(|_| slab.insert(&row)).collect();
        locations.iter().for_each(|location| assert_eq!(slab.get(*location), row.as_slice()));
        locations.into_iter().for_each(|location| slab.remove(location));
        let (used, allocated) = slab.bytes();
        assert_eq!(used, 0);
        assert!(allocated <= LARGE_RETAINED_BYTES + 4096, "{allocated}");
        let location = slab.insert(&row);
        assert_eq!(slab.get(location), row.as_slice());
    }
}
