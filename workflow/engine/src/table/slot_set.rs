//! A set of the slots of a table, with a bit for each.

const WORD_SLOTS: u32 = u64::BITS;
/// One look passes over so many words at most.
const LOOKED_WORDS: usize = 8;

/// A set of slots.
#[derive(Default, Debug)]
pub(super) struct SlotSet {
    words: Vec<u64>,
}

impl SlotSet {
    #[inline(never)]
    pub(super) fn insert(&mut self, slot: u32) {
        let word = (slot / WORD_SLOTS) as usize;
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= 1 << (slot % WORD_SLOTS);
    }

    /// Removes a slot that was inserted at some time.
    #[inline(never)]
    pub(super) fn remove(&mut self, slot: u32) {
        self.words[(slot / WORD_SLOTS) as usize] &= !(1 << (slot % WORD_SLOTS));
    }

    /// `slot` if it is in the set. Else a later one, and none between them is in the set.
    pub(super) fn skip_absent(&self, slot: u32) -> u32 {
        let first = (slot / WORD_SLOTS) as usize;
        let mut mask = u64::MAX << (slot % WORD_SLOTS);
        for number in first..first + LOOKED_WORDS {
            let Some(word) = self.words.get(number) else { return u32::MAX };
            if word & mask != 0 {
                return number as u32 * WORD_SLOTS + (word & mask).trailing_zeros();
            }
            mask = u64::MAX;
        }
        ((first + LOOKED_WORDS) as u32).saturating_mul(WORD_SLOTS)
    }

    /// The allocated memory, bytes.
    pub(super) fn bytes(&self) -> usize {
        self.words.capacity() * size_of::<u64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_looks_find_all_slots_of_a_sparse_set() {
        let mut set = SlotSet::default();
        [0, 5, 63, 64, 511, 512, 50_000, 100_000].into_iter().for_each(|slot| set.insert(slot));
        [5, 50_000].into_iter().for_each(|slot| set.remove(slot));
        let (mut found, mut slot, mut look_count) = (Vec::new(), 0, 0);
        while slot != u32::MAX {
            let next = set.skip_absent(slot);
            found.extend((next == slot).then_some(slot));
            (slot, look_count) = (next.max(slot + 1), look_count + 1);
        }
        assert_eq!(found, [0, 63, 64, 511, 512, 100_000]);
        assert!(look_count < 220, "{look_count}");
    }
}
