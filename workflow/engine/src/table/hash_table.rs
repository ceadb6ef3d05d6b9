//! A table of rows with unique keys. It consists of a hash index, slots, a slab for the rows and, if declared, a tree
//! of the keys.

mod spilling;

use super::any_table::VISITED_IN_SLICE_MAX;
use super::checkpoint::TableSums;
use super::cold::ColdUse;
use super::hash::{hash_bytes, index_hash};
use super::index::{Index, Linked, NONE};
use super::key::{Key, KeyBytes, sort_keys};
use super::key_range::{ColdRanges, KeyRange, RangeLookup, RangeSet};
use super::newest::NewestKeys;
use super::pool::Pool;
use super::slab::{BLOCK_BYTES_MAX, RowLocation, Slab};
use super::slot_set::SlotSet;
use super::tree::Tree;
use super::{AnyTable, Digest, MemoryUse, TableId, Undo};
use std::sync::Arc;
use tidemill_record::value::Value;

/// The maximal size of a row, bytes.
pub const ROW_BYTES_MAX: usize = BLOCK_BYTES_MAX;

/// The payload with which a command unwinds if one of its rows exceeds [`ROW_BYTES_MAX`]. It is then rejected as too large.
#[derive(Debug)]
pub struct RowTooLarge;

const KEY_SEED: u64 = 0x7469_6465_6d69_6c6c;

#[derive(Clone, Copy, Debug)]
struct Slot<K> {
    key: K,
    hash: u32,
    /// The next slot in the chain of the index.
    next: u32,
    location: Option<RowLocation>,
    /// The hash of the row in the digest.
    row_hash: u64,
    /// The number of the last snapshot that has written this row or must not contain it.
    snapshot: u32,
}

impl<K: Copy> Linked for Slot<K> {
    #[inline]
    fn hash(&self) -> u32 {
        self.hash
    }

    #[inline]
    fn next(&self) -> u32 {
        self.next
    }

    #[inline]
    fn set_next(&mut self, next: u32) {
        self.next = next;
    }

    #[inline]
    fn is_used(&self) -> bool {
        self.location.is_some()
    }
}

/// The range of slots that the open snapshot still has to visit.
#[derive(Clone, Copy, Debug)]
struct SnapshotRange {
    next_slot: u32,
    end_slot: u32,
}

/// A table of rows with unique keys. The keys can be scanned in order if that is declared.
#[derive(Debug)]
pub struct Table<K> {
    id: TableId,
    index: Index,
    newest: NewestKeys,
    slots: Pool<Slot<K>>,
    slab: Slab,
    order: Option<Tree<K>>,
    digest: Digest,
    snapshot: u32,
    snapshot_range: Option<SnapshotRange>,
    /// The open checkpoint does not write rows of these ranges.
    left_out: Option<Arc<RangeSet>>,
    /// The slots of all rows without a copy on the disk. Only they are visited for checkpoints and for further copies.
    uncopied: SlotSet,
    /// The bytes of all rows and their keys, also of those on the disk.
    content_bytes: usize,
    /// Rows that are on the disk.
    cold: ColdRanges,
}

/// The keys of a table in order.
#[derive(Clone, Copy)]
pub struct Keys<'a, K> {
    tree: &'a Tree<K>,
    cold: &'a ColdRanges,
}

impl<'a, K: Key> Keys<'a, K> {
    /// The smallest key that is at least `from`. In a table whose rows may leave memory it counts only if it begins with the
    /// same number.
    pub fn first_from(self, from: &K) -> Option<K> {
        self.cold.check_absent_key(from);
        self.tree.first_from(from)
    }

    /// The keys from `from` on. In a table whose rows may leave memory those count that begin with the same number.
    pub fn range_from(self, from: K) -> impl Iterator<Item = K> + use<'a, K> {
        self.cold.check_absent_key(&from);
        self.tree.range_from(from)
    }

    /// All keys, in a table whose rows stay in memory.
    pub fn iter(self) -> impl Iterator<Item = K> + use<'a, K> {
        assert!(!self.cold.spills(), "some keys may be on the disk");
        self.tree.iter()
    }
}

impl<K: Key> Table<K> {
    /// Creates an empty table without order.
    pub fn new(id: TableId) -> Self {
        Self {
            id,
            index: Index::default(),
            newest: NewestKeys::coarse(),
            slots: Pool::new(),
            slab: Slab::new(),
            order: None,
            digest: Digest::default(),
            snapshot: 0,
            snapshot_range: None,
            left_out: None,
            uncopied: SlotSet::default(),
            content_bytes: 0,
            cold: ColdRanges::default(),
        }
    }

    /// Creates an empty table whose keys can be scanned in order.
    pub fn ordered(id: TableId) -> Self {
        Self { order: Some(Tree::default()), ..Self::new(id) }
    }

    /// Creates an empty table whose rows may leave memory in ranges of keys. Its keys are numbers.
    pub fn spilling(id: TableId) -> Self {
        Self { cold: ColdRanges::of_spilling::<K>(), newest: NewestKeys::fine(), ..Self::new(id) }
    }

    /// Creates an empty table whose rows may leave memory in ranges of keys, and whose keys can be scanned in order as far as
    /// they begin with the same number.
    pub fn ordered_spilling(id: TableId) -> Self {
        Self { order: Some(Tree::default()), ..Self::spilling(id) }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.index.len() + self.cold.rows().row_count
    }

    /// Whether the table is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the table has a row for `key`.
    pub fn contains(&self, key: &K) -> bool {
        self.find(key).is_some()
    }

    /// The encoded row.
    pub fn get(&self, key: &K) -> Option<&[u8]> {
        Some(self.row_of(self.find(key)?))
    }

    /// The decoded row. Panics if the row is not a valid `V`, because only this program writes rows.
    pub fn row<'a, V: Value<'a>>(&'a self, key: &K) -> Option<V> {
        let row = V::take(self.get(key)?);
        Some(row.unwrap_or_else(|error| panic!("table {} row {key:?}: {error}", self.id.0)))
    }

    /// The keys in order. The table has to be declared with [`Table::ordered`].
    pub fn keys(&self) -> Keys<'_, K> {
        let tree = self.order.as_ref().expect("the table is declared with an order");
        Keys { tree, cold: &self.cold }
    }

    /// The rows from `from` on, in the order of their keys. The table has to be declared with [`Table::ordered`].
    pub fn range_from(&self, from: K) -> impl Iterator<Item = (K, &[u8])> + '_ {
        self.keys().range_from(from).map(|key| (key, self.get(&key).expect("an ordered key has a row")))
    }

    /// The rows from a slot on, in no particular order, with their slots. A scan can be continued at a slot later. It
    /// may miss or repeat rows that were changed in between. All rows have to be in memory.
    pub fn rows_from(&self, location: u32) -> impl Iterator<Item = (u32, K, &[u8])> + '_ {
        assert_eq!(self.cold.rows().row_count, 0, "some rows are on the disk");
        (location..self.slots.end()).filter_map(|number| {
            let slot = self.slots.get(number);
            slot.location.map(|_| (number, slot.key, self.row_of(number)))
        })
    }

    /// Inserts or replaces a row.
    pub fn put<'v, V: Value<'v>>(&mut self, undo: &mut Undo, key: K, value: &V) {
        undo.stage(value);
        self.put_staged(undo, key);
    }

    /// Inserts or replaces a row with the one that was last encoded with [`Undo::stage`].
    pub fn put_staged(&mut self, undo: &mut Undo, key: K) {
        let row = std::mem::take(&mut undo.staged);
        self.put_bytes(undo, key, &row);
        undo.staged = row;
    }

    /// Inserts or replaces an encoded row. Unwinds with [`RowTooLarge`] before it changes anything.
    pub fn put_bytes(&mut self, undo: &mut Undo, key: K, row: &[u8]) {
        if row.len() > ROW_BYTES_MAX {
            std::panic::resume_unwind(Box::new(RowTooLarge));
        }
        let key_bytes = KeyBytes::of(&key);
        let slot = self.find_hot(&key);
        let old = slot.map(|slot| self.row_of(slot));
        if old == Some(row) {
            return;
        }
        if old.is_none() {
            self.cold.check_absent(key_bytes.as_slice());
        }
        undo.log(self.id, &key_bytes, old);
        self.note_change(undo, &key_bytes);
        self.set(undo, key, hash_bytes(KEY_SEED, key_bytes.as_slice()), slot, row);
    }

    /// Replaces a row with the result of `change`. Returns false if there is no row. To change a decoded row instead,
    /// use [`Undo::stage`] and [`Table::put_staged`].
    pub fn update(&mut self, undo: &mut Undo, key: &K, change: impl FnOnce(&[u8], &mut Vec<u8>)) -> bool {
        let Some(old) = self.get(key) else { return false };
        undo.staged.clear();
        change(old, &mut undo.staged);
        self.put_staged(undo, *key);
        true
    }

    /// Removes a row. Returns false if there is none.
    pub fn remove(&mut self, undo: &mut Undo, key: &K) -> bool {
        let key_bytes = KeyBytes::of(key);
        let Some(slot) = self.find_hot(key) else {
            self.cold.check_absent(key_bytes.as_slice());
            return false;
        };
        undo.log(self.id, &key_bytes, Some(self.row_of(slot)));
        self.note_change(undo, &key_bytes);
        self.unset(undo, hash_bytes(KEY_SEED, key_bytes.as_slice()), slot);
        true
    }

    /// The encoded row if it is in memory.
    pub fn get_hot(&self, key: &K) -> Option<&[u8]> {
        self.find_hot(key).map(|slot| self.row_of(slot))
    }

    /// The slot of a row. If the row may be on the disk, whoever asks ends here.
    #[inline]
    fn find(&self, key: &K) -> Option<u32> {
        let slot = self.find_hot(key);
        if slot.is_none() {
            self.cold.check_absent_key(key);
        }
        slot
    }

    #[inline(always)]
    fn find_hot(&self, key: &K) -> Option<u32> {
        if self.index.len() == 0 || !self.newest.may_have(key) {
            return None;
        }
        self.index.find(&self.slots, index_hash(&KeyBytes::of(key)), |slot| slot.key == *key)
    }

    #[inline]
    fn note_change(&self, undo: &mut Undo, key: &KeyBytes) {
        if self.cold.spills() {
            undo.note_change(KeyRange::of_key(key.as_slice()));
        }
    }

    #[inline(always)]
    fn row_of(&self, slot: u32) -> &[u8] {
        self.slab.get(self.slots.get(slot).location.expect("an indexed slot has a row"))
    }

    /// Whether the open snapshot still has to write the row of this slot.
    fn is_snapshot_pending(&self, number: u32) -> bool {
        self.snapshot_range.is_some_and(|snapshot_range| {
            (snapshot_range.next_slot..snapshot_range.end_slot).contains(&number)
                && self.slots.get(number).snapshot != self.snapshot
                && !RangeLookup::new(self.left_out.as_deref()).has_key(&self.slots.get(number).key)
        })
    }

    /// Saves a row for the open snapshot before it changes.
    #[inline(always)]
    fn save_for_snapshot(&mut self, undo: &mut Undo, number: u32) {
        if self.is_snapshot_pending(number) {
            undo.save(self.id, &self.slots.get(number).key, self.row_of(number));
        }
        self.slots.get_mut(number).snapshot = self.snapshot;
    }

    #[inline(always)]
    fn set(&mut self, undo: &mut Undo, key: K, key_hash: u64, slot: Option<u32>, row: &[u8]) {
        let row_hash = Digest::row_hash(self.id, key_hash, row);
        self.digest.add(Digest::bucket(key_hash), row_hash);
        self.content_bytes += K::BYTES + row.len();
        let Some(number) = slot else {
            let slot = self.store(key, row_hash, row);
            return self.link(key, slot);
        };
        self.save_for_snapshot(undo, number);
        self.content_bytes -= K::BYTES + self.row_of(number).len();
        let slot = self.slots.get_mut(number);
        self.digest.subtract(Digest::bucket(key_hash), slot.row_hash);
        slot.row_hash = row_hash;
        let location = slot.location.expect("an indexed slot has a row");
        slot.location = Some(self.slab.replace(location, row));
    }

    /// Stores a row in a new slot that is not in the index yet.
    #[inline(always)]
    fn store(&mut self, key: K, row_hash: u64, row: &[u8]) -> u32 {
        let location = self.slab.insert(row);
        let (hash, snapshot) = (index_hash(&KeyBytes::of(&key)), self.snapshot);
        let slot =
            self.slots.insert(Slot { key, hash, next: NONE, location: Some(location), row_hash, snapshot });
        self.uncopied.insert(slot);
        self.newest.note(&key);
        slot
    }

    /// Adds a new slot to the index and the order.
    #[inline(always)]
    fn link(&mut self, key: K, slot: u32) {
        self.index.insert(&mut self.slots, slot);
        if let Some(order) = &mut self.order {
            assert!(order.insert(key), "the order has no key without a row");
        }
    }

    #[inline(always)]
    fn unset(&mut self, undo: &mut Undo, key_hash: u64, number: u32) {
        self.digest.subtract(Digest::bucket(key_hash), self.slots.get(number).row_hash);
        self.content_bytes -= K::BYTES + self.row_of(number).len();
        self.free(undo, number);
    }

    /// Frees the memory of a row.
    #[inline(always)]
    fn free(&mut self, undo: &mut Undo, number: u32) {
        self.save_for_snapshot(undo, number);
        self.index.remove(&mut self.slots, number);
        let slot = self.slots.get_mut(number);
        let key = slot.key;
        let location = slot.location.take().expect("an indexed slot has a row");
        self.slots.remove(number);
        self.uncopied.remove(number);
        self.slab.remove(location);
        if let Some(order) = &mut self.order {
            assert!(order.remove(&key), "every row's key is in the order");
        }
    }
}

impl<K: Key> AnyTable for Table<K> {
    fn id(&self) -> TableId {
        self.id
    }

    fn restore(&mut self, undo: &mut Undo, key: &[u8], row: Option<&[u8]>) {
        let key_hash = hash_bytes(KEY_SEED, key);
        let key = K::read(key);
        let slot = self.find_hot(&key);
        match row {
            Some(row) => self.set(undo, key, key_hash, slot, row),
            None => self.unset(undo, key_hash, slot.expect("the key was inserted")),
        }
    }

    fn clear(&mut self, undo: &mut Undo) {
        self.cold.check_none();
        for number in 0..self.slots.end() {
            let Slot { key, location, .. } = *self.slots.get(number);
            if location.is_some() {
                self.remove(undo, &key);
            }
        }
    }

    fn digest(&self) -> &Digest {
        &self.digest
    }

    fn memory(&self) -> MemoryUse {
        let order = self.order.as_ref().map_or((0, 0), Tree::bytes);
        let parts = [self.index.bytes(), self.slots.bytes(), self.slab.bytes(), order];
        MemoryUse {
            used: parts.iter().map(|(used, _)| used).sum(),
            rows: self.slab.bytes().0,
            allocated: parts.iter().map(|(_, allocated)| allocated).sum::<usize>() + self.uncopied.bytes(),
        }
    }

    fn release_unused_memory(&mut self) {
        self.slab.release_sparse_chunks(self.slots.end() as usize, |relocate| {
            for slot in 0..self.slots.end() {
                self.slots.get_mut(slot).location.as_mut().map(&mut *relocate);
            }
        });
    }

    fn row_count(&self) -> usize {
        self.len()
    }

    fn sums(&self) -> TableSums {
        let rows = ColdUse { row_count: self.len(), bytes: self.content_bytes };
        TableSums { rows, digest: self.digest.clone() }
    }

    fn begin_snapshot(&mut self, left_out: Option<&Arc<RangeSet>>) {
        assert!(self.snapshot_range.is_none(), "one snapshot at a time");
        self.left_out = left_out.cloned();
        self.snapshot = self.snapshot.wrapping_add(1);
        self.snapshot_range = Some(SnapshotRange { next_slot: 0, end_slot: self.slots.end() });
    }

    fn hash_row(&self, key: &[u8], row: &[u8]) -> Option<u64> {
        let is_row = key.len() == K::BYTES && row.len() <= ROW_BYTES_MAX;
        is_row.then(|| Digest::row_hash(self.id, hash_bytes(KEY_SEED, key), row))
    }

    fn snapshot_slice(&mut self, max_bytes: usize, out: &mut Vec<u8>) -> bool {
        let Some(mut snapshot_range) = self.snapshot_range else { return true };
        let mut left_out = RangeLookup::new(self.left_out.as_deref());
        for _ in 0..VISITED_IN_SLICE_MAX {
            if self.left_out.is_some() {
                snapshot_range.next_slot = self.uncopied.skip_absent(snapshot_range.next_slot);
            }
            if out.len() >= max_bytes || snapshot_range.next_slot >= snapshot_range.end_slot {
                break;
            }
            let slot = self.slots.get(snapshot_range.next_slot);
            let location =
                slot.location.filter(|_| slot.snapshot != self.snapshot && !left_out.has_key(&slot.key));
            if let Some(location) = location {
                super::snapshot::put_row(out, self.id, &slot.key, self.slab.get(location));
            }
            snapshot_range.next_slot += 1;
        }
        let is_done = snapshot_range.next_slot >= snapshot_range.end_slot;
        self.snapshot_range = Some(snapshot_range);
        if is_done {
            self.end_snapshot();
        }
        is_done
    }

    fn end_snapshot(&mut self) {
        (self.snapshot_range, self.left_out) = (None, None);
    }

    fn load(&mut self, key: &[u8], row: &[u8]) -> bool {
        if key.len() != K::BYTES || row.len() > ROW_BYTES_MAX {
            return false;
        }
        // Rows are only appended here. Finding each row's place in the index would wait for memory several times.
        let key_hash = hash_bytes(KEY_SEED, key);
        let row_hash = Digest::row_hash(self.id, key_hash, row);
        self.digest.add(Digest::bucket(key_hash), row_hash);
        self.content_bytes += key.len() + row.len();
        self.store(K::read(key), row_hash, row);
        true
    }

    fn finish_loading(&mut self) -> bool {
        let is_unique = self.index.build(&mut self.slots, |slot, other| slot.key == other.key);
        if let Some(order) = &mut self.order {
            let slots = (0..self.slots.end()).map(|number| self.slots.get(number));
            let mut keys: Vec<K> = Vec::with_capacity(self.slots.live_count());
            keys.extend(slots.filter(|slot| slot.location.is_some()).map(|slot| slot.key));
            sort_keys(&mut keys);
            return is_unique && order.build(&keys);
        }
        is_unique
    }
}
