//! Effects that are held until their entry is committed: responses, pushes, notices and commands for other partitions.
//!
//! They share one buffer, in log order, which does not allocate once it has reached its working size. The partition
//! bounds it by checking [`PendingEffects::byte_count`] before it accepts more work.

use std::collections::VecDeque;

use tidemill_core::invariant::{Violation, ensure};
use tidemill_engine::{Effect, Effects};
use tidemill_record::frame::FrameKind;

/// The kind and destination of an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EffectKind {
    /// A frame for a gateway thread, with the tag of its kind.
    Frame(u32),
    /// A record for the partition with this ID.
    Send(u32),
}

#[derive(Clone, Copy, Debug)]
struct Item {
    index: u64,
    kind: EffectKind,
    length: usize,
}

/// Effects in the order of their entries.
#[derive(Debug, Default)]
pub struct PendingEffects {
    items: VecDeque<Item>,
    bytes: Vec<u8>,
    released: usize,
}

impl PendingEffects {
    /// Adds the effects of the entry at `index`. Notifications come first, so that a poll after the response finds the new jobs.
    pub fn hold(&mut self, index: u64, effects: &Effects) {
        for bytes in effects.notifications() {
            self.push(index, EffectKind::Frame(FrameKind::JobsAvailable as u32), bytes);
        }
        for effect in effects.iter() {
            match effect {
                Effect::Frame(FrameKind::JobsAvailable, _) => {}
                Effect::Frame(kind, bytes) => self.push(index, EffectKind::Frame(kind as u32), bytes),
                Effect::Send(send) => {
                    self.push(index, EffectKind::Send(send.partition_id as u32), send.record)
                }
            }
        }
    }

    /// Adds one effect.
    pub fn push(&mut self, index: u64, kind: EffectKind, bytes: &[u8]) {
        assert!(self.items.back().is_none_or(|last| last.index <= index), "effects are added in log order");
        self.bytes.extend_from_slice(bytes);
        self.items.push_back(Item { index, kind, length: bytes.len() });
    }

    /// Passes the effects of the entries up to `committed` to `take`. If it returns `false`, that effect and all later
    /// ones stay queued.
    pub fn release(&mut self, committed: u64, mut take: impl FnMut(EffectKind, &[u8]) -> bool) {
        while let Some(item) = self.items.front().copied().filter(|item| item.index <= committed) {
            let end = self.released + item.length;
            if !take(item.kind, &self.bytes[self.released..end]) {
                break;
            }
            self.items.pop_front();
            self.released = end;
        }
        if self.items.is_empty() {
            assert_eq!(self.released, self.bytes.len(), "bytes without an item");
            self.bytes.clear();
            self.released = 0;
        } else if self.released * 2 > self.bytes.len() {
            self.bytes.copy_within(self.released.., 0);
            self.bytes.truncate(self.bytes.len() - self.released);
            self.released = 0;
        }
    }

    /// Whether an effect of a committed entry is queued. After a release, this means that a ring was full.
    pub fn has_releasable(&self, committed: u64) -> bool {
        self.items.front().is_some_and(|item| item.index <= committed)
    }

    /// Removes the effects of the entries after `index`, newest first.
    pub fn drop_after(&mut self, index: u64, mut dropped: impl FnMut(EffectKind, &[u8])) {
        while let Some(item) = self.items.pop_back_if(|item| item.index > index) {
            let start = self.bytes.len() - item.length;
            dropped(item.kind, &self.bytes[start..]);
            self.bytes.truncate(start);
        }
    }

    /// The log index of the last queued effect.
    pub fn last_index(&self) -> Option<u64> {
        self.items.back().map(|item| item.index)
    }

    /// The log index of the first queued effect.
    pub fn first_index(&self) -> Option<u64> {
        self.items.front().map(|item| item.index)
    }

    /// The total size of the queued effects.
    pub fn byte_count(&self) -> usize {
        self.bytes.len() - self.released
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Checks that the effects are in log order, fill the buffer exactly, and wait for no entry after `index_max`.
    pub(crate) fn validate(&self, index_max: u64) -> Result<(), Violation> {
        ensure!(self.items.iter().is_sorted_by_key(|item| item.index));
        ensure!(self.last_index().is_none_or(|last| last <= index_max), self.last_index(), index_max);
        let length: usize = self.items.iter().map(|item| item.length).sum();
        ensure!(self.released + length == self.bytes.len(), self.released, length, self.bytes.len());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn released(held: &mut PendingEffects, committed: u64, capacity: usize) -> Vec<(EffectKind, Vec<u8>)> {
        let mut taken = Vec::new();
        held.release(committed, |kind, bytes| {
            let fits = taken.len() < capacity;
            if fits {
                taken.push((kind, bytes.to_vec()));
            }
            fits
        });
        taken
    }

    #[test]
    fn effects_are_held_until_their_entry_is_committed() {
        let mut held = PendingEffects::default();
        held.push(1, EffectKind::Frame(65), b"one");
        held.push(2, EffectKind::Send(3), b"two");
        assert!(released(&mut held, 0, 9).is_empty());
        assert_eq!(released(&mut held, 1, 9), [(EffectKind::Frame(65), b"one".to_vec())]);
        assert_eq!(held.byte_count(), 3);
        assert_eq!(released(&mut held, 5, 9), [(EffectKind::Send(3), b"two".to_vec())]);
        assert!(held.is_empty());
    }

    #[test]
    fn dropped_effects_are_never_released() {
        let mut held = PendingEffects::default();
        for (index, bytes) in [(1, b"one"), (2, b"two"), (3, b"thr")] {
            held.push(index, EffectKind::Frame(1), bytes);
        }
        let mut dropped = Vec::new();
        held.drop_after(1, |_, bytes| dropped.push(bytes.to_vec()));
        assert_eq!(dropped, [b"thr", b"two"]);
        held.push(1, EffectKind::Frame(2), b"no");
        assert_eq!(released(&mut held, 9, 9).len(), 2);
        assert!(held.is_empty() && held.byte_count() == 0);
    }

    #[test]
    fn unsent_effects_keep_their_order() {
        let mut held = PendingEffects::default();
        for number in 0..100u8 {
            held.push(u64::from(number), EffectKind::Frame(1), &[number; 7]);
        }
        let mut expected = 0;
        while !held.is_empty() {
            for (_, bytes) in released(&mut held, 99, 3) {
                assert_eq!(bytes, [expected; 7]);
                expected += 1;
            }
        }
        assert_eq!(expected, 100);
    }
}
