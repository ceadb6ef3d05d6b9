//! The effects of a power loss.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::SECTOR_BYTES;
use super::disk::{Inode, NameChange, SimDisk, State, put, set_length};
use crate::random::Random;

impl SimDisk {
    /// The process has ended, but the machine has not. Written data stays in the page cache, and each write in flight
    /// was either done or not. Files opened before remain valid.
    pub fn process_ended(&self, seed: u64) {
        let mut state = self.lock();
        let mut random = Random::new(seed);
        for write in std::mem::take(&mut state.writes_in_flight).into_values() {
            if random.happens(500_000) && state.inodes.contains_key(&write.inode) {
                let bytes = write.buffer[write.range].to_vec();
                state.store(write.inode, write.offset, &bytes, false);
            }
        }
        state.is_crashed = false;
        state.crash_at = None;
        state.injected.clear();
    }

    /// Replaces the disk by an empty one while the power is off. Files opened before are stale.
    pub fn replace(&self) {
        let mut state = self.lock();
        state.writes_in_flight.clear();
        state.inodes.clear();
        state.names.clear();
        state.durable_names.clear();
        state.name_changes.clear();
        state.directories.clear();
        state.injected.clear();
        (state.is_crashed, state.crash_at) = (false, None);
    }

    /// Restores the power. `seed` decides what survived. Files opened before are stale.
    pub fn restart(&self, seed: u64) {
        let mut state = self.lock();
        let mut random = Random::new(seed);
        state.lose_writes(&mut random);
        state.lose_names(&mut random);
        state.is_crashed = false;
        state.crash_at = None;
        state.injected.clear();
    }
}

/// Applies each sector of a write with probability `keep_per_million`.
fn keep_some(content: &mut Vec<u8>, offset: usize, bytes: &[u8], keep_per_million: u32, random: &mut Random) {
    for (at, sector) in bytes.chunks(SECTOR_BYTES).enumerate() {
        if random.happens(keep_per_million) {
            put(content, offset + at * SECTOR_BYTES, sector);
        }
    }
}

impl State {
    fn lose_writes(&mut self, random: &mut Random) {
        let mut lost: BTreeMap<u64, Vec<(usize, Vec<u8>)>> = BTreeMap::new();
        for (inode, content) in &mut self.inodes {
            lost.entry(*inode).or_default().append(&mut content.unsynced);
        }
        for write in std::mem::take(&mut self.writes_in_flight).into_values() {
            let bytes = write.buffer[write.range].to_vec();
            lost.entry(write.inode).or_default().push((write.offset, bytes));
        }
        for (inode, mut writes) in lost {
            let Some(content) = self.inodes.get_mut(&inode) else { continue };
            let Inode { current, durable, .. } = content;
            if writes.is_empty() && current.len() == durable.len() {
                // Everything is flushed.
                continue;
            }
            // A random order, by Fisher-Yates.
            for at in (1..writes.len()).rev() {
                writes.swap(at, random.below(at as u64 + 1) as usize);
            }
            for (offset, bytes) in writes {
                // All sectors, none, or a torn write, each often enough to matter.
                let keep = [1_000_000, 0, 500_000, 900_000, 100_000][random.below(5) as usize];
                keep_some(durable, offset, &bytes, keep, random);
            }
            if current.len() > durable.len() && random.happens(500_000) {
                set_length(durable, current.len());
            }
            *current = Arc::new(durable.clone());
        }
    }

    /// Keeps a prefix of the changes since the last sync of their directories.
    fn lose_names(&mut self, random: &mut Random) {
        let kept = random.below(self.name_changes.len() as u64 + 1) as usize;
        let changes: Vec<NameChange> = std::mem::take(&mut self.name_changes);
        for change in changes.into_iter().take(kept) {
            apply(&mut self.durable_names, change);
        }
        self.names = self.durable_names.clone();
        let alive: BTreeSet<u64> = self.names.values().copied().collect();
        self.inodes.retain(|inode, _| alive.contains(inode));
    }

    /// A directory sync makes the changes of its names durable. A journaling filesystem may persist others as well, but
    /// software must not rely on that.
    pub(super) fn sync_names(&mut self, directory: &Path) {
        for change in std::mem::take(&mut self.name_changes) {
            if change.is_in(directory) {
                apply(&mut self.durable_names, change);
            } else {
                self.name_changes.push(change);
            }
        }
    }
}

fn apply(names: &mut BTreeMap<PathBuf, u64>, change: NameChange) {
    match change {
        NameChange::Link(path, inode) => drop(names.insert(path, inode)),
        NameChange::Unlink(path) => drop(names.remove(&path)),
        NameChange::Rename(from, to) => {
            if let Some(inode) = names.remove(&from) {
                names.insert(to, inode);
            }
        }
    }
}
