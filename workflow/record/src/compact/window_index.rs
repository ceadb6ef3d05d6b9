//! Finds where the bytes at an offset have occurred in an earlier record of the entry.

use std::ops::Range;

/// The length of the byte sequences that are indexed.
pub(super) const WINDOW_BYTES: usize = 16;
const SLOT_COUNT_MAX: usize = 16 << 10;
/// No body begins at this offset.
const EMPTY: u32 = 0;

/// A hash table of windows, which are sampled at a stride that is a power of two.
#[derive(Debug, Default)]
pub(super) struct WindowIndex {
    slots: Vec<u32>,
}

impl WindowIndex {
    pub(super) fn clear(&mut self) {
        self.slots.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn insert(&mut self, records: &[u8], range: Range<usize>) {
        let capacity = records.len().next_power_of_two();
        self.slots.resize((capacity / WINDOW_BYTES).min(SLOT_COUNT_MAX), EMPTY);
        let stride = capacity / self.slots.len();
        let mut offset = range.start;
        while let Some(window) = records.get(offset..range.end).and_then(<[u8]>::first_chunk) {
            let index = self.slot_of(window);
            // In repetitive data, the first occurrence gives the longest match.
            let slot = &mut self.slots[index];
            *slot = std::hint::select_unpredictable(*slot == EMPTY, offset as u32, *slot);
            offset += stride;
        }
    }

    /// The offset of an earlier occurrence.
    #[inline]
    pub(super) fn find(&self, records: &[u8], window: &[u8; WINDOW_BYTES]) -> Option<usize> {
        let offset = self.slots[self.slot_of(window)] as usize;
        (records[offset..].first_chunk() == Some(window)).then_some(offset)
    }

    #[inline]
    fn slot_of(&self, window: &[u8; WINDOW_BYTES]) -> usize {
        let bytes = u128::from_le_bytes(*window);
        let low = (bytes as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let high = ((bytes >> 64) as u64).wrapping_mul(0xc2b2_ae3d_27d4_eb4f);
        ((low ^ high) >> (u64::BITS - self.slots.len().trailing_zeros())) as usize
    }
}
