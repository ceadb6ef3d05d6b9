//! A ring buffer of the most recent log entries in their wire format, for replicating and applying them without disk
//! reads. It does not allocate once it has reached its working size.
//!
//! ```text
//! bytes   ┌──────────┬───────┬───────┬───────┬ ─ ─ ┐     an entry never wraps: a range is one slice, or two
//!         │ newest   │ free  │ oldest│  ...  │ gap │
//!         └──────────┴───────┴───────┴───────┴ ─ ─ ┘
//! ```

use std::collections::VecDeque;

use tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
use tidemill_journal::EntryHeader;

/// Entries have the same alignment as in messages.
const ALIGNMENT: usize = 8;
const BYTES_MIN: usize = 256 * 1024;
/// Large enough for any entry.
const BYTES_MAX: usize = JOURNAL_WRITE_BYTES_MAX;

/// A contiguous range of recent entries.
#[derive(Debug, Default)]
pub struct EntryCache {
    bytes: Vec<u8>,
    /// The start and end offset of each entry, including padding, oldest first.
    slots: VecDeque<(usize, usize)>,
    first_index: u64,
}

impl EntryCache {
    /// The size of the buffer, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Adds an entry. If it does not follow the last one, the cache is cleared first. The oldest entries are evicted to
    /// make space, but the buffer grows up to its limit instead of evicting those from `retain_from` on.
    pub fn push(&mut self, header: &EntryHeader, payload: &[u8], retain_from: u64) {
        self.put(header.index, &header.encoded(), payload, retain_from);
    }

    fn put(&mut self, index: u64, header_bytes: &[u8], payload: &[u8], retain_from: u64) {
        if index != self.next_index() {
            self.slots.clear();
        }
        let length = (header_bytes.len() + payload.len()).next_multiple_of(ALIGNMENT);
        if length > BYTES_MAX {
            return self.slots.clear();
        }
        let start = loop {
            match self.free_offset(length) {
                Some(start) => break start,
                None if self.bytes.len() < BYTES_MAX
                    && (self.slots.is_empty() || self.first_index >= retain_from) =>
                {
                    self.grow(length);
                }
                None => {
                    assert!(self.slots.pop_front().is_some(), "an empty ring has enough space");
                    self.first_index += 1;
                }
            }
        };
        let (to_header, rest) = self.bytes[start..start + length].split_at_mut(header_bytes.len());
        let (to_payload, padding) = rest.split_at_mut(payload.len());
        to_header.copy_from_slice(header_bytes);
        to_payload.copy_from_slice(payload);
        padding.fill(0);
        if self.slots.is_empty() {
            self.first_index = index;
        }
        self.slots.push_back((start, start + length));
    }

    fn free_offset(&self, length: usize) -> Option<usize> {
        let capacity = self.bytes.len();
        let (Some(oldest), Some(newest)) = (self.slots.front(), self.slots.back()) else {
            return (length <= capacity).then_some(0);
        };
        if newest.0 >= oldest.0 {
            if newest.1 + length <= capacity {
                return Some(newest.1);
            }
            return (length <= oldest.0).then_some(0);
        }
        (newest.1 + length <= oldest.0).then_some(newest.1)
    }

    fn grow(&mut self, length: usize) {
        let bytes = (self.bytes.len() * 2).max(length.next_power_of_two()).clamp(BYTES_MIN, BYTES_MAX);
        let old = std::mem::replace(&mut self.bytes, vec![0; bytes]);
        let mut end = 0;
        for slot in &mut self.slots {
            let length = slot.1 - slot.0;
            self.bytes[end..end + length].copy_from_slice(&old[slot.0..slot.1]);
            *slot = (end, end + length);
            end += length;
        }
    }

    /// The index that follows the last cached entry.
    fn next_index(&self) -> u64 {
        self.first_index + self.slots.len() as u64
    }

    /// Removes the entries after `index`.
    pub fn truncate_after(&mut self, index: u64) {
        while !self.slots.is_empty() && self.next_index() > index + 1 {
            self.slots.pop_back();
        }
    }

    /// Whether the entry is cached.
    pub fn holds(&self, index: u64) -> bool {
        !self.slots.is_empty() && index >= self.first_index && index < self.next_index()
    }

    /// The entry at `index`, including padding.
    pub fn entry(&self, index: u64) -> Option<&[u8]> {
        let at = self.holds(index).then(|| (index - self.first_index) as usize)?;
        let (start, end) = self.slots[at];
        Some(&self.bytes[start..end])
    }

    /// The padded entries `first..=last`. The second slice is empty unless the range wraps around.
    pub fn range(&self, first: u64, last: u64) -> Option<(&[u8], &[u8])> {
        if first > last || !self.holds(first) || !self.holds(last) {
            return None;
        }
        let at = |index: u64| self.slots[(index - self.first_index) as usize];
        let (start, end) = (at(first).0, at(last).1);
        if start < end {
            return Some((&self.bytes[start..end], &[]));
        }
        let wraps = (first..last).find(|index| at(index + 1).0 < at(*index).0).expect("it wraps somewhere");
        Some((&self.bytes[start..at(wraps).1], &self.bytes[at(wraps + 1).0..end]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_core::random::Random;

    fn entry(index: u64, length: usize) -> Vec<u8> {
        (0..length).map(|at| (index * 7 + at as u64) as u8).collect()
    }

    #[test]
    fn ranges_match_the_pushed_entries() {
        for seed in 0..12 {
            let mut random = Random::new(seed);
            let (mut recent, mut model) = (EntryCache::default(), Vec::new());
            for _ in 0..600 {
                if random.below(10) == 0 && !model.is_empty() {
                    let keep = random.below(model.len() as u64 + 1) as usize;
                    model.truncate(keep);
                    recent.truncate_after(keep as u64);
                }
                let index = model.len() as u64 + 1;
                let bytes = entry(index + seed, 64 + random.below(6000) as usize);
                let (header_bytes, payload) = bytes.split_at(64);
                recent.put(
                    index,
                    header_bytes,
                    payload,
                    if seed % 2 == 0 { index } else { index.saturating_sub(90) },
                );
                model.push(bytes);
                let first = index - random.below(index.min(20));
                let last = first + random.below(index - first + 1);
                let Some((left, right)) = recent.range(first, last) else {
                    assert!(!recent.holds(first));
                    continue;
                };
                let expected: Vec<u8> = model[first as usize - 1..last as usize]
                    .iter()
                    .flat_map(|bytes| {
                        let pad = bytes.len().next_multiple_of(8) - bytes.len();
                        bytes.iter().copied().chain(std::iter::repeat_n(0, pad))
                    })
                    .collect();
                assert!([left, right].concat() == expected, "seed {seed}: {first}..={last}");
            }
            assert!(recent.holds(model.len() as u64));
        }
    }
}
