//! Ordered sets of keys for due dates, children of scopes and other indexes that the engine scans.

use super::any_table::VISITED_IN_SLICE_MAX;
use super::checkpoint::TableSums;
use super::cold::{ColdBatch, ColdUse};
use super::hash::hash_bytes;
use super::key::{Key, KeyBytes, sort_keys};
use super::key_range::{ColdRanges, KeyRange, RangeLookup, RangeSet};
use super::packed::put_packed;
use super::snapshot::{HEADER_BYTES, put_row};
use super::spilling::SpillingTable;
use super::tree::Tree;
use super::{AnyTable, Digest, MemoryUse, TableId, Undo};
use std::sync::Arc;

const KEY_SEED: u64 = 0x6f72_6465_7265_6421;
/// A search in a tree takes as long as a visit to so many keys.
const VISITS_OF_SEARCH: usize = 128;
/// The most keys that a slice has.
const KEYS_IN_SLICE_MAX: usize = 2_048;
/// About what a packed key takes.
const PACKED_BYTES: usize = 4;

/// An ordered set of keys without rows.
#[derive(Debug)]
pub struct Ordered<K> {
    id: TableId,
    tree: Tree<K>,
    digest: Digest,
    snapshot: SnapshotPosition<K>,
    /// Keys that were added after the open snapshot began and that it has not reached. It must not contain them.
    added: Tree<K>,
    /// The open checkpoint does not write keys of these ranges.
    left_out: Option<Arc<RangeSet>>,
    /// Keys of a snapshot that is being loaded.
    loaded: Vec<K>,
    /// Keys that are on the disk.
    cold: ColdRanges,
}

/// The position of the open snapshot.
#[derive(Clone, Copy, Debug)]
enum SnapshotPosition<K> {
    None,
    Begun,
    /// All keys before this one were written.
    From(K),
}

impl<K: Key> Ordered<K> {
    /// Creates an empty set.
    pub fn new(id: TableId) -> Self {
        Self {
            id,
            tree: Tree::default(),
            digest: Digest::default(),
            snapshot: SnapshotPosition::None,
            added: Tree::default(),
            left_out: None,
            loaded: Vec::new(),
            cold: ColdRanges::default(),
        }
    }

    /// Creates an empty set whose keys may leave memory in ranges, together with rows of tables. It can be scanned as far as
    /// keys begin with the same number.
    pub fn spilling(id: TableId) -> Self {
        Self { cold: ColdRanges::of_spilling::<K>(), ..Self::new(id) }
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.tree.len() + self.cold.rows().row_count
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether `key` is in the set.
    pub fn contains(&self, key: &K) -> bool {
        self.cold.check_absent_key(key);
        self.tree.contains(key)
    }

    /// The smallest key, in a set whose keys stay in memory.
    pub fn first(&self) -> Option<K> {
        assert!(!self.cold.spills(), "some keys may be on the disk");
        self.tree.first()
    }

    /// The smallest key that is at least `from`. In a set whose keys may leave memory it counts only if it begins with the
    /// same number.
    pub fn first_from(&self, from: K) -> Option<K> {
        self.cold.check_absent_key(&from);
        self.tree.first_from(&from)
    }

    /// The largest key below `end`, in a set whose keys stay in memory.
    pub fn last_below(&self, end: K) -> Option<K> {
        assert!(!self.cold.spills(), "some keys may be on the disk");
        self.tree.last_below(&end)
    }

    /// The keys from `from` on, in order. In a set whose keys may leave memory those count that begin with the same number. To
    /// change the set while scanning, call `first_from` repeatedly.
    pub fn range_from(&self, from: K) -> impl Iterator<Item = K> + '_ {
        self.cold.check_absent_key(&from);
        self.tree.range_from(from)
    }

    /// The keys from `from` on in runs of neighbors, in a set whose keys stay in memory. No run is empty.
    pub fn runs_from(&self, from: K) -> impl Iterator<Item = &[K]> + '_ {
        assert!(!self.cold.spills(), "some keys may be on the disk");
        self.tree.runs_from(from)
    }

    /// The keys from `from` on that are in memory.
    pub fn range_of_hot(&self, from: K) -> impl Iterator<Item = K> + '_ {
        self.tree.range_from(from)
    }

    /// Adds `key`. Returns false if the set already contains it.
    pub fn insert(&mut self, undo: &mut Undo, key: K) -> bool {
        self.cold.check_absent_key(&key);
        let is_new = self.set(key);
        if is_new {
            self.log(undo, key, None);
        }
        is_new
    }

    /// Removes `key`. Returns false if the set does not contain it.
    pub fn remove(&mut self, undo: &mut Undo, key: K) -> bool {
        self.cold.check_absent_key(&key);
        let is_removed = self.unset(undo, key);
        if is_removed {
            self.log(undo, key, Some(&[]));
        }
        is_removed
    }

    #[inline(always)]
    fn log(&self, undo: &mut Undo, key: K, row: Option<&[u8]>) {
        let key = KeyBytes::of(&key);
        undo.log(self.id, &key, row);
        if self.cold.spills() {
            undo.note_change(KeyRange::of_key(key.as_slice()));
        }
    }

    /// Whether the open snapshot has not reached `key` yet.
    fn is_after_snapshot_position(&self, key: &K) -> bool {
        match &self.snapshot {
            SnapshotPosition::None => false,
            SnapshotPosition::Begun => true,
            SnapshotPosition::From(next) => key >= next,
        }
    }

    fn row_hash(&self, key: &K) -> (usize, u64) {
        let key_hash = hash_bytes(KEY_SEED, KeyBytes::of(key).as_slice());
        (Digest::bucket(key_hash), Digest::row_hash(self.id, key_hash, &[]))
    }

    /// Adds a key. Returns false if the set already contains it.
    fn set(&mut self, key: K) -> bool {
        if !self.add(key) {
            return false;
        }
        let (bucket, row_hash) = self.row_hash(&key);
        self.digest.add(bucket, row_hash);
        true
    }

    /// Removes a key. Returns false if the set does not contain it.
    fn unset(&mut self, undo: &mut Undo, key: K) -> bool {
        if !self.take(undo, key) {
            return false;
        }
        let (bucket, row_hash) = self.row_hash(&key);
        self.digest.subtract(bucket, row_hash);
        true
    }

    /// Adds a key to those in memory.
    fn add(&mut self, key: K) -> bool {
        let is_new = self.tree.insert(key);
        if is_new && self.is_after_snapshot_position(&key) {
            self.added.insert(key);
        }
        is_new
    }

    /// Removes a key from those in memory.
    fn take(&mut self, undo: &mut Undo, key: K) -> bool {
        let is_there = self.tree.remove(&key);
        if is_there && self.is_after_snapshot_position(&key) {
            let is_new = self.added.remove(&key);
            if !is_new && !RangeLookup::new(self.left_out.as_deref()).has_key(&key) {
                undo.save(self.id, &key, &[]);
            }
        }
        is_there
    }

    /// Up to `count_max` keys of the open snapshot from `first` on, and where the next ones begin.
    fn next_keys(&mut self, first: K, count_max: usize) -> (Vec<K>, Option<K>) {
        let mut keys = Vec::with_capacity(count_max);
        let next = self.gather(first, count_max, &mut keys);
        let mut added = Vec::new();
        while let Some(key) = self.added.first().filter(|key| next.is_none_or(|next| *key < next)) {
            self.added.remove(&key);
            added.push(key);
        }
        if !added.is_empty() {
            keys.retain(|key| added.binary_search(key).is_err());
        }
        (keys, next)
    }

    /// Adds keys that are not left out. Returns the first one that it has not looked at.
    fn gather(&self, first: K, count_max: usize, keys: &mut Vec<K>) -> Option<K> {
        let mut left_out = RangeLookup::new(self.left_out.as_deref());
        let (mut runs, mut visited) = (self.tree.runs_from(first), 0);
        loop {
            let run = runs.next()?;
            let room = if visited < VISITED_IN_SLICE_MAX { count_max - keys.len() } else { 0 };
            let (taken, rest) = run.split_at(run.len().min(room));
            match left_out.is_empty() {
                true => keys.extend_from_slice(taken),
                false => keys.extend(taken.iter().filter(|key| !left_out.has_key(*key))),
            }
            if let Some(next) = rest.first() {
                return Some(*next);
            }
            visited += run.len();
            let last = run.last().filter(|last| left_out.has_key(*last));
            if let Some(far) = last.and_then(|last| left_out.far_behind(last)) {
                (runs, visited) = (self.tree.runs_from(far), visited + VISITS_OF_SEARCH);
            }
        }
    }
}

impl<K: Key> SpillingTable for Ordered<K> {
    fn spills(&self) -> bool {
        self.cold.spills()
    }

    fn cold_use(&self) -> ColdUse {
        self.cold.rows()
    }

    fn cold_ranges(&self) -> &RangeSet {
        self.cold.ranges()
    }

    fn slot_count(&self) -> u32 {
        0
    }

    fn range_at(&self, _slot: u32) -> Option<KeyRange> {
        None
    }

    fn skip_copied(&self, slot: u32) -> u32 {
        slot
    }

    fn copy_range(&self, range: KeyRange, batch: &mut ColdBatch) -> bool {
        range.keys_in(&self.tree).all(|key| batch.push(self.id, &key, &[]))
    }

    fn note_copied(&mut self, _undo: &mut Undo, _key: &[u8]) {}

    fn note_outdated(&mut self, _range: KeyRange) {}

    fn let_go(&mut self, undo: &mut Undo, key: &[u8], _row: &[u8]) {
        assert!(self.take(undo, K::read(key)), "the range has not changed");
        self.cold.add(KeyRange::of_key(key), key.len());
    }

    fn take_back(&mut self, key: &[u8], _row: &[u8]) -> bool {
        let is_new = self.add(K::read(key));
        if is_new {
            self.cold.remove(key.len());
        }
        is_new
    }

    fn forget_range(&mut self, range: KeyRange) {
        self.cold.forget(range);
    }

    fn load_cold(&mut self, key: &[u8], row: &[u8]) -> bool {
        if key.len() != K::BYTES || !row.is_empty() {
            return false;
        }
        let (bucket, row_hash) = self.row_hash(&K::read(key));
        self.digest.add(bucket, row_hash);
        self.cold.add(KeyRange::of_key(key), key.len());
        true
    }

    fn load_rest(&mut self, sums: TableSums, ranges: RangeSet) -> bool {
        let loaded = ColdUse { row_count: self.tree.len(), bytes: self.tree.len() * K::BYTES };
        let Some(rest) = sums.rest(loaded, &self.digest, &ranges) else { return false };
        self.cold.load(ranges, rest);
        self.digest = sums.digest;
        true
    }
}

impl<K: Key> AnyTable for Ordered<K> {
    fn id(&self) -> TableId {
        self.id
    }

    fn restore(&mut self, undo: &mut Undo, key: &[u8], row: Option<&[u8]>) {
        let key = K::read(key);
        let is_changed = if row.is_some() { self.set(key) } else { self.unset(undo, key) };
        assert!(is_changed, "table {}: {key:?} was changed once", self.id.0);
    }

    fn clear(&mut self, undo: &mut Undo) {
        self.cold.check_none();
        while let Some(key) = self.tree.first() {
            self.remove(undo, key);
        }
    }

    fn digest(&self) -> &Digest {
        &self.digest
    }

    fn memory(&self) -> MemoryUse {
        let (tree, added) = (self.tree.bytes(), self.added.bytes());
        let loaded = self.loaded.len() * size_of::<K>();
        MemoryUse { used: tree.0 + added.0 + loaded, rows: 0, allocated: tree.1 + added.1 + loaded }
    }

    fn row_count(&self) -> usize {
        self.len()
    }

    fn sums(&self) -> TableSums {
        let rows = ColdUse { row_count: self.len(), bytes: self.len() * K::BYTES };
        TableSums { rows, digest: self.digest.clone() }
    }

    fn begin_snapshot(&mut self, left_out: Option<&Arc<RangeSet>>) {
        assert!(matches!(self.snapshot, SnapshotPosition::None), "one snapshot at a time");
        assert!(self.added.is_empty(), "the previous snapshot was cleared");
        self.left_out = left_out.cloned();
        self.snapshot = SnapshotPosition::Begun;
    }

    fn hash_row(&self, key: &[u8], row: &[u8]) -> Option<u64> {
        let is_key = key.len() == K::BYTES && row.is_empty();
        is_key.then(|| Digest::row_hash(self.id, hash_bytes(KEY_SEED, key), &[]))
    }

    fn snapshot_slice(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> bool {
        let first = match self.snapshot {
            SnapshotPosition::None => return true,
            SnapshotPosition::Begun => self.tree.first(),
            SnapshotPosition::From(next) => Some(next),
        };
        let key_bytes = if self.left_out.is_some() { PACKED_BYTES } else { HEADER_BYTES + K::BYTES };
        let count_max = max_bytes.saturating_sub(out.len()).div_ceil(key_bytes).min(KEYS_IN_SLICE_MAX);
        let (keys, next) = first.map(|first| self.next_keys(first, count_max)).unwrap_or_default();
        match self.left_out {
            Some(_) => put_packed(out, self.id, &keys),
            None => keys.iter().for_each(|key| put_row(out, self.id, key, &[])),
        }
        match next {
            Some(next) => self.snapshot = SnapshotPosition::From(next),
            None => self.end_snapshot(),
        }
        next.is_none()
    }

    fn end_snapshot(&mut self) {
        (self.snapshot, self.left_out) = (SnapshotPosition::None, None);
        while let Some(key) = self.added.first() {
            self.added.remove(&key);
        }
    }

    fn load(&mut self, key: &[u8], row: &[u8]) -> bool {
        if key.len() != K::BYTES || !row.is_empty() {
            return false;
        }
        let key = K::read(key);
        let (bucket, row_hash) = self.row_hash(&key);
        self.digest.add(bucket, row_hash);
        self.loaded.push(key);
        true
    }

    fn finish_loading(&mut self) -> bool {
        let mut keys = std::mem::take(&mut self.loaded);
        sort_keys(&mut keys);
        self.tree.build(&keys)
    }
}
