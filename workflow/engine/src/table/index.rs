//! The hash index of a table. It uses linear hashing, so that each insertion does a little of the work of growing.
//!
//! ```text
//! heads    bucket -> first slot of its chain      grown by one bucket whenever there are more slots than buckets
//! slot     its hash, and the next slot of the chain
//! ```
//!
//! A hash table that doubles its size moves all entries at once. With a million rows that is a pause of 20 ms for all
//! clients of the partition. Here a new bucket takes entries from one older bucket.

use super::pool::Pool;
use tidemill_base::huge_pages::prefer_huge_pages;

pub(super) const NONE: u32 = u32::MAX;
const CHUNK_LENGTH: usize = 1024;

/// A slot that can be linked into the chain of a bucket.
pub(super) trait Linked: Copy {
    fn hash(&self) -> u32;
    fn next(&self) -> u32;
    fn set_next(&mut self, next: u32);
    /// Whether the slot has a row.
    fn is_used(&self) -> bool;
}

/// A slot while the index is built.
#[derive(Clone, Copy, Default)]
struct Entry {
    hash: u32,
    slot: u32,
}

#[derive(Default, Debug)]
pub(super) struct Index {
    chunks: Vec<Box<[u32]>>,
    bucket_count: usize,
    length: usize,
}

impl Index {
    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// The bytes of used buckets and the allocated bytes.
    pub(super) fn bytes(&self) -> (usize, usize) {
        let chunks = self.chunks.len() * CHUNK_LENGTH * size_of::<u32>();
        (self.length * size_of::<u32>(), chunks)
    }

    /// The slot with this hash for which `matches` is true, in an index that is not empty.
    #[inline(always)]
    pub(super) fn find<S: Linked>(
        &self,
        slots: &Pool<S>,
        hash: u32,
        matches: impl Fn(&S) -> bool,
    ) -> Option<u32> {
        let mut number = *self.head(self.bucket(hash));
        while number != NONE {
            let slot = slots.get(number);
            if slot.hash() == hash && matches(slot) {
                return Some(number);
            }
            number = slot.next();
        }
        None
    }

    /// Adds a slot that is not in the index.
    pub(super) fn insert<S: Linked>(&mut self, slots: &mut Pool<S>, number: u32) {
        if self.length == self.bucket_count {
            self.split(slots);
        }
        let bucket = self.bucket(slots.get(number).hash());
        self.push(slots, bucket, number);
        self.length += 1;
    }

    /// Adds all used slots to an empty index. Returns false if `is_same` is true for two of them.
    ///
    /// The buckets are there from the beginning, so that no slot moves. They are filled chunk by chunk, because each access
    /// to a random bucket of a large index would wait for memory.
    pub(super) fn build<S: Linked>(&mut self, slots: &mut Pool<S>, is_same: impl Fn(&S, &S) -> bool) -> bool {
        assert_eq!(self.length, 0, "an index is built once");
        (self.length, self.bucket_count) = (slots.live_count(), slots.live_count());
        let (entries, ends) = self.entries_by_chunk(slots);
        assert_eq!(entries.len(), self.length, "a used slot has a row");
        let (mut is_unique, mut start) = (true, 0);
        // The next entry in the chain of each entry of a chunk.
        let mut next: Vec<u32> = Vec::new();
        for end in ends {
            let entries = &entries[start..end];
            let mut firsts = [NONE; CHUNK_LENGTH];
            next.clear();
            for (place, entry) in entries.iter().enumerate() {
                let first = &mut firsts[self.bucket(entry.hash) % CHUNK_LENGTH];
                let mut other = *first;
                while other != NONE {
                    let known = entries[other as usize];
                    if known.hash == entry.hash {
                        is_unique &= !is_same(slots.get(known.slot), slots.get(entry.slot));
                    }
                    other = next[other as usize];
                }
                let behind = if *first == NONE { NONE } else { entries[*first as usize].slot };
                slots.get_mut(entry.slot).set_next(behind);
                next.push(*first);
                *first = place as u32;
            }
            let head = |first: u32| if first == NONE { NONE } else { entries[first as usize].slot };
            self.chunks.push(firsts.iter().map(|first| head(*first)).collect());
            start = end;
        }
        is_unique
    }

    /// The used slots in the order of their chunks, and where the entries of each chunk end.
    fn entries_by_chunk<S: Linked>(&self, slots: &Pool<S>) -> (Vec<Entry>, Vec<usize>) {
        let used = || {
            let entries = (0..slots.end()).map(|number| (slots.get(number), number));
            entries
                .filter(|(slot, _)| slot.is_used())
                .map(|(slot, number)| Entry { hash: slot.hash(), slot: number })
        };
        let chunk_of = |entry: Entry| self.bucket(entry.hash) / CHUNK_LENGTH;
        let mut places = vec![0; self.bucket_count.div_ceil(CHUNK_LENGTH)];
        used().for_each(|entry| places[chunk_of(entry)] += 1);
        let mut start = 0;
        for place in &mut places {
            start += std::mem::replace(place, start);
        }
        let mut entries = Vec::with_capacity(start);
        prefer_huge_pages(&entries);
        entries.resize(start, Entry::default());
        for entry in used() {
            let place = &mut places[chunk_of(entry)];
            entries[*place] = entry;
            *place += 1;
        }
        (entries, places)
    }

    /// Removes a slot that is in the index.
    pub(super) fn remove<S: Linked>(&mut self, slots: &mut Pool<S>, number: u32) {
        let slot = *slots.get(number);
        let bucket = self.bucket(slot.hash());
        let mut before = *self.head(bucket);
        self.length -= 1;
        if before == number {
            *self.head_mut(bucket) = slot.next();
            return;
        }
        loop {
            assert_ne!(before, NONE, "the slot is in the chain of its bucket");
            let next = slots.get(before).next();
            if next == number {
                slots.get_mut(before).set_next(slot.next());
                return;
            }
            before = next;
        }
    }

    #[inline]
    fn bucket(&self, hash: u32) -> usize {
        let mask = self.bucket_count.next_power_of_two() - 1;
        let bucket = hash as usize & mask;
        // The slots of a bucket that does not exist yet are in the corresponding bucket of the lower half.
        if bucket < self.bucket_count { bucket } else { bucket & (mask >> 1) }
    }

    #[inline]
    fn head(&self, bucket: usize) -> &u32 {
        &self.chunks[bucket / CHUNK_LENGTH][bucket % CHUNK_LENGTH]
    }

    #[inline]
    fn head_mut(&mut self, bucket: usize) -> &mut u32 {
        &mut self.chunks[bucket / CHUNK_LENGTH][bucket % CHUNK_LENGTH]
    }

    #[inline(always)]
    fn push<S: Linked>(&mut self, slots: &mut Pool<S>, bucket: usize, number: u32) {
        slots.get_mut(number).set_next(*self.head(bucket));
        *self.head_mut(bucket) = number;
    }

    /// Adds a bucket and moves its slots from the older bucket that had them.
    fn split<S: Linked>(&mut self, slots: &mut Pool<S>) {
        let new = self.bucket_count;
        if new.is_multiple_of(CHUNK_LENGTH) {
            self.chunks.push(vec![NONE; CHUNK_LENGTH].into_boxed_slice());
        }
        self.bucket_count += 1;
        if new == 0 {
            return;
        }
        let old = new - (1 << new.ilog2());
        let mut number = std::mem::replace(self.head_mut(old), NONE);
        while number != NONE {
            let slot = *slots.get(number);
            let bucket = self.bucket(slot.hash());
            assert!(bucket == old || bucket == new, "a split concerns two buckets");
            self.push(slots, bucket, number);
            number = slot.next();
        }
    }
}
